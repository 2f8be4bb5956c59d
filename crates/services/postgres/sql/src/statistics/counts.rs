//! Counts: the numbers behind PostgreSQL's views. Sums saturate, since other nodes send them.

use serde::{Deserialize, Serialize};

/// Of a table or an index.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RelationCounts {
    /// Of a table, only the sequential ones.
    pub(crate) scans: u64,
    /// Rows or entries that these scans have passed.
    pub(crate) read: u64,
    /// Rows that were found through an index, and read from the table.
    pub(crate) fetched: u64,
    pub(crate) inserted: u64,
    pub(crate) updated: u64,
    pub(crate) deleted: u64,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct DatabaseCounts {
    /// The sum of its relations, also of those that were dropped.
    pub(crate) rows: RelationCounts,
    pub(crate) commits: u64,
    pub(crate) rollbacks: u64,
    pub(crate) deadlocks: u64,
    pub(crate) sessions: u64,
    /// Sessions that are open now.
    pub(crate) connected: u64,
    pub(crate) active_micros: u64,
}

/// Of the calls of a statement. Times are in microseconds.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct StatementCounts {
    pub(crate) calls: u64,
    pub(crate) rows: u64,
    pub(crate) total: u64,
    /// 0 without calls.
    pub(crate) shortest: u64,
    pub(crate) longest: u64,
    /// The sum of the squared times.
    pub(crate) squares: f64,
}

fn add(sum: &mut u64, more: u64) {
    *sum = sum.saturating_add(more);
}

impl RelationCounts {
    pub(crate) fn add(&mut self, other: &Self) {
        add(&mut self.scans, other.scans);
        add(&mut self.read, other.read);
        add(&mut self.fetched, other.fetched);
        add(&mut self.inserted, other.inserted);
        add(&mut self.updated, other.updated);
        add(&mut self.deleted, other.deleted);
    }
}

impl DatabaseCounts {
    pub(super) fn add(&mut self, other: &Self) {
        self.rows.add(&other.rows);
        add(&mut self.commits, other.commits);
        add(&mut self.rollbacks, other.rollbacks);
        add(&mut self.deadlocks, other.deadlocks);
        add(&mut self.sessions, other.sessions);
        add(&mut self.connected, other.connected);
        add(&mut self.active_micros, other.active_micros);
    }
}

impl StatementCounts {
    pub(super) fn of_call(micros: u64, rows: u64) -> Self {
        let squares = (micros as f64).powi(2);
        Self { calls: 1, rows, total: micros, shortest: micros, longest: micros, squares }
    }

    pub(super) fn add(&mut self, other: &Self) {
        if other.calls > 0 && (self.calls == 0 || other.shortest < self.shortest) {
            self.shortest = other.shortest;
        }
        add(&mut self.calls, other.calls);
        add(&mut self.rows, other.rows);
        add(&mut self.total, other.total);
        self.longest = self.longest.max(other.longest);
        self.squares += other.squares;
    }

    pub(crate) fn mean(&self) -> f64 {
        self.total as f64 / self.calls.max(1) as f64
    }

    /// The population's standard deviation.
    pub(crate) fn deviation(&self) -> f64 {
        (self.squares / self.calls.max(1) as f64 - self.mean().powi(2)).max(0.0).sqrt()
    }
}
