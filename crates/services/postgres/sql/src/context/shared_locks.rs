//! Shared locks: those that the leader gives, and that all nodes know.
//!
//! The host asks a leader for them. Meanwhile the statement unwinds, and finds the answer here when
//! it runs again. So it asks for many rows at once.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use sql_rows::Timestamp;
use sql_transactions::{Check, LockMode, LockName, Scope, WaitPolicy, WantedLock, is_advisory};
use sql_types::error::{Error, state};

use super::abandoned_locks::{LockUse, LockUses};
use super::key_locks::Staleness;
use super::{Context, LazySet};
use crate::catalog::temporary::is_key;
use crate::limits::{LOCKED_ROWS, ROW_LOCK_RESTARTS};
use crate::locks::{GivenLocks, Guard, LockAnswer, LockRequest, Strength};
use crate::outcome::{Fail, Result};
use crate::step::Need;

#[derive(Default)]
pub(super) struct SharedLocks {
    /// Of the transaction and of the session.
    taken: BTreeMap<Bytes, Taken>,
    /// Those that no statement has used yet. They end with the transaction.
    unused: BTreeSet<Bytes>,
    /// What the running statement has asked for.
    asked: Option<LockRequest>,
    /// Whether that run can be undone as a whole.
    may_renew: bool,
    /// Locks that it got, and rows that it has to do without.
    got: BTreeSet<Bytes>,
    refused: LazySet<Bytes>,
    /// Rows whose open changes it has waited for. It asks about no more than `LOCKED_ROWS`.
    awaited: LazySet<Bytes>,
    /// Those of the refused ones that it did not ask for, since it had enough.
    unasked: Vec<Bytes>,
    /// How many of the rows that it got were held by writers of this node.
    passed: usize,
    /// Why it got none.
    failure: Option<Error>,
    /// There are no such locks now.
    is_unknown: bool,
    guard: Option<Guard>,
    /// It may be in line for a lock.
    has_waited: bool,
    /// Counts the statements.
    statement: u64,
    /// The running statement can still restart.
    can_unwind: bool,
    /// Locks that were taken within savepoints, the innermost last. Some are free again.
    nested: Vec<(usize, Bytes)>,
    pub(super) staleness: Staleness,
    pub(super) uses: LockUses,
}

/// A lock that ends with the transaction.
pub(super) struct Held {
    /// How many savepoints there were when it was taken.
    depth: usize,
    /// The statement that took it; 0 if it stays whatever that one does.
    statement: u64,
    /// As the table of this node has it. `None` if only the leader has it.
    strength: Option<Strength>,
    used: LockUse,
    /// For the lock of a new unique value: when no row had it.
    pub(super) free_at: Option<Timestamp>,
}

struct Taken {
    is_exclusive: bool,
    written: Timestamp,
}

/// What a session knows of a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Claim {
    Ours,
    Others,
    /// Only the check at commit keeps others away.
    Unknown,
}

impl SharedLocks {
    pub(super) fn begin_statement(&mut self) {
        self.got.clear();
        self.refused.clear();
        self.awaited.clear();
        self.unasked.clear();
        self.passed = 0;
        (self.is_unknown, self.failure) = (false, None);
        self.statement += 1;
        self.can_unwind = true;
        self.staleness = Staleness::default();
    }

    /// The lock ends with what uses it.
    pub(super) fn adopt(&mut self, key: &Bytes) {
        self.unused.remove(key);
    }

    /// Those that were taken with at least so many savepoints.
    fn take_nested(&mut self, depth: usize) -> Vec<Bytes> {
        let outer = self.nested.partition_point(|(own, _)| *own < depth);
        self.nested.drain(outer..).map(|(_, key)| key).collect()
    }

    fn has(&self, key: &Bytes, mode: LockMode) -> bool {
        if mode == LockMode::WaitOnly
            && (self.awaited.contains(key) || self.awaited.len() >= LOCKED_ROWS)
        {
            return true;
        }
        let is_enough = |taken: &Taken| taken.is_exclusive || !mode.is_exclusive();
        self.taken.get(key).is_some_and(is_enough)
            && (mode != LockMode::WithKeys
                || self.has(&LockName::KeysOf(key).key(), LockMode::Exclusive))
    }
}

