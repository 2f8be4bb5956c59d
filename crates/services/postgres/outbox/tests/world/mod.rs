//! Real groups of rows, of partitions and of keys, without a log, and relays that work on them.

use bytes::Bytes;
use clocks::{GroupId, LogPosition, NodeId, Term};
use outbox::limits::ENVELOPE_LEVEL;
use outbox::{
    Action, DeadLetter, Effect, Failures, FeedRecord, Lane, Message, Relay, Shipment, Tail, Topic,
};
use sql_rows::{Commit, Write};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::{
    Content, Engine, Envelope, FrameCommand, Kind, MemEngine, Parcel, Proposable, SessionId,
    StateMachine, StoreLimits, ToApply,
};
use topics::{Append, Refusal};

pub(crate) const ROWS: GroupId = GroupId(16);
/// Each has one partition of both topics.
pub(crate) const GROUPS: [GroupId; 3] = [GroupId(17), GroupId(18), GroupId(19)];
pub(crate) const TOPICS: [u128; 2] = [5, 7];
const DELETED_TOPIC: u128 = 6;
/// Where effects are while they wait.
const STORAGES: [u32; 5] = [2, 6, 7, 9, 14];

pub(crate) struct Group {
    pub(crate) engine: Arc<dyn Engine>,
    pub(crate) machine: StateMachine,
    sequence: u64,
}

impl Group {
    pub(crate) fn new(id: GroupId, kind: Kind, level: u32) -> Group {
        let engine: Arc<dyn Engine> = Arc::new(MemEngine::new());
        let machine = StateMachine::open(engine.clone(), id, kind, StoreLimits::default());
        let mut group = Group { engine, machine: machine.expect("it is empty"), sequence: 0 };
        group.apply(FrameCommand::OpenSession.encode());
        group.raise_rules(level);
        group
    }

    pub(crate) fn raise_rules(&mut self, level: u32) {
        self.apply(FrameCommand::RaiseRules { level }.encode());
    }

    fn apply(&mut self, command: Bytes) -> store::Outcome {
        self.sequence += 1;
        let envelope = Envelope {
            session: SessionId { member: NodeId(1), incarnation: 1 },
            sequence: self.sequence,
            answered_below: self.sequence.saturating_sub(4),
            advisory_time_ms: 0,
            caller: None,
            command,
        };
        let position = LogPosition::new(Term(3), self.machine.applied().index + 1);
        let entry = ToApply { position, content: Content::Command(envelope.encode()) };
        let mut applied = self.machine.apply(vec![entry]).expect("memory does not fail");
        applied.answers.pop().expect("a fresh request is answered").outcome
    }

    pub(crate) fn enter(&mut self, command: &impl Proposable) -> Parcel {
        match self.apply(command.to_bytes()) {
            store::Outcome::Done(answer) => answer,
            other => panic!("the group refuses nothing: {other:?}"),
        }
    }
}

/// Values by topic and key.
type Values = BTreeMap<(u128, Option<Bytes>), Vec<u16>>;

pub(crate) struct World {
    pub(crate) rows: Group,
    topics: BTreeMap<GroupId, Group>,
    keys: Group,
    /// The last round of starts, and what all have started.
    starts: (u64, Vec<u8>),
    /// Groups of partitions that do not answer.
    pub(crate) silent: BTreeSet<GroupId>,
    /// How many partitions each topic has.
    pub(crate) partitions: usize,
    /// The relay's member knows only so many, unless it refreshes the topic.
    pub(crate) known_partitions: usize,
    /// Topics that were deleted since.
    pub(crate) deleted: BTreeSet<u128>,
    /// How many messages relays have reported as dropped.
    pub(crate) dropped: usize,
    /// What committed transactions have sent.
    sent: Values,
    next_value: u16,
    /// Each transaction has a session of its own, with a lower number than those before.
    session: u64,
    transactions: u8,
    /// The greatest number of rows that a round has changed.
    pub(crate) most_changes: usize,
    /// The relays' wall clock.
    pub(crate) now_ms: i64,
}

