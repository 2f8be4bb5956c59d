//! Effects of tables: each transaction adds a row, and has a key written and a record sent once it
//! is committed (`outbox`).
//!
//! At the end there are as many effects as rows, each of them once, and each client's keys and
//! records in the order of its transactions.

use crate::client::{Action, Client, Request, Response, Span, State};
use crate::cluster::judges::Judges;
use crate::cluster::witness::Violation;
use crate::mark::{Mark, Marks};
use crate::workloads::tables::groups::TableGroups;
use crate::workloads::tables::judge::TableJudge;
use crate::workloads::tables::lists::{key, number, numbers};
use crate::workloads::tables::table_client::{Next, Script, Statement, Stop};
use bytes::{Bytes, BytesMut};
use checkers::serializability::{Isolation, Outcome};
use clocks::GroupId;
use cluster::TopicCommand;
use determinism::{Chance, Instant, MILLISECOND, Rng, SECOND};
use keyspace::range::{KeyRange, Range, Revision};
use outbox::Effect;
use sql_transactions::{Check, Direction};
use std::collections::{BTreeMap, BTreeSet};
use topics::HEADER_BYTES;

/// One row for each transaction: its client, and its number there.
pub(crate) const EFFECTS: u32 = 107;
/// Where effects wait for their delivery.
const WAITING: [u32; 3] = [6, 7, BACKLOGS];
/// Where they wait for partitions that do not answer.
pub(crate) const BACKLOGS: u32 = 9;

/// The topic that gets the records.
const TOPIC: u128 = 1 << 100;
const PARTITIONS: u32 = 3;

/// Keys and records of effects begin with this.
const MARKER: &[u8; 8] = b"!effect!";
/// How often a transaction is given up at its end.
const ROLL_BACK: Chance = Chance::percent(10);

/// How often an effect is padded, where the feed's parts or the rounds are small.
const PADDED: Chance = Chance::percent(20);

/// Client and number of a transaction.
type Done = (u64, u64);

/// What clients were told of their transactions.
#[derive(Default)]
pub(crate) struct Effects {
    acknowledged: BTreeSet<Done>,
    refused: BTreeSet<Done>,
    has_topic: bool,
}

/// One client.
pub(crate) struct EffectScript {
    client: u64,
    rng: Rng,
    transactions: u64,
    has_topic: bool,
    /// The size of the feed's parts or of rounds, if the seed has shrunk it.
    part_bytes: Option<usize>,
}

impl EffectScript {
    /// A client that has done nothing.
    pub(crate) fn new(client: u64, part_bytes: Option<usize>, rng: Rng) -> EffectScript {
        EffectScript { client, rng, transactions: 0, has_topic: false, part_bytes }
    }

    /// Sizes are mixed, so that a small effect may fit into a part where a larger one did not.
    fn value(&mut self, done: Done) -> Bytes {
        let mut value = name(done).to_vec();
        if let Some(part_bytes) = self.part_bytes
            && self.rng.chance(PADDED)
        {
            value.resize(value.len() + self.rng.index(1 + part_bytes), 0);
        }
        value.into()
    }
}

fn name(done: Done) -> Bytes {
    let mut name = BytesMut::from(&MARKER[..]);
    name.extend_from_slice(&done.0.to_be_bytes());
    name.extend_from_slice(&done.1.to_be_bytes());
    name.freeze()
}

fn done(name: &[u8]) -> Done {
    let number = |at: usize| u64::from_be_bytes(name[at..at + 8].try_into().expect("8 bytes"));
    (number(MARKER.len()), number(MARKER.len() + 8))
}

impl Script for EffectScript {
    fn begin(&mut self) -> Isolation {
        self.transactions += 1;
        self.rng.pick(&[Isolation::Serializable, Isolation::ReadCommitted])
    }