impl Context {
    /// Has the leader asked for those locks that the statement knows nothing of yet. If others are
    /// skipped, `enough` of them will do.
    pub(crate) fn claim_all(
        &mut self,
        keys: &[Bytes],
        mode: LockMode,
        wait_policy: WaitPolicy,
        enough: usize,
    ) -> Result<()> {
        self.raise_lock_failure()?;
        let locks = &mut self.shared_locks;
        if locks.is_unknown || !self.locks.are_shared() {
            return Ok(());
        }
        let are_delegated = self.locks.are_delegated();
        let is_given_here = |key: &Bytes| {
            are_delegated
                && Scope::of(key).is_some()
                && !self.locks.needs_leader(self.owner, key, mode)
        };
        let is_unknown = |key: &&Bytes| {
            !is_key(key)
                && !locks.refused.contains(*key)
                && !locks.has(key, mode)
                && !is_given_here(key)
        };
        let unknown = keys.iter().filter(is_unknown);
        let unknown: Vec<Bytes> = unknown.cloned().collect();
        // Locks of earlier statements count as far as no other key could come before them.
        let known = keys.iter().take_while(|key| !is_unknown(key)).count();
        let is_ours = |(place, key): &(usize, &Bytes)| {
            locks.got.contains(*key) || (*place < known && !locks.refused.contains(*key))
        };
        let has = keys.iter().enumerate().filter(is_ours).count();
        if unknown.is_empty() {
            return Ok(());
        }
        if wait_policy == WaitPolicy::Skips && has >= enough {
            // They have come since the statement asked.
            locks.unasked.extend(unknown.iter().cloned());
            locks.refused.extend(unknown);
            return Ok(());
        }
        if !self.locks_single_rows() && !is_coarse(&unknown[0]) {
            return Ok(());
        }
        if let Some(refusal) = self.write_refusal().filter(|_| !is_advisory(&unknown[0])) {
            return Err(refusal.clone().into());
        }
        // More each time, or many such rows would take a request each.
        let enough = enough.saturating_sub(has).saturating_add(self.shared_locks.passed);
        let locks = unknown.into_iter().map(|key| WantedLock { key, mode }).collect();
        Err(self.ask_leader(LockRequest { enough, ..self.request(locks, wait_policy) }))
    }

    /// Whether the statement has to ask the leader before it takes this lock at its node.
    pub(super) fn lacks_claim(&self, key: &Bytes, mode: LockMode) -> bool {
        self.locks.needs_leader(self.owner, key, mode) && !self.may_lock_here(key, mode)
    }

    /// For a lock that is not delegated: whether the leader has given it, or is not asked.
    pub(super) fn may_lock_here(&self, key: &Bytes, mode: LockMode) -> bool {
        self.shared_locks.has(key, mode)
            || self.shared_locks.is_unknown
            || (!self.locks_single_rows() && !is_coarse(key))
    }

    /// For the rest of the statement, the locks of this node and the check at commit have to do.
    pub(super) fn go_on_without_leader(&mut self) {
        self.shared_locks.is_unknown = true;
        self.transaction.dependencies.lacks_locks = true;
    }

    /// Fails if the last request has.
    pub(super) fn raise_lock_failure(&mut self) -> Result<()> {
        self.shared_locks.failure.take().map_or(Ok(()), |failure| Err(failure.into()))
    }

    /// When the rows were read. An advisory lock needs no row.
    pub(super) fn seen(&self) -> Timestamp {
        self.transaction.rows.as_ref().map(|rows| rows.timestamp()).unwrap_or_default()
    }

    /// For all of these locks.
    pub(super) fn request(&self, locks: Vec<WantedLock>, wait_policy: WaitPolicy) -> LockRequest {
        LockRequest { wait_policy, enough: usize::MAX, seen: self.seen(), locks }
    }

    /// Has the statement run again with the answer.
    pub(super) fn ask_leader(&mut self, mut request: LockRequest) -> Fail {
        if self.is_guessing() {
            match Self::guessed_request(request) {
                Ok(guessed) => request = guessed,
                Err(fail) => return fail,
            }
        } else if request.wait_policy == WaitPolicy::Waits && self.free_wrong_guesses() {
            // The next run asks for all that it lacks, in its order.
            return Need::Sleep { micros: 0 }.into();
        }
        if let Err(timeout) = self.check_request_timeout(&request) {
            return timeout;
        }
        self.shared_locks.asked = Some(request.clone());
        self.shared_locks.may_renew = self.statement.assumed.are_allowed;
        self.shared_locks.has_waited = true;
        Need::ClusterLocks(Box::new(request)).into()
    }

