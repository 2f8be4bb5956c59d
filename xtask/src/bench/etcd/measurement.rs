//! One measurement: runs `quorate bench` against a server and reads its result.

use std::path::Path;

use serde_json::Value;

use super::contestant::Servers;
use super::rows::{Row, State};
use crate::bench::arguments::Options;
use crate::suites::shell::listen;

/// Size of values in every row. The null baseline answers with values of this size.
const VALUE_BYTES: &str = "256";

/// Number of keys.
const KEYS: &str = "10000";

/// A run that takes so much longer than its load is ended: the client or the server hangs.
const TIMEOUT_SECONDS: u64 = 90;

/// Seconds of writes before rows that start after a burst of writes, which slows down reads in some
/// servers.
const BURST_SECONDS: u64 = 3;

/// The result of one row in one round.
#[derive(Debug, Clone, PartialEq)]
pub(in crate::bench) struct Measurement {
    /// Requests, or events of watches.
    pub(in crate::bench) per_second: f64,
    pub(in crate::bench) p50_ms: f64,
    pub(in crate::bench) p99_ms: f64,
    pub(in crate::bench) per_cpu_second: f64,
    /// Resident memory of the largest server in MiB.
    pub(in crate::bench) memory_mib: f64,
    /// Number of failed requests, and the first error.
    pub(in crate::bench) failed: Option<(u64, String)>,
}

impl Measurement {
    /// Parses the output of `quorate bench --json`.
    pub(in crate::bench) fn parse(json: &str) -> Result<Measurement, String> {
        let report: Value = serde_json::from_str(json)
            .map_err(|error| format!("quorate bench printed no JSON: {error}: {json}"))?;
        let number = |path: &str| {
            let value = report.pointer(path).and_then(Value::as_f64);
            value.ok_or_else(|| format!("quorate bench printed no number at {path}: {json}"))
        };
        let failures = report.get("failures").and_then(Value::as_object);
        let failures = failures.into_iter().flatten();
        let failures: Vec<(u64, &String)> =
            failures.filter_map(|(why, count)| Some((count.as_u64()?, why))).collect();
        let failed = failures
            .first()
            .map(|(_, why)| (failures.iter().map(|(count, _)| count).sum(), (*why).clone()));
        Ok(Measurement {
            per_second: number("/per_second")?,
            p50_ms: number("/latency/p50")? / 1_000.0,
            p99_ms: number("/latency/p99")? / 1_000.0,
            per_cpu_second: number("/per_cpu_second")?,
            memory_mib: number("/servers/anonymous_bytes")? / f64::from(1 << 20),
            failed,
        })
    }
}

/// The client of a measurement.
pub(in crate::bench) struct Load<'a> {
    pub(in crate::bench) options: &'a Options,
    /// `quorate`.
    pub(in crate::bench) program: &'a Path,
}

impl Load<'_> {
    /// Measures a row. The servers must be in its state. Returns the JSON.
    pub(in crate::bench) fn measure(&self, servers: &Servers, row: &Row) -> Result<String, String> {
        let is_as_left = row.state == State::Restarted || servers.contestant().is_null();
        let filling: &[&str] = if is_as_left { &["--skip-fill"] } else { &[] };
        let words = [row.words, filling].concat();
        self.bench(servers, &words, self.options.seconds, self.options.warm_up_seconds)
    }

    /// Writes for a while with many clients.
    pub(in crate::bench) fn burst(&self, servers: &Servers) -> Result<(), String> {
        let words = ["put", "--clients", "256", "--connections", "9"];
        let wrote = self.bench(servers, &words, BURST_SECONDS.min(self.options.seconds), 0);
        wrote.map(drop).map_err(|why| format!("the writes before it: {why}"))
    }

    /// Writes all keys.
    pub(in crate::bench) fn fill(&self, servers: &Servers) -> Result<(), String> {
        let filled = self.bench(servers, &["get"], 1, 0);
        filled.map(drop).map_err(|why| format!("writing its keys: {why}"))
    }

    fn bench(
        &self,
        servers: &Servers,
        words: &[&str],
        seconds: u64,
        warm_up: u64,
    ) -> Result<String, String> {
        let words = [words, &["--keys", KEYS]].concat();
        bench(self.program, servers, &words, (seconds, warm_up), TIMEOUT_SECONDS)
    }
}

/// Runs `quorate bench` with these arguments and durations, and returns its JSON. It may take up to
/// `timeout` seconds more.
pub(in crate::bench) fn bench(
    program: &Path,
    servers: &Servers,
    words: &[&str],
    (seconds, warm_up): (u64, u64),
    timeout: u64,
) -> Result<String, String> {
    let limit = (seconds + warm_up + timeout).to_string();
    let mut command = crate::bench::bound_to_us("TERM", Path::new("timeout"));
    command.args(["--kill-after=5", &limit]).arg(program).arg("bench").args(words);
    command.args(["--json", "--value-size", VALUE_BYTES]);
    command.args(["--duration", &seconds.to_string(), "--warm-up", &warm_up.to_string()]);
    command.args(["--endpoints", &servers.endpoints().join(",")]);
    command.args(["--pids", &servers.process_ids().join(",")]);
    let said = listen(&mut command, "")?;
    if said.success {
        return Ok(said.stdout.trim().to_owned());
    }
    let last = said.stderr.lines().last().unwrap_or("it said nothing, or hung");
    Err(format!("quorate bench failed: {last}"))
}

/// The command of a row, as a user would type it.
pub(in crate::bench) fn command_line(row: &Row, options: &Options) -> String {
    let filling = if row.state == State::Restarted { " --skip-fill" } else { "" };
    format!(
        "quorate bench {}{filling} --value-size {VALUE_BYTES} --keys {KEYS} --duration {} \
         --warm-up {} --endpoints … --pids …",
        row.words.join(" "),
        options.seconds,
        options.warm_up_seconds
    )
}

#[cfg(test)]
pub(in crate::bench) mod tests {
    use super::*;

    /// An output of `quorate bench`.
    pub(in super::super) fn json(per_second: f64, failures: &str) -> String {
        format!(
            r#"{{"workload":"Put","clients":1,"connections":1,"seconds":8.0,
            "per_second":{per_second},
            "latency":{{"count":80,"p50":500,"p90":900,"p99":2000,"p999":2500,"max":3000}},
            "failures":{failures},"servers":{{"cpu_seconds":2.0,"anonymous_bytes":10485760,
            "peak_bytes":20971520}},"per_cpu_second":40.0}}"#
        )
    }

    #[test]
    fn a_report_is_read() {
        let read = Measurement::parse(&json(10.0, "{}"));
        let expected = Measurement {
            per_second: 10.0,
            p50_ms: 0.5,
            p99_ms: 2.0,
            per_cpu_second: 40.0,
            memory_mib: 10.0,
            failed: None,
        };
        assert_eq!(read, Ok(expected));
        let read = Measurement::parse(&json(10.0, r#"{"a: b":2,"c":3}"#)).expect("sound");
        assert_eq!(read.failed, Some((5, "a: b".to_owned())));
    }

    #[test]
    fn what_is_no_report_is_said() {
        let refusal = Measurement::parse("no request was answered").expect_err("no JSON");
        assert!(refusal.contains("no request was answered"), "{refusal}");
        let refusal = Measurement::parse(r#"{"per_second":1.0}"#).expect_err("too little");
        assert!(refusal.contains("no number at /latency/p50"), "{refusal}");
    }
}
