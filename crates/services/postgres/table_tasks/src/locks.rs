//! Locks that all nodes know: the part of the member whose sessions want them.
//!
//! The leader of the first group keeps them (`lock_leader`). This member remembers what its
//! sessions have, so that a new leader can learn it. Invariant: a lock that the leader may have
//! given, or was handed, is either known here or about to be freed there.

pub(crate) mod commit_notices;
pub(crate) mod lock_leader;
pub(crate) mod lock_recalls;

use crate::limits::{
    ASKED_BYTES_MAX, CLUSTER_TIMEOUT, DELEGATIONS_LEVEL, LOCK_BYTES_MAX, LOCK_CALL, LOCK_INTERVAL,
    LOCKS_LEVEL, RETRY_INTERVAL, WRITER_TIMEOUT,
};
use crate::{LastWaitReason, Tables, lock};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, NodeId, Term};
use mutants::{Bug, planted};
use sql_rows::Timestamp;
use sql_transactions::{
    FreedLocks, Given, GivenEnd, Grant, GrantTime, Handover, LockAnswer, LockAsk, LockCall,
    LockMode, LockName, Recall, RowSnapshot, Scope, SessionLock, SessionReport, WaitPolicy,
    WantedLock, is_advisory,
};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Poll, Waker};
use tasks::{Host, Pending, SharedHost};

/// Locks that a session wants.
#[derive(Clone, Debug)]
pub struct LockWish {
    pub session: u64,
    pub wait_policy: WaitPolicy,
    /// How many it needs, if it skips some.
    pub enough: usize,
    /// When the rows were read. Those that were changed later are skipped.
    pub seen: Timestamp,
    /// Which sessions of this member wait for which, for locks that only it knows.
    pub waits: Vec<(u64, u64)>,
    pub locks: Vec<WantedLock>,
}

/// What a session got.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockEnding {
    Given {
        /// When each row was changed last.
        taken: Vec<(WantedLock, Timestamp)>,
        /// So many of the locks were looked at.
        examined: usize,
        /// What the session waits for, or was refused.
        held: Option<Bytes>,
        /// The value of the member's guard.
        guard: u64,
        /// For [`Tables::read_from`].
        index: Option<LogIndex>,
        granted: GrantTime,
    },
    /// Those who have the lock wait for this session.
    Deadlock {
        /// It has these all the same.
        taken: Vec<WantedLock>,
    },
    /// The locks of this member have to do: some members are of a version that knows no others,
    /// there are too many, or a writer's request got no answer.
    Unknown,
    /// One sentence: why there are no locks now.
    Refused(String),
}

/// The sessions of this member.
pub trait LockOwners: Send + Sync {
    /// The session can ask again.
    fn wake(&self, session: u64);

    /// The session has lost an advisory lock, and must end.
    fn end(&self, session: u64);

    /// From now on this member gives these locks by itself. Their earlier holders, at any member,
    /// have committed no later than `clock`.
    fn accept(&self, term: Term, grant: &Grant, clock: Timestamp);

    /// It gives these locks no more. Passes on those that its sessions hold, and lets none of them
    /// be freed before `note` returns.
    fn hand_over(&self, term: Term, recall: &Recall, note: &mut dyn FnMut(Vec<SessionLock>));

    /// Whether an open transaction may have changed this row.
    fn has_open_change(&self, row: &Bytes) -> bool;
}

#[derive(Default)]
pub(crate) struct MemberLocks {
    state: Mutex<State>,
    turns: AtomicU64,
    owners: OnceLock<Arc<dyn LockOwners>>,
    /// The feature level, and the index of the consistent core from which it has to be read again.
    level: AtomicU32,
    level_stale_at: AtomicU64,
    /// Who led when this member asked last, if that is not known otherwise.
    leader: Mutex<Option<NodeId>>,
}

