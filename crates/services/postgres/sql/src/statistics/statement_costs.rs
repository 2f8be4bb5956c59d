//! Statement Costs: what statements have cost on this node, by their form, role and database.
//!
//! The list is bounded. When it is full, the least used statements go, as in PostgreSQL.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};

use super::fingerprint::normalized;
use super::{Report, StatementCounts};
use crate::activity::StatementCost;
use crate::limits::{COUNTED_STATEMENTS, COUNTED_TEXT_BYTES, SHOWN_TEXT_BYTES};

/// So many statements go at once.
const EVICTED: usize = COUNTED_STATEMENTS / 20;
/// What each eviction leaves of a statement's usage, so that old favourites go at last.
const DECAY: f64 = 0.99;
/// A statement's plan is noted again once it is so old.
const PLAN_LIFE_MICROS: i64 = 10_000_000;

/// Stands for evicted statements, and for texts that could not be parsed.
const OTHERS: &str = "(others)";

#[derive(Default)]
pub struct StatementCosts(Mutex<Entries>);

#[derive(Default)]
struct Entries {
    by_key: BTreeMap<StatementKey, Entry>,
    others: Entry,
    evictions: u64,
    reset_at: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct StatementKey {
    pub(crate) query_id: i64,
    pub(crate) database: u32,
    #[serde(with = "shared_text")]
    pub(crate) role: Arc<str>,
}

#[derive(Default)]
struct Entry {
    text: String,
    succeeded: StatementCounts,
    failed: StatementCounts,
    usage: f64,
    plan: Option<SampledPlan>,
}

/// One request that has run a statement.
pub(crate) struct Call {
    pub(crate) micros: u64,
    pub(crate) rows: u64,
    pub(crate) has_failed: bool,
    /// It fetches further rows of a portal, whose call was counted before.
    pub(crate) continues: bool,
}

/// The plan that a recent call has run with. It holds no values.
#[derive(Clone, Debug)]
pub struct SampledPlan {
    pub database: String,
    /// As EXPLAIN writes it, without costs.
    pub text: String,
    /// Microseconds since 1970.
    pub at: i64,
}

impl StatementCosts {
    /// By the beginnings of their texts, over all roles and databases. The most expensive first.
    #[must_use]
    pub fn all(&self) -> Vec<StatementCost> {
        let entries = self.entries();
        let mut by_text: BTreeMap<&str, Entry> = BTreeMap::new();
        let others = (entries.others.both().calls > 0).then_some((OTHERS, &entries.others));
        for (text, entry) in entries.by_key.values().map(|it| (it.beginning(), it)).chain(others) {
            by_text.entry(text).or_default().add(entry);
        }
        let shown = |(text, entry): (&str, Entry)| StatementCost {
            text: text.into(),
            calls: entry.both().calls,
            failed: entry.failed.calls,
            millis: entry.both().total as f64 / 1e3,
            longest_millis: entry.both().longest as f64 / 1e3,
        };
        let mut all: Vec<StatementCost> = by_text.into_iter().map(shown).collect();
        all.sort_by(|one, other| other.millis.total_cmp(&one.millis));
        all
    }

    /// The plans of the statements that [`Self::all`] shows with one of these texts.
    #[must_use]
    pub fn plans(&self, texts: &[Arc<str>]) -> BTreeMap<Arc<str>, Vec<SampledPlan>> {
        let mut plans: BTreeMap<_, _> = texts.iter().map(|it| (it.clone(), Vec::new())).collect();
        for entry in self.entries().by_key.values() {
            if let Some(found) = plans.get_mut(entry.beginning()) {
                found.extend(entry.plan.clone());
            }
        }
        plans
    }

    /// Counts a call. Returns whether the statement lacks a recent plan.
    pub(crate) fn add(&self, key: &StatementKey, text: &str, call: &Call, now: i64) -> bool {
        if let Some(entry) = self.entries().by_key.get_mut(key) {
            entry.count(call);
            return entry.plan.as_ref().is_none_or(|plan| now - plan.at >= PLAN_LIFE_MICROS);
        }
        // Other sessions must not wait for a long text.
        let text = normalized(text, COUNTED_TEXT_BYTES);
        let mut entries = self.entries();
        if entries.by_key.len() >= COUNTED_STATEMENTS {
            entries.evict();
        }
        entries.by_key.entry(key.clone()).or_insert(Entry { text, ..Entry::default() }).count(call);
        true
    }

