//! Round: effects that are delivered together, each partition's as one batch.
//!
//! The keyspace remembers the number of the last round. For topics, the number is the epoch of an
//! idempotent producer, whose ids follow from the group of the rows. So a partition drops a batch
//! that comes again, and refuses one of an earlier round.
//!
//! Each term of the rows' group begins with a number of its own. The state that a restored cluster
//! begins with may lack the last rounds, and their receivers must not take new ones for those.

use crate::backlog::Backlog;
use crate::effect::{Effect, Lane};
use crate::message::Message;
use crate::partitioner::Partitioning;
use crate::stamps::LastStamp;
use bytes::{BufMut, Bytes, BytesMut};
use clocks::{GroupId, Term};
use keyspace::Delivery;
use sql_rows::{FeedPosition, ReadError, Reader, Timestamp};
use std::collections::BTreeMap;
use store::codec::{
    get_bytes, get_flags, get_i64, get_u32, get_u64, get_u128, put_bytes, put_count,
};
use store::{DecodeError, StoreFailure};
use topics::{Producer, TopicPartition};

/// Holds one row for each lane: its last round.
const ROUNDS_STORAGE: u32 = 8;
/// Kafka's epochs have 15 bits.
const EPOCH_BITS: u32 = 15;
/// Numbers between the beginnings of two terms. More rounds than that go on with the next numbers.
const TERM_BITS: u32 = 24;
const HAS_EFFECTS: u8 = 1;
const HAS_STAMP: u8 = 2;

/// What the group of the rows knows about the last round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RoundRecord {
    pub(crate) number: u64,
    /// The round holds all effects up to this one. `None`: it is delivered.
    pub(crate) last: Option<FeedPosition>,
    /// The topics that it sends to, and how many partitions they had. One that was deleted has
    /// none.
    pub(crate) topics: BTreeMap<u128, u32>,
    /// The partitions that this and the next rounds go on without. Empty below
    /// [`crate::limits::BACKLOGS_LEVEL`].
    pub(crate) backlogs: BTreeMap<TopicPartition, Backlog>,
    /// The default below [`crate::limits::PACKS_LEVEL`], and in other lanes than that of feeds.
    pub(crate) stamp: LastStamp,
}

pub(crate) fn record_key(lane: Lane) -> Bytes {
    let mut key = BytesMut::with_capacity(8);
    key.put_u32(ROUNDS_STORAGE);
    key.put_u32(lane.storage());
    key.freeze()
}

/// The producer of a round. `outbox` is the group of the rows; no group of topics has the same
/// number, and so none assigns these ids. Changefeeds have the upper half of them.
pub(crate) fn producer(outbox: GroupId, lane: Lane, round: u64) -> Producer {
    let first = (i64::from(outbox.0) << 40) + (i64::from(lane == Lane::Feeds) << 39);
    let id = first + 1 + (round >> EPOCH_BITS) as i64;
    Producer { id, epoch: (round & ((1 << EPOCH_BITS) - 1)) as i16 }
}

/// The last round of each lane, as the group of the rows has recorded it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastRounds(Vec<Option<Bytes>>);

/// Reads the last rounds. As long as they stay the same, no receiver knows a later one; and all
/// have what earlier ones brought them.
///
/// # Errors
/// If the engine fails.
pub fn last_rounds(reader: &Reader) -> Result<LastRounds, StoreFailure> {
    let read = |lane| match reader.get(&record_key(lane), reader.clock()) {
        Ok(record) => Ok(record),
        Err(ReadError::Failed(failure)) => Err(failure),
        // No transaction over several groups writes it.
        Err(_) => Ok(None),
    };
    Lane::ALL.into_iter().map(read).collect::<Result<_, _>>().map(LastRounds)
}

