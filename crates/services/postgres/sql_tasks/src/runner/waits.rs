//! Waits: a session that wants a lock, until it is free or the session's time for it is over.

use super::SessionRunner;
use crate::client::Client;
use crate::limits::{ASKS_IN_A_ROW, DEADLOCK_SEARCH, LOCK_WAIT};
use bytes::Bytes;
use clocks::Monotonic;
use sql::{Answer, Error, GivenLocks, Guard, Interrupt, LockAnswer, LockRequest, SqlState};
use sql_rows::limits::HOMES_LEVEL;
use sql_transactions::{RowSnapshot, database_guard_key, is_advisory};
use sql_transactions::{WaitPolicy, guard_key};
use std::pin::pin;
use std::time::Duration;
use table_tasks::limits::LOCK_CALL;
use table_tasks::{LockEnding, LockWish};
use tasks::Host;
use tasks::join::first_of;
use tokio::sync::oneshot;

const NO_LEADER: SqlState = SqlState("53000");

/// How long a session may wait for a lock.
pub(super) struct Limits {
    /// `lock_timeout` passes then.
    gives_up_at: Option<Monotonic>,
}

/// How a wait at a keeper has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    /// The keeper has said that the session can ask again.
    Woken,
    Unheard,
    Deadlock,
}

impl Limits {
    /// For a wait that is none for a lock.
    pub(super) const OF_WORK: Limits = Limits { gives_up_at: None };

    /// For a wait that begins with a call, which takes its time even if no lock is held.
    pub(super) fn with_time_for_call(self, now: Monotonic) -> Limits {
        Limits { gives_up_at: self.gives_up_at.map(|end| end.max(now.after(LOCK_CALL))) }
    }
}

impl SessionRunner {
    /// `since` is when the session has begun to wait for a lock.
    pub(super) fn limits(&self, since: Monotonic) -> Limits {
        Limits { gives_up_at: self.running.terms.lock_timeout.map(|limit| since.after(limit)) }
    }

    /// Must come before a need for a lock is supplied.
    fn begin_lock_wait(&mut self) {
        self.running.waiting_since.take_if(|_| !self.running.terms.continues_lock_wait);
    }

    /// The limits of a wait that goes on from the last one, if that gave the session nothing.
    fn continued_limits(&mut self) -> Limits {
        let since = *self.running.waiting_since.get_or_insert_with(|| self.host.now());
        self.limits(since)
    }

    /// Waits until a lock of this node is free, or for a while.
    pub(super) async fn wait_for(&mut self, client: &mut impl Client, lock: &Bytes) -> Answer {
        self.begin_lock_wait();
        self.tables.give_back(&self.host, &self.commits.attempts).await;
        let limits = self.continued_limits();
        let waited = self.running.waiting_since.map(|since| self.host.now().since(since));
        let _known = self.tables.has_several_keepers(self.number).then(|| {
            self.tables.begin_local_wait(&*self.host, self.number, waited.unwrap_or_default())
        });
        let freed = async {
            self.locks.freed(&*self.host, self.number, lock).await;
            Turn::Woken
        };
        match self.wait(client, limits, first_of(freed, self.deadlock())).await {
            Some(Turn::Deadlock) => Answer::Locks(LockAnswer::Deadlock),
            _ => Answer::Done,
        }
    }

    pub(super) async fn sleep(&self, client: &mut impl Client, micros: u64) {
        let limits = Limits::OF_WORK;
        self.wait_unseen(client, limits, self.host.pause(Duration::from_micros(micros))).await;
    }

