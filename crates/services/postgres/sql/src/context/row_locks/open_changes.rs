//! Open changes: a statement that meets a row with its unique value waits until that row's fate is
//! known, from feature level 7.
//!
//! As in PostgreSQL, it waits for a transaction that has updated or deleted the row, but not for
//! one that has only locked it. It takes no lock, so it blocks no writer and adds no deadlock.

use bytes::Bytes;
use mutants::{Bug, planted};
use sql_transactions::LockMode;
use sql_types::error::state;

use crate::catalog::temporary;
use crate::context::{Context, Isolation};
use crate::locks::Attempt;
use crate::outcome::{Result, refuse};

impl Context {
    /// Whether [`Context::await_change`] waits. Otherwise all that a writer can do is to lock.
    pub(crate) fn awaits_changes(&self) -> bool {
        self.has_row_sets() && !planted(Bug::OpenChangeIgnored)
    }

    /// Waits until no other transaction has an open change of a row that the statement has found.
    pub(crate) fn await_change(&mut self, row: &Bytes) -> Result<()> {
        if !self.awaits_changes() || temporary::is_key(row) || self.transaction()?.writes(row) {
            return Ok(());
        }
        if self.assume(row, LockMode::WaitOnly)? {
            return Ok(());
        }
        // Otherwise the leader has answered, also for this node.
        if !self.locks.needs_leader(self.owner, row, LockMode::WaitOnly) {
            match self.locks.await_change(self.owner, row) {
                Attempt::Taken => {}
                Attempt::Held => return Err(self.wait_for(row)),
                Attempt::Deadlock => return refuse(state::DEADLOCK_DETECTED, "deadlock detected"),
            }
        }
        if self.transaction.isolation == Isolation::ReadCommitted {
            return self.look_again_if_changed(row);
        }
        if self.has_write_conflict(row)? { Err(self.write_conflict(row)) } else { Ok(()) }
    }
}
