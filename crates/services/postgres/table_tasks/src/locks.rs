//! Locks that all nodes know: the part of the member whose sessions want them.
//!
//! The leader of the first group keeps them (`lock_leader`). This member remembers what its
//! sessions have, so that a new leader can learn it. Invariant: a lock that the leader may have
//! given is either known here or about to be freed there.

use crate::limits::{
    ASKED_BYTES_MAX, CLUSTER_TIMEOUT, LOCK_BYTES_MAX, LOCK_CALL, LOCK_INTERVAL, LOCKS_LEVEL,
    RETRY_INTERVAL,
};
use crate::{Tables, lock};
use bytes::Bytes;
use clocks::{GroupId, NodeId, Term};
use rows::Timestamp;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Poll, Waker};
use tasks::{Host, Pending, SharedHost};
use transactions::{
    FreedLocks, Given, GivenEnd, LockAnswer, LockAsk, LockCall, Patience, SessionReport,
    is_advisory,
};

/// Locks that a session wants.
#[derive(Clone, Debug)]
pub struct LockWish {
    pub session: u64,
    pub is_exclusive: bool,
    pub patience: Patience,
    /// How many it needs, if it skips some.
    pub enough: usize,
    /// When the rows were read. Those that were changed later are skipped.
    pub seen: Timestamp,
    /// Which sessions of this member wait for which, for locks that only it knows.
    pub waits: Vec<(u64, u64)>,
    pub keys: Vec<Bytes>,
}

/// What a session got.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockEnding {
    Given {
        /// When each row was changed last.
        taken: Vec<(Bytes, Timestamp)>,
        /// So many of the keys were looked at.
        examined: usize,
        /// What the session waits for, or was refused.
        held: Option<Bytes>,
        /// The value of the member's guard.
        guard: u64,
    },
    /// Those who have the lock wait for this session.
    Deadlock,
    /// Some members are of a version that knows no such locks, or there are too many.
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
}

#[derive(Default)]
pub(crate) struct MemberLocks {
    state: Mutex<State>,
    turns: AtomicU64,
    owners: OnceLock<Arc<dyn LockOwners>>,
    is_capable: AtomicBool,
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
    to_free: Vec<FreedLocks>,
    freeing: Option<Waker>,
    /// Sessions whose locks the leader is being told of.
    told: Vec<u64>,
    /// Sessions that go on once the leader knows which of their locks are free.
    expecting: BTreeMap<u64, Waker>,
}

#[derive(Default)]
struct OwnLocks {
    is_asking: bool,
    waits_for: Option<Bytes>,
    guard: u64,
    /// With whether the lock is exclusive.
    keys: BTreeMap<Bytes, bool>,
}

impl OwnLocks {
    /// Whether an advisory lock was given up while this member was silent.
    fn has_lost(&self, guard: u64) -> bool {
        self.guard < guard && self.keys.keys().any(|key| is_advisory(key))
    }
}

impl MemberLocks {
    /// The session relies on a lock that it does not have any more.
    fn end(&self, session: u64) {
        self.owners.get().into_iter().for_each(|owners| owners.end(session));
    }

