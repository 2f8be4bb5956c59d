//! Gauges of who is there and who leads: one series for each group, and for each other member.
//!
//! etcd's metrics say this about the keyspace only, and keep members that were removed.

use crate::NodeHandle;
use crate::metrics::member_report::SILENT_AFTER;
use crate::metrics::metric_family::MetricFamily;
use consensus::Role;
use replica::{GroupStatus, NodeStatus};

type Pick = fn(&GroupStatus) -> u64;

const FAMILIES: [(&str, &str, Pick); 3] = [
    ("quorate_group_has_leader", "Whether this node knows the group's leader.", |group| {
        group.leader.is_some().into()
    }),
    ("quorate_group_is_leader", "Whether this node leads the group.", |group| {
        (group.role == Role::Leader).into()
    }),
    ("quorate_group_term", "The group's term. Each election raises it.", |group| group.term.0),
];

impl NodeHandle {
    /// Leaves out the groups of which this member has no copy: it takes no part in their elections.
    pub(super) fn render_groups(&self, status: &NodeStatus, text: &mut String) {
        // If the engine fails, the node is stopping.
        let founded = self.cluster().and_then(|core| core.groups()).unwrap_or_default();
        for (name, help, pick) in FAMILIES {
            let mut gauge = MetricFamily::gauge(text, name, help);
            for group in status.groups.iter().filter(|group| group.has_copy) {
                let holds = self.contents_of(group.group, founded.get(&group.group));
                let id = group.group.0.to_string();
                gauge.sample(&[("group", &id), ("holds", holds)], pick(group) as f64);
            }
        }
    }

    pub(super) fn render_reachable(&self, text: &mut String) {
        let help = "Whether the node's messages have arrived in the last three seconds.";
        let mut gauge = MetricFamily::gauge(text, "quorate_peer_reachable", help);
        for member in self.other_member_ids() {
            let id = member.to_string();
            let name = self.shared.member_list.borrow().member(member).map(|it| it.name.clone());
            // A member that was added has no name until it starts.
            let name = name.filter(|name| !name.is_empty()).unwrap_or_else(|| id.clone());
            let is_heard = self.meters().peer(&id).silence().is_some_and(|it| it < SILENT_AFTER);
            gauge.sample(&[("To", &id), ("peer", &name)], u8::from(is_heard));
        }
    }
}
