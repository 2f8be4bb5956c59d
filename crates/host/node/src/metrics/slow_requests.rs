//! Logs each slow request, and how long its stages took. The number of lines is limited, so that an
//! overload does not flood the log; the next line tells how many were left out. A
//! listener gets the requests that are logged.

use crate::NodeHandle;
use crate::metrics::request_trace::{RequestTrace, Stage, StageTime};
use clocks::{GroupId, Monotonic};
use std::fmt::Write;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

/// Most lines in one interval.
const LINES_PER_INTERVAL: u32 = 10;
const INTERVAL: Duration = Duration::from_secs(1);

/// A request that took longer than `slow-request-ms`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SlowRequest {
    pub ended: Monotonic,
    pub took: Duration,
    pub what: String,
    /// Whether `what` may hold names that users chose. Otherwise it has only lengths.
    pub has_names: bool,
    /// The group that it went to, if that is known.
    pub group: Option<GroupId>,
    /// The stages that it waited for, in their order.
    pub stages: Vec<(&'static str, Duration)>,
    pub failure: Option<String>,
}

impl NodeHandle {
    /// Sets the node's one listener for slow requests. It runs on the request's thread.
    pub fn on_slow_requests(&self, listener: impl Fn(SlowRequest) + Send + Sync + 'static) {
        let is_first = self.shared.slow.listener.set(Box::new(listener)).is_ok();
        assert!(is_first, "a node has one listener for slow requests");
    }
}

type Listener = Box<dyn Fn(SlowRequest) + Send + Sync>;

/// Decides which requests are slow, and which of them are logged.
pub(crate) struct SlowRequests {
    /// `None`: no request is slow.
    threshold: Option<Duration>,
    lines: Mutex<Lines>,
    listener: OnceLock<Listener>,
}

#[derive(Debug, Default)]
struct Lines {
    /// Start of the interval.
    since: Monotonic,
    told: u32,
    left_out: u64,
}

impl SlowRequests {
    /// Requests that take at least `threshold` are slow.
    pub(crate) fn new(threshold: Option<Duration>) -> SlowRequests {
        SlowRequests { threshold, lines: Mutex::default(), listener: OnceLock::new() }
    }

    /// Whether a request of this duration is slow.
    pub(crate) fn is_slow(&self, took: Duration) -> bool {
        self.threshold.is_some_and(|threshold| took >= threshold)
    }

    /// Logs a slow request if the interval has room for another line. Computes its stages only
    /// then, because in an overload every request is slow.
    pub(crate) fn tell(&self, journey: &RequestTrace, stages: impl FnOnce() -> Vec<StageTime>) {
        let Some(left_out) = self.room(journey.ended) else { return };
        let stages = stages();
        let waited = stages.iter().filter(|time| time.stage != Stage::Sync);
        let request = SlowRequest {
            ended: journey.ended,
            took: journey.ended.since(journey.received),
            what: journey.subject.to_string(),
            has_names: false,
            group: Some(journey.group),
            stages: waited.map(|time| (time.stage.name(), time.took())).collect(),
            failure: journey.failure.clone(),
        };
        self.publish(&line(journey, &stages), left_out, request);
    }

    /// The same for what has no stages.
    pub(crate) fn tell_plain(
        &self,
        ended: Monotonic,
        took: Duration,
        what: impl FnOnce() -> String,
    ) {
        let Some(left_out) = self.room(ended) else { return };
        let what = what();
        let line = format!("slow request: {what} took {} ms", milliseconds(took));
        let (group, stages, failure) = (None, Vec::new(), None);
        let request = SlowRequest { ended, took, what, has_names: true, group, stages, failure };
        self.publish(&line, left_out, request);
    }

    fn publish(&self, line: &str, left_out: u64, request: SlowRequest) {
        match left_out {
            0 => tracing::warn!("{line}"),
            left_out => tracing::warn!("{line}; {left_out} more before it were not told of"),
        }
        if let Some(listener) = self.listener.get() {
            listener(request);
        }
    }

