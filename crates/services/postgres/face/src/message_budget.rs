//! Message Budget: the node's memory for messages that have not arrived whole.
//!
//! Large messages cannot take the part for small ones. A message reserves its whole length at
//! once, so none waits for memory that another waiting message holds.

use crate::limits::{
    BUDGET_UNIT_BYTES, MESSAGE_BUDGET_BYTES, MESSAGE_BYTES_LEAST, MESSAGE_BYTES_MAX,
    SMALL_BUDGET_BYTES, SMALL_MESSAGE_BYTES,
};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

pub(crate) struct MessageBudget {
    small: Part,
    large: Part,
    /// The largest message.
    pub(crate) most: usize,
}

pub(crate) struct Part {
    units: Arc<Semaphore>,
    /// Messages that wait for memory.
    waiting: AtomicUsize,
}

/// Counts a message as waiting until this is dropped.
struct Waiting<'a>(&'a AtomicUsize);

impl Default for MessageBudget {
    fn default() -> MessageBudget {
        let large = memory::buffer_bytes(MESSAGE_BYTES_LEAST, MESSAGE_BUDGET_BYTES);
        MessageBudget::new(SMALL_BUDGET_BYTES, large)
    }
}

impl MessageBudget {
    pub(crate) fn new(small_bytes: usize, large_bytes: usize) -> MessageBudget {
        let part = |bytes| Part {
            units: Arc::new(Semaphore::new(bytes / BUDGET_UNIT_BYTES)),
            waiting: AtomicUsize::new(0),
        };
        let most = MESSAGE_BYTES_MAX.min(large_bytes);
        MessageBudget { small: part(small_bytes), large: part(large_bytes), most }
    }

    /// The part that a message of this length takes its memory from.
    pub(crate) fn part(&self, length: usize) -> &Part {
        if length <= SMALL_MESSAGE_BYTES { &self.small } else { &self.large }
    }
}

impl Part {
    /// Reserves the memory. Messages that wait are served in their order.
    pub(crate) async fn reserve(&self, bytes: usize) -> OwnedSemaphorePermit {
        let _waiting = Waiting::new(&self.waiting);
        let units = u32::try_from(bytes.div_ceil(BUDGET_UNIT_BYTES)).expect("it has a limit");
        let reserved = Arc::clone(&self.units).acquire_many_owned(units).await;
        reserved.expect("it is never closed")
    }

    pub(crate) fn is_short(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }
}

impl Waiting<'_> {
    fn new(count: &AtomicUsize) -> Waiting<'_> {
        count.fetch_add(1, Ordering::Relaxed);
        Waiting(count)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
