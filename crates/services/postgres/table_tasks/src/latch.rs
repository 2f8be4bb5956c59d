//! Latch: a value that one task sets once, and that any number of tasks wait for.

use crate::lock;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, OnceLock};
use std::task::{Poll, Waker};

#[derive(Default)]
pub(crate) struct Latch<T> {
    value: OnceLock<T>,
    waiting: Mutex<Vec<Waker>>,
}

impl<T> Latch<T> {
    pub(crate) fn new() -> Arc<Latch<T>> {
        Arc::new(Latch { value: OnceLock::new(), waiting: Mutex::default() })
    }

    /// Only the first value counts.
    pub(crate) fn set(&self, value: T) {
        if self.value.set(value).is_ok() {
            let waiting = std::mem::take(&mut *lock(&self.waiting));
            waiting.into_iter().for_each(Waker::wake);
        }
    }

    pub(crate) async fn wait(&self) -> &T {
        poll_fn(|context| {
            let mut waiting = lock(&self.waiting);
            let Some(value) = self.value.get() else {
                waiting.push(context.waker().clone());
                return Poll::Pending;
            };
            Poll::Ready(value)
        })
        .await
    }
}
