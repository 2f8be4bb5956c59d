//! Commit: the last checks of a transaction, and its way to the host.

use sql_types::error::state;

use super::Session;
use super::transaction_block::End;
use crate::outcome::{Fail, Result, refuse};
use crate::step::{Need, Outcome};

impl Session {
    /// Answers [`Need::Stage`]. An error is the outcome of the whole transaction.
    pub fn provide_staged(&mut self, staged: Result<(), Outcome>) {
        self.outcome = staged.err();
    }

    /// Sends the transaction. Returns early until its outcome is known.
    pub(super) fn commit(&mut self) -> Result<End> {
        if !self.committing {
            let detached = self.detach_portals();
            let checked = detached
                .and_then(|()| crate::write::check_deferred(&mut self.context))
                .and_then(|()| self.context.check_guard())
                .and_then(|()| self.context.prepare_listens())
                .and_then(|()| self.context.commit_table_locks())
                .and_then(|()| self.context.commit_catalog());
            if let Err(fail) = checked {
                // An error here ends the transaction, as a refused commit does.
                if matches!(fail, Fail::Error(_)) {
                    self.roll_back();
                }
                return Err(fail);
            }
            self.context.commit_references();
            let transaction = match self.context.has_writes() {
                true => self.context.take_transaction(),
                false => None,
            };
            let Some(transaction) = transaction else {
                self.end_block();
                return Ok(End::Committed);
            };
            let Some(commit) = self.context.temporary_rows.take_from(transaction.commit()) else {
                self.context.keep_catalog();
                self.end_block();
                return Ok(End::Committed);
            };
            self.committing = true;
            return Err(Need::Commit(Box::new(commit)).into());
        }
        self.committing = false;
        match self.outcome.take().unwrap_or(Outcome::Unknown) {
            Outcome::Committed(_) => {
                self.context.keep_catalog();
                self.end_block();
                Ok(End::Committed)
            }
            other => {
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
