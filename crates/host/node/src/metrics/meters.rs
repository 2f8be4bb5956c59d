//! The node's metrics, and their rendering as Prometheus text.
//!
//! Every metric is an atomic that any thread may update. Names are etcd's, so that its dashboards
//! work; metrics that only Quorate has begin with `quorate_`. Not here: figures that the core keeps
//! itself (`replica::NodeStatus`). Callers of [`Meters::render`] pass them as gauges.

use crate::metrics::call_meters::Protocols;
use crate::metrics::metric_family::{Labels, MetricFamily};
use crate::metrics::panic_log::PanicLog;
use crate::metrics::size_histogram::SizeHistogram;
use crate::runtime::boot_clock::real_monotonic_now;
use crate::storage::damage::DamageLog;
use clocks::Monotonic;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// Bucket bounds double, from 2^LOWEST nanoseconds (33 µs) …
const LOWEST: u32 = 15;
/// … up to 8.6 s. A last bucket counts longer durations.
const BUCKETS: usize = 19;

/// A counter: it only grows.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    pub fn increment(&self) {
        self.add(1);
    }

    pub fn add(&self, amount: u64) {
        self.0.fetch_add(amount, Ordering::Relaxed);
    }

    #[must_use]
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A value that rises and falls.
#[derive(Debug, Default)]
pub struct Level(AtomicU64);

impl Level {
    pub fn rise(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    /// Subtracts one. Call it once for each `rise`.
    pub fn fall(&self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }

    #[must_use]
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// A histogram of durations, with buckets of powers of two.
#[derive(Debug, Default)]
pub struct Histogram {
    buckets: [AtomicU64; BUCKETS + 1],
    total_nanos: AtomicU64,
}

impl Histogram {
    /// Records one duration.
    pub fn record(&self, took: Duration) {
        let nanos = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        // The smallest n with nanos <= 2^n.
        let power = u64::BITS - nanos.saturating_sub(1).leading_zeros();
        let bucket = (power.saturating_sub(LOWEST) as usize).min(BUCKETS);
        self.buckets[bucket].fetch_add(1, Ordering::Relaxed);
        self.total_nanos.fetch_add(nanos, Ordering::Relaxed);
    }

    /// Number of recorded durations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.buckets.iter().map(|bucket| bucket.load(Ordering::Relaxed)).sum()
    }

    /// Number of durations in each bucket, with its upper bound. The last one also counts all that
    /// took longer.
    pub fn buckets(&self) -> impl Iterator<Item = (Duration, u64)> {
        let buckets = self.buckets.iter().enumerate();
        buckets.map(|(bucket, count)| (upper_bound(bucket), count.load(Ordering::Relaxed)))
    }

    /// All durations together.
    #[must_use]
    pub fn total(&self) -> Duration {
        Duration::from_nanos(self.total_nanos.load(Ordering::Relaxed))
    }

    /// An upper bound of the given percentile, exact within a factor of two; zero without records.
    #[must_use]
    pub fn percentile(&self, percent: u64) -> Duration {
        assert!(percent <= 100, "a percentage");
        let wanted = (self.count() * percent).div_ceil(100);
        let mut counted = 0;
        for (bucket, count) in self.buckets.iter().enumerate() {
            counted += count.load(Ordering::Relaxed);
            if counted >= wanted && counted > 0 {
                return upper_bound(bucket);
            }
        }
        Duration::ZERO
    }

    /// Appends itself as one series of a histogram, in seconds.
    pub fn render(&self, family: &mut MetricFamily, labels: &Labels) {
        let in_seconds = |(bound, count): (Duration, u64)| (bound.as_secs_f64(), count);
        let mut buckets: Vec<_> = self.buckets().map(in_seconds).collect();
        buckets[BUCKETS].0 = f64::INFINITY;
        family.series(labels, &buckets, self.total_nanos.load(Ordering::Relaxed) as f64 / 1e9);
    }
}

fn upper_bound(bucket: usize) -> Duration {
    Duration::from_nanos(1 << (LOWEST + bucket as u32))
}

/// Metrics of the connection to one member.
#[derive(Debug, Default)]
pub struct PeerMeters {
    pub sent_bytes: Counter,
    pub received_bytes: Counter,
    /// Messages dropped because the queue was full or there was no connection.
    pub dropped: Counter,
    /// Connections that were established.
    pub connections: Counter,
    /// Time from a heartbeat to its answer, while this member leads.
    pub round_trip: Histogram,
    /// When the current connection was established; `None` without one.
    pub(crate) connected: Mutex<Option<Instant>>,
    /// When the last message arrived, in nanoseconds of the real monotonic clock.
    heard: AtomicU64,
}

impl PeerMeters {
    /// How long the current connection has been up; `None` without one.
    #[must_use]
    pub fn connected_for(&self) -> Option<Duration> {
        let since = *self.connected.lock().unwrap_or_else(PoisonError::into_inner);
        since.map(|since| since.elapsed())
    }