impl RoundRecord {
    /// The last one of a lane. `None` while it cannot be read.
    pub(crate) fn read(reader: &Reader, lane: Lane) -> Result<Option<RoundRecord>, StoreFailure> {
        match reader.get(&record_key(lane), reader.clock()) {
            Ok(Some(record)) => RoundRecord::decode(record)
                .map(Some)
                .map_err(|_| reader.corrupt("a round of effects")),
            Ok(None) => Ok(Some(RoundRecord::default())),
            Err(ReadError::Failed(failure)) => Err(failure),
            Err(_) => Ok(None),
        }
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        out.put_u64(self.number);
        let has_stamp = self.stamp != LastStamp::default();
        let flag = |is_set, flag| if is_set { flag } else { 0 };
        out.put_u8(flag(self.last.is_some(), HAS_EFFECTS) | flag(has_stamp, HAS_STAMP));
        if has_stamp {
            out.put_i64(self.stamp.time_ms);
            out.put_u64(self.stamp.number);
        }
        if let Some(FeedPosition { at, key }) = &self.last {
            out.put_u64(at.0);
            put_bytes(&mut out, key);
        }
        put_count(&mut out, self.topics.len());
        for (topic, partitions) in &self.topics {
            out.put_u128(*topic);
            out.put_u32(*partitions);
        }
        // Without it, this is the form of feature level 3.
        if !self.backlogs.is_empty() {
            put_count(&mut out, self.backlogs.len());
            self.backlogs.iter().for_each(|(partition, one)| one.encode(partition, &mut out));
        }
        out.freeze()
    }

    pub(crate) fn decode(mut bytes: Bytes) -> Result<RoundRecord, DecodeError> {
        let input = &mut bytes;
        let number = get_u64(input)?;
        let flags = get_flags(input, HAS_EFFECTS | HAS_STAMP)?;
        let stamp = match flags & HAS_STAMP {
            0 => LastStamp::default(),
            _ => LastStamp { time_ms: get_i64(input)?, number: get_u64(input)? },
        };
        let last = match flags & HAS_EFFECTS {
            0 => None,
            _ => Some(FeedPosition { at: Timestamp(get_u64(input)?), key: get_bytes(input)? }),
        };
        let count = get_u32(input)?;
        let topics = (0..count).map(|_| Ok((get_u128(input)?, get_u32(input)?)));
        let topics = topics.collect::<Result<_, DecodeError>>()?;
        let count = if input.is_empty() { 0 } else { get_u32(input)? };
        let backlogs = (0..count).map(|_| Backlog::decode(input));
        let backlogs = backlogs.collect::<Result<_, DecodeError>>()?;
        if bytes.is_empty() {
            Ok(RoundRecord { number, last, topics, backlogs, stamp })
        } else {
            Err(DecodeError("bytes follow a round"))
        }
    }

    /// The partition of a record that joins a backlog instead of this round.
    pub(crate) fn postponing(&self, message: &Message) -> Option<TopicPartition> {
        if self.backlogs.is_empty() {
            return None;
        }
        self.partition(message).filter(|partition| self.backlogs.contains_key(partition))
    }

    /// The number of the next round, if it is recorded in this term.
    pub(crate) fn next_number(&self, term: Term) -> u64 {
        (self.number + 1).max(term.0 << TERM_BITS)
    }

    /// The first round of the next producer, which no partition knows.
    pub(crate) fn next_producer(&self, term: Term) -> u64 {
        let next = ((self.number >> EPOCH_BITS) + 1) << EPOCH_BITS;
        next.max(term.0 << TERM_BITS)
    }

    /// The writes to the keyspace: one transaction for each timestamp, with the last value of each
    /// key.
    pub(crate) fn delivery(&self, effects: &[(FeedPosition, Message)]) -> Delivery {
        let mut transactions: BTreeMap<Timestamp, BTreeMap<Bytes, Bytes>> = BTreeMap::new();
        for (FeedPosition { at, .. }, Message { effect, .. }) in effects {
            if let Effect::Put { key, value } = effect {
                transactions.entry(*at).or_default().insert(key.clone(), value.clone());
            }
        }
        let transactions = transactions.into_values().map(|writes| writes.into_iter().collect());
        Delivery { number: self.number, transactions: transactions.collect() }
    }

