//! Assumed locks: those of rows that are not delegated to this node, and that a statement asks the
//! leader for all at once.
//!
//! Each request restarts the statement. So from the first such lock on, the run goes on as if it
//! had each lock, only to learn which ones it needs. It takes none at its node meanwhile, so that
//! locks are still taken in the statement's order.
//!
//! Invariant: a run that has assumed a lock is always undone. The next one draws the same random
//! numbers, and so needs the same locks.

use std::collections::BTreeSet;

use bytes::Bytes;
use sql_rows::Timestamp;
use sql_transactions::{LockMode, LockName, WaitPolicy, WantedLock};
use sql_types::error::{Error, state};

use super::{Context, LazyMap};
use crate::limits::{LOCKED_ROWS, ROW_LOCK_RESTARTS, UNUSED_REQUESTS};
use crate::outcome::{Fail, Pause, Result};
use crate::step::Need;

/// Of one statement.
#[derive(Default)]
pub(super) struct AssumedLocks {
    /// The run can still be undone as a whole. Otherwise it asks for each lock at once.
    pub(super) are_allowed: bool,
    /// In the order in which the run came to them.
    wanted: Vec<WantedLock>,
    places: LazyMap<Bytes, usize>,
    /// The last request, and the snapshot of its run.
    asked: (Vec<Bytes>, Timestamp),
    unused_requests: u32,
}

impl AssumedLocks {
    fn add(&mut self, key: &Bytes, mode: LockMode) {
        let place = *self.places.entry(key.clone()).or_insert(self.wanted.len());
        match self.wanted.get_mut(place) {
            Some(known) => known.mode = known.mode.max(mode),
            None => self.wanted.push(WantedLock { key: key.clone(), mode }),
        }
    }

    pub(super) fn count(&self) -> usize {
        self.wanted.len()
    }

    pub(super) fn has(&self, key: &Bytes) -> bool {
        self.places.contains_key(key)
    }

    /// Whether each run needs other locks than the last one has asked for.
    pub(super) fn asks_in_vain(&self) -> bool {
        self.unused_requests >= UNUSED_REQUESTS
    }

    fn take(&mut self) -> Vec<WantedLock> {
        self.places.clear();
        std::mem::take(&mut self.wanted)
    }
}

impl Context {
    /// Runs work that the caller undoes if it pauses. [`Context::end_assumed_rows`] must follow.
    pub(crate) fn assuming<T>(&mut self, inside: impl FnOnce(&mut Self) -> T) -> T {
        self.allow_few_locks();
        let before = self.allow_assuming(true);
        let result = inside(self);
        self.allow_assuming(before);
        result
    }

    /// Returns what was set before.
    pub(crate) fn allow_assuming(&mut self, is_allowed: bool) -> bool {
        std::mem::replace(&mut self.statement.assumed.are_allowed, is_allowed)
    }

    pub(crate) fn has_assumed_rows(&self) -> bool {
        !self.statement.assumed.wanted.is_empty()
    }

    /// Comes before a lock that the statement would wait for. Returns whether the run goes on as if
    /// it had the lock; otherwise it takes the lock now.
    pub(super) fn assume(&mut self, key: &Bytes, mode: LockMode) -> Result<bool> {
        if !self.lacks_claim(key, mode) {
            return Ok(self.has_assumed_rows() || self.is_guessing());
        }
        self.raise_lock_failure()?;
        let held = if self.has_row_sets() { 0 } else { self.transaction.held.len() };
        self.check_assumed_timeout(key)?;
        let assumed = &mut self.statement.assumed;
        assumed.add(key, mode);
        if !assumed.are_allowed || assumed.wanted.len() + held >= LOCKED_ROWS {
            self.claim_assumed_rows()?;
        }
        Ok(true)
    }

    /// Comes before much work that a wait would waste. Asks now, unless the statement has restarted
    /// too often.
    pub(super) fn claim_assumed_rows_early(&mut self) -> Result<()> {
        if !self.has_assumed_rows() || self.statement.postponed_claims.restarts >= ROW_LOCK_RESTARTS
        {
            return Ok(());
        }
        self.claim_assumed_rows()
    }

