//! Commit: the last checks of a transaction, and its way to the host.
//!
//! A large transaction takes two steps. Its bulk is staged first, which may take minutes. Only then
//! does it look at the catalog again, so it relies on the catalog's root for a moment only.

use sql_rows::Commit;
use sql_transactions::Phase;
use sql_types::error::state;

use super::Session;
use super::transaction_block::End;
use crate::context::Run;
use crate::outcome::{Fail, Result, refuse};
use crate::step::{Need, Outcome};
use crate::write::check_deferred;

impl Session {
    /// Answers [`Need::Stage`]. An error is the outcome of the whole transaction.
    pub fn provide_staged(&mut self, staged: Result<(), Outcome>) {
        self.context.transaction.is_staged = staged.is_ok();
        self.outcome = staged.err();
    }

    /// Whether the last [`Need::Commit`] is the rest of a transaction whose bulk is staged.
    pub fn commits_stage(&self) -> bool {
        self.context.transaction.is_staged && !self.is_on_errand()
    }

    /// Describes what the last [`Need::Commit`] drops or empties.
    pub fn destructive_operations(&self) -> &[String] {
        if self.is_on_errand() { &[] } else { &self.context.transaction.destructive }
    }

    /// What the host must do once the last [`Need::Commit`] is committed.
    pub fn account_changes(&self) -> &[crate::AccountChange] {
        if self.is_on_errand() { &[] } else { &self.context.transaction.account_changes }
    }

    /// Sends the transaction. Returns early until its outcome is known.
    pub(super) fn commit(&mut self) -> Result<End> {
        if self.committing && (self.outcome.is_some() || !self.context.is_sealed()) {
            return self.end_commit();
        }
        match self.prepare_commit() {
            Ok(Some(commit)) => {
                self.committing = true;
                Err(Need::Commit(Box::new(commit)).into())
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

    /// `None` if there is nothing to send.
    fn prepare_commit(&mut self) -> Result<Option<Commit>> {
        if !self.committing {
            self.detach_portals()?;
            if !self.context.transaction.deferred.is_empty() {
                self.attempt(Run::default(), |session| check_deferred(&mut session.context))?;
                self.context.end_attempts(true);
            }
            self.context.check_guard()?;
            self.context.prepare_listens()?;
            self.context.commit_table_locks()?;
            self.context.commit_references();
            let bulk = self.context.take_bulk();
            // From here on, nothing may take the transaction back to a savepoint.
            self.committing = self.context.is_sealed();
            if let Some(bulk) = bulk {
                self.context.temp_space.progress.begin(Some(Phase::Staging));
                return Err(Need::Stage(Box::new(bulk)).into());
            }
        }
        self.context.commit_catalog()?;
        if !self.context.has_writes() {
            return Ok(None);
        }
        let Some(transaction) = self.context.take_transaction() else { return Ok(None) };
        let commit = self.context.temporary_rows.take_from(transaction.commit());
        if commit.writes.is_empty() && !self.context.transaction.is_staged {
            self.context.keep_catalog();
            return Ok(None);
        }
        Ok(Some(commit))
    }

    fn end_commit(&mut self) -> Result<End> {
        self.committing = false;
        self.context.feeds.on_outcome(matches!(self.outcome, Some(Outcome::Conflict)));
        match self.outcome.take().unwrap_or(Outcome::Unknown) {
            Outcome::Committed(_) => {
                self.context.keep_catalog();
                self.end_block();
                Ok(End::Committed)
            }
            other => {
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
