//! Batch Queue: gathers what the connections of one front end ask of the cluster (request batch).
//!
//! A batch begins as soon as none is under way, so a lone client never waits. Otherwise it waits
//! for those before it, but at most [`GATHERING_TIME`]: remote members or a slow disk must not
//! make two round trips of one.
//!
//! Invariants: nothing joins a batch that has begun. A connection is in at most one batch, which
//! bounds the queue. Not here: what a batch is (`shared_writes`, `shared_barriers`).

use crate::limits::GATHERING_TIME;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;
use tokio::task::JoinSet;
use tokio::time::timeout;

#[derive(Default)]
pub(crate) struct BatchQueue<B> {
    waiting: Mutex<Vec<B>>,
    /// The first batch has begun to wait.
    arrived: Notify,
}

impl<B: Default> BatchQueue<B> {
    /// Adds to the last batch that waits, or to a new one if that has no room.
    pub(crate) fn join(&self, has_room: impl FnOnce(&B) -> bool, add: impl FnOnce(&mut B)) {
        let mut waiting = self.waiting();
        if waiting.is_empty() {
            self.arrived.notify_one();
        }
        if !waiting.last().is_some_and(has_room) {
            waiting.push(B::default());
        }
        add(waiting.last_mut().expect("there is one with room"));
    }

    /// Runs each batch in a task of its own. Never returns; dropping it ends these tasks.
    pub(crate) async fn serve<F>(&self, run: impl Fn(B) -> F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let mut under_way = JoinSet::new();
        loop {
            self.arrived.notified().await;
            let all_ended = async { while under_way.join_next().await.is_some() {} };
            let _ = timeout(GATHERING_TIME, all_ended).await;
            for batch in self.waiting().drain(..) {
                under_way.spawn(run(batch));
            }
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Vec<B>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use tokio::sync::mpsc;

    #[tokio::test]
    async fn batches_have_a_limit_and_begin_although_an_earlier_one_never_ends() {
        let queue = Arc::new(BatchQueue::<Vec<u8>>::default());
        let join = |number| queue.join(|batch| batch.len() < 2, |batch| batch.push(number));
        let ((begin, mut begun), served) = (mpsc::unbounded_channel(), Arc::clone(&queue));
        let endless = move |batch| {
            begin.send(batch).expect("the test listens");
            std::future::pending()
        };
        tokio::spawn(async move { served.serve(endless).await });
        join(1);
        assert_eq!(begun.recv().await, Some(vec![1]));
        (2..=4).for_each(join);
        assert_eq!([begun.recv().await, begun.recv().await], [Some(vec![2, 3]), Some(vec![4])]);
    }
}
