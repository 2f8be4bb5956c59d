//! What the calls of each protocol cost: their number, duration and failures.

use crate::metrics::meters::{Counter, Histogram};
use crate::metrics::metric_family::MetricFamily;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// For calls without a name of their own.
const OTHER: &str = "other";

#[derive(Debug, Default)]
struct Cost {
    took: Histogram,
    failed: Counter,
}

/// What the calls of one name have cost so far.
#[derive(Clone, Debug, Default)]
pub struct CallTotals {
    pub calls: u64,
    pub took: Duration,
    pub failed: u64,
    /// How many calls took up to a bound, and longer than the bound before.
    pub durations: Vec<(Duration, u64)>,
}

impl CallTotals {
    /// Of the calls with these durations.
    #[must_use]
    pub fn of(took: &Histogram, failed: u64) -> CallTotals {
        let durations: Vec<_> = took.buckets().collect();
        let calls = durations.iter().map(|(_, calls)| calls).sum();
        CallTotals { calls, took: took.total(), failed, durations }
    }
}

/// The calls of one protocol.
#[derive(Debug)]
pub struct CallMeters {
    protocol: &'static str,
    /// Invariant: the last one is that of [`OTHER`].
    costs: Vec<Cost>,
    /// The place of each name's cost.
    numbers: BTreeMap<&'static str, usize>,
}

impl CallMeters {
    /// The names are numbered in their order, from zero.
    #[must_use]
    pub fn new(
        protocol: &'static str,
        names: impl IntoIterator<Item = &'static str>,
    ) -> CallMeters {
        let names: Vec<_> = names.into_iter().chain([OTHER]).collect();
        let costs = names.iter().map(|_| Cost::default()).collect();
        CallMeters { protocol, costs, numbers: names.into_iter().zip(0..).collect() }
    }

    pub fn add(&self, name: &str, took: Duration, has_failed: bool) {
        self.add_numbered(self.numbers.get(name).map_or(usize::MAX, |at| *at), took, has_failed);
    }

    /// As [`CallMeters::add`], without a search for the name.
    pub fn add_numbered(&self, number: usize, took: Duration, has_failed: bool) {
        let cost = &self.costs[number.min(self.costs.len() - 1)];
        cost.took.record(took);
        if has_failed {
            cost.failed.increment();
        }
    }

    /// The name under which a call is counted.
    #[must_use]
    pub fn name_of(&self, name: &str) -> &'static str {
        self.numbers.get_key_value(name).map_or(OTHER, |(name, _)| name)
    }

    /// The calls that were made, by name.
    pub fn totals(&self) -> impl Iterator<Item = (&'static str, CallTotals)> {
        let made = self.by_name().filter(|(_, cost)| cost.took.count() > 0);
        made.map(|(name, cost)| (name, CallTotals::of(&cost.took, cost.failed.get())))
    }

    fn by_name(&self) -> impl Iterator<Item = (&'static str, &Cost)> {
        self.numbers.iter().map(|(name, number)| (*name, &self.costs[*number]))
    }

    /// Those that were called, with their labels.
    fn used(&self) -> impl Iterator<Item = ([(&str, &str); 2], &Cost)> {
        let protocol = self.protocol;
        let used = self.by_name().filter(|(_, cost)| cost.took.count() > 0);
        used.map(move |(name, cost)| ([("protocol", protocol), ("call", name)], cost))
    }
}

/// The counters of a protocol's calls, in whatever form it keeps them.
pub trait CallCounts: Debug + Send + Sync {
    /// The calls that were made, by name.
    fn counts(&self) -> Vec<(&'static str, CallTotals)>;
}

impl CallCounts for CallMeters {
    fn counts(&self) -> Vec<(&'static str, CallTotals)> {
        self.totals().collect()
    }
}

/// The protocols that a node serves.
#[derive(Debug, Default)]
pub struct Protocols {
    rendered: Mutex<Vec<Arc<CallMeters>>>,
    counted: Mutex<BTreeMap<&'static str, Arc<dyn CallCounts>>>,
}

impl Protocols {
    /// Has them rendered, once.
    pub fn add(&self, calls: &Arc<CallMeters>) {
        self.count(calls.protocol, Arc::clone(calls) as _);
        let mut known = self.rendered.lock().unwrap_or_else(PoisonError::into_inner);
        if !known.iter().any(|one| Arc::ptr_eq(one, calls)) {
            known.push(Arc::clone(calls));
        }
    }

    /// Adds a protocol that renders its metrics itself.
    pub fn count(&self, protocol: &'static str, calls: Arc<dyn CallCounts>) {
        self.counted.lock().unwrap_or_else(PoisonError::into_inner).insert(protocol, calls);
    }

    /// The counters of all protocols, by name.
    #[must_use]
    pub fn counters(&self) -> BTreeMap<&'static str, Arc<dyn CallCounts>> {
        self.counted.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub(crate) fn render(&self, text: &mut String) {
        let known = self.rendered.lock().unwrap_or_else(PoisonError::into_inner);
        let name = "quorate_call_duration_seconds";
        let mut durations = MetricFamily::histogram(text, name, "Client requests.");
        for (labels, cost) in known.iter().flat_map(|calls| calls.used()) {
            cost.took.render(&mut durations, &labels);
        }
        let name = "quorate_call_errors_total";
        let mut errors = MetricFamily::counter(text, name, "Requests that failed.");
        for (labels, cost) in known.iter().flat_map(|calls| calls.used()) {
            errors.sample(&labels, cost.failed.get());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_calls_that_were_made_are_rendered() {
        let calls = Arc::new(CallMeters::new("redis", ["get", "set"]));
        let protocols = Protocols::default();
        protocols.add(&calls);
        protocols.add(&calls);
        calls.add("get", Duration::from_millis(1), false);
        calls.add_numbered(0, Duration::from_millis(1), false);
        calls.add("no such command", Duration::from_millis(1), true);
        let mut text = String::new();
        protocols.render(&mut text);
        let errors = text.lines().filter(|line| line.starts_with("quorate_call_errors_total{"));
        let expected = [
            "quorate_call_errors_total{protocol=\"redis\",call=\"get\"} 0",
            "quorate_call_errors_total{protocol=\"redis\",call=\"other\"} 1",
        ];
        assert_eq!(errors.collect::<Vec<_>>(), expected);
        assert!(text.contains("_count{protocol=\"redis\",call=\"get\"} 2"));
    }
}
