//! The performance targets for three nodes, and whether a run reached them.

use super::contestant::Contestant;
use super::measurement::Measurement;
use super::results::{Place, Results};
use super::rows::Row;
use crate::bench::statistics::ratio;

/// A target for Quorate's medians, relative to etcd's or to the null baseline's.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(in crate::bench) enum Target {
    /// Requests per processor second of the servers: at least this multiple of etcd's or this share
    /// of the null baseline's, whichever is lower.
    PerCpuSecond { times: f64, of_null: f64 },
    /// Requests per processor second: at least this share of the null baseline's.
    OfNull(f64),
    /// Median latency: at most this multiple of etcd's.
    P50(f64),
    /// 99th percentile of the latency: at most this multiple of etcd's.
    P99(f64),
}

/// A target, and the measured value.
#[derive(Debug, PartialEq)]
pub(in crate::bench) struct Verdict {
    pub(in crate::bench) what: &'static str,
    pub(in crate::bench) wanted: String,
    pub(in crate::bench) measured: String,
    /// Whether it was reached; `None` if a value is missing.
    pub(in crate::bench) met: Option<bool>,
}

impl Target {
    /// Checks the targets of a row.
    pub(in crate::bench) fn judge(
        self,
        results: &Results,
        row: &'static Row,
        nodes: usize,
    ) -> Verdict {
        let ours = Place::of(row, Contestant::Quorate, nodes);
        let theirs = Place::of(row, Contestant::Etcd, nodes);
        let over = |other: Option<Place>, value: fn(&Measurement) -> f64| {
            ratio(results.summary(ours, value), results.summary(other?, value))
        };
        let per_cpu = |cell: &Measurement| cell.per_cpu_second;
        let of_null = over(results.null(row), per_cpu);
        match self {
            Target::PerCpuSecond { times, of_null: share } => {
                per_cpu_second((times, share), (over(Some(theirs), per_cpu), of_null))
            }
            Target::OfNull(share) => Verdict {
                what: "per server-CPU-second, of null",
                wanted: format!("≥ {}", percent(share)),
                measured: of_null.map_or_else(missing, percent),
                met: of_null.map(|measured| measured >= share),
            },
            Target::P50(times) => {
                latency("p50", times, over(Some(theirs), |cell: &Measurement| cell.p50_ms))
            }
            Target::P99(times) => {
                latency("p99", times, over(Some(theirs), |cell: &Measurement| cell.p99_ms))
            }
        }
    }
}

/// Met by either, since the lower of both bounds counts.
fn per_cpu_second(
    (times, share): (f64, f64),
    (of_etcd, of_null): (Option<f64>, Option<f64>),
) -> Verdict {
    let said = [of_etcd.map(|ratio| format!("{ratio:.2}×")), of_null.map(percent)];
    let (faster, close) =
        (of_etcd.map(|ratio| ratio >= times), of_null.map(|ratio| ratio >= share));
    let met = match (faster, close) {
        (Some(true), _) | (_, Some(true)) => Some(true),
        (Some(false), Some(false)) => Some(false),
        // What is missing might have been the one that is reached.
        _ => None,
    };
    Verdict {
        what: "per server-CPU-second",
        wanted: format!("≥ {times}×, or {} of null", percent(share)),
        measured: said.map(|said| said.unwrap_or_else(missing)).join(", "),
        met,
    }
}

fn latency(what: &'static str, times: f64, measured: Option<f64>) -> Verdict {
    Verdict {
        what,
        wanted: format!("≤ {times}×"),
        measured: measured.map_or_else(missing, |ratio| format!("{ratio:.2}×")),
        met: measured.map(|ratio| ratio <= times),
    }
}

fn percent(share: f64) -> String {
    format!("{:.0} %", share * 100.0)
}

fn missing() -> String {
    "not measured".to_owned()
}

#[cfg(test)]
mod tests {
    use super::super::measurement::tests::json;
    use super::super::rows;
    use super::*;

    /// Quorate's p50 is half of etcd's; requests per processor second as given.
    fn results(row: &'static Row, ours: &str, etcd: Option<&str>, null: Option<&str>) -> Results {
        let (mut results, mut cells) = (Results::default(), Vec::new());
        let cells_of = [
            (Contestant::Quorate, 3, Some(ours), "\"p50\":250"),
            (Contestant::Etcd, 3, etcd, "\"p50\":500"),
            (Contestant::NullMultiThread, 1, null, "\"p50\":1"),
        ];
        for (contestant, nodes, per_cpu, p50) in cells_of {
            let Some(per_cpu) = per_cpu else { continue };
            let report = json(10.0, "{}").replace("40.0", per_cpu).replace("\"p50\":500", p50);
            results.add(0, Place::of(row, contestant, nodes), Ok(report), &mut cells);
        }
        results
    }

    #[test]
    fn the_lower_of_both_bounds_counts() {
        let row = rows::named("put-1").expect("it is there");
        let target = Target::PerCpuSecond { times: 4.0, of_null: 0.5 };
        let cases = [
            ("40.0", Some("10.0"), Some("200.0"), "4.00×, 20 %", Some(true)),
            ("39.0", Some("10.0"), Some("78.0"), "3.90×, 50 %", Some(true)),
            ("39.0", Some("10.0"), Some("80.0"), "3.90×, 49 %", Some(false)),
            ("39.0", Some("10.0"), None, "3.90×, not measured", None),
            ("40.0", Some("10.0"), None, "4.00×, not measured", Some(true)),
            ("40.0", None, Some("80.0"), "not measured, 50 %", Some(true)),
        ];
        for (ours, etcd, null, measured, met) in cases {
            let verdict = target.judge(&results(row, ours, etcd, null), row, 3);
            assert_eq!((verdict.measured.as_str(), verdict.met), (measured, met));
        }
    }

    #[test]
    fn latencies_are_to_be_low_and_shares_of_null_high() {
        let row = rows::named("put-1").expect("it is there");
        let results = results(row, "40.0", Some("10.0"), Some("100.0"));
        let met = |target: Target| target.judge(&results, row, 3).met;
        assert_eq!(met(Target::P50(0.5)), Some(true));
        assert_eq!(met(Target::P50(0.4)), Some(false));
        assert_eq!(met(Target::P99(0.5)), Some(false), "both are the same");
        assert_eq!(met(Target::OfNull(0.4)), Some(true));
        assert_eq!(met(Target::OfNull(0.5)), Some(false));
        let verdict = Target::P50(0.5).judge(&results, row, 1);
        assert_eq!((verdict.measured.as_str(), verdict.met), ("not measured", None));
    }
}
