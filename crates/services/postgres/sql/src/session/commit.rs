//! Commit: the last checks of a transaction, and its way to the host.
//!
//! A large transaction takes two steps. Its bulk is staged first, which may take minutes. Only then
//! does it look at the catalog again, so it depends on the catalog's root for a moment only.

use sql_rows::Commit;
use sql_transactions::{Phase, TransactionId};
use sql_types::error::{Error, state};

use super::Session;
use super::transaction_block::{Block, End};
use crate::context::{Run, StatementKind};
use crate::outcome::{Fail, MISSED_ROWS, Result, refuse};
use crate::step::{Need, Outcome};
use crate::write::check_deferred;

impl Session {
    /// Whether the last [`Need::Commit`] is the rest of a transaction whose bulk is staged.
    pub fn commits_stage(&self) -> bool {
        self.context.transaction.is_staged
    }

    /// The id of the open transaction, if it has asked for one. The host adds it to the commit.
    pub fn transaction_id(&self) -> Option<TransactionId> {
        self.context.transaction.id.as_ref()?.as_ref().ok().copied()
    }

    /// Whether a statement has read the ids of open transactions since the last call.
    pub fn take_read_of_ids(&mut self) -> bool {
        std::mem::take(&mut self.context.has_read_ids)
    }

    /// Describes what the last [`Need::Commit`] drops or empties.
    pub fn destructive_operations(&self) -> &[String] {
        &self.context.transaction.destructive
    }

    /// Describes how the last [`Need::Commit`] changes roles, privileges and databases.
    pub fn administrative_operations(&self) -> &[String] {
        &self.context.transaction.administrative
    }

    /// What the host must do once the last [`Need::Commit`] is committed.
    pub fn account_changes(&self) -> &[crate::AccountChange] {
        &self.context.transaction.account_changes
    }

    /// Tells whether the client has got answers within the transaction, and the host would replay
    /// it after a conflict. The session then keeps its locks until [`Session::end_retry`].
    pub fn expect_replay(&mut self, is_expected: bool) {
        self.context.expect_replay(is_expected);
    }

    /// Frees the locks that were kept for a replay, because their waiters keep it from committing.
    pub fn free_kept_locks(&mut self) {
        self.context.locks.free_kept_locks();
    }

    /// Sends the transaction. Returns early until its outcome is known.
    pub(super) fn commit(&mut self) -> Result<End> {
        self.try_commit().map_err(|fail| match fail {
            // A statement with this error restarts on a newer snapshot. But the transaction is
            // rolled back by now, so a second run of COMMIT would find nothing to do, and succeed.
            Fail::Error(error) if error.message == MISSED_ROWS => {
                let message = "could not serialize access: rows were out of reach at the commit";
                Error::new(state::SERIALIZATION_FAILURE, message).into()
            }
            fail => fail,
        })
    }

    fn try_commit(&mut self) -> Result<End> {
        if self.context.has_kept_commit() {
            return self.send_kept();
        }
        if self.committing && (self.outcome.is_some() || !self.context.is_sealed()) {
            return self.end_commit();
        }
        match self.prepare_commit() {
            Ok(Some(commit)) => {
                self.committing = true;
                Err(Need::Commit(Box::new(commit)).into())
            }
            Ok(None) if self.context.has_kept_commit() => {
                self.committing = true;
                self.send_kept()
            }
            Ok(None) => {
                self.committing = false;
                self.end_block();
                Ok(End::Committed)
            }
            Err(fail) => {
                // An error here ends the transaction, as a refused commit does.
                if matches!(fail, Fail::Error(_)) {
                    self.roll_back();
                }
                Err(fail)
            }
        }
    }

    /// Sends a commit that can be checked again after a conflict.
    fn send_kept(&mut self) -> Result<End> {
        if self.outcome.take_if(|outcome| *outcome == Outcome::Conflict).is_some() {
            self.context.note_refusal();
        }
        if self.outcome.is_none() {
            self.outcome = match self.context.send_kept(self.is_in_explicit_block()) {
                Ok(Some(need)) => {
                    if matches!(need, Need::Stage(_)) {
                        self.context.temp_space.progress.begin(Some(Phase::Staging));
                    }
                    return Err(need.into());
                }
                Ok(None) => Some(Outcome::Conflict),
                Err(Fail::Error(error)) => Some(Outcome::Refused(error)),
                Err(pause) => return Err(pause),
            };
        }
        self.end_commit()
    }

