//! Next Round: what the group of the rows notes when a round begins.
//!
//! Delivered effects are deleted. Those of partitions that have not answered join their backlogs,
//! and so do new ones for such partitions. Undeliverable ones are set aside (`dead_letter`).

use crate::backlog::{self, Backlog};
use crate::dead_letter::Undeliverable;
use crate::effect::{Effect, Lane};
use crate::limits::{ROUND_BYTES, ROUND_EFFECTS};
use crate::message::Message;
use crate::partitioner::Partitioning;
use crate::round::RoundRecord;
use crate::unanswered::{State, Unanswered};
use bytes::Bytes;
use clocks::Term;
use mutants::Threshold;
use sql_rows::{FeedPosition, Reader, Write};
use std::collections::BTreeMap;
use store::StoreFailure;
use topics::TopicPartition;

pub(crate) struct NextRound<'a> {
    pub(crate) record: RoundRecord,
    pub(crate) writes: Vec<Write>,
    pub(crate) effects: Vec<(FeedPosition, Message)>,
    pub(crate) undeliverable: Vec<Undeliverable>,
    lane: Lane,
    unanswered: &'a mut Unanswered,
    /// The row of the effect that has ended last.
    ended: Bytes,
}

impl<'a> NextRound<'a> {
    /// The round after `last`, in this term. `topics` are those of its effects.
    pub(crate) fn new(
        lane: Lane,
        (last, term): (&RoundRecord, Term),
        topics: BTreeMap<u128, u32>,
        unanswered: &'a mut Unanswered,
    ) -> NextRound<'a> {
        let is_outdated = unanswered.states().any(|(_, state)| state == State::Outdated);
        let number = if is_outdated { last.next_producer(term) } else { last.next_number(term) };
        let backlogs = last.backlogs.clone();
        let record = RoundRecord { number, last: None, topics, backlogs, stamp: last.stamp };
        let (writes, effects, undeliverable) = (Vec::new(), Vec::new(), Vec::new());
        NextRound { record, writes, effects, undeliverable, lane, unanswered, ended: Bytes::new() }
    }

    /// Deletes what partitions with a backlog have got, and begins their next batches. The one that
    /// had its turn longest ago comes first. The round writes `written_bytes` of messages besides.
    pub(crate) fn go_on_with_backlogs(
        &mut self,
        reader: &Reader,
        mut written_bytes: usize,
    ) -> Result<(), StoreFailure> {
        let (lane, mut answered) = (self.lane, Vec::new());
        for (partition, backlog) in &mut self.record.backlogs {
            match self.unanswered.state(partition) {
                None => answered.push((backlog.round, *partition)),
                Some(State::Outdated) => backlog.round = self.record.number,
                Some(_) => {}
            }
        }
        answered.sort_unstable();
        let (mut deleted, mut begun, mut bytes) = (0, 0, 0);
        for (_, partition) in answered {
            if is_full(deleted.max(begun), bytes) {
                break;
            }
            let backlog = self.record.backlogs[&partition];
            if self.unanswered.is_given_up(&partition) {
                let messages = backlog::read_batch(reader, lane, &partition, &backlog)?;
                let is_alone = written_bytes == 0;
                written_bytes += messages.iter().map(Message::bytes).sum::<usize>();
                if !is_alone && Threshold::RoundBytes.is_exceeded(written_bytes, ROUND_BYTES) {
                    break;
                }
                self.undeliverable
                    .extend(messages.into_iter().map(Undeliverable::of_deleted_topic));
            }
            let Backlog { first, batch_end, end, .. } = backlog;
            let delete =
                |number| Write { key: backlog::row(lane, &partition, number), value: None };
            self.writes.extend((first..batch_end).map(delete));
            deleted += (batch_end - first) as usize;
            let mut next = batch_end;
            while next < end && !is_full(begun, bytes) {
                bytes += backlog::read(reader, lane, &partition, next)?.len();
                begun += 1;
                next += 1;
            }
            if next == batch_end {
                self.record.backlogs.remove(&partition);
                continue;
            }
            let round = self.record.number;
            let backlog = Backlog { round, first: batch_end, batch_end: next, end };
            self.record.backlogs.insert(partition, backlog);
            self.unanswered.add(partition, round);
        }
        Ok(())
    }

    /// Takes an effect of the round before from the outbox. `refusal` is why its receiver
    /// has refused it.
    pub(crate) fn end(
        &mut self,
        last: &RoundRecord,
        (position, message): (FeedPosition, Message),
        refusal: Option<String>,
    ) {
        if position.key != self.ended {
            self.ended = position.key.clone();
            self.writes.push(Write { key: position.key, value: None });
        }
        let Effect::Send { topic, .. } = message.effect else {
            self.undeliverable.extend(refusal.map(|reason| Undeliverable { message, reason }));
            return;
        };
        let Some(partition) = last.partition(&message) else {
            let has_topic = last.topics.get(&topic).is_some_and(|partitions| *partitions > 0);
            self.undeliverable.push(match message.partitioning() {
                Partitioning::Fixed(index) if has_topic => {
                    Undeliverable::of_missing_partition(message, index)
                }
                _ => Undeliverable::of_deleted_topic(message),
            });
            return;
        };
        if self.unanswered.is_given_up(&partition) {
            self.undeliverable.push(Undeliverable::of_deleted_topic(message));
            return;
        }
        let Some(state) = self.unanswered.state(&partition) else { return };
        let round = if state == State::Outdated { self.record.number } else { last.number };
        let new = Backlog { round, first: 0, batch_end: 0, end: 0 };
        let backlog = self.record.backlogs.entry(partition).or_insert(new);
        backlog.batch_end += 1;
        self.put_off(partition, &message);
    }

    /// Adds effects from the outbox. All of the round before must have ended.
    pub(crate) fn begin(&mut self, effects: impl Iterator<Item = (FeedPosition, Message)>) {
        let mut effects = effects.peekable();
        while let Some((position, effect)) = effects.next() {
            let Some(partition) = self.record.postponing(&effect) else {
                self.record.last = Some(position.clone());
                if let Some(partition) = self.record.partition(&effect) {
                    self.unanswered.add(partition, self.record.number);
                }
                self.effects.push((position, effect));
                continue;
            };
            // A pack stays while one of its records is in the round.
            let ends_row = effects.peek().is_none_or(|(next, _)| *next != position);
            if ends_row && self.record.last.as_ref() != Some(&position) {
                self.writes.push(Write { key: position.key, value: None });
            }
            self.put_off(partition, &effect);
        }
    }

    fn put_off(&mut self, partition: TopicPartition, effect: &Message) {
        let backlog = self.record.backlogs.get_mut(&partition).expect("it has a backlog");
        let key = backlog::row(self.lane, &partition, backlog.end);
        backlog.end += 1;
        self.writes.push(Write { key, value: Some(effect.encode()) });
    }
}

/// Whether a round takes no further effects from backlogs.
fn is_full(effects: usize, bytes: usize) -> bool {
    Threshold::RoundEffects.is_reached(effects, ROUND_EFFECTS)
        || Threshold::RoundBytes.is_reached(bytes, ROUND_BYTES)
}