    fn run(&mut self, Statement { transaction, .. }: &mut Statement<'_>) -> Result<Next, Stop> {
        if self.rng.chance(ROLL_BACK) {
            return Ok(Next::RollBack);
        }
        let done = (self.client, self.transactions);
        let row = key(EFFECTS, &[done.0, done.1]);
        transaction.get(&row, Check::AtCommit)?;
        transaction.put(row, number(done.1));
        let mut effects = vec![Effect::Put { key: name(done), value: self.value(done) }];
        if self.has_topic {
            let (topic, value) = (TOPIC, Some(self.value(done)));
            let key = Some(Bytes::copy_from_slice(&done.0.to_be_bytes()));
            effects.push(Effect::Send { topic, key, value, timestamp_ms: 0 });
        }
        for effect in effects {
            let (key, value) = effect.row(self.client, self.transactions);
            transaction.put(key, value);
        }
        Ok(Next::Commit)
    }

    fn rest(&self) -> u64 {
        60 * MILLISECOND
    }

    fn record(&mut self, _: Instant, outcome: Outcome, judges: &mut Judges) {
        let (effects, done) =
            (&mut judges.of::<TableJudge>().effects, (self.client, self.transactions));
        match outcome {
            Outcome::Committed(_) => _ = effects.acknowledged.insert(done),
            Outcome::Aborted => _ = effects.refused.insert(done),
            Outcome::Unknown => {}
        }
        self.has_topic = effects.has_topic;
    }
}

/// Creates the topic, and is done then.
pub(crate) struct TopicFounder {
    rng: Rng,
    steps: Vec<cluster::Command>,
}

impl TopicFounder {
    /// One that has created nothing.
    pub(crate) fn new(rng: Rng) -> TopicFounder {
        let (name, kind, settings) = ("effects".to_owned(), topics::CODE, BTreeMap::new());
        let create =
            TopicCommand::Create { name, id: TOPIC, partitions: PARTITIONS, kind, settings };
        let found = cluster::Command::FoundGroup { kind, wanted: 2, since: 3 };
        let steps = vec![cluster::Command::Topics(create), found.clone(), found];
        TopicFounder { rng, steps }
    }
}

impl Client for TopicFounder {
    fn request(&mut self, _: Instant, _: &mut Judges) -> Request {
        let action = match self.steps.last() {
            Some(step) => Action::Propose(step.clone().into()),
            None => Action::Look,
        };
        Request { group: GroupId::CONSISTENT_CORE, caller: None, action }
    }

    fn on_response(
        &mut self,
        response: Response,
        _: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        if matches!(response, Response::Answered(..)) {
            self.steps.pop();
        }
        if let Response::Looked(_, state) = response {
            let core = cluster::Reader::open(&state.0).expect("memory does not fail");
            let topic = core.topic(TOPIC).expect("memory does not fail");
            judges.of::<TableJudge>().effects.has_topic |= topic.is_some();
        }
        Ok(())
    }

    fn pause(&mut self, _: Instant) -> u64 {
        self.rng.exponential(if self.steps.is_empty() { 5 * SECOND } else { 100 * MILLISECOND })
    }
}

/// Whether all effects are delivered.
pub(crate) fn are_delivered(groups: &TableGroups) -> bool {
    let (_, first) = &groups.readers()[0];
    WAITING.into_iter().all(|storage| {
        let waiting = sql_rows::Span::prefix(&storage.to_be_bytes());
        let found = first.scan(&waiting, Direction::Ascending, 1, first.clock());
        found.is_ok_and(|found| found.is_empty())
    })
}