/// A relay, and its shipments that are not answered.
pub(crate) struct Worker {
    pub(crate) relay: Relay,
    pub(crate) under_way: Vec<Shipment>,
}

/// One relay for each lane.
pub(crate) struct Workers(pub(crate) [Worker; Lane::ALL.len()]);

impl Workers {
    pub(crate) fn new() -> Workers {
        Workers(
            Lane::ALL.map(|lane| Worker { relay: Relay::new(lane, ROWS), under_way: Vec::new() }),
        )
    }
}

impl World {
    pub(crate) fn new() -> World {
        World::of_level(4)
    }

    pub(crate) fn of_level(level: u32) -> World {
        World {
            rows: Group::new(ROWS, sql_rows::kind(), level),
            topics: GROUPS.map(|id| (id, Group::new(id, topics::kind(), level))).into(),
            keys: Group::new(GroupId::KEYSPACE, keyspace::kind(), level),
            starts: (0, Vec::new()),
            silent: BTreeSet::new(),
            partitions: GROUPS.len(),
            known_partitions: GROUPS.len(),
            deleted: BTreeSet::new(),
            dropped: 0,
            sent: BTreeMap::new(),
            next_value: 0,
            session: 10_000,
            transactions: 0,
            most_changes: 0,
            now_ms: 1000,
        }
    }

    /// Adds the row of one record to a transaction.
    fn send(&mut self, topic: u128, key: Option<&'static str>, writes: &mut Vec<(Bytes, Bytes)>) {
        let key = key.map(|key| Bytes::from_static(key.as_bytes()));
        self.next_value += 1;
        self.sent.entry((topic, key.clone())).or_default().push(self.next_value);
        let value = Some(Bytes::copy_from_slice(&self.next_value.to_be_bytes()));
        let effect = Effect::Send { topic, key, value, timestamp_ms: 9 };
        writes.push(effect.row(self.session, self.next_value.into()));
    }

    fn write(&mut self, writes: Vec<(Bytes, Bytes)>) {
        let write = |(key, value)| Write { key, value: Some(value) };
        let writes = writes.into_iter().map(write).collect();
        self.rows.enter(&sql_rows::Command::Commit(Commit { writes, ..Commit::default() }));
        self.session -= 1;
    }

    /// Commits a transaction with this message, which [`World::check`] does not expect.
    pub(crate) fn commit_message(&mut self, message: &Message) {
        self.write(vec![message.row(self.session, 0)]);
    }

    /// Commits a transaction that writes these keys.
    pub(crate) fn commit_puts(&mut self, puts: impl Iterator<Item = (Bytes, Bytes)>) {
        let row = |(number, (key, value))| Effect::Put { key, value }.row(self.session, number);
        self.write((0..).zip(puts).map(row).collect());
    }

    /// Replaces a dead letter by a message in one transaction, as a retry in SQL does.
    pub(crate) fn retry(&mut self, id: u64, message: &Message) {
        let (key, value) = message.row(self.session, 0);
        let writes = vec![
            Write { key: DeadLetter::key(id), value: None },
            Write { key, value: Some(value) },
        ];
        self.rows.enter(&sql_rows::Command::Commit(Commit { writes, ..Commit::default() }));
        self.session -= 1;
    }

    /// Commits a transaction that sends one record.
    pub(crate) fn commit_one(&mut self, topic: u128, key: Option<&'static str>) {
        self.commit_many(topic, key, 1);
    }

    pub(crate) fn commit_many(&mut self, topic: u128, key: Option<&'static str>, count: usize) {
        let mut writes = Vec::new();
        (0..count).for_each(|_| self.send(topic, key, &mut writes));
        self.write(writes);
    }

    /// Commits a transaction with so many records of a changefeed.
    pub(crate) fn commit_changes(&mut self, topic: u128, key: &'static str, count: usize) {
        let mut writes = Vec::new();
        (0..count).for_each(|_| self.send(topic, Some(key), &mut writes));
        let change = |(number, (_, row)): (u64, (Bytes, Bytes))| {
            Effect::decode(row).expect("it was just made").feed_row(self.session, number)
        };
        self.write((0..).zip(writes).map(change).collect());
    }

