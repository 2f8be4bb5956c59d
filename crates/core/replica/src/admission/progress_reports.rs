//! Progress Reports: a replica tells the nodes that send bulk writes how far it has come.
//!
//! Such a node subscribes, and renews that while it sends. So light writes cause no messages.
//! Invariant: a subscriber gets at most one unrequested report in [`REPORT_INTERVAL`].

use clocks::{LogIndex, Monotonic, NodeId};
use std::collections::BTreeMap;
use std::time::Duration;

/// How often a subscriber renews its subscription. The answer also replaces a lost report.
pub(super) const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
const SUBSCRIPTION_TTL: Duration = Duration::from_millis(2500);
const REPORT_INTERVAL: Duration = Duration::from_millis(10);

/// The last entry that has passed each stage at one replica of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaProgress {
    pub received: LogIndex,
    pub synced: LogIndex,
    pub applied: LogIndex,
}

/// The subscribers to this node's progress in one group.
#[derive(Default)]
pub(crate) struct ProgressReports {
    /// With the end of each subscription.
    subscribers: BTreeMap<NodeId, Monotonic>,
    reported: ReplicaProgress,
    /// `None` if the last look found nothing new and nothing under way.
    next_look: Option<Monotonic>,
}

impl ProgressReports {
    pub(crate) fn subscribe(&mut self, node: NodeId, now: Monotonic) {
        self.subscribers.insert(node, now.after(SUBSCRIPTION_TTL));
    }

    pub(crate) fn subscribers(&self) -> usize {
        self.subscribers.len()
    }

    /// The subscribers that must get this progress now.
    pub(crate) fn due(&mut self, progress: ReplicaProgress, now: Monotonic) -> Vec<NodeId> {
        if self.next_look.is_some_and(|at| now < at) {
            return Vec::new();
        }
        self.subscribers.retain(|_, until| now < *until);
        let is_new = std::mem::replace(&mut self.reported, progress) != progress;
        // An applier does not wake the log machine after each batch.
        let is_active = is_new || progress.applied < progress.received;
        self.next_look = (is_active && self.subscribers() > 0).then(|| now.after(REPORT_INTERVAL));
        self.subscribers.keys().copied().filter(|_| is_new).collect()
    }

    pub(crate) fn deadline(&self) -> Option<Monotonic> {
        self.next_look
    }
}