#[derive(Default)]
struct State {
    sessions: BTreeMap<u64, OwnLocks>,
    /// Of all keys.
    bytes: usize,
    /// The last term whose leader was told all locks.
    reported: Term,
    to_free: Vec<Unlock>,
    freeing: Option<Waker>,
    /// Sessions that wait for the call which is under way.
    told: Vec<u64>,
    /// Sessions that go on once the leader knows which of their locks are free.
    expecting: BTreeMap<u64, Waker>,
}

struct Unlock {
    freed: FreedLocks,
    /// The leader has a notice, and finds by itself that these locks are free.
    is_announced: bool,
}

#[derive(Default)]
struct OwnLocks {
    is_asking: bool,
    waits_for: Option<WantedLock>,
    guard: u64,
    /// The turn of its commit notice, while the leader has heard nothing later of the session.
    announced: Option<u64>,
    /// With whether the lock is exclusive.
    keys: BTreeMap<Bytes, bool>,
}

impl State {
    fn is_freeing(&self, session: u64) -> bool {
        let is_awaited = |unlock: &Unlock| unlock.freed.session == session && !unlock.is_announced;
        self.told.contains(&session) || self.to_free.iter().any(is_awaited)
    }
}

impl OwnLocks {
    /// Whether an advisory lock was given up while this member was silent.
    fn has_lost(&self, guard: u64) -> bool {
        self.guard < guard && self.keys.keys().any(|key| is_advisory(key))
    }

    /// Returns the bytes that this adds. What was exclusive stays so.
    fn add(&mut self, key: Bytes, is_exclusive: bool) -> usize {
        let bytes = if self.keys.contains_key(&key) { 0 } else { key.len() };
        *self.keys.entry(key).or_default() |= is_exclusive;
        bytes
    }
}

impl MemberLocks {
    /// The session depends on a lock that it does not have any more.
    fn end(&self, session: u64) {
        self.owners.get().into_iter().for_each(|owners| owners.end(session));
    }

