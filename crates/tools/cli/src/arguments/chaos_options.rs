//! Options of `chaos`.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use harness::chaos::chaos_plan::{Fault, Workload};

use super::AccessOptions;

/// Options of `chaos`.
#[derive(Debug, Args)]
pub struct ChaosOptions {
    /// Number of nodes, 1 to 5.
    #[arg(long, default_value_t = 3, conflicts_with = "endpoints")]
    pub nodes: usize,
    /// Duration of the run, such as 90s or 5m. Each fault takes at least six seconds.
    #[arg(long = "for", default_value = "60s", value_parser = parse_duration)]
    pub duration: Duration,
    /// Faults to inject, separated by commas: kill, power-loss, pause, partition, slow-net,
    /// slow-disk, full-disk, corrupt, rot, clock, rolling-restart; region-loss with --regions;
    /// dependency with --load [default: all that apply, except dependency; none with --endpoints].
    #[arg(long, value_delimiter = ',')]
    pub faults: Option<Vec<Fault>>,
    /// Client workload. On etcd keys: mixed, reads, writes or transactions. These add a service's
    /// clients to mixed: topics (Kafka), structures (Redis), slots (Redis Cluster), available
    /// (active-active), tables (SQL), workflows or files (S3).
    #[arg(long, default_value = "mixed")]
    pub workload: Workload,
    /// Shell command of your own load, in place of a workload. It finds the nodes in
    /// CHAOS_POSTGRES, CHAOS_KAFKA and so on, prints {"service": "NAME", "ok": true, "id": "ID"}
    /// for each operation, and exits when its standard input closes.
    #[arg(long, value_name = "COMMAND", requires = "check")]
    #[arg(conflicts_with_all = ["workload", "endpoints", "external", "lab"])]
    pub load: Option<String>,
    /// Shell command that checks your data after the load. The run fails if the command fails, or
    /// if it prints {"service": "NAME", "lost": "ID"} or the same with "doubled".
    #[arg(long, value_name = "COMMAND", requires = "load")]
    pub check: Option<String>,
    /// Spread the nodes over this many regions, with a delay between them.
    #[arg(long, conflicts_with_all = ["endpoints", "lab"])]
    pub regions: Option<usize>,
    /// Round-trip time between two regions, at most 300ms [default: 80ms].
    #[arg(long, value_parser = parse_delay)]
    pub region_delay: Option<Duration>,
    /// host:port of all nodes of a running cluster to test, instead of a new one. The run writes
    /// keys below quorate-chaos/ and deletes them at the end.
    #[arg(long, value_delimiter = ',')]
    pub endpoints: Vec<String>,
    /// Admin addresses (host:port) of the same nodes, in the same order. Start the nodes with
    /// --enable-faults.
    #[arg(long, value_delimiter = ',', requires = "endpoints")]
    pub admin: Vec<String>,
    /// Test etcd instead of Quorate: `etcd` (found on PATH), or the path of its binary.
    #[arg(long, conflicts_with = "endpoints")]
    pub external: Option<String>,
    /// Test a protocol of the lab instead of Quorate, such as vsr. `quorate lab list` names them.
    #[arg(long, value_name = "PROTOCOL", conflicts_with_all = ["endpoints", "external", "no_sync"])]
    pub lab: Option<String>,
    /// Enable one of that protocol's known bugs.
    #[arg(long, requires = "lab")]
    pub case: Option<String>,
    /// Directory for the report. It must be empty or not exist [default: chaos-report].
    #[arg(long)]
    pub report: Option<PathBuf>,
    /// Seed of the order of faults, their targets and the load. The same seed repeats them.
    #[arg(long, default_value_t = 1)]
    pub seed: u64,
    /// Number added to every port.
    #[arg(long, default_value_t = 0)]
    pub offset: u16,
    /// Certificates and login for a running cluster.
    #[command(flatten)]
    pub access: AccessOptions,
    /// Do not fsync the log. A run with power losses must then fail.
    #[arg(long, hide = true)]
    pub no_sync: bool,
}

pub(super) fn parse_duration(text: &str) -> Result<Duration, String> {
    let malformed = || format!("{text:?} should look like 90s or 5m");
    let digits = text.trim_end_matches(|unit: char| unit.is_ascii_alphabetic());
    let number: u64 = digits.parse().map_err(|_| malformed())?;
    let seconds = match &text[digits.len()..] {
        "s" => Some(number),
        "m" => number.checked_mul(60),
        "h" => number.checked_mul(3600),
        _ => None,
    };
    // A year is enough, and keeps sums of durations and deadlines from overflowing.
    let seconds = seconds.filter(|seconds| *seconds <= 366 * 24 * 3600);
    seconds.map(Duration::from_secs).ok_or_else(malformed)
}

pub(super) fn parse_delay(text: &str) -> Result<Duration, String> {
    let milliseconds = text.strip_suffix("ms").and_then(|digits| digits.parse().ok());
    milliseconds.map(Duration::from_millis).ok_or_else(|| format!("{text:?} should look like 80ms"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_are_in_milliseconds() {
        assert_eq!(parse_delay("80ms"), Ok(Duration::from_millis(80)));
        assert!(["80", "ms", "1s", "-1ms"].iter().all(|text| parse_delay(text).is_err()));
    }

    #[test]
    fn durations_have_a_unit() {
        assert_eq!(parse_duration("90s"), Ok(Duration::from_secs(90)));
        assert_eq!(parse_duration("5m"), Ok(Duration::from_secs(300)));
        for malformed in ["", "s", "90", "1d", "-1s", "1.5s", "18446744073709551615h"] {
            assert!(parse_duration(malformed).is_err(), "{malformed}");
        }
    }
}
