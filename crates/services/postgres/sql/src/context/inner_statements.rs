//! Inner statements: those of a volatile function, a trigger or a block. Each one restarts alone.
//!
//! At READ COMMITTED they see newer commits than the statement around them, which keeps its
//! snapshot. A new snapshot costs a round trip, so they get one only if the last is *outdated*:
//! after a sleep, after long work, and after a lock whose last holder may have committed since.
//!
//! Invariant: an inner statement that unwinds leaves nothing but its locks, and the statement
//! around it has effects (`waits`), so that one does not unwind to wait.

use std::sync::Arc;

use mutants::{Bug, planted};
use sql_syntax::session::SessionStatement;

use super::locking::{AdvisoryMark, StatementLocks, locks_rows};
use super::savepoint::Mark;
use super::waits::RunState;
use super::{Context, RandomMark};
use crate::catalog::Routine;
use crate::command::Command;
use crate::context::large_objects::descriptors::Descriptors;
use crate::lazy::LazySet;
use crate::limits::{CONTENDED_RESTARTS, SNAPSHOT_WORK};
use crate::outcome::{Fail, MISSED_ROWS, Pause, Result};
use crate::plpgsql::cursors::Cursors;
use crate::sequences::SequenceMark;
use crate::settings::{Isolation, Settings};
use crate::step::Need;

/// What a statement may do, as far as its text tells.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum StatementKind {
    /// It neither writes nor locks, though its functions may.
    Read,
    Write,
    /// LOCK TABLE, which does not use the snapshot.
    TableLock,
}

impl StatementKind {
    pub(crate) fn of(command: &Command) -> Self {
        match command {
            Command::Query(_) if !locks_rows(command) => Self::Read,
            Command::Session(SessionStatement::Do { .. } | SessionStatement::Call(_)) => Self::Read,
            Command::Session(SessionStatement::Lock(_)) => Self::TableLock,
            _ => Self::Write,
        }
    }
}

/// Where a run has begun.
pub(crate) struct RunMark {
    place: Mark,
    random: RandomMark,
    sequences: SequenceMark,
    advisory: AdvisoryMark,
    pub(crate) settings: Settings,
    changed_settings: usize,
    placeholders: LazySet<String>,
    cursors: Cursors,
    large_objects: Descriptors,
    program_changes: usize,
    temporary: Arc<Vec<Arc<Routine>>>,
    is_snapshot_used: bool,
}