    /// Time since the last message of the current connection; `None` without one.
    pub(crate) fn silence(&self) -> Option<Duration> {
        let heard = Monotonic(self.heard.load(Ordering::Relaxed));
        self.connected_for().map(|_| real_monotonic_now().since(heard))
    }

    pub(crate) fn note_heard(&self) {
        self.heard.store(real_monotonic_now().0, Ordering::Relaxed);
    }

    /// Records that a connection was established or ended.
    pub fn set_connected(&self, connected: bool) {
        self.note_heard();
        let since = connected.then(Instant::now);
        *self.connected.lock().unwrap_or_else(PoisonError::into_inner) = since;
    }
}

/// All metrics of the node.
#[derive(Debug, Default)]
pub struct Meters {
    /// Duration of the log's synced writes; each is one group commit.
    pub log_sync: Histogram,
    /// Duration of the engine's flushes.
    pub engine_flush: Histogram,
    /// What clients' calls cost, but for etcd's.
    pub protocols: Protocols,
    /// The threads that serve clients.
    pub front_ends: crate::FrontEnds,
    /// Requests from faces.
    pub requests: Counter,
    /// Requests that ended with an error.
    pub failed_requests: Counter,
    /// Requests refused because a queue was full.
    pub overloaded: Counter,
    /// Batches of entries that took long to apply.
    pub slow_applies: Counter,
    /// Changes of the keyspace's leader that this node saw.
    pub leader_changes: Counter,
    pub client_received_bytes: Counter,
    pub client_sent_bytes: Counter,
    /// Duration of the log machine's turns.
    pub log_turn: Histogram,
    /// Number of events that each turn of the log machine processed.
    pub log_batch_inputs: SizeHistogram,
    /// Entries that one turn appended to a group's log.
    pub log_append_entries: SizeHistogram,
    /// Size of the log's synced writes.
    pub log_write_bytes: SizeHistogram,
    /// Operations in progress on the log's disk.
    pub log_disk_operations: Level,
    /// Number of entries in each append sent to a follower.
    pub peer_append_entries: SizeHistogram,
    /// Time from an append to the keyspace's log until its commit.
    pub commit: Histogram,
    /// Time to apply a batch.
    pub apply: Histogram,
    /// Number of entries in each applied batch.
    pub apply_batch_entries: SizeHistogram,
    /// Snapshots that this member began to send.
    pub snapshot_sends: Counter,
    /// Bytes of snapshots sent.
    pub snapshot_sent_bytes: Counter,
    /// Requests that exceeded `slow-request-ms`.
    pub slow_requests: Counter,
    /// Traced calls that a collector accepted.
    pub traces_exported: Counter,
    /// Traced calls dropped because the queue was full.
    pub traces_not_queued: Counter,
    /// Traced calls that the collector did not accept.
    pub traces_not_taken: Counter,
    /// Spans that a collector rejected.
    pub spans_rejected: Counter,
    /// Keys that were put, through any member.
    pub puts: Counter,
    /// Keys that were deleted, by a client, an expired lease or otherwise.
    pub deletes: Counter,
    /// When this member last sent a whole backup that was not stale, in seconds since the epoch.
    pub(crate) backed_up_at: AtomicU64,
    /// Damage in stored files.
    pub(crate) damage: Arc<DamageLog>,
    pub(crate) panics: PanicLog,
    peers: Mutex<BTreeMap<String, Arc<PeerMeters>>>,
}

/// A gauge to render with the metrics.
#[derive(Clone, Copy, Debug)]
pub struct Gauge {
    pub name: &'static str,
    /// Help text, one line.
    pub help: &'static str,
    pub value: f64,
}

impl Meters {
    /// The metrics of a node, whose start may have found damage already.
    pub(crate) fn beside(damage: Arc<DamageLog>) -> Meters {
        Meters { damage, ..Meters::default() }
    }

