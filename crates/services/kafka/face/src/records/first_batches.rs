//! Which batch of a producer came first for a partition, as far as this node has seen.
//!
//! A producer numbers its batches for the name of a topic. If the topic is deleted and created
//! again, it counts on, and the new partition would refuse its batches for ever. So a partition
//! that does not know a producer is told to expect its number (`topics::Command::Admit`), as Kafka
//! takes any. But a producer also sends ahead: if its first batch was refused, the next ones must
//! wait until that comes again. It may have been refused because this node had not heard of the
//! topic yet.

use crate::dispatch::Dispatch;
use crate::wire::messages::ProducePartition;
use clocks::GroupId;
use cluster::{PartitionPlace, Topic};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use topics::{BatchHeader, Command, Producer, Reader};

/// Producers that are remembered. Any that are forgotten are looked up in the partition once more.
const REMEMBERED_MAX: usize = 100_000;
/// The same for partitions that this node does not know.
const UNKNOWN_MAX: usize = 10_000;
/// A producer does not repeat a batch for longer (`message.timeout.ms` of librdkafka).
const REPEATED_FOR: Duration = Duration::from_secs(300);

/// A batch that came first, by its sequence number. It may have been refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct First {
    sequence: i32,
    at: Instant,
}

/// A topic by its name or id, as producers say it, and the index of a partition.
type Named = (String, u128, i32);

#[derive(Debug, Default)]
struct Seen {
    /// By partition and producer. `None`: the partition knows the producer.
    known: BTreeMap<(u64, i64), Option<First>>,
    /// Of partitions that this node did not know.
    unknown: BTreeMap<(i64, Named), First>,
}

/// Partitions, each with the first batches of its producers.
#[derive(Debug, Default)]
pub(crate) struct FirstBatches(Mutex<Seen>);

impl First {
    fn may_come_again(&self, now: Instant) -> bool {
        now.duration_since(self.at) < REPEATED_FOR
    }
}

impl Seen {
    /// A batch came for a partition that this node does not know.
    fn note_unknown(&mut self, producer: i64, named: Named, batch: First) {
        if self.unknown.len() >= UNKNOWN_MAX {
            self.unknown.clear();
        }
        let first = self.unknown.entry((producer, named)).or_insert(batch);
        if !first.may_come_again(batch.at) {
            *first = batch;
        }
    }

    /// A batch came. `names` are those that the partition has.
    fn note(&mut self, at: (u64, i64), names: impl FnOnce() -> [Named; 2], batch: First) {
        if self.known.contains_key(&at) {
            return;
        }
        let names = if self.unknown.is_empty() { None } else { Some(names()) };
        let refused = names.into_iter().flatten();
        let refused: Vec<First> =
            refused.filter_map(|named| self.unknown.remove(&(at.1, named))).collect();
        let refused = refused.into_iter().find(|first| first.may_come_again(batch.at));
        if self.known.len() >= REMEMBERED_MAX {
            self.known.clear();
        }
        self.known.insert(at, Some(refused.unwrap_or(batch)));
    }

    /// Whether the partition may have to be told of the producer before it takes this batch.
    fn may_begin(&self, at: (u64, i64), batch: First) -> bool {
        match self.known.get(&at) {
            Some(Some(first)) => {
                first.sequence == batch.sequence || !first.may_come_again(batch.at)
            }
            Some(None) => false,
            None => true,
        }
    }
}

impl FirstBatches {
    fn lock(&self) -> MutexGuard<'_, Seen> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Who has sent the batch, if its batches are numbered.
fn read(batch: &[u8]) -> Option<(i64, First)> {
    let header = BatchHeader::read(batch).ok().filter(BatchHeader::is_idempotent)?;
    Some((header.producer_id, First { sequence: header.base_sequence, at: Instant::now() }))
}

impl Dispatch {
    /// Notes a batch that is refused since this node does not know the topic or the partition.
    pub(crate) fn note_unknown(&self, (name, id): (&str, u128), asked: &ProducePartition) {
        // Others cannot exist.
        let may_exist = name.len() <= cluster::limits::TOPIC_NAME_BYTES_MAX;
        let batch = asked.records.as_deref().and_then(read);
        if let Some((producer, batch)) = batch.filter(|_| may_exist) {
            let named = (name.to_owned(), id, asked.index);
            self.shared.first_batches.lock().note_unknown(producer, named, batch);
        }
    }

    /// Notes a producer that begins, whatever becomes of the batch.
    pub(crate) fn note_batch(
        &self,
        topic: &Topic,
        (index, place): (i32, PartitionPlace),
        batch: &[u8],
    ) {
        if let Some((producer, batch)) = read(batch) {
            let names = || [(topic.name.clone(), 0, index), (String::new(), topic.id, index)];
            self.shared.first_batches.lock().note((place.id, producer), names, batch);
        }
    }

    /// What the partition must be told before it takes the batch, if it does not know the producer,
    /// and the batch is not the producer's first.
    pub(crate) fn introduction(
        &self,
        (group, partition): (GroupId, u64),
        header: &BatchHeader,
    ) -> Option<Command> {
        let producer = Producer { id: header.producer_id, epoch: header.producer_epoch };
        let (at, sequence) = ((partition, producer.id), header.base_sequence);
        let batch = First { sequence, at: Instant::now() };
        if !header.is_idempotent()
            || sequence == 0
            || !self.shared.first_batches.lock().may_begin(at, batch)
        {
            return None;
        }
        let known = Reader::open(self.node.engine(), group).and_then(|reader| {
            reader.producer(partition, &reader.partition(partition)?, producer.id)
        });
        // A state that cannot be read stops the node by itself.
        let is_new = known.is_ok_and(|known| known.is_none_or(|known| known.last_sequence < 0));
        if !is_new {
            self.shared.first_batches.lock().known.insert(at, None);
        }
        is_new.then_some(Command::Admit { partition, producer, sequence })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_batches_wait_for_one_that_was_refused() {
        let now = Instant::now();
        let batch = |sequence| First { sequence, at: now };
        let names = || [("t".to_owned(), 0, 3), (String::new(), 9, 3)];
        for named in names() {
            let mut seen = Seen::default();
            // Two batches came before the node heard of the topic.
            seen.note_unknown(7, named.clone(), batch(20));
            seen.note_unknown(7, named, batch(21));
            seen.note((1, 7), names, batch(22));
            assert_eq!(
                [20, 21, 22].map(|number| seen.may_begin((1, 7), batch(number))),
                [true, false, false]
            );
            let late = First { sequence: 22, at: now + REPEATED_FOR };
            assert!(seen.may_begin((1, 7), late), "the producer has given it up");
            seen.note((1, 8), names, batch(22));
            assert!(seen.may_begin((1, 8), batch(22)), "another producer");
        }
    }

    #[test]
    fn a_limited_number_is_remembered() {
        let mut seen = Seen::default();
        let batch = First { sequence: 1, at: Instant::now() };
        for number in 0..=REMEMBERED_MAX as i64 {
            seen.note_unknown(number, ("t".to_owned(), 0, 0), batch);
            seen.note((1, number), || [(String::new(), 0, 0), (String::new(), 1, 0)], batch);
        }
        assert!(seen.known.len() <= REMEMBERED_MAX && seen.unknown.len() <= UNKNOWN_MAX);
    }
}
