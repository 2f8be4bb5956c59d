//! Session Locks: advisory locks that outlast a transaction, until the session frees them.
//!
//! A statement or transaction that runs again asks for the same locks again. It finds them counted
//! as they were before its first run, but the session has them all the time.

use bytes::Bytes;
use sql_transactions::is_advisory;
use sql_types::error::state;

use super::Context;
use super::postponed_advisory_locks::Grant;
use crate::catalog::temporary;
use crate::locks::{Attempt, Strength};
use crate::outcome::{Result, refuse};

/// The client releases each mode of a key by a function of its own.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct CountedLock {
    key: Bytes,
    strength: Strength,
}

#[derive(Default)]
pub(super) struct SessionLocks {
    /// As the client counts them: a lock that it took twice is there twice.
    held: Vec<CountedLock>,
    at_statement: Vec<CountedLock>,
    at_transaction: Vec<CountedLock>,
    /// Taken by earlier runs, and not asked for again yet.
    kept: Vec<Bytes>,
    /// What the client knows of, while its transaction runs again.
    told: Option<Vec<CountedLock>>,
}

impl SessionLocks {
    pub(super) fn has(&self, key: &Bytes) -> bool {
        self.counts(key) || self.kept.contains(key)
    }

    fn counts(&self, key: &Bytes) -> bool {
        self.held.iter().any(|held| held.key == key)
    }

    pub(super) fn begin_statement(&mut self) {
        self.at_statement.clone_from(&self.held);
    }

    pub(super) fn begin_attempt(&mut self) {
        self.return_to(self.at_statement.clone());
    }

    fn return_to(&mut self, before: Vec<CountedLock>) {
        let mut known = before.clone();
        for lock in std::mem::replace(&mut self.held, before) {
            match known.iter().position(|before| *before == lock) {
                Some(place) => drop(known.swap_remove(place)),
                None => self.kept.push(lock.key),
            }
        }
    }
}

impl Context {
    pub(crate) fn begin_session_locks(&mut self) {
        let locks = &mut self.session_locks;
        locks.at_transaction.clone_from(&locks.held);
    }

    /// The transaction has failed, and is about to run again.
    pub(crate) fn replay_session_locks(&mut self) {
        let locks = &mut self.session_locks;
        locks.return_to(locks.at_transaction.clone());
    }

    /// As above. The client has been told of the locks, so they stay if the transaction cannot be
    /// retried.
    pub(crate) fn begin_retry(&mut self) {
        let held = self.session_locks.held.clone();
        self.session_locks.told.get_or_insert(held);
        self.replay_session_locks();
    }

    /// Whether the host runs a transaction again, whose answers the client has already.
    pub(crate) fn is_retrying(&self) -> bool {
        self.session_locks.told.is_some()
    }

    pub(crate) fn end_retry(&mut self, is_same: bool) {
        let told = self.session_locks.told.take();
        if let Some(told) = told.filter(|_| !is_same) {
            let held = std::mem::replace(&mut self.session_locks.held, told);
            self.session_locks.kept.extend(held.into_iter().map(|lock| lock.key));
        }
        self.end_session_locks();
    }

    /// The statement has ended. Frees what only its earlier runs have asked for.
    pub(crate) fn end_session_locks(&mut self) {
        if self.session_locks.told.is_none() && !self.session_locks.kept.is_empty() {
            let kept = std::mem::take(&mut self.session_locks.kept);
            self.free_unused(kept);
        }
    }

    fn free_unused(&mut self, mut keys: Vec<Bytes>) {
        keys.retain(|key| !self.session_locks.has(key) && !self.transaction.held.contains_key(key));
        if !keys.is_empty() {
            self.unlock(&keys);
        }
    }

    /// Takes an advisory lock. Those of a session stay until it frees them.
    pub(crate) fn lock_advisory(
        &mut self,
        key: &Bytes,
        strength: Strength,
        waits: bool,
        session: bool,
    ) -> Result<bool> {
        if temporary::is_key(key) {
            return Ok(true);
        }
        self.stop_guess()?;
        // The lock is taken for real, so the rows before it have to be.
        if !self.postpones() {
            self.claim_assumed_rows()?;
        }
        let counted = CountedLock { key: key.clone(), strength };
        let grant = is_advisory(key).then(|| self.claim_advisory(key, strength, waits));
        let is_new = match grant.transpose()? {
            Some(Grant::Assumed) => {
                self.assumed_session_locks().extend(session.then_some(counted));
                return Ok(true);
            }
            Some(Grant::Refused) => return Ok(false),
            Some(Grant::Given) => true,
            Some(Grant::GivenBeforeSnapshot) | None => false,
        };
        let was_held = self.transaction.held.contains_key(key) || self.session_locks.has(key);
        match self.locks.lock(self.owner, key, strength, waits) {
            Attempt::Taken => {
                self.statement.waiting.has_new_lock |= is_new && !was_held;
                self.shared_locks.adopt(key);
                if session {
                    let kept = &mut self.session_locks.kept;
                    if let Some(place) = kept.iter().position(|kept| kept == key) {
                        kept.swap_remove(place);
                    }
                    self.session_locks.held.push(counted);
                } else {
                    self.hold(key);
                }
                Ok(true)
            }
            Attempt::Held if waits => Err(self.wait_for(key)),
            Attempt::Held => Ok(false),
            Attempt::Deadlock => refuse(state::DEADLOCK_DETECTED, "deadlock detected"),
        }
    }

    /// Returns whether the session had it in this mode. A key keeps its strongest mode until the
    /// session has released all of them.
    pub(crate) fn unlock_advisory(&mut self, key: &Bytes, strength: Strength) -> bool {
        let counted = CountedLock { key: key.clone(), strength };
        let held = &mut self.session_locks.held;
        let Some(place) = held.iter().rposition(|held| *held == counted) else {
            let assumed = self.assumed_session_locks();
            let place = assumed.iter().rposition(|assumed| *assumed == counted);
            return place.map(|place| assumed.remove(place)).is_some();
        };
        held.remove(place);
        if !self.session_locks.counts(key) {
            self.statements.forbid_retry();
        }
        match self.may_be_undone() {
            true => self.session_locks.kept.push(key.clone()),
            false => self.free_unused(vec![key.clone()]),
        }
        true
    }

    /// As a statement does it, whose run may still be undone.
    pub(crate) fn unlock_all_advisory(&mut self) {
        if !self.session_locks.held.is_empty() {
            self.statements.forbid_retry();
        }
        if !self.may_be_undone() {
            return self.free_session_locks();
        }
        self.assumed_session_locks().clear();
        let locks = &mut self.session_locks;
        locks.kept.extend(locks.held.drain(..).map(|lock| lock.key));
    }

    fn may_be_undone(&self) -> bool {
        self.postpones() || self.has_assumed_rows() || self.is_guessing()
    }

    pub(crate) fn free_session_locks(&mut self) {
        let held = std::mem::take(&mut self.session_locks.held);
        self.free_unused(held.into_iter().map(|lock| lock.key).collect());
    }
}
