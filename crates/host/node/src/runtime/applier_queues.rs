//! The queues of the applier threads, one for each kind of group.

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
    queues: RwLock<BTreeMap<u8, ApplierQueue>>,
}

impl ApplierQueues {
    /// Adds the queue of a new kind.
    pub(crate) fn add(&self, kind: u8) -> ApplierQueue {
        let queue = UpdateQueue::new(LIMITS);
        let mut queues = self.queues.write().unwrap_or_else(PoisonError::into_inner);
        let before = queues.insert(kind, queue.clone());
        assert!(before.is_none(), "a kind has one applier");
        queue
    }

    pub(crate) fn of_kind(&self, kind: u8) -> Option<ApplierQueue> {
        self.queues.read().unwrap_or_else(PoisonError::into_inner).get(&kind).cloned()
    }

    fn each(&self, visit: impl FnMut(&ApplierQueue)) {
        self.queues.read().unwrap_or_else(PoisonError::into_inner).values().for_each(visit);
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
