//! Shared Barriers: at a follower, the reads of a front end's connections pass one read barrier.
//!
//! Invariant: the barrier begins after each of its reads has arrived, so it covers every write that
//! was acknowledged before them. A leader needs none of this: its lease answers at once.

use super::batch_queue::BatchQueue;
use crate::structure_group::Failed;
use clocks::GroupId;
use tokio::sync::oneshot;

type Passed = Result<GroupId, Failed>;

#[derive(Default)]
pub(crate) struct SharedBarriers(BatchQueue<Vec<oneshot::Sender<Passed>>>);

impl SharedBarriers {
    /// Returns once the next barrier has ended.
    pub(crate) async fn pass(&self) -> Passed {
        let (reader, passed) = oneshot::channel();
        self.0.join(|_| true, |readers| readers.push(reader));
        passed.await.unwrap_or_else(|_| Err("ERR the read has lost its barrier".to_owned()))
    }

    /// Begins the barriers. Never returns.
    pub(crate) async fn serve<F>(&self, barrier: impl Fn() -> F)
    where
        F: Future<Output = Passed> + Send + 'static,
    {
        let run = |readers: Vec<oneshot::Sender<Passed>>| {
            let passed = barrier();
            async move {
                let passed = passed.await;
                // A reader's client may have gone.
                readers.into_iter().for_each(|reader| drop(reader.send(passed.clone())));
            }
        };
        self.0.serve(run).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use tokio::sync::mpsc;

    #[tokio::test]
    async fn a_read_joins_no_barrier_that_has_begun() {
        let barriers = Arc::new(SharedBarriers::default());
        let ((begin, mut begun), served) = (mpsc::unbounded_channel(), Arc::clone(&barriers));
        let barrier = move || {
            let (end, ended) = oneshot::channel();
            begin.send(end).expect("the test listens");
            async { Ok(GroupId(ended.await.expect("the test answers"))) }
        };
        tokio::spawn(async move { served.serve(barrier).await });
        let read = || {
            let barriers = Arc::clone(&barriers);
            tokio::spawn(async move { barriers.pass().await })
        };
        let (one, other) = (read(), read());
        let first = begun.recv().await.expect("it serves");
        let late = read();
        let second = begun.recv().await.expect("it serves");
        assert_eq!([first.send(1), second.send(2)], [Ok(()); 2]);
        for (read, barrier) in [(one, 1), (other, 1), (late, 2)] {
            assert_eq!(read.await.expect("no panic"), Ok(GroupId(barrier)));
        }
    }
}