    /// The record of a session that gets locks from a leader with this guard.
    fn guarded<'a>(
        &self,
        sessions: &'a mut BTreeMap<u64, OwnLocks>,
        session: u64,
        guard: u64,
    ) -> &'a mut OwnLocks {
        let own = sessions.entry(session).or_default();
        if own.has_lost(guard) {
            self.end(session);
        }
        (own.guard, own.announced) = (guard, None);
        own
    }

    /// Notes the locks that the leader is about to learn, as far as there is room for them.
    fn note_handover(&self, guard: u64, held: Vec<SessionLock>) -> Handover {
        let (state, mut sessions) = (&mut *lock(&self.state), BTreeMap::<u64, Vec<_>>::new());
        for SessionLock { session, key, is_exclusive, .. } in held {
            let is_row = matches!(LockName::of(&key), LockName::Row(_));
            if !has_room(state.bytes, &key) || (is_row && planted(Bug::RowLocksNotHandedOver)) {
                continue;
            }
            // The call may be that of a deposed leader.
            let guard = state.sessions.get(&session).map_or(guard, |own| own.guard.max(guard));
            state.bytes +=
                self.guarded(&mut state.sessions, session, guard).add(key.clone(), is_exclusive);
            sessions.entry(session).or_default().push((key, is_exclusive));
        }
        let sessions =
            sessions.into_iter().map(|(session, locks)| SessionReport { session, locks });
        let turn = self.turns.fetch_add(1, Ordering::Relaxed) + 1;
        Handover { turn, sessions: sessions.collect() }
    }

    /// Must be called whenever the leader may have more than this member knows.
    fn free_later(&self, state: &mut State, session: u64, keys: Vec<Bytes>) {
        let turn = self.turns.fetch_add(1, Ordering::Relaxed) + 1;
        state.sessions.entry(session).and_modify(|own| own.announced = None);
        let same = |one: &&mut Unlock| one.freed.session == session && one.freed.keys == keys;
        match state.to_free.iter_mut().find(same) {
            // The leader does not answer, and the session has asked several times.
            Some(known) => (known.freed.turn, known.is_announced) = (turn, false),
            None => {
                let freed = FreedLocks { session, turn, keys };
                state.to_free.push(Unlock { freed, is_announced: false });
            }
        }
        state.freeing.take().into_iter().for_each(Waker::wake);
    }

    /// Whether the session may have a lock at the leader.
    pub(crate) fn has_any(&self, session: u64) -> bool {
        lock(&self.state).sessions.contains_key(&session)
    }

    /// The session's locks with a scope, all of which end with its transaction, and the first of
    /// these rows that it holds alone.
    pub(crate) fn announce<'a>(
        &self,
        session: u64,
        mut rows: impl Iterator<Item = &'a Bytes>,
    ) -> Option<(FreedLocks, Bytes)> {
        let state = &mut *lock(&self.state);
        let own = state.sessions.get_mut(&session)?;
        let keys: Vec<Bytes> =
            own.keys.keys().filter(|key| Scope::of(key).is_some()).cloned().collect();
        let is_held = |row: &&Bytes| own.keys.get(*row) == Some(&true) && Scope::of(row).is_some();
        let row = rows.find(is_held)?.clone();
        let turn = self.turns.fetch_add(1, Ordering::Relaxed) + 1;
        own.announced = Some(turn);
        Some((FreedLocks { session, turn, keys }, row))
    }

    /// Frees the locks of a notice that the leader of this term has, unless it has lapsed.
    pub(crate) fn free_announced(&self, term: Term, mut freed: FreedLocks) {
        let (state, session) = (&mut *lock(&self.state), freed.session);
        let Some(own) = state.sessions.get_mut(&session) else { return };
        if own.announced.take() != Some(freed.turn) || term < state.reported {
            return;
        }
        freed.keys.retain(|key| own.keys.remove(key).is_some());
        state.bytes -= freed.keys.iter().map(Bytes::len).sum::<usize>();
        freed.turn = self.turns.fetch_add(1, Ordering::Relaxed) + 1;
        state.to_free.push(Unlock { freed, is_announced: true });
        state.freeing.take().into_iter().for_each(Waker::wake);
        MemberLocks::forget_if_idle(state, session);
    }

    fn end_telling(&self) {
        let state = &mut *lock(&self.state);
        state.told.clear();
        std::mem::take(&mut state.expecting).into_values().for_each(Waker::wake);
    }

    fn forget_if_idle(state: &mut State, session: u64) {
        let is_idle =
            |own: &OwnLocks| !own.is_asking && own.waits_for.is_none() && own.keys.is_empty();
        if state.sessions.get(&session).is_some_and(is_idle) {
            state.sessions.remove(&session);
        }
    }
}

/// A question to the leader. If it is dropped without an answer, all that it may have given is
/// freed.
struct Asking<'a> {
    locks: &'a MemberLocks,
    wish: &'a LockWish,
    is_answered: bool,
}

impl<'a> Asking<'a> {
    fn begin(locks: &'a MemberLocks, wish: &'a LockWish) -> Asking<'a> {
        lock(&locks.state).sessions.entry(wish.session).or_default().is_asking = true;
        Asking { locks, wish, is_answered: false }
    }

    /// Notes what the leader has given. False: a new leader does not know it.
    fn note(mut self, given: &Given) -> bool {
        let state = &mut *lock(&self.locks.state);
        if given.term < state.reported {
            return false;
        }
        self.is_answered = true;
        let own = self.locks.guarded(&mut state.sessions, self.wish.session, given.guard);
        (own.is_asking, own.waits_for) = (false, None);
        for (place, _) in &given.taken {
            let lock = self.wish.locks.get(*place as usize);
            let Some(lock) = lock.filter(|lock| lock.mode != LockMode::WaitOnly) else { continue };
            let add = |name| own.add(name, lock.mode.is_exclusive());
            state.bytes += lock.names().map(add).sum::<usize>();
        }
        if let GivenEnd::Held(place) = given.end
            && self.wish.wait_policy == WaitPolicy::Waits
        {
            own.waits_for = self.wish.locks.get(place as usize).cloned();
        }
        MemberLocks::forget_if_idle(state, self.wish.session);
        true
    }
}