    /// The metrics of a member; `name` is its id in hexadecimal.
    #[must_use]
    pub fn peer(&self, name: &str) -> Arc<PeerMeters> {
        let mut peers = self.peers.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(peers.entry(name.to_owned()).or_default())
    }

    /// Renders all metrics as Prometheus text, version 0.0.4.
    #[must_use]
    pub fn render(&self, gauges: &[Gauge]) -> String {
        let mut text = String::with_capacity(16 << 10);
        for Gauge { name, help, value } in gauges {
            // Some values that are read at each scrape only grow, such as the CPU time.
            let new = if name.ends_with("_seconds_total") {
                MetricFamily::counter
            } else {
                MetricFamily::gauge
            };
            new(&mut text, name, help).sample(&[], value);
        }
        for (name, help, counter) in self.counters() {
            MetricFamily::counter(&mut text, name, help).sample(&[], counter.get());
        }
        self.damage.render(&mut text);
        self.panics.render(&mut text);
        crate::log_queue::render(&mut text);
        self.render_peers(&mut text);
        for (name, help, histogram) in self.histograms() {
            histogram.render(&mut MetricFamily::histogram(&mut text, name, help), &[]);
        }
        for (name, help, sizes) in self.sizes() {
            sizes.render(&mut MetricFamily::histogram(&mut text, name, help));
        }
        text
    }

    fn counters(&self) -> [(&'static str, &'static str, &Counter); 12] {
        [
            ("etcd_mvcc_put_total", "Puts applied.", &self.puts),
            ("etcd_mvcc_delete_total", "Keys deleted.", &self.deletes),
            ("etcd_server_leader_changes_seen_total", "Leader changes seen.", &self.leader_changes),
            ("etcd_server_slow_apply_total", "Applied slowly.", &self.slow_applies),
            (
                "etcd_server_proposals_failed_total",
                "Requests that ended with an error.",
                &self.failed_requests,
            ),
            (
                "etcd_network_client_grpc_received_bytes_total",
                "Bytes received from clients.",
                &self.client_received_bytes,
            ),
            (
                "etcd_network_client_grpc_sent_bytes_total",
                "Bytes sent to clients.",
                &self.client_sent_bytes,
            ),
            ("quorate_requests_total", "Requests handed to the core.", &self.requests),
            (
                "quorate_requests_overloaded_total",
                "Requests refused because a queue was full.",
                &self.overloaded,
            ),
            (
                "quorate_slow_requests_total",
                "Requests that took longer than slow-request-ms.",
                &self.slow_requests,
            ),
            (
                "quorate_snapshot_sends_total",
                "Snapshots begun to be sent to nodes that lag.",
                &self.snapshot_sends,
            ),
            (
                "quorate_snapshot_sent_bytes_total",
                "Bytes of snapshots sent.",
                &self.snapshot_sent_bytes,
            ),
        ]
    }

    fn histograms(&self) -> [(&'static str, &'static str, &Histogram); 6] {
        [
            (
                "etcd_disk_wal_fsync_duration_seconds",
                "Durations of the log's fsynced writes.",
                &self.log_sync,
            ),
            (
                "etcd_disk_backend_commit_duration_seconds",
                "Durations of the engine's flushes.",
                &self.engine_flush,
            ),
            (
                "quorate_log_turn_duration_seconds",
                "Durations of one turn of the log machine.",
                &self.log_turn,
            ),
            (
                "quorate_log_sync_duration_seconds",
                "Durations of the log's fsynced writes.",
                &self.log_sync,
            ),
            (
                "quorate_commit_duration_seconds",
                "From the append of an entry of the keyspace here until it was committed.",
                &self.commit,
            ),
            (
                "quorate_apply_duration_seconds",
                "Durations of applying one batch of entries.",
                &self.apply,
            ),
        ]
    }

