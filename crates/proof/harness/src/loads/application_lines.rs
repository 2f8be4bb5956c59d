//! The lines of JSON by which a user's load and check report to a chaos run. docs/learn/chaos.md
//! describes them. Other output is kept as words.
//!
//! Invariant: no output makes the run use more than a bounded amount of memory, and a line that is
//! dropped for that reason fails the run. Not here: running the commands (`application_load`).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::chaos::journal::milliseconds;
use crate::loads::service_log::ServiceLog;

/// Most bytes of a line. The rest of a longer one is dropped.
pub(crate) const LINE_BYTES_MAX: usize = 4096;
/// Most reports of one command.
const REPORTS_MAX: usize = 2_000_000;
/// Most services, gauges and states together.
const NAMES_MAX: usize = 32;
/// So many of the last other lines are kept.
const WORDS_MAX: usize = 20;

/// A number over time.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub(crate) struct Gauge {
    /// The value at which the application would raise an alert.
    pub(crate) alert: Option<f64>,
    pub(crate) readings: Vec<Reading<f64>>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub(crate) struct Reading<T> {
    pub(crate) at_ms: u64,
    pub(crate) value: T,
}

/// Gauges, and the changes of states, by their names.
#[derive(Debug, Clone, Default, PartialEq, Serialize)]
pub(crate) struct Observations {
    pub(crate) gauges: BTreeMap<String, Gauge>,
    pub(crate) states: BTreeMap<String, Vec<Reading<String>>>,
}

/// Ids may be texts or numbers.
#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Report {
    Lost { service: String, lost: Value },
    Doubled { service: String, doubled: Value },
    Operation { service: String, ok: bool, id: Option<Value> },
    Gauge { gauge: String, value: f64, alert: Option<f64> },
    State { state: String, value: String },
    Injected { injected: String },
}

/// What one command has printed.
#[derive(Debug, Default)]
pub(crate) struct Transcript {
    pub(crate) observations: Observations,
    /// What the load last said that it did to a dependency.
    pub(crate) injected: Option<String>,
    /// The last lines that were no reports.
    pub(crate) words: VecDeque<String>,
    /// The first line that looked like a report and was not taken, with the reason.
    pub(crate) refusal: Option<String>,
    /// Number of lost and doubled operations.
    pub(crate) findings: usize,
    pub(crate) operations: usize,
    reports: usize,
    names: BTreeSet<String>,
}

impl Transcript {
    /// Takes a line that arrived at `now`.
    pub(crate) fn read(&mut self, line: &str, now: u64, log: &ServiceLog) {
        match serde_json::from_str::<Report>(line) {
            Ok(report) => self.take(report, now, log),
            Err(_) if is_meant_as_report(line) => self.refuse(format!("{line} is no report")),
            Err(_) if line.trim().is_empty() => {}
            Err(_) => {
                if self.words.len() == WORDS_MAX {
                    self.words.pop_front();
                }
                self.words.push_back(line.to_owned());
            }
        }
    }

    fn take(&mut self, report: Report, now: u64, log: &ServiceLog) {
        self.reports += 1;
        if self.reports > REPORTS_MAX {
            return self.refuse(format!("there are more than {REPORTS_MAX} reports"));
        }
        if let Some(name) = report.name().filter(|name| !self.names.contains(*name)) {
            if self.names.len() == NAMES_MAX {
                return self.refuse(format!("{name:?} is one more than {NAMES_MAX} names"));
            }
            self.names.insert(name.to_owned());
        }
        let at_ms = milliseconds(now);
        self.findings +=
            usize::from(matches!(report, Report::Lost { .. } | Report::Doubled { .. }));
        self.operations += usize::from(matches!(report, Report::Operation { .. }));
        match report {
            Report::Lost { service, lost } => log.lost(&service, &text(&lost)),
            Report::Doubled { service, doubled } => log.doubled(&service, &text(&doubled)),
            Report::Operation { service, ok: true, id } => {
                log.acknowledged(&service, id.as_ref().map(text).as_deref(), now);
            }
            Report::Operation { service, ok: false, .. } => log.failed(&service, now),
            Report::Gauge { gauge, value, alert } => {
                let gauge = self.observations.gauges.entry(gauge).or_default();
                gauge.alert = alert.or(gauge.alert);
                gauge.readings.push(Reading { at_ms, value });
            }
            Report::State { state, value } => {
                let changes = self.observations.states.entry(state).or_default();
                if changes.last().is_none_or(|last| last.value != value) {
                    changes.push(Reading { at_ms, value });
                }
            }
            Report::Injected { injected } => self.injected = Some(injected),
        }
    }

