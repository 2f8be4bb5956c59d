//! Message Relay: delivers the effects of one lane, in the order of their commits.
//!
//! A round is recorded in the rows' group, then sent, and its effects are deleted together with the
//! record of the next round. The relay may die anywhere in between. Two relays at once do no harm:
//! only one of them can record the next round, and partitions drop what the other one repeats.
//!
//! Rounds go on without partitions that do not answer for a while (`backlog`). Their last batch may
//! have arrived. So it is repeated as it was until it is answered, and later effects wait behind
//! it.
//!
//! A message whose topic or partition does not exist, or whose workflow is refused, leaves the
//! outbox with its round like any other, and becomes a dead letter in that commit (`dead_letter`).

use crate::backlog;
use crate::dead_letter::{self, Failures};
use crate::effect::{Effect, Lane};
use crate::feed_record::FeedRecord;
use crate::limits::{
    BACKLOGS_LEVEL, BACKLOGS_MAX, ENVELOPE_LEVEL, PACKS_LEVEL, PACKS_ROUND_BYTES, READ_BYTES,
    ROUND_BYTES, ROUND_EFFECTS, SHIPMENT_BYTES,
};
use crate::message::Message;
use crate::next_round::NextRound;
use crate::partitioner::Partitioning;
use crate::round::{RoundRecord, producer, record_key};
use crate::stamps::{Sightings, Unstamped, stamp_again};
use crate::unanswered::{Shipment, State, Unanswered};
use bytes::Bytes;
use clocks::GroupId;
use keyspace::Delivery;
use mutants::Threshold;
use sql_rows::{Commit, FeedPosition, Lookahead, Read, Reader, Span, Write};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use store::StoreFailure;
use topics::{Append, NewRecord, TopicPartition, new_batch, stamp_append_time};

/// What a relay needs next.
#[derive(Debug, PartialEq, Eq)]
pub enum Action {
    /// Tell the relay about these topics ([`Relay::describe`]).
    Describe(Vec<u128>),
    /// The same, once this member knows all changes of topics that were made before.
    Refresh(Vec<u128>),
    /// Write this to the group of the rows. The relay sees there what became of it. See
    /// [`Relay::take_failures`].
    Record(sql_rows::Command),
    /// Send each of these until it is answered ([`Relay::on_answer`]), and go on meanwhile.
    Deliver(Vec<Shipment>),
    /// There is nothing to do until a shipment is answered, or until [`Relay::on_silence`].
    Await,
    /// Write this to the keyspace until it is answered ([`Relay::on_written`]).
    Write(Delivery),
    /// Start these workflows until it is answered ([`Relay::on_started`]). The group of workflows
    /// must drop a round whose number it knows. With `keeps_refusals` it must tell each time which
    /// starts it has refused ([`Relay::on_refused`]).
    Start { round: u64, requests: Vec<Bytes>, keeps_refusals: bool },
    /// There is nothing to do until a transaction commits or a shipment is answered.
    Rest,
}

/// A topic, as far as a relay needs it. The default is one that was deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topic {
    /// The group and number of each partition, by index.
    pub partitions: Vec<(GroupId, u64)>,
    /// Records get the time of their delivery.
    pub keeps_append_time: bool,
}

/// How far the round is, if it is for a single group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    Sending,
    Delivered,
    /// That group knows later rounds than the group of the rows.
    Outdated,
}

pub struct Relay {
    lane: Lane,
    /// The first group with rows.
    outbox: GroupId,
    /// The last round, as this relay has found or recorded it, and its effects.
    round: RoundRecord,
    effects: Vec<(FeedPosition, Message)>,
    progress: Progress,
    /// Why effects of the round were refused, by their place in it.
    refusals: BTreeMap<usize, String>,
    /// Of the round before, until the host takes them.
    failures: Option<Failures>,
    /// What partitions have not answered, of this round and of earlier ones.
    unanswered: Unanswered,
    /// Effects of later rounds.
    waiting: VecDeque<(FeedPosition, Bytes)>,
    /// Where the feed goes on after them.
    next: FeedPosition,
    ahead: Lookahead,
    sightings: Sightings,
    topics: BTreeMap<u128, Topic>,
    /// The topics that were refreshed since the waiting effects were read.
    refreshed: BTreeSet<u128>,
    is_drained: bool,
}

