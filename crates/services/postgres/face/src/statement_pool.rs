//! Threads for long statements, so that short ones never wait for them.
//!
//! They have a lower priority than the front ends, and the operating system divides the time among
//! them. Statements beyond their number wait (`fair_queue`).
//!
//! Statements that wait for other members take little CPU time, so they count apart. Short ones
//! have a pool of their own, and a long one gives its place to the next when it begins to wait.

use crate::fair_queue::{FairQueue, Place};
use rustix::process::setpriority_process;
use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use table_tasks::noticing_waits;
use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinHandle;

/// Long statements that run at once.
pub(crate) const THREADS: usize = 64;

/// Short statements that wait for other members at once.
const REMOTE_THREADS: usize = 256;

/// Such a statement counts as long after so many rows, comparisons and calls.
pub(crate) const REMOTE_TURN: usize = 16 * sql::limits::SHORT_TURN;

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
    /// As many places again, for long statements that have waited for another member. `None` in
    /// the pool of short ones.
    waiting: Option<Arc<FairQueue>>,
    /// Only its threads for blocking work are used. It begins with the first long statement.
    runtime: OnceLock<Runtime>,
}

impl StatementPool {
    pub(crate) fn new(threads: usize) -> StatementPool {
        let (queue, waiting) = (new_queue(threads), Some(new_queue(threads)));
        StatementPool { threads: 2 * threads, queue, waiting, runtime: OnceLock::new() }
    }

    /// For short statements that wait for other members. They keep the priority of front ends.
    pub(crate) fn for_remote_reads() -> StatementPool {
        let queue = new_queue(REMOTE_THREADS);
        StatementPool { threads: REMOTE_THREADS, queue, waiting: None, runtime: OnceLock::new() }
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
                let new = self.new_runtime()?;
                if let Err(second) = self.runtime.set(new) {
                    second.shutdown_background();
                }
                self.runtime.get().expect("it was just set")
            }
        };
        let waiting = self.waiting.clone();
        Ok(runtime.spawn_blocking(move || {
            let place = Rc::new(Cell::new(Some(place)));
            let held = Rc::clone(&place);
            let change_places = move || {
                let old = held.take();
                let new = old.as_ref().zip(waiting).and_then(|(old, queue)| old.beside(&queue));
                held.set(new.or(old));
            };
            noticing_waits(Box::new(change_places), work)
        }))
    }

    fn new_runtime(&self) -> io::Result<Runtime> {
        let mut builder = Builder::new_current_thread();
        match self.waiting {
            Some(_) => builder.thread_name("statement").on_thread_start(be_less_urgent),
            None => builder.thread_name("remote-statement"),
        };
        builder.max_blocking_threads(self.threads).thread_stack_size(STACK);
        builder.thread_keep_alive(IDLE).build()
    }
}

fn new_queue(threads: usize) -> Arc<FairQueue> {
    Arc::new(FairQueue::new(threads, threads / RESERVED_PART))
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