    fn refuse(&mut self, why: String) {
        self.refusal.get_or_insert(why);
    }
}

impl Report {
    fn name(&self) -> Option<&str> {
        match self {
            Report::Lost { service: name, .. }
            | Report::Doubled { service: name, .. }
            | Report::Operation { service: name, .. }
            | Report::Gauge { gauge: name, .. }
            | Report::State { state: name, .. } => Some(name),
            Report::Injected { .. } => None,
        }
    }
}

/// A mistyped report of a loss must not pass as words. Logs in JSON begin otherwise.
fn is_meant_as_report(line: &str) -> bool {
    let fields = line.trim_start().strip_prefix('{').unwrap_or_default().trim_start();
    ["\"service\"", "\"gauge\"", "\"state\""].iter().any(|first| fields.starts_with(first))
}

fn text(id: &Value) -> String {
    id.as_str().map_or_else(|| id.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(lines: &str, log: &ServiceLog) -> Transcript {
        let mut transcript = Transcript::default();
        for (line, second) in lines.lines().zip(1_u64..) {
            transcript.read(line, second * 1_000_000_000, log);
        }
        transcript
    }

    #[test]
    fn every_documented_line_is_understood() {
        let log = ServiceLog::default();
        let lines = r#"{"service": "orders", "ok": true, "id": 17}
            {"service": "orders", "ok": false}
            {"gauge": "lag", "value": 2, "alert": 600}
            {"state": "breaker", "value": "open"}
            {"state": "breaker", "value": "open"}
            {"injected": "payments were slow"}
            {"service": "orders", "lost": "17"}
            {"service": "orders", "doubled": "a"}
            {"level": "info"}"#;
        let transcript = read(lines, &log);
        let orders = &log.take()["orders"];
        assert_eq!((orders.lost["17"], orders.failed.len()), (Some(1_000_000_000), 1));
        assert_eq!((orders.doubled.len(), transcript.findings, transcript.operations), (1, 2, 2));
        let Observations { gauges, states } = &transcript.observations;
        assert_eq!(gauges["lag"].alert, Some(600.0));
        assert_eq!(states["breaker"], [Reading { at_ms: 4000, value: "open".to_owned() }]);
        assert_eq!(transcript.injected.as_deref(), Some("payments were slow"));
        assert_eq!((transcript.words.len(), transcript.refusal), (1, None));
    }

    #[test]
    fn a_mistyped_report_is_refused() {
        let transcript = read(r#"{"service": "orders", "lots": 17}"#, &ServiceLog::default());
        assert!(transcript.refusal.expect("refused").ends_with("is no report"));
    }

    #[test]
    fn what_overflows_says_so() {
        let log = ServiceLog::default();
        let gauges = |count| {
            let lines = (0..count).map(|n| format!("{{\"gauge\": \"{n}\", \"value\": 1}}\n{n}\n"));
            read(&lines.collect::<String>(), &log)
        };
        assert_eq!((gauges(NAMES_MAX).refusal, gauges(NAMES_MAX).words.len()), (None, WORDS_MAX));
        assert!(gauges(NAMES_MAX + 1).refusal.is_some());
        let mut full = Transcript { reports: REPORTS_MAX - 1, ..Transcript::default() };
        for is_refused in [false, true] {
            full.read(r#"{"injected": "x"}"#, 0, &log);
            assert_eq!(full.refusal.is_some(), is_refused);
        }
    }
}