    /// Commits a pack with an update for each key. [`World::check`] does not expect them.
    pub(crate) fn commit_pack(&mut self, keys: &[&'static str]) {
        let tail = Tail { operation: b'u', is_wrapped: false };
        let record = |key: &&'static str| FeedRecord {
            topic: TOPICS[0],
            key: (*key).into(),
            head: Bytes::new(),
            tail,
        };
        let records: Vec<FeedRecord> = keys.iter().map(record).collect();
        self.write(vec![FeedRecord::pack(&Vec::from_iter(&records), self.session, 0)]);
    }

    /// Commits a transaction with effects of all kinds.
    pub(crate) fn commit(&mut self) {
        self.transactions += 1;
        let mut writes = Vec::new();
        for key in [Some("a"), Some("b"), Some("a"), None] {
            self.send(TOPICS[0], key, &mut writes);
        }
        for (number, value) in [(10, 0), (11, self.transactions)] {
            let (key, value) = (Bytes::from_static(b"last"), Bytes::copy_from_slice(&[value]));
            writes.push(Effect::Put { key, value }.row(self.transactions.into(), number));
        }
        let request = Bytes::copy_from_slice(&[self.transactions]);
        writes.push(Effect::Start { request }.row(self.transactions.into(), 12));
        let lost = Effect::Send { topic: DELETED_TOPIC, key: None, value: None, timestamp_ms: 9 };
        writes.push(lost.row(20_000, self.transactions.into()));
        self.write(writes);
    }

    pub(crate) fn next(&self, worker: &mut Worker) -> Action {
        let reader =
            sql_rows::Reader::open(&self.rows.engine, ROWS).expect("the state is readable");
        worker.relay.next(&reader, self.now_ms).expect("memory does not fail")
    }

    /// Returns whether there was something to do.
    pub(crate) fn perform(&mut self, worker: &mut Worker, action: Action) -> bool {
        match action {
            Action::Describe(topics) => {
                for id in topics {
                    let mut topic = self.topic(id);
                    topic.partitions.truncate(self.known_partitions);
                    worker.relay.describe(id, topic);
                }
            }
            Action::Refresh(topics) => {
                self.known_partitions = GROUPS.len();
                topics.into_iter().for_each(|id| worker.relay.describe(id, self.topic(id)));
            }
            Action::Record(command) => {
                let sql_rows::Command::Commit(commit) = &command else { panic!("it is a commit") };
                self.most_changes = self.most_changes.max(commit.writes.len());
                assert!(command.to_bytes().len() < 2 << 20, "a round writes too much at once");
                if let Some(Failures::Dropped(reasons)) = worker.relay.take_failures() {
                    self.dropped += reasons.len();
                }
                self.rows.enter(&command);
            }
            Action::Deliver(shipments) => worker.under_way.extend(shipments),
            Action::Write(delivery) => {
                let answer = self.keys.enter(&delivery).unpack().expect("it is answered");
                worker.relay.on_written(&answer);
            }
            Action::Start { round, requests, keeps_refusals } => {
                let (last, started) = &mut self.starts;
                for (place, request) in requests.iter().enumerate() {
                    if keeps_refusals && round >= *last && is_refused(request[0]) {
                        worker.relay.on_refused(place, format!("refused {}", request[0]));
                    }
                }
                worker.relay.on_started(round >= *last);
                if round > *last {
                    *last = round;
                    started.extend(requests.iter().map(|request| request[0]));
                }
            }
            Action::Await | Action::Rest => {
                let answers = |shipment: &Shipment| !self.silent.contains(&shipment.group);
                let Some(at) = worker.under_way.iter().position(answers) else { return false };
                let shipment = worker.under_way.remove(at);
                let answer = self.append(&shipment, |_| true);
                worker.relay.on_answer(&shipment, &answer);
            }
        }
        true
    }

