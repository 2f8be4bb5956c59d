//! Claims: locks that the leader gives, and that all nodes know.
//!
//! Each request is a round trip, and restarts a plain statement. So a statement asks for many rows
//! at once, and keeps the answers until it ends.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use mutants::{Bug, planted};
use sql_rows::Timestamp;
use sql_transactions::{
    Check, LockMode, LockName, Scope, SnapshotScope, WaitPolicy, WantedLock, is_advisory,
};
use sql_types::error::{Error, state};

use super::{LockManager, Locker};
use crate::catalog::temporary::is_key;
use crate::lazy::LazySet;
use crate::limits::{LOCKED_ROWS, ROW_LOCK_RESTARTS};
use crate::locks::{GivenLocks, GrantTime, Guard, LockAnswer, LockRequest, Strength};
use crate::outcome::Result;
use crate::step::{Answer, Need};

/// Of the transaction and of the session.
#[derive(Default)]
pub(super) struct Claims {
    taken: BTreeMap<Bytes, Taken>,
    guards: Vec<Guard>,
}

#[derive(Default)]
pub(super) struct StatementClaims {
    /// Its last request, until the answer comes.
    asked: Option<Box<LockRequest>>,
    /// Whether that run is undone as a whole.
    may_renew: bool,
    /// Locks that it got, and rows that it has to do without.
    got: LazySet<Bytes>,
    refused: LazySet<Bytes>,
    /// Locks that it got, and that no run has come to since.
    unused: LazySet<Bytes>,
    /// Rows whose open changes it has waited for. It asks about no more than `LOCKED_ROWS`.
    awaited: LazySet<Bytes>,
    /// Those of the refused ones that it did not ask for, since it had enough.
    unasked: Vec<Bytes>,
    /// How many of the rows that it got were held by writers of this node.
    passed: usize,
    /// Why it got none.
    failure: Option<Box<Error>>,
    /// There are no such locks now.
    is_unknown: bool,
}

struct Taken {
    is_exclusive: bool,
    written: Timestamp,
    granted: GrantTime,
}

/// What a session knows of a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Claim {
    Ours,
    Others,
    /// Only the check at commit keeps others away.
    Unknown,
}

impl Claims {
    /// When the leader has given this lock, if it has.
    pub(super) fn granted(&self, key: &Bytes) -> GrantTime {
        self.taken.get(key).map(|taken| taken.granted).unwrap_or_default()
    }

    pub(super) fn granted_mut(&mut self, key: &Bytes) -> Option<&mut GrantTime> {
        self.taken.get_mut(key).map(|taken| &mut taken.granted)
    }
}

impl StatementClaims {
    /// The lock ends with what uses it.
    pub(super) fn note_used(&mut self, key: &Bytes) {
        if !self.unused.is_empty() {
            self.unused.remove(key);
        }
    }

    /// The statement asks again for a lock that others held.
    pub(super) fn forget_refusal(&mut self, key: &Bytes) {
        self.refused.remove(key);
    }

    /// What a statement that has ended has left unused is freed later.
    pub(super) fn keep_unused_of(&mut self, mut ended: StatementClaims) {
        if let Some(mut unused) = ended.take_unused() {
            self.unused.append(&mut unused);
        }
    }

    pub(super) fn take_unused(&mut self) -> Option<BTreeSet<Bytes>> {
        (!self.unused.is_empty()).then(|| std::mem::take(&mut *self.unused))
    }
}

impl LockManager {
    fn has_claim(&self, key: &Bytes, mode: LockMode) -> bool {
        let awaited = &self.statement.claims.awaited;
        if mode == LockMode::WaitOnly && (awaited.contains(key) || awaited.len() >= LOCKED_ROWS) {
            return true;
        }
        let is_enough = |taken: &Taken| taken.is_exclusive || !mode.is_exclusive();
        self.claims.taken.get(key).is_some_and(is_enough)
            && (mode != LockMode::WithKeys
                || self.has_claim(&LockName::KeysOf(key).key(), LockMode::Exclusive))
    }

    /// What the session knows of a lock, whatever became of its row.
    pub(crate) fn claim_of(&self, key: &Bytes) -> Claim {
        match () {
            () if self.statement.claims.refused.contains(key) => Claim::Others,
            () if self.claims.taken.contains_key(key) => Claim::Ours,
            () => Claim::Unknown,
        }
    }

