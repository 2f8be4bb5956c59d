//! The queue through which other threads send events to a state machine of the core (`replica`).
//! Its one owner takes all waiting events at once, so that batches form while it works.
//!
//! Invariants: events keep their order of arrival. Work from outside (`offer`) is bounded in items
//! and bytes, and refused when the queue is full. Work from inside (`push`) is always accepted: its
//! producers only answer what they were asked, and two machines that waited for each other's room
//! would deadlock.

use std::collections::VecDeque;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;

/// Limits for work from outside.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueueLimits {
    pub(crate) items: usize,
    /// Total weight in bytes.
    pub(crate) bytes: usize,
}

/// Both ends of a queue; clones share it.
#[derive(Debug)]
pub(crate) struct UpdateQueue<T> {
    shared: Arc<Shared<T>>,
}

impl<T> Clone for UpdateQueue<T> {
    fn clone(&self) -> UpdateQueue<T> {
        UpdateQueue { shared: Arc::clone(&self.shared) }
    }
}

#[derive(Debug)]
struct Shared<T> {
    limits: QueueLimits,
    state: Mutex<State<T>>,
    arrival: Condvar,
}

#[derive(Debug)]
struct State<T> {
    items: VecDeque<T>,
    offered_items: usize,
    offered_bytes: usize,
    owner: Owner,
    closed: bool,
}

/// How to wake the owner. While the owner works, an arrival needs no system call.
#[derive(Debug, Default)]
enum Owner {
    #[default]
    Awake,
    /// A thread that waits on the condition variable.
    Thread,
    /// A task that waits on its runtime.
    Task(Waker),
}

/// Why an item was refused. The item is returned.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Refused<T> {
    Full(T),
    /// The owner has ended.
    Closed(T),
}

impl<T> UpdateQueue<T> {
    #[must_use]
    pub(crate) fn new(limits: QueueLimits) -> UpdateQueue<T> {
        assert!(limits.items > 0 && limits.bytes > 0, "a queue that takes nothing");
        UpdateQueue {
            shared: Arc::new(Shared {
                limits,
                state: Mutex::new(State {
                    items: VecDeque::new(),
                    offered_items: 0,
                    offered_bytes: 0,
                    owner: Owner::Awake,
                    closed: false,
                }),
                arrival: Condvar::new(),
            }),
        }
    }

    /// Adds work from outside, of `weight` bytes, if there is room. An item heavier than the limit
    /// is accepted only if no other work from outside waits.
    pub(crate) fn offer(&self, item: T, weight: usize) -> Result<(), Refused<T>> {
        self.admit(item, weight).map(|state| self.wake(state))
    }

    /// As `offer`, without waking the owner. Returns whether the caller must do that.
    pub(crate) fn offer_quietly(&self, item: T, weight: usize) -> Result<bool, Refused<T>> {
        self.admit(item, weight).map(|state| !matches!(state.owner, Owner::Awake))
    }

