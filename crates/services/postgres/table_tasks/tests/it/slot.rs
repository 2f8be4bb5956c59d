//! Slot: a future for a result that something else brings.

use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::task::{Context, Poll, Waker};

pub(crate) struct Slot<T>(Arc<Mutex<Content<T>>>);

enum Content<T> {
    Awaited(Option<Waker>),
    Filled(T),
    Taken,
}

/// Brings the result.
pub(crate) struct Filler<T>(Weak<Mutex<Content<T>>>);

impl<T> Clone for Filler<T> {
    fn clone(&self) -> Filler<T> {
        Filler(Weak::clone(&self.0))
    }
}

pub(crate) fn slot<T>() -> (Filler<T>, Slot<T>) {
    let content = Arc::new(Mutex::new(Content::Awaited(None)));
    (Filler(Arc::downgrade(&content)), Slot(content))
}

impl<T> Filler<T> {
    /// Only the first result counts.
    pub(crate) fn fill(&self, result: T) {
        let Some(content) = self.0.upgrade() else { return };
        let mut content = content.lock().unwrap_or_else(PoisonError::into_inner);
        if let Content::Awaited(waker) = &mut *content {
            let waker = waker.take();
            *content = Content::Filled(result);
            waker.into_iter().for_each(Waker::wake);
        }
    }

    /// Whether the future is still there.
    pub(crate) fn is_awaited(&self) -> bool {
        self.0.strong_count() > 0
    }
}

impl<T> Future for Slot<T> {
    type Output = T;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<T> {
        let mut content = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        match std::mem::replace(&mut *content, Content::Taken) {
            Content::Filled(result) => Poll::Ready(result),
            Content::Awaited(_) => {
                *content = Content::Awaited(Some(context.waker().clone()));
                Poll::Pending
            }
            Content::Taken => panic!("a future is not polled after its end"),
        }
    }
}
