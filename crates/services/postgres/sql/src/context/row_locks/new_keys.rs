//! New keys: the locks of unique values that rows are about to get.
//!
//! The first ones are locked singly, and further ones as lists. They never become a range, which
//! would block unrelated inserts. So a bulk load goes without locks in the end, and its commit
//! finds the duplicates (`dependencies::duplicates`).

use bytes::Bytes;
use sql_transactions::{LockMode, LockName};

use super::Purpose;
use super::row_sets::{FEW_LOCKS, SINGLE_LOCKS_MAX, many};
use crate::catalog::temporary;
use crate::context::Context;
use crate::limits::LOCKED_ROWS;
use crate::outcome::Result;
use crate::plan::RowLock;

/// New keys are listed until their transaction lists so many rows.
const LISTED_MAX: usize = 100_000;

impl Context {
    /// Locks a unique value or a gap that a row is about to get.
    pub(crate) fn lock_new_key(&mut self, key: &Bytes) -> Result<()> {
        let sets = &self.transaction.row_sets;
        if temporary::is_key(key) {
            return Ok(());
        }
        let may_list = self.has_row_sets()
            && self.can_unwind()
            && self.statement.assumed.are_allowed
            && matches!(LockName::of(key), LockName::Row(_));
        let listed = sets.listed_rows().filter(|listed| may_list && *listed < LISTED_MAX);
        let first = if listed.is_some() { many() } else { LOCKED_ROWS };
        let most =
            (sets.new_keys_before() + FEW_LOCKS.min(first)).clamp(first, SINGLE_LOCKS_MAX / 2);
        let varies =
            self.statement.assumed.asks_in_vain() && self.lacks_claim(key, LockMode::Exclusive);
        if sets.new_keys < most && !varies && self.locks_single_rows() {
            self.transaction.row_sets.new_keys += 1;
            return self.lock_single_key(key);
        }
        if sets.has(key, RowLock::NoKeyUpdate) {
            return Ok(());
        }
        self.stop_guess()?;
        let Some(listed) = listed.filter(|_| !varies) else { return self.note_unlocked_key() };
        self.note_listed_key()?;
        let is_complete = self.transaction.row_sets.gather(key, RowLock::NoKeyUpdate);
        // A request to the leader has the statement restart, which must not wait for its end.
        if (is_complete && !self.lacks_claim(key, LockMode::Exclusive)) || listed + 1 == LISTED_MAX
        {
            self.lock_gathered_early()?;
        }
        Ok(())
    }

    fn lock_single_key(&mut self, key: &Bytes) -> Result<()> {
        // The transaction has deleted such a row, or has come to the key in an earlier run.
        let was_held = self.transaction.held.contains_key(key);
        self.lock_single_row(key, LockMode::Exclusive, Purpose::Write)?;
        let seen = self.seen();
        if let Some(held) = self.transaction.held.get_mut(key).filter(|_| !was_held) {
            held.free_at = Some(seen);
        }
        Ok(())
    }
}
