//! Shared Locks: the lock table of a node, and the sessions that wait for locks.
//!
//! Of those that wait for a lock, the first is woken when the lock is free. It may still meet a
//! session that came just then, and waits again. The node's delegations lie under the same mutex as
//! its locks, so a recall finds each lock that was given under one. Not here: what the locks are
//! for (`sql`), who holds them (`sql_transactions`), and those that all nodes know (`table_tasks`).

use crate::limits::LOCK_WAIT;
use bytes::Bytes;
use clocks::{GroupId, Term};
use sql::{Attempt, Locks, Owner, Strength};
use sql_rows::{LockMark, PledgeName, Timestamp};
use sql_transactions::{
    Grant, LockMode, LockName, LockTable, OwnDelegations, Recall, RecentHolders, Scope, SessionLock,
};
use sql_transactions::{LockLayout, LockSite};
use std::collections::BTreeSet;
use std::collections::{BTreeMap, VecDeque};
use std::sync::OnceLock;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use table_tasks::Database;
use table_tasks::{LockOwners, Tables};
use tasks::{Host, SharedHost};
use tokio::sync::oneshot;

/// The sessions of a node.
pub trait SessionList: Send + Sync {
    /// Ends the session with this number.
    fn end(&self, number: u64);
}

/// What all sessions of a node lock. The leader reaches them through it: see
/// [`Tables::set_lock_owners`].
pub struct SharedLocks {
    state: Mutex<State>,
    sessions: Arc<dyn SessionList>,
}

#[derive(Default)]
struct State {
    table: LockTable,
    /// For the sessions whose databases have no home.
    common: Delegated,
    /// By database.
    homes: BTreeMap<u32, Delegated>,
    /// Of each open session.
    databases: BTreeMap<u64, u32>,
    /// Sessions to wake, the first in line at the front.
    lines: BTreeMap<Bytes, VecDeque<Waiting>>,
    /// Sessions that have asked the leader for a lock.
    asking: BTreeMap<u64, oneshot::Sender<()>>,
}

/// What the keepers of one database let this node do. Timestamps of different homes cannot be
/// compared.
#[derive(Default)]
struct Delegated {
    /// `None` for the common keeper.
    layout: Option<Arc<LockLayout>>,
    /// By the main keeper.
    delegations: OwnDelegations,
    /// By the keepers of the rows in other groups.
    in_groups: BTreeMap<GroupId, OwnDelegations>,
    holders: RecentHolders,
}

struct Waiting {
    session: u64,
    wake: oneshot::Sender<()>,
}

impl Delegated {
    /// Whether each keeper of the lock has delegated it.
    fn covers(&self, key: &Bytes, is_exclusive: bool) -> bool {
        let covers = |keeper| match keeper {
            None => self.delegations.covers(key, is_exclusive),
            Some(group) => {
                self.in_groups.get(&group).is_some_and(|it| it.covers(key, is_exclusive))
            }
        };
        match &self.layout {
            Some(layout) if !layout.ranges.is_empty() => layout.ranges.keepers(key).all(covers),
            _ => covers(None),
        }
    }

    /// `None` if the keeper is of another epoch.
    fn by(&mut self, site: LockSite) -> Option<&mut OwnDelegations> {
        self.layout.as_ref().is_none_or(|layout| layout.has(site)).then(|| match site.id().1 {
            None => &mut self.delegations,
            Some(group) => self.in_groups.entry(group).or_default(),
        })
    }
}