    /// Must be called whenever the leader may have more than this member knows.
    fn free_later(&self, state: &mut State, session: u64, keys: Vec<Bytes>) {
        let turn = self.turns.fetch_add(1, Ordering::Relaxed) + 1;
        let same = |freed: &&mut FreedLocks| freed.session == session && freed.keys == keys;
        match state.to_free.iter_mut().find(same) {
            // The leader does not answer, and the session has asked several times.
            Some(known) => known.turn = turn,
            None => state.to_free.push(FreedLocks { session, turn, keys }),
        }
        state.freeing.take().into_iter().for_each(Waker::wake);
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
        let own = state.sessions.entry(self.wish.session).or_default();
        (own.is_asking, own.waits_for) = (false, None);
        if own.has_lost(given.guard) {
            self.locks.end(self.wish.session);
        }
        own.guard = given.guard;
        for (place, _) in &given.taken {
            let Some(key) = self.wish.keys.get(*place as usize) else { continue };
            let known = own.keys.insert(key.clone(), self.wish.is_exclusive);
            match known {
                // What was exclusive stays so.
                Some(true) => drop(own.keys.insert(key.clone(), true)),
                Some(false) => {}
                None => state.bytes += key.len(),
            }
        }
        if let GivenEnd::Held(place) = given.end
            && self.wish.patience == Patience::Waits
        {
            own.waits_for = self.wish.keys.get(place as usize).cloned();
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
        let is_new = |key: &&Bytes| !own.keys.contains_key(*key);
        let keys = self.wish.keys.iter().filter(is_new).cloned().collect();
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
        if !self.locks.is_capable.load(Ordering::Relaxed) {
            let level = host.cluster().map_or(0, |core| core.feature_level());
            let is_capable = level >= LOCKS_LEVEL && host.member() != NodeId(0);
            self.locks.is_capable.store(is_capable, Ordering::Relaxed);
        }
        self.locks.is_capable.load(Ordering::Relaxed)
    }

    /// Asks the leader for locks. A session that waits is woken once it can ask again.
    pub async fn lock(&self, host: &dyn Host, wish: &LockWish) -> LockEnding {
        let Some(first) = self.first().filter(|_| self.shares_locks(host)) else {
            return LockEnding::Unknown;
        };
        let bytes = lock(&self.locks.state).bytes;
        let is_for_rows = !wish.keys.iter().any(|key| is_advisory(key));
        // Rows leave half of the space to advisory locks: the check at commit has to do for them.
        if is_for_rows && bytes > LOCK_BYTES_MAX / 2 {
            return LockEnding::Unknown;
        }
        if bytes > LOCK_BYTES_MAX {
            return LockEnding::Refused("the sessions of this node have too many locks".into());
        }
        let mut bytes = 0;
        let fits = |key: &&Bytes| {
            bytes += key.len();
            bytes <= ASKED_BYTES_MAX || bytes == key.len()
        };
        let keys: Vec<Bytes> = wish.keys.iter().take_while(fits).cloned().collect();
        let wish = LockWish { keys, ..wish.clone() };
        let give_up = host.now().after(CLUSTER_TIMEOUT);
        while host.now() < give_up {
            let asking = Asking::begin(&self.locks, &wish);
            let call = LockCall::Ask(self.ask_of(host, &wish));
            let answer = self.call_leader(host, first, &call).await;
            if let Some(LockAnswer::Given(given)) = &answer {
                if !asking.note(given) {
                    // The old leader may be this member, which answers without any wait.
                    host.pause(RETRY_INTERVAL).await;
                    continue;
                }
                let ending = ending(&wish, given);
                if ending == LockEnding::Deadlock {
                    // The statement fails, and asks for nothing more.
                    self.unlock(wish.session, &wish.keys);
                }
                return ending;
            }
            // What it may have got is freed before it asks again.
            drop(asking);
            host.pause(if answer.is_some() { LOCK_INTERVAL } else { RETRY_INTERVAL }).await;
        }
        LockEnding::Refused("the leader of the tables does not answer".to_owned())
    }

    fn ask_of(&self, host: &dyn Host, wish: &LockWish) -> LockAsk {
        LockAsk {
            member: host.member(),
            session: wish.session,
            turn: self.locks.turns.fetch_add(1, Ordering::Relaxed) + 1,
            is_exclusive: wish.is_exclusive,
            patience: wish.patience,
            enough: u32::try_from(wish.enough).unwrap_or(u32::MAX),
            seen: wish.seen,
            waits: wish.waits.clone(),
            keys: wish.keys.clone(),
        }
    }

    /// `None`: the leader is not known, or does not answer.
    async fn call_leader(
        &self,
        host: &dyn Host,
        first: GroupId,
        call: &LockCall,
    ) -> Option<LockAnswer> {
        // A member without a copy of the group does not know its leader, but others do.
        let leader = host.leader(first).or(*lock(&self.locks.leader));
        let leader = leader.or_else(|| {
            let members = host.cluster().and_then(|core| core.members()).unwrap_or_default();
            let others = members.len().max(1);
            let place = usize::try_from(host.random() % others as u128).unwrap_or(0);
            members.get(place).map(|member| member.id)
        })?;
        let answer = call_member(host, leader, call).await;
        *lock(&self.locks.leader) = match answer {
            Some(LockAnswer::Elsewhere(leader)) => leader,
            Some(_) => Some(leader),
            None => None,
        };
        answer
    }

    /// Frees those of these locks that the session has.
    pub fn unlock(&self, session: u64, keys: &[Bytes]) {
        let state = &mut *lock(&self.locks.state);
        let Some(own) = state.sessions.get_mut(&session) else { return };
        let mut freed: Vec<Bytes> =
            keys.iter().filter(|key| own.keys.remove(*key).is_some()).cloned().collect();
        state.bytes -= freed.iter().map(Bytes::len).sum::<usize>();
        freed.extend(own.waits_for.take());
        if !freed.is_empty() {
            self.locks.free_later(state, session, freed);
        }
        MemberLocks::forget_if_idle(state, session);
    }

    /// Returns once the leader knows which locks the session has freed. Others may be refused them
    /// until then.
    pub async fn freed(&self, session: u64) {
        poll_fn(|context| {
            let state = &mut *lock(&self.locks.state);
            let is_known = !state.told.contains(&session)
                && !state.to_free.iter().any(|freed| freed.session == session);
            if is_known {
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

    /// Whether the session waits for a lock.
    pub fn waits_for_lock(&self, session: u64) -> bool {
        let state = lock(&self.locks.state);
        state.sessions.get(&session).is_some_and(|own| own.waits_for.is_some())
    }

    /// Begins to answer a call of another member's tasks. `None`: it is not known here.
    pub fn on_call(self: &Arc<Tables>, host: SharedHost, content: Bytes) -> Pending<Option<Bytes>> {
        let answer = match LockCall::decode(content) {
            Ok(LockCall::Ask(ask)) => return self.on_ask(host, ask),
            Ok(LockCall::Free(freed)) => self.on_free(&host, &freed),
            Ok(LockCall::Report { term, guard, is_whole }) => self.report(term, guard, is_whole),
            Ok(LockCall::Wake(sessions)) => {
                let owners = self.locks.owners.get();
                owners.iter().for_each(|all| sessions.iter().for_each(|one| all.wake(*one)));
                LockAnswer::Done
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

fn ending(wish: &LockWish, given: &Given) -> LockEnding {
    let held = match given.end {
        GivenEnd::Deadlock(_) => return LockEnding::Deadlock,
        GivenEnd::Held(place) => wish.keys.get(place as usize).cloned(),
        GivenEnd::Whole => None,
    };
    let key = |(place, written): &(u32, Timestamp)| {
        wish.keys.get(*place as usize).map(|key| (key.clone(), *written))
    };
    let taken = given.taken.iter().filter_map(key).collect();
    LockEnding::Given { taken, examined: given.examined as usize, held, guard: given.guard }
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
            for freed in &state.to_free {
                bytes += 64 + freed.keys.iter().map(|key| 4 + key.len()).sum::<usize>();
                if count > 0 && bytes > LOCK_BYTES_MAX {
                    break;
                }
                count += 1;
            }
            let freed: Vec<FreedLocks> = state.to_free.drain(..count).collect();
            state.told = freed.iter().map(|freed| freed.session).collect();
            Poll::Ready(freed)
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