    /// What the group answers, if it has these partitions.
    pub(crate) fn append(
        &mut self,
        shipment: &Shipment,
        mut has: impl FnMut(u64) -> bool,
    ) -> topics::Outcome {
        let topics::Command::Append { appends, at_ms } = &shipment.command else {
            panic!("it is sent as records");
        };
        let group = self.topics.get_mut(&shipment.group).expect("it exists");
        let mut append = |append: &Append| {
            if !has(append.partition) {
                return Err(Refusal::Moved);
            }
            let command = topics::Command::Append { appends: vec![append.clone()], at_ms: *at_ms };
            match group.enter(&command).unpack().expect("the group answers") {
                topics::Outcome::Appended(appended) => appended[0],
                other => panic!("it answers something else: {other:?}"),
            }
        };
        topics::Outcome::Appended(appends.iter().map(&mut append).collect())
    }

    /// Returns whether one of them had something to do.
    pub(crate) fn step(&mut self, workers: &mut Workers) -> bool {
        workers.0.iter_mut().fold(false, |is_busy, worker| {
            let action = self.next(worker);
            self.perform(worker, action) || is_busy
        })
    }

    /// Works until only silent groups have something to do.
    pub(crate) fn finish(&mut self, workers: &mut Workers) {
        for _ in 0..2 {
            let steps = (0..2000).take_while(|_| self.step(workers)).count();
            assert!(steps < 2000, "the relays never rest");
            workers.0.iter_mut().for_each(|worker| worker.relay.on_silence());
        }
        let steps = (0..2000).take_while(|_| self.step(workers)).count();
        assert!(steps < 2000, "the relays never rest");
    }

    pub(crate) fn topic(&self, id: u128) -> Topic {
        let partitions = GROUPS.map(|group| (group, id as u64))[..self.partitions].to_vec();
        let topic = Topic { partitions, keeps_append_time: false };
        if TOPICS.contains(&id) && !self.deleted.contains(&id) { topic } else { Topic::default() }
    }

    /// The values in the topics. Those of each partition must be there once and in order.
    pub(crate) fn received(&self) -> Values {
        let mut received = Values::new();
        for id in TOPICS {
            for (group, partition) in self.topic(id).partitions {
                let mut last = 0;
                let reader = topics::Reader::open(&self.topics[&group].engine, group);
                let reader = reader.expect("it is readable");
                let end = reader.partition(partition).expect("memory does not fail").end;
                let fetched = reader.fetch(partition, 0, end, usize::MAX);
                for batch in fetched.expect("memory does not fail").batches {
                    for (key, value) in records(&batch) {
                        assert!(value > last, "{value} comes after {last}");
                        last = value;
                        received.entry((id, key)).or_default().push(value);
                    }
                }
            }
        }
        received
    }

    /// The batches of a topic, also of a deleted one, by partition.
    pub(crate) fn batches(&self, topic: u128) -> [Vec<Bytes>; 3] {
        GROUPS.map(|group| {
            let reader = topics::Reader::open(&self.topics[&group].engine, group);
            let all = reader.expect("it is readable").fetch(topic as u64, 0, u64::MAX, usize::MAX);
            all.expect("memory does not fail").batches
        })
    }

    /// The revision of a key that was written once.
    pub(crate) fn revision(&self, key: Bytes) -> i64 {
        let keys = keyspace::Reader::of(self.keys.machine.view()).expect("it is readable");
        let range = keyspace::range::Range::of(keyspace::range::KeyRange::Key(key));
        let found = keys.range(&range).expect("memory does not fail");
        let pairs = found.expect("the revision is there").pairs;
        assert_eq!(Vec::from_iter(pairs.iter().map(|pair| pair.version)), [1], "{range:?}");
        pairs[0].mod_revision
    }

    /// How many records each partition of the first topic has.
    pub(crate) fn record_counts(&self) -> [usize; 3] {
        GROUPS.map(|group| {
            let reader = topics::Reader::open(&self.topics[&group].engine, group);
            let partition = reader.expect("it is readable").partition(TOPICS[0] as u64);
            partition.expect("memory does not fail").end as usize
        })
    }