    /// What became of a lock that was asked for. Restarts the statement if the row was changed
    /// since it was read.
    pub(crate) fn claimed(&mut self, key: &Bytes) -> Result<Claim> {
        if self.shared_locks.refused.contains(key) {
            return Ok(Claim::Others);
        }
        let Some(taken) = self.shared_locks.taken.get(key) else { return Ok(Claim::Unknown) };
        let written = taken.written;
        if written > Timestamp::default() && self.transaction()?.timestamp() < written {
            return Err(self.write_conflict(key));
        }
        Ok(Claim::Ours)
    }

    /// The statement skips a row that the leader has given it, and needs another one instead.
    pub(crate) fn pass_claims(&mut self, keys: Vec<Bytes>) {
        let locks = &mut self.shared_locks;
        for key in std::mem::take(&mut locks.unasked) {
            locks.refused.remove(&key);
        }
        keys.iter().for_each(|key| _ = locks.got.remove(key));
        locks.refused.extend(keys);
        locks.passed += 1;
    }

    /// The statement asks again for the locks that others held.
    pub(super) fn forget_refusals(&mut self) {
        self.shared_locks.refused.clear();
        self.shared_locks.unasked.clear();
    }

    /// What the session knows of a lock, whatever became of its row.
    pub(crate) fn claim_of(&self, key: &Bytes) -> Claim {
        match &self.shared_locks {
            locks if locks.refused.contains(key) => Claim::Others,
            locks if locks.taken.contains_key(key) => Claim::Ours,
            _ => Claim::Unknown,
        }
    }

    /// Whether the leader has given this lock to the session alone.
    pub(crate) fn has_claimed_alone(&self, key: &Bytes) -> bool {
        self.shared_locks.taken.get(key).is_some_and(|taken| taken.is_exclusive)
    }

    /// Takes one lock. Returns whether the session has it.
    pub(super) fn claim(&mut self, key: &Bytes, strength: Strength, waits: bool) -> Result<bool> {
        let wait_policy = if waits { WaitPolicy::Waits } else { WaitPolicy::Refuses };
        self.claim_all(std::slice::from_ref(key), strength.into(), wait_policy, 1)?;
        Ok(self.claimed(key)? != Claim::Others)
    }

    pub(crate) fn note_locks(&mut self, answer: LockAnswer) {
        let locks = &mut self.shared_locks;
        let Some(request) = locks.asked.take() else { return };
        let given = match answer {
            LockAnswer::Given(given) => given,
            LockAnswer::Unknown => {
                let sets = &mut self.transaction.row_sets;
                return locks.is_unknown =
                    !request.locks.iter().any(|one| sets.note_no_room(&one.key));
            }
            LockAnswer::Refused(error) => return locks.failure = Some(error),
            LockAnswer::Deadlock => {
                let error = Error::new(state::DEADLOCK_DETECTED, "deadlock detected");
                return locks.failure = Some(error);
            }
        };
        self.renew_stale_snapshot(&request, &given);
        let has_keys = given.taken.iter().any(|(lock, _)| lock.mode == LockMode::WithKeys);
        self.shared_locks.staleness.lacks_children |= has_keys && !self.lacks_snapshot();
        let (locks, GivenLocks { taken, examined, held, guard, .. }) =
            (&mut self.shared_locks, given);
        // What was taken first is lost first.
        if locks.guard.is_none() && taken.iter().any(|(lock, _)| is_advisory(&lock.key)) {
            locks.guard = guard;
        }
        for (lock, written) in taken {
            if lock.mode == LockMode::WaitOnly {
                locks.awaited.insert(lock.key);
                continue;
            }
            for key in lock.names() {
                let is_exclusive = lock.mode.is_exclusive() || locks.has(&key, LockMode::Exclusive);
                locks.refused.remove(&key);
                if locks.taken.insert(key.clone(), Taken { is_exclusive, written }).is_none() {
                    locks.unused.insert(key);
                }
            }
            locks.got.insert(lock.key);
        }
        match request.wait_policy {
            WaitPolicy::Waits => {}
            WaitPolicy::Refuses => locks.refused.extend(held),
            WaitPolicy::Skips => {
                let examined = request.locks.into_iter().take(examined).map(|lock| lock.key);
                locks.refused.extend(examined.filter(|key| !locks.got.contains(key)));
            }
        }
    }

