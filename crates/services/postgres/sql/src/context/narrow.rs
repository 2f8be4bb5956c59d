//! Narrow: which statements of a spread database may read in a snapshot of one group.
//!
//! Such a snapshot costs no stamp, but fails for rows of other groups. Its statement then restarts
//! in another one. So only a plain statement at READ COMMITTED gets one (`waits`), and a query
//! reads all its rows before it sends any.
//!
//! Invariant: no narrow snapshot is current outside the runs of such a statement. Not here: which
//! group it is of (`sql_tasks`).

use std::sync::atomic::{AtomicU8, Ordering::Relaxed};

use sql_transactions::SnapshotScope;

use super::Context;
use crate::limits::NARROW_SNAPSHOTS;
use crate::outcome::Result;
use crate::settings::Isolation;
use crate::step::Need;

/// A statement that keeps needing wide snapshots tries a narrow one in one of so many runs, as a
/// power of two.
const BACKOFF_MAX: u8 = 7;

/// Of the running statement.
#[derive(Default)]
pub(super) struct Narrowing {
    is_allowed: bool,
    /// How many narrow snapshots it has had.
    snapshots: u8,
    needs_wide: bool,
}

/// What all sessions of a node remember of a statement's last runs.
#[derive(Debug, Default)]
pub(crate) struct WideBackoff {
    /// How many in a row have begun narrow and ended wide.
    misses: AtomicU8,
    /// So many of the next ones begin wide.
    wide_runs: AtomicU8,
}

impl Narrowing {
    pub(super) fn accepts(&self) -> bool {
        self.is_allowed && !self.needs_wide && self.snapshots < NARROW_SNAPSHOTS
    }

    pub(super) fn note_snapshot(&mut self, scope: SnapshotScope) {
        match scope {
            SnapshotScope::Group(_) => self.snapshots += 1,
            SnapshotScope::Database => self.needs_wide = true,
            SnapshotScope::Cluster | SnapshotScope::Home => {}
        }
    }
}

impl WideBackoff {
    pub(crate) fn begins_wide(&self) -> bool {
        self.wide_runs.load(Relaxed) > 0
    }

    /// Returns whether this run begins wide.
    pub(crate) fn begin_run(&self) -> bool {
        self.wide_runs.try_update(Relaxed, Relaxed, |runs| runs.checked_sub(1)).is_ok()
    }

    fn note(&self, has_missed: bool) {
        let misses = self.misses.load(Relaxed);
        if has_missed {
            self.wide_runs.store((1 << misses) - 1, Relaxed);
            self.misses.store((misses + 1).min(BACKOFF_MAX), Relaxed);
        } else if misses > 0 {
            self.misses.store(0, Relaxed);
        }
    }
}

impl Context {
    /// Whether a plain statement may be narrow in a transaction of this isolation. Locks of tables
    /// and advisory locks are checked against timestamps that must hold in all groups. So are row
    /// locks whose grants take their time from the next snapshot.
    pub(crate) fn may_be_narrow(&self, isolation: Isolation) -> bool {
        isolation == Isolation::ReadCommitted
            && !self.transaction.catalog_is_changed
            && !self.waits.needs_all_groups
            && !self.locks.holds_tables()
            && !self.locks.holds_advisory()
            && !self.locks.has_undated_grants()
    }

    /// Must follow each answer of a keeper. A narrow snapshot's timestamp can lie before the commit
    /// of a lock's last holder, so it cannot date a grant.
    pub(super) fn widen_for_grants(&mut self) {
        self.waits.narrow.needs_wide |= self.locks.has_undated_grants();
    }

    /// For work that restarts as a whole. [`Self::end_narrow`] must follow it.
    pub(crate) fn allow_narrow(&mut self) {
        self.waits.narrow.is_allowed = self.may_be_narrow(self.transaction.isolation);
    }

    pub(crate) fn accepts_snapshot(&self, scope: SnapshotScope) -> bool {
        !matches!(scope, SnapshotScope::Group(_)) || self.waits.narrow.accepts()
    }

    pub(crate) fn is_narrow(&self) -> bool {
        self.waits.narrow.snapshots > 0
            && self.transaction.snapshot_is_current
            && matches!(self.snapshot_scope(), Some(SnapshotScope::Group(_)))
    }

    pub(super) fn snapshot_scope(&self) -> Option<SnapshotScope> {
        self.transaction.rows.as_ref().map(|rows| rows.scope())
    }

    /// Must come before a step after which the statement cannot restart, or that uses the
    /// snapshot's timestamp for other groups.
    pub(crate) fn require_wide(&mut self) -> Result<()> {
        self.waits.narrow.needs_wide = true;
        if !self.is_narrow() {
            return Ok(());
        }
        self.transaction.forget_snapshot();
        Err(Need::Snapshot.into())
    }

    /// Must come before each run. One that waits in place from its beginning does not restart.
    pub(crate) fn require_wide_in_place(&mut self) -> Result<()> {
        if self.locks.begins_in_place() { self.require_wide() } else { Ok(()) }
    }

    /// Tells the statement's later runs how this one has ended.
    pub(crate) fn note_width(&self, backoff: &WideBackoff) {
        if self.waits.narrow.snapshots > 0 {
            backoff.note(self.waits.narrow.needs_wide);
        }
    }

    pub(crate) fn end_narrow(&mut self) {
        if self.is_narrow() {
            self.transaction.forget_snapshot();
        }
        self.waits.narrow = Narrowing::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_statement_that_keeps_missing_tries_ever_more_seldom() {
        let (backoff, mut tries) = (WideBackoff::default(), Vec::new());
        for run in 0..20 {
            if !backoff.begin_run() {
                tries.push(run);
                backoff.note(true);
            }
        }
        assert_eq!(tries, [0, 1, 3, 7, 15]);
    }
}
