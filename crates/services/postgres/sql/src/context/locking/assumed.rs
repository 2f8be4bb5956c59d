//! Assumed locks: those of rows that are not delegated to this node, and that a statement asks the
//! leader for all at once.
//!
//! Each request restarts a plain statement. So from the first such lock on, its run goes on as if
//! it had each lock, only to learn which ones it needs. It takes none at its node meanwhile, so
//! that locks are still taken in the statement's order. A statement with effects assumes nothing.
//! It only defers the locks of its new keys (`new_keys`).
//!
//! Invariant: a run that has assumed a lock is always undone, and has had no effects. The next one
//! draws the same random numbers, and so needs the same locks.

use std::collections::BTreeSet;

use bytes::Bytes;
use sql_rows::Timestamp;
use sql_transactions::{LockMode, LockName, WaitPolicy, WantedLock};
use sql_types::error::{Error, state};

use super::{LockManager, Locker};
use crate::lazy::LazyMap;
use crate::limits::{LOCKED_ROWS, ROW_LOCK_RESTARTS};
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
    /// New keys of a run with effects, which it has yet to lock.
    pub(super) deferred: Vec<Bytes>,
    /// The last request, and the snapshot of its run.
    asked: (Vec<Bytes>, Timestamp),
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
        self.wanted.len() + self.deferred.len()
    }

    pub(super) fn has(&self, key: &Bytes) -> bool {
        self.places.contains_key(key)
    }

    fn take(&mut self) -> Vec<WantedLock> {
        self.places.clear();
        std::mem::take(&mut self.wanted)
    }
}

impl LockManager {
    /// Returns what was set before.
    pub(crate) fn allow_assuming(&mut self, is_allowed: bool) -> bool {
        std::mem::replace(&mut self.statement.assumed.are_allowed, is_allowed)
    }

    /// Whether the run has left locks for later.
    pub(crate) fn has_assumed_rows(&self) -> bool {
        self.statement.assumed.count() > 0
    }

    pub(super) fn forget_assumed_rows(&mut self) {
        self.statement.assumed.places.clear();
        self.statement.assumed.wanted.clear();
        self.statement.assumed.deferred.clear();
        self.statement.sets.forget_gathered();
    }
}

