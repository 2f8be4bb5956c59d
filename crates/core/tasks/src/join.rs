//! Waiting for several things at once, always looked at in the same order: a seed has to repeat
//! itself.

use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::task::Poll;

/// Futures under way. They make progress while one of their results is awaited.
pub struct UnderWay<F>(Vec<Pin<Box<F>>>);

impl<F> Default for UnderWay<F> {
    fn default() -> UnderWay<F> {
        UnderWay(Vec::new())
    }
}

impl<F: Future> UnderWay<F> {
    pub fn new() -> UnderWay<F> {
        UnderWay::default()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn push(&mut self, future: F) {
        self.0.push(Box::pin(future));
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// The next result; `None` if nothing is under way.
    pub async fn next(&mut self) -> Option<F::Output> {
        poll_fn(|context| {
            for place in 0..self.0.len() {
                if let Poll::Ready(result) = self.0[place].as_mut().poll(context) {
                    drop(self.0.remove(place));
                    return Poll::Ready(Some(result));
                }
            }
            if self.0.is_empty() { Poll::Ready(None) } else { Poll::Pending }
        })
        .await
    }
}

/// All results, in the order in which they come.
pub async fn all<F: Future>(futures: impl IntoIterator<Item = F>) -> Vec<F::Output> {
    let mut under_way = UnderWay(futures.into_iter().map(Box::pin).collect());
    let mut results = Vec::with_capacity(under_way.len());
    while let Some(result) = under_way.next().await {
        results.push(result);
    }
    results
}

/// The result of whichever is ready first; of `one` if both are.
pub async fn first_of<T>(one: impl Future<Output = T>, other: impl Future<Output = T>) -> T {
    let (mut one, mut other) = (pin!(one), pin!(other));
    poll_fn(|context| match one.as_mut().poll(context) {
        Poll::Pending => other.as_mut().poll(context),
        ready => ready,
    })
    .await
}
