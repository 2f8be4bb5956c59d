//! Sampler: turns the node's counters into one value a second for each series.
//!
//! | Series | Unit |
//! |---|---|
//! | `calls`, `errors`, and with `.PROTOCOL` | per second |
//! | `p99`, `p99.PROTOCOL`, without long polls | milliseconds |
//! | `sync`, `commit`, `apply`: the 99th percentiles of these stages | milliseconds |
//! | `cpu` | cores |
//! | `memory`, `state` | bytes |

use super::second;
use super::series::{Sample, Summary};
use crate::machine;
use clocks::Monotonic;
use node::{CallTotals, NodeHandle};
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) struct Sampler {
    long_polls: Vec<&'static str>,
    before: Reading,
}

/// The counters at one moment.
struct Reading {
    at: Monotonic,
    process_time: Duration,
    protocols: BTreeMap<&'static str, Counts>,
    stages: [(&'static str, Counts); 3],
}

/// Calls, and how many of them took up to each bound.
#[derive(Clone, Default)]
struct Counts {
    calls: u64,
    failed: u64,
    durations: BTreeMap<Duration, u64>,
}

impl Sampler {
    pub(super) fn new(node: &NodeHandle, long_polls: Vec<&'static str>, now: Monotonic) -> Sampler {
        Sampler { before: Reading::of(node, &long_polls, now), long_polls }
    }

    /// The values of the second that has ended since the last sample, if one has.
    pub(super) fn sample(&mut self, node: &NodeHandle, now: Monotonic) -> Option<Sample> {
        if second(now) <= second(self.before.at) {
            return None;
        }
        let reading = Reading::of(node, &self.long_polls, now);
        let mut values = reading.since(&self.before);
        self.before = reading;
        let levels = [("memory", machine::resident_bytes()), ("state", Some(node.engine_bytes()))];
        for (name, bytes) in levels {
            values.extend(bytes.map(|bytes| (name.to_owned(), Summary::Mean, bytes as f64)));
        }
        Some(Sample { second: second(now) - 1, values })
    }
}

impl Reading {
    fn of(node: &NodeHandle, long_polls: &[&str], at: Monotonic) -> Reading {
        let meters = node.meters();
        let protocols = meters.protocols.counters().into_iter();
        let protocols = protocols.map(|(name, all)| (name, Counts::of(all.counts(), long_polls)));
        let stages =
            [("sync", &meters.log_sync), ("commit", &meters.commit), ("apply", &meters.apply)];
        let stages = stages.map(|(name, histogram)| {
            (name, Counts { durations: histogram.buckets().collect(), ..Counts::default() })
        });
        Reading {
            at,
            process_time: machine::process_time(),
            protocols: protocols.collect(),
            stages,
        }
    }

    fn since(&self, before: &Reading) -> Vec<(String, Summary, f64)> {
        let seconds = self.at.since(before.at).as_secs_f64();
        let cores = self.process_time.saturating_sub(before.process_time).as_secs_f64() / seconds;
        let mut values = vec![("cpu".to_owned(), Summary::Mean, cores)];
        let mut note = |suffix: &str, counts: &Counts| {
            for (name, count) in [("calls", counts.calls), ("errors", counts.failed)] {
                values.push((format!("{name}{suffix}"), Summary::Mean, count as f64 / seconds));
            }
            values
                .extend(counts.p99_ms().map(|ms| (format!("p99{suffix}"), Summary::Greatest, ms)));
        };
        let (mut all, none) = (Counts::default(), Counts::default());
        // A protocol that no client uses takes no memory.
        for (protocol, counts) in self.protocols.iter().filter(|(_, counts)| counts.calls > 0) {
            let new = counts.minus(before.protocols.get(protocol).unwrap_or(&none));
            note(&format!(".{protocol}"), &new);
            all.add(new.calls, new.failed, new.durations);
        }
        note("", &all);
        for ((name, counts), (_, earlier)) in self.stages.iter().zip(&before.stages) {
            let p99 = counts.minus(earlier).p99_ms();
            values.extend(p99.map(|ms| ((*name).to_owned(), Summary::Greatest, ms)));
        }
        values
    }
}

impl Counts {
    /// The sum of a protocol's calls. Long polls count, but their durations do not.
    fn of(calls: Vec<(&str, CallTotals)>, long_polls: &[&str]) -> Counts {
        let mut sum = Counts::default();
        for (name, totals) in calls {
            let durations = if long_polls.contains(&name) { Vec::new() } else { totals.durations };
            sum.add(totals.calls, totals.failed, durations);
        }
        sum
    }

    fn add(
        &mut self,
        calls: u64,
        failed: u64,
        durations: impl IntoIterator<Item = (Duration, u64)>,
    ) {
        self.calls += calls;
        self.failed += failed;
        for (bound, count) in durations {
            *self.durations.entry(bound).or_default() += count;
        }
    }

    fn minus(&self, before: &Counts) -> Counts {
        let earlier = |bound| before.durations.get(bound).copied().unwrap_or(0);
        let new =
            self.durations.iter().map(|(bound, n)| (*bound, n.saturating_sub(earlier(bound))));
        Counts {
            calls: self.calls.saturating_sub(before.calls),
            failed: self.failed.saturating_sub(before.failed),
            durations: new.collect(),
        }
    }

    /// Interpolates within a bucket, as Prometheus does. The true value lies in the same bucket.
    fn p99_ms(&self) -> Option<f64> {
        let mut rank = self.durations.values().sum::<u64>() as f64 * 0.99;
        let mut lower = 0.0;
        for (bound, count) in &self.durations {
            let (upper, count) = (bound.as_secs_f64() * 1e3, *count as f64);
            if count > 0.0 && rank <= count {
                return Some(lower + (upper - lower) * rank / count);
            }
            (rank, lower) = (rank - count, upper);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use node::{CallCounts, CallMeters};

    #[test]
    fn a_percentile_has_only_the_new_calls_and_no_long_polls() {
        let meters = CallMeters::new("kafka", ["Produce", "Fetch"]);
        let read = || Counts::of(meters.counts(), &["Fetch"]);
        meters.add("Produce", Duration::from_secs(2), false);
        let before = read();
        assert_eq!(read().minus(&before).p99_ms(), None);
        meters.add("Produce", Duration::from_millis(3), true);
        meters.add("Fetch", Duration::from_millis(500), false);
        let new = read().minus(&before);
        assert_eq!((new.calls, new.failed), (2, 1));
        let p99 = new.p99_ms().expect("one call has a duration");
        assert!((2.0..4.2).contains(&p99), "{p99}");
    }
}
