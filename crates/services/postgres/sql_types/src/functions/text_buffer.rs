//! Text Buffer: for a result that can be much longer than the arguments of its function.
//!
//! It asks for memory before it grows, and notices a timeout or cancellation while it is filled.

use super::CallContext;
use super::text::ask_for;
use crate::limits::VALUE_BYTES;
use crate::value::datum::Datum;
use crate::work::Result;

/// Up to here it grows without asking.
const SMALL_BYTES: usize = 64 << 10;

#[derive(Default)]
pub(crate) struct TextBuffer(String);

impl TextBuffer {
    pub(crate) fn push(&mut self, part: &str, context: &mut CallContext<'_>) -> Result<()> {
        let needed = self.0.len() + part.len();
        if needed > self.0.capacity().max(SMALL_BYTES) {
            let capacity = (2 * self.0.capacity()).min(VALUE_BYTES).max(needed);
            ask_for(capacity, context)?;
            self.0.reserve_exact(capacity - self.0.len());
        }
        self.0.push_str(part);
        context.charge(part.len() >> 10)
    }

    pub(crate) fn finish(self) -> Datum {
        Datum::text(self.0)
    }
}
