//! Buffers: for a result that can be much larger than the arguments of its function.
//!
//! A buffer asks for memory before it grows, and notices a timeout or cancellation while it is
//! filled. A function that builds its result in one needs no limits of its own.

use super::CallContext;
use crate::error::{Error, state};
use crate::limits::VALUE_BYTES;
use crate::value::datum::Datum;
use crate::work::{Result, bytes_of};

/// Up to here a buffer grows without asking.
const SMALL_BYTES: usize = 64 << 10;
/// So many bytes count as one unit of work.
const BYTES_PER_UNIT: usize = 1 << 10;

/// How much a buffer may hold by now.
struct Room {
    bytes: usize,
}

impl Default for Room {
    fn default() -> Self {
        Self { bytes: SMALL_BYTES }
    }
}

impl Room {
    /// Must come before a buffer of `held` bytes takes `more`. Returns whether it has grown.
    fn make(&mut self, held: usize, more: usize, context: &mut CallContext<'_>) -> Result<bool> {
        let needed = held.saturating_add(more);
        if needed > VALUE_BYTES {
            return Err(Error::new(state::PROGRAM_LIMIT, "requested length too large").into());
        }
        context.charge(more / BYTES_PER_UNIT)?;
        let grows = needed > self.bytes;
        if grows {
            self.bytes = (2 * held).min(VALUE_BYTES).max(needed);
            context.work.reserve(self.bytes)?;
        }
        Ok(grows)
    }
}

#[derive(Default)]
pub(crate) struct TextBuffer {
    text: String,
    room: Room,
}

impl TextBuffer {
    pub(crate) fn push(&mut self, part: &str, context: &mut CallContext<'_>) -> Result<()> {
        self.repeat(part, 1, context)
    }

    /// Adds a part so many times.
    pub(crate) fn repeat(
        &mut self,
        part: &str,
        times: usize,
        context: &mut CallContext<'_>,
    ) -> Result<()> {
        let (start, more) = (self.text.len(), part.len().saturating_mul(times));
        if self.room.make(start, more, context)? {
            self.text.reserve_exact(self.room.bytes - start);
        }
        self.text.push_str(if times > 0 { part } else { "" });
        while self.text.len() < start + more {
            let copied = (self.text.len() - start).min(start + more - self.text.len());
            self.text.extend_from_within(start..start + copied);
        }
        Ok(())
    }

    pub(crate) fn finish(self) -> Datum {
        Datum::text(self.text)
    }
}

/// The elements of an array, or the rows of a set-returning function.
#[derive(Default)]
pub(crate) struct ListBuffer {
    values: Vec<Datum>,
    bytes: usize,
    room: Room,
}

impl ListBuffer {
    pub(crate) fn push(&mut self, value: Datum, context: &mut CallContext<'_>) -> Result<()> {
        let more = bytes_of(std::slice::from_ref(&value));
        // A list does not move its values when it grows, so it needs room only for the next ones.
        if self.bytes + more > self.room.bytes {
            self.room.bytes = self.bytes + more + SMALL_BYTES;
            context.work.reserve(more + size_of_val(&self.values[..]))?;
        }
        context.charge(1 + more / BYTES_PER_UNIT)?;
        self.bytes += more;
        self.values.push(value);
        Ok(())
    }

    pub(crate) fn finish(self) -> Vec<Datum> {
        self.values
    }
}
