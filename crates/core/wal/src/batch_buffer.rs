//! The memory of batches. It begins at a block boundary, so a disk with direct I/O writes it
//! without a copy, and it is reused, so a batch causes no page faults.
//!
//! Invariant: no byte of an earlier batch is written again. Not here: the layout (`batch_codec`).

use crate::DiskOp;
use crate::limits::{SPARE_BUFFERS, SPARE_BYTES};
use crate::record_codec::{self, RECORD_HEADER_BYTES, RecordHeader};
use bytes::Bytes;
use std::ops::{Deref, DerefMut};

/// The bytes of one batch.
#[derive(Debug, Default)]
pub(crate) struct BatchBuffer {
    memory: Vec<u8>,
    /// The first block boundary in `memory`.
    start: usize,
}

/// A batch in whole blocks.
pub(crate) struct Blocks {
    pub(crate) data: Bytes,
    /// The allocation that `data` is a part of.
    pub(crate) memory: Bytes,
}

impl BatchBuffer {
    /// `memory` must have room for a block.
    fn within(mut memory: Vec<u8>) -> BatchBuffer {
        let start = memory.as_ptr().addr().wrapping_neg() % DiskOp::BLOCK;
        memory.resize(start, 0);
        BatchBuffer { memory, start }
    }

    pub(crate) fn extend(&mut self, bytes: &[u8]) {
        self.reserve(bytes.len());
        self.memory.extend_from_slice(bytes);
    }

    pub(crate) fn push_record(&mut self, header: &RecordHeader, payload: &[u8]) {
        self.reserve(RECORD_HEADER_BYTES + payload.len());
        record_codec::encode_from(self.start, &mut self.memory, header, payload);
    }

    /// Pads the last block with zeros.
    pub(crate) fn into_blocks(mut self) -> Blocks {
        self.memory.resize(self.start + self.len().next_multiple_of(DiskOp::BLOCK), 0);
        let memory = Bytes::from(self.memory);
        Blocks { data: memory.slice(self.start..), memory }
    }

    /// Makes room for the padding too. A `Vec` that grew by itself would lose its alignment.
    fn reserve(&mut self, more: usize) {
        let needed = (self.len() + more).next_multiple_of(DiskOp::BLOCK) + DiskOp::BLOCK;
        if needed > self.memory.capacity() {
            let mut larger = BatchBuffer::within(Vec::with_capacity(needed + self.len()));
            larger.memory.extend_from_slice(self);
            *self = larger;
        }
    }
}

impl Deref for BatchBuffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.memory[self.start..]
    }
}

impl DerefMut for BatchBuffer {
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.memory[self.start..]
    }
}

/// The memory of batches that were written.
#[derive(Debug, Default)]
pub(crate) struct SpareBuffers(Vec<Vec<u8>>);

impl SpareBuffers {
    /// An empty buffer.
    pub(crate) fn take(&mut self) -> BatchBuffer {
        self.0.pop().map(BatchBuffer::within).unwrap_or_default()
    }

    /// Keeps [`Blocks::memory`], unless the disk still holds it or enough is kept.
    pub(crate) fn give_back(&mut self, memory: Bytes) {
        let Ok(memory) = memory.try_into_mut() else { return };
        let kept: usize = self.0.iter().map(Vec::capacity).sum();
        if self.0.len() < SPARE_BUFFERS && kept + memory.capacity() <= SPARE_BYTES {
            self.0.push(memory.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(mut buffer: BatchBuffer, bytes: &[u8]) -> Blocks {
        bytes.chunks(3000).for_each(|piece| buffer.extend(piece));
        buffer.into_blocks()
    }

    #[test]
    fn a_reused_buffer_is_aligned_and_padded_with_zeros() {
        let mut spare = SpareBuffers::default();
        let Blocks { data, memory } = filled(spare.take(), &[7; 20_000]);
        let address = data.as_ptr().addr();
        assert_eq!((address % DiskOp::BLOCK, &data[..20_000]), (0, &[7; 20_000][..]));
        drop(data);
        spare.give_back(memory);
        let data = filled(spare.take(), &[1]).data;
        assert_eq!(data.as_ptr().addr(), address);
        assert_eq!(data, [&[1][..], &[0; DiskOp::BLOCK - 1]].concat());
    }

    #[test]
    fn spare_memory_is_bounded_and_not_in_use() {
        let mut spare = SpareBuffers::default();
        let Blocks { data: _held, memory } = filled(spare.take(), &[1]);
        spare.give_back(memory);
        spare.give_back(vec![0; SPARE_BYTES + 1].into());
        assert!(spare.0.is_empty());
        (0..=SPARE_BUFFERS).for_each(|_| spare.give_back(vec![0; DiskOp::BLOCK].into()));
        assert_eq!(spare.0.len(), SPARE_BUFFERS);
    }
}
