//! The applier threads. Each kind of group has a pool of its own, so that slow work in one kind
//! delays no other. The threads of a pool take its groups in turn, and each starts with its first
//! group. One flusher thread serves all appliers.
//!
//! Invariant: a group stays on its thread while the node runs, so its events keep their order.

use super::core_threads::{ApplierThread, Ending, Work};
use super::spawn;
use super::urgency::{LeaderEvents, Urgency};
use crate::handle::{Erased, Shared};
use crate::peers::PeerNetwork;
use crate::runtime::applier_queues::ApplierQueue;
use crate::service::service_of_kind;
use clocks::GroupId;
use replica::{Applier, ApplierEvent, CoreConfig};
use std::collections::BTreeMap;
use std::sync::mpsc::RecvTimeoutError;
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use store::Flushed;

/// The threads that must be joined when the node ends. More may start at any time.
#[derive(Clone, Default)]
pub(super) struct Threads {
    running: Arc<Mutex<Vec<JoinHandle<()>>>>,
}

impl Threads {
    pub(super) fn add(&self, thread: JoinHandle<()>) {
        self.running.lock().unwrap_or_else(PoisonError::into_inner).push(thread);
    }

    pub(super) fn take(&self) -> Vec<JoinHandle<()>> {
        std::mem::take(&mut *self.running.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Passes events to the applier threads, and starts those threads.
pub(super) struct Appliers {
    pub(super) config: CoreConfig,
    pub(super) network: PeerNetwork,
    pub(super) shared: Erased<Shared>,
    pub(super) ending: Ending,
    pub(super) threads: Threads,
    /// Requests for the flusher: each holds the queue to notify afterwards.
    pub(super) flushes: mpsc::Sender<ApplierQueue>,
    pub(super) groups: BTreeMap<GroupId, ApplierQueue>,
    /// Most threads of one kind.
    pub(super) pool_size: usize,
    /// The number of groups of each kind.
    pub(super) dealt: BTreeMap<u8, usize>,
}

impl Appliers {
    /// Starts the threads for the groups of a kind that the node has at its start.
    ///
    /// # Errors
    /// The system cannot start another thread.
    pub(super) fn start_pool(&mut self, kind: u8, opened: Applier) -> Result<(), String> {
        self.dealt.insert(kind, opened.groups().count());
        for applier in opened.deal(&self.config, self.pool_size) {
            self.start(kind, applier)?;
        }
        Ok(())
    }

    fn start(&mut self, kind: u8, applier: Applier) -> Result<(), String> {
        let queue = self.shared.appliers.add(kind);
        self.groups.extend(applier.groups().map(|group| (group, queue.clone())));
        let mut kinds = self.config.kinds.iter();
        let events_can_wait = kinds.any(|known| known.code() == kind && known.events_can_wait());
        let events = if events_can_wait { LeaderEvents::CanWait } else { LeaderEvents::Urgent };
        let thread = ApplierThread {
            applier,
            queue,
            urgency: Urgency::new(&self.config.limits, events),
            batch_bytes: self.config.limits.apply_batch_bytes,
            flushes: self.flushes.clone(),
            network: self.network.clone(),
            shared: self.shared.clone(),
            ending: self.ending.clone(),
            kind,
            service: service_of_kind(&self.shared.services, kind),
            work: Work::default(),
        };
        self.threads.add(spawn("applier", move || thread.run())?);
        Ok(())
    }

    /// Passes an event to the applier of its group.
    pub(super) fn push(&mut self, event: ApplierEvent) {
        if let ApplierEvent::Open { group, kind, .. } = &event
            && let Err(sentence) = self.open(*group, kind.code())
        {
            return self.ending.fail(sentence);
        }
        let Some(group) = event.group() else { return self.shared.appliers.push_to_all(&event) };
        let queue = self.groups.get(&group).expect("a group has an applier before it has events");
        match event {
            // Only useful once there are entries to apply, so it wakes no thread.
            ApplierEvent::Expect { .. } => queue.leave([event]),
            event => queue.push(event),
        }
    }

    fn open(&mut self, group: GroupId, kind: u8) -> Result<(), String> {
        if self.groups.contains_key(&group) {
            return Ok(());
        }
        let turn = self.dealt.get(&kind).copied().unwrap_or(0);
        self.dealt.insert(kind, turn + 1);
        let started = match turn < self.pool_size {
            true => self.start(kind, Applier::new(&self.config, Arc::clone(&self.shared.state))),
            false => Ok(()),
        };
        // Also without a thread: the group has events until the node has stopped.
        let queue = self.shared.appliers.of_kind(kind).swap_remove(turn % self.pool_size);
        self.groups.insert(group, queue);
        started
    }
}

/// On a full disk, the engine's flush is tried again after this time.
const ROOM_INTERVAL: Duration = Duration::from_secs(1);

/// The flusher thread: flushes the engine once for all requests that wait. Returns when the
/// appliers have ended.
pub(super) fn flush_engine(
    requests: &mpsc::Receiver<ApplierQueue>,
    shared: &Shared,
    ending: &Ending,
) {
    let _guard = ending.guard("flusher");
    while let Ok(first) = requests.recv() {
        let mut asked = vec![first];
        let begun = Instant::now();
        loop {
            asked.extend(requests.try_iter());
            match shared.state.flush_if_room() {
                Err(error) => return ending.fail(error.to_string()),
                Ok(Flushed::Yes) => break,
                Ok(Flushed::NoRoom) => match requests.recv_timeout(ROOM_INTERVAL) {
                    Ok(next) => asked.push(next),
                    Err(RecvTimeoutError::Timeout) => {}
                    Err(RecvTimeoutError::Disconnected) => return,
                },
            }
        }
        asked.iter().for_each(|queue| queue.push(ApplierEvent::Flushed));
        shared.meters.engine_flush.record(begun.elapsed());
    }
}
