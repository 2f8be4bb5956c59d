//! Deferred: the checks of foreign keys that wait for COMMIT, or for SET CONSTRAINTS IMMEDIATE.
//!
//! Invariant: a rollback to a savepoint opens the checks again that were made since, because it may
//! take back what they have found. A savepoint copies no checks.

use std::collections::BTreeMap;
use std::sync::Arc;

use transactions::spill::TempSpace;

use super::{DeferredCheck, Queue};
use crate::catalog::{Constraint, Relation};
use crate::outcome::Result;

/// By table and constraint: the first check that is yet to be made, and its position. So are all
/// later ones of the constraint.
pub(super) type OpenChecks = BTreeMap<(u32, u32), (usize, DeferredCheck)>;

#[derive(Default)]
pub(crate) struct Deferred {
    /// Also those that were made.
    checks: Queue<DeferredCheck>,
    open: Option<Arc<OpenChecks>>,
    /// What SET CONSTRAINTS said, by constraint; 0 stands for all.
    modes: Arc<BTreeMap<u32, bool>>,
}

/// How far the checks of a transaction were.
#[derive(Clone, Default)]
pub(crate) struct DeferredMark {
    checks: usize,
    open: Option<Arc<OpenChecks>>,
    modes: Arc<BTreeMap<u32, bool>>,
}

impl Deferred {
    pub(super) fn is_empty(&self) -> bool {
        self.open.as_ref().is_none_or(|open| open.is_empty())
    }

    /// Whether open checks hold values of this column, or are compared with them.
    pub(crate) fn has_checks_of(&self, table: &Relation, column: usize) -> bool {
        let mut open = self.open.iter().flat_map(|open| open.values());
        open.any(|(_, check)| check.concerns(table, column))
    }

    pub(super) fn push(&mut self, check: DeferredCheck) {
        let open = self.open.get_or_insert_default();
        if !open.contains_key(&check.subject()) {
            Arc::make_mut(open).insert(check.subject(), (self.checks.len(), check.clone()));
        }
        self.checks.push(check);
    }

    pub(crate) fn is_full(&self) -> bool {
        self.checks.is_full()
    }

    pub(crate) fn spill_if_full(&mut self, space: &TempSpace) -> Result<()> {
        self.checks.spill_if_full(space)
    }

    pub(super) fn all(&self) -> OpenChecks {
        self.open.as_deref().cloned().unwrap_or_default()
    }

    /// Checks of constraints that SET CONSTRAINTS has made immediate.
    pub(super) fn immediate(&self) -> OpenChecks {
        let mut checks = self.all();
        checks.retain(|_, (_, check)| !self.has(&check.constraint));
        checks
    }

    /// In the order in which they were queued.
    pub(super) fn each<'a>(
        &self,
        open: &'a OpenChecks,
    ) -> impl Iterator<Item = Result<DeferredCheck>> + use<'a> {
        let first = open.values().map(|(first, _)| *first).min().unwrap_or(self.checks.len());
        let is_open = |check: &DeferredCheck, position: usize| {
            open.get(&check.subject()).is_some_and(|(first, _)| *first <= position)
        };
        self.checks.copies(first).zip(first..).filter_map(move |(check, position)| {
            check.map(|check| is_open(&check, position).then_some(check)).transpose()
        })
    }

    pub(super) fn close(&mut self, made: &OpenChecks) {
        if let Some(open) = &mut self.open {
            Arc::make_mut(open).retain(|subject, _| !made.contains_key(subject));
        }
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
        DeferredMark {
            checks: self.checks.len(),
            open: self.open.clone(),
            modes: self.modes.clone(),
        }
    }

    pub(crate) fn go_back_to(&mut self, mark: &DeferredMark) {
        self.checks.truncate(mark.checks);
        (self.open, self.modes) = (mark.open.clone(), mark.modes.clone());
    }
}