impl Effects {
    /// Compares the effects with the rows that were committed with them.
    pub(crate) fn check(
        &self,
        state: &State,
        rows: &[sql_rows::Row],
        marks: &mut Marks,
    ) -> Result<(), Violation> {
        let violation = |detail| Err(Violation { invariant: "effects take place once", detail });
        let committed: BTreeSet<Done> = rows
            .iter()
            .map(|(row, _)| numbers(&row[4..]))
            .map(|numbers| (numbers[0], numbers[1]))
            .collect();
        if let Some(lost) = self.acknowledged.difference(&committed).next() {
            return violation(format!("transaction {lost:?} was acknowledged and has no row"));
        }
        if let Some(odd) = self.refused.intersection(&committed).next() {
            return violation(format!("transaction {odd:?} was refused and has a row"));
        }
        let keys = keys_of(state);
        if let Some((twice, Written { version, .. })) =
            keys.iter().find(|(_, key)| key.version != 1)
        {
            return violation(format!("{twice:?} was written {version} times"));
        }
        // A transaction with an unknown outcome may commit after its client's next one.
        let known: Vec<_> =
            keys.iter().filter(|(done, _)| self.acknowledged.contains(done)).collect();
        for ((one, key), (next, later)) in known.iter().zip(known.iter().skip(1)) {
            if one.0 == next.0 && key.revision > later.revision {
                return violation(format!("the key of {one:?} was written after that of {next:?}"));
            }
        }
        let keys: BTreeSet<Done> = keys.into_keys().collect();
        if let Some(odd) = keys.symmetric_difference(&committed).next() {
            return violation(format!("{odd:?} has only a row or only a key"));
        }
        let records = records_of(state);
        for of_client in records.chunk_by(|one, next| one.0 == next.0) {
            if !of_client.is_sorted_by(|one, next| one.1 < next.1) {
                return violation(format!("records came twice or out of order: {of_client:?}"));
            }
        }
        if !records.is_empty() {
            marks.reach(Mark::EffectSent);
        }
        let sent: BTreeSet<Done> = records.iter().copied().collect();
        if sent.len() < records.len() || !sent.is_subset(&committed) {
            return violation("a record came twice, or without its row".to_owned());
        }
        // A client sends from some transaction on, all of them.
        let missing = committed.iter().find(|(client, number)| {
            let first = sent.iter().find(|(other, _)| other == client);
            first.is_some_and(|(_, first)| number > first) && !sent.contains(&(*client, *number))
        });
        match missing {
            Some(missing) => violation(format!("no record of {missing:?} was sent")),
            None => Ok(()),
        }
    }
}

/// How often a key was written, and when last.
struct Written {
    version: i64,
    revision: Revision,
}

fn keys_of(state: &State) -> BTreeMap<Done, Written> {
    let reader = keyspace::Reader::open(&state.0, GroupId::KEYSPACE).expect("memory does not fail");
    let end = Bytes::from_static(b"!effect\"");
    let all = Range::of(KeyRange::Span { start: Bytes::from_static(MARKER), end });
    let found = reader.range(&all).expect("memory does not fail").expect("it reads the present");
    let pairs = found.pairs.iter();
    pairs
        .map(|pair| {
            (done(&pair.key), Written { version: pair.version, revision: pair.mod_revision })
        })
        .collect()
}

/// All records of the topic, by partition and offset: a client's follow each other.
fn records_of(state: &State) -> Vec<Done> {
    let core = cluster::Reader::open(&state.0).expect("memory does not fail");
    let topic = core.topic(TOPIC).expect("memory does not fail");
    let mut by_client: BTreeMap<u64, Vec<Done>> = BTreeMap::new();
    for place in topic.into_iter().flat_map(|topic| topic.partitions) {
        let reader = topics::Reader::open(&state.0, place.group).expect("memory does not fail");
        let all = reader.fetch(place.id, 0, u64::MAX, usize::MAX).expect("memory does not fail");
        for batch in all.batches {
            let records = &batch[HEADER_BYTES..];
            let starts = (0..records.len()).filter(|at| records[*at..].starts_with(MARKER));
            starts.map(|at| done(&records[at..])).for_each(|done| {
                by_client.entry(done.0).or_default().push(done);
            });
        }
    }
    by_client.into_values().flatten().collect()
}