    /// Has the leader asked for locks. If the session waits for one, this ends once it has them
    /// all, or after a while.
    pub(super) async fn lock(
        &mut self,
        client: &mut impl Client,
        request: LockRequest,
    ) -> LockAnswer {
        let may_sort = request.wait_policy == WaitPolicy::Waits;
        if let Some(locks) = self.tables.by_keeper(self.number, &request.locks).filter(|_| may_sort)
        {
            // The order of locks matters only to a session that waits for one of them.
            let (count, wait_policy) = (locks.len(), WaitPolicy::Refuses);
            let sorted = LockRequest { wait_policy, locks, ..request };
            match Box::pin(self.lock_in_order(client, sorted)).await {
                LockAnswer::Given(given) if given.held.is_some() || given.examined < count => {
                    self.free_new_locks(&given);
                }
                answer => return answer,
            }
        }
        self.lock_in_order(client, request).await
    }

    async fn lock_in_order(
        &mut self,
        client: &mut impl Client,
        request: LockRequest,
    ) -> LockAnswer {
        self.begin_lock_wait();
        let LockRequest { wait_policy, enough, seen, locks } = request;
        let waits = Vec::new();
        let mut wish = LockWish { session: self.number, wait_policy, enough, seen, waits, locks };
        let mut given = GivenLocks::default();
        self.locks.leave_line(self.number);
        // A lock that the leader still counts as the session's could look like a deadlock.
        self.freed_locks().await;
        let (mut refusal, mut asks) = (None, 0);
        while asks < ASKS_IN_A_ROW {
            let woken = self.locks.expect(self.number);
            self.running.read_index = None;
            // Without an answer, the session ends or asks again.
            let Some(ending) = self.ask_leader(client, &mut wish).await else { break };
            let wanted = wish.locks.len();
            refusal = self.note_ending(ending, &mut wish, &mut given);
            if refusal.is_some() || given.held.is_none() {
                self.running.waiting_since = None;
            }
            let has_enough = wait_policy == WaitPolicy::Skips && wish.enough == 0;
            if refusal.is_some() || wish.locks.is_empty() || has_enough {
                break;
            }
            let has_advanced = given.held.is_none() && wish.locks.len() < wanted;
            if has_advanced && self.tables.has_several_keepers(self.number) {
                continue;
            }
            if wait_policy != WaitPolicy::Waits {
                break;
            }
            (asks, given.has_waited) = (asks + 1, given.has_waited || given.held.is_some());
            if given.held.is_some() {
                let turn = self.await_turn(client, woken).await;
                refusal = (turn == Turn::Deadlock).then_some(LockAnswer::Deadlock);
                if turn != Turn::Woken {
                    break;
                }
            }
        }
        self.locks.expect_nothing(self.number);
        if refusal.is_some() {
            self.free_new_locks(&given);
        }
        refusal.unwrap_or(LockAnswer::Given(given))
    }

    /// The session does not learn that it has got them.
    fn free_new_locks(&self, given: &GivenLocks) {
        let names = given.taken.iter().flat_map(|(lock, _)| lock.names());
        let new: Vec<Bytes> = names.filter(|key| !self.locks.has(self.number, key)).collect();
        self.tables.unlock(self.number, &new);
    }

    /// Moves what a keeper has given out of the wish. Returns the answer if it has refused.
    fn note_ending(
        &mut self,
        ending: LockEnding,
        wish: &mut LockWish,
        given: &mut GivenLocks,
    ) -> Option<LockAnswer> {
        match ending {
            LockEnding::Given { taken, examined, held, guard, has_home, index, granted } => {
                given.granted = given.granted.max(granted);
                self.running.read_index = index;
                if taken.iter().any(|(lock, _)| is_advisory(&lock.key)) {
                    given.guards = self.guards(guard, has_home);
                }
                if wish.wait_policy == WaitPolicy::Skips {
                    wish.enough = wish.enough.saturating_sub(taken.len());
                }
                given.taken.extend(taken);
                (given.examined, given.held) = (given.examined + examined, held);
                wish.locks.drain(..examined.min(wish.locks.len()));
                None
            }
            LockEnding::Deadlock { taken } => {
                given.taken.extend(taken.into_iter().map(|lock| (lock, wish.seen)));
                Some(LockAnswer::Deadlock)
            }
            LockEnding::Unknown => Some(LockAnswer::Unknown),
            LockEnding::Refused(why) => Some(LockAnswer::Refused(Error::new(NO_LEADER, why))),
        }
    }

