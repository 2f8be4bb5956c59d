//! Shared Locks: the lock table of a node, and the sessions that wait for locks.
//!
//! Of those that wait for a lock, the first is woken when the lock is free. It may still meet a
//! session that came just then, and waits again. Not here: what the locks are for (`sql`), who
//! holds them (`transactions`), and those that all nodes know (`table_tasks`).

use crate::limits::LOCK_WAIT;
use bytes::Bytes;
use rows::Timestamp;
use sql::{Attempt, Locks, Owner, Strength};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use table_tasks::{LockOwners, Tables};
use tasks::{Host, SharedHost};
use tokio::sync::oneshot;
use transactions::LockTable;

/// The sessions of a node.
pub trait SessionList: Send + Sync {
    /// The number of the session with this process id.
    fn number(&self, process_id: i32) -> Option<u64>;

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
    /// Sessions to wake, the first in line at the front.
    lines: BTreeMap<Bytes, VecDeque<Waiting>>,
    /// Sessions that have asked the leader for a lock.
    asking: BTreeMap<u64, oneshot::Sender<()>>,
}

struct Waiting {
    session: u64,
    wake: oneshot::Sender<()>,
}

impl SharedLocks {
    /// Nothing is locked.
    pub fn new(sessions: Arc<dyn SessionList>) -> SharedLocks {
        SharedLocks { state: Mutex::default(), sessions }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns when the session may get the lock, or after a while.
    pub(crate) async fn freed(&self, host: &dyn Host, session: u64, key: &Bytes) {
        let (wake, woken) = oneshot::channel();
        {
            let mut state = self.state();
            // It may have become free since the session asked.
            if !state.table.is_closed_to(session, key) {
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

    /// Which sessions wait for which.
    pub(crate) fn waits(&self) -> Vec<(u64, u64)> {
        self.state().table.waits()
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
}

impl State {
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
    pub(crate) shared: Arc<SharedLocks>,
    pub(crate) host: SharedHost,
    pub(crate) tables: Arc<Tables>,
}

impl Locks for SessionLocks {
    fn lock(&self, owner: Owner, key: &Bytes, strength: Strength, waits: bool) -> Attempt {
        let is_exclusive = strength == Strength::Exclusive;
        let attempt = self.shared.state().table.lock(owner.0, key, is_exclusive, waits);
        match attempt {
            transactions::Attempt::Taken => Attempt::Taken,
            transactions::Attempt::Held => Attempt::Held,
            transactions::Attempt::Deadlock => Attempt::Deadlock,
        }
    }

    /// The transaction that held the lock before has been applied here.
    fn is_written_after(&self, key: &Bytes, seen: Timestamp) -> bool {
        self.tables.is_written_after(&*self.host, key, seen)
    }

    fn unlock(&self, owner: Owner, keys: &[Bytes]) {
        let mut state = self.shared.state();
        state.table.unlock(owner.0, keys);
        keys.iter().for_each(|key| state.wake_first(key));
        drop(state);
        self.tables.unlock(owner.0, keys);
    }

    fn is_waiting(&self, process_id: i64) -> bool {
        let process_id = i32::try_from(process_id).ok();
        let session = process_id.and_then(|process_id| self.shared.sessions.number(process_id));
        session.is_some_and(|session| {
            self.shared.state().table.is_waiting(session) || self.tables.waits_for_lock(session)
        })
    }

    fn held_by(&self, process_id: i32, prefix: &Bytes) -> Vec<(Bytes, Strength)> {
        let session = self.shared.sessions.number(process_id);
        let state = self.shared.state();
        let held = state.table.holders(prefix).filter(|(_, owner, _)| Some(*owner) == session);
        let strength = |is_alone| if is_alone { Strength::Exclusive } else { Strength::Shared };
        held.map(|(key, _, is_alone)| (key.clone(), strength(is_alone))).collect()
    }

    fn are_shared(&self) -> bool {
        self.tables.shares_locks(&*self.host)
    }
}

impl Drop for SessionLocks {
    fn drop(&mut self) {
        self.shared.expect_nothing(self.session);
        self.tables.end_locks(self.session);
    }
}
