//! What a session keeps while one statement runs. After a wait it runs again, as another attempt.

use std::sync::Arc;

use bytes::Bytes;
use sql_transactions::{KeySet, ReadMark, Savepoint};
use sql_types::error::Error;

use super::Run;
use super::assumed_locks::AssumedLocks;
use super::guessed_locks::Guess;
use super::lock_timeouts::LockTimeouts;
use super::postponed_claims::PostponedClaims;
use super::tables_in_use::TablesInUse;
use super::timeline::Timeline;
use super::waiting::Waiting;
use crate::activity::ClusterActivity;
use crate::plpgsql::cursors::{Cursors, Declaration};
use crate::statistics::Gathered;
use crate::write::{AfterTriggers, DeferredCheck, Queue};

#[derive(Default)]
pub(crate) struct StatementState {
    /// The schema change that runs has CASCADE.
    pub(crate) cascades: bool,
    /// Microseconds since 2000-01-01 UTC.
    pub(crate) start: i64,
    pub(crate) run: Run,
    /// Constraints that are checked when it ends.
    pub(crate) pending: Queue<DeferredCheck>,
    /// Triggers that fire when it ends.
    pub(crate) after: AfterTriggers,
    /// What became of the rows that the host was to move.
    pub(crate) moved: Option<Result<(), Error>>,
    pub(crate) gathered: Gathered,
    /// Rows that it has written.
    pub(super) written: KeySet,
    /// What its transaction had written and read before it.
    pub(super) began_at: (Savepoint, ReadMark),
    /// Rows that it was about to write when others changed one of them.
    pub(super) write_conflicts: Vec<Bytes>,
    /// The run has ended its transaction, so nothing may restart it. The next run of a failed
    /// COMMIT would find no transaction, and succeed.
    pub(super) has_ended_transaction: bool,
    pub(super) tables_in_use: TablesInUse,
    pub(super) postponed_claims: PostponedClaims,
    pub(super) assumed: AssumedLocks,
    pub(super) guess: Guess,
    /// What it knows of the sessions of all nodes.
    pub(super) activity: Option<Arc<ClusterActivity>>,
    pub(super) waiting: Waiting,
    pub(crate) timeline: Timeline,
    pub(crate) lock_timeouts: LockTimeouts,
    /// The named portals that were open when it began.
    pub(crate) portals: Vec<(String, Declaration)>,
    /// Each attempt begins with these.
    pub(super) cursors_before: Cursors,
}

impl StatementState {
    pub(super) fn begin(&mut self, now: i64, cursors: &Cursors) {
        self.start = now;
        self.gathered = Gathered::default();
        self.postponed_claims = PostponedClaims::default();
        (self.assumed, self.activity) = (AssumedLocks::default(), None);
        (self.waiting, self.guess) = Default::default();
        self.forget_waits();
        self.cursors_before = cursors.clone();
        self.run = Run::default();
    }

    pub(super) fn begin_attempt(&mut self, run: Run) {
        (self.run, self.has_ended_transaction) = (run, false);
        self.tables_in_use.clear();
        self.waiting.begin_attempt();
        self.forget_writes();
    }

    /// No later run repeats the work so far.
    pub(crate) fn forget_waits(&mut self) {
        (self.timeline, self.lock_timeouts) = Default::default();
    }

    /// Drops what refers to the transaction that has ended.
    pub(super) fn end_transaction(&mut self) {
        self.forget_writes();
        self.gathered = Gathered::default();
        self.began_at = Default::default();
        (self.has_ended_transaction, self.guess) = (true, Guess::None);
        self.cursors_before = Cursors::default();
        self.run = Run::default();
    }

    pub(super) fn forget_writes(&mut self) {
        self.pending = Queue::default();
        self.after.clear();
        self.written = KeySet::default();
    }
}
