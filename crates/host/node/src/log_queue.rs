//! Log Queue: each output of the log has a bounded queue, and a thread that writes it.
//!
//! So a pipe that is not read, or a disk that stalls, stops no thread that serves clients.
//! Invariant: each line is either written in its order, or counted as lost.

use std::io::Write;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use diagnosis::LogLosses;

use crate::MetricFamily;

/// Holds the audit events of the largest transaction.
const QUEUE_BYTES_MAX: usize = 16 << 20;
/// How long the end of the process waits for the outputs.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);
const WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// The log belongs to the process, and so do these.
static QUEUES: Mutex<Vec<Arc<LogQueue>>> = Mutex::new(Vec::new());
static REOPEN_REQUESTS: AtomicU64 = AtomicU64::new(0);

/// Opens an output, at the start and after each [`reopen`].
pub type Opener = Box<dyn Fn() -> std::io::Result<Box<dyn Write + Send>> + Send>;

/// Losses are counted for each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LineKind {
    Log,
    Audit,
}

/// The lines that wait for one output.
pub struct LogQueue {
    /// For messages.
    name: String,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    waiting: Batch,
    is_writing: bool,
    lost: Counts,
    last_loss: Option<Instant>,
}

#[derive(Default)]
struct Batch {
    text: String,
    lines: Counts,
}

/// By [`LineKind`].
type Counts = [u64; 2];

impl LogQueue {
    /// # Errors
    /// The output cannot be opened, or no thread can be started.
    pub fn start(name: String, open: Opener) -> std::io::Result<Arc<LogQueue>> {
        let reopened = REOPEN_REQUESTS.load(Ordering::Acquire);
        let output = open()?;
        let queue = Arc::new(LogQueue { name, state: Mutex::default(), changed: Condvar::new() });
        let writer = Writer { queue: Arc::clone(&queue), open, output, reopened, warned: None };
        std::thread::Builder::new().name("log".to_owned()).spawn(|| writer.run())?;
        lock(&QUEUES).push(Arc::clone(&queue));
        Ok(queue)
    }

    /// Never waits for the output. `line` ends with a line break.
    pub fn push(&self, line: &str, kind: LineKind) {
        let mut state = lock(&self.state);
        if state.waiting.text.len() + line.len() > QUEUE_BYTES_MAX {
            state.lost[kind as usize] += 1;
            state.last_loss = Some(Instant::now());
            return;
        }
        state.waiting.text.push_str(line);
        state.waiting.lines[kind as usize] += 1;
        if !state.is_writing {
            self.changed.notify_all();
        }
    }

    fn await_empty(&self, deadline: Instant) {
        let has_work = |state: &mut State| state.is_writing || !state.waiting.text.is_empty();
        let timeout = deadline.saturating_duration_since(Instant::now());
        drop(self.changed.wait_timeout_while(lock(&self.state), timeout, has_work));
    }

    fn next_batch(&self) -> Batch {
        let mut state = lock(&self.state);
        state.is_writing = false;
        self.changed.notify_all();
        let waited = self.changed.wait_while(state, |state| state.waiting.text.is_empty());
        let mut state = waited.unwrap_or_else(PoisonError::into_inner);
        state.is_writing = true;
        std::mem::take(&mut state.waiting)
    }
}

struct Writer {
    queue: Arc<LogQueue>,
    open: Opener,
    output: Box<dyn Write + Send>,
    /// The requests to reopen that it has followed.
    reopened: u64,
    /// When it last warned, and of which losses.
    warned: Option<(Instant, Counts)>,
}

impl Writer {
    fn run(mut self) {
        loop {
            let batch = self.queue.next_batch();
            self.reopen_if_asked();
            let error = self.write(&batch.text).err();
            let mut state = lock(&self.queue.state);
            if error.is_some() {
                // A part of the batch may have been written.
                state.lost = [0, 1].map(|kind| state.lost[kind] + batch.lines[kind]);
                state.last_loss = Some(Instant::now());
            }
            let lost = state.lost;
            drop(state);
            self.warn(lost, error);
        }
    }

