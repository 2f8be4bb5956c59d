//! Polls a future only after that future itself has asked for it.
//!
//! A connection's task wakes for each request, and `select!` then polls all that the task waits
//! for. To ask whether the node stops, or whether another client ends the connection, takes a lock
//! each time. Here it takes one load.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, Wake, Waker};

pub(crate) struct WhenWoken<F> {
    future: Pin<Box<F>>,
    /// `None` before the first poll.
    signal: Option<Arc<Signal>>,
}

/// The waker that the future gets.
struct Signal {
    is_woken: AtomicBool,
    task: Waker,
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::SeqCst);
        self.task.wake_by_ref();
    }
}

impl<F> WhenWoken<F> {
    pub(crate) fn new(future: F) -> WhenWoken<F> {
        WhenWoken { future: Box::pin(future), signal: None }
    }
}

impl<F: Future> Future for WhenWoken<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let WhenWoken { future, signal } = self.get_mut();
        signal.take_if(|signal| !signal.task.will_wake(context.waker()));
        let signal = signal.get_or_insert_with(|| {
            Arc::new(Signal { is_woken: AtomicBool::new(true), task: context.waker().clone() })
        });
        if !signal.is_woken.load(Ordering::SeqCst) {
            return Poll::Pending;
        }
        signal.is_woken.store(false, Ordering::SeqCst);
        future.as_mut().poll(&mut Context::from_waker(&Arc::clone(signal).into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;

    fn task() -> Arc<Signal> {
        Arc::new(Signal { is_woken: AtomicBool::new(false), task: Waker::noop().clone() })
    }

    #[test]
    fn a_future_is_polled_again_after_it_has_woken_its_task_or_moved_to_another() {
        let wakers = RefCell::new(Vec::new());
        let mut future = WhenWoken::new(std::future::poll_fn(|context| {
            wakers.borrow_mut().push(context.waker().clone());
            Poll::<()>::Pending
        }));
        let mut polls_after = |waker: &Waker| {
            assert!(Pin::new(&mut future).poll(&mut Context::from_waker(waker)).is_pending());
            wakers.borrow().len()
        };
        let first = task();
        let waker = Arc::clone(&first).into();
        assert_eq!([polls_after(&waker), polls_after(&waker)], [1, 1]);
        wakers.borrow()[0].wake_by_ref();
        assert!(first.is_woken.load(Ordering::SeqCst));
        assert_eq!([polls_after(&waker), polls_after(&waker)], [2, 2]);
        assert_eq!(polls_after(&task().into()), 3);
    }
}
