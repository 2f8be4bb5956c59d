//! What a session keeps while one statement of its client runs, in one attempt or several.

use std::sync::Arc;

use sql_transactions::{KeySet, ReadMark, Savepoint};
use sql_types::error::Error;

use super::Run;
use super::tables_in_use::TablesInUse;
use crate::activity::ClusterActivity;
use crate::context::gathering::Gathered;
use crate::plpgsql::cursors::Declaration;
use crate::write::{AfterTriggers, DeferredCheck, Queue};

#[derive(Default)]
pub(crate) struct StatementState {
    /// The schema change that runs has CASCADE.
    pub(crate) cascades: bool,
    /// The planner computes an expression for a sampled row, which no code of a user may see.
    pub(crate) reads_sample: bool,
    /// Microseconds since 2000-01-01 UTC.
    pub(crate) start: i64,
    pub(crate) run: Run,
    /// Constraints that are checked when it ends.
    pub(crate) pending: Queue<DeferredCheck>,
    /// Triggers that fire when it ends.
    pub(crate) after: AfterTriggers,
    /// What became of the rows that the host was to move.
    pub(crate) moved: Option<Result<(), Error>>,
    pub(crate) slots: super::effects::slots::SlotAnswers,
    pub(crate) gathered: Gathered,
    /// Rows that it has written.
    pub(super) written: KeySet,
    /// What its transaction had written and read before it.
    pub(super) began_at: (Savepoint, ReadMark),
    pub(super) tables_in_use: TablesInUse,
    /// What it knows of the sessions of all nodes.
    pub(super) activity: Option<Arc<ClusterActivity>>,
    /// `None` until it has looked.
    pub(super) changed_rules: Option<super::revocations::ChangedRules>,
    /// How much it had worked when time last [passed](super::Context::note_time_passed).
    pub(super) renewed_at: usize,
    pub(super) slept_micros: i64,
    /// The time for its new keys, and how often the session had waited for others by then.
    pub(crate) first_clock_reading: Option<(i64, u64)>,
    /// The named portals as `pg_cursors` shows them.
    pub(crate) portals: Vec<(String, Declaration)>,
}

impl StatementState {
    pub(super) fn begin(&mut self, now: i64) {
        (self.start, self.slept_micros, self.first_clock_reading) = (now, 0, None);
        (self.gathered, self.activity, self.changed_rules) = (Gathered::default(), None, None);
        self.slots = Default::default();
        self.run = Run::default();
    }

    pub(super) fn begin_attempt(&mut self, run: Run) {
        (self.run, self.renewed_at) = (run, 0);
        self.tables_in_use.clear();
        self.forget_writes();
    }

    /// Drops what refers to the transaction that has ended.
    pub(super) fn end_transaction(&mut self) {
        self.forget_writes();
        self.gathered = Gathered::default();
        self.began_at = Default::default();
        self.run = Run::default();
    }

    pub(super) fn forget_writes(&mut self) {
        self.pending = Queue::default();
        self.after.clear();
        self.written = KeySet::default();
    }
}
