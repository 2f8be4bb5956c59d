//! Held Slot: a task renews the lease of a slot's reader, and saves what the reader confirms.
//!
//! A confirmation that is lost with its node only has changes sent again.

use crate::latch::Latch;
use crate::limits::{SLOT_RENEWALS, SLOT_SAVE_INTERVAL};
use crate::{Tables, lock};
use sql_replication::limits::SLOT_LEASE;
use sql_replication::{Lease, Position, Reader, Slot, SlotError};
use std::sync::{Arc, Mutex};
use tasks::join::first_of;
use tasks::{Host, SharedHost};

/// The slot is given back when the last clone is dropped. A temporary one is dropped then.
#[derive(Clone)]
pub struct HeldSlot(Arc<Guard>);

struct Guard(Arc<Holding>);

struct Holding {
    host: SharedHost,
    tables: Arc<Tables>,
    database: u32,
    name: String,
    token: u128,
    progress: Mutex<Progress>,
    /// Why the slot is not held any more.
    failure: Mutex<Option<SlotError>>,
    dropped: Arc<Latch<()>>,
}

/// See [`Slot`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) restart: Position,
    pub(super) confirmed: u64,
}

impl Drop for Guard {
    fn drop(&mut self) {
        self.0.dropped.set(());
    }
}

fn lease_end(host: &dyn Host) -> i64 {
    host.wall_ms().saturating_add(SLOT_LEASE.as_millis() as i64)
}

impl HeldSlot {
    #[must_use]
    pub fn name(&self) -> &str {
        &self.0.0.name
    }

    /// # Errors
    /// Why the slot is not held any more.
    pub fn check(&self) -> Result<(), SlotError> {
        lock(&self.0.0.failure).clone().map_or(Ok(()), Err)
    }

    /// Saves the progress without delay.
    ///
    /// # Errors
    /// See [`SlotError`].
    pub async fn save(&self) -> Result<(), SlotError> {
        self.0.0.save(false).await
    }

    pub(super) fn new_lease(host: &dyn Host, by: &Reader) -> Lease {
        Lease { token: host.random(), process_id: by.process_id, until_ms: lease_end(host) }
    }

    /// For a slot that was just written with the caller's lease.
    pub(super) fn keep(
        host: &SharedHost,
        tables: &Arc<Tables>,
        database: u32,
        slot: &Slot,
    ) -> Self {
        let holding = Arc::new(Holding {
            host: Arc::clone(host),
            tables: Arc::clone(tables),
            database,
            name: slot.name.clone(),
            token: slot.lease.expect("the caller has taken it").token,
            progress: Mutex::new(Progress { restart: slot.restart, confirmed: slot.confirmed }),
            failure: Mutex::default(),
            dropped: Latch::new(),
        });
        host.spawn(Box::pin(Arc::clone(&holding).run()));
        HeldSlot(Arc::new(Guard(holding)))
    }

    pub(super) fn token(&self) -> u128 {
        self.0.0.token
    }

    pub(super) fn progress(&self) -> Progress {
        *lock(&self.0.0.progress)
    }

    pub(super) fn set_progress(&self, progress: Progress) {
        *lock(&self.0.0.progress) = progress;
    }
}

impl Holding {
    async fn run(self: Arc<Self>) {
        let renew = async {
            let failure = self.renew().await;
            *lock(&self.failure) = Some(failure);
            std::future::pending().await
        };
        first_of(async { *self.dropped.wait().await }, renew).await;
        // Otherwise the lease ends by itself.
        drop(self.save(true).await);
    }

    /// Returns why it cannot go on.
    async fn renew(&self) -> SlotError {
        let (mut saved, mut saved_at) = (*lock(&self.progress), self.host.now());
        loop {
            self.host.pause(SLOT_SAVE_INTERVAL).await;
            let (progress, now) = (*lock(&self.progress), self.host.now());
            if progress == saved && now.since(saved_at) < SLOT_LEASE / SLOT_RENEWALS {
                continue;
            }
            match self.save(false).await {
                Ok(()) => (saved, saved_at) = (progress, now),
                Err(SlotError::Unavailable(_)) if self.host.now().since(saved_at) < SLOT_LEASE => {}
                Err(failure) => return failure,
            }
        }
    }

    async fn save(&self, is_last: bool) -> Result<(), SlotError> {
        let change = |slot: Slot| {
            let own = slot.lease.filter(|lease| lease.token == self.token);
            let taken = || SlotError::Unavailable("another reader has taken the slot".to_owned());
            let Some(own) = own else {
                return Err(slot.lease.map_or_else(taken, |it| SlotError::Active(it.process_id)));
            };
            if let Some(loss) = slot.loss.filter(|_| !is_last) {
                return Err(SlotError::Lost(loss));
            }
            let Progress { restart, confirmed } = *lock(&self.progress);
            let lease = (!is_last).then(|| Lease { until_ms: lease_end(&*self.host), ..own });
            let (restart, confirmed) = (restart.max(slot.restart), confirmed.max(slot.confirmed));
            Ok((!is_last || !slot.is_temporary).then_some(Slot {
                restart,
                confirmed,
                lease,
                ..slot
            }))
        };
        self.tables.change_slot(&self.host, (self.database, &self.name), change).await.map(drop)
    }
}
