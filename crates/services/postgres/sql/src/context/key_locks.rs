//! Key locks: a row's second lock, which keeps it from losing its key.
//!
//! FOR UPDATE, DELETE and a change of a unique column take it exclusively. FOR KEY SHARE and the
//! check of a foreign key share it. So changes of other columns and new references pass each other.

use bytes::Bytes;
use sql_rows::Timestamp;
use sql_transactions::{LockMode, LockName};

use super::{Claim, Context, Isolation};
use crate::catalog::Relation;
use crate::catalog::temporary;
use crate::locks::Strength;
use crate::outcome::Result;
use crate::plan::RowLock;
use crate::step::Need;
use crate::write::witness_key;

/// How often a statement restarts because its snapshot is older than its key locks.
const RENEWALS: u32 = 8;

/// What the running statement's snapshot may lack, because it was taken before a lock.
#[derive(Default)]
pub(super) struct Staleness {
    /// Rows that refer to a locked row.
    pub(super) lacks_children: bool,
    /// The run depends on it, and is undone at its end. The next one has all these locks.
    pub(super) matters: bool,
    renewals: u32,
}

impl Context {
    /// Locks the key of a row, or returns false if `waits` is false and others hold it.
    pub(crate) fn lock_key(
        &mut self,
        table: &Relation,
        row: &Bytes,
        strength: Strength,
        waits: bool,
    ) -> Result<bool> {
        let mode = if strength == Strength::Shared { RowLock::KeyShare } else { RowLock::Update };
        if temporary::is_key(row)
            || self.lock_in_set(row, mode, waits)?
            || !self.locks_single_rows()
        {
            return Ok(true);
        }
        let key = LockName::KeysOf(row).key();
        let was_held = self.transaction.held.contains_key(&key);
        let was_exclusive = self.holds(&key, Strength::Exclusive);
        let is_assumed = match strength {
            Strength::Shared => was_held || (waits && self.assume(&key, LockMode::Shared)?),
            Strength::Exclusive => waits && self.assume(row, LockMode::WithKeys)?,
        };
        if is_assumed {
            if was_held {
                self.hold(&key);
            }
            return Ok(true);
        }
        if !self.lock_here(&key, strength, false)? {
            if waits {
                self.check_lock_timeout(&key)?;
            }
            // Those who share the key may go on to change the row.
            self.free_new_locks(|held| held == row);
            if !waits {
                return Ok(false);
            }
            self.lock_here(&key, strength, true)?;
            return Err(self.wait_for(&key));
        }
        if strength == Strength::Exclusive && self.claim_of(row) == Claim::Ours {
            self.hold(row);
        }
        let renews = !was_held && self.transaction.isolation == Isolation::ReadCommitted;
        if let Some(witness) = witness_key(table, row).filter(|_| renews)
            && self.has_write_conflict(&witness)?
        {
            self.renew_snapshot();
            return Err(Need::Snapshot.into());
        }
        match strength {
            Strength::Shared if renews && table.witness.is_none() => {
                self.look_again_if_changed(row)?
            }
            Strength::Exclusive
                if !was_exclusive && self.locks.is_referred_after(&key, self.seen()) =>
            {
                self.shared_locks.staleness.lacks_children = true;
            }
            _ => {}
        }
        Ok(true)
    }

    /// For a key that a lock of the transaction protects by now.
    pub(crate) fn look_again_if_changed(&mut self, key: &Bytes) -> Result<()> {
        self.shared_locks.staleness.matters |=
            !temporary::is_key(key) && self.has_write_conflict(key)?;
        Ok(())
    }

    /// The statement searches for rows that refer to those which it has locked.
    pub(crate) fn look_for_children(&mut self) {
        let staleness = &mut self.shared_locks.staleness;
        staleness.matters |= staleness.lacks_children;
    }

    /// Must follow each run that can be undone. Returns whether it needs a newer snapshot.
    pub(super) fn renew_if_stale(&mut self) -> bool {
        let Staleness { matters, renewals, .. } = self.shared_locks.staleness;
        let renews = matters && renewals < RENEWALS && self.may_recheck();
        if renews {
            self.shared_locks.staleness =
                Staleness { renewals: renewals + 1, ..Staleness::default() };
            self.renew_snapshot();
        }
        renews
    }

    /// Must come before a committed transaction frees its locks.
    pub(crate) fn note_committed_references(&self, at: Timestamp) {
        for lock in self.transaction.held.keys() {
            if matches!(LockName::of(lock), LockName::KeysOf(_) | LockName::Rows(_))
                && !self.holds(lock, Strength::Exclusive)
            {
                self.locks.note_reference(lock, at);
            }
        }
    }
}
