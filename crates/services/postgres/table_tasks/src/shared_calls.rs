//! Shared Calls: one call is under way, and the requests that arrive meanwhile share the next one.
//!
//! Invariant: a request gets the answer of a call that has begun after it had arrived.

use crate::latch::Latch;
use crate::lock;
use std::sync::{Arc, Mutex};
use tasks::SharedHost;

pub(crate) struct SharedCalls<Request, Answer>(Mutex<Queue<Request, Answer>>);

struct Queue<Request, Answer> {
    is_calling: bool,
    next: Option<(Request, Shared<Answer>)>,
}

/// `None`: the call has failed.
type Shared<Answer> = Arc<Latch<Option<Answer>>>;

/// Makes the calls, one after the other. If it is dropped early, their requests get no answer.
struct Calling<Request, Answer> {
    calls: Arc<SharedCalls<Request, Answer>>,
    answer: Option<Shared<Answer>>,
}

impl<Request, Answer> Default for SharedCalls<Request, Answer> {
    fn default() -> Self {
        SharedCalls(Mutex::new(Queue { is_calling: false, next: None }))
    }
}

impl<Request: Send + 'static, Answer: Clone + Send + Sync + 'static> SharedCalls<Request, Answer> {
    /// `join` adds a request to those that wait. `call` is used if no task makes calls yet.
    pub(crate) async fn ask<Call: Future<Output = Option<Answer>> + Send>(
        self: &Arc<Self>,
        host: &SharedHost,
        (request, join): (Request, fn(&mut Request, Request)),
        call: impl Fn(Request) -> Call + Send + 'static,
    ) -> Option<Answer> {
        let (answer, first) = match &mut *lock(&self.0) {
            Queue { next: Some((waiting, answer)), .. } => {
                join(waiting, request);
                (Arc::clone(answer), None)
            }
            Queue { is_calling: true, next } => {
                (Arc::clone(&next.insert((request, Latch::new())).1), None)
            }
            Queue { is_calling, .. } => {
                *is_calling = true;
                (Latch::new(), Some(request))
            }
        };
        if let Some(mut request) = first {
            let mut calling = Calling { calls: Arc::clone(self), answer: Some(answer.clone()) };
            host.spawn(Box::pin(async move {
                while let Some(next) = calling.finish(call(request).await) {
                    request = next;
                }
            }));
        }
        answer.wait().await.clone()
    }
}

impl<Request, Answer> Calling<Request, Answer> {
    /// Returns the next request, if any waits.
    fn finish(&mut self, answer: Option<Answer>) -> Option<Request> {
        let next = {
            let mut queue = lock(&self.calls.0);
            queue.is_calling = queue.next.is_some();
            queue.next.take()
        };
        let (request, next) = next.unzip();
        std::mem::replace(&mut self.answer, next)?.set(answer);
        request
    }
}

impl<Request, Answer> Drop for Calling<Request, Answer> {
    fn drop(&mut self) {
        while self.answer.is_some() {
            self.finish(None);
        }
    }
}