    /// Checks that all effects took place once.
    pub(crate) fn check(&self, what: &str) {
        let (mut received, mut sent) = (self.received(), self.sent.clone());
        // Records have no order among partitions.
        received.values_mut().chain(sent.values_mut()).for_each(|values| values.sort_unstable());
        assert_eq!(received, sent, "{what}");
        assert_eq!(self.waiting(), 0, "{what}: rows are left");
        if self.transactions == 0 {
            return;
        }
        assert_eq!(self.starts.1, Vec::from_iter(1..=self.transactions), "{what}");
        self.check_dead_letters(what);
        let keys = keyspace::Reader::of(self.keys.machine.view()).expect("it is readable");
        let key = keyspace::range::KeyRange::Key(Bytes::from_static(b"last"));
        let found = keys.range(&keyspace::range::Range::of(key)).expect("memory does not fail");
        let pairs = found.expect("the revision is there").pairs;
        let found: Vec<_> = pairs.iter().map(|pair| (pair.version, &pair.value[..])).collect();
        let transactions = self.transactions;
        assert_eq!(found, [(i64::from(transactions), &[transactions][..])], "{what}");
    }

    /// Each transaction of [`World::commit`] has a record for a deleted topic.
    fn check_dead_letters(&self, what: &str) {
        let mut expected = Vec::new();
        let reader =
            sql_rows::Reader::open(&self.rows.engine, ROWS).expect("the state is readable");
        if reader.feature_level() >= ENVELOPE_LEVEL {
            let all = || 1..=self.transactions;
            expected.extend(all().map(|_| "the topic was deleted".to_owned()));
            expected
                .extend(all().filter(|one| is_refused(*one)).map(|one| format!("refused {one}")));
        }
        let mut found = self.dead_letters();
        found.sort_by_key(|letter| matches!(letter.message.effect, Effect::Start { .. }));
        for letter in &found {
            if let Effect::Start { request } = &letter.message.effect {
                assert_eq!(letter.reason, format!("refused {}", request[0]), "{what}");
            }
        }
        let reasons = Vec::from_iter(found.into_iter().map(|letter| letter.reason));
        assert_eq!(reasons, expected, "{what}");
    }

    /// In the order of their ids.
    pub(crate) fn dead_letters(&self) -> Vec<DeadLetter> {
        let reader =
            sql_rows::Reader::open(&self.rows.engine, ROWS).expect("the state is readable");
        let (span, direction) = (DeadLetter::span(), sql_rows::Direction::Ascending);
        let rows = reader.scan(&span, direction, 100_000, reader.clock()).expect("it is settled");
        let letter = |(key, value)| DeadLetter::decode(key, value).expect("it is a dead letter");
        rows.into_iter().map(letter).collect()
    }

    /// The number of effects that wait.
    pub(crate) fn waiting(&self) -> u64 {
        let reader =
            sql_rows::Reader::open(&self.rows.engine, ROWS).expect("the state is readable");
        let count = |storage| reader.count(storage).expect("memory does not fail").rows;
        STORAGES.map(count).into_iter().sum()
    }
}

/// Whether the group of workflows refuses the start of this transaction.
fn is_refused(transaction: u8) -> bool {
    transaction.is_multiple_of(2)
}

/// Keys and values of a batch whose numbers all fit into two bytes.
fn records(batch: &Bytes) -> Vec<(Option<Bytes>, u16)> {
    let (mut at, mut found) = (61, Vec::new());
    while at < batch.len() {
        let end = at + 1 + usize::from(batch[at] / 2);
        // Length, attributes, time, then the offset, which has two bytes from 64 on.
        let key_length = if batch[at + 3] < 128 { at + 4 } else { at + 5 };
        let (key, value) = match batch[key_length] {
            1 => (None, key_length + 1),
            length => {
                let key_end = key_length + 1 + usize::from(length / 2);
                (Some(batch.slice(key_length + 1..key_end)), key_end)
            }
        };
        assert_eq!((batch[value], value + 4), (4, end), "a value of two bytes, and no headers");
        found.push((key, u16::from_be_bytes([batch[value + 1], batch[value + 2]])));
        at = end;
    }
    found
}
