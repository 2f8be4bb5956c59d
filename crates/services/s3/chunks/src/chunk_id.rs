//! The id of a chunk.

use bytes::Bytes;
use store::DecodeError;
use store::codec::{get_u32, get_u128};

/// Names a chunk in all groups of a cluster, and in all clusters that are restored from it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ChunkId {
    /// The content that the chunk is part of.
    pub content: u128,
    /// Its place there, from zero.
    pub number: u32,
}

impl ChunkId {
    pub(crate) const BYTES: usize = 20;

    /// Sorts as the ids do.
    pub(crate) fn encode(self) -> [u8; ChunkId::BYTES] {
        let mut bytes = [0; ChunkId::BYTES];
        bytes[..16].copy_from_slice(&self.content.to_be_bytes());
        bytes[16..].copy_from_slice(&self.number.to_be_bytes());
        bytes
    }

    pub(crate) fn decode(input: &mut Bytes) -> Result<ChunkId, DecodeError> {
        Ok(ChunkId { content: get_u128(input)?, number: get_u32(input)? })
    }
}
