//! Call Statistics: calls, times and errors of each command on this node, for INFO and LATENCY.
//!
//! The node's metrics have the same numbers since its start. CONFIG RESETSTAT resets them here, and
//! leaves the metrics alone, because those must only grow.

use crate::limits::ERROR_CODES_MAX;
use node::{CallMeters, CallTotals};
use redis_commands::{Answer, Command};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Counts the errors whose codes are too many. Scripts make up their own.
const OVERFLOW: &str = "ERRORSTATS_OVERFLOW";

pub(crate) struct CallStatistics {
    pub(crate) meters: Arc<CallMeters>,
    /// Calls that did not begin: with wrong arguments, or without a right.
    rejected: BTreeMap<&'static str, AtomicU64>,
    errors: Mutex<BTreeMap<String, u64>>,
    /// The totals when the statistics began.
    before: Mutex<BTreeMap<&'static str, CallTotals>>,
}

/// What INFO tells of a command.
#[derive(Debug, PartialEq)]
pub(crate) struct Called {
    pub(crate) name: &'static str,
    pub(crate) calls: u64,
    pub(crate) took: Duration,
    pub(crate) failed: u64,
    pub(crate) rejected: u64,
    /// How many calls took up to a bound, and longer than the bound before.
    pub(crate) durations: Vec<(Duration, u64)>,
}

fn lock<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

fn has_failed(answer: Option<&Answer>) -> bool {
    matches!(answer, None | Some(Answer::Error(_)))
}

impl CallStatistics {
    pub(crate) fn new(protocol: &'static str, names: &[&'static str]) -> CallStatistics {
        CallStatistics {
            meters: Arc::new(CallMeters::new(protocol, names.iter().copied())),
            rejected: names.iter().map(|name| (*name, AtomicU64::default())).collect(),
            errors: Mutex::default(),
            before: Mutex::default(),
        }
    }

    pub(crate) fn add(&self, name: &str, took: Duration, answer: Option<&Answer>) {
        self.meters.add(name, took, has_failed(answer));
    }

    /// As `add`, for a command on keys.
    pub(crate) fn add_command(&self, command: &Command, took: Duration, answer: Option<&Answer>) {
        self.meters.add_numbered(command.number, took, has_failed(answer));
    }

    pub(crate) fn reject(&self, name: &str) {
        if let Some(rejected) = self.rejected.get(name) {
            rejected.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Counts the errors of an answer, also those within a transaction's answer.
    pub(crate) fn count_errors(&self, answer: &Answer) {
        match answer {
            Answer::Error(text) => self.count_error(text),
            Answer::List(answers) => {
                let errors = answers.iter().filter(|answer| matches!(answer, Answer::Error(_)));
                errors.for_each(|error| self.count_errors(error));
            }
            _ => {}
        }
    }

    fn count_error(&self, text: &str) {
        let code = text.split(' ').next().unwrap_or_default();
        let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
        let is_code = (1..=64).contains(&code.len()) && code.bytes().all(is_plain);
        let mut errors = lock(&self.errors);
        if let Some(count) = errors.get_mut(code) {
            *count += 1;
            return;
        }
        let is_known = ["ERR", "NOAUTH", "NOPERM", "WRONGTYPE", "EXECABORT"].contains(&code);
        let has_room = errors.len() < ERROR_CODES_MAX || is_known;
        let name = if is_code && has_room { code } else { OVERFLOW };
        *errors.entry(name.to_owned()).or_default() += 1;
    }

    /// The codes of the errors that clients got, with their numbers.
    pub(crate) fn errors(&self) -> Vec<(String, u64)> {
        lock(&self.errors).iter().map(|(code, count)| (code.clone(), *count)).collect()
    }

    /// The commands that were called or rejected since the statistics began.
    pub(crate) fn called(&self) -> Vec<Called> {
        let mut totals: BTreeMap<&'static str, CallTotals> = self.meters.totals().collect();
        let before = lock(&self.before);
        let called = self.rejected.iter().map(|(name, rejected)| {
            let now = totals.remove(name).unwrap_or_default();
            let nothing = CallTotals::default();
            let before = before.get(name).unwrap_or(&nothing);
            let earlier = |at: usize| before.durations.get(at).map_or(0, |(_, calls)| *calls);
            let durations = now.durations.iter().enumerate();
            Called {
                name,
                calls: now.calls.saturating_sub(before.calls),
                took: now.took.saturating_sub(before.took),
                failed: now.failed.saturating_sub(before.failed),
                rejected: rejected.load(Ordering::Relaxed),
                durations: durations
                    .map(|(at, (bound, calls))| (*bound, calls.saturating_sub(earlier(at))))
                    .collect(),
            }
        });
        called.filter(|called| called.calls + called.rejected > 0).collect()
    }

    pub(crate) fn reset(&self) {
        *lock(&self.before) = self.meters.totals().collect();
        lock(&self.errors).clear();
        self.rejected.values().for_each(|rejected| rejected.store(0, Ordering::Relaxed));
    }
}

impl Called {
    /// An upper bound of the time that this share of the calls took at most.
    pub(crate) fn percentile(&self, percent: f64) -> Duration {
        let wanted = (self.calls as f64 * percent / 100.0).ceil() as u64;
        let mut counted = 0;
        let bound = self.durations.iter().find(|(_, calls)| {
            counted += calls;
            counted >= wanted.max(1)
        });
        bound.map_or(Duration::ZERO, |(bound, _)| *bound)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MILLISECOND: Duration = Duration::from_millis(1);

    #[test]
    fn the_statistics_restart_and_the_metrics_go_on() {
        let statistics = CallStatistics::new("redis", &["get", "set"]);
        statistics.add("get", MILLISECOND, Some(&Answer::OK));
        statistics.add("get", MILLISECOND, Some(&Answer::Error("ERR no".to_owned())));
        statistics.reject("set");
        let called = statistics.called();
        let figures = |called: &Called| (called.name, called.calls, called.failed, called.rejected);
        assert_eq!(
            called.iter().map(figures).collect::<Vec<_>>(),
            [("get", 2, 1, 0), ("set", 0, 0, 1)]
        );
        assert!(called[0].percentile(50.0) >= MILLISECOND);
        statistics.reset();
        assert_eq!(statistics.called(), []);
        statistics.add("get", 3 * MILLISECOND, Some(&Answer::OK));
        let again = statistics.called();
        assert_eq!((again[0].calls, again[0].took), (1, 3 * MILLISECOND));
        assert_eq!(statistics.meters.totals().map(|(_, totals)| totals.calls).sum::<u64>(), 3);
    }

    #[test]
    fn scripts_cannot_make_up_codes_without_end() {
        let statistics = CallStatistics::new("redis", &[]);
        for number in 0..ERROR_CODES_MAX + 10 {
            statistics.count_errors(&Answer::Error(format!("E{number} of a script")));
        }
        statistics.count_errors(&Answer::Error("a:b c".to_owned()));
        let wrong = Answer::Error("ERR syntax error".to_owned());
        statistics.count_errors(&Answer::List(vec![Answer::OK, wrong]));
        let errors: BTreeMap<String, u64> = statistics.errors().into_iter().collect();
        assert_eq!([errors[OVERFLOW], errors["ERR"], errors["E1"]], [11, 1, 1]);
        assert_eq!(errors.len(), ERROR_CODES_MAX + 2);
    }
}
