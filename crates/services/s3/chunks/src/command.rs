//! The commands of a group of chunks (docs/internals/formats.md, Files). Both can be repeated
//! without harm.

use crate::ChunkId;
use bytes::{BufMut, Bytes, BytesMut};
use store::codec::{get_u8, get_u32, put_count};
use store::{DecodeError, Needs, Proposable, TypedCommand};

/// From this feature level on, members have groups of this kind.
pub const FEATURE_LEVEL: u32 = 5;

const PUT: u8 = 130;
const DROP: u8 = 131;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Stores a block, unless the chunk has one with this index.
    Put { chunk: ChunkId, index: u8, bytes: Bytes },
    /// Deletes all blocks of these chunks.
    Drop(Vec<ChunkId>),
}

impl Command {
    pub(crate) fn decode(mut input: Bytes) -> Result<Command, DecodeError> {
        match get_u8(&mut input)? {
            PUT => {
                let (chunk, index) = (ChunkId::decode(&mut input)?, get_u8(&mut input)?);
                Ok(Command::Put { chunk, index, bytes: input })
            }
            DROP => {
                let chunks = (0..get_u32(&mut input)?).map(|_| ChunkId::decode(&mut input));
                let chunks = chunks.collect::<Result<_, _>>()?;
                if !input.is_empty() {
                    return Err(DecodeError("bytes follow its end"));
                }
                Ok(Command::Drop(chunks))
            }
            _ => Err(DecodeError("a command of chunks is unknown")),
        }
    }
}

impl Proposable for Command {
    fn encode(&self, out: &mut BytesMut) {
        match self {
            Command::Put { chunk, index, bytes } => {
                out.put_u8(PUT);
                out.put_slice(&chunk.encode());
                out.put_u8(*index);
                out.put_slice(bytes);
            }
            Command::Drop(chunks) => {
                out.put_u8(DROP);
                put_count(out, chunks.len());
                chunks.iter().for_each(|chunk| out.put_slice(&chunk.encode()));
            }
        }
    }

    fn weight(&self) -> usize {
        match self {
            Command::Put { bytes, .. } => 2 + ChunkId::BYTES + bytes.len(),
            Command::Drop(chunks) => 5 + ChunkId::BYTES * chunks.len(),
        }
    }

    fn needs(&self) -> Needs {
        let takes_space = matches!(self, Command::Put { .. });
        Needs { feature_level: FEATURE_LEVEL, takes_space, is_leaders: false }
    }
}

impl TypedCommand for Command {
    type Answer = ();
}
