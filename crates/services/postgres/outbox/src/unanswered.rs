//! The batches that have no answer yet, and the groups that owe one.
//!
//! A group gets one shipment at a time. So one that does not answer is asked again for that one
//! only, whatever piles up for its partitions.

use clocks::GroupId;
use std::collections::{BTreeMap, BTreeSet};
use topics::{Outcome, Refusal, TopicPartition};

/// Batches for partitions of one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shipment {
    pub group: GroupId,
    pub command: topics::Command,
    /// The partition and the round of each batch.
    pub(crate) batches: Vec<(TopicPartition, u64)>,
}

impl Shipment {
    /// Whether a partition was not there any more. Wait a moment before you pass such an answer on,
    /// until the list of topics says where the partition is, or that it was deleted.
    #[must_use]
    pub fn has_missed(answer: &Outcome) -> bool {
        let Outcome::Appended(appended) = answer else { return false };
        appended.iter().any(|one| one.is_err_and(is_gone))
    }
}

fn is_gone(refusal: Refusal) -> bool {
    matches!(refusal, Refusal::Moved | Refusal::Deleted)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// It is to be sent once its group has nothing else to answer.
    Recorded,
    Sent,
    /// The partition knows later rounds than the group of the rows.
    Outdated,
}

#[derive(Debug)]
struct Batch {
    round: u64,
    state: State,
    /// Where the partition was last.
    group: Option<GroupId>,
}

#[derive(Debug, Default)]
pub(crate) struct Unanswered {
    /// A partition has at most one, so its effects stay in order.
    batches: BTreeMap<TopicPartition, Batch>,
    /// Groups that have a shipment to answer.
    busy: BTreeSet<GroupId>,
    /// Those that rounds do not wait for.
    slow: BTreeSet<GroupId>,
    /// Partitions that were deleted before they answered, until their batches are dead letters.
    deleted: BTreeSet<TopicPartition>,
}

impl Unanswered {
    pub(crate) fn add(&mut self, partition: TopicPartition, round: u64) {
        self.deleted.remove(&partition);
        self.batches.insert(partition, Batch { round, state: State::Recorded, group: None });
    }

    /// Outdated batches are sent again as those of this round.
    pub(crate) fn renew_outdated(&mut self, round: u64) {
        let outdated = |batch: &&mut Batch| batch.state == State::Outdated;
        for batch in self.batches.values_mut().filter(outdated) {
            (batch.round, batch.state) = (round, State::Recorded);
        }
    }

    pub(crate) fn state(&self, partition: &TopicPartition) -> Option<State> {
        self.batches.get(partition).map(|batch| batch.state)
    }

    pub(crate) fn states(&self) -> impl Iterator<Item = (&TopicPartition, State)> {
        self.batches.iter().map(|(partition, batch)| (partition, batch.state))
    }

    pub(crate) fn is_slow(&self, partition: &TopicPartition) -> bool {
        let group = self.batches.get(partition).and_then(|batch| batch.group);
        group.is_some_and(|group| self.slow.contains(&group))
    }

    /// The partitions whose batches can be sent, unless they are now in a group that is busy.
    pub(crate) fn ready(&self) -> Vec<TopicPartition> {
        let is_free = |group: GroupId| !self.busy.contains(&group);
        let is_ready =
            |batch: &Batch| batch.state == State::Recorded && batch.group.is_none_or(is_free);
        let ready = self.batches.iter().filter(|(_, batch)| is_ready(batch));
        ready.map(|(partition, _)| *partition).collect()
    }

    /// Notes where the partition is. Returns the round of its batch if the group can take it now.
    pub(crate) fn locate(&mut self, partition: &TopicPartition, group: GroupId) -> Option<u64> {
        let batch = self.batches.get_mut(partition)?;
        batch.group = Some(group);
        (!self.busy.contains(&group)).then_some(batch.round)
    }

    /// The partition does not exist any more.
    pub(crate) fn give_up(&mut self, partition: &TopicPartition) {
        self.batches.remove(partition);
        self.deleted.insert(*partition);
    }

    pub(crate) fn is_given_up(&self, partition: &TopicPartition) -> bool {
        self.deleted.contains(partition)
    }

    /// Forgets the deleted partitions whose batches are not stored any more.
    pub(crate) fn retain_given_up(&mut self, is_stored: impl Fn(&TopicPartition) -> bool) {
        self.deleted.retain(is_stored);
    }

    pub(crate) fn on_sent(&mut self, shipment: &Shipment) {
        self.busy.insert(shipment.group);
        for (partition, _) in &shipment.batches {
            self.batches.entry(*partition).and_modify(|batch| batch.state = State::Sent);
        }
    }

    pub(crate) fn on_answer(&mut self, shipment: &Shipment, answer: &Outcome) {
        self.busy.remove(&shipment.group);
        self.slow.remove(&shipment.group);
        for (at, (partition, round)) in shipment.batches.iter().enumerate() {
            // Another relay may have gone on with the partition meanwhile.
            let batch = self.batches.get_mut(partition).filter(|batch| batch.round == *round);
            let Some(batch) = batch else { continue };
            let result = match answer {
                Outcome::Appended(appended) => appended.get(at),
                _ => None,
            };
            match result {
                Some(Ok(_)) => drop(self.batches.remove(partition)),
                Some(Err(refusal)) if is_gone(*refusal) => batch.state = State::Recorded,
                _ => batch.state = State::Outdated,
            }
        }
    }

    /// Rounds go on without the groups that owe an answer now, until they give it.
    pub(crate) fn on_silence(&mut self) {
        self.slow.extend(self.batches.values().filter_map(|batch| batch.group));
    }
}