impl Drop for Asking<'_> {
    fn drop(&mut self) {
        if self.is_answered {
            return;
        }
        let state = &mut *lock(&self.locks.state);
        let own = state.sessions.entry(self.wish.session).or_default();
        own.is_asking = false;
        let is_new = |key: &Bytes| !own.keys.contains_key(key);
        let keys = self.wish.locks.iter().flat_map(WantedLock::names).filter(is_new).collect();
        self.locks.free_later(state, self.wish.session, keys);
        MemberLocks::forget_if_idle(state, self.wish.session);
    }
}

impl Tables {
    /// Sets whom this member tells of locks that are free or lost.
    pub fn set_lock_owners(&self, owners: Arc<dyn LockOwners>) {
        let _ = self.locks.owners.set(owners);
    }

    /// Whether all members know such locks, as far as this one knows.
    pub fn shares_locks(&self, host: &dyn Host) -> bool {
        self.has_level(host, LOCKS_LEVEL)
    }

    /// Whether writers ask for their locks too, unless these are delegated to their member.
    pub fn delegates_locks(&self, host: &dyn Host) -> bool {
        self.has_level(host, DELEGATIONS_LEVEL)
    }

    pub(crate) fn has_level(&self, host: &dyn Host, needed: u32) -> bool {
        let MemberLocks { level, level_stale_at, .. } = &self.locks;
        if level.load(Ordering::Relaxed) < needed && host.member() != NodeId(0) {
            let index = host.visible(GroupId::CONSISTENT_CORE);
            if index >= level_stale_at.load(Ordering::Acquire)
                && let Ok(core) = host.cluster()
            {
                level.fetch_max(core.feature_level(), Ordering::Relaxed);
                level_stale_at.fetch_max(index + 1, Ordering::Release);
            }
        }
        level.load(Ordering::Relaxed) >= needed
    }

    /// Asks the leader for locks. A session that waits is woken once it can ask again.
    pub async fn lock(self: &Arc<Tables>, host: &SharedHost, wish: &LockWish) -> LockEnding {
        let Some(first) = self.first().filter(|_| self.shares_locks(&**host)) else {
            return LockEnding::Unknown;
        };
        let bytes = lock(&self.locks.state).bytes;
        let is_for_rows = !wish.locks.iter().any(|lock| is_advisory(&lock.key));
        if is_for_rows && !wish.locks.iter().all(|lock| has_room(bytes, &lock.key)) {
            return LockEnding::Unknown;
        }
        if bytes > LOCK_BYTES_MAX {
            return LockEnding::Refused("the sessions of this node have too many locks".into());
        }
        let mut bytes = 0;
        let fits = |lock: &&WantedLock| {
            bytes += lock.key.len();
            bytes <= ASKED_BYTES_MAX || bytes == lock.key.len()
        };
        let locks = wish.locks.iter().take_while(fits).cloned().collect();
        let wish = LockWish { locks, waits: wish.waits.clone(), ..*wish };
        let can_do_without = self.delegates_locks(&**host)
            && wish.locks.iter().all(|lock| Scope::of(&lock.key).is_some());
        let give_up =
            host.now().after(if can_do_without { WRITER_TIMEOUT } else { CLUSTER_TIMEOUT });
        while host.now() < give_up {
            let asking = Asking::begin(&self.locks, &wish);
            let call = LockCall::Ask(self.ask_of(&**host, &wish));
            let answer = self.call_leader(&**host, first, &call).await;
            if let Some(LockAnswer::Given(given)) = &answer {
                if !asking.note(given) {
                    // The old leader may be this member, which answers without any wait.
                    host.pause(RETRY_INTERVAL).await;
                    continue;
                }
                if let Some(grant) = &given.grant {
                    host.spawn(Box::pin(Arc::clone(self).accept(
                        Arc::clone(host),
                        given.term,
                        grant.clone(),
                    )));
                }
                return ending(&wish, given);
            }
            // What it may have got is freed before it asks again.
            drop(asking);
            host.pause(if answer.is_some() { LOCK_INTERVAL } else { RETRY_INTERVAL }).await;
        }
        match can_do_without {
            true => LockEnding::Unknown,
            false => LockEnding::Refused("the leader of the tables does not answer".to_owned()),
        }
    }

