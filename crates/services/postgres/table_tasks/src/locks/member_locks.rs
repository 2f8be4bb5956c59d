//! Member Locks: the locks that keepers have given to the sessions of this member.
//!
//! A session's locks belong to the keepers of its database, or to the common one while the database
//! has no home. When a database gets another keeper, that one asks all members for their locks, as
//! after an election. Invariant: once a member has answered a keeper, it accepts no lock from an
//! earlier one, which is one of an earlier epoch or of an earlier term.

use super::{LockOwners, LockWish, has_room};
use crate::limits::LOCK_BYTES_MAX;
use crate::lock;
use crate::shared_calls::SharedCalls;
use bytes::Bytes;
use clocks::{GroupId, NodeId, Term};
use mutants::{Bug, planted};
use sql_transactions::{
    FreedLocks, Given, GivenEnd, Handover, KeeperRole, LockAnswer, LockLayout, LockMode, LockName,
    LockSite, Scope, SessionLock, SessionReport, SiteId, WaitGraph, WaitPolicy, WaitingSession,
    WantedLock, is_advisory,
};
use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Poll, Waker};

#[derive(Default)]
pub(crate) struct MemberLocks {
    state: Mutex<State>,
    turns: AtomicU64,
    pub(super) owners: OnceLock<Arc<dyn LockOwners>>,
    /// The feature level, and the index of the consistent core from which it has to be read again.
    pub(super) level: AtomicU32,
    pub(super) level_stale_at: AtomicU64,
    /// Who led each group when this member asked last, if that is not known otherwise.
    pub(super) leaders: Mutex<BTreeMap<GroupId, Option<NodeId>>>,
    pub(super) wait_calls: Arc<SharedCalls<(), Arc<WaitGraph>>>,
    /// The sessions of spread databases that wait for a lock of this member.
    pub(super) local_waits: Mutex<BTreeMap<u64, WaitingSession>>,
}

#[derive(Default)]
struct State {
    sessions: BTreeMap<u64, OwnLocks>,
    /// Of all open sessions, with or without locks.
    databases: BTreeMap<u64, u32>,
    /// The keepers of the databases that have homes.
    layouts: BTreeMap<u32, Arc<LockLayout>>,
    /// Of all keys.
    bytes: usize,
    /// For each site: the last term whose leader was told all locks.
    reported: BTreeMap<SiteId, Term>,
    to_free: Vec<Unlock>,
    freeing: Option<Waker>,
    /// For each site with a call under way: the sessions that wait for it.
    told: BTreeMap<SiteId, Vec<u64>>,
    /// Sessions that go on once the keeper knows which of their locks are free.
    expecting: BTreeMap<u64, Waker>,
}

struct Unlock {
    site: SiteId,
    freed: FreedLocks,
    /// The keeper has a notice, and finds by itself that these locks are free.
    is_announced: bool,
}

#[derive(Default)]
struct OwnLocks {
    is_asking: bool,
    waits_for: Option<WantedLock>,
    /// Where and since when, while it waits.
    wait: Option<(SiteId, WaitingSession)>,
    guard: u64,
    /// The turn of its commit notice, while the keeper has heard nothing later of the session.
    announced: Option<u64>,
    /// With whether the lock is exclusive.
    keys: BTreeMap<Bytes, bool>,
}

const COMMON: SiteId = (LockSite::COMMON, None);

/// The keepers of a lock, each once.
fn sites_of(LockLayout { main, ranges }: &LockLayout, key: &[u8]) -> BTreeSet<SiteId> {
    ranges.keepers(key).map(|group| (main.database, group)).collect()
}

impl State {
    /// `None` stands for the common keeper.
    fn layout_of(&self, session: u64) -> Option<&Arc<LockLayout>> {
        if self.layouts.is_empty() {
            return None;
        }
        self.layouts.get(self.databases.get(&session)?)
    }

    /// See [`LockSite::database`].
    fn site_of(&self, session: u64) -> u32 {
        self.layout_of(session).map_or(LockSite::COMMON, |layout| layout.main.database)
    }

    /// The ranges of its database, if that has several keepers.
    fn split_of(&self, session: u64) -> Option<Arc<LockLayout>> {
        self.layout_of(session).filter(|layout| !layout.ranges.is_empty()).cloned()
    }

    fn site(&self, (database, group): SiteId, first: GroupId) -> LockSite {
        self.layouts.get(&database).map_or(LockSite::common(first), |layout| layout.site(group))
    }

