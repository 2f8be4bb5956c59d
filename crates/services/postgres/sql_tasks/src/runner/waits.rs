//! Waits: a session that wants a lock, until it is free or the session's time for it is over.

use super::SessionRunner;
use crate::client::Client;
use crate::limits::LOCK_WAIT;
use bytes::Bytes;
use clocks::Monotonic;
use sql::{
    Error, Guard, Interrupt, Interrupter, LockAnswer, LockRequest, Session, SqlState, Strength,
    Timeout,
};
use std::pin::pin;
use std::time::Duration;
use table_tasks::{LockEnding, LockWish};
use tasks::Host;
use tasks::join::first_of;
use transactions::{Patience, guard_key};

const NO_LEADER: SqlState = SqlState("53000");

/// How long a session may wait for a lock.
pub(super) struct Limits {
    interrupter: Interrupter,
    /// `lock_timeout` passes then.
    gives_up_at: Option<Monotonic>,
}

impl Limits {
    /// `since` is when the session has begun to wait.
    pub(super) fn of(session: &Session, since: Monotonic) -> Limits {
        let gives_up_at = session.timeout(Timeout::Lock).map(|limit| since.after(limit));
        Limits { interrupter: session.interrupter(), gives_up_at }
    }

    /// For a wait that is none for a lock.
    pub(super) fn of_work(session: &Session) -> Limits {
        Limits { interrupter: session.interrupter(), gives_up_at: None }
    }
}

impl SessionRunner {
    /// The limits of a wait that goes on from the last one, if that gave the session nothing.
    fn continued_limits(&mut self, session: &Session) -> Limits {
        Limits::of(session, *self.running.waiting_since.get_or_insert_with(|| self.host.now()))
    }

    /// Waits until a lock of this node is free, or for a while.
    pub(super) async fn wait_for(
        &mut self,
        client: &mut impl Client,
        session: &mut Session,
        lock: &Bytes,
    ) {
        self.tables.give_back(&self.host, &self.commits.attempts).await;
        let limits = self.continued_limits(session);
        self.wait(client, limits, self.locks.freed(&*self.host, self.number, lock)).await;
    }

    pub(super) async fn sleep(&self, client: &mut impl Client, session: &mut Session, micros: u64) {
        let limits = Limits::of_work(session);
        self.wait(client, limits, self.host.pause(Duration::from_micros(micros))).await;
    }

    /// Has the leader asked for locks. If the session waits for one, this ends once it is free, or
    /// after a while.
    pub(super) async fn lock(
        &mut self,
        client: &mut impl Client,
        session: &mut Session,
        request: LockRequest,
    ) {
        let LockRequest { strength, patience, enough, seen, keys } = request;
        let wish = LockWish {
            session: self.number,
            is_exclusive: strength == Strength::Exclusive,
            patience,
            enough,
            seen,
            waits: if patience == Patience::Waits { self.locks.waits() } else { Vec::new() },
            keys,
        };
        let woken = self.locks.expect(self.number);
        let limits = self.continued_limits(session);
        let ending = self.wait(client, limits, self.tables.lock(&*self.host, &wish)).await;
        let is_held = matches!(&ending, Some(LockEnding::Given { held: Some(_), .. }));
        if is_held && patience == Patience::Waits {
            // The holder may have to write there before the lock is free.
            self.tables.give_back(&self.host, &self.commits.attempts).await;
            let limits = self.continued_limits(session);
            self.wait(client, limits, self.host.within(LOCK_WAIT, woken)).await;
        }
        self.locks.expect_nothing(self.number);
        if ending.is_some() && !is_held {
            self.running.waiting_since = None;
        }
        // Without an answer, the session ends or asks again.
        let nothing = LockEnding::Given { taken: Vec::new(), examined: 0, held: None, guard: 0 };
        session.provide_locks(match ending.unwrap_or(nothing) {
            LockEnding::Given { taken, examined, held, guard } => {
                let value = (guard > 0).then(|| guard.to_be_bytes().to_vec().into());
                let guard = Guard { key: guard_key(self.host.member()), value };
                LockAnswer::Given { taken, examined, held, guard }
            }
            LockEnding::Deadlock => LockAnswer::Deadlock,
            LockEnding::Unknown => LockAnswer::Unknown,
            LockEnding::Refused(why) => LockAnswer::Refused(Error::new(NO_LEADER, why)),
        });
    }

    /// Waits for something, but no longer than the session may. `None`: it was interrupted.
    pub(super) async fn wait<T>(
        &self,
        client: &mut impl Client,
        Limits { interrupter, gives_up_at }: Limits,
        future: impl Future<Output = T>,
    ) -> Option<T> {
        let end = [self.running.ends_at, gives_up_at].into_iter().flatten().min();
        let future = pin!(future);
        client.show_waiting(true);
        let stopped = async {
            first_of(passed(&*self.host, end), client.interrupted(&interrupter)).await;
            None
        };
        let ended = first_of(async { Some(future.await) }, stopped).await;
        client.show_waiting(false);
        if gives_up_at.is_some_and(|end| end <= self.host.now()) {
            interrupter.interrupt(Interrupt::LockTimedOut);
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