    /// A session that takes a delegated lock looks here whether the row has changed since it read
    /// it. So this member first applies what the earlier holders have committed.
    async fn accept(self: Arc<Tables>, host: SharedHost, term: Term, grant: Grant) {
        if let Ok(snapshot) = self.read_opened(&host, &LastWaitReason::default()).await
            && let Some(owners) = self.locks.owners.get()
        {
            owners.accept(term, &grant, snapshot.timestamp());
        }
    }

    fn ask_of(&self, host: &dyn Host, wish: &LockWish) -> LockAsk {
        LockAsk {
            member: host.member(),
            session: wish.session,
            turn: self.locks.turns.fetch_add(1, Ordering::Relaxed) + 1,
            delegates: self.delegates_locks(host),
            wants_index: self.follows_locks(host),
            wait_policy: wish.wait_policy,
            enough: u32::try_from(wish.enough).unwrap_or(u32::MAX),
            seen: wish.seen,
            waits: wish.waits.clone(),
            locks: wish.locks.clone(),
        }
    }

    /// `None`: the leader is not known, or does not answer.
    pub(crate) async fn call_leader(
        &self,
        host: &dyn Host,
        first: GroupId,
        call: &LockCall,
    ) -> Option<LockAnswer> {
        let leader = self.likely_leader(host, first)?;
        let answer = call_member(host, leader, call).await;
        self.note_leader(match answer {
            Some(LockAnswer::Elsewhere(leader)) => leader,
            Some(_) => Some(leader),
            None => None,
        });
        answer
    }

    /// A member without a copy of the group does not know its leader, but others do.
    pub(crate) fn likely_leader(&self, host: &dyn Host, first: GroupId) -> Option<NodeId> {
        host.leader(first).or(*lock(&self.locks.leader)).or_else(|| {
            let members = host.cluster().and_then(|core| core.members()).unwrap_or_default();
            let others = members.len().max(1);
            let place = usize::try_from(host.random() % others as u128).unwrap_or(0);
            members.get(place).map(|member| member.id)
        })
    }

    /// Notes what the last call has shown about the leader.
    pub(crate) fn note_leader(&self, leader: Option<NodeId>) {
        *lock(&self.locks.leader) = leader;
    }

    /// Frees those of these locks that the session has.
    pub fn unlock(&self, session: u64, keys: &[Bytes]) {
        let state = &mut *lock(&self.locks.state);
        let Some(own) = state.sessions.get_mut(&session) else { return };
        let mut freed: Vec<Bytes> =
            keys.iter().filter(|key| own.keys.remove(*key).is_some()).cloned().collect();
        state.bytes -= freed.iter().map(Bytes::len).sum::<usize>();
        // It may have waited for a stronger form of a lock that it keeps.
        let wanted = own.waits_for.take();
        let names = wanted.iter().flat_map(WantedLock::names);
        freed.extend(names.filter(|name| !own.keys.contains_key(name)));
        if !freed.is_empty() || wanted.is_some() {
            self.locks.free_later(state, session, freed);
        }
        MemberLocks::forget_if_idle(state, session);
    }