    /// The workflows that start, in the order of their transactions.
    pub(crate) fn starts(effects: &[(FeedPosition, Message)]) -> Vec<Bytes> {
        let request = |(_, message): &(FeedPosition, Message)| match &message.effect {
            Effect::Start { request } => Some(request.clone()),
            _ => None,
        };
        effects.iter().filter_map(request).collect()
    }

    /// The partition that gets a record, if it exists. Records that may go anywhere go to one
    /// partition a round, to each in turn; those with a backlog are passed over if there is another
    /// one.
    pub(crate) fn partition(&self, message: &Message) -> Option<TopicPartition> {
        let Effect::Send { topic, key, .. } = &message.effect else { return None };
        let partitions = self.topics.get(topic).copied().filter(|partitions| *partitions > 0)?;
        let at = |index| TopicPartition { topic: *topic, index };
        let chosen = match message.partitioning() {
            Partitioning::Fixed(index) => Some(index),
            Partitioning::By(partitioner) => partitioner.partition_of(key.as_deref(), partitions),
        };
        if let Some(index) = chosen {
            return (index < partitions).then_some(at(index));
        }
        let turn = (self.number % u64::from(partitions)) as u32;
        let in_turn = || (turn..partitions).chain(0..turn).map(at);
        in_turn().find(|one| !self.backlogs.contains_key(one)).or(in_turn().next())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_read_as_written() {
        let last = Some(FeedPosition { at: Timestamp(7), key: Bytes::from_static(b"key") });
        let backlog = Backlog { round: 8, first: 3, batch_end: 5, end: 5 };
        let backlogs = [(TopicPartition { topic: 5, index: 2 }, backlog)].into();
        for (last, backlogs) in [(None, backlogs), (last, BTreeMap::new())] {
            let (topics, stamp) = ([(5, 3), (6, 0)].into(), LastStamp { time_ms: 4, number: 2 });
            let record = RoundRecord { number: 9, last, topics, backlogs, stamp };
            let bytes = record.encode();
            assert_eq!(RoundRecord::decode(bytes.clone()), Ok(record));
            assert!(RoundRecord::decode(bytes.slice(..bytes.len() - 1)).is_err());
        }
    }

    #[test]
    fn without_backlogs_a_record_has_the_form_of_feature_level_3() {
        let key = Bytes::from_static(b"k");
        let last = Some(FeedPosition { at: Timestamp(7), key });
        let record = RoundRecord { number: 9, last, topics: [(5, 3)].into(), ..Default::default() };
        let mut old = vec![0, 0, 0, 0, 0, 0, 0, 9, 1, 0, 0, 0, 0, 0, 0, 0, 7, 0, 0, 0, 1, b'k'];
        old.extend([0, 0, 0, 1]);
        old.extend(5_u128.to_be_bytes());
        old.extend([0, 0, 0, 3]);
        assert_eq!(record.encode(), old);
        assert_eq!(RoundRecord::decode(old.into()), Ok(record));
    }

    #[test]
    fn epochs_grow_until_another_producer_takes_over() {
        let producer = |number| {
            let Producer { id, epoch } = producer(GroupId(2), Lane::Topics, number);
            (id - (2 << 40), epoch)
        };
        assert_eq!([0, 1, 32_767, 32_768].map(producer), [(1, 0), (1, 1), (1, 32_767), (2, 0)]);
        let record = RoundRecord { number: 5, ..RoundRecord::default() };
        assert_eq!(producer(record.next_producer(Term(0))), (2, 0));
    }

    #[test]
    fn a_new_term_begins_above_all_rounds_of_the_last_one() {
        let next = |number, term| {
            let record = RoundRecord { number, ..RoundRecord::default() };
            (record.next_number(Term(term)), record.next_producer(Term(term)))
        };
        let first = 7 << TERM_BITS;
        assert_eq!(next(5, 7), (first, first));
        assert_eq!(next(first, 7), (first + 1, first + (1 << EPOCH_BITS)));
        assert_eq!(next(first + 5, 6).0, first + 6, "a relay of an earlier term goes on");
    }
}