    fn admit(&self, item: T, weight: usize) -> Result<MutexGuard<'_, State<T>>, Refused<T>> {
        let mut state = self.state();
        if state.closed {
            return Err(Refused::Closed(item));
        }
        let limits = self.shared.limits;
        let bytes = state.offered_bytes.saturating_add(weight);
        let too_heavy = bytes > limits.bytes && state.offered_items > 0;
        if state.offered_items >= limits.items || too_heavy {
            return Err(Refused::Full(item));
        }
        state.offered_items += 1;
        state.offered_bytes = bytes;
        state.items.push_back(item);
        Ok(state)
    }

    /// Adds work from inside. Dropped if the owner has ended.
    pub(crate) fn push(&self, item: T) {
        let state = self.state();
        if !state.closed {
            self.append(state, item);
        }
    }

    /// Adds several items of work from inside, with one wake-up.
    pub(crate) fn push_all(&self, items: impl IntoIterator<Item = T>) {
        let mut state = self.state();
        if state.closed {
            return;
        }
        state.items.extend(items);
        if !state.items.is_empty() {
            self.wake(state);
        }
    }

    /// Adds work from inside without waking the owner, which finds it at its next wake-up.
    pub(crate) fn leave(&self, items: impl IntoIterator<Item = T>) {
        let mut state = self.state();
        if !state.closed {
            state.items.extend(items);
        }
    }

    pub(crate) fn wake_owner(&self) {
        let state = self.state();
        if !state.items.is_empty() {
            self.wake(state);
        }
    }

    /// For the owner: moves all waiting items into `batch`, which must be empty. Sleeps up to
    /// `max_wait` if there are none, or without limit if it is `None`. Returns false once the queue
    /// is closed and empty.
    pub(crate) fn take(&self, batch: &mut VecDeque<T>, max_wait: Option<Duration>) -> bool {
        assert!(batch.is_empty(), "a batch was left half done");
        let mut state = self.state();
        if state.items.is_empty() && !state.closed && max_wait != Some(Duration::ZERO) {
            state.owner = Owner::Thread;
            let idle = |state: &mut State<T>| state.items.is_empty() && !state.closed;
            state = match max_wait {
                None => self
                    .shared
                    .arrival
                    .wait_while(state, idle)
                    .unwrap_or_else(PoisonError::into_inner),
                Some(max_wait) => {
                    self.shared
                        .arrival
                        .wait_timeout_while(state, max_wait, idle)
                        .unwrap_or_else(PoisonError::into_inner)
                        .0
                }
            };
            state.owner = Owner::Awake;
        }
        state.hand_over(batch)
    }

    /// Like `take`, for an owner that is a task of a single-threaded runtime. The runtime's other
    /// tasks run first, so that the batch includes their items.
    pub(crate) async fn take_as_task(&self, batch: &mut VecDeque<T>, max_wait: Duration) -> bool {
        assert!(batch.is_empty(), "a batch was left half done");
        tokio::task::yield_now().await;
        let arrival = std::future::poll_fn(|context| {
            let mut state = self.state();
            if !state.items.is_empty() || state.closed {
                return Poll::Ready(());
            }
            state.owner = Owner::Task(context.waker().clone());
            Poll::Pending
        });
        // After a timeout the batch is empty.
        let _ = tokio::time::timeout(max_wait, arrival).await;
        let mut state = self.state();
        state.owner = Owner::Awake;
        state.hand_over(batch)
    }

    /// Refuses new items. The owner still gets those that wait.
    pub(crate) fn close(&self) {
        let mut state = self.state();
        state.closed = true;
        self.wake(state);
    }

    /// Whether the owner sleeps, and has handled all items but those that were left for it.
    pub(crate) fn is_at_rest(&self) -> bool {
        let state = self.state();
        !matches!(state.owner, Owner::Awake) && state.offered_items == 0
    }

    /// Number of waiting items.
    #[must_use]
    pub(crate) fn len(&self) -> usize {
        self.state().items.len()
    }

    fn append(&self, mut state: MutexGuard<'_, State<T>>, item: T) {
        state.items.push_back(item);
        self.wake(state);
    }

    fn wake(&self, mut state: MutexGuard<'_, State<T>>) {
        let owner = std::mem::take(&mut state.owner);
        drop(state);
        match owner {
            Owner::Awake => {}
            Owner::Thread => self.shared.arrival.notify_one(),
            Owner::Task(waker) => waker.wake(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State<T>> {
        // Every change of the state is one step, so a producer that panicked left it consistent.
        self.shared.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> State<T> {
    /// Moves all items into `batch`. Returns false once the queue is closed and empty.
    fn hand_over(&mut self, batch: &mut VecDeque<T>) -> bool {
        std::mem::swap(&mut self.items, batch);
        self.offered_items = 0;
        self.offered_bytes = 0;
        !(batch.is_empty() && self.closed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue(items: usize, bytes: usize) -> UpdateQueue<u32> {
        UpdateQueue::new(QueueLimits { items, bytes })
    }

    #[test]
    fn refuses_outside_work_at_either_limit_and_never_inside_work() {
        let full = queue(2, 100);
        assert_eq!(full.offer(1, 10), Ok(()));
        assert_eq!(full.offer(2, 91), Err(Refused::Full(2)), "bytes");
        assert_eq!(full.offer(3, 90), Ok(()));
        assert_eq!(full.offer(4, 0), Err(Refused::Full(4)), "items");
        full.push(5);

        let mut batch = VecDeque::new();
        assert!(full.take(&mut batch, None));
        assert_eq!(batch, [1, 3, 5]);
        assert_eq!(full.offer(6, 1000), Ok(()), "alone, a heavy item is taken");
    }

    #[test]
    fn closing_hands_over_the_rest_and_then_ends() {
        let closing = queue(8, 8);
        closing.push(1);
        closing.close();
        assert_eq!(closing.offer(2, 1), Err(Refused::Closed(2)));
        closing.push(3);
        let mut batch = VecDeque::new();
        assert!(closing.take(&mut batch, None));
        assert_eq!(batch, [1]);
        batch.clear();
        assert!(!closing.take(&mut batch, None));
    }

    #[test]
    fn timeout_ends_without_an_arrival() {
        let silent = queue(1, 1);
        let mut batch = VecDeque::new();
        assert!(silent.take(&mut batch, Some(Duration::from_millis(5))));
        assert!(batch.is_empty());
    }

    #[test]
    fn wakes_a_sleeping_owner_and_keeps_the_order_of_each_producer() {
        let shared = queue(1 << 20, 1 << 30);
        let producers: Vec<_> = (0..4)
            .map(|producer| {
                let shared = shared.clone();
                std::thread::spawn(move || {
                    for number in 0..1000 {
                        shared.offer(producer * 1000 + number, 1).expect("room");
                    }
                })
            })
            .collect();
        let mut next = [0, 1000, 2000, 3000];
        let mut batch = VecDeque::new();
        while next != [1000, 2000, 3000, 4000] {
            assert!(shared.take(&mut batch, None));
            for item in batch.drain(..) {
                let producer = (item / 1000) as usize;
                assert_eq!(item, next[producer]);
                next[producer] += 1;
            }
        }
        for producer in producers {
            producer.join().expect("producer");
        }
    }

    #[test]
    fn wakes_an_owner_that_is_a_task() {
        let shared = queue(1 << 20, 1 << 30);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        let taken = runtime.expect("a runtime").block_on(async {
            let (mut batch, mut taken) = (VecDeque::new(), Vec::new());
            for number in 0..50 {
                let producer = shared.clone();
                let producer = std::thread::spawn(move || producer.push(number));
                while taken.len() <= number as usize {
                    assert!(shared.take_as_task(&mut batch, Duration::from_secs(60)).await);
                    taken.extend(batch.drain(..));
                }
                producer.join().expect("producer");
            }
            shared.close();
            assert!(!shared.take_as_task(&mut batch, Duration::from_secs(60)).await);
            taken
        });
        assert_eq!(taken, (0..50).collect::<Vec<_>>());
    }

    #[test]
    fn what_was_left_is_found_in_its_place_and_wakes_when_told_to() {
        let shared = queue(1, 1);
        shared.leave([1, 2]);
        shared.push(3);
        shared.leave([4]);
        let mut batch = VecDeque::new();
        assert!(shared.take(&mut batch, None));
        assert_eq!(batch, [1, 2, 3, 4]);
        batch.clear();
        let owner = shared.clone();
        let owner = std::thread::spawn(move || owner.take(&mut batch, None));
        while !matches!(shared.state().owner, Owner::Thread) {
            std::thread::yield_now();
        }
        shared.leave([5]);
        assert!(shared.is_at_rest());
        assert_eq!(shared.offer_quietly(6, 1), Ok(true));
        assert!(!shared.is_at_rest(), "no request may overtake that one");
        shared.wake_owner();
        assert!(owner.join().expect("it is woken"));
    }
}
