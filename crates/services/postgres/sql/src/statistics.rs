//! Cumulative Statistics: what sessions have done with tables, databases and statements.
//!
//! A session counts for itself (`tally`), and adds its counts to those of its node when a
//! transaction ends. They live in the node's memory. A view asks every node for a [`Report`] and
//! adds these up (`gathering`), so counting needs no message and no log entry.

mod counts;
mod fingerprint;
mod statement_costs;
mod tally;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};

pub(crate) use self::counts::{DatabaseCounts, RelationCounts, StatementCounts};
pub(crate) use self::fingerprint::{query_id, without_literals};
pub(crate) use self::statement_costs::{Call, StatementKey};
pub use self::statement_costs::{SampledPlan, StatementCosts};
pub(crate) use self::tally::Tally;
use crate::catalog::Catalog;

/// The counts of dropped objects are removed once there are twice as many counts as objects, and
/// this many more.
const SPARE_COUNTS: usize = 64;

/// What the sessions of one node have counted.
#[derive(Default)]
pub struct Statistics {
    pub statements: Arc<StatementCosts>,
    databases: Mutex<BTreeMap<u32, Database>>,
    /// Microseconds since 1970, as all times here.
    started_at: i64,
}

#[derive(Default)]
struct Database {
    counts: DatabaseCounts,
    /// Tables and indexes, by their numbers.
    relations: BTreeMap<u32, RelationCounts>,
    /// Of the newest catalog that a transaction has ended with.
    catalog_version: u64,
    reset_at: i64,
}

/// What one node asks of all. Numbers are those of the catalog.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum StatisticsRequest {
    Databases,
    Relations {
        database: u32,
    },
    Statements,
    /// Without a relation, all counts of the database.
    Reset {
        database: u32,
        relation: Option<u32>,
    },
    /// `None` stands for any.
    ResetStatements {
        role: Option<String>,
        database: Option<u32>,
        query_id: Option<i64>,
    },
}

/// The answer of a node, or the sum of several. It has only the parts that were asked for.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Report {
    /// When the counts began: the latest start or reset.
    pub(crate) since: i64,
    /// With the time of their last reset.
    pub(crate) databases: BTreeMap<u32, (DatabaseCounts, i64)>,
    pub(crate) relations: BTreeMap<u32, RelationCounts>,
    /// With their texts.
    pub(crate) statements: Vec<(StatementKey, String, StatementCounts)>,
    /// How often statements were dropped for lack of room.
    pub(crate) evictions: u64,
}

/// What the other nodes have answered.
#[derive(Debug, Default)]
pub struct OtherNodes {
    pub reports: Vec<Report>,
    /// The names of those without an answer.
    pub missing: Vec<String>,
}

impl Statistics {
    /// `now` is in microseconds since 1970.
    #[must_use]
    pub fn starting_at(now: i64) -> Self {
        Self { started_at: now, ..Self::default() }
    }

    /// Reports or resets the counts of this node. `now` is in microseconds since 1970.
    pub fn answer(&self, request: &StatisticsRequest, now: i64) -> Report {
        let mut report = Report { since: self.started_at, ..Report::default() };
        match request {
            StatisticsRequest::Databases => {
                for (oid, database) in &*self.databases() {
                    report.databases.insert(*oid, (database.counts, database.reset_at));
                }
            }
            StatisticsRequest::Relations { database } => {
                let found = self.databases().get(database).map(|it| it.relations.clone());
                report.relations = found.unwrap_or_default();
            }
            StatisticsRequest::Statements => self.statements.report(&mut report),
            StatisticsRequest::Reset { database, relation } => {
                self.databases().entry(*database).or_default().reset(*relation, now);
            }
            StatisticsRequest::ResetStatements { role, database, query_id } => {
                self.statements.reset(role.as_deref(), *database, *query_id, now);
            }
        }
        report
    }

    /// Forgets the databases that are not among these, once they are many.
    pub(crate) fn forget_databases_but(&self, existing: &[u32]) {
        let mut databases = self.databases();
        if databases.len() > 2 * existing.len() + SPARE_COUNTS {
            databases.retain(|oid, it| it.counts.connected > 0 || existing.contains(oid));
        }
    }

    fn count(&self, database: u32, count: impl FnOnce(&mut Database)) {
        count(self.databases().entry(database).or_default());
    }

    fn databases(&self) -> MutexGuard<'_, BTreeMap<u32, Database>> {
        self.databases.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Database {
    fn reset(&mut self, relation: Option<u32>, now: i64) {
        self.reset_at = now;
        match relation {
            Some(oid) => drop(self.relations.remove(&oid)),
            None => {
                let connected = self.counts.connected;
                self.counts = DatabaseCounts { connected, ..DatabaseCounts::default() };
                self.relations.clear();
            }
        }
    }

    /// Removes the counts of dropped relations. An older catalog would lack new ones.
    fn follow(&mut self, catalog: &Catalog) {
        // A catalog that was rolled back has the greatest version.
        if catalog.version <= self.catalog_version || catalog.version == u64::MAX {
            return;
        }
        self.catalog_version = catalog.version;
        let tables = catalog.relations.values();
        let existing =
            tables.flat_map(|it| it.indexes.iter().map(|index| index.oid).chain([it.oid]));
        if self.relations.len() > SPARE_COUNTS + 2 * catalog.relations.len()
            && self.relations.len() > 2 * existing.clone().count() + SPARE_COUNTS
        {
            let old = std::mem::take(&mut self.relations);
            self.relations = existing.filter_map(|oid| Some((oid, *old.get(&oid)?))).collect();
        }
    }
}

impl Report {
    pub(crate) fn add(&mut self, other: Self) {
        self.since = self.since.max(other.since);
        self.evictions = self.evictions.saturating_add(other.evictions);
        for (oid, (counts, reset_at)) in other.databases {
            let sum = self.databases.entry(oid).or_default();
            sum.0.add(&counts);
            sum.1 = sum.1.max(reset_at);
        }
        for (oid, counts) in other.relations {
            self.relations.entry(oid).or_default().add(&counts);
        }
        self.statements.extend(other.statements);
        self.statements.sort_by(|one, other| one.0.cmp(&other.0));
        self.statements.dedup_by(|next, first| {
            let is_same = next.0 == first.0;
            if is_same {
                first.2.add(&next.2);
            }
            is_same
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_counts_of_dropped_objects_do_not_pile_up() {
        let many = u32::try_from(3 * SPARE_COUNTS).unwrap();
        let mut database = Database { catalog_version: 5, ..Database::default() };
        database.relations.extend((0..many).map(|oid| (oid, RelationCounts::default())));
        for (version, left) in [(4, many as usize), (u64::MAX, many as usize), (6, 0)] {
            let mut catalog = Catalog::default();
            catalog.version = version;
            database.follow(&catalog);
            assert_eq!(database.relations.len(), left, "version {version}");
        }

        let statistics = Statistics::default();
        (0..many)
            .for_each(|oid| statistics.count(oid, |it| it.counts.connected = (oid == 9).into()));
        statistics.forget_databases_but(&[5]);
        assert_eq!(statistics.databases().keys().collect::<Vec<_>>(), [&5, &9]);
    }
}