    /// Undoes the run if it has assumed locks, and asks for them.
    pub(super) fn claim_assumed_rows(&mut self) -> Result<()> {
        if !self.has_assumed_rows() {
            return Ok(());
        }
        let (locks, seen) = (self.statement.assumed.take(), self.seen());
        let keys = locks.iter().map(|lock| lock.key.clone()).collect();
        let (before, snapshot) = std::mem::replace(&mut self.statement.assumed.asked, (keys, seen));
        let is_vain = snapshot == seen && before.iter().any(|key| self.is_unused_claim(key));
        self.statement.assumed.unused_requests += u32::from(is_vain);
        // Mostly only its new keys vary, and it has gone without those since half as many.
        if self.statement.assumed.unused_requests >= 2 * UNUSED_REQUESTS {
            self.go_on_without_leader();
        }
        // Later it keeps them, or new rows in each snapshot would keep it from ending.
        if snapshot != seen && self.statement.postponed_claims.restarts <= 4 * ROW_LOCK_RESTARTS {
            self.free_outdated_claims(before);
        }
        self.statement.postponed_claims.restarts += 1;
        // The holder of a row's keys may go on to change the row.
        let with_keys = locks.iter().filter(|lock| lock.mode == LockMode::WithKeys);
        let rows: BTreeSet<&Bytes> = with_keys.map(|lock| &lock.key).collect();
        if !rows.is_empty() {
            self.free_new_locks(|key| rows.contains(key));
        }
        Err(self.ask_leader(self.request(locks, WaitPolicy::Waits)))
    }

    /// A newer snapshot has led the statement to other rows. Their holders may need what it has
    /// asked for before.
    fn free_outdated_claims(&mut self, mut asked: Vec<Bytes>) {
        let keys: Vec<Bytes> = asked.iter().map(|row| LockName::KeysOf(row).key()).collect();
        asked.extend(keys);
        asked.retain(|key| self.is_unused_claim(key) && !self.transaction.held.contains_key(key));
        if !asked.is_empty() {
            self.unlock(&asked);
        }
    }

    /// Must follow each run that may have assumed locks.
    pub(crate) fn end_assumed_rows<T>(&mut self, result: &Result<T>) -> Result<()> {
        let ended = self.end_run(result);
        self.transaction.row_sets.forget_gathered();
        let fail = ended.as_ref().err().or(result.as_ref().err());
        if let Some(Fail::Pause(Pause::Host(Need::Snapshot | Need::ClusterLocks(_)))) = fail {
            self.count_set_restart();
        }
        ended
    }

    fn end_run<T>(&mut self, result: &Result<T>) -> Result<()> {
        match result {
            // A new run would not meet these errors again. Others may come from a lock that it
            // lacks.
            Err(Fail::Error(error)) if is_interruption(error) => self.forget_assumed_rows(),
            // Other locks come after these.
            Ok(_) | Err(Fail::Error(_) | Fail::Pause(Pause::Host(Need::ClusterLocks(_)))) => {
                if !matches!(result, Err(Fail::Pause(_))) && !is_lock_failure(result) {
                    self.lock_gathered()?;
                }
                let is_stale = self.renew_if_stale();
                self.claim_assumed_rows()?;
                if is_stale && !matches!(result, Err(Fail::Pause(_))) {
                    return Err(Need::Snapshot.into());
                }
            }
            // The next run assumes them again.
            Err(Fail::Pause(_)) => self.forget_assumed_rows(),
        }
        Ok(())
    }

    pub(super) fn forget_assumed_rows(&mut self) {
        self.statement.assumed.take();
        self.transaction.row_sets.forget_gathered();
    }
}

fn is_lock_failure<T>(result: &Result<T>) -> bool {
    let codes = [state::DEADLOCK_DETECTED, state::LOCK_NOT_AVAILABLE];
    matches!(result, Err(Fail::Error(error)) if codes.contains(&error.code))
}

/// Whether a timeout or a request of a client has stopped the statement.
pub(crate) fn is_interruption(error: &Error) -> bool {
    [state::QUERY_CANCELED, state::ADMIN_SHUTDOWN].contains(&error.code)
}
