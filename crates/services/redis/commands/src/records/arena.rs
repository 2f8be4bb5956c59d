//! Arena: the short names and values of a decision share a few buffers.
//!
//! A buffer of its own would take two allocations: one for the bytes, and one for their count of
//! references. Each part keeps its whole buffer in memory, so parts must not be kept for long.

use crate::limits::{ARENA_BYTES, ARENA_PART_BYTES};
use bytes::{Bytes, BytesMut};

#[derive(Default)]
pub(super) struct Arena {
    free: BytesMut,
}

impl Arena {
    /// The bytes of `head`, followed by those of `tail`.
    pub(super) fn join(&mut self, head: &[u8], tail: &[u8]) -> Bytes {
        let length = head.len() + tail.len();
        if length > ARENA_PART_BYTES {
            return [head, tail].concat().into();
        }
        if self.free.capacity() < length {
            self.free = BytesMut::with_capacity(ARENA_BYTES);
        }
        self.free.extend_from_slice(head);
        self.free.extend_from_slice(tail);
        self.free.split().freeze()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_any_length_stay_as_they_were_joined() {
        let mut arena = Arena::default();
        let tails: Vec<Vec<u8>> = (0..=ARENA_PART_BYTES).map(|at| vec![at as u8; at]).collect();
        let parts: Vec<Bytes> = tails.iter().map(|tail| arena.join(b"a", tail)).collect();
        for (part, tail) in parts.iter().zip(tails) {
            assert_eq!(*part, [&b"a"[..], &tail].concat());
        }
    }
}
