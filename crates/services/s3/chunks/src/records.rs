//! The records of a group of chunks, in the engine and in snapshots (docs/internals/formats.md,
//! Files).

use crate::ChunkId;
use bytes::{BufMut, Bytes, BytesMut};
use store::codec::{get_u64, get_u128};
use store::{DecodeError, LONG_VALUES, Layout, PREFIX_LENGTH, SnapshotPart, SnapshotRecords};

/// Chunk → [`Stored`].
pub(crate) const CHUNKS: u8 = 2;
/// Chunk, index → the bytes of a block.
const BLOCKS: u8 = LONG_VALUES + 2;

pub(crate) const IN_SNAPSHOTS: SnapshotRecords = SnapshotRecords {
    parts: &[
        SnapshotPart::Space { space: CHUNKS, tag: 70 },
        SnapshotPart::Space { space: BLOCKS, tag: 71 },
    ],
    before_sessions: 0,
    check: |space, key, value| match (space, key.len() - PREFIX_LENGTH) {
        (CHUNKS, ChunkId::BYTES) => Stored::decode(value.clone()).map(drop),
        (BLOCKS, length) if length == ChunkId::BYTES + 1 => Ok(()),
        _ => Err(DecodeError("the name of a chunk has the wrong length")),
    },
};

pub(crate) fn chunk_key(layout: Layout, chunk: ChunkId) -> Bytes {
    layout.key(CHUNKS, &chunk.encode())
}

pub(crate) fn block_key(layout: Layout, chunk: ChunkId, index: u8) -> Bytes {
    let mut key = layout.prefix(BLOCKS, ChunkId::BYTES + 1);
    key.put_slice(&chunk.encode());
    key.put_u8(index);
    key.freeze()
}

/// Which blocks a chunk has. With it, a chunk is dropped without reading them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Stored {
    /// One bit for each index.
    blocks: [u128; 2],
    pub(crate) bytes: u64,
}

impl Stored {
    pub(crate) fn has(&self, index: u8) -> bool {
        (self.blocks[usize::from(index / 128)] >> (index % 128)) & 1 == 1
    }

    pub(crate) fn add(&mut self, index: u8, bytes: usize) {
        self.blocks[usize::from(index / 128)] |= 1 << (index % 128);
        self.bytes += bytes as u64;
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(40);
        self.blocks.iter().for_each(|bits| out.put_u128(*bits));
        out.put_u64(self.bytes);
        out.freeze()
    }

    pub(crate) fn decode(mut record: Bytes) -> Result<Stored, DecodeError> {
        let blocks = [get_u128(&mut record)?, get_u128(&mut record)?];
        let stored = Stored { blocks, bytes: get_u64(&mut record)? };
        if record.is_empty() { Ok(stored) } else { Err(DecodeError("bytes follow its end")) }
    }
}

/// The machine's main record: the bytes of all blocks. That of a new group is empty.
pub(crate) fn total_bytes(record: &[u8]) -> Result<u64, DecodeError> {
    match record {
        [] => Ok(0),
        _ => record.try_into().map(u64::from_be_bytes).map_err(|_| DecodeError("it is no number")),
    }
}
