//! The response of `/metrics` as Prometheus text (version 0.0.4): the node's counters
//! ([`Meters`](crate::Meters)), and gauges that are read for each request.
//!
//! docs/reference/metrics.md lists the metrics that begin with `quorate_`; a test compares the list
//! with a real response. Each metric has exactly one HELP and one TYPE, whether or not the core
//! answers. Not here: metrics for each method, which the etcd face keeps.

use crate::NodeHandle;
use crate::metrics::meters::Gauge;
use crate::metrics::metric_family::MetricFamily;
use crate::metrics::process_gauges::process_gauges;
use clocks::GroupId;
use consensus::{PeerProgress, ProgressState};
use replica::{GroupStatus, NodeStatus};
use std::sync::atomic::Ordering;
use std::time::Duration;

/// How long to wait for the core's status. Without it, the metrics that need it are left out.
const CORE_TIMEOUT: Duration = Duration::from_millis(500);

/// The states of replication to a member.
const STATES: [(ProgressState, &str); 3] = [
    (ProgressState::Probe, "probe"),
    (ProgressState::Replicate, "replicate"),
    (ProgressState::Snapshot, "snapshot"),
];

impl NodeHandle {
    /// All metrics as Prometheus text.
    pub async fn metrics_text(&self) -> String {
        let status = self.status(CORE_TIMEOUT).await.unwrap_or_default();
        let mut gauges = self.etcd_gauges();
        gauges.extend(self.keyspace_gauges());
        gauges.extend(self.own_gauges());
        gauges.extend(self.headroom_gauges());
        gauges.extend(process_gauges());
        let mut text = self.shared.meters.render(&gauges);
        self.render_queues(&mut text);
        self.render_memory(&status, &mut text);
        self.render_groups(&status, &mut text);
        self.render_admission(&status, &mut text);
        self.render_reachable(&mut text);
        self.shared.copies.render(&mut text);
        self.render_archive(&mut text);
        self.render_space(&status, &mut text);
        self.render_budgets(&mut text);
        self.render_certificates(&mut text);
        self.render_clock(&mut text);
        render_peers(&status, &mut text);
        self.render_traces(&mut text);
        for metrics in self.shared.services.iter().filter_map(|service| service.metrics.as_ref()) {
            metrics(self, &mut text);
        }
        self.shared.meters.protocols.render(&mut text);
        text
    }

