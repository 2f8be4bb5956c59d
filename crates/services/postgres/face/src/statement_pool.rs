//! Threads for statements that take long or wait, so that the front ends never do.
//!
//! A statement works only while it has a *place*. Short and long statements have places of their
//! own, so short ones never queue behind long ones (`fair_queue`). Long ones run at a lower
//! priority, and the operating system divides the time among them.
//!
//! Invariant: a statement that waits for a lock or sleeps has a place for waiting instead, so it
//! never keeps the lock's holder from running. Each thread has a place of some kind, or is idle.

use crate::fair_queue::FairQueue;
use rustix::process::setpriority_process;
use sql_tasks::Length;
use std::cell::Cell;
use std::io;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread::{self, ThreadId};
use std::time::Duration;

/// Long statements that run at once.
pub(crate) const THREADS: usize = 64;
/// A small node runs one for so much of its memory. The allocator keeps about 2 MiB for each thread
/// that has sorted or joined, and no session's account counts that …
const BYTES_PER_THREAD: usize = 32 << 20;
/// … but it runs at least so many.
const THREADS_MIN: usize = 16;
/// Short statements that run at once. Most of them wait for other members.
const SHORT_THREADS: usize = 256;
/// Statements that wait in place at once, for each place of a long one.
const WAITING_PER_THREAD: usize = 64;
/// The part of the places that only users without one get.
const RESERVED_PART: usize = 4;
/// A thread without work ends after so long.
const IDLE: Duration = Duration::from_secs(10);
/// For the syntax tree of a chain of 20,000 conditions. Only what is used takes memory.
const STACK: usize = 64 << 20;
/// Steps by which the priority is lower than that of other threads.
const LESS_URGENT: i32 = 10;

type Job = Box<dyn FnOnce() + Send>;

pub(crate) struct StatementPool {
    short: Arc<FairQueue>,
    long: Arc<FairQueue>,
    /// As many places again, for long statements that have read at another member.
    pub(crate) remote: Arc<FairQueue>,
    /// As many again, for those that go on with reserved memory. Statements that wait for that
    /// memory keep their places, and may have all of the others.
    pub(crate) reserved: Arc<FairQueue>,
    pub(crate) waiting: Arc<FairQueue>,
    /// The last one has worked last.
    idle: Arc<Mutex<Vec<IdleThread>>>,
}

struct IdleThread {
    id: ThreadId,
    is_less_urgent: bool,
    jobs: SyncSender<Job>,
}

thread_local! {
    /// A thread cannot raise its priority again.
    static IS_LESS_URGENT: Cell<bool> = const { Cell::new(false) };
}

impl StatementPool {
    pub(crate) fn new(threads: usize) -> StatementPool {
        let queue = |places| Arc::new(FairQueue::new(places, places / RESERVED_PART));
        let running = threads.min((memory::available_bytes() / BYTES_PER_THREAD).max(THREADS_MIN));
        StatementPool {
            short: queue(SHORT_THREADS),
            long: queue(running),
            remote: queue(running),
            reserved: queue(running),
            waiting: queue(WAITING_PER_THREAD * threads),
            idle: Arc::default(),
        }
    }

    /// Where statements of this length wait for a place.
    pub(crate) fn queue(&self, length: Length) -> &Arc<FairQueue> {
        if length == Length::Long { &self.long } else { &self.short }
    }

    /// Runs the job of a statement that has a place.
    pub(crate) fn run(&self, length: Length, job: Job) -> io::Result<()> {
        let mut idle = lock(&self.idle);
        let fits = |one: &IdleThread| one.is_less_urgent == (length == Length::Long);
        if let Some(place) = idle.iter().rposition(fits) {
            idle.remove(place).jobs.send(job).expect("a thread ends only after it leaves the list");
            return Ok(());
        }
        drop(idle);
        let idle = Arc::downgrade(&self.idle);
        let builder = thread::Builder::new().name("statement".to_owned()).stack_size(STACK);
        builder.spawn(move || work(job, &idle)).map(drop)
    }
}

fn work(first: Job, idle: &Weak<Mutex<Vec<IdleThread>>>) {
    let mut next = Some(first);
    while let Some(job) = next {
        job();
        next = await_job(idle);
    }
}

/// `None` if none comes in time, or the pool is gone.
fn await_job(idle: &Weak<Mutex<Vec<IdleThread>>>) -> Option<Job> {
    let (id, is_less_urgent) = (thread::current().id(), IS_LESS_URGENT.get());
    let (jobs, given): (_, Receiver<Job>) = sync_channel(1);
    lock(&*idle.upgrade()?).push(IdleThread { id, is_less_urgent, jobs });
    given.recv_timeout(IDLE).ok().or_else(|| {
        lock(&*idle.upgrade()?).retain(|one| one.id != id);
        // A job may have come just before.
        given.try_recv().ok()
    })
}

/// Gives the calling thread the priority for statements of this length. On Linux, a thread that
/// names no process changes itself alone. Without the right to, all threads are equal.
pub(crate) fn adapt_priority(length: Length) {
    if length == Length::Long && !IS_LESS_URGENT.replace(true) {
        let _ = setpriority_process(None, LESS_URGENT);
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
