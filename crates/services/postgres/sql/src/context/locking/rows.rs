//! Row locks: a statement locks a row before it writes it, and restarts if the row has changed.
//!
//! A session holds each of its locks in the table of its node. It has the leader's consent first,
//! unless the lock is delegated to the node (`assumed`, `claims`).

use bytes::Bytes;
use sql_rows::LockMark;
use sql_transactions::{LockMode, WaitPolicy, WantedLock};
use sql_types::error::{Error, state};

use super::row_sets::SINGLE_LOCKS_MAX;
use super::{Claim, Locker};
use crate::catalog::temporary;
use crate::limits::LOCKED_ROWS;
use crate::locks::{Attempt, GrantTime, Strength};
use crate::outcome::{Fail, Result};
use crate::settings::Isolation;
use crate::step::Need;

/// Why a row is locked.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Write,
    Select { waits: bool },
}

impl Purpose {
    fn waits(self) -> bool {
        self != Purpose::Select { waits: false }
    }
}

impl Locker<'_> {
    /// Locks a row that the statement reads. Returns false if `waits` is false and others hold it.
    pub(crate) fn lock(&mut self, key: &Bytes, strength: Strength, waits: bool) -> Result<bool> {
        self.lock_row(key, strength.into(), Purpose::Select { waits })
    }

    /// Keeps away those who lock a row exclusively. At READ COMMITTED the statement restarts if
    /// the row has changed; otherwise the caller's checks at commit decide.
    pub(crate) fn share_row(&mut self, key: &Bytes) -> Result<()> {
        match self.transaction.isolation {
            Isolation::ReadCommitted => self.lock(key, Strength::Shared, true).map(drop),
            _ => self.lock_here(key, Strength::Shared, true).map(drop),
        }
    }

    /// Locks all rows that a statement writes. Below feature level 7, very many get no locks.
    pub(super) fn lock_all(&mut self, keys: &[Bytes], mode: LockMode) -> Result<()> {
        if self.held.len() + keys.len() > LOCKED_ROWS && !self.has_row_sets() {
            return Ok(());
        }
        let (claims_ahead, mut rest) = (self.has_effects() && self.has_room_for(keys.len()), keys);
        while !rest.is_empty() {
            let count = if claims_ahead { self.claim_ahead(rest, mode)? } else { rest.len() };
            for key in rest.split_off(..count).unwrap_or_default() {
                if let Err(fail) = self.lock_row(key, mode, Purpose::Write) {
                    if !self.statement.write_conflicts.is_empty() {
                        self.statement.write_conflicts = keys.to_vec();
                    }
                    return Err(fail);
                }
            }
        }
        self.claim_assumed_rows_early()
    }

    /// Asks the leader for the first of these rows at once. Returns how many that covers.
    fn claim_ahead(&mut self, keys: &[Bytes], mode: LockMode) -> Result<usize> {
        let count = self.claimable_in_order(keys, mode);
        let lacking = keys[..count].iter().filter(|key| self.lacks_claim(key, mode));
        let lacking = lacking.filter(|key| !self.is_in_set(key, mode.into()));
        let lacking: Vec<Bytes> = lacking.cloned().collect();
        self.claim_all(&lacking, mode, WaitPolicy::Waits, usize::MAX).map(|()| count)
    }

    fn lock_row(&mut self, key: &Bytes, mode: LockMode, purpose: Purpose) -> Result<bool> {
        let is_in_set = self.lock_in_set(key, mode.into(), purpose.waits())?;
        Ok(is_in_set || self.lock_single_row(key, mode, purpose)?)
    }

    /// The leader is asked in this mode. At this node, the keys of the row are locked later.
    pub(super) fn lock_single_row(
        &mut self,
        key: &Bytes,
        mode: LockMode,
        purpose: Purpose,
    ) -> Result<bool> {
        if temporary::is_key(key) {
            return Ok(true);
        }
        self.refuse_if_reader()?;
        let waits = purpose.waits();
        if waits && self.assume(key, mode)? {
            return Ok(true);
        }
        let strength = if mode.is_exclusive() { Strength::Exclusive } else { Strength::Shared };
        // Taking an exclusive lock again would say that the row is changed.
        let only_selects = purpose != Purpose::Write && strength == Strength::Exclusive;
        if only_selects && self.holds(key, strength) {
            self.hold(key);
        } else {
            if !self.lock_here(key, strength, waits)? {
                return Ok(false);
            }
            if only_selects {
                self.table.note_unchanged(key);
            }
        }
        // This node may not have applied the change that the leader has seen.
        self.claimed(key)?;
        let lock = if mode.is_exclusive() { LockMark::RowExclusive } else { LockMark::RowShared };
        match self.has_pledge_or_change(key, lock, waits)? {
            Some(true) => Err(self.write_conflict(key)),
            Some(false) => Ok(true),
            None => {
                if self.can_restart() {
                    self.free_if_new([key]);
                }
                Ok(false)
            }
        }
    }

    /// Takes a lock of this node, and asks the leader first if it has to. Returns false if `waits`
    /// is false and others hold it.
    pub(super) fn lock_here(
        &mut self,
        key: &Bytes,
        strength: Strength,
        waits: bool,
    ) -> Result<bool> {
        self.stop_guess()?;
        self.claim_assumed_rows()?;
        if !self.acquire(key, waits, |locker| locker.attempt(key, strength, waits))? {
            return Ok(false);
        }
        let (last_holder, seen) =
            (self.table.last_conflicting_commit(key, strength), self.transaction.newest_seen());
        let since = GrantTime::At(last_holder.max(seen)).max(self.claims.granted(key));
        if self.hold_with(key, Some(strength), since) && last_holder > seen {
            self.note_later_holder();
        }
        Ok(true)
    }

    fn attempt(&mut self, key: &Bytes, strength: Strength, waits: bool) -> Result<Attempt> {
        loop {
            if let Some(attempt) = self.table.lock_if_delegated(self.owner, key, strength, waits) {
                return Ok(attempt);
            }
            if self.may_lock_here(key, strength.into()) {
                return Ok(self.table.lock(self.owner, key, strength, waits));
            }
            if !waits && self.claim_of(key) == Claim::Others {
                return Ok(Attempt::Held);
            }
            self.raise_lock_failure()?;
            let locks = vec![WantedLock { key: key.clone(), mode: strength.into() }];
            let wait_policy = if waits { WaitPolicy::Waits } else { WaitPolicy::Refuses };
            self.ask_leader(self.request(locks, wait_policy))?;
        }
    }

    /// Whether the row with this key was written since the transaction got its snapshot.
    pub(super) fn has_write_conflict(&mut self, key: &Bytes) -> Result<bool> {
        let transaction = self.transaction.current()?;
        transaction.check_thread(key)?;
        let seen = transaction.timestamp();
        Ok(self.is_written_after(key, seen))
    }

    /// Has the statement restart, because a row that it locks was changed since it was read.
    pub(super) fn write_conflict(&mut self, key: &Bytes) -> Fail {
        self.statement.write_conflicts.push(key.clone());
        if self.is_read_committed() {
            self.renew_snapshot();
            self.sequences.note_wait();
            return Need::Snapshot.into();
        }
        let message = "could not serialize access due to concurrent update";
        Error::new(state::SERIALIZATION_FAILURE, message).into()
    }

    /// Beyond that, sets, reservations and the check at commit keep others away.
    pub(crate) fn locks_single_rows(&self) -> bool {
        let held = self.held.len();
        // The last rows may still need the locks of their keys.
        held < LOCKED_ROWS || (held < SINGLE_LOCKS_MAX + LOCKED_ROWS && self.has_row_sets())
    }
}