impl Relay {
    /// `outbox` is the first group with rows.
    #[must_use]
    pub fn new(lane: Lane, outbox: GroupId) -> Relay {
        Relay {
            lane,
            outbox,
            round: RoundRecord::default(),
            effects: Vec::new(),
            progress: Progress::Sending,
            refusals: BTreeMap::new(),
            failures: None,
            unanswered: Unanswered::default(),
            waiting: VecDeque::new(),
            next: FeedPosition::default(),
            ahead: Lookahead::default(),
            sightings: Sightings::default(),
            topics: BTreeMap::new(),
            refreshed: BTreeSet::new(),
            is_drained: false,
        }
    }

    /// What to do now. The reader is of the first group with rows, and holds everything that the
    /// relay has written there.
    ///
    /// # Errors
    /// If the engine fails. The relay is of no use then.
    pub fn next(&mut self, reader: &Reader, now_ms: i64) -> Result<Action, StoreFailure> {
        self.is_drained = false;
        let Some(recorded) = RoundRecord::read(reader, self.lane)? else { return Ok(Action::Rest) };
        if self.round != recorded {
            self.take_over(reader, recorded)?;
        }
        if self.lane == Lane::Feeds {
            self.sightings.note(reader.clock(), now_ms);
        }
        let can_leave = reader.feature_level() >= BACKLOGS_LEVEL;
        let is_outdated = match self.lane {
            Lane::Keyspace | Lane::Workflows => {
                if self.round.last.is_some() && self.progress == Progress::Sending {
                    return Ok(self.hand_over(reader));
                }
                self.progress == Progress::Outdated
            }
            Lane::Topics | Lane::Feeds => {
                if let Some(action) = self.deliver(reader, now_ms)? {
                    return Ok(action);
                }
                if self.must_wait(can_leave) {
                    return Ok(Action::Await);
                }
                !can_leave && self.unanswered.states().next().is_some()
            }
        };
        if is_outdated {
            // It finds the round there as if another relay had recorded it.
            let number = self.round.next_producer(reader.applied().term);
            let again = RoundRecord { number, ..self.round.clone() };
            return Ok(self.record(reader, &again, Vec::new()));
        }
        self.begin_round(reader, now_ms)
    }

