//! Correlation identifier: a number in each request, by which the answer finds the waiting caller.
//!
//! Kafka's protocol, AMQP and JSON-RPC use the same pattern; Hohpe and Woolf describe it in
//! "Enterprise Integration Patterns". Invariant: a process never reuses an identifier, so that a
//! late answer cannot reach another caller.

use crate::clients::mailbox::{Letter, Mailbox, Post};
use replica::{Passage, Reply, RequestError, RequestId};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use tokio::sync::oneshot;

/// The callers are spread over this many locks.
const SHARDS: usize = 16;

/// The result of a request.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) result: Result<Reply, RequestError>,
    /// For a write that was answered by an entry of the log: which entry, and when the write
    /// arrived.
    pub(crate) passage: Option<Passage>,
}

type Shard = Mutex<BTreeMap<RequestId, Caller>>;

/// The receiver of an answer.
#[derive(Debug)]
struct Caller {
    sender: oneshot::Sender<Answer>,
    /// `None`: the answer is sent directly.
    mailbox: Option<Mailbox>,
}

/// The callers that wait for answers.
#[derive(Clone, Debug, Default)]
pub(crate) struct PendingReplies {
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    next: AtomicU64,
    shards: [Shard; SHARDS],
}

/// The place of one caller; dropping it cancels the wait.
#[derive(Debug)]
pub(crate) struct PendingReply {
    request: RequestId,
    answer: oneshot::Receiver<Answer>,
    shared: Arc<Shared>,
}

impl PendingReplies {
    /// Registers a caller for one answer. The answer comes through the mailbox, if there is one.
    #[must_use]
    pub(crate) fn register(&self, mailbox: Option<&Mailbox>) -> PendingReply {
        let request = RequestId(self.shared.next.fetch_add(1, Ordering::Relaxed));
        let (sender, answer) = oneshot::channel();
        let caller = Caller { sender, mailbox: mailbox.cloned() };
        self.shared
            .shard(request)
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(request, caller);
        PendingReply { request, answer, shared: Arc::clone(&self.shared) }
    }

    /// Sends each answer to its caller. Answers for cancelled callers are dropped.
    pub(crate) fn resolve(&self, answers: impl IntoIterator<Item = (RequestId, Answer)>) {
        let mut post = Post::default();
        for (request, answer) in answers {
            if let Some(Caller { sender, mailbox }) = self.shared.take(request) {
                post.send(mailbox.as_ref(), Letter::Answer(sender, answer));
            }
        }
    }

    /// Number of waiting callers.
    #[must_use]
    pub(crate) fn len(&self) -> usize {
        let lens = self.shared.shards.iter();
        lens.map(|shard| shard.lock().unwrap_or_else(PoisonError::into_inner).len()).sum()
    }

    /// Answers all waiting callers that the node is stopping.
    pub(crate) fn resolve_all_stopping(&self) {
        for shard in &self.shared.shards {
            let waiting =
                std::mem::take(&mut *shard.lock().unwrap_or_else(PoisonError::into_inner));
            for caller in waiting.into_values() {
                let _ = caller.sender.send(Answer::from(Err(RequestError::Stopping)));
            }
        }
    }
}

impl From<Result<Reply, RequestError>> for Answer {
    fn from(result: Result<Reply, RequestError>) -> Answer {
        Answer { result, passage: None }
    }
}

impl Shared {
    fn shard(&self, request: RequestId) -> &Shard {
        &self.shards[(request.0 % SHARDS as u64) as usize]
    }

    fn take(&self, request: RequestId) -> Option<Caller> {
        self.shard(request).lock().unwrap_or_else(PoisonError::into_inner).remove(&request)
    }
}

impl PendingReply {
    /// The identifier to put into the request.
    #[must_use]
    pub(crate) fn request(&self) -> RequestId {
        self.request
    }

    pub(crate) async fn answer(&mut self) -> Answer {
        // The sender was dropped without an answer: the node has stopped.
        (&mut self.answer).await.unwrap_or_else(|_| Answer::from(Err(RequestError::Stopping)))
    }
}

impl Drop for PendingReply {
    fn drop(&mut self) {
        self.shared.take(self.request);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block_on<T>(future: impl Future<Output = T>) -> T {
        tokio::runtime::Builder::new_current_thread().build().expect("runtime").block_on(future)
    }

    #[test]
    fn an_answer_finds_its_caller_and_a_late_one_is_dropped() {
        let replies = PendingReplies::default();
        let mut first = replies.register(None);
        let second = replies.register(None);
        assert_ne!(first.request(), second.request());
        let late = second.request();
        drop(second);
        let early = Err(RequestError::Overloaded).into();
        replies.resolve([(late, Ok(Reply::ReadReady).into()), (first.request(), early)]);
        let answer = block_on(first.answer());
        assert_eq!(answer.result.expect_err("the refusal"), RequestError::Overloaded);
        drop(first);
        assert_eq!(replies.len(), 0, "nothing is kept for callers that left");
    }

    #[test]
    fn stopping_answers_all_callers() {
        let replies = PendingReplies::default();
        let mut waiting = replies.register(None);
        replies.resolve_all_stopping();
        assert_eq!(
            block_on(waiting.answer()).result.expect_err("stopping"),
            RequestError::Stopping
        );
    }
}