    fn sizes(&self) -> [(&'static str, &'static str, &SizeHistogram); 5] {
        [
            (
                "quorate_log_batch_inputs",
                "Requests, messages and completions that one turn of the log machine took in.",
                &self.log_batch_inputs,
            ),
            (
                "quorate_log_append_entries",
                "Entries that one turn of the log machine appended to a log.",
                &self.log_append_entries,
            ),
            (
                "quorate_log_write_bytes",
                "Bytes of the log's fsynced writes.",
                &self.log_write_bytes,
            ),
            (
                "quorate_peer_append_entries",
                "Entries of one append sent to another node.",
                &self.peer_append_entries,
            ),
            (
                "quorate_apply_batch_entries",
                "Entries that were applied as one batch.",
                &self.apply_batch_entries,
            ),
        ]
    }

    fn render_peers(&self, text: &mut String) {
        type Pick = fn(&PeerMeters) -> &Counter;
        // The label names are etcd's.
        let rows: [(&str, &str, &str, Pick); 4] = [
            ("etcd_network_peer_sent_bytes_total", "Bytes sent to the peer.", "To", |peer| {
                &peer.sent_bytes
            }),
            (
                "etcd_network_peer_received_bytes_total",
                "Bytes received from the peer.",
                "From",
                |peer| &peer.received_bytes,
            ),
            (
                "etcd_network_peer_sent_failures_total",
                "Messages to the peer dropped.",
                "To",
                |peer| &peer.dropped,
            ),
            (
                "quorate_peer_connections_total",
                "Connections with the peer that came up.",
                "To",
                |peer| &peer.connections,
            ),
        ];
        let peers = self.peers.lock().unwrap_or_else(PoisonError::into_inner);
        for (name, help, label, pick) in rows {
            let mut counter = MetricFamily::counter(text, name, help);
            for (peer, meters) in &*peers {
                counter.sample(&[(label, peer)], pick(meters).get());
            }
        }
        let help = "Peers with a connection.";
        let mut gauge = MetricFamily::gauge(text, "etcd_network_active_peers", help);
        for (peer, meters) in &*peers {
            gauge.sample(&[("Remote", peer)], u8::from(meters.connected_for().is_some()));
        }
        let name = "etcd_network_peer_round_trip_time_seconds";
        let help = "From a heartbeat to its answer, while this node leads.";
        let mut histogram = MetricFamily::histogram(text, name, help);
        for (peer, meters) in &*peers {
            meters.round_trip.render(&mut histogram, &[("To", peer)]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_bound_what_was_recorded() {
        let histogram = Histogram::default();
        assert_eq!(histogram.percentile(99), Duration::ZERO);
        for micros in 1..=100 {
            histogram.record(Duration::from_micros(micros * 10));
        }
        let median = histogram.percentile(50);
        assert!((500..1000).contains(&median.as_micros()), "{median:?}");
        assert!(histogram.percentile(100) >= Duration::from_millis(1));
        histogram.record(Duration::MAX);
        assert_eq!(histogram.count(), 101);
    }

    #[test]
    fn buckets_hold_their_upper_bound() {
        let histogram = Histogram::default();
        histogram.record(upper_bound(3));
        assert_eq!(histogram.percentile(100), upper_bound(3));
        histogram.record(upper_bound(3) + Duration::from_nanos(1));
        assert_eq!(histogram.percentile(100), upper_bound(4));
    }

    #[test]
    fn renders_cumulative_buckets_and_labels() {
        let meters = Meters::default();
        meters.log_sync.record(Duration::from_micros(40));
        meters.log_sync.record(Duration::from_secs(60));
        meters.peer("a1").sent_bytes.add(7);
        let gauge = Gauge { name: "etcd_server_has_leader", help: "Has it?", value: 1.0 };
        let text = meters.render(&[gauge]);
        assert!(text.contains("etcd_server_has_leader 1\n"));
        assert!(text.contains("etcd_network_peer_sent_bytes_total{To=\"a1\"} 7\n"));
        assert!(text.contains("etcd_disk_wal_fsync_duration_seconds_bucket{le=\"+Inf\"} 2\n"));
        assert!(text.contains("etcd_disk_wal_fsync_duration_seconds_count 2\n"));
        assert!(text.contains("_bucket{le=\"0.000065536\"} 1\n"), "{text}");
    }
}
