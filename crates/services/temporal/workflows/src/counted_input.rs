//! Decodes a request within its frame.
//!
//! An empty element takes two bytes of a request, and up to 200 of memory. So a decoder that reads
//! a large request uses fuel at each step, and finds nothing valid once the frame has ended it.

use bytes::{Buf, Bytes};
use prost::{DecodeError, Message};
use structures::frame;

/// Smaller requests are decoded at once.
const COUNTED_FROM: usize = 64 << 10;
/// A field takes two or three steps, so a decision reads about half a million.
const STEP_FUEL: usize = 64;
/// No key and no length begins like this.
const INVALID: [u8; 10] = [0xff; 10];

pub(crate) fn decode<M: Message + Default>(bytes: Bytes) -> Result<M, DecodeError> {
    if bytes.len() < COUNTED_FROM {
        return M::decode(bytes);
    }
    M::decode(CountedInput { bytes, is_stopped: false })
}

struct CountedInput {
    bytes: Bytes,
    is_stopped: bool,
}

impl Buf for CountedInput {
    fn remaining(&self) -> usize {
        self.bytes.len()
    }

    fn chunk(&self) -> &[u8] {
        if self.is_stopped { &INVALID[..self.bytes.len().min(INVALID.len())] } else { &self.bytes }
    }

    fn advance(&mut self, count: usize) {
        self.bytes.advance(count);
        self.is_stopped = frame::charge(STEP_FUEL).is_err();
    }

    fn copy_to_bytes(&mut self, count: usize) -> Bytes {
        self.bytes.split_to(count)
    }
}
