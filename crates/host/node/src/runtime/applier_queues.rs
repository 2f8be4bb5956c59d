//! The queues of the applier threads.

use crate::runtime::update_queue::{QueueLimits, UpdateQueue};
use replica::ApplierEvent;
use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

/// These queues carry no work from outside; the log machine limits what it sends to the appliers.
const LIMITS: QueueLimits = QueueLimits { items: 1, bytes: 1 };

pub(crate) type ApplierQueue = UpdateQueue<ApplierEvent>;

/// All queues, by the code of the kind.
#[derive(Debug, Default)]
pub(crate) struct ApplierQueues {
    queues: RwLock<BTreeMap<u8, Vec<ApplierQueue>>>,
}

impl ApplierQueues {
    /// Adds the queue of a new thread.
    pub(crate) fn add(&self, kind: u8) -> ApplierQueue {
        let queue = UpdateQueue::new(LIMITS);
        let mut queues = self.queues.write().unwrap_or_else(PoisonError::into_inner);
        queues.entry(kind).or_default().push(queue.clone());
        queue
    }

    pub(crate) fn of_kind(&self, kind: u8) -> Vec<ApplierQueue> {
        let queues = self.queues.read().unwrap_or_else(PoisonError::into_inner);
        queues.get(&kind).cloned().unwrap_or_default()
    }

    fn each(&self, visit: impl FnMut(&ApplierQueue)) {
        let queues = self.queues.read().unwrap_or_else(PoisonError::into_inner);
        queues.values().flatten().for_each(visit);
    }

    pub(crate) fn push_to_all(&self, event: &ApplierEvent) {
        self.each(|queue| queue.push(event.clone()));
    }

    /// Number of waiting events.
    pub(crate) fn len(&self) -> usize {
        let mut waiting = 0;
        self.each(|queue| waiting += queue.len());
        waiting
    }

    pub(crate) fn close(&self) {
        self.each(ApplierQueue::close);
    }
}
