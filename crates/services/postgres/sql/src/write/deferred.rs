//! Deferred: the checks of foreign keys that wait for COMMIT, or for SET CONSTRAINTS IMMEDIATE.
//!
//! Invariant: a rollback to a savepoint opens the checks again that were made since, because it may
//! take back what they have found. A savepoint copies no checks.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::DeferredCheck;
use crate::catalog::{Constraint, Relation};

#[derive(Default)]
pub(crate) struct Deferred {
    /// Checks to be made, by number.
    open: BTreeMap<u64, DeferredCheck>,
    /// Checks that the transaction has made, the latest last.
    made: Vec<(u64, DeferredCheck)>,
    next: u64,
    /// What SET CONSTRAINTS said, by constraint; 0 stands for all.
    modes: Arc<BTreeMap<u32, bool>>,
}

/// How far the checks of a transaction were.
#[derive(Clone, Default)]
pub(crate) struct DeferredMark {
    next: u64,
    made: usize,
    modes: Arc<BTreeMap<u32, bool>>,
}

impl Deferred {
    pub(super) fn is_empty(&self) -> bool {
        self.open.is_empty()
    }

    /// Whether open checks hold values of this column, or are compared with them.
    pub(crate) fn has_checks_of(&self, table: &Relation, column: usize) -> bool {
        self.open.values().any(|check| check.concerns(table, column))
    }

    pub(super) fn push(&mut self, check: DeferredCheck) {
        self.open.insert(self.next, check);
        self.next += 1;
    }

    pub(super) fn all(&self) -> Vec<(u64, DeferredCheck)> {
        self.open.iter().map(|(number, check)| (*number, check.clone())).collect()
    }

    /// Checks of constraints that SET CONSTRAINTS has made immediate.
    pub(super) fn immediate(&self) -> Vec<(u64, DeferredCheck)> {
        let mut checks = self.all();
        checks.retain(|(_, check)| !self.has(&check.constraint));
        checks
    }

    pub(super) fn close(&mut self, checks: Vec<(u64, DeferredCheck)>) {
        for (number, _) in &checks {
            self.open.remove(number);
        }
        self.made.extend(checks);
    }

    /// Whether a constraint waits until COMMIT.
    pub(super) fn has(&self, constraint: &Constraint) -> bool {
        let said = self.modes.get(&constraint.oid).or(self.modes.get(&0));
        constraint.deferrable && said.copied().unwrap_or(constraint.deferred)
    }

    pub(crate) fn set_all(&mut self, deferred: bool) {
        self.modes = Arc::new(BTreeMap::from([(0, deferred)]));
    }

    pub(crate) fn set(&mut self, constraint: u32, deferred: bool) {
        Arc::make_mut(&mut self.modes).insert(constraint, deferred);
    }

    pub(crate) fn mark(&self) -> DeferredMark {
        DeferredMark { next: self.next, made: self.made.len(), modes: self.modes.clone() }
    }

    pub(crate) fn go_back_to(&mut self, mark: &DeferredMark) {
        let made_since = self.made.split_off(mark.made.min(self.made.len()));
        self.open.extend(made_since);
        drop(self.open.split_off(&mark.next));
        self.next = mark.next;
        self.modes = mark.modes.clone();
    }
}