    /// Returns once the leader knows which locks the session has freed. Others may be refused them
    /// until then.
    pub async fn freed(&self, session: u64) {
        poll_fn(|context| {
            let state = &mut *lock(&self.locks.state);
            if !state.is_freeing(session) {
                state.expecting.remove(&session);
                return Poll::Ready(());
            }
            state.expecting.insert(session, context.waker().clone());
            Poll::Pending
        })
        .await;
    }

    /// The session waits for no lock any more.
    pub fn stop_waiting(&self, session: u64) {
        self.unlock(session, &[]);
    }

    /// The session is over.
    pub fn end_locks(&self, session: u64) {
        let own = lock(&self.locks.state).sessions.get(&session).map(|own| own.keys.clone());
        if let Some(keys) = own {
            self.unlock(session, &keys.into_keys().collect::<Vec<_>>());
        }
    }

    /// Whether the leader has yet to learn of locks that the session has freed.
    pub fn is_freeing(&self, session: u64) -> bool {
        lock(&self.locks.state).is_freeing(session)
    }

    /// What this member's sessions wait for at the leader, and those of their locks there that have
    /// such names.
    pub fn leader_locks(&self, is_meant: impl Fn(&Bytes) -> bool) -> Vec<SessionLock> {
        let mut locks = Vec::new();
        for (&session, own) in &lock(&self.locks.state).sessions {
            let lock = |key, is_exclusive, is_granted| SessionLock {
                session,
                key,
                is_exclusive,
                is_granted,
            };
            let held = own.keys.iter().filter(|(key, _)| is_meant(key));
            locks.extend(held.map(|(key, is_exclusive)| lock(key.clone(), *is_exclusive, true)));
            if let Some(wanted) = &own.waits_for {
                locks
                    .extend(wanted.names().map(|key| lock(key, wanted.mode.is_exclusive(), false)));
            }
        }
        locks
    }

    /// Begins to answer a call of another member's tasks. `None`: it is not known here.
    pub fn on_call(self: &Arc<Tables>, host: SharedHost, content: Bytes) -> Pending<Option<Bytes>> {
        if content.first() == Some(&sql_transactions::SequenceCall::KIND) {
            return self.on_sequence_call(host, content);
        }
        if content.first() == Some(&crate::snapshots::group_heads::KIND) {
            return self.on_head_call(host, &content);
        }
        let answer = match LockCall::decode(content) {
            Ok(LockCall::Ask(ask)) => return self.on_ask(host, ask),
            Ok(LockCall::Free(freed)) => self.on_free(&host, &freed),
            Ok(LockCall::FreeWithCommit(notice)) => self.on_notice(&host, notice),
            Ok(LockCall::Report { term, guard, is_whole }) => self.report(term, guard, is_whole),
            Ok(LockCall::Wake(sessions)) => {
                let owners = self.locks.owners.get();
                owners.iter().for_each(|all| sessions.iter().for_each(|one| all.wake(*one)));
                LockAnswer::Done
            }
            Ok(LockCall::Recall { term, guard, recall }) => {
                let mut handover = Handover { turn: 0, sessions: Vec::new() };
                let note = &mut |held| handover = self.locks.note_handover(guard, held);
                self.locks
                    .owners
                    .get()
                    .into_iter()
                    .for_each(|all| all.hand_over(term, &recall, note));
                LockAnswer::HandedOver(handover)
            }
            Ok(LockCall::OpenChanges(mut rows)) => {
                let owners = self.locks.owners.get();
                rows.retain(|row| owners.is_some_and(|all| all.has_open_change(row)));
                LockAnswer::OpenChanges(rows)
            }
            Err(_) => return Box::pin(std::future::ready(None)),
        };
        Box::pin(std::future::ready(Some(answer.encode())))
    }

