//! Children: two processes that run the jobs of all rooms, one for checks and one for the rest.
//!
//! Bulkhead by process: a job that overflows the stack, or takes too much memory or time, ends only
//! its child. The next job starts another one. Children keep no state, and end after a minute
//! without a job.
//!
//! A frame in either direction is a length (u32, big-endian) and so many bytes.

use crate::limits::{CHILD_BYTES_MAX, CHILD_IDLE, JOB_BYTES_MAX, JOB_TIME};
use crdt_documents::{Job, JobFailure, JobKind, JobOutput};
use node::{Counter, LogThrottle};
use rustix::process::Signal;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitStatus, Stdio};
use std::time::Instant;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

/// The program that runs, even if an upgrade has replaced or removed its file.
const OWN_PROGRAM: &str = "/proc/self/exe";

/// The exit code of a Rust program whose main thread panics.
const PANICKED: i32 = 101;

#[derive(Default)]
pub(super) struct Children {
    /// Jobs wait here in their order. Each room has at most three.
    checker: Mutex<Option<Idle>>,
    merger: Mutex<Option<Idle>>,
    /// Counts the jobs that have ended a child.
    pub(super) fatal: Counter,
    throttle: LogThrottle,
}

struct Idle {
    child: Child,
    since: Instant,
}

impl Children {
    pub(super) async fn run(&self, job: Job) -> Result<JobOutput, JobFailure> {
        // Both together leave most of a container's memory to the node.
        let (place, share) = match job.kind {
            JobKind::Check | JobKind::CheckAtLevel5 => (&self.checker, 8),
            _ => (&self.merger, 4),
        };
        let mut place = place.lock().await;
        // If this future is dropped, so is the child with its half-read frame.
        let mut child = match place.take().and_then(Idle::if_running) {
            Some(child) => child,
            None => start(CHILD_BYTES_MAX.min(memory::available_bytes() / share))
                .map_err(|error| self.not_run(&format!("cannot be started: {error}")))?,
        };
        let how = match timeout(JOB_TIME, exchange(&mut child, &job)).await {
            Ok(Ok(output)) => {
                *place = Some(Idle { child, since: Instant::now() });
                return Ok(output);
            }
            Ok(Err(error)) => match timeout(JOB_TIME, child.wait()).await {
                Ok(Ok(status)) if is_own_doing(status) => format!("ended with {status}"),
                Ok(Ok(status)) => return Err(self.not_run(&format!("has ended with {status}"))),
                _ => format!("gave no output: {error}"),
            },
            // The machine may have stood still. An update must not count as bad for that.
            Err(_) if job.kind.is_check() => return Err(self.not_run("is too slow")),
            Err(_) => format!("took more than {} s", JOB_TIME.as_secs()),
        };
        self.fatal.increment();
        if self.throttle.may_log() {
            tracing::warn!("a job on a document ({:?}) failed: its process {how}", job.kind);
        }
        Err(JobFailure::Fatal)
    }

    /// Never returns.
    pub(super) async fn end_idle_ones(&self) {
        loop {
            sleep(CHILD_IDLE / 4).await;
            for mut place in [&self.checker, &self.merger].into_iter().flat_map(Mutex::try_lock) {
                if let Some(mut idle) = place.take_if(|idle| idle.since.elapsed() >= CHILD_IDLE) {
                    // It may have ended already.
                    let _ = idle.child.kill().await;
                }
            }
        }
    }

    fn not_run(&self, what: &str) -> JobFailure {
        let sentence = format!("the process for the updates of documents {what}");
        if self.throttle.may_log() {
            tracing::warn!("{sentence}");
        }
        JobFailure::NotRun(sentence)
    }
}

impl Idle {
    fn if_running(mut self) -> Option<Child> {
        matches!(self.child.try_wait(), Ok(None)).then_some(self.child)
    }
}

fn start(memory_bytes: usize) -> io::Result<Child> {
    Command::new(OWN_PROGRAM)
        // Under the name `etcd`, it would start a node.
        .arg0("quorate")
        .args(["document-jobs", &memory_bytes.to_string()])
        // The node's variables may hold passwords.
        .env_clear()
        // By itself the allocator reserves a gigabyte, which counts against the limit.
        .env("MIMALLOC_ARENA_RESERVE", "32MiB")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        // Clients must not be able to fill the log.
        .stderr(Stdio::null())
        .kill_on_drop(true)
        .spawn()
}

async fn exchange(child: &mut Child, job: &Job) -> io::Result<JobOutput> {
    let pipes = child.stdin.as_mut().zip(child.stdout.as_mut());
    let (input, output) = pipes.ok_or(io::ErrorKind::BrokenPipe)?;
    let frame = job.encode();
    input.write_u32(u32::try_from(frame.len()).map_err(io::Error::other)?).await?;
    input.write_all(&frame).await?;
    drop(frame);
    let length = output.read_u32().await? as usize;
    if length > JOB_BYTES_MAX {
        return Err(io::Error::other("it is too long"));
    }
    let mut frame = vec![0; length];
    output.read_exact(&mut frame).await?;
    JobOutput::decode(frame.into()).map_err(|malformed| io::Error::other(malformed.0))
}

/// Whether the child has panicked or crashed. Other ends are not the fault of its job.
fn is_own_doing(status: ExitStatus) -> bool {
    let crashes = [Signal::ABORT, Signal::SEGV, Signal::BUS, Signal::ILL].map(Signal::as_raw);
    status.code() == Some(PANICKED) || status.signal().is_some_and(|it| crashes.contains(&it))
}
