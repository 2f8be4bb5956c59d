//! Sampling: finds candidates for eviction, and ranks them.
//!
//! Keys lie in the order of their hashes, so a run of neighbours is a cheap random sample. Every
//! other run is read at the *hand*, which goes round the database and so meets each key. The others
//! begin at random, since keys with one hash tag are neighbours and may all be hot. If few keys are
//! candidates of a volatile policy, the runs follow the index of deadlines instead.

use super::key_uses::key_hash;
use super::{Budgets, Limit};
use crate::failure::Result;
use crate::keys::key_and_record;
use crate::limits::{RUN_BYTES, RUN_KEYS, RUN_RECORDS_MAX, SAMPLE_BYTES, SAMPLE_KEYS, SAMPLE_RUNS};
use crate::state::{RANGE_DEADLINES_PREFIX, State};
use crate::value::{KeyRecord, SLOTS, key_place};
use bytes::Bytes;
use mutants::{Bug, planted};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use store::EvictionPolicy::{
    self, AllKeysLfu, AllKeysRandom, VolatileLfu, VolatileLru, VolatileRandom, VolatileTtl,
};
use store::{Pair, after_prefix};
use structures::frame;

pub(super) fn is_volatile(policy: EvictionPolicy) -> bool {
    matches!(policy, VolatileLru | VolatileLfu | VolatileRandom | VolatileTtl)
}

/// The name at which each hand goes on, by databases.
pub(super) type Hands = BTreeMap<(u8, Order), Bytes>;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Order {
    Keys,
    Deadlines,
}

/// The least one is evicted first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Candidate {
    is_alive: bool,
    /// This decision has written it.
    pub(super) is_fresh: bool,
    /// Its uses, its time to live, or a random number.
    worth: u64,
    age: Reverse<u64>,
    pub(super) index: u8,
    pub(super) key: Bytes,
}

#[derive(Default)]
struct Run {
    keys: Vec<(Bytes, KeyRecord)>,
    /// Empty at the end of the order.
    next: Bytes,
}

impl Budgets {
    /// Keys that the budget may evict, the coldest first.
    pub(super) fn sample(
        &mut self,
        state: &mut State<'_>,
        limit: &Limit,
    ) -> Result<Vec<Candidate>> {
        let (policy, fuel) = (limit.budget.policy, frame::fuel_left());
        let total = limit.sum(&self.databases, |database| limit.candidates(database));
        let mut sample = BTreeMap::new();
        for run in 0..SAMPLE_RUNS {
            let is_enough = sample.len() as u64 >= total.min(SAMPLE_KEYS as u64);
            if is_enough || (run >= 4 && fuel - frame::fuel_left() > SAMPLE_BYTES) {
                break;
            }
            let index = self.database_with(limit, state.random(total));
            state.open_database(index)?;
            let is_sparse = limit.candidates(&state.database) < state.database.keys / 4;
            let keys = if run % 2 == 0 {
                let order = if is_sparse { Order::Deadlines } else { Order::Keys };
                let hand = self.hands.entry((index, order)).or_default();
                let Run { keys, next } = read_run(state, order, hand, policy)?;
                *hand = next;
                keys
            } else if policy == VolatileTtl {
                read_run(state, Order::Deadlines, &[], policy)?.keys
            } else if is_sparse {
                let from = random_deadline(state)?;
                read_run(state, Order::Deadlines, &from, policy)?.keys
            } else {
                let place = random_place(state, index);
                read_run(state, Order::Keys, &key_place(state.database.number, place), policy)?.keys
            };
            for (key, record) in keys {
                sample.insert((index, key.clone()), self.rank(state, policy, index, key, &record));
            }
        }
        let mut sample: Vec<Candidate> = sample.into_values().collect();
        sample.sort_unstable();
        Ok(sample)
    }

    /// The database of the candidate with this number.
    fn database_with(&self, limit: &Limit, number: u64) -> u8 {
        let mut passed = 0;
        let mut covered = self.databases.iter().filter(|(index, _)| limit.covers(**index));
        let found = covered.find(|(_, database)| {
            passed += limit.candidates(database);
            passed > number
        });
        *found.expect("the number is below their sum").0
    }