    /// Whether the lane has effects. It takes one look, so a relay that rests can ask often.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn has_effects(&self, reader: &Reader) -> Result<bool, StoreFailure> {
        Ok(reader.count(self.lane.storage())?.rows > 0)
    }

    /// Whether the last [`Action::Rest`] has left no effect or backlog, so that no timer can bring
    /// work.
    #[must_use]
    pub fn is_drained(&self) -> bool {
        self.is_drained
    }

    /// Whether it has read more effects than the last round has taken.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        !self.waiting.is_empty() || !self.round.backlogs.is_empty()
    }

    /// Whether the lane has never had a round.
    #[must_use]
    pub fn is_unused(&self) -> bool {
        self.round == RoundRecord::default()
    }

    /// Answers [`Action::Describe`] and [`Action::Refresh`].
    pub fn describe(&mut self, id: u128, topic: Topic) {
        self.topics.insert(id, topic);
    }

    /// Answers one shipment of [`Action::Deliver`]. See [`Shipment::has_missed`].
    pub fn on_answer(&mut self, shipment: &Shipment, answer: &topics::Outcome) {
        self.unanswered.on_answer(shipment, answer);
        // Topics may get more partitions, or have them elsewhere.
        self.topics.clear();
    }

    /// [`crate::limits::TIMEOUT`] has passed since the last round was recorded, or since the last
    /// call. Rounds go on without the groups that have not answered yet.
    pub fn on_silence(&mut self) {
        self.unanswered.on_silence();
        self.topics.clear();
    }

    /// Answers [`Action::Write`].
    pub fn on_written(&mut self, answer: &keyspace::reply::Outcome) {
        let is_last =
            matches!(answer, keyspace::reply::Outcome::Txn { reply, .. } if reply.succeeded);
        self.on_started(is_last);
    }

    /// Answers [`Action::Start`]: whether the group knows no later round.
    pub fn on_started(&mut self, is_last: bool) {
        self.progress = if is_last { Progress::Delivered } else { Progress::Outdated };
    }

    /// The start at this place of [`Action::Start`] was refused.
    pub fn on_refused(&mut self, place: usize, reason: String) {
        self.refusals.insert(place, reason);
    }

    /// The undeliverable messages that the last [`Action::Record`] takes from the outbox, if it
    /// commits.
    pub fn take_failures(&mut self) -> Option<Failures> {
        self.failures.take()
    }

    /// The round for the only group that gets it.
    fn hand_over(&self, reader: &Reader) -> Action {
        if self.lane == Lane::Keyspace {
            return Action::Write(self.round.delivery(&self.effects));
        }
        let requests = RoundRecord::starts(&self.effects);
        let keeps_refusals = reader.feature_level() >= ENVELOPE_LEVEL;
        Action::Start { round: self.round.number, requests, keeps_refusals }
    }

    /// Begins with the round that another relay has left.
    fn take_over(&mut self, reader: &Reader, round: RoundRecord) -> Result<(), StoreFailure> {
        *self = Relay::new(self.lane, self.outbox);
        for (partition, backlog) in &round.backlogs {
            self.unanswered.add(*partition, backlog.round);
        }
        if let Some(last) = &round.last {
            // The effects of earlier rounds are gone, so this round's are the first ones.
            while self.read(reader)? > 0 && self.next < *last {}
            let count = self.waiting.partition_point(|(position, _)| position <= last);
            let mut effects = decoded(reader, self.waiting.drain(..count))?;
            // These records of a pack have joined their backlogs.
            effects.retain(|one| one.tail.is_none() || round.postponing(&one.message).is_none());
            stamp_again(&mut effects, round.stamp);
            self.effects = effects.into_iter().map(Unstamped::into_whole).collect();
        }
        for partition in self.effects.iter().filter_map(|(_, effect)| round.partition(effect)) {
            self.unanswered.add(partition, round.number);
        }
        self.round = round;
        Ok(())
    }

    /// Reads the next effects of the feed. Returns how many it has found.
    fn read(&mut self, reader: &Reader) -> Result<usize, StoreFailure> {
        let feed =
            reader.follow_feed(self.lane.storage(), &self.next, READ_BYTES, &mut self.ahead)?;
        let found = feed.rows.len();
        self.waiting.extend(feed.rows);
        self.next = feed.next;
        self.refreshed.clear();
        Ok(found)
    }

    /// Reads the effects that the next round may have.
    fn read_for_round(&mut self, reader: &Reader) -> Result<(), StoreFailure> {
        if self.waiting.is_empty() {
            self.read(reader)?;
        }
        while self.lane == Lane::Keyspace && self.would_end_within_commit(reader)? {
            self.read(reader)?;
        }
        Ok(())
    }

    /// Whether all waiting effects fit into a round, and the last one's commit has unread ones.
    fn would_end_within_commit(&self, reader: &Reader) -> Result<bool, StoreFailure> {
        let is_cut = self.waiting.back().is_some_and(|(last, _)| *last == self.next);
        if !is_cut || self.next_effects(reader, 0) < self.waiting.len() {
            return Ok(false);
        }
        let unread = reader.feed(self.lane.storage(), &self.next, 1)?.rows;
        Ok(unread.first().is_some_and(|(first, _)| first.at == self.next.at))
    }

    /// Sends the batches whose groups can take them now.
    fn deliver(&mut self, reader: &Reader, now_ms: i64) -> Result<Option<Action>, StoreFailure> {
        let ready = self.unanswered.ready();
        if ready.is_empty() {
            return Ok(None);
        }
        let topics: BTreeSet<u128> = ready.iter().map(|partition| partition.topic).collect();
        let unknown = topics.into_iter().filter(|topic| !self.topics.contains_key(topic));
        let unknown: Vec<u128> = unknown.collect();
        if !unknown.is_empty() {
            return Ok(Some(Action::Describe(unknown)));
        }
        let mut shares = self.shares();
        let mut loads: BTreeMap<GroupId, Load> = BTreeMap::new();
        for partition in ready {
            let topic = &self.topics[&partition.topic];
            if topic.partitions.is_empty() {
                // It was deleted since the round was recorded.
                self.unanswered.give_up(&partition);
            }
            // Another member may have known more partitions: this one will, too.
            let place = topic.partitions.get(partition.index as usize);
            let Some((group, id)) = place else { continue };
            let round = self.unanswered.locate(&partition, *group);
            let load = loads.entry(*group).or_default();
            let Some(round) = round.filter(|_| !load.is_full) else { continue };
            let records = match self.round.backlogs.get(&partition) {
                Some(backlog) => {
                    let messages = backlog::read_batch(reader, self.lane, &partition, backlog)?;
                    messages.iter().filter_map(Message::record).collect()
                }
                None => shares.remove(&partition).expect("its effects are in the round"),
            };
            let mut batch = new_batch(producer(self.outbox, self.lane, round), &records);
            if topic.keeps_append_time {
                batch = stamp_append_time(&batch, now_ms);
            }
            load.add((partition, round), Append { partition: *id, batch });
        }
        let shipments = loads.into_iter().filter(|(_, load)| !load.batches.is_empty());
        let shipments: Vec<Shipment> = shipments
            .map(|(group, Load { appends, batches, .. })| {
                let command = topics::Command::Append { appends, at_ms: now_ms };
                Shipment { group, command, batches }
            })
            .collect();
        shipments.iter().for_each(|shipment| self.unanswered.on_sent(shipment));
        Ok((!shipments.is_empty()).then_some(Action::Deliver(shipments)))
    }

    /// The records of the round for each partition.
    fn shares(&self) -> BTreeMap<TopicPartition, Vec<NewRecord>> {
        let mut shares: BTreeMap<_, Vec<NewRecord>> = BTreeMap::new();
        for (_, effect) in &self.effects {
            if let Some(partition) = self.round.partition(effect) {
                shares.entry(partition).or_default().extend(effect.record());
            }
        }
        shares
    }

    /// Whether the next round cannot begin yet.
    fn must_wait(&self, can_leave: bool) -> bool {
        let is_late = |partition| can_leave && self.unanswered.is_slow(partition);
        let own = self.unanswered.states();
        let is_awaited = |one| self.lane == Lane::Feeds || !self.round.backlogs.contains_key(one);
        let mut own = own.filter(|(partition, _)| is_awaited(*partition));
        own.any(|(partition, state)| state != State::Outdated && !is_late(partition))
    }

    /// Records the next round, and gives up the effects of the one before.
    fn begin_round(&mut self, reader: &Reader, now_ms: i64) -> Result<Action, StoreFailure> {
        self.read_for_round(reader)?;
        let has_answered =
            |partition| matches!(self.unanswered.state(partition), None | Some(State::Outdated));
        let is_delivered = self.round.last.is_none();
        let left_bytes = self.left_bytes();
        let may_drain = self.round.backlogs.keys().any(has_answered);
        // Behind a bulk write, a backlog would never end, and each record would be written twice.
        let drains_first = may_drain && self.lane == Lane::Feeds;
        let count = if drains_first { 0 } else { self.next_effects(reader, left_bytes) };
        if count == 0 && is_delivered && !may_drain {
            self.is_drained = self.round.backlogs.is_empty() && !self.has_effects(reader)?;
            return Ok(Action::Rest);
        }
        let mut effects = decoded(reader, self.waiting.iter().take(count).cloned())?;
        let mut topics = BTreeMap::new();
        let mut unknown = BTreeSet::new();
        for Unstamped { message, .. } in &effects {
            let Effect::Send { topic, .. } = &message.effect else { continue };
            match self.topics.get(topic) {
                Some(known) => drop(topics.insert(*topic, known.partitions.len() as u32)),
                None => drop(unknown.insert(*topic)),
            }
        }
        if !unknown.is_empty() {
            return Ok(Action::Describe(unknown.into_iter().collect()));
        }
        let doubtful = self.doubtful_topics(&effects, &topics);
        if !doubtful.is_empty() {
            self.refreshed.extend(&doubtful);
            return Ok(Action::Refresh(doubtful.into_iter().collect()));
        }
        self.waiting.drain(..count);
        let last = (&self.round, reader.applied().term);
        let mut next = NextRound::new(self.lane, last, topics, &mut self.unanswered);
        next.go_on_with_backlogs(reader, left_bytes)?;
        let mut refusals = std::mem::take(&mut self.refusals);
        for (place, effect) in self.effects.drain(..).enumerate() {
            next.end(&self.round, effect, refusals.remove(&place));
        }
        let mut stamp = next.record.stamp;
        self.sightings.stamp(&mut effects, &mut stamp, |one| next.record.postponing(one).is_some());
        self.sightings.forget_before(self.waiting.front().map_or(self.next.at, |(one, _)| one.at));
        next.record.stamp = stamp;
        next.begin(effects.into_iter().map(Unstamped::into_whole));
        let NextRound { record, mut writes, effects, undeliverable, .. } = next;
        self.failures = dead_letter::keep(reader, self.lane, undeliverable, now_ms, &mut writes)?;
        self.unanswered.retain_given_up(|partition| record.backlogs.contains_key(partition));
        self.unanswered.renew_outdated(record.number);
        self.effects = effects;
        self.progress = Progress::Sending;
        let action = self.record(reader, &record, writes);
        self.round = record;
        Ok(action)
    }

    /// The topics that seem to lack a partition that a record names. The sender's member may have
    /// known more partitions than this one.
    fn doubtful_topics(
        &self,
        effects: &[Unstamped],
        partitions: &BTreeMap<u128, u32>,
    ) -> BTreeSet<u128> {
        let lacking = |Unstamped { message, .. }: &Unstamped| {
            let Effect::Send { topic, .. } = message.effect else { return None };
            let Partitioning::Fixed(index) = message.partitioning() else { return None };
            (1..=index).contains(&partitions[&topic]).then_some(topic)
        };
        effects.iter().filter_map(lacking).filter(|topic| !self.refreshed.contains(topic)).collect()
    }

    /// Bytes of this round's effects that are written again: to backlogs, or as dead letters.
    fn left_bytes(&self) -> usize {
        let is_left = |place, message: &Message| match self.round.partition(message) {
            Some(one) => self.unanswered.state(&one).is_some() || self.unanswered.is_given_up(&one),
            None => self.lane == Lane::Topics || self.refusals.contains_key(&place),
        };
        let all = self.effects.iter().map(|(_, message)| message).enumerate();
        all.filter(|(place, message)| is_left(*place, message)).map(|(_, one)| one.bytes()).sum()
    }

    /// How many of the waiting effects the next round has, if it writes `bytes` of this one's. It
    /// only goes on with backlogs if there are too many, or if one becomes dead letters.
    fn next_effects(&self, reader: &Reader, mut bytes: usize) -> usize {
        let backlogs = &self.round.backlogs;
        let is_given_up = |partition| self.unanswered.is_given_up(partition);
        if Threshold::Backlogs.is_exceeded(backlogs.len(), BACKLOGS_MAX)
            || backlogs.keys().any(is_given_up)
        {
            return 0;
        }
        let has_packs = self.lane == Lane::Feeds && reader.feature_level() >= PACKS_LEVEL;
        let most_bytes = if has_packs { PACKS_ROUND_BYTES } else { ROUND_BYTES };
        let fits = |(_, effect): &&(FeedPosition, Bytes)| {
            let is_first = bytes == 0;
            bytes += effect.len();
            is_first || !Threshold::RoundBytes.is_exceeded(bytes, most_bytes)
        };
        let most = Threshold::RoundEffects.of(ROUND_EFFECTS);
        let count = self.waiting.iter().take(most).take_while(fits).count();
        Threshold::RoundEffects.crossed_if(count == most);
        let Some((left_out, _)) = self.waiting.get(count).filter(|_| self.lane == Lane::Keyspace)
        else {
            return count;
        };
        // A transaction's keys share a revision, so only one that is larger than a round is split.
        match self.waiting.partition_point(|(position, _)| position.at < left_out.at) {
            0 => count,
            of_earlier_commits => of_earlier_commits,
        }
    }

    fn record(&self, reader: &Reader, round: &RoundRecord, changes: Vec<Write>) -> Action {
        let key = record_key(self.lane);
        // Refuses the round if another relay has recorded one since.
        let reads = vec![Read { span: Span::key(&key), since: reader.clock() }];
        let mut writes = vec![Write { key, value: Some(round.encode()) }];
        writes.extend(changes);
        Action::Record(sql_rows::Command::Commit(Commit { reads, writes, ..Commit::default() }))
    }
}

