//! Renews many leases with one entry of the log. Renewals of all streams of a runtime gather while
//! the last entry is in progress, and then go out together.
//!
//! Invariants: each runtime has at most one entry in progress, so no timer is needed. A lease is
//! renewed once for all callers that asked meanwhile, and not for callers that have left. The
//! number of waiting renewals is limited; further callers wait for a place. Every caller gets an
//! answer or an error.

use super::limits::{
    RENEWAL_OVERLOAD_PAUSE, RENEWAL_TIMEOUT_ELECTIONS, RENEWALS_WAITING_MAX, REQUEST_TIME_BASE,
};
use clocks::GroupId;
use keyspace::command::Command;
use keyspace::limits::LEASE_RENEW_MAX;
use keyspace::range::Revision;
use keyspace::reply::Outcome;
use node::{NodeHandle, monotonic_now};
use replica::RequestError;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use store::Caller;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

/// The result of a renewal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Renewed {
    /// Revision of the keyspace at the renewal.
    pub(super) revision: Revision,
    /// The new time to live; 0 if the lease does not exist.
    pub(super) ttl_s: u64,
}

type Answer = Result<Renewed, RequestError>;

/// The renewals of one runtime; clones share them.
#[derive(Clone)]
pub(super) struct LeaseRenewals {
    handle: NodeHandle,
    gathered: Arc<Mutex<Gathered>>,
    places: Arc<Semaphore>,
}

#[derive(Default)]
struct Gathered {
    /// The leases to renew, each once, in the order of the first request.
    order: VecDeque<i64>,
    /// Invariant: has the same leases as `order`.
    waiting: BTreeMap<i64, Vec<Waiter>>,
    under_way: bool,
}

struct Waiter {
    answer: oneshot::Sender<Answer>,
    /// Released with the answer, or when the lease's turn comes and the caller has left.
    _place: OwnedSemaphorePermit,
}

impl Gathered {
    fn ask(&mut self, id: i64, waiter: Waiter) {
        let waiters = self.waiting.entry(id).or_default();
        if waiters.is_empty() {
            self.order.push_back(id);
        }
        waiters.push(waiter);
    }

    /// Takes the next batch: leases for which a caller still waits.
    fn take_batch(&mut self) -> Vec<(i64, Vec<Waiter>)> {
        let mut batch = Vec::new();
        while batch.len() < LEASE_RENEW_MAX
            && let Some(id) = self.order.pop_front()
        {
            let mut waiters = self.waiting.remove(&id).expect("in order, so a caller waited");
            waiters.retain(|waiter| !waiter.answer.is_closed());
            if !waiters.is_empty() {
                batch.push((id, waiters));
            }
        }
        batch
    }
}

impl LeaseRenewals {
    pub(super) fn new(handle: NodeHandle) -> LeaseRenewals {
        let places = Arc::new(Semaphore::new(RENEWALS_WAITING_MAX));
        LeaseRenewals { handle, gathered: Arc::default(), places }
    }

    /// Renews a lease. The answer comes once this member has applied the renewal. Waits while too
    /// many renewals wait, which also stops reading from the stream that asks.
    pub(super) async fn renew(&self, id: i64) -> oneshot::Receiver<Answer> {
        let place = Arc::clone(&self.places).acquire_owned().await;
        let place = place.expect("the semaphore is never closed");
        let (answer, receiver) = oneshot::channel();
        let mut gathered = self.lock();
        gathered.ask(id, Waiter { answer, _place: place });
        if !std::mem::replace(&mut gathered.under_way, true) {
            tokio::spawn(self.clone().drain());
        }
        receiver
    }

    /// Proposes one entry after the other, until no renewal waits.
    async fn drain(self) {
        loop {
            let batch = {
                let mut gathered = self.lock();
                let batch = gathered.take_batch();
                gathered.under_way = !batch.is_empty();
                batch
            };
            if batch.is_empty() {
                return;
            }
            let ids = batch.iter().map(|(id, _)| *id).collect();
            let outcome = self.propose(ids).await;
            for (place, (_, waiters)) in batch.into_iter().enumerate() {
                for waiter in waiters {
                    // The caller may have left.
                    let _ = waiter.answer.send(answer(&outcome, place));
                }
            }
        }
    }

    /// Needs no permission, as in etcd, where permissions apply to attaching keys to a lease. If
    /// the log is overloaded, it has accepted nothing, so this tries again: ending the stream would
    /// cost the client all its leases.
    async fn propose(&self, ids: Vec<i64>) -> Result<Outcome, RequestError> {
        let elections = RENEWAL_TIMEOUT_ELECTIONS * self.handle.timings().election_timeout;
        let timeout = REQUEST_TIME_BASE + elections;
        let deadline = monotonic_now().after(timeout);
        loop {
            let (caller, command) =
                (Some(Caller::Cluster), Command::LeaseRenew { ids: ids.clone() });
            let left = deadline.since(monotonic_now());
            match self.handle.write_as(caller, GroupId::KEYSPACE, command, left).await {
                Err(RequestError::Overloaded) if monotonic_now() < deadline => {
                    tokio::time::sleep(RENEWAL_OVERLOAD_PAUSE).await;
                }
                outcome => return outcome,
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, Gathered> {
        self.gathered.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn answer(outcome: &Result<Outcome, RequestError>, place: usize) -> Answer {
    match outcome {
        Ok(Outcome::LeasesRenewed { revision, ttls_s }) => {
            let ttl_s = ttls_s.get(place).copied().ok_or(RequestError::OutcomeUnknown)?;
            Ok(Renewed { revision: *revision, ttl_s })
        }
        Ok(_) => Err(RequestError::OutcomeUnknown),
        Err(error) => Err(error.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_travels_once_for_all_who_ask_and_not_for_those_who_left() {
        let places = Arc::new(Semaphore::new(LEASE_RENEW_MAX + 10));
        let mut gathered = Gathered::default();
        let ask = |gathered: &mut Gathered, id| {
            let place = Arc::clone(&places).try_acquire_owned().expect("there is room");
            let (answer, receiver) = oneshot::channel();
            gathered.ask(id, Waiter { answer, _place: place });
            receiver
        };
        let (_first, left, _again) =
            (ask(&mut gathered, 7), ask(&mut gathered, 8), ask(&mut gathered, 7));
        drop(left);
        let _other = ask(&mut gathered, 9);
        let batch = gathered.take_batch();
        let taken: Vec<_> = batch.iter().map(|(id, waiters)| (*id, waiters.len())).collect();
        assert_eq!(taken, [(7, 2), (9, 1)]);
        assert!(gathered.take_batch().is_empty() && gathered.waiting.is_empty());

        let max = i64::try_from(LEASE_RENEW_MAX).expect("a small number");
        let _many: Vec<_> = (0..=max).map(|id| ask(&mut gathered, id)).collect();
        assert_eq!(gathered.take_batch().len(), LEASE_RENEW_MAX);
        assert_eq!(gathered.take_batch().len(), 1);
        drop(batch);
        assert_eq!(places.available_permits(), LEASE_RENEW_MAX + 10);
    }
}
