//! Buffers: for a result that can be much larger than any one argument of its function.
//!
//! A buffer asks for memory before it grows, and notices a timeout or cancellation while it is
//! filled. A function that builds its result in one needs no limits of its own.

use super::CallContext;
use crate::error::{Error, state};
use crate::limits::VALUE_BYTES;
use crate::value::datum::Datum;
use crate::value::json::{Json, write_string};
use crate::work::{Result, bytes_of, json_footprint};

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
    /// Must come before a buffer of one allocation, which has `held` bytes, takes `more`. Returns
    /// the further capacity to allocate, which is 0 while the buffer is small or has enough.
    fn make(&mut self, held: usize, more: usize, context: &mut CallContext<'_>) -> Result<usize> {
        let needed = held.saturating_add(more);
        if needed > VALUE_BYTES {
            return Err(Error::new(state::PROGRAM_LIMIT, "requested length too large").into());
        }
        context.charge(needed / BYTES_PER_UNIT - held / BYTES_PER_UNIT)?;
        if needed <= self.bytes {
            return Ok(0);
        }
        self.bytes = (2 * held).min(VALUE_BYTES).max(needed);
        context.work.reserve(self.bytes)?;
        Ok(self.bytes - held)
    }
}

fn total(lengths: impl Iterator<Item = usize>) -> usize {
    lengths.fold(0, usize::saturating_add)
}

#[derive(Default)]
pub(crate) struct TextBuffer {
    text: String,
    room: Room,
}

impl TextBuffer {
    /// The parts one after the other, in a single allocation.
    pub(crate) fn joined<'a>(
        parts: impl Iterator<Item = &'a str> + Clone,
        context: &mut CallContext<'_>,
    ) -> Result<Datum> {
        let bytes = total(parts.clone().map(str::len));
        Room::default().make(0, bytes, context)?;
        let mut text = String::with_capacity(bytes);
        text.extend(parts);
        Ok(Datum::text(text))
    }

    pub(crate) fn push(&mut self, part: &str, context: &mut CallContext<'_>) -> Result<()> {
        self.make_room(part.len(), context)?;
        self.text.push_str(part);
        Ok(())
    }

    /// Adds a text as a string of JSON.
    pub(crate) fn push_quoted(&mut self, text: &str, context: &mut CallContext<'_>) -> Result<()> {
        const ESCAPE_BYTES_MAX: usize = r"\u0000".len();
        let escapes = text.bytes().filter(|byte| matches!(byte, 0..32 | b'"' | b'\\')).count();
        self.make_room(text.len() + 2 + escapes * (ESCAPE_BYTES_MAX - 1), context)?;
        write_string(text, &mut self.text);
        Ok(())
    }

    /// Adds a part so many times.
    pub(crate) fn repeat(
        &mut self,
        part: &str,
        times: usize,
        context: &mut CallContext<'_>,
    ) -> Result<()> {
        let (start, more) = (self.text.len(), part.len().saturating_mul(times));
        self.make_room(more, context)?;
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

    fn make_room(&mut self, more: usize, context: &mut CallContext<'_>) -> Result<()> {
        let capacity = self.room.make(self.text.len(), more, context)?;
        self.text.reserve_exact(capacity);
        Ok(())
    }
}

/// A bytea of the parts one after the other.
pub(crate) fn joined_bytes<'a>(
    parts: impl Iterator<Item = &'a [u8]> + Clone,
    context: &mut CallContext<'_>,
) -> Result<Datum> {
    let length = total(parts.clone().map(<[u8]>::len));
    Room::default().make(0, length, context)?;
    let mut bytes = Vec::with_capacity(length);
    parts.for_each(|part| bytes.extend_from_slice(part));
    Ok(Datum::Bytes(bytes.into()))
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

/// Makes the parts of a jsonb document. Each is an allocation of its own.
pub(crate) struct TreeBuffer<'a, 'b> {
    pub(crate) context: &'a mut CallContext<'b>,
    /// What the parts have taken since it last asked for memory.
    unasked: usize,
}

impl<'a, 'b> TreeBuffer<'a, 'b> {
    pub(crate) fn new(context: &'a mut CallContext<'b>) -> Self {
        Self { context, unasked: 0 }
    }

    pub(crate) fn copy(&mut self, json: &Json) -> Result<Json> {
        self.make_room(json_footprint(json))?;
        Ok(json.clone())
    }

    /// Counts a value that contains no others.
    pub(crate) fn leaf(&mut self, json: Json) -> Result<Json> {
        self.make_room(json_footprint(&json)).map(|()| json)
    }

    /// For a string or a key.
    pub(crate) fn text(&mut self, text: &str) -> Result<String> {
        self.make_room(size_of::<Json>() + text.len())?;
        Ok(text.to_owned())
    }

    /// Appends nulls until there are so many values, and leaves room for one more.
    pub(crate) fn pad(&mut self, values: &mut Vec<Json>, length: usize) -> Result<()> {
        if length > values.len() {
            self.make_room((length + 1).saturating_mul(size_of::<Json>()))?;
            values.reserve_exact(length + 1 - values.len());
            values.resize(length, Json::Null);
        }
        Ok(())
    }

    fn make_room(&mut self, bytes: usize) -> Result<()> {
        self.unasked = self.unasked.saturating_add(bytes);
        if self.unasked > SMALL_BYTES {
            self.context.charge(std::mem::take(&mut self.unasked) / BYTES_PER_UNIT)?;
            self.context.work.reserve(bytes)?;
        }
        Ok(())
    }
}