    fn is_current(&self, site: LockSite) -> bool {
        site.is_common() || self.layouts.get(&site.database).is_some_and(|layout| layout.has(site))
    }

    fn is_last_keeper(&self, site: LockSite, term: Term) -> bool {
        self.is_current(site) && self.reported.get(&site.id()).is_none_or(|last| term >= *last)
    }

    fn is_freeing(&self, session: u64) -> bool {
        let is_awaited = |unlock: &Unlock| unlock.freed.session == session && !unlock.is_announced;
        self.told.values().flatten().any(|told| *told == session)
            || self.to_free.iter().any(is_awaited)
    }

    fn forget_if_idle(&mut self, session: u64) {
        let is_idle =
            |own: &OwnLocks| !own.is_asking && own.waits_for.is_none() && own.keys.is_empty();
        if self.sessions.get(&session).is_some_and(is_idle) {
            self.sessions.remove(&session);
        }
    }

    fn wake_freeing(&mut self) {
        self.freeing.take().into_iter().for_each(Waker::wake);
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

/// Sessions and their keepers.
impl MemberLocks {
    pub(crate) fn open_session(&self, session: u64, database: u32) {
        lock(&self.state).databases.insert(session, database);
    }

    pub(super) fn close_session(&self, session: u64) {
        let own = lock(&self.state).sessions.get(&session).map(|own| own.keys.clone());
        if let Some(keys) = own {
            self.unlock(session, &keys.into_keys().collect::<Vec<_>>());
        }
        lock(&self.state).databases.remove(&session);
    }

    /// Has the locks of a database go to these keepers. False: they are known, or later ones are.
    pub(crate) fn adopt(&self, layout: LockLayout) -> bool {
        let (site, layout, mut waiting) = (layout.main, Arc::new(layout), Vec::new());
        {
            let State { sessions, databases, layouts, reported, .. } = &mut *lock(&self.state);
            if layouts.get(&site.database).is_some_and(|known| known.main.epoch >= site.epoch) {
                return false;
            }
            let was_common = layouts.insert(site.database, Arc::clone(&layout)).is_none();
            reported.retain(|(database, _), _| *database != site.database);
            let is_own = |session: &u64| databases.get(session) == Some(&site.database);
            for (session, own) in sessions.iter_mut().filter(|(session, _)| is_own(session)) {
                // The guards of a database begin at zero, and outlast its moves.
                (own.guard, own.announced) = (if was_common { 0 } else { own.guard }, None);
                waiting.extend(own.waits_for.as_ref().map(|_| *session));
            }
        }
        if let Some(owners) = self.owners.get() {
            owners.follow_layout(&layout);
            waiting.into_iter().for_each(|session| owners.wake(session));
        }
        true
    }

    /// For a database that has no sessions, or whose sessions were told to end.
    pub(crate) fn forget(&self, database: u32) {
        {
            let state = &mut *lock(&self.state);
            state.layouts.remove(&database);
            state.reported.retain(|(own, _), _| *own != database);
        }
        self.owners.get().into_iter().for_each(|owners| owners.forget_site(database));
    }

    /// The keeper with this name, or the common one. `None`: it keeps no rows any more.
    pub(super) fn site(&self, id: SiteId, first: GroupId) -> Option<LockSite> {
        let state = lock(&self.state);
        let has_rows = |group| state.layouts.get(&id.0).is_some_and(|it| it.ranges.has(group));
        id.1.is_none_or(has_rows).then(|| state.site(id, first))
    }

    pub(super) fn layout(&self, database: u32) -> Option<Arc<LockLayout>> {
        lock(&self.state).layouts.get(&database).cloned()
    }

    pub(super) fn layout_of(&self, session: u64) -> Option<Arc<LockLayout>> {
        lock(&self.state).layout_of(session).cloned()
    }

    /// The sessions that wait at a keeper.
    pub(super) fn waiting(&self) -> BTreeMap<u64, WaitingSession> {
        let sessions = &lock(&self.state).sessions;
        let waiting = sessions.iter().filter(|(_, own)| own.waits_for.is_some());
        waiting.filter_map(|(session, own)| Some((*session, own.wait?.1))).collect()
    }

    /// Whether this member knows of no later keeper for the site's database.
    pub(super) fn is_current(&self, site: LockSite) -> bool {
        lock(&self.state).is_current(site)
    }

    /// The same for the leader of one term.
    pub(super) fn is_last_keeper(&self, site: LockSite, term: Term) -> bool {
        lock(&self.state).is_last_keeper(site, term)
    }

    /// The sessions that have locks or want some, for a keeper.
    pub(super) fn report(
        &self,
        (site, term): (LockSite, Term),
        guard: u64,
        is_whole: bool,
    ) -> LockAnswer {
        let state = &mut *lock(&self.state);
        if state.is_current(site) && !state.is_last_keeper(site, term) {
            return LockAnswer::Elsewhere(None);
        }
        if is_whole && state.is_current(site) {
            state.reported.insert(site.id(), term);
        }
        let layout = state.layouts.get(&site.database).filter(|layout| layout.has(site));
        let is_there = |key| layout.is_none_or(|it| it.ranges.is_kept_by(key, site.id().1));
        let mut reports = Vec::new();
        for (session, own) in &state.sessions {
            let own_site = state.site_of(*session);
            let is_kept = own_site == site.database && state.is_current(site);
            if is_kept && own.has_lost(guard) {
                self.end(*session);
            }
            // An earlier keeper may still serve other members, so it goes on hearing of these
            // locks.
            if own_site == site.database || site.is_common() {
                let locks =
                    own.keys.iter().filter(|_| is_whole && (own.guard >= guard || !is_kept));
                let locks = locks.filter(|(key, _)| is_there(key));
                let locks = locks.map(|(key, is_exclusive)| (key.clone(), *is_exclusive)).collect();
                reports.push(SessionReport { session: *session, locks });
            }
        }
        LockAnswer::Report(reports)
    }

    /// See [`Tables::leader_locks`](crate::Tables::leader_locks).
    pub(super) fn shown(&self, is_meant: impl Fn(&Bytes) -> bool) -> Vec<SessionLock> {
        let mut locks = Vec::new();
        for (&session, own) in &lock(&self.state).sessions {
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

    /// Of all keys.
    pub(super) fn bytes(&self) -> usize {
        lock(&self.state).bytes
    }

    pub(super) fn next_turn(&self) -> u64 {
        self.turns.fetch_add(1, Ordering::Relaxed) + 1
    }

    /// The session depends on a lock that it does not have any more.
    fn end(&self, session: u64) {
        self.owners.get().into_iter().for_each(|owners| owners.end(session));
    }

    /// The record of a session that gets locks from a keeper with this guard.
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

    /// Notes the locks that the keeper is about to learn, as far as there is room for them.
    pub(super) fn note_handover(&self, guard: u64, held: Vec<SessionLock>) -> Handover {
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
        Handover { turn: self.next_turn(), sessions: sessions.collect() }
    }
}

/// Freeing locks.
impl MemberLocks {
    /// See [`Tables::unlock`](crate::Tables::unlock).
    pub(super) fn unlock(&self, session: u64, keys: &[Bytes]) {
        self.unlock_in(&mut lock(&self.state), session, keys);
    }

    fn unlock_in(&self, state: &mut State, session: u64, keys: &[Bytes]) {
        let Some(own) = state.sessions.get_mut(&session) else { return };
        let mut freed: Vec<Bytes> =
            keys.iter().filter(|key| own.keys.remove(*key).is_some()).cloned().collect();
        state.bytes -= freed.iter().map(Bytes::len).sum::<usize>();
        // It may have waited for a stronger form of a lock that it keeps.
        let wanted = own.waits_for.take();
        let names = wanted.iter().flat_map(WantedLock::names);
        freed.extend(names.filter(|name| !own.keys.contains_key(name)));
        if !freed.is_empty() || wanted.is_some() {
            self.free_later(state, session, freed, wanted.as_slice());
        }
        state.forget_if_idle(session);
    }

    /// Must be called whenever a keeper may have more than this member knows. The session waits for
    /// none of the `wanted` locks any more.
    fn free_later(&self, state: &mut State, session: u64, keys: Vec<Bytes>, wanted: &[WantedLock]) {
        let Some(layout) = state.split_of(session) else {
            return self.free_at(state, ((state.site_of(session), None), session), keys);
        };
        let sites = |key: &Bytes| sites_of(&layout, key);
        let waited = wanted.iter().flat_map(|lock| sites(&lock.key));
        let mut by_site: BTreeMap<_, _> = waited.map(|site| (site, Vec::new())).collect();
        for key in keys {
            sites(&key).into_iter().for_each(|it| by_site.entry(it).or_default().push(key.clone()));
        }
        by_site.into_iter().for_each(|(site, keys)| self.free_at(state, (site, session), keys));
    }

    fn free_at(&self, state: &mut State, (site, session): (SiteId, u64), keys: Vec<Bytes>) {
        let turn = self.next_turn();
        state.sessions.entry(session).and_modify(|own| own.announced = None);
        let same = |one: &&mut Unlock| {
            one.site == site && one.freed.session == session && one.freed.keys == keys
        };
        match state.to_free.iter_mut().find(same) {
            // The keeper does not answer, and the session has asked several times.
            Some(known) => (known.freed.turn, known.is_announced) = (turn, false),
            None => {
                let freed = FreedLocks { session, turn, keys };
                state.to_free.push(Unlock { site, freed, is_announced: false });
            }
        }
        state.wake_freeing();
    }

    /// Whether the session may have a lock at its keeper.
    pub(super) fn has_any(&self, session: u64) -> bool {
        lock(&self.state).sessions.contains_key(&session)
    }

    /// The session's locks with a scope, all of which end with its transaction, and the first of
    /// these rows that it holds alone. `None` unless the first group's leader keeps them.
    pub(super) fn announce<'a>(
        &self,
        session: u64,
        first: GroupId,
        mut rows: impl Iterator<Item = &'a Bytes>,
    ) -> Option<(LockSite, FreedLocks, Bytes)> {
        let state = &mut *lock(&self.state);
        let site = state.site((state.site_of(session), None), first);
        let is_only = site.group == first && site.role == KeeperRole::Only;
        let own = state.sessions.get_mut(&session).filter(|_| is_only)?;
        let keys: Vec<Bytes> =
            own.keys.keys().filter(|key| Scope::of(key).is_some()).cloned().collect();
        let is_held = |row: &&Bytes| own.keys.get(*row) == Some(&true) && Scope::of(row).is_some();
        let row = rows.find(is_held)?.clone();
        let turn = *own.announced.insert(self.next_turn());
        Some((site, FreedLocks { session, turn, keys }, row))
    }

    /// Frees the locks of a notice that this keeper has, unless it has lapsed.
    pub(super) fn free_announced(&self, (site, term): (LockSite, Term), mut freed: FreedLocks) {
        let (state, session) = (&mut *lock(&self.state), freed.session);
        let is_last_keeper = state.is_last_keeper(site, term);
        let Some(own) = state.sessions.get_mut(&session) else { return };
        if own.announced.take() != Some(freed.turn) || !is_last_keeper {
            return;
        }
        freed.keys.retain(|key| own.keys.remove(key).is_some());
        state.bytes -= freed.keys.iter().map(Bytes::len).sum::<usize>();
        freed.turn = self.next_turn();
        state.to_free.push(Unlock { site: site.id(), freed, is_announced: true });
        state.wake_freeing();
        state.forget_if_idle(session);
    }

    /// The content of the next call to a site that has none under way.
    pub(super) async fn next_freed(&self) -> (SiteId, Vec<FreedLocks>) {
        poll_fn(|context| {
            let State { to_free, freeing, told, .. } = &mut *lock(&self.state);
            let mut sites = to_free.iter().map(|unlock| unlock.site);
            let Some(site) = sites.find(|site| !told.contains_key(site)) else {
                *freeing = Some(context.waker().clone());
                return Poll::Pending;
            };
            let (mut bytes, mut is_first) = (0, true);
            let fits = |Unlock { site: own, freed, .. }: &mut Unlock| {
                *own == site && {
                    bytes += 64 + freed.keys.iter().map(|key| 4 + key.len()).sum::<usize>();
                    std::mem::take(&mut is_first) || bytes <= LOCK_BYTES_MAX
                }
            };
            let unlocks: Vec<Unlock> = to_free.extract_if(.., fits).collect();
            let awaited = unlocks.iter().filter(|unlock| !unlock.is_announced);
            told.insert(site, awaited.map(|unlock| unlock.freed.session).collect());
            Poll::Ready((site, unlocks.into_iter().map(|unlock| unlock.freed).collect()))
        })
        .await
    }

    pub(super) fn end_telling(&self, site: SiteId) {
        let state = &mut *lock(&self.state);
        state.told.remove(&site);
        std::mem::take(&mut state.expecting).into_values().for_each(Waker::wake);
    }

    /// For a task that follows one which was dropped during its calls.
    pub(super) fn end_all_telling(&self) {
        lock(&self.state).told.clear();
        self.end_telling(COMMON);
    }

    /// See [`Tables::freed`](crate::Tables::freed).
    pub(super) async fn freed(&self, session: u64) {
        poll_fn(|context| {
            let state = &mut *lock(&self.state);
            if !state.is_freeing(session) {
                state.expecting.remove(&session);
                return Poll::Ready(());
            }
            state.expecting.insert(session, context.waker().clone());
            Poll::Pending
        })
        .await;
    }

    pub(super) fn is_freeing(&self, session: u64) -> bool {
        lock(&self.state).is_freeing(session)
    }
}

/// A question to the keepers of a wish's first locks. If it is dropped without an answer, all that
/// they may have given is freed.
pub(super) struct Asking<'a> {
    locks: &'a MemberLocks,
    session: u64,
    pub(super) wanted: &'a [WantedLock],
    /// In the order in which they are asked. There are several only for one set of rows.
    pub(super) sites: Vec<LockSite>,
    is_answered: bool,
}

impl<'a> Asking<'a> {
    /// Takes the first locks of the wish, as far as the same keeper has them.
    pub(super) fn begin(locks: &'a MemberLocks, wish: &'a LockWish, first: GroupId) -> Asking<'a> {
        let (state, session) = (&mut *lock(&locks.state), wish.session);
        let (mut wanted, mut ids) = (&wish.locks[..], vec![(state.site_of(session), None)]);
        if let (Some(layout), Some(head)) = (state.split_of(session), wish.locks.first()) {
            let sites = |lock: &WantedLock| sites_of(&layout, &lock.key);
            let own = sites(head);
            let is_same = |lock: &&WantedLock| own.len() == 1 && sites(lock) == own;
            wanted = &wanted[..1 + wanted[1..].iter().take_while(is_same).count()];
            // A keeper ends a session's last wait with its next request, but only its own.
            let waits = state.sessions.get(&session).and_then(|it| it.waits_for.as_ref());
            if waits.is_some_and(|it| it != head && (own.len() > 1 || sites(it) != own)) {
                locks.unlock_in(state, session, &[]);
            }
            ids = own.into_iter().collect();
        }
        state.sessions.entry(session).or_default().is_asking = true;
        let sites = ids.into_iter().map(|id| state.site(id, first)).collect();
        Asking { locks, session, wanted, sites, is_answered: false }
    }

    /// Whether no later keeper has asked for this member's locks. It would not know these.
    pub(super) fn accepts(&self, site: LockSite, given: &Given) -> bool {
        self.accepts_in(&lock(&self.locks.state), site, given)
    }

    fn accepts_in(&self, state: &State, site: LockSite, given: &Given) -> bool {
        state.site_of(self.session) == site.database && state.is_last_keeper(site, given.term)
    }

    /// Notes what the last keeper has given, unless it is not [accepted](Asking::accepts).
    pub(super) fn note(
        mut self,
        (site, given): (LockSite, &Given),
        wait_policy: WaitPolicy,
        wall_ms: u64,
    ) -> bool {
        let (state, session) = (&mut *lock(&self.locks.state), self.session);
        if !self.accepts_in(state, site, given) {
            return false;
        }
        let own = match site.role {
            KeeperRole::Rows => state.sessions.entry(session).or_default(),
            _ => self.locks.guarded(&mut state.sessions, session, given.guard),
        };
        let waited_for = own.waits_for.take();
        own.is_asking = false;
        for (place, _) in &given.taken {
            let lock = self.wanted.get(*place as usize);
            let Some(lock) = lock.filter(|lock| lock.mode != LockMode::WaitOnly) else { continue };
            let add = |name| own.add(name, lock.mode.is_exclusive());
            state.bytes += lock.names().map(add).sum::<usize>();
        }
        if let (GivenEnd::Held(place), WaitPolicy::Waits) = (given.end, wait_policy) {
            own.waits_for = self.wanted.get(place as usize).cloned();
            if own.waits_for != waited_for || own.wait.is_none_or(|(at, _)| at != site.id()) {
                let wait = WaitingSession { group: Some(site.group), since: wall_ms };
                own.wait = Some((site.id(), wait));
            }
        }
        // The earlier keepers of a set that it neither has nor waits for have to take it back.
        self.is_answered =
            self.sites.len() == 1 || own.waits_for.is_some() || !given.taken.is_empty();
        state.forget_if_idle(session);
        true
    }
}

impl Drop for Asking<'_> {
    fn drop(&mut self) {
        if self.is_answered {
            return;
        }
        let state = &mut *lock(&self.locks.state);
        let own = state.sessions.entry(self.session).or_default();
        own.is_asking = false;
        let is_new = |key: &Bytes| !own.keys.contains_key(key);
        let keys = self.wanted.iter().flat_map(WantedLock::names).filter(is_new).collect();
        self.locks.free_later(state, self.session, keys, self.wanted);
        state.forget_if_idle(self.session);
    }
}