    fn rank(
        &self,
        state: &mut State<'_>,
        policy: EvictionPolicy,
        index: u8,
        key: Bytes,
        record: &KeyRecord,
    ) -> Candidate {
        let used = self.uses.last(key_hash(state.index, &key));
        let written = state.stamp.saturating_sub(record.stamp);
        let age = Reverse(used.map_or(written, |used| used.age(self.decision).min(written)));
        let worth = match policy {
            AllKeysLfu | VolatileLfu => {
                used.map_or(0, |used| used.count(self.time_ms)).max(1).into()
            }
            AllKeysRandom | VolatileRandom => state.random(u64::MAX),
            VolatileTtl => record.deadline_ms.unwrap_or(u64::MAX).saturating_sub(state.time_ms),
            _ => 0,
        };
        Candidate {
            is_alive: !state.is_over(record),
            is_fresh: written == 0,
            worth,
            age,
            index,
            key,
        }
    }
}

fn random_place(state: &mut State<'_>, index: u8) -> u64 {
    let slots = if state.scope.is_some() { crate::ranges::slots_of(index) } else { 0..=SLOTS - 1 };
    (u64::from(*slots.start()) << 32) + state.random((slots.len() as u64) << 32)
}

/// A name between the first deadline and the last. Hot keys grow old, and so collect at the start.
fn random_deadline(state: &mut State<'_>) -> Result<Bytes> {
    let prefix = prefix_of(state, Order::Deadlines);
    let end = after_prefix(&prefix);
    let time_in = |(name, _): Pair| name[prefix.len()..].first_chunk().copied();
    let first = state.records.scan(&prefix, &end).next().transpose()?.and_then(time_in);
    let last = state.records.scan_back(&prefix, &end).next().transpose()?.and_then(time_in);
    let [first, last] = [first, last].map(|time| time.map_or(0, u64::from_be_bytes));
    let time_ms = first + state.random(last.saturating_sub(first));
    Ok(state.deadline_name(time_ms, b""))
}

fn prefix_of(state: &State<'_>, order: Order) -> Bytes {
    match (order, &state.scope) {
        (Order::Keys, _) => key_place(state.database.number, 0).freeze().slice(..5),
        (Order::Deadlines, None) => state.deadline_name(0, b"").slice(..1),
        (Order::Deadlines, Some(_)) => state.deadline_name(0, b"").slice(..RANGE_DEADLINES_PREFIX),
    }
}

/// Reads candidates of the chosen database from a name on. Any other name stands for the start.
fn read_run(state: &State<'_>, order: Order, from: &[u8], policy: EvictionPolicy) -> Result<Run> {
    let prefix = prefix_of(state, order);
    let from = if from.starts_with(&prefix) { from } else { &prefix };
    let takes_all = !is_volatile(policy) || planted(Bug::LastingKeyEvicted);
    let (mut run, fuel) = (Run::default(), frame::fuel_left());
    for (pair, read) in state.records.scan(from, &after_prefix(&prefix)).zip(1..) {
        let pair = pair?;
        let name = pair.0.clone();
        let found = match order {
            Order::Keys => Some(key_and_record(state, pair).map(|(_, key, found)| (key, found))?),
            Order::Deadlines => key_of_deadline(state, &pair, prefix.len())?,
        };
        run.keys.extend(found.filter(|(_, record)| takes_all || record.deadline_ms.is_some()));
        let is_long = read >= RUN_RECORDS_MAX || fuel - frame::fuel_left() > RUN_BYTES;
        if run.keys.len() >= RUN_KEYS || is_long {
            run.next = [&name[..], &[0]].concat().into();
            break;
        }
    }
    Ok(run)
}

/// `None` unless it is the deadline of a key in the chosen database.
fn key_of_deadline(
    state: &State<'_>,
    (name, value): &Pair,
    prefix_bytes: usize,
) -> Result<Option<(Bytes, KeyRecord)>> {
    let number = state.database.number.to_be_bytes();
    let database = if state.scope.is_some() { &[][..] } else { &number };
    // That of a key has its date, or nothing.
    let is_of_key = [0, size_of::<u64>()].contains(&value.len());
    let rest = name.get(prefix_bytes + size_of::<u64>()..).filter(|_| is_of_key);
    let Some(key) = rest.and_then(|rest| rest.strip_prefix(database)) else { return Ok(None) };
    Ok(state.stored(key)?.map(|record| (Bytes::copy_from_slice(key), record)))
}
