//! Rare Event: a future that is awaited beside each message, and is polled only once it was woken.
//!
//! Timers and channels take a lock each time that a task begins to wait for them, polls them, or
//! stops waiting. This one stays registered from wait to wait, and a poll reads one flag.

use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll, Wake, Waker};
use tasks::Pending;

pub(super) struct RareEvent<T> {
    future: Pending<T>,
    signal: Arc<Signal>,
    /// The same as in the signal, without its lock.
    task: Waker,
}

/// The waker of the future inside.
struct Signal {
    is_woken: AtomicBool,
    task: Mutex<Waker>,
}

impl<T> RareEvent<T> {
    pub(super) fn new(future: impl Future<Output = T> + Send + 'static) -> RareEvent<T> {
        let task = Waker::noop().clone();
        let signal = Signal { is_woken: AtomicBool::new(true), task: Mutex::new(task.clone()) };
        RareEvent { future: Box::pin(future), signal: Arc::new(signal), task }
    }
}

impl<T> Future for RareEvent<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        if !self.task.will_wake(context.waker()) {
            self.task = context.waker().clone();
            *self.signal.task.lock().unwrap_or_else(PoisonError::into_inner) = self.task.clone();
        }
        if !self.signal.is_woken.swap(false, Ordering::AcqRel) {
            return Poll::Pending;
        }
        let waker = Waker::from(Arc::clone(&self.signal));
        self.future.as_mut().poll(&mut Context::from_waker(&waker))
    }
}

impl Wake for Signal {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Ordering::Release);
        self.task.lock().unwrap_or_else(PoisonError::into_inner).wake_by_ref();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::poll_fn;
    use std::sync::atomic::AtomicUsize;
    use tokio::sync::oneshot;

    #[derive(Default)]
    struct Wakes(AtomicUsize);

    impl Wake for Wakes {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn it_is_polled_only_when_woken_and_wakes_the_task_that_polled_last() {
        let (sender, mut receiver) = oneshot::channel();
        let polls = Arc::new(AtomicUsize::new(0));
        let counted = Arc::clone(&polls);
        let mut event = RareEvent::new(poll_fn(move |context| {
            counted.fetch_add(1, Ordering::Relaxed);
            Pin::new(&mut receiver).poll(context)
        }));
        let mut poll_by = |task: &Arc<Wakes>| {
            Pin::new(&mut event).poll(&mut Context::from_waker(&Waker::from(Arc::clone(task))))
        };
        let tasks = [(); 2].map(|()| Arc::new(Wakes::default()));
        assert!([0, 0, 1].into_iter().all(|task| poll_by(&tasks[task]).is_pending()));
        assert_eq!(polls.load(Ordering::Relaxed), 1);

        sender.send(7).expect("it is awaited");
        assert_eq!(tasks.each_ref().map(|task| task.0.load(Ordering::Relaxed)), [0, 1]);
        assert_eq!(poll_by(&tasks[1]), Poll::Ready(Ok(7)));
    }
}