    /// If there is room for a line, the number of lines that were left out since the last one.
    fn room(&self, now: Monotonic) -> Option<u64> {
        let mut lines = self.lines.lock().unwrap_or_else(PoisonError::into_inner);
        if now.since(lines.since) >= INTERVAL {
            *lines = Lines { since: now, told: 0, left_out: lines.left_out };
        }
        if lines.told == LINES_PER_INTERVAL {
            lines.left_out += 1;
            return None;
        }
        lines.told += 1;
        Some(std::mem::take(&mut lines.left_out))
    }
}

fn line(journey: &RequestTrace, stages: &[StageTime]) -> String {
    let mut line = String::from("slow request");
    if let Some(request) = journey.request {
        let _ = write!(line, " {}", request.0);
    }
    let took = milliseconds(journey.ended.since(journey.received));
    let _ = write!(line, ": {} took {took} ms", journey.subject);
    if let Some(failure) = &journey.failure {
        let _ = write!(line, " and ended with {failure:?}");
    }
    // The request did not wait for a stage that ran in parallel.
    let waited = stages.iter().filter(|time| time.stage != Stage::Sync);
    match waited.max_by_key(|time| time.took()) {
        None => line.push_str("; no stage of it is known"),
        Some(slowest) => {
            let _ = write!(line, ", most of it in {}:", slowest.stage.name());
            for (at, time) in stages.iter().enumerate() {
                let comma = if at == 0 { "" } else { "," };
                let name = time.stage.name();
                let _ = write!(line, "{comma} {name} {} ms", milliseconds(time.took()));
            }
        }
    }
    line
}

fn milliseconds(took: Duration) -> String {
    format!("{:.1}", took.as_secs_f64() * 1e3)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::request_trace::{Course, Subject};
    use replica::RequestId;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn a_flood_gets_few_lines_and_the_next_one_counts_the_rest() {
        let slow = SlowRequests::new(Some(Duration::from_millis(100)));
        assert!(slow.is_slow(Duration::from_millis(100)) && !slow.is_slow(Duration::ZERO));
        let told = (0..1000).filter_map(|nth| slow.room(Monotonic(5 * SECOND + nth)));
        assert_eq!(told.collect::<Vec<_>>(), [0; LINES_PER_INTERVAL as usize]);
        assert_eq!(slow.room(Monotonic(6 * SECOND)), Some(990));
        assert_eq!(slow.room(Monotonic(6 * SECOND)), Some(0));
        assert!(!SlowRequests::new(None).is_slow(Duration::MAX));
    }

    #[test]
    fn a_line_says_what_it_was_and_which_stage_was_slow() {
        let time = |stage, begun: u64, ended: u64| StageTime {
            stage,
            begun: Monotonic(begun * 1_000_000),
            ended: Monotonic(ended * 1_000_000),
        };
        let stages = [
            time(Stage::Queue, 0, 2),
            time(Stage::Replication, 2, 102),
            time(Stage::Sync, 2, 202),
            time(Stage::Reply, 102, 103),
        ];
        let mut journey = RequestTrace {
            request: Some(RequestId(7)),
            group: GroupId::KEYSPACE,
            subject: Subject::Put { key: 3, value: 100 },
            received: Monotonic(0),
            ended: Monotonic(103_000_000),
            course: Course::Unknown,
            failure: None,
        };
        assert_eq!(
            line(&journey, &stages),
            "slow request 7: put (key of 3 bytes, value of 100) took 103.0 ms, most of it in \
             replication: queue 2.0 ms, replication 100.0 ms, sync 200.0 ms, reply 1.0 ms"
        );
        (journey.request, journey.failure) = (None, Some("timed out".to_owned()));
        assert_eq!(
            line(&journey, &[]),
            "slow request: put (key of 3 bytes, value of 100) took 103.0 ms and ended with \
             \"timed out\"; no stage of it is known"
        );
    }
}
