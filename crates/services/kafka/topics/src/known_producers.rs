//! The producers that a partition remembers, for operators.

use crate::key_layout::{self, PRODUCERS};
use crate::partition::Partition;
use crate::partition_codec::decode_producer;
use crate::producer_state::ProducerState;
use crate::reader::Reader;
use store::{StoreFailure, as_slices};

/// A producer that a partition remembers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownProducer {
    pub id: i64,
    pub epoch: i16,
    /// The last sequence number, or -1 if it wrote nothing in this epoch.
    pub last_sequence: i32,
    /// When it last wrote.
    pub at_ms: i64,
    /// The term of the last coordinator of its transactions, or zero.
    pub coordinator: u64,
    /// The first offset of its open transaction.
    pub transaction_start: Option<u64>,
}

impl Reader {
    /// At most `max` of the producers that a partition remembers.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn producers(
        &self,
        id: u64,
        partition: &Partition,
        max: usize,
    ) -> Result<Vec<KnownProducer>, StoreFailure> {
        let bounds = key_layout::from(self.view.layout(), PRODUCERS, id, 0);
        let (first, last) = as_slices(&bounds);
        let read = |pair: Result<store::Pair, store::EngineError>| {
            let (key, record) = pair?;
            let producer = key_layout::number(&key).unwrap_or_default().cast_signed();
            let known = decode_producer(record).map_err(|_| self.view.corrupt("a producer"))?;
            Ok(shown(partition, producer, &known))
        };
        self.view.snapshot().scan(first, last).take(max).map(read).collect()
    }

    /// What a partition remembers of one producer.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn producer(
        &self,
        id: u64,
        partition: &Partition,
        producer: i64,
    ) -> Result<Option<KnownProducer>, StoreFailure> {
        let key = key_layout::within(self.view.layout(), PRODUCERS, id, producer.cast_unsigned());
        let known = self.view.snapshot().get(&key)?.map(decode_producer).transpose();
        let known = known.map_err(|_| self.view.corrupt("a producer"))?;
        Ok(known.map(|known| shown(partition, producer, &known)))
    }
}

fn shown(partition: &Partition, id: i64, known: &ProducerState) -> KnownProducer {
    KnownProducer {
        id,
        epoch: known.epoch,
        last_sequence: known.batches.back().map_or(-1, |batch| batch.last_sequence),
        at_ms: known.at_ms,
        coordinator: known.coordinator,
        transaction_start: partition.transactions.get(&id).copied(),
    }
}
