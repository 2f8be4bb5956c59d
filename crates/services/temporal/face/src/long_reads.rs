//! Reads that take long, such as to count a year's workflows. They run on threads of their own,
//! since all other clients of a front end, its workers too, would wait for them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Semaphore;
use tonic::Status;

pub(crate) struct LongReads(Arc<Semaphore>);

/// Tells a read that its client has left.
#[derive(Default)]
struct StopOnDrop(Arc<AtomicBool>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl LongReads {
    pub(crate) fn new(at_once: usize) -> LongReads {
        LongReads(Arc::new(Semaphore::new(at_once)))
    }

    /// Runs a read once it is its turn. Its argument is set when its client has left.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        read: impl FnOnce(Arc<AtomicBool>) -> T + Send + 'static,
    ) -> Result<T, Status> {
        let turn = Arc::clone(&self.0).acquire_owned().await;
        let turn = turn.map_err(|_| Status::unavailable("the node is stopping"))?;
        let stop = StopOnDrop::default();
        let has_left = Arc::clone(&stop.0);
        let read = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            read(has_left)
        });
        read.await.map_err(|error| Status::internal(format!("a read died: {error}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;
    use std::time::Duration;

    const TIMEOUT: Duration = Duration::from_secs(30);

    #[tokio::test(flavor = "current_thread")]
    async fn other_clients_are_served_during_a_read() {
        let (reads, (other, served)) = (LongReads::new(1), mpsc::channel());
        let read = reads.run(move |_| served.recv_timeout(TIMEOUT));
        let (read, _) = tokio::join!(read, async move { other.send(()) });
        assert_eq!(read.ok(), Some(Ok(())));
    }

    #[tokio::test(flavor = "current_thread")]
    async fn a_read_ends_with_its_client() {
        let (reads, (ended, end)) = (LongReads::new(1), mpsc::channel());
        let read = reads.run(move |has_left| {
            while !has_left.load(Ordering::Relaxed) {
                std::thread::sleep(Duration::from_millis(1));
            }
            ended.send(())
        });
        tokio::time::timeout(Duration::from_millis(20), read).await.expect_err("it goes on");
        assert_eq!(end.recv_timeout(TIMEOUT), Ok(()));
    }
}