    /// Has a newer snapshot taken if the last holder of a lock may have committed after this one.
    fn renew_stale_snapshot(&mut self, request: &LockRequest, given: &GivenLocks) {
        if given.has_waited {
            self.renew_snapshot();
        }
        if !self.shared_locks.may_renew || request.wait_policy == WaitPolicy::Skips {
            return;
        }
        // The leader sees no change of rows that refer to a row, or that lie in a gap. A statement
        // that found new rows in each snapshot would never end.
        let is_young = self.statement.postponed_claims.restarts <= ROW_LOCK_RESTARTS;
        for (WantedLock { key, mode }, written) in &given.taken {
            match LockName::of(key) {
                LockName::Writers(_) | LockName::Referrers(_) => _ = self.renew_unused_snapshot(),
                LockName::GapBehind(_) if is_young => self.renew_snapshot(),
                // Without a lock, the row may have changed again in each snapshot.
                LockName::Row(_) if !is_young && *mode == LockMode::WaitOnly => {}
                LockName::Row(_) if is_young && *mode == LockMode::WithKeys => {
                    self.renew_snapshot()
                }
                LockName::Row(_) | LockName::KeysOf(_) if *written > request.seen => {
                    self.renew_snapshot()
                }
                _ => {}
            }
        }
    }

    /// The session has this lock until its transaction ends.
    pub(crate) fn hold(&mut self, key: &Bytes) {
        self.hold_with(key, None);
    }

    pub(super) fn hold_with(&mut self, key: &Bytes, strength: Option<Strength>) {
        self.shared_locks.adopt(key);
        let (depth, statement) = (self.transaction.lock_depth, self.shared_locks.statement);
        if depth > 0 && !self.transaction.held.contains_key(key) {
            self.shared_locks.nested.push((depth, key.clone()));
        }
        let uses = &mut self.shared_locks.uses;
        let again = |held: &mut Held| {
            (held.strength, held.used) = (held.strength.max(strength), uses.note(Some(held.used)));
        };
        let held = self.transaction.held.entry(key.clone()).and_modify(again);
        held.or_insert_with(|| Held {
            depth,
            statement,
            strength,
            used: uses.note(None),
            free_at: None,
        });
    }

    /// Whether the transaction has this lock of a row, at least as strongly.
    pub(super) fn holds(&self, key: &Bytes, strength: Strength) -> bool {
        self.transaction.held.get(key).is_some_and(|held| held.strength >= Some(strength))
    }

    /// As [`Self::hold`], also past ROLLBACK TO.
    pub(super) fn hold_to_the_end(&mut self, key: Bytes) {
        let used = LockUse::default();
        self.transaction
            .held
            .insert(key, Held { depth: 0, statement: 0, strength: None, used, free_at: None });
    }

    /// Whether a wait has the running statement restart as a whole. A COPY goes on, and so does
    /// a query whose first rows were sent.
    pub(crate) fn can_unwind(&self) -> bool {
        self.shared_locks.can_unwind
    }

    /// Frees some of the locks that the running statement has taken. It may ask for them again.
    pub(super) fn free_new_locks(&mut self, is_meant: impl Fn(&Bytes) -> bool) {
        if !self.can_unwind() {
            return;
        }
        let statement = self.shared_locks.statement;
        let new = self
            .transaction
            .held
            .extract_if(.., |key, held| held.statement == statement && is_meant(key));
        let new: Vec<Bytes> = new.map(|(key, _)| key).collect();
        if !new.is_empty() {
            self.unlock(&new);
        }
    }

    /// Whether the leader has given this lock, and no run has come to it since.
    pub(super) fn is_unused_claim(&self, key: &Bytes) -> bool {
        self.shared_locks.unused.contains(key)
    }