    fn report(&self, term: Term, guard: u64, is_whole: bool) -> LockAnswer {
        let state = &mut *lock(&self.locks.state);
        if term < state.reported {
            return LockAnswer::Elsewhere(None);
        }
        if is_whole {
            state.reported = term;
        }
        let lost = state.sessions.iter().filter(|(_, own)| own.has_lost(guard));
        lost.for_each(|(session, _)| self.locks.end(*session));
        let report = |(session, own): (&u64, &OwnLocks)| {
            let locks = own.keys.iter().filter(|_| is_whole && own.guard >= guard);
            let locks = locks.map(|(key, is_exclusive)| (key.clone(), *is_exclusive)).collect();
            SessionReport { session: *session, locks }
        };
        LockAnswer::Report(state.sessions.iter().map(report).collect())
    }
}

/// Listed sets leave space to single rows, and those to advisory locks: the check at commit cannot
/// replace these.
fn has_room(used_bytes: usize, key: &[u8]) -> bool {
    match LockName::of(key) {
        LockName::Rows(set) if !set.hashes.is_empty() => {
            used_bytes + key.len() <= LOCK_BYTES_MAX / 2
        }
        _ => used_bytes <= LOCK_BYTES_MAX / 4 * 3,
    }
}

fn ending(wish: &LockWish, given: &Given) -> LockEnding {
    let lock = |(place, written): &(u32, Timestamp)| {
        wish.locks.get(*place as usize).map(|lock| (lock.clone(), *written))
    };
    let taken = given.taken.iter().filter_map(lock);
    let held = match given.end {
        GivenEnd::Deadlock(_) => {
            return LockEnding::Deadlock { taken: taken.map(|(lock, _)| lock).collect() };
        }
        GivenEnd::Held(place) => wish.locks.get(place as usize).map(|lock| lock.key.clone()),
        GivenEnd::Whole => None,
    };
    let (taken, examined) = (taken.collect(), given.examined as usize);
    let Given { guard, index, granted, .. } = *given;
    LockEnding::Given { taken, examined, held, guard, index, granted }
}

/// `None`: the member does not answer in time.
pub(crate) async fn call_member(
    host: &dyn Host,
    member: NodeId,
    call: &LockCall,
) -> Option<LockAnswer> {
    let answer = host.within(LOCK_CALL, host.call(member, call.encode())).await??;
    LockAnswer::decode(answer).ok()
}

/// Tells the leader which locks are free, until it is dropped.
pub(crate) async fn free((host, tables): (SharedHost, Arc<Tables>)) {
    loop {
        let freed = poll_fn(|context| {
            let mut state = lock(&tables.locks.state);
            if state.to_free.is_empty() {
                state.freeing = Some(context.waker().clone());
                return Poll::Pending;
            }
            let (mut bytes, mut count) = (0, 0);
            for Unlock { freed, .. } in &state.to_free {
                bytes += 64 + freed.keys.iter().map(|key| 4 + key.len()).sum::<usize>();
                if count > 0 && bytes > LOCK_BYTES_MAX {
                    break;
                }
                count += 1;
            }
            let unlocks: Vec<Unlock> = state.to_free.drain(..count).collect();
            let awaited = unlocks.iter().filter(|unlock| !unlock.is_announced);
            state.told = awaited.map(|unlock| unlock.freed.session).collect();
            Poll::Ready(unlocks.into_iter().map(|unlock| unlock.freed).collect())
        });
        let call = LockCall::Free(freed.await);
        let Some(first) = tables.first() else {
            tables.locks.end_telling();
            continue;
        };
        loop {
            let answer = tables.call_leader(&*host, first, &call).await;
            if let Some(LockAnswer::Freed(term)) = answer
                && term >= lock(&tables.locks.state).reported
            {
                break;
            }
            host.pause(if answer.is_some() { LOCK_INTERVAL } else { RETRY_INTERVAL }).await;
        }
        tables.locks.end_telling();
    }
}
