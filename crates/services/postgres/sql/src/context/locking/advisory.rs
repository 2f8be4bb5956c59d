//! Advisory locks. Those of a session outlast its transactions, until the session frees them.
//!
//! A statement or transaction that runs again asks for the same locks again. It finds them counted
//! as they were before its first run, but the session has them all the time.

use bytes::Bytes;

use super::{LockManager, Locker};
use crate::lazy::Lazy;
use crate::lazy::LazySet;
use crate::locks::Strength;
use crate::outcome::Result;

/// The client releases each mode of a key by a function of its own.
#[derive(Clone, PartialEq, Eq)]
struct CountedLock {
    key: Bytes,
    strength: Strength,
}

/// The locks of the session as the client counts them: one that it took twice is there twice.
#[derive(Clone, Default)]
pub(in crate::context) struct AdvisoryMark(Lazy<Vec<CountedLock>>);

#[derive(Default)]
pub(super) struct SessionLocks {
    held: AdvisoryMark,
    at_transaction: AdvisoryMark,
    /// Not counted any more. They are freed when the statement ends.
    kept: LazySet<Bytes>,
    /// What the client knows of, while its transaction runs again.
    told: Option<AdvisoryMark>,
}

impl SessionLocks {
    pub(super) fn has(&self, key: &Bytes) -> bool {
        self.counts(key) || self.kept.contains(key)
    }

    pub(super) fn counted(&self) -> impl Iterator<Item = &Bytes> {
        self.held.0.iter().map(|held| &held.key)
    }

    fn counts(&self, key: &Bytes) -> bool {
        self.held.0.iter().any(|held| held.key == key)
    }

    fn return_to(&mut self, before: AdvisoryMark) {
        let held = std::mem::replace(&mut self.held, before);
        if !held.0.is_same(&self.held.0) {
            self.kept.extend(held.0.iter().map(|lock| lock.key.clone()));
        }
    }
}

impl LockManager {
    pub(in crate::context) fn advisory_mark(&self) -> AdvisoryMark {
        self.advisory.held.clone()
    }

    /// A run is undone.
    pub(in crate::context) fn count_advisory_from(&mut self, mark: AdvisoryMark) {
        self.advisory.return_to(mark);
    }

    pub(crate) fn begin_transaction(&mut self) {
        self.advisory.at_transaction = self.advisory_mark();
    }

    /// The transaction has failed, and is about to run again.
    pub(crate) fn replay_session_locks(&mut self) {
        self.advisory.return_to(self.advisory.at_transaction.clone());
    }

    /// As above. The client has been told of the locks, so they stay if the transaction cannot be
    /// retried.
    pub(crate) fn begin_retry(&mut self) {
        let held = self.advisory_mark();
        self.advisory.told.get_or_insert(held);
        self.replay_session_locks();
    }

    /// Whether the host runs a transaction again, whose answers the client has already.
    pub(crate) fn is_retrying(&self) -> bool {
        self.advisory.told.is_some()
    }

    pub(crate) fn end_retry(&mut self, is_same: bool) {
        if let Some(told) = self.advisory.told.take().filter(|_| !is_same) {
            self.advisory.return_to(told);
        }
        self.end_session_locks();
    }

    /// The statement has ended. Frees what it has released, or only earlier runs have asked for.
    pub(crate) fn end_session_locks(&mut self) {
        if self.advisory.told.is_none() && !self.advisory.kept.is_empty() {
            let kept = std::mem::take(&mut *self.advisory.kept);
            self.free_uncounted(kept.into_iter().collect());
        }
    }

    pub(crate) fn free_session_locks(&mut self) {
        let held = std::mem::take(&mut self.advisory.held);
        self.free_uncounted(held.0.iter().map(|lock| lock.key.clone()).collect());
    }

    fn free_uncounted(&mut self, mut keys: Vec<Bytes>) {
        for key in keys.iter().filter(|_| self.advisory.told.is_none()) {
            self.advisory.kept.remove(key);
        }
        keys.retain(|key| !self.advisory.has(key) && !self.held.contains(key));
        if !keys.is_empty() {
            self.unlock(&keys);
        }
    }

    pub(crate) fn counts_session_locks(&self) -> bool {
        !self.advisory.held.0.is_empty()
    }

    pub(crate) fn counts_session_lock(&self, key: &Bytes) -> bool {
        self.advisory.counts(key)
    }
}

impl Locker<'_> {
    /// Takes an advisory lock. Those of a session stay until it frees them.
    pub(crate) fn lock_advisory(
        &mut self,
        key: &Bytes,
        strength: Strength,
        waits: bool,
        is_of_session: bool,
    ) -> Result<bool> {
        self.stop_guess()?;
        // The lock is taken for real, so the rows before it have to be.
        self.claim_assumed_rows()?;
        if !self.claim(key, strength, waits)? {
            if self.has_effects() {
                self.statement.claims.forget_refusal(key);
            }
            return Ok(false);
        }
        let was_held = self.held.contains(key) || self.advisory.has(key);
        if !self.acquire(key, waits, |it| Ok(it.table.lock(it.owner, key, strength, waits)))? {
            return Ok(false);
        }
        self.transaction.is_outdated |= !was_held;
        if is_of_session {
            self.statement.claims.note_used(key);
            self.advisory.held.0.push(CountedLock { key: key.clone(), strength });
        } else {
            self.hold(key);
        }
        Ok(true)
    }

    /// Returns whether the session had it in this mode. A key keeps its strongest mode until the
    /// session has released all of them.
    pub(crate) fn unlock_advisory(&mut self, key: &Bytes, strength: Strength) -> bool {
        let counted = CountedLock { key: key.clone(), strength };
        let held = &mut self.advisory.held.0;
        let Some(place) = held.iter().rposition(|held| *held == counted) else { return false };
        held.remove(place);
        self.release(vec![key.clone()]);
        true
    }

    pub(crate) fn unlock_all_advisory(&mut self) {
        let held = std::mem::take(&mut self.advisory.held);
        self.release(held.0.iter().map(|lock| lock.key.clone()).collect());
    }

    /// A run on a front end may still move to a thread, and then needs these locks again. It is
    /// short and does not wait, so it keeps them to its end.
    fn release(&mut self, keys: Vec<Bytes>) {
        assert!(self.has_effects(), "a release is an effect");
        match self.waiter.has_thread() {
            true => self.free_uncounted(keys),
            false => self.advisory.kept.extend(keys),
        }
    }
}
