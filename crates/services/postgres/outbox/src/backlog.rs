//! Backlog: what a partition is still to get that has not answered for a while.
//!
//! Its effects leave the outbox, so that later rounds do not meet them again. They wait in a
//! storage of their own, numbered in the order of their commits. The first ones form the batch that
//! the partition gets now.

use crate::effect::Lane;
use crate::message::Message;
use bytes::{BufMut, Bytes, BytesMut};
use sql_rows::{ReadError, Reader};
use store::codec::{get_u32, get_u64, get_u128};
use store::{DecodeError, StoreFailure};
use topics::TopicPartition;

/// Holds the effects of all backlogs.
const BACKLOG_STORAGE: u32 = 9;

/// Invariant: `first` < `batch_end` ≤ `end`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Backlog {
    /// The round that the batch belongs to.
    pub(crate) round: u64,
    /// The number of the first effect.
    pub(crate) first: u64,
    /// The batch ends before this one.
    pub(crate) batch_end: u64,
    /// The number that the next effect will get.
    pub(crate) end: u64,
}

impl Backlog {
    pub(crate) fn encode(&self, partition: &TopicPartition, out: &mut BytesMut) {
        out.put_u128(partition.topic);
        out.put_u32(partition.index);
        for number in [self.round, self.first, self.batch_end, self.end] {
            out.put_u64(number);
        }
    }

    pub(crate) fn decode(input: &mut Bytes) -> Result<(TopicPartition, Backlog), DecodeError> {
        let partition = TopicPartition { topic: get_u128(input)?, index: get_u32(input)? };
        let (round, first) = (get_u64(input)?, get_u64(input)?);
        let (batch_end, end) = (get_u64(input)?, get_u64(input)?);
        if first < batch_end && batch_end <= end {
            Ok((partition, Backlog { round, first, batch_end, end }))
        } else {
            Err(DecodeError("a backlog of effects ends before it begins"))
        }
    }
}

/// The row of an effect. Both lanes with records can have a backlog for one partition.
pub(crate) fn row(lane: Lane, partition: &TopicPartition, number: u64) -> Bytes {
    let mut key = BytesMut::with_capacity(33);
    key.put_u32(BACKLOG_STORAGE);
    key.put_u128(partition.topic);
    key.put_u32(partition.index);
    key.put_u64(number);
    if lane == Lane::Feeds {
        key.put_u8(b'f');
    }
    key.freeze()
}

/// The effect with this number, which the backlog must have.
pub(crate) fn read(
    reader: &Reader,
    lane: Lane,
    partition: &TopicPartition,
    number: u64,
) -> Result<Bytes, StoreFailure> {
    match reader.get(&row(lane, partition, number), reader.clock()) {
        Ok(Some(effect)) => Ok(effect),
        Err(ReadError::Failed(failure)) => Err(failure),
        _ => Err(reader.corrupt("a backlog of effects")),
    }
}

/// The messages of the batch that the partition gets now.
pub(crate) fn read_batch(
    reader: &Reader,
    lane: Lane,
    partition: &TopicPartition,
    backlog: &Backlog,
) -> Result<Vec<Message>, StoreFailure> {
    let message = |number| {
        Message::decode(read(reader, lane, partition, number)?)
            .map_err(|_| reader.corrupt("an effect"))
    };
    (backlog.first..backlog.batch_end).map(message).collect()
}
