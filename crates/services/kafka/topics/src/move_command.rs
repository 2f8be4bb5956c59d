//! The commands that move a partition to another group. See `partition_move`.

use crate::command::{get_list, put_list};
use crate::partition_codec::decode_producer;
use crate::record_batch::BatchHeader;
use bytes::{BufMut, Bytes, BytesMut};
use store::DecodeError;
use store::codec::{get_bytes, get_i64, get_u32, get_u64, put_bytes};

/// An aborted transaction, as a partition remembers it for its readers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Aborted {
    /// The offset of the marker that ended it.
    pub(crate) marker: u64,
    pub(crate) producer: i64,
    /// Its first offset.
    pub(crate) first: u64,
    /// The partition's last stable offset after it.
    pub(crate) stable: u64,
}

/// One step of a move. The new group knows the partition by another id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MoveCommand {
    /// To the old group: the partition is being copied. It is not compacted from now on, so that
    /// the copy cannot have a record whose deletion it lacks. After [`MoveCommand::Close`], it
    /// takes transactions again.
    Copy(u64),
    /// To the old group: the partition takes no more transactions, and once none is open, nothing
    /// at all.
    Close(u64),
    /// Brings the batches from an offset on. Without batches, it asks how far the copy is.
    Arrive {
        partition: u64,
        from: u64,
        batches: Vec<Bytes>,
        aborted: Vec<Aborted>,
        /// The time at the mover, in milliseconds. Counts for batches without a time.
        at_ms: i64,
    },
    /// Brings what the partition knows about producers, once the old group takes nothing.
    Introduce { partition: u64, producers: Vec<(i64, Bytes)> },
    /// The new group has everything, and takes over.
    Own {
        partition: u64,
        /// How far the copy is.
        from: u64,
        start: u64,
        end: u64,
        /// The highest id of a producer that the partition has forgotten.
        forgotten: i64,
        /// The leader epoch in the old group.
        epoch: i32,
    },
}

const COPY: u8 = 100;
const CLOSE: u8 = 101;
const ARRIVE: u8 = 102;
const INTRODUCE: u8 = 103;
const OWN: u8 = 104;

fn get_batch(input: &mut Bytes) -> Result<Bytes, DecodeError> {
    let batch = get_bytes(input)?;
    let is_whole = BatchHeader::read(&batch).is_ok_and(|header| header.bytes == batch.len());
    if is_whole { Ok(batch) } else { Err(DecodeError("a batch that arrives is not whole")) }
}

fn get_producer(input: &mut Bytes) -> Result<(i64, Bytes), DecodeError> {
    let (id, state) = (get_i64(input)?, get_bytes(input)?);
    decode_producer(state.clone())?;
    Ok((id, state))
}

fn get_aborted(input: &mut Bytes) -> Result<Aborted, DecodeError> {
    let (marker, producer) = (get_u64(input)?, get_i64(input)?);
    Ok(Aborted { marker, producer, first: get_u64(input)?, stable: get_u64(input)? })
}

fn put_aborted(out: &mut BytesMut, aborted: &Aborted) {
    out.put_u64(aborted.marker);
    out.put_i64(aborted.producer);
    out.put_u64(aborted.first);
    out.put_u64(aborted.stable);
}

impl MoveCommand {
    /// Reads the rest of a command that begins with `code`.
    pub(crate) fn decode(code: u8, input: &mut Bytes) -> Result<MoveCommand, DecodeError> {
        Ok(match code {
            COPY => MoveCommand::Copy(get_u64(input)?),
            CLOSE => MoveCommand::Close(get_u64(input)?),
            ARRIVE => MoveCommand::Arrive {
                partition: get_u64(input)?,
                from: get_u64(input)?,
                batches: get_list(input, get_batch)?,
                aborted: get_list(input, get_aborted)?,
                at_ms: get_i64(input)?,
            },
            INTRODUCE => MoveCommand::Introduce {
                partition: get_u64(input)?,
                producers: get_list(input, get_producer)?,
            },
            OWN => MoveCommand::Own {
                partition: get_u64(input)?,
                from: get_u64(input)?,
                start: get_u64(input)?,
                end: get_u64(input)?,
                forgotten: get_i64(input)?,
                epoch: get_u32(input)?.cast_signed(),
            },
            _ => return Err(DecodeError("its command is unknown")),
        })
    }

    pub(crate) fn encode(&self, out: &mut BytesMut) {
        match self {
            MoveCommand::Copy(partition) => {
                out.put_u8(COPY);
                out.put_u64(*partition);
            }
            MoveCommand::Close(partition) => {
                out.put_u8(CLOSE);
                out.put_u64(*partition);
            }
            MoveCommand::Arrive { partition, from, batches, aborted, at_ms } => {
                out.put_u8(ARRIVE);
                out.put_u64(*partition);
                out.put_u64(*from);
                put_list(out, batches, |out, batch| put_bytes(out, batch));
                put_list(out, aborted, put_aborted);
                out.put_i64(*at_ms);
            }
            MoveCommand::Introduce { partition, producers } => {
                out.put_u8(INTRODUCE);
                out.put_u64(*partition);
                put_list(out, producers, |out, (id, state)| {
                    out.put_i64(*id);
                    put_bytes(out, state);
                });
            }
            MoveCommand::Own { partition, from, start, end, forgotten, epoch } => {
                out.put_u8(OWN);
                out.put_u64(*partition);
                out.put_u64(*from);
                out.put_u64(*start);
                out.put_u64(*end);
                out.put_i64(*forgotten);
                out.put_i32(*epoch);
            }
        }
    }

    pub(crate) fn weight(&self) -> usize {
        match self {
            MoveCommand::Arrive { batches, aborted, .. } => {
                batches.iter().map(|batch| batch.len() + 4).sum::<usize>() + 32 * aborted.len()
            }
            MoveCommand::Introduce { producers, .. } => {
                producers.iter().map(|(_, state)| state.len() + 12).sum()
            }
            MoveCommand::Copy(_) | MoveCommand::Close(_) | MoveCommand::Own { .. } => 0,
        }
    }
}
