//! Convergence: once everything is healed and idle, all members have applied the same entries.
//!
//! Not here: what state they must have then (`verdict`).

use crate::cluster::client_driver::ClientState;
use crate::cluster::process::Node;
use crate::cluster::world::{Event, Phase, World};
use crate::workloads::WORKLOADS;
use clocks::{GroupId, LogIndex, NodeId};
use consensus::Role;
use determinism::MILLISECOND;
use replica::GroupStatus;
use std::collections::{BTreeMap, BTreeSet};

impl World {
    pub(crate) fn require_convergence(&mut self) {
        self.finish_operations();
        if self.has_converged() {
            self.judge();
            self.phase = Phase::Over;
        } else if self.heap.now().0 > self.plan.settle {
            let checked = WORKLOADS.iter().try_for_each(|workload| workload.check_settled(self));
            self.check_told(checked);
            let detail = self.describe();
            self.violate("healed members converge", detail);
        } else {
            self.heap.after(100 * MILLISECOND, Event::Converged);
        }
    }

    fn has_converged(&mut self) -> bool {
        WORKLOADS.iter().all(|workload| workload.is_settled(self))
            && self.is_level_used()
            && self.is_membership_settled()
            && self.clients.iter().all(ClientState::is_idle)
            && self.positions_are_equal()
            && WORKLOADS.iter().all(|workload| workload.check_settled(self).is_ok())
    }

    /// Whether all members of a group have applied the same, and all that is known.
    fn positions_are_equal(&self) -> bool {
        let mut members = BTreeMap::new();
        for process in self.nodes.iter().filter_map(|node| node.process.as_ref()) {
            let groups = process.log.status().groups.into_iter();
            let led = groups.filter(|group| group.role == Role::Leader);
            members.extend(led.map(|group| (group.group, group.membership.members())));
        }
        let mut positions = BTreeMap::new();
        self.nodes.iter().filter(|node| !node.vacant).all(|node| {
            let Some(of_node) = positions_of(node, &members) else { return false };
            of_node.into_iter().all(|(group, at)| *positions.entry(group).or_insert(at) == at)
        })
    }

    /// Where every member stands, for people.
    pub(crate) fn describe(&self) -> String {
        let mut text = String::new();
        for node in &self.nodes {
            let status = match &node.process {
                None => "down".to_string(),
                Some(process) => format!("{:?}", process.log.status().groups),
            };
            text.push_str(&format!("node {} (paused {}): {status}; ", node.slot + 1, node.paused));
        }
        text
    }
}

/// The applied index of every group that a node is in, if all that is known is applied. The members
/// are those that the leaders know.
fn positions_of(
    node: &Node,
    members: &BTreeMap<GroupId, BTreeSet<NodeId>>,
) -> Option<BTreeMap<GroupId, LogIndex>> {
    let process = node.process.as_ref()?;
    let status = process.log.status();
    // A node hosts a new group only once its founding is durable there.
    if !status.groups.iter().map(|group| &group.group).eq(members.keys()) {
        return None;
    }
    let is_member = |group: &&GroupStatus| {
        !process.copies.lacks(group.group) || members[&group.group].contains(&node.id)
    };
    // Members of a group that never elected a leader are equal too, but have not converged.
    let applied = |group: &GroupStatus| {
        let applied = process.appliers.chain_hash(group.group).map_or(0, |(at, _)| at.index);
        let is_settled = group.committed > 0 && group.committed == group.last_index;
        (group.has_copy && is_settled && applied == group.committed)
            .then_some((group.group, applied))
    };
    status.groups.iter().filter(is_member).map(applied).collect()
}