    /// The call itself is no wait for a lock, and may take its time whatever `lock_timeout` is.
    async fn ask_leader(
        &mut self,
        client: &mut impl Client,
        wish: &mut LockWish,
    ) -> Option<LockEnding> {
        if wish.wait_policy == WaitPolicy::Waits {
            wish.waits = self.locks.waits();
        }
        let limits = self.continued_limits().with_time_for_call(self.host.now());
        self.wait_unseen(client, limits, self.tables.lock(&self.host, wish)).await
    }

    async fn await_turn(&mut self, client: &mut impl Client, woken: oneshot::Receiver<()>) -> Turn {
        // The holder may have to write there before the lock is free.
        self.tables.give_back(&self.host, &self.commits.attempts).await;
        let limits = self.continued_limits();
        self.wait(client, limits, self.next_turn(woken)).await.unwrap_or(Turn::Unheard)
    }

    /// Ends if the session has to give up. A keeper finds only the deadlocks among its own locks.
    async fn deadlock(&self) -> Turn {
        if self.tables.has_several_keepers(self.number) {
            self.host.pause(DEADLOCK_SEARCH).await;
            if Box::pin(self.tables.is_deadlock_victim(&self.host, self.number)).await {
                return Turn::Deadlock;
            }
        }
        std::future::pending().await
    }

    pub(super) async fn next_turn(&self, woken: oneshot::Receiver<()>) -> Turn {
        let woken = async {
            // The sender is also dropped if the session has to look again.
            let _ = woken.await;
            Turn::Woken
        };
        self.host.within(LOCK_WAIT, first_of(woken, self.deadlock())).await.unwrap_or(Turn::Unheard)
    }

    /// A lock of the common keeper passes to the keeper of the database, once that has a home. So
    /// it depends on both guards.
    fn guards(&self, value: u64, has_home: bool) -> Vec<Guard> {
        let (member, value) =
            (self.host.member(), (value > 0).then(|| value.to_be_bytes().to_vec().into()));
        let may_get_home =
            self.snapshot.as_ref().is_some_and(|it| it.feature_level() >= HOMES_LEVEL);
        let own = self.database().filter(|_| has_home || may_get_home);
        let own = own.map(|database| database_guard_key(database.number(), member));
        match (own, has_home) {
            (Some(key), true) => vec![Guard { key, value }],
            (own, _) => {
                let own = own.map(|key| Guard { key, value: None });
                [Guard { key: guard_key(member), value }].into_iter().chain(own).collect()
            }
        }
    }

    /// Waits for something, but no longer than the session may. `None`: it was interrupted.
    pub(super) async fn wait<T>(
        &self,
        client: &mut impl Client,
        limits: Limits,
        future: impl Future<Output = T>,
    ) -> Option<T> {
        client.show_waiting(true);
        let ended = self.wait_unseen(client, limits, future).await;
        client.show_waiting(false);
        ended
    }

    /// The same, while others see the session as active.
    pub(super) async fn wait_unseen<T>(
        &self,
        client: &mut impl Client,
        Limits { gives_up_at }: Limits,
        future: impl Future<Output = T>,
    ) -> Option<T> {
        let end = [self.running.ends_at, gives_up_at].into_iter().flatten().min();
        let future = pin!(future);
        let stopped = async {
            first_of(passed(&*self.host, end), client.interrupted(&self.interrupter)).await;
            None
        };
        let ended = first_of(async { Some(future.await) }, stopped).await;
        if gives_up_at.is_some_and(|end| end <= self.host.now()) {
            self.interrupter.interrupt(Interrupt::LockTimedOut);
        }
        ended
    }
}

/// Returns once the host's clock has reached the end; never without one.
pub async fn passed(host: &dyn Host, end: Option<Monotonic>) {
    let Some(end) = end else { return std::future::pending().await };
    // A host's timers may follow another clock.
    while host.now() < end {
        host.sleep(end).await;
    }
}
