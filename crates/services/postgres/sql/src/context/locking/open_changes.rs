//! Open changes: a statement that meets a row with its unique value waits until that row's fate is
//! known, from feature level 7.
//!
//! As in PostgreSQL, it waits for a transaction that has updated or deleted the row, but not for
//! one that has only locked it. It takes no lock, so it blocks no writer and adds no deadlock.

use bytes::Bytes;
use mutants::{Bug, planted};
use sql_rows::LockMark;
use sql_transactions::LockMode;

use super::Locker;
use crate::catalog::temporary;
use crate::locks::Attempt;
use crate::outcome::Result;

impl Locker<'_> {
    /// Whether [`Self::await_change`] waits. Otherwise all that a writer can do is to lock.
    pub(crate) fn awaits_changes(&self) -> bool {
        self.has_row_sets() && !planted(Bug::OpenChangeIgnored)
    }

    /// Waits until no other transaction has an open change of a row that the statement has found.
    pub(crate) fn await_change(&mut self, row: &Bytes) -> Result<()> {
        if !self.awaits_changes()
            || temporary::is_key(row)
            || self.transaction.current()?.writes(row)
        {
            return Ok(());
        }
        // A wait at this node ends if the leader takes the delegation back.
        let attempt = |it: &mut Self| match it.assume(row, LockMode::WaitOnly)? {
            // The leader answers for this node too.
            false if !it.table.needs_leader(it.owner, row, LockMode::WaitOnly) => {
                Ok(it.table.await_change(it.owner, row))
            }
            _ => Ok(Attempt::Taken),
        };
        if self.assume(row, LockMode::WaitOnly)? {
            return Ok(());
        }
        self.acquire(row, true, attempt)?;
        self.pass_pledges(row, LockMark::RowShared, true)?;
        if self.is_read_committed() {
            return self.look_again_if_changed(row);
        }
        if self.has_write_conflict(row)? { Err(self.write_conflict(row)) } else { Ok(()) }
    }
}
