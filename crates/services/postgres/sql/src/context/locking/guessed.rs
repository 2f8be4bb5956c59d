//! Guessed locks: those that a statement finds in a stale snapshot, to save the barrier before its
//! first run. The leader's answer brings a read index, so locks and snapshot take one round trip.
//!
//! The *guess* is a run that assumes all its locks (`assumed`). It takes none at its node,
//! and stops before anything that a restart would not undo. Its request waits for no lock, since
//! the row may be one that a current snapshot would not lead to.
//!
//! Invariant: a guess ends with a request for locks, a request for a snapshot, or an interruption.
//! No result, error or sequence number leaves it, and no other run reads its snapshot.

use std::sync::Arc;

use bytes::Bytes;
use sql_syntax::tree::Query;
use sql_transactions::{LockName, RowSnapshot, Scope, WaitPolicy, WantedLock};

use super::{LockManager, Locker, is_interruption};
use crate::command::Command;
use crate::context::Context;
use crate::locks::{LockAnswer, LockRequest};
use crate::outcome::{Fail, Pause, Result};
use crate::step::Need;

/// How far the running statement is with its guess.
#[derive(Default, PartialEq, Eq)]
pub(super) enum Guess {
    #[default]
    None,
    /// It has had no snapshot yet.
    Allowed,
    Running,
    /// The guess has ended with a request for locks.
    Asking,
    /// The names of the locks that it got.
    Granted(Vec<Bytes>),
}

/// Whether the statement names rows that it writes or locks.
pub(crate) fn locks_rows(command: &Command) -> bool {
    fn locks(query: &Query) -> bool {
        let mut parts = query.with.iter().flat_map(|with| &with.queries);
        query.body.is_write() || !query.locks.is_empty() || parts.any(|part| locks(&part.query))
    }
    matches!(command, Command::Query(query) if locks(query))
}

impl Context {
    pub(in crate::context) fn begin_guess(&mut self, snapshot: Arc<dyn RowSnapshot>) {
        assert!(self.locks.may_guess(), "only the first run of a statement reads a stale snapshot");
        self.read_from(snapshot);
        self.locks.statement.guess = Guess::Running;
    }
}

impl LockManager {
    /// The statement gets a snapshot.
    pub(in crate::context) fn forbid_guess(&mut self) {
        if !matches!(self.statement.guess, Guess::Granted(_)) {
            self.statement.guess = Guess::None;
        }
    }

    pub(crate) fn may_guess(&self) -> bool {
        self.statement.guess == Guess::Allowed
    }

    pub(in crate::context) fn is_guessing(&self) -> bool {
        self.statement.guess == Guess::Running
    }

    pub(crate) fn asks_for_guess(&self) -> bool {
        self.statement.guess == Guess::Asking
    }
}

impl Locker<'_> {
    /// For a statement that has just begun, and [locks rows](locks_rows).
    pub(crate) fn allow_guess(&mut self) {
        if self.is_read_committed() && !self.transaction.catalog_is_changed && !self.holds_tables()
        {
            self.statement.guess = Guess::Allowed;
        }
    }

    /// Must come before a step that needs a current snapshot. A guess ends here, and asks for the
    /// locks that it has found.
    pub(crate) fn stop_guess(&mut self) -> Result<()> {
        if !self.is_guessing() {
            return Ok(());
        }
        self.claim_assumed_rows()?;
        Err(Need::Snapshot.into())
    }

    /// The request that a guess may send in the place of this one.
    pub(super) fn guessed_request(request: LockRequest) -> Result<LockRequest> {
        let is_single = |lock: &WantedLock| {
            Scope::of(&lock.key).is_some() && !matches!(LockName::of(&lock.key), LockName::Rows(_))
        };
        // Which rows are skipped depends on the snapshot.
        if request.wait_policy == WaitPolicy::Skips || !request.locks.iter().all(is_single) {
            return Err(Need::Snapshot.into());
        }
        Ok(LockRequest { wait_policy: WaitPolicy::Refuses, ..request })
    }

    /// Must follow all work that may have read a stale snapshot.
    pub(crate) fn end_guess<T>(&mut self, result: Result<T>) -> Result<T> {
        if !self.is_guessing() {
            return result;
        }
        self.renew_unused_snapshot();
        self.statement.guess = Guess::None;
        self.statement.write_conflicts.clear();
        match &result {
            Err(Fail::Pause(Pause::Host(Need::ClusterLocks(_)))) => {
                self.statement.guess = Guess::Asking;
                result
            }
            Err(Fail::Error(error)) if is_interruption(error) => result,
            _ => Err(Need::Snapshot.into()),
        }
    }

    /// The statement has ended, perhaps by an interruption before its guess could run.
    pub(in crate::context) fn forget_guess(&mut self) {
        if std::mem::take(&mut self.statement.guess) == Guess::Running {
            self.renew_unused_snapshot();
        }
    }

    /// The statement keeps all of these locks or none. It learns nothing else from the answer.
    pub(super) fn note_guessed_locks(&mut self, answer: LockAnswer) {
        self.statement.guess = Guess::None;
        let LockAnswer::Given(mut given) = answer else { return };
        let is_whole = given.held.take().is_none();
        let names = given.taken.iter().flat_map(|(lock, _)| lock.names()).collect();
        self.note_locks(LockAnswer::Given(given));
        self.statement.guess = Guess::Granted(names);
        if !is_whole {
            self.free_wrong_guesses();
        }
    }

    /// Must come before the statement waits at the leader. Guessed locks that it has not come to
    /// are unneeded, or later in its order. Returns whether there were any.
    pub(super) fn free_wrong_guesses(&mut self) -> bool {
        let Guess::Granted(mut names) = std::mem::take(&mut self.statement.guess) else {
            return false;
        };
        names.retain(|key| self.is_unused_claim(key));
        if !names.is_empty() {
            self.unlock(&names);
        }
        !names.is_empty()
    }
}