impl Locker<'_> {
    /// Comes before a lock that the statement would wait for. Returns whether the run goes on as if
    /// it had the lock; otherwise it takes the lock now.
    pub(super) fn assume(&mut self, key: &Bytes, mode: LockMode) -> Result<bool> {
        let lacks_claim = self.lacks_claim(key, mode);
        if self.has_effects() {
            if lacks_claim {
                self.claim_all(std::slice::from_ref(key), mode, WaitPolicy::Waits, usize::MAX)?;
            }
            return Ok(false);
        }
        if !lacks_claim {
            if self.is_delegated_after_assumed(key, mode) {
                self.claim_assumed_rows_early()?;
            }
            return Ok(self.has_assumed_rows() || self.is_guessing());
        }
        self.raise_lock_failure()?;
        let held = if self.has_row_sets() { 0 } else { self.held.len() };
        let assumed = &mut self.statement.assumed;
        assumed.add(key, mode);
        if !assumed.are_allowed || assumed.wanted.len() + held >= LOCKED_ROWS {
            self.claim_assumed_rows()?;
        }
        Ok(true)
    }

    /// Whether the run has come to a range of a split table whose locks this node gives by itself.
    /// It has to take this lock before it asks for later ones.
    fn is_delegated_after_assumed(&self, key: &Bytes, mode: LockMode) -> bool {
        let Some(last) = self.statement.assumed.wanted.last() else { return false };
        let (LockName::Row(row), LockName::Row(before)) =
            (LockName::of(key), LockName::of(&last.key))
        else {
            return false;
        };
        row.first_chunk::<4>() == before.first_chunk()
            && mode == last.mode
            && !self.is_guessing()
            && !self.held.contains(key)
            && !self.table.needs_leader(self.owner, key, mode)
    }

    /// Comes before much work that a wait would waste. Asks now, unless the statement has restarted
    /// too often.
    pub(super) fn claim_assumed_rows_early(&mut self) -> Result<()> {
        if self.statement.restarts >= ROW_LOCK_RESTARTS {
            Ok(())
        } else {
            self.claim_assumed_rows()
        }
    }

    /// Asks for the locks that the run has left for later. That undoes a plain run.
    pub(in crate::context) fn claim_assumed_rows(&mut self) -> Result<()> {
        if !self.has_assumed_rows() {
            return Ok(());
        }
        if self.has_effects() {
            assert!(self.statement.assumed.wanted.is_empty(), "effects follow the assumed locks");
            return self.lock_deferred_keys();
        }
        let (locks, seen) = (self.statement.assumed.take(), self.transaction.seen());
        let keys = locks.iter().map(|lock| lock.key.clone()).collect();
        let (before, snapshot) = std::mem::replace(&mut self.statement.assumed.asked, (keys, seen));
        if snapshot == seen && before.iter().any(|key| self.is_unused_claim(key)) {
            // Its keys differ in each run, as those from the clock do.
            self.statement.begins_in_place = true;
            self.free_outdated_claims(before);
            return Err(Need::WaitingThread.into());
        }
        // Later it keeps them, or new rows in each snapshot would keep it from ending.
        if snapshot != seen && self.statement.restarts <= 4 * ROW_LOCK_RESTARTS {
            self.free_outdated_claims(before);
        }
        self.statement.restarts += 1;
        // The holder of a row's keys may go on to change the row.
        let with_keys = locks.iter().filter(|lock| lock.mode == LockMode::WithKeys);
        let rows: BTreeSet<&Bytes> = with_keys.map(|lock| &lock.key).collect();
        if !rows.is_empty() && self.unwinds() {
            self.free_if_new(rows);
        }
        self.ask_leader(self.request(locks, WaitPolicy::Waits))
    }

    /// This run has led the statement to other rows. Their holders may need what it has asked for
    /// before.
    fn free_outdated_claims(&mut self, mut asked: Vec<Bytes>) {
        let keys: Vec<Bytes> = asked.iter().map(|row| LockName::KeysOf(row).key()).collect();
        asked.extend(keys);
        asked.retain(|key| self.is_unused_claim(key));
        if !asked.is_empty() {
            self.unlock(&asked);
        }
    }

    /// A plain run is about to have effects. It restarts now if it would have to at its end.
    pub(in crate::context) fn settle_plain_run(&mut self) -> Result<()> {
        self.stop_guess()?;
        self.lock_postponed_tables()?;
        self.settle_run(true)?;
        self.free_wrong_guesses();
        Ok(())
    }

    /// Must follow each run. It fails unless the run has had all its locks.
    pub(crate) fn end_run<T>(&mut self, result: Result<T>) -> Result<T> {
        let ended = match &result {
            // A new run would not meet these errors again. Others may come from a lock that it
            // lacks.
            Err(Fail::Error(error)) if is_interruption(error) || is_lock_failure(error) => Ok(()),
            Ok(_) | Err(Fail::Error(_)) => {
                self.lock_postponed_tables().and_then(|()| self.settle_run(true))
            }
            // Other locks come after these.
            Err(Fail::Pause(Pause::Host(Need::ClusterLocks(_)))) => self.settle_run(false),
            // The next run assumes them again.
            Err(Fail::Pause(_)) => Ok(()),
        };
        assert!(
            ended.is_err() || result.is_err() || !self.has_assumed_rows(),
            "a run that ends well has its locks"
        );
        self.forget_assumed_rows();
        self.statement.tables.forget_postponed();
        let result = ended.and(result);
        if let Err(Fail::Pause(Pause::Host(Need::Snapshot | Need::ClusterLocks(_)))) = result {
            self.count_set_restart();
        }
        self.end_guess(result)
    }

    /// `goes_on` says that the run does not restart for another reason.
    fn settle_run(&mut self, goes_on: bool) -> Result<()> {
        if goes_on {
            self.lock_gathered()?;
        }
        let is_stale = self.renew_if_stale();
        self.claim_assumed_rows()?;
        if is_stale && goes_on { Err(Need::Snapshot.into()) } else { Ok(()) }
    }
}

fn is_lock_failure(error: &Error) -> bool {
    [state::DEADLOCK_DETECTED, state::LOCK_NOT_AVAILABLE].contains(&error.code)
}

/// Whether a timeout or a request of a client has stopped the statement.
pub(crate) fn is_interruption(error: &Error) -> bool {
    [state::QUERY_CANCELED, state::ADMIN_SHUTDOWN].contains(&error.code)
}