    fn etcd_gauges(&self) -> Vec<Gauge> {
        let keyspace = GroupId::KEYSPACE;
        let engine_bytes = self.counted_bytes();
        let ceiling = self.shared.quota.ceiling(engine_bytes) as f64;
        let engine_bytes = engine_bytes as f64;
        let leader = self.leader(keyspace);
        let watch = self.shared.watches.stats();
        let gauge = |name, help, value| Gauge { name, help, value };
        vec![
            gauge(
                "etcd_server_has_leader",
                "Whether a leader is known.",
                f64::from(u8::from(leader.is_some())),
            ),
            gauge(
                "etcd_server_is_leader",
                "Whether this node leads.",
                f64::from(u8::from(leader == Some(self.member_id()))),
            ),
            gauge(
                "etcd_server_is_learner",
                "Whether this node only receives the log.",
                f64::from(u8::from(self.is_learner())),
            ),
            gauge(
                "etcd_server_proposals_committed_total",
                "Index of the last entry committed.",
                self.committed(keyspace) as f64,
            ),
            gauge(
                "etcd_server_proposals_applied_total",
                "Index of the last entry applied.",
                self.applied(keyspace) as f64,
            ),
            gauge(
                "etcd_server_proposals_pending",
                "Requests that wait for their outcome.",
                self.shared.replies.len() as f64,
            ),
            gauge("etcd_debugging_mvcc_watcher_total", "Watchers.", watch.watchers as f64),
            gauge("etcd_debugging_mvcc_watch_stream_total", "Watch streams.", watch.streams as f64),
            gauge(
                "etcd_debugging_mvcc_slow_watcher_total",
                "Watchers that have not been sent everything.",
                (watch.watchers - watch.synced) as f64,
            ),
            gauge("etcd_mvcc_db_total_size_in_bytes", "Bytes of the engine.", engine_bytes),
            gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "Bytes of the engine.", engine_bytes),
            gauge(
                "etcd_server_quota_backend_bytes",
                "What the engine may take: the quota, or else what the disk has above the reserve.",
                ceiling,
            ),
        ]
    }

    /// Empty if the engine fails; the node is stopping then.
    fn keyspace_gauges(&self) -> Vec<Gauge> {
        let Ok(keyspace) = self.keyspace() else { return Vec::new() };
        let gauge = |name, help, value| Gauge { name, help, value };
        vec![
            gauge(
                "etcd_debugging_mvcc_current_revision",
                "The revision now.",
                keyspace.revision() as f64,
            ),
            gauge(
                "etcd_debugging_mvcc_compact_revision",
                "History before this revision is forgotten.",
                keyspace.compacted() as f64,
            ),
        ]
    }

    fn own_gauges(&self) -> [Gauge; 4] {
        let watch = self.shared.watches.stats();
        let leases = self.shared.progress_of(GroupId::KEYSPACE).leases.load(Ordering::Relaxed);
        let gauge = |name, help, value| Gauge { name, help, value };
        [
            gauge(
                "quorate_log_bytes",
                "Bytes of the log on disk.",
                self.shared.log_bytes.load(Ordering::Relaxed) as f64,
            ),
            gauge("quorate_leases", "Leases granted and not ended.", leases as f64),
            gauge(
                "quorate_watch_unsynced_watchers",
                "Watchers that have not been sent everything.",
                (watch.watchers - watch.synced) as f64,
            ),
            gauge(
                "quorate_watch_blocked_watchers",
                "Of them, those whose client takes nothing at the moment.",
                watch.blocked as f64,
            ),
        ]
    }

    fn render_queues(&self, text: &mut String) {
        let shared = &*self.shared;
        let help = "What waits in each queue between the node's threads.";
        let mut gauge = MetricFamily::gauge(text, "quorate_queue_items", help);
        for (queue, items) in [
            ("log", shared.log.len() as u64),
            ("log_disk", shared.meters.log_disk_operations.get()),
            ("applier", shared.appliers.len() as u64),
            ("watch", shared.watches.queue_len() as u64),
        ] {
            gauge.sample(&[("queue", queue)], items);
        }
    }

    fn render_traces(&self, text: &mut String) {
        let meters = &self.shared.meters;
        let name = "quorate_traced_calls_exported_total";
        MetricFamily::counter(text, name, "Traced requests that the collector took.")
            .sample(&[], meters.traces_exported.get());
        let help = "Traced requests that no collector will hear of.";
        let mut dropped = MetricFamily::counter(text, "quorate_traced_calls_dropped_total", help);
        dropped.sample(&[("reason", "queue")], meters.traces_not_queued.get());
        dropped.sample(&[("reason", "collector")], meters.traces_not_taken.get());
        let name = "quorate_trace_spans_rejected_total";
        MetricFamily::counter(text, name, "Spans that the collector took and rejected.")
            .sample(&[], meters.spans_rejected.get());
    }

    fn render_memory(&self, status: &NodeStatus, text: &mut String) {
        let engine = self.engine().memory();
        let groups = |bytes: fn(&GroupStatus) -> usize| -> u64 {
            status.groups.iter().map(|group| bytes(group) as u64).sum()
        };
        let help = "Memory that each part of the node holds, as far as it is counted.";
        let mut gauge = MetricFamily::gauge(text, "quorate_memory_bytes", help);
        for (part, bytes) in [
            ("entry_cache", groups(|group| group.cache_bytes)),
            ("waiting_writes", groups(|group| group.waiting_bytes)),
            ("unapplied_entries", groups(|group| group.unapplied_bytes)),
            ("engine_cache", engine.cache_bytes),
            ("engine_buffers", engine.buffer_bytes),
            ("watch_backlog", self.shared.watches.stats().outstanding_bytes as u64),
            ("clients", self.shared.memory.taken() as u64),
        ] {
            gauge.sample(&[("part", part)], bytes);
        }
        let help = "Requests of this node's clients that have no outcome yet.";
        let mut gauge = MetricFamily::gauge(text, "quorate_waiting_requests", help);
        for group in &status.groups {
            gauge.sample(&[("group", &group.group.0.to_string())], group.waiting);
        }
    }
}

/// Metrics that only the leader of a group has: the progress of the other members.
fn render_peers(status: &NodeStatus, text: &mut String) {
    type Pick = fn(&GroupStatus, &PeerProgress) -> u64;
    let families: [(&str, &str, Pick); 3] = [
        (
            "quorate_peer_lag_entries",
            "Entries that the node is not known to have.",
            |group, peer| group.last_index.saturating_sub(peer.matched),
        ),
        ("quorate_peer_inflight_bytes", "Bytes of entries on the way to the node.", |_, peer| {
            peer.inflight_bytes as u64
        }),
        ("quorate_peer_inflight_appends", "Appends on the way to the node.", |_, peer| {
            peer.inflight_messages as u64
        }),
    ];
    let peers =
        || status.groups.iter().flat_map(|group| group.peers.iter().map(move |peer| (group, peer)));
    for (name, help, pick) in families {
        let mut gauge = MetricFamily::gauge(text, name, help);
        for (group, peer) in peers() {
            let (id, to) = (group.group.0.to_string(), peer.node.to_string());
            gauge.sample(&[("group", &id), ("To", &to)], pick(group, peer));
        }
    }
    let help = "1 for the way in which the leader sends to the node.";
    let mut gauge = MetricFamily::gauge(text, "quorate_peer_state", help);
    for (group, peer) in peers() {
        let (id, to) = (group.group.0.to_string(), peer.node.to_string());
        for (state, label) in STATES {
            let labels = [("group", id.as_str()), ("To", &to), ("state", label)];
            gauge.sample(&labels, u8::from(peer.state == state));
        }
    }
}