    /// Whether the leader has given this lock to the session alone.
    pub(crate) fn has_claimed_alone(&self, key: &Bytes) -> bool {
        self.claims.taken.get(key).is_some_and(|taken| taken.is_exclusive)
    }

    /// Whether the statement has left rows out because it had enough.
    pub(crate) fn has_unasked_claims(&self) -> bool {
        !self.statement.claims.unasked.is_empty()
    }

    /// The statement skips a row that the leader has given it, and needs another one instead.
    pub(crate) fn pass_claims(&mut self, keys: Vec<Bytes>) {
        let claims = &mut self.statement.claims;
        for key in std::mem::take(&mut claims.unasked) {
            claims.refused.remove(&key);
        }
        keys.iter().for_each(|key| _ = claims.got.remove(key));
        claims.refused.extend(keys);
        claims.passed += 1;
    }

    /// Fails if the last request has.
    pub(super) fn raise_lock_failure(&mut self) -> Result<()> {
        self.statement.claims.failure.take().map_or(Ok(()), |failure| Err((*failure).into()))
    }

    /// Whether the leader has given this lock, and no run has come to it since.
    pub(super) fn is_unused_claim(&self, key: &Bytes) -> bool {
        self.statement.claims.unused.contains(key) && !self.held.contains(key)
    }

    pub(crate) fn has_unused_claims(&self) -> bool {
        !self.statement.claims.unused.is_empty()
    }

    pub(super) fn unused_claims(&self) -> Vec<Bytes> {
        let is_free = |key: &&Bytes| !self.held.contains(key) && !self.advisory.has(key);
        self.statement.claims.unused.iter().filter(is_free).cloned().collect()
    }

    /// Frees the locks that the statement has asked for and not used.
    pub(super) fn free_unused_claims(&mut self) {
        let unused = self.unused_claims();
        self.statement.claims.unused.clear();
        // It may not need the lock that it has waited for, and others are behind it in line.
        if std::mem::take(&mut self.has_waited) || !unused.is_empty() {
            self.unlock(&unused);
        }
    }

    /// Must follow whatever frees locks.
    pub(super) fn forget_claims(&mut self, keys: &[Bytes]) {
        if self.claims.taken.is_empty() {
            return;
        }
        for key in keys {
            self.claims.taken.remove(key);
            self.statement.claims.got.remove(key);
            self.statement.claims.note_used(key);
        }
        // The names of advisory locks come first.
        if !self.claims.taken.keys().next().is_some_and(|key| is_advisory(key)) {
            self.claims.guards.clear();
        }
    }

    fn note_given(&mut self, request: LockRequest, given: GivenLocks) {
        let GivenLocks { taken, examined, held, guards, granted, .. } = given;
        // What was taken first is lost first.
        if self.claims.guards.is_empty() && taken.iter().any(|(lock, _)| is_advisory(&lock.key)) {
            self.claims.guards = guards;
        }
        for (lock, written) in taken {
            if lock.mode == LockMode::WaitOnly {
                self.statement.claims.awaited.insert(lock.key);
                continue;
            }
            for key in lock.names() {
                let is_exclusive = lock.mode.is_exclusive() || self.has_claimed_alone(&key);
                self.statement.claims.refused.remove(&key);
                // The leader dates only the locks of rows.
                let granted = if is_advisory(&key) { GrantTime::Unknown } else { granted };
                if granted == GrantTime::Unknown {
                    self.marks.undated.push(key.clone());
                }
                let taken = Taken { is_exclusive, written, granted };
                if self.claims.taken.insert(key.clone(), taken).is_none() {
                    self.statement.claims.unused.insert(key);
                }
            }
            self.statement.claims.got.insert(lock.key);
        }
        let claims = &mut self.statement.claims;
        match request.wait_policy {
            WaitPolicy::Waits => {}
            WaitPolicy::Refuses => claims.refused.extend(held),
            WaitPolicy::Skips => {
                let examined = request.locks.into_iter().take(examined).map(|lock| lock.key);
                claims.refused.extend(examined.filter(|key| !claims.got.contains(key)));
            }
        }
    }
}

