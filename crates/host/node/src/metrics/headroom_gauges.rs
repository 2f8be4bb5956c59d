//! Gauges of what runs out: disk space, memory, and the time since the last backup.

use crate::NodeHandle;
use crate::metrics::meters::Gauge;
use crate::metrics::metric_family::MetricFamily;
use replica::NodeStatus;
use std::sync::atomic::Ordering;
use store::Shortage;

/// The steps of a shortage of space. Each is named after a service that typically stops there.
const KINDS: [(&str, Shortage); 3] =
    [("topics", Shortage::Streams), ("tables", Shortage::Tables), ("keys", Shortage::Keys)];

impl NodeHandle {
    pub(super) fn headroom_gauges(&self) -> [Gauge; 3] {
        let gauge = |name, help, value| Gauge { name, help, value };
        [
            gauge(
                "quorate_memory_limit_bytes",
                "Memory of the machine or of the control group, whichever is less.",
                memory::available_bytes() as f64,
            ),
            gauge(
                "quorate_clients_memory_limit_bytes",
                "What the work for clients may take (clients-mib).",
                self.shared.memory.most() as f64,
            ),
            gauge(
                "quorate_backup_timestamp_seconds",
                "When this process last sent a whole backup that was not stale; 0 if it has not.",
                self.meters().backed_up_at.load(Ordering::Relaxed) as f64,
            ),
        ]
    }

    pub(super) fn render_space(&self, status: &NodeStatus, text: &mut String) {
        let help = "Free disk space that is left until writes of the kind are refused.";
        let mut gauge = MetricFamily::gauge(text, "quorate_disk_free_bytes", help);
        for (kind, shortage) in KINDS {
            gauge.sample(&[("kind", kind)], self.shared.state.room_before(shortage) as f64);
        }
        let help = "Whether this node lacks the space for writes of the kind.";
        let mut gauge = MetricFamily::gauge(text, "quorate_writes_refused", help);
        let now = self.space_shortage(status);
        for (kind, shortage) in KINDS {
            let is_full = shortage == Shortage::Keys && self.is_keyspace_full();
            gauge.sample(&[("kind", kind)], u8::from(now >= shortage || is_full));
        }
    }

    /// Which writes this member has no space for, by its disk or its quota.
    pub(super) fn space_shortage(&self, status: &NodeStatus) -> Shortage {
        // The log may have found the disk full.
        match status.short_of_space.contains(&self.member_id()) {
            true => Shortage::Keys,
            false => self.shared.quota.shortage(),
        }
    }
}