impl SharedLocks {
    /// Nothing is locked.
    pub fn new(sessions: Arc<dyn SessionList>) -> SharedLocks {
        SharedLocks { state: Mutex::default(), sessions }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The session's locks belong to this database from now on.
    pub(crate) fn open_session(&self, session: u64, database: u32) {
        self.state().databases.insert(session, database);
    }

    /// Returns when the session may get the lock, or after a while.
    pub(crate) async fn freed(&self, host: &dyn Host, session: u64, key: &Bytes) {
        let (wake, woken) = oneshot::channel();
        {
            let mut state = self.state();
            // It may have become free since the session asked.
            if state.table.wanted_by(session).is_none() || !state.table.is_closed_to(session, key) {
                return;
            }
            let line = state.lines.entry(key.clone()).or_default();
            line.retain(|waiting| !waiting.wake.is_closed());
            line.push_back(Waiting { session, wake });
        }
        // The sender is only dropped with the table.
        host.within(LOCK_WAIT, woken).await;
    }

    /// Returns what ends once the leader has a lock for the session.
    pub(crate) fn expect(&self, session: u64) -> oneshot::Receiver<()> {
        let (wake, woken) = oneshot::channel();
        self.state().asking.insert(session, wake);
        woken
    }

    pub(crate) fn expect_nothing(&self, session: u64) {
        self.state().asking.remove(&session);
    }

    /// Whether this node gives all row locks of the session's database by itself.
    pub(crate) fn are_all_delegated(&self, session: u64) -> bool {
        self.state().delegated(session).delegations.cover_everything()
    }

    /// Which sessions wait for which.
    pub(crate) fn waits(&self) -> Vec<(u64, u64)> {
        self.state().table.waits()
    }

    /// The session waits at the leader instead.
    pub(crate) fn leave_line(&self, session: u64) {
        self.state().unlock(session, &[]);
    }

    /// Whether the session's transaction will free this lock.
    pub(crate) fn has(&self, session: u64, key: &Bytes) -> bool {
        self.state().table.has(session, key, false)
    }

    /// What the sessions of this node wait for, here or at the leader, and those of their locks
    /// that have such names.
    pub fn show(&self, tables: &Tables, is_meant: impl Fn(&Bytes) -> bool) -> Vec<SessionLock> {
        let mut locks = tables.leader_locks(&is_meant);
        let state = self.state();
        locks.extend(state.table.holders(is_meant).into_iter().chain(state.table.waiters()));
        drop(state);
        locks.sort_unstable();
        locks.dedup();
        locks
    }
}

impl LockOwners for SharedLocks {
    fn wake(&self, session: u64) {
        let wake = self.state().asking.remove(&session);
        // It may have stopped waiting.
        let _ = wake.map(|wake| wake.send(()));
    }

    fn end(&self, session: u64) {
        self.sessions.end(session);
    }

    fn accept(&self, (site, term): (LockSite, Term), grant: &Grant, clock: Timestamp) {
        let mut state = self.state();
        let Some(own) = state.at(site) else { return };
        if let Some(delegations) = own.by(site) {
            delegations.accept(term, grant);
            own.holders.note_all(clock);
        }
    }

    fn hand_over(
        &self,
        (site, term): (LockSite, Term),
        recall: &Recall,
        note: &mut dyn FnMut(Vec<SessionLock>),
    ) {
        let state = &mut *self.state();
        if let Some(delegations) = state.at(site).and_then(|own| own.by(site)) {
            delegations.give_back(term, recall);
        }
        let layout = state.at(site).and_then(|own| own.layout.clone());
        let is_recalled = |key: &Bytes| {
            recall.covers(key)
                && layout.as_ref().is_none_or(|layout| layout.ranges.is_kept_by(key, site.id().1))
        };
        let mut holders = state.table.holders(is_recalled);
        holders.retain(|holder| state.site_of(holder.session) == site.database);
        note(holders);
        // Those who wait have to do so at the leader now.
        let mut waiters = state.table.waiters();
        waiters.retain(|it| is_recalled(&it.key) && state.site_of(it.session) == site.database);
        for waiter in &waiters {
            state.table.unlock(waiter.session, &[]);
        }
        let keys: BTreeSet<&Bytes> = waiters.iter().map(|waiter| &waiter.key).collect();
        let lines = state.lines.extract_if(.., |key, _| keys.contains(key));
        lines.flat_map(|(_, line)| line).for_each(|waiting| _ = waiting.wake.send(()));
    }