impl Context {
    /// Binds and runs a statement of a program. A function that is not volatile is a part of the
    /// statement that calls it.
    pub(crate) fn inner_statement<T>(
        &mut self,
        kind: StatementKind,
        mut run: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<T> {
        if self.programs.may_only_read() {
            return run(self);
        }
        match kind {
            StatementKind::Read => self.begin_effects()?,
            StatementKind::Write | StatementKind::TableLock => self.begin_ordered_effect()?,
        }
        self.transaction.is_snapshot_used |= self.programs.is_in_routine();
        self.refresh_snapshot()?;
        let outer = self.locks.begin_inner_statement();
        let result = self.run_alone(kind, outer, run);
        self.transaction.is_snapshot_used |= kind != StatementKind::TableLock;
        result
    }

    /// A volatile function goes on to a statement, which has to see what others have committed.
    pub(crate) fn refresh_snapshot(&mut self) -> Result<()> {
        if !self.waits.has_effects() || self.programs.may_only_read() {
            return Ok(());
        }
        self.locks.note_inner_statement();
        if self.work.charged() >= self.statement.renewed_at + SNAPSHOT_WORK {
            self.note_time_passed();
        }
        if self.transaction.is_outdated && self.transaction.isolation == Isolation::ReadCommitted {
            return self.wait(Need::Snapshot);
        }
        self.adopt_newest_snapshot();
        Ok(())
    }

    /// Checks constraints after their rows are written. If the statement has had effects by then,
    /// a wait or a conflict restarts only these checks.
    pub(crate) fn run_checks(
        &mut self,
        mut run: impl FnMut(&mut Self) -> Result<()>,
    ) -> Result<()> {
        if !self.waits.has_effects() || self.programs.may_only_read() {
            return run(self);
        }
        self.locker().claim_assumed_rows()?;
        self.adopt_newest_snapshot();
        let outer = self.locks.begin_checks();
        self.run_alone(StatementKind::Write, outer, run)
    }

    fn run_alone<T>(
        &mut self,
        kind: StatementKind,
        outer_locks: StatementLocks,
        mut run: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let (outer, mut restarts) = (self.waits.run, 0);
        assert!(outer.has_effects, "the statement around it waits in place");
        let outer_rows = self.sequences.begin_inner_statement();
        self.waits.end_lock_wait();
        self.statement.first_clock_reading = None;
        let result = loop {
            let tally = self.tally.mark();
            let mark = self.begin_run(kind);
            (self.waits.run.is_inner, self.waits.run.held_notices) =
                (true, outer.first_held_notice());
            let result = run(self);
            let pause = match self.end_run(result) {
                Err(whole @ Fail::Pause(Pause::Host(Need::LocalLock(_))))
                    if planted(Bug::FunctionRestarts) =>
                {
                    break Err(whole);
                }
                Err(Fail::Pause(pause)) => pause,
                ended => break ended,
            };
            self.undo_run(mark);
            self.tally.go_back_to(tally);
            restarts += 1;
            let conflicts = self.locks.take_write_conflicts();
            let is_contended = restarts >= CONTENDED_RESTARTS && !conflicts.is_empty();
            let reported = match is_contended && self.work.is_long {
                true => self.wait_in_place(Need::ReserveConflicts(conflicts).into()),
                false => Ok(()),
            };
            if let Err(fail) = reported.and_then(|()| self.wait_in_place(pause)) {
                break Err(fail);
            }
        };
        self.waits.run = outer;
        self.waits.end_lock_wait();
        self.locks.end_inner_statement(outer_locks);
        self.sequences.end_inner_statement(outer_rows);
        result
    }

    /// Begins a run that [`Self::undo_run`] can take back. [`Self::end_run`] must end it.
    pub(crate) fn begin_run(&mut self, kind: StatementKind) -> RunMark {
        self.waits.run = RunState {
            has_effects: self.locks.begins_in_place(),
            may_conflict: kind != StatementKind::Read,
            first_notice: self.notices.len(),
            ..RunState::default()
        };
        self.locks.allow_assuming(true);
        RunMark {
            place: self.mark(),
            random: self.random_mark(),
            sequences: self.sequences.mark(),
            advisory: self.locks.advisory_mark(),
            settings: self.settings.clone(),
            changed_settings: self.changed_settings.len(),
            placeholders: self.placeholders.clone(),
            cursors: self.transaction.cursors.clone(),
            large_objects: self.transaction.large_objects.clone(),
            program_changes: self.program_changes.len(),
            temporary: self.temporary.clone(),
            is_snapshot_used: self.transaction.is_snapshot_used,
        }
    }

    /// Fails unless the run has had all its locks.
    pub(crate) fn end_run<T>(&mut self, mut result: Result<T>) -> Result<T> {
        if matches!(&result, Err(Fail::Error(error)) if error.message == MISSED_ROWS)
            && self.transaction.isolation == Isolation::ReadCommitted
            && self.locks.count_missed_rows()
        {
            self.transaction.forget_snapshot();
            result = Err(Need::Snapshot.into());
        }
        let result = self.locker().end_run(result);
        self.locks.allow_assuming(false);
        result
    }

    /// The run has ended with an error. Its notices and sequence numbers stay.
    pub(crate) fn fail_run(&mut self, mark: &RunMark) {
        self.abort_to(&mark.place.savepoint);
        self.undo_settings(&mark.settings, mark.changed_settings);
    }

    /// The client has learnt nothing from the run.
    pub(crate) fn forget_reads_of_run(&mut self, mark: &RunMark) {
        self.forget_dependencies_since(&mark.place.savepoint.dependencies);
    }

    /// The run leaves nothing but its locks. Those of its functions stay too, or the next run would
    /// take them after the statement's own, in the opposite order. It draws the same numbers.
    pub(crate) fn undo_run(&mut self, mark: RunMark) {
        self.transaction.is_snapshot_used = mark.is_snapshot_used;
        self.go_back_to(&mark.place);
        self.forget_reads_of_run(&mark);
        self.replay_random(&mark.random);
        self.sequences.go_back_to(mark.sequences);
        self.locks.count_advisory_from(mark.advisory);
        self.undo_settings(&mark.settings, mark.changed_settings);
        (self.placeholders, self.temporary) = (mark.placeholders, mark.temporary);
        self.transaction.cursors = mark.cursors;
        self.transaction.large_objects = mark.large_objects;
        self.undo_program_changes(mark.program_changes);
        let transaction = &mut self.transaction;
        let is_old = transaction.is_outdated || transaction.newest_snapshot.is_some();
        if std::mem::take(&mut self.waits.run.has_effects)
            && is_old
            && transaction.may_renew_snapshot()
        {
            transaction.forget_snapshot();
        }
    }

    /// Takes back the changes of settings after the first so many.
    fn undo_settings(&mut self, before: &Settings, changes: usize) {
        if self.changed_settings.len() > changes {
            self.changed_settings.truncate(changes);
            self.settings = before.clone();
        }
    }

    /// Others have gone on meanwhile, and a program may be polling for what they do.
    pub(super) fn note_time_passed(&mut self) {
        self.transaction.is_outdated = true;
        (self.statement.activity, self.statement.renewed_at) = (None, self.work.charged());
    }

    /// Runs a volatile function. Its caller reads on in the snapshot that it has had.
    pub(crate) fn keeping_snapshot<T>(&mut self, inside: impl FnOnce(&mut Self) -> T) -> T {
        let is_read_committed = self.transaction.isolation == Isolation::ReadCommitted;
        let own = self.transaction.rows.as_ref().filter(|_| is_read_committed);
        let own = own.map(|rows| rows.snapshot());
        let result = inside(self);
        if let Some((own, rows)) = own.zip(self.transaction.rows.as_ref()) {
            let newest = rows.snapshot();
            if !Arc::ptr_eq(&own, &newest) {
                self.transaction.switch_to(own);
                self.transaction.newest_snapshot = Some(newest);
            }
        }
        result
    }

    /// The statement has read its rows. What follows must agree with the writes of its functions.
    pub(crate) fn adopt_newest_snapshot(&mut self) {
        if self.transaction.newest_snapshot.is_some() && !self.programs.may_only_read() {
            let newest = self.transaction.newest_snapshot.take().expect("it was just seen");
            self.transaction.switch_to(newest);
        }
    }
}