impl Locker<'_> {
    /// As [`Self::claim_all`], for the rows of a query.
    pub(crate) fn claim_rows(
        &mut self,
        keys: &[Bytes],
        mode: LockMode,
        wait_policy: WaitPolicy,
        enough: usize,
    ) -> Result<()> {
        if self.are_delegated() {
            if !keys.iter().all(|key| is_key(key)) {
                self.refuse_if_reader()?;
            }
            let may_assume = self.has_restarted_often() || self.has_assumed_rows();
            let may_gather = !self.has_room_for(keys.len()) && self.has_row_sets();
            let is_left = may_gather || (may_assume && !self.has_effects());
            if wait_policy == WaitPolicy::Waits && self.statement.assumed.are_allowed && is_left {
                // Each row is assumed or gathered when it is locked.
                return Ok(());
            }
        }
        let claimed = self.claim_all(keys, mode, wait_policy, enough);
        self.statement.restarts += u32::from(claimed.is_err());
        let can_assume = self.are_delegated() && wait_policy == WaitPolicy::Waits;
        self.statement.begins_in_place |= !can_assume && self.has_restarted_often();
        claimed
    }

    /// How many of these locks a statement that waits may ask for at once.
    ///
    /// A node can give the locks of only some rows of a split table. The statement takes such a row
    /// before it asks for later ones, or `order by … for update` would not prevent deadlocks.
    pub(crate) fn claimable_in_order(&self, keys: &[Bytes], mode: LockMode) -> usize {
        let mut untaken = BTreeSet::new();
        let comes_too_early = |key: &Bytes| {
            let (LockName::Row(row) | LockName::KeysOf(row)) = LockName::of(key) else {
                return false;
            };
            let storage = row.first_chunk::<4>().copied();
            if self.table.needs_leader(self.owner, key, mode) {
                return untaken.contains(&storage) && !self.may_lock_here(key, mode);
            }
            untaken.extend((!self.held.contains(key)).then_some(storage));
            false
        };
        let too_early = (keys.len() > 1).then(|| keys.iter().position(comes_too_early));
        too_early.flatten().unwrap_or(keys.len())
    }

    /// Asks the leader for those locks that the statement knows nothing of yet. If others are
    /// skipped, `enough` of them will do.
    pub(super) fn claim_all(
        &mut self,
        keys: &[Bytes],
        mode: LockMode,
        wait_policy: WaitPolicy,
        enough: usize,
    ) -> Result<()> {
        if self.has_effects() {
            self.claim_assumed_rows()?;
        }
        while let Some(request) = self.next_request(keys, mode, wait_policy, enough)? {
            self.ask_leader(request)?;
        }
        Ok(())
    }

    fn next_request(
        &mut self,
        keys: &[Bytes],
        mode: LockMode,
        wait_policy: WaitPolicy,
        enough: usize,
    ) -> Result<Option<LockRequest>> {
        self.raise_lock_failure()?;
        let claims = &self.statement.claims;
        if claims.is_unknown || !self.table.are_shared() {
            return Ok(None);
        }
        let are_delegated = self.are_delegated();
        let is_given_here = |key: &Bytes| {
            are_delegated
                && Scope::of(key).is_some()
                && !self.table.needs_leader(self.owner, key, mode)
        };
        let is_unknown = |key: &&Bytes| {
            !is_key(key)
                && !claims.refused.contains(*key)
                && !self.has_claim(key, mode)
                && !is_given_here(key)
        };
        let unknown: Vec<Bytes> = keys.iter().filter(is_unknown).cloned().collect();
        if unknown.is_empty() {
            return Ok(None);
        }
        // Locks of earlier statements count as far as no other key could come before them.
        let known = keys.iter().take_while(|key| !is_unknown(key)).count();
        let is_ours = |(place, key): &(usize, &Bytes)| {
            claims.got.contains(*key) || (*place < known && !claims.refused.contains(*key))
        };
        let has = keys.iter().enumerate().filter(is_ours).count();
        if wait_policy == WaitPolicy::Skips && has >= enough {
            // They have come since the statement asked.
            self.statement.claims.unasked.extend(unknown.iter().cloned());
            self.statement.claims.refused.extend(unknown);
            return Ok(None);
        }
        if !is_advisory(&unknown[0]) {
            if !self.locks_single_rows() && !is_coarse(&unknown[0]) {
                return Ok(None);
            }
            self.refuse_if_reader()?;
        }
        if wait_policy == WaitPolicy::Skips {
            // The keeper skips the rows that are newer than the snapshot.
            unknown.iter().try_for_each(|key| self.check_reach(key))?;
        }
        // More each time, or many such rows would take a request each.
        let enough = enough.saturating_sub(has).saturating_add(self.statement.claims.passed);
        let locks = unknown.into_iter().map(|key| WantedLock { key, mode }).collect();
        Ok(Some(LockRequest { enough, ..self.request(locks, wait_policy) }))
    }

    /// Whether the statement has to ask the leader before it takes this lock at its node.
    pub(super) fn lacks_claim(&self, key: &Bytes, mode: LockMode) -> bool {
        self.table.needs_leader(self.owner, key, mode) && !self.may_lock_here(key, mode)
    }

    /// For a lock that is not delegated: whether the leader has given it, or is not asked.
    pub(super) fn may_lock_here(&self, key: &Bytes, mode: LockMode) -> bool {
        self.has_claim(key, mode)
            || self.statement.claims.is_unknown
            || (!self.locks_single_rows() && !is_coarse(key))
    }

    /// For all of these locks.
    pub(super) fn request(&self, locks: Vec<WantedLock>, wait_policy: WaitPolicy) -> LockRequest {
        LockRequest { wait_policy, enough: usize::MAX, seen: self.transaction.seen(), locks }
    }

    /// A plain statement restarts, and finds the answer in its next run.
    pub(super) fn ask_leader(&mut self, mut request: LockRequest) -> Result<()> {
        if self.is_guessing() {
            request = Self::guessed_request(request)?;
        } else if request.wait_policy == WaitPolicy::Waits && self.free_wrong_guesses() {
            // The next run asks for all that it lacks, in its order.
            return Err(Need::Sleep { micros: 0 }.into());
        }
        let request = Box::new(request);
        let may_renew = self.statement.assumed.are_allowed && !self.has_effects();
        (self.statement.claims.asked, self.statement.claims.may_renew) =
            (Some(request.clone()), may_renew);
        self.has_waited = true;
        let (seen, had_room) = (request.seen, !self.row_sets.is_full);
        let Answer::Locks(answer) = self.wait(Need::ClusterLocks(request))? else {
            unreachable!("a request for locks is answered with locks");
        };
        let is_changed = |(lock, written): &(WantedLock, Timestamp)| {
            *written > seen || matches!(Scope::of(&lock.key), Some(Scope::Table(_)))
        };
        let may_lack_changes =
            matches!(&answer, LockAnswer::Given(given) if given.taken.iter().any(is_changed));
        self.note_answer(answer);
        self.waiter.check_interrupt()?;
        if had_room && self.row_sets.is_full {
            // The next run takes a range in the place of this list.
            return Err(Need::WaitingThread.into());
        }
        if may_lack_changes { self.catch_up() } else { Ok(()) }
    }

    /// What became of a lock that was asked for. Restarts the statement if the row was changed
    /// since it was read.
    pub(crate) fn claimed(&mut self, key: &Bytes) -> Result<Claim> {
        if self.statement.claims.refused.contains(key) {
            return Ok(Claim::Others);
        }
        let Some(taken) = self.claims.taken.get(key) else { return Ok(Claim::Unknown) };
        let written = taken.written;
        if written > Timestamp::default() && self.transaction.current()?.timestamp() < written {
            self.check_reach(key)?;
            return Err(self.write_conflict(key));
        }
        Ok(Claim::Ours)
    }

    /// Restarts the statement unless its snapshot's timestamp holds for the row of this lock. That
    /// of a narrow snapshot says nothing about other groups.
    fn check_reach(&mut self, key: &Bytes) -> Result<()> {
        let transaction = self.transaction.current()?;
        if let LockName::Row(row) | LockName::KeysOf(row) = LockName::of(key)
            && matches!(transaction.scope(), SnapshotScope::Group(_))
        {
            transaction.check_thread(row)?;
        }
        Ok(())
    }

    /// Takes one lock. Returns whether the session has it.
    pub(super) fn claim(&mut self, key: &Bytes, strength: Strength, waits: bool) -> Result<bool> {
        let wait_policy = if waits { WaitPolicy::Waits } else { WaitPolicy::Refuses };
        self.claim_all(std::slice::from_ref(key), strength.into(), wait_policy, 1)?;
        Ok(self.claimed(key)? != Claim::Others)
    }

    /// Takes the leader's answer to the last request.
    pub(in crate::context) fn note_answer(&mut self, answer: LockAnswer) {
        if self.asks_for_guess() {
            self.note_guessed_locks(answer)
        } else {
            self.note_locks(answer)
        }
    }

    pub(super) fn note_locks(&mut self, answer: LockAnswer) {
        let deadlock = || Error::new(state::DEADLOCK_DETECTED, "deadlock detected");
        let Some(request) = self.statement.claims.asked.take() else {
            // A cycle through several keepers can also end the wait for a lock of this node.
            if matches!(answer, LockAnswer::Deadlock) {
                self.statement.claims.failure = Some(Box::new(deadlock()));
            }
            return;
        };
        let failure = match answer {
            LockAnswer::Given(given) => {
                self.note_competitors(&given);
                self.renew_stale_snapshot(&request, &given);
                let has_keys = given.taken.iter().any(|(lock, _)| lock.mode == LockMode::WithKeys);
                self.statement.staleness.lacks_children |=
                    has_keys && self.transaction.snapshot_is_current;
                return self.note_given(*request, given);
            }
            LockAnswer::Unknown => {
                let takes_range = request.locks.iter().any(|one| self.note_no_room(&one.key));
                return self.statement.claims.is_unknown = !takes_range;
            }
            LockAnswer::Refused(error) => error,
            LockAnswer::Deadlock => deadlock(),
        };
        self.statement.claims.failure = Some(Box::new(failure));
    }

    /// The leader does not say when the last holders have committed, so the next statement of a
    /// function needs a newer snapshot in any case.
    fn note_competitors(&mut self, given: &GivenLocks) {
        self.waiter.set_awaited_lock(given.held.clone());
        self.transaction.is_outdated |=
            !given.taken.is_empty() && !planted(Bug::EarlierHolderMissed);
        // A function keeps numbers for its later statements, whose rows are read after this.
        let in_function = self.waiter.is_in_function();
        let seen = if in_function { Timestamp::default() } else { self.transaction.seen() };
        let may_follow_others =
            given.taken.iter().any(|(lock, written)| match LockName::of(&lock.key) {
                LockName::Row(_) | LockName::KeysOf(_) => *written > seen,
                LockName::Advisory(_) | LockName::Table(_) => in_function,
                _ => false,
            });
        if given.has_waited || may_follow_others {
            self.sequences.note_wait();
        }
    }

    /// Has a newer snapshot taken if the last holder of a lock may have committed after this one.
    fn renew_stale_snapshot(&mut self, request: &LockRequest, given: &GivenLocks) {
        if given.has_waited {
            self.renew_snapshot();
        }
        if !self.statement.claims.may_renew || request.wait_policy == WaitPolicy::Skips {
            return;
        }
        // The leader sees no change of rows that refer to a row, or that lie in a gap. A statement
        // that found new rows in each snapshot would never end.
        let is_young = self.statement.restarts <= ROW_LOCK_RESTARTS;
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

    /// Has the commit refused if the session has lost its advisory locks by then: its node was
    /// silent for too long, and others may have them.
    pub(crate) fn check_guard(&mut self) -> Result<()> {
        if !self.transaction.has_writes() {
            return Ok(());
        }
        for Guard { key, value } in &self.locks.claims.guards {
            if self.transaction.current()?.get(key, Check::AtCommit)? != *value {
                let message = "terminating connection: it has lost its advisory locks";
                return Err(Error::new(state::ADMIN_SHUTDOWN, message).into());
            }
        }
        Ok(())
    }
}

/// Whether the lock stands for many rows.
fn is_coarse(key: &[u8]) -> bool {
    matches!(
        LockName::of(key),
        LockName::Rows(_) | LockName::Table(_) | LockName::Writers(_) | LockName::Referrers(_)
    )
}
