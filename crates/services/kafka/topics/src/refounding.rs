//! Prepares a group of partitions for a new cluster that begins with the data of an old one.
//!
//! Records, offsets and producers stay as they are. Clients that ran on meanwhile go on: a batch
//! that is here is known, and one that comes after batches that are missing here is taken.
//!
//! Two numbers that other groups also know must not be mistaken for those of the old cluster: ids
//! of producers and terms of coordinators.

use crate::topic_machine::{ProducerIds, TopicMachine, put_partition, put_producer};
use mutants::{Bug, planted};
use store::Batch;

/// Ids of producers that are skipped. Another group may hold batches of a producer whose id this
/// group had not assigned yet, according to this member.
const SKIPPED_PRODUCERS: i64 = 1 << 20;
/// Up to so many more are skipped.
const SKIPPED_BY_CLUSTER: u64 = 1 << 30;

/// The parameter of `Machine::refound` for a group of partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Refounding {
    /// A random number of the new cluster. If a backup is restored twice, clients of one cluster
    /// may go on in the other one, where no new producer may have the same id.
    pub cluster: u64,
    /// The partitions that belong to this group. It knows only those that have records.
    pub partitions: Vec<u64>,
}

impl TopicMachine {
    pub(crate) fn restart(&mut self, batch: &mut Batch, how: &Refounding) {
        let more = SKIPPED_PRODUCERS + (how.cluster % SKIPPED_BY_CLUSTER) as i64;
        let more = if planted(Bug::RestoredIdsRepeated) { 0 } else { more };
        let skipped = self.producer_ids.assigned.saturating_add(more);
        self.producer_ids = ProducerIds { assigned: skipped, inherited: skipped };
        batch.hash.note("refounded", &skipped.to_be_bytes());
        for id in how.partitions.iter().filter(|id| !self.dropped.contains(id)) {
            self.partitions.entry(*id).or_default();
        }
        for (id, partition) in &mut self.partitions {
            // As if it had known all producers and forgotten them: they go on with any number.
            partition.forgotten = i64::MAX;
            put_partition(batch, *id, partition);
        }
        let known: Vec<_> = self.producers.iter().map(|(at, _)| at).collect();
        for at in known {
            let producer = self.producers.update(at, |producer| {
                // The old cluster's coordinators are gone.
                producer.coordinator = 0;
                producer.may_skip = true;
            });
            put_producer(batch, at, producer);
        }
    }
}
