//! The result of a benchmark, as text and as JSON.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use hdrhistogram::Histogram;
use serde::Serialize;

use super::{BenchPlan, Meter, ServerUsage};

/// Percentiles of latency in microseconds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Latencies {
    /// Number of measured values.
    pub count: u64,
    /// Median.
    pub p50: u64,
    /// 90th percentile.
    pub p90: u64,
    /// 99th percentile.
    pub p99: u64,
    /// 99.9th percentile.
    pub p999: u64,
    /// Maximum.
    pub max: u64,
}

impl Latencies {
    pub(crate) fn of(histogram: &Histogram<u64>) -> Latencies {
        let at = |quantile| histogram.value_at_quantile(quantile);
        Latencies {
            count: histogram.len(),
            p50: at(0.5),
            p90: at(0.9),
            p99: at(0.99),
            p999: at(0.999),
            max: histogram.max(),
        }
    }
}

impl fmt::Display for Latencies {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ms = |micros: u64| format!("{}.{:03}", micros / 1_000, micros % 1_000);
        write!(
            f,
            "p50 {} ms, p90 {}, p99 {}, p99.9 {}, longest {}",
            ms(self.p50),
            ms(self.p90),
            ms(self.p99),
            ms(self.p999),
            ms(self.max)
        )
    }
}

/// The writes of one phase.
#[derive(Debug, Clone, Serialize)]
pub struct Phase {
    /// The events of this phase.
    pub name: String,
    /// Answered writes in a second.
    pub per_second: f64,
    /// Latency of the writes.
    pub latency: Latencies,
    /// Resource usage of the servers. The memory's peak is that of the phase.
    pub servers: Option<ServerUsage>,
    /// The largest size of all data directories together; 0 if none were given.
    pub disk_bytes: u64,
}

impl Phase {
    /// The phase that `report` describes.
    pub(crate) fn of(name: String, report: &BenchReport, disk_bytes: u64) -> Phase {
        let (per_second, latency) = (report.per_second, report.latency);
        Phase { name, per_second, latency, servers: report.servers, disk_bytes }
    }
}

/// The result of a benchmark.
#[derive(Debug, Clone, Serialize)]
pub struct BenchReport {
    /// The kind of load.
    pub workload: String,
    /// Number of clients.
    pub clients: usize,
    /// Number of connections that they shared.
    pub connections: usize,
    /// Duration of the measurement in seconds.
    pub seconds: f64,
    /// Answered requests in a second.
    pub per_second: f64,
    /// Latency of requests; for watches, of events.
    pub latency: Latencies,
    /// The phases, for loads that have several.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub phases: Vec<Phase>,
    /// Further results. The name of each contains the unit.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub figures: BTreeMap<&'static str, f64>,
    /// Number of failed requests for each error text.
    pub failures: BTreeMap<String, u64>,
    /// Resource usage of the servers.
    pub servers: Option<ServerUsage>,
    /// Answered requests for each processor second of the servers.
    pub per_cpu_second: Option<f64>,
}

impl BenchReport {
    pub(crate) fn new(
        plan: &BenchPlan,
        meter: &Meter,
        elapsed: Duration,
        usage: ServerUsage,
    ) -> BenchReport {
        let latency = Latencies::of(&meter.latencies.borrow());
        let seconds = elapsed.as_secs_f64();
        let servers = (!plan.pids.is_empty()).then_some(usage);
        let per_cpu = |usage: ServerUsage| latency.count as f64 / usage.cpu_seconds.max(0.01);
        BenchReport {
            workload: format!("{:?}", plan.workload),
            clients: plan.clients,
            connections: plan.connections,
            seconds,
            per_second: latency.count as f64 / seconds,
            latency,
            phases: Vec::new(),
            figures: BTreeMap::new(),
            failures: meter.failures.borrow().clone(),
            servers,
            per_cpu_second: servers.map(per_cpu),
        }
    }
}

impl BenchReport {
    /// The report as a JSON object.
    #[must_use]
    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("numbers and strings are always JSON")
    }
}

impl fmt::Display for BenchReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{}, {} clients over {} connections: {:.0} a second for {:.1} s",
            self.workload, self.clients, self.connections, self.per_second, self.seconds
        )?;
        write!(f, "{}", self.latency)?;
        for Phase { name, per_second, latency, servers, disk_bytes } in &self.phases {
            write!(f, "\n{name}: {per_second:.0} writes a second, {latency}")?;
            if let Some(servers) = servers {
                write!(f, ", at most {} MiB resident", servers.peak_bytes >> 20)?;
            }
            if *disk_bytes > 0 {
                write!(f, ", at most {} MiB on disk", disk_bytes >> 20)?;
            }
        }
        for (name, value) in &self.figures {
            write!(f, "\n{name}: {value:.1}")?;
        }
        if let (Some(servers), Some(rate)) = (&self.servers, self.per_cpu_second) {
            write!(
                f,
                "\nservers: {:.1} CPU seconds ({rate:.0} requests each), {} MiB resident in \
                 the largest, {} at most",
                servers.cpu_seconds,
                servers.resident_bytes >> 20,
                servers.peak_bytes >> 20
            )?;
        }
        for (why, count) in &self.failures {
            write!(f, "\nfailed {count} times: {why}")?;
        }
        Ok(())
    }
}