    /// `None` if there is nothing to send, or if the context keeps the commit.
    fn prepare_commit(&mut self) -> Result<Option<Commit>> {
        if !self.committing {
            self.detach_portals()?;
            if !self.context.transaction.deferred.is_empty() {
                self.attempt(Run::default(), StatementKind::Write, |session| {
                    check_deferred(&mut session.context)
                })?;
                self.context.end_attempts(true);
            }
            self.context.close_packs();
            self.add_prepared_record()?;
            self.context.check_locks_of_replay()?;
            self.context.locker().check_guard()?;
            self.context.prepare_listens()?;
            self.context.locker().commit_table_locks()?;
            let is_lone = |one: &Block| !one.explicit && one.statements == 1;
            let database = self.database_number();
            self.context.locker().prepare_marks(database, self.block.as_ref().is_none_or(is_lone));
            if self.keeps_commit() {
                let (bulk, frees_space) = (self.context.take_bulk(), self.context.frees_space());
                if let Some(commit) = self.take_commit(bulk.is_some()) {
                    self.context.keep_commit(bulk, commit, frees_space);
                }
                return self.context.check_writes_of_replay().map(|()| None);
            }
            self.context.commit_dependencies();
            let bulk = self.context.take_bulk();
            // From here on, nothing may take the transaction back to a savepoint.
            self.committing = self.context.is_sealed();
            if let Some(bulk) = bulk {
                if self.is_in_explicit_block() {
                    self.context.note_sent_bulk(&bulk);
                }
                self.context.temp_space.progress.begin(Some(Phase::Staging));
                return Err(Need::Stage(Box::new(bulk)).into());
            }
        }
        crate::ddl::register_copy(&mut self.context)?;
        self.context.commit_catalog()?;
        let commit = self.take_commit(self.context.transaction.is_staged);
        if self.is_in_explicit_block() {
            self.context.note_sent_commit(commit.as_ref());
            self.context.check_writes_of_replay()?;
        }
        Ok(commit)
    }

    fn is_in_explicit_block(&self) -> bool {
        self.block.as_ref().is_some_and(|block| block.explicit)
    }

    /// A lone statement can run again instead, which saves the copy.
    fn keeps_commit(&self) -> bool {
        let can_run_again =
            |one: &Block| !one.explicit && one.statements == 1 && !one.has_copied_in;
        (!self.block.as_ref().is_none_or(can_run_again) || self.context.has_rechecks())
            && self.context.may_recheck()
    }

    fn take_commit(&mut self, has_bulk: bool) -> Option<Commit> {
        if !self.context.has_writes() {
            return None;
        }
        let commit = self.context.take_transaction()?.commit();
        let mut commit = self.context.temporary_rows.take_from(commit);
        if commit.writes.is_empty() && !has_bulk {
            // The host does not learn that temporary tables were changed.
            self.context.statements.forbid_retry();
            self.context.keep_catalog();
            return None;
        }
        self.context.locks.add_marks_to(&mut commit);
        Some(commit)
    }

    fn end_commit(&mut self) -> Result<End> {
        self.committing = false;
        self.context.feeds.on_outcome(matches!(self.outcome, Some(Outcome::Conflict)));
        match self.outcome.take().unwrap_or(Outcome::Unknown) {
            Outcome::Committed(at) => {
                self.context.locks.note_commit(at);
                self.context.end_replay();
                self.context.keep_catalog();
                self.end_block();
                Ok(End::Committed)
            }
            other => {
                self.context.limit_replay(self.is_in_explicit_block());
                if other == Outcome::Conflict && self.is_in_explicit_block() {
                    self.context.keep_for_replay();
                }
                self.outcome = Some(other.clone());
                self.roll_back();
                match other {
                    Outcome::Refused(error) => Err(Fail::Error(error)),
                    Outcome::Unknown => {
                        let message = "it is unknown whether the transaction was committed";
                        refuse(state::COMPLETION_UNKNOWN, message)
                    }
                    _ => Ok(End::Conflict),
                }
            }
        }
    }
}