    fn waits(&self) -> Vec<(u64, u64)> {
        SharedLocks::waits(self)
    }

    /// A new keeper has delegated nothing, and recalls the locks that sessions hold before it gives
    /// any.
    fn follow_layout(&self, layout: &Arc<LockLayout>) {
        let mut state = self.state();
        let own = state.homes.entry(layout.main.database).or_default();
        if own.layout.as_ref().is_none_or(|known| known.main.epoch < layout.main.epoch) {
            let holders = std::mem::take(&mut own.holders);
            *own = Delegated { layout: Some(Arc::clone(layout)), holders, ..Delegated::default() };
        }
    }

    fn forget_site(&self, database: u32) {
        self.state().homes.remove(&database);
    }

    fn has_open_change(&self, row: &Bytes) -> bool {
        self.state().table.changers(row).next().is_some()
    }
}

impl State {
    /// See [`LockSite::database`].
    fn site_of(&self, session: u64) -> u32 {
        if self.homes.is_empty() {
            return LockSite::COMMON;
        }
        let database = self.databases.get(&session).filter(|it| self.homes.contains_key(it));
        database.copied().unwrap_or(LockSite::COMMON)
    }

    fn delegated(&self, session: u64) -> &Delegated {
        self.homes.get(&self.site_of(session)).unwrap_or(&self.common)
    }

    /// That of the keeper's database.
    fn at(&mut self, site: LockSite) -> Option<&mut Delegated> {
        if site.is_common() { Some(&mut self.common) } else { self.homes.get_mut(&site.database) }
    }

    /// Whether the session can have the lock without the leader.
    fn gives(&self, session: u64, key: &Bytes, is_exclusive: bool) -> bool {
        self.delegated(session).covers(key, is_exclusive)
            || self.table.has(session, key, is_exclusive)
            || Scope::of(key).is_none()
    }

    fn lock(&mut self, owner: Owner, key: &Bytes, strength: Strength, waits: bool) -> Attempt {
        let before = self.table.wanted_by(owner.0).filter(|wanted| *wanted != key).cloned();
        let attempt = self.table.lock_in_turn(owner.0, key, strength == Strength::Exclusive, waits);
        // It has left the line for a lock that may be free, so no release would wake the next one.
        if let Some(left) = before.filter(|wanted| self.table.wanted_by(owner.0) != Some(wanted))
            && self.table.is_free(&left)
        {
            self.wake_first(&left);
        }
        attempt
    }

    /// Frees locks, and the session's place in line.
    fn unlock(&mut self, session: u64, keys: &[Bytes]) {
        let wanted = self.table.wanted_by(session).cloned();
        self.table.unlock(session, keys);
        let freed = self.table.freed_from_sets();
        keys.iter().chain(&wanted).chain(&freed).for_each(|key| self.wake_first(key));
    }

    /// Wakes the first in line, and with it those behind who can share the lock with it.
    fn wake_first(&mut self, key: &Bytes) {
        let Some(line) = self.lines.get_mut(key) else { return };
        let next = self.table.next(key);
        if let Some(at) = line.iter().position(|waiting| Some(waiting.session) == next)
            && let Some(next) = line.remove(at)
        {
            line.push_front(next);
        }
        let mut shares = true;
        while shares && let Some(Waiting { session, wake }) = line.pop_front() {
            let is_alone = self.table.wants_exclusive(session);
            // Some have gone while they waited.
            if wake.send(()).is_ok() {
                let follower = line.front().map(|waiting| waiting.session);
                let follows = |session| !self.table.wants_exclusive(session);
                shares = !is_alone && follower.is_some_and(follows);
            }
        }
        if line.is_empty() {
            self.lines.remove(key);
        }
    }
}

/// The locks as one session uses them.
pub(crate) struct SessionLocks {
    pub(crate) session: u64,
    pub(crate) database: Arc<OnceLock<Arc<Database>>>,
    pub(crate) shared: Arc<SharedLocks>,
    pub(crate) host: SharedHost,
    pub(crate) tables: Arc<Tables>,
}

impl Locks for SessionLocks {
    fn lock(&self, owner: Owner, key: &Bytes, strength: Strength, waits: bool) -> Attempt {
        self.shared.state().lock(owner, key, strength, waits)
    }

