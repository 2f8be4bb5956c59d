//! New keys: the locks of unique values that rows are about to get.
//!
//! The first ones are locked singly, and further ones as lists. They never become a range, which
//! would block unrelated inserts. So a bulk load goes without locks in the end, and its commit
//! finds the duplicates (`dependencies::duplicates`).
//!
//! A run with effects would pay a round trip to the leader for each row. So it defers these locks
//! until its next other lock or its end, and restarts only if others have written one of the keys.

use bytes::Bytes;
use sql_transactions::{LockMode, LockName, WaitPolicy};

use super::Locker;
use super::row_sets::{FEW_LOCKS, SINGLE_LOCKS_MAX, many};
use super::rows::Purpose;
use crate::catalog::temporary;
use crate::limits::{DEFERRED_KEYS, LOCKED_ROWS};
use crate::outcome::Result;
use crate::plan::RowLock;

/// New keys are listed until their transaction lists so many rows.
const LISTED_MAX: usize = 100_000;

impl Locker<'_> {
    /// Locks a unique value or a gap that a row is about to get.
    pub(crate) fn lock_new_key(&mut self, key: &Bytes) -> Result<()> {
        if temporary::is_key(key) {
            return Ok(());
        }
        let may_list = self.has_row_sets()
            && self.can_restart()
            && self.statement.assumed.are_allowed
            && matches!(LockName::of(key), LockName::Row(_));
        let listed = self.listed_rows().filter(|listed| may_list && *listed < LISTED_MAX);
        let first = if listed.is_some() { many() } else { LOCKED_ROWS };
        let most = (self.statement.sets.new_keys_before + FEW_LOCKS.min(first))
            .clamp(first, SINGLE_LOCKS_MAX / 2);
        if self.row_sets.new_keys < most && self.locks_single_rows() {
            self.row_sets.new_keys += 1;
            return if self.defers(key) { self.defer(key) } else { self.lock_single_key(key) };
        }
        if self.is_in_set(key, RowLock::NoKeyUpdate) {
            return Ok(());
        }
        self.stop_guess()?;
        let Some(listed) = listed else {
            return if self.has_row_sets() { self.transaction.note_unlocked_key() } else { Ok(()) };
        };
        self.transaction.note_listed_key()?;
        let is_complete = self.gather(key, RowLock::NoKeyUpdate);
        // A request to the leader has the statement restart, which must not wait for its end.
        if (is_complete && !self.lacks_claim(key, LockMode::Exclusive)) || listed + 1 == LISTED_MAX
        {
            self.lock_gathered_early()?;
        }
        Ok(())
    }

    fn defers(&self, key: &Bytes) -> bool {
        self.has_effects()
            && self.statement.assumed.are_allowed
            && matches!(LockName::of(key), LockName::Row(_))
            && (self.has_assumed_rows() || self.lacks_claim(key, LockMode::Exclusive))
    }

    fn defer(&mut self, key: &Bytes) -> Result<()> {
        self.refuse_if_reader()?;
        self.statement.assumed.deferred.push(key.clone());
        if self.statement.assumed.count() < DEFERRED_KEYS {
            Ok(())
        } else {
            self.lock_deferred_keys()
        }
    }

    pub(super) fn lock_deferred_keys(&mut self) -> Result<()> {
        let keys = std::mem::take(&mut self.statement.assumed.deferred);
        self.claim_all(&keys, LockMode::Exclusive, WaitPolicy::Waits, usize::MAX)?;
        keys.iter().try_for_each(|key| self.lock_single_key(key))
    }

    fn lock_single_key(&mut self, key: &Bytes) -> Result<()> {
        // The transaction has deleted such a row, or has come to the key in an earlier run.
        let was_held = self.held.contains(key);
        self.lock_single_row(key, LockMode::Exclusive, Purpose::Write)?;
        if !was_held {
            self.locks.held.note_free(key, self.transaction.seen());
        }
        Ok(())
    }
}