/// What a group gets at once.
#[derive(Default)]
struct Load {
    appends: Vec<Append>,
    batches: Vec<(TopicPartition, u64)>,
    bytes: usize,
    is_full: bool,
}

impl Load {
    fn add(&mut self, batch: (TopicPartition, u64), append: Append) {
        let bytes = self.bytes + append.batch.len();
        if !self.appends.is_empty() && Threshold::ShipmentBytes.is_exceeded(bytes, SHIPMENT_BYTES) {
            self.is_full = true;
            return;
        }
        self.bytes = bytes;
        self.appends.push(append);
        self.batches.push(batch);
    }
}

fn decoded(
    reader: &Reader,
    rows: impl Iterator<Item = (FeedPosition, Bytes)>,
) -> Result<Vec<Unstamped>, StoreFailure> {
    let (mut effects, corrupt) = (Vec::new(), |_| reader.corrupt("an effect"));
    for (position, value) in rows {
        let Some(records) = FeedRecord::unpack(&value).map_err(corrupt)? else {
            let message = Message::decode(value).map_err(corrupt)?;
            effects.push(Unstamped { position, message, tail: None });
            continue;
        };
        for record in records {
            let tail = Some(record.tail);
            effects.extend(record.unstamped().map(|effect| {
                let message = Message { effect, envelope: None };
                Unstamped { position: position.clone(), message, tail }
            }));
        }
    }
    Ok(effects)
}
