//! Request Budget: a face's memory for requests that have not arrived whole.
//!
//! Small requests have memory of their own, which large ones cannot take. A request reserves its
//! whole length at once, so none waits for memory that another waiting request holds. While others
//! wait, a request that stops arriving must give up its share.
//!
//! Not here: reading the bytes, and ending the connection of a stalled request.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Memory is reserved in units of this size.
const UNIT_BYTES: usize = 1 << 10;
/// While others wait, so much of a request has to arrive in each `ARRIVAL_CHECK`.
const ARRIVAL_BYTES: usize = 48 << 10;

pub struct RequestBudget {
    small: Part,
    large: Part,
    large_bytes: usize,
}

struct Part {
    units: Arc<Semaphore>,
    /// Requests that wait for memory.
    waiting: AtomicUsize,
}

/// Counts a request as waiting until this is dropped.
struct Waiting<'a>(&'a AtomicUsize);

impl RequestBudget {
    /// Requests up to this size are small.
    pub const SMALL_REQUEST_BYTES: usize = 1 << 20;
    /// How often a reader asks whether its request [has stalled](Self::has_stalled).
    pub const ARRIVAL_CHECK: Duration = Duration::from_secs(3);

    /// The memory of all small requests, and that of all large ones.
    #[must_use]
    pub fn new(small_bytes: usize, large_bytes: usize) -> RequestBudget {
        assert!(small_bytes >= Self::SMALL_REQUEST_BYTES, "a small request would wait for ever");
        let part = |bytes| Part {
            units: Arc::new(Semaphore::new(bytes / UNIT_BYTES)),
            waiting: AtomicUsize::new(0),
        };
        RequestBudget { small: part(small_bytes), large: part(large_bytes), large_bytes }
    }

    /// The longest request that can get its memory.
    #[must_use]
    pub fn largest_request_bytes(&self) -> usize {
        self.large_bytes
    }

    /// Reserves the memory of a request. Requests that wait are served in their order.
    pub async fn reserve(&self, length: usize) -> OwnedSemaphorePermit {
        let part = self.part(length);
        let _waiting = Waiting::new(&part.waiting);
        let units = u32::try_from(length.div_ceil(UNIT_BYTES)).expect("requests have a limit");
        let reserved = Arc::clone(&part.units).acquire_many_owned(units).await;
        reserved.expect("it is never closed")
    }

    /// Whether a request that holds memory keeps others waiting, since only `arrived_bytes` of it
    /// have come after the last check.
    #[must_use]
    pub fn has_stalled(&self, length: usize, arrived_bytes: usize) -> bool {
        arrived_bytes < ARRIVAL_BYTES && self.part(length).waiting.load(Ordering::Relaxed) > 0
    }

    fn part(&self, length: usize) -> &Part {
        if length <= Self::SMALL_REQUEST_BYTES { &self.small } else { &self.large }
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

#[cfg(test)]
mod tests {
    use super::*;
    use std::task::{Context, Waker};

    #[tokio::test]
    async fn a_slow_request_has_stalled_only_while_one_of_its_size_waits() {
        let (small, large) = (RequestBudget::SMALL_REQUEST_BYTES, 2 << 20);
        let budget = RequestBudget::new(small, 3 << 20);
        let _held = (budget.reserve(large).await, budget.reserve(small).await);
        assert!(!budget.has_stalled(large, 0));

        let mut waiter = Box::pin(budget.reserve(large));
        assert!(waiter.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
        assert!(budget.has_stalled(large, ARRIVAL_BYTES - 1));
        assert!(!budget.has_stalled(large, ARRIVAL_BYTES) && !budget.has_stalled(small, 0));
        drop(waiter);
        assert!(!budget.has_stalled(large, 0));
    }
}