    /// Counts a request that has failed before it had a statement.
    pub(crate) fn add_unknown(&self, call: &Call) {
        self.entries().others.count(call);
    }

    pub(crate) fn set_plan(&self, key: &StatementKey, mut plan: SampledPlan) {
        if plan.text.len() > COUNTED_TEXT_BYTES {
            plan.text =
                format!("{}…", &plan.text[..plan.text.floor_char_boundary(COUNTED_TEXT_BYTES)]);
        }
        if let Some(entry) = self.entries().by_key.get_mut(key) {
            entry.plan = Some(plan);
        }
    }

    /// As in PostgreSQL, calls that have failed do not count.
    pub(super) fn report(&self, report: &mut Report) {
        let entries = self.entries();
        (report.since, report.evictions) = (report.since.max(entries.reset_at), entries.evictions);
        let called = entries.by_key.iter().filter(|(_, entry)| entry.succeeded.calls > 0);
        report
            .statements
            .extend(called.map(|(key, it)| (key.clone(), it.text.clone(), it.succeeded)));
    }

    /// Forgets the statements that match all that is given.
    pub(super) fn reset(
        &self,
        role: Option<&str>,
        database: Option<u32>,
        id: Option<i64>,
        now: i64,
    ) {
        let mut entries = self.entries();
        if (role, database, id) == (None, None, None) {
            *entries = Entries { reset_at: now, ..Entries::default() };
        }
        entries.by_key.retain(|key, _| {
            role.is_some_and(|role| role != &*key.role)
                || database.is_some_and(|database| database != key.database)
                || id.is_some_and(|id| id != key.query_id)
        });
    }

    fn entries(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Entries {
    fn evict(&mut self) {
        self.by_key.values_mut().for_each(|entry| entry.usage *= DECAY);
        let mut by_usage: Vec<_> =
            self.by_key.iter().map(|(key, entry)| (entry.usage, key.clone())).collect();
        by_usage.sort_by(|one, other| one.0.total_cmp(&other.0));
        for (_, key) in &by_usage[..EVICTED] {
            self.others.add(&self.by_key.remove(key).expect("it was just listed"));
        }
        self.evictions += 1;
    }
}

impl Entry {
    fn count(&mut self, call: &Call) {
        let mut counts = StatementCounts::of_call(call.micros, call.rows);
        counts.calls = u64::from(!call.continues || call.has_failed);
        if call.has_failed { &mut self.failed } else { &mut self.succeeded }.add(&counts);
        self.usage += 1.0;
    }

    fn add(&mut self, other: &Self) {
        self.succeeded.add(&other.succeeded);
        self.failed.add(&other.failed);
    }

    fn both(&self) -> StatementCounts {
        let mut both = self.succeeded;
        both.add(&self.failed);
        both
    }

    fn beginning(&self) -> &str {
        &self.text[..self.text.floor_char_boundary(SHOWN_TEXT_BYTES)]
    }
}

/// `serde` takes an `Arc` only with a feature.
mod shared_text {
    use std::sync::Arc;

    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(text: &str, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(text)
    }

    pub(super) fn deserialize<'a, D: Deserializer<'a>>(from: D) -> Result<Arc<str>, D::Error> {
        String::deserialize(from).map(Arc::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn at_the_limit_the_least_used_statements_go() {
        let costs = StatementCosts::default();
        let call = |number: usize, micros, has_failed| {
            let key = StatementKey { query_id: number as i64, database: 1, role: "ann".into() };
            let call = Call { micros, rows: 1, has_failed, continues: false };
            costs.add(&key, &format!("select a{number}"), &call, 0);
        };
        call(3, 900_000, true);
        (0..=COUNTED_STATEMENTS).for_each(|number| call(number, 1000, false));
        let all = costs.all();
        assert_eq!((&*all[0].text, all[0].calls, all[0].failed), ("select a3", 2, 1));
        assert_eq!((&*all[1].text, all[1].calls), (OTHERS, EVICTED as u64));
        assert_eq!(all[0].longest_millis, 900.0);
        let mut report = Report::default();
        costs.report(&mut report);
        assert_eq!(
            (report.statements.len(), report.evictions),
            (COUNTED_STATEMENTS + 1 - EVICTED, 1)
        );
    }
}
