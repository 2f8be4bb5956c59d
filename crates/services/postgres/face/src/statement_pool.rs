//! Threads for long statements, so that short ones never wait for them.
//!
//! They have a lower priority than the front ends, and the operating system divides the time among
//! them. Statements beyond their number wait (`fair_queue`).

use crate::fair_queue::{FairQueue, Place};
use rustix::process::setpriority_process;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;

/// Long statements that run at once.
pub(crate) const THREADS: usize = 64;

/// The part of the threads that only users without a long statement get.
const RESERVED_PART: usize = 4;

/// A thread without work ends after so long.
const IDLE: Duration = Duration::from_secs(10);

/// For the syntax tree of a chain of 20,000 conditions. Only what is used takes memory.
const STACK: usize = 64 << 20;

/// Steps by which the priority is lower than that of other threads.
const LESS_URGENT: i32 = 10;

pub(crate) struct StatementPool {
    threads: usize,
    queue: Arc<FairQueue>,
    /// Only its threads for blocking work are used. It begins with the first long statement.
    runtime: OnceLock<Runtime>,
}

impl StatementPool {
    pub(crate) fn new(threads: usize) -> StatementPool {
        let queue = Arc::new(FairQueue::new(threads, threads / RESERVED_PART));
        StatementPool { threads, queue, runtime: OnceLock::new() }
    }

    /// Returns once a thread is free for the user.
    pub(crate) async fn place(&self, user: &Arc<str>) -> Place {
        self.queue.wait(user).await
    }

    /// Runs it on the thread that the place stands for.
    pub(crate) fn run<T: Send + 'static>(
        &self,
        place: Place,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<JoinHandle<T>> {
        let runtime = match self.runtime.get() {
            Some(runtime) => runtime,
            None => {
                let new = new_runtime(self.threads)?;
                if let Err(second) = self.runtime.set(new) {
                    second.shutdown_background();
                }
                self.runtime.get().expect("it was just set")
            }
        };
        Ok(runtime.spawn_blocking(move || {
            let _place = place;
            work()
        }))
    }
}

fn new_runtime(threads: usize) -> io::Result<Runtime> {
    Builder::new_current_thread()
        .thread_name("statement")
        .max_blocking_threads(threads)
        .thread_stack_size(STACK)
        .thread_keep_alive(IDLE)
        .on_thread_start(be_less_urgent)
        .build()
}

/// On Linux, a thread that names no process changes itself alone. Without the right to, all threads
/// are equal.
fn be_less_urgent() {
    let _ = setpriority_process(None, LESS_URGENT);
}

impl Drop for StatementPool {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            // A runtime that waits may not be dropped by another one.
            runtime.shutdown_background();
        }
    }
}
