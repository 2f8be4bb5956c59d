//! Key locks: a row's second lock, which keeps it from losing its key.
//!
//! FOR UPDATE, DELETE and a change of a unique column take it exclusively. FOR KEY SHARE and the
//! check of a foreign key share it. So changes of other columns and new references pass each other.

use bytes::Bytes;
use sql_rows::LockMark;
use sql_transactions::{LockMode, LockName};

use super::{Claim, LockManager, Locker};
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

enum KeyLock {
    Taken,
    /// The run goes on as if it had the lock, or has had it before.
    Assumed,
    Refused,
}

impl Locker<'_> {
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
        let was_held = self.held.contains(&key);
        match self.take_key(row, &key, strength, waits)? {
            KeyLock::Refused => return Ok(false),
            KeyLock::Assumed => return Ok(true),
            KeyLock::Taken => {}
        }
        if self.knows_pledges() && !self.pass_pledges_of_keys(table, row, strength, waits)? {
            return Ok(false);
        }
        let renews = !was_held && self.is_read_committed();
        if let Some(witness) = witness_key(table, row).filter(|_| renews)
            && self.has_write_conflict(&witness)?
        {
            self.renew_snapshot();
            self.sequences.note_wait();
            return Err(Need::Snapshot.into());
        }
        if strength == Strength::Shared && renews && table.witness.is_none() {
            self.look_again_if_changed(row)?;
        }
        Ok(true)
    }

    /// The check of a foreign key leaves no lock mark, but depends on the row's witness.
    fn pass_pledges_of_keys(
        &mut self,
        table: &Relation,
        row: &Bytes,
        strength: Strength,
        waits: bool,
    ) -> Result<bool> {
        let (of_keys, of_witness) = match strength {
            Strength::Shared => (LockMark::KeysShared, LockMark::RowShared),
            Strength::Exclusive => (LockMark::KeysExclusive, LockMark::RowExclusive),
        };
        if !self.pass_pledges(row, of_keys, waits)? {
            return Ok(false);
        }
        witness_key(table, row).map_or(Ok(true), |key| self.pass_pledges(&key, of_witness, waits))
    }

    /// Locks the key of a row that the statement has just locked, and will delete.
    pub(super) fn lock_key_of_locked(&mut self, row: &Bytes) -> Result<()> {
        if !temporary::is_key(row)
            && self.locks_single_rows()
            && self.is_single(row, RowLock::Update)
        {
            self.take_key(row, &LockName::KeysOf(row).key(), Strength::Exclusive, true)?;
        }
        Ok(())
    }

    fn take_key(
        &mut self,
        row: &Bytes,
        key: &Bytes,
        strength: Strength,
        waits: bool,
    ) -> Result<KeyLock> {
        let was_exclusive = self.holds(key, Strength::Exclusive);
        let is_assumed = match strength {
            Strength::Shared => {
                self.held.contains(key) || (waits && self.assume(key, LockMode::Shared)?)
            }
            Strength::Exclusive => waits && self.assume(row, LockMode::WithKeys)?,
        };
        if is_assumed {
            return Ok(KeyLock::Assumed);
        }
        if !self.lock_here(key, strength, false)? {
            // Those who share the key may go on to change the row.
            if self.unwinds() || (!waits && self.can_restart()) {
                self.free_if_new([row]);
            }
            if !waits {
                return Ok(KeyLock::Refused);
            }
            self.lock_here(key, strength, true)?;
            self.restart_if_plain(key)?;
        }
        if strength == Strength::Exclusive {
            if self.claim_of(row) == Claim::Ours {
                self.hold(row);
            }
            self.statement.staleness.lacks_children |= !was_exclusive && self.has_later_holder(key);
        }
        Ok(KeyLock::Taken)
    }

    /// Whether a holder of these keys may have committed after the statement's snapshot.
    pub(super) fn has_later_holder(&self, keys: &Bytes) -> bool {
        self.table.last_conflicting_commit(keys, Strength::Exclusive) > self.transaction.seen()
    }

    /// For a key that a lock of the transaction protects by now.
    pub(crate) fn look_again_if_changed(&mut self, key: &Bytes) -> Result<()> {
        let is_changed = !temporary::is_key(key) && self.has_write_conflict(key)?;
        self.statement.staleness.matters |= is_changed;
        Ok(())
    }

    /// Must follow each run that can be undone. Returns whether it needs a newer snapshot.
    pub(super) fn renew_if_stale(&mut self) -> bool {
        let Staleness { matters, renewals, .. } = self.statement.staleness;
        let renews = matters && renewals < RENEWALS && self.transaction.may_recheck(self.locks);
        if renews {
            self.statement.staleness = Staleness { renewals: renewals + 1, ..Staleness::default() };
            self.renew_snapshot();
            self.sequences.note_wait();
        }
        renews
    }
}

impl LockManager {
    /// The statement searches for rows that refer to those which it has locked.
    pub(crate) fn look_for_children(&mut self) {
        let staleness = &mut self.statement.staleness;
        staleness.matters |= staleness.lacks_children;
    }
}