    /// One write for each line, so that the lines of processes that share a pipe stay whole.
    fn write(&mut self, text: &str) -> std::io::Result<()> {
        text.split_inclusive('\n').try_for_each(|line| self.output.write_all(line.as_bytes()))?;
        self.output.flush()
    }

    /// If the file cannot be opened, the old one stays in use.
    fn reopen_if_asked(&mut self) {
        let requests = REOPEN_REQUESTS.load(Ordering::Acquire);
        if std::mem::replace(&mut self.reopened, requests) != requests {
            match (self.open)() {
                Ok(output) => self.output = output,
                Err(error) => {
                    tracing::warn!(output = self.queue.name, %error, "cannot reopen a log")
                }
            }
        }
    }

    /// The warning may be lost in turn, so it has an interval.
    fn warn(&mut self, lost: Counts, error: Option<std::io::Error>) {
        let is_due = match self.warned {
            Some((at, known)) => lost != known && at.elapsed() >= WARNING_INTERVAL,
            None => lost != Counts::default(),
        };
        if is_due {
            self.warned = Some((Instant::now(), lost));
            let cause = error.map_or("it was too slow".to_owned(), |error| error.to_string());
            let ([lines, audit_events], output) = (lost, &self.queue.name);
            tracing::warn!(output, lines, audit_events, cause, "an output of the log loses lines");
        }
    }
}

/// Has each output open its file again before its next line, as a rotation needs.
pub fn reopen() {
    REOPEN_REQUESTS.fetch_add(1, Ordering::Release);
}

/// Waits until the queued lines are written, but not for long.
pub fn flush() {
    let (queues, deadline) = (lock(&QUEUES).clone(), Instant::now() + FLUSH_TIMEOUT);
    queues.iter().for_each(|queue| queue.await_empty(deadline));
}

/// The sums over all outputs; `None` if none has lost a line.
pub(crate) fn losses() -> Option<LogLosses> {
    let of_one = |queue: &Arc<LogQueue>| {
        let state = lock(&queue.state);
        let ([lines, audit_events], last) = (state.lost, state.last_loss?);
        Some(LogLosses { lines, audit_events, seconds_ago: last.elapsed().as_secs() })
    };
    lock(&QUEUES).iter().filter_map(of_one).reduce(|sum, one| LogLosses {
        lines: sum.lines + one.lines,
        audit_events: sum.audit_events + one.audit_events,
        seconds_ago: sum.seconds_ago.min(one.seconds_ago),
    })
}

/// Appends the metric as Prometheus text.
pub(crate) fn render(text: &mut String) {
    let LogLosses { lines, audit_events, .. } = losses().unwrap_or_default();
    let help = "Lines that an output of the log has not taken.";
    let mut counter = MetricFamily::counter(text, "quorate_log_lines_lost_total", help);
    counter.sample(&[("kind", "log")], lines);
    counter.sample(&[("kind", "audit")], audit_events);
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::io::Read;

    use super::*;

    #[test]
    fn a_pipe_that_is_not_read_costs_lines_but_no_time() {
        let (mut reader, writer) = std::io::pipe().unwrap();
        let open = move || Ok(Box::new(writer.try_clone()?) as _);
        let queue = LogQueue::start("pipe".to_owned(), Box::new(open)).unwrap();
        let (line, pushed) = ("x".repeat((1 << 20) - 1) + "\n", 3 * (QUEUE_BYTES_MAX >> 20));
        (0..pushed).for_each(|_| queue.push(&line, LineKind::Audit));
        let [lines, events] = lock(&queue.state).lost;
        assert!(lines == 0 && events as usize >= pushed / 3, "{lines} and {events} are lost");
        let mut written = vec![0; (pushed - events as usize) << 20];
        reader.read_exact(&mut written).unwrap();
        queue.await_empty(Instant::now() + Duration::from_secs(60));
        queue.push("last\n", LineKind::Log);
        let mut last = [0; 5];
        reader.read_exact(&mut last).unwrap();
        assert_eq!(&last, b"last\n");
        lock(&QUEUES).retain(|other| !Arc::ptr_eq(other, &queue));
    }
}