    fn lock_if_delegated(
        &self,
        owner: Owner,
        key: &Bytes,
        strength: Strength,
        waits: bool,
    ) -> Option<Attempt> {
        let are_delegated = self.are_delegated();
        let mut state = self.shared.state();
        let gives = !are_delegated || state.gives(owner.0, key, strength == Strength::Exclusive);
        gives.then(|| state.lock(owner, key, strength, waits))
    }

    fn await_change(&self, owner: Owner, row: &Bytes) -> Attempt {
        let mut state = self.shared.state();
        let was_in_line = state.table.wanted_by(owner.0) == Some(row);
        let attempt = state.table.await_change(owner.0, row);
        // It has taken nothing, so no release would wake the next one.
        if was_in_line && attempt == Attempt::Taken {
            state.wake_first(row);
        }
        attempt
    }

    fn note_unchanged(&self, row: &Bytes) {
        self.shared.state().table.note_unchanged(row);
    }

    fn needs_leader(&self, owner: Owner, key: &Bytes, mode: LockMode) -> bool {
        if !self.are_delegated() {
            return false;
        }
        let state = self.shared.state();
        let has_keys = || state.table.has(owner.0, &LockName::KeysOf(key).key(), true);
        !state.gives(owner.0, key, mode.is_exclusive())
            || (mode == LockMode::WithKeys
                && !state.delegated(owner.0).covers(key, true)
                && !has_keys())
    }

    /// The transaction that held the lock before has been applied here.
    fn is_written_after(&self, key: &Bytes, seen: Timestamp) -> bool {
        self.tables.is_written_after(&*self.host, self.database.get().map(Arc::as_ref), key, seen)
    }

    fn knows_pledges(&self) -> bool {
        self.tables.knows_pledges()
    }

    fn pledge_on(&self, key: &Bytes, lock: LockMark) -> Option<(GroupId, PledgeName)> {
        self.tables.pledge_on(&*self.host, self.database.get()?.number(), key, lock)
    }

    fn prepared_transactions(&self) -> usize {
        let database = self.database.get();
        database.map_or(0, |it| self.tables.prepared_transactions(&*self.host, it.number()))
    }

    fn note_commit(&self, locks: &mut dyn Iterator<Item = (&Bytes, Strength)>, at: Timestamp) {
        let state = &mut *self.shared.state();
        let site = state.site_of(self.session);
        let holders = &mut state.homes.get_mut(&site).unwrap_or(&mut state.common).holders;
        for (key, strength) in locks {
            holders.note(key, strength == Strength::Exclusive, at);
        }
    }

    fn last_conflicting_commit(&self, key: &Bytes, strength: Strength) -> Timestamp {
        self.shared
            .state()
            .delegated(self.session)
            .holders
            .last_conflicting(key, strength == Strength::Exclusive)
    }

    fn unlock(&self, owner: Owner, keys: &[Bytes]) {
        self.shared.state().unlock(owner.0, keys);
        self.tables.unlock(owner.0, keys);
    }

    fn are_shared(&self) -> bool {
        self.tables.shares_locks(&*self.host)
    }

    fn are_delegated(&self) -> bool {
        self.tables.delegates_locks(&*self.host)
    }
}

impl Drop for SessionLocks {
    fn drop(&mut self) {
        self.shared.expect_nothing(self.session);
        self.tables.end_locks(self.session);
        self.shared.state().databases.remove(&self.session);
    }
}