    /// Frees the rows that the statement has asked for and not returned, and abandoned locks.
    pub(super) fn free_unused_claims(&mut self) {
        self.shared_locks.can_unwind = false;
        let mut unused = self.unused_claims();
        let SharedLocks { statement, uses, .. } = &self.shared_locks;
        if uses.has_abandoned() {
            // Statements use sets and the locks of tables again without taking them again.
            let is_abandoned = |key: &Bytes, held: &mut Held| {
                held.statement == *statement && uses.is_abandoned(held.used) && !is_coarse(key)
            };
            let abandoned = self.transaction.held.extract_if(.., is_abandoned);
            unused.extend(abandoned.map(|(key, _)| key).filter(|key| !self.session_locks.has(key)));
        }
        // It may not need the lock that it has waited for, and others are behind it in line.
        if std::mem::take(&mut self.shared_locks.has_waited) || !unused.is_empty() {
            self.unlock(&unused);
        }
    }

    fn unused_claims(&self) -> Vec<Bytes> {
        let is_free = |key: &&Bytes| !is_advisory(key) && !self.transaction.held.contains_key(*key);
        self.shared_locks.unused.iter().filter(is_free).cloned().collect()
    }

    /// Has the statement run again once the lock may be free.
    pub(super) fn wait_for(&mut self, key: &Bytes) -> Fail {
        if let Err(timeout) = self.check_lock_timeout(key) {
            self.unlock(&[]);
            return timeout;
        }
        self.shared_locks.has_waited = true;
        // They come later in the statement's order, and the holder may need them.
        let unused = self.unused_claims();
        if !unused.is_empty() && self.locks.are_delegated() {
            self.unlock(&unused);
        }
        Need::LocalLock(key.clone()).into()
    }

    /// There are so many savepoints now.
    pub(crate) fn set_lock_depth(&mut self, depth: usize) {
        self.transaction.lock_depth = depth;
        for key in self.shared_locks.take_nested(depth + 1) {
            let Some(held) = self.transaction.held.get_mut(&key) else { continue };
            held.depth = depth.min(held.depth);
            self.shared_locks.nested.extend((depth > 0).then_some((depth, key)));
        }
    }

    /// Frees what the transaction has locked since it had so many savepoints.
    pub(crate) fn free_locks_from(&mut self, depth: usize) {
        let (mut free, held) = (self.shared_locks.take_nested(depth), &mut self.transaction.held);
        if depth == 0 {
            self.transaction.table_locks.end_grants();
            free = std::mem::take(held).into_keys().collect();
        } else {
            free.retain(|key| {
                held.get(key).is_some_and(|one| one.depth >= depth) && held.remove(key).is_some()
            });
        }
        if !self.shared_locks.unused.is_empty() {
            free.extend(std::mem::take(&mut self.shared_locks.unused));
            free.sort_unstable();
            free.dedup();
        }
        self.transaction.lock_depth = self.transaction.lock_depth.min(depth);
        free.retain(|key| !self.session_locks.has(key));
        if !free.is_empty() || std::mem::take(&mut self.shared_locks.has_waited) {
            self.unlock(&free);
        }
    }

    /// Gives locks back, and the session's place in line for another one.
    pub(super) fn unlock(&mut self, keys: &[Bytes]) {
        self.locks.unlock(self.owner, keys);
        self.forget_freed_sets(keys);
        let locks = &mut self.shared_locks;
        for key in keys {
            locks.taken.remove(key);
            locks.got.remove(key);
            locks.unused.remove(key);
        }
        // The names of advisory locks come first.
        if !locks.taken.keys().next().is_some_and(|key| is_advisory(key)) {
            locks.guard = None;
        }
    }

    /// Has the commit refused if the session has lost its advisory locks by then: its node was
    /// silent for too long, and others may have them.
    pub(crate) fn check_guard(&mut self) -> Result<()> {
        let Some(Guard { key, value }) = self.shared_locks.guard.clone() else { return Ok(()) };
        if !self.has_writes() || self.get(&key, Check::AtCommit)? == value {
            return Ok(());
        }
        let message = "terminating connection: it has lost its advisory locks";
        Err(Error::new(state::ADMIN_SHUTDOWN, message).into())
    }
}

/// Whether the lock stands for many rows.
fn is_coarse(key: &[u8]) -> bool {
    matches!(
        LockName::of(key),
        LockName::Rows(_) | LockName::Table(_) | LockName::Writers(_) | LockName::Referrers(_)
    )
}
