//! Topology: the nodes with this port, and the one that clients should use for each range.
//!
//! Invariant: every range has a node, also during elections. Jedis rejects a map with holes. A
//! group without a suitable leader is given to the first node that is up, which forwards.

use crate::connection::Connection;
use clocks::{GroupId, NodeId};
use cluster::SlotMap;
use redis_commands::ranges::slots_of;
use redis_slot_tasks::{FACE, Unserved};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use store::StoreFailure;

pub(crate) struct Topology {
    pub(super) map: Arc<SlotMap>,
    /// Ascending by id. Invariant: this node is among them.
    pub(super) nodes: Vec<ClusterNode>,
    pub(super) own: NodeId,
    /// The places in `nodes` of the leaders that are up.
    leaders: BTreeMap<GroupId, usize>,
}

pub(super) struct ClusterNode {
    pub(super) id: NodeId,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) is_up: bool,
}

/// A member's id as Redis has them: 40 digits. Tools show the first ones.
pub(super) fn node_name(id: NodeId) -> String {
    format!("{:016x}{:024}", id.0, 0)
}

impl Connection {
    /// Founds the groups if there are none.
    pub(super) async fn topology(&self) -> Result<Topology, Unserved> {
        let map = self.shared.slots().router.map(&self.node).await?;
        Ok(self.topology_of(map)?)
    }

    /// With the addresses for this client's network.
    pub(super) fn topology_of(&self, map: Arc<SlotMap>) -> Result<Topology, StoreFailure> {
        // The local address stands for this node until it has registered its own.
        let (node, local) = (&self.node, self.stream.local());
        let (core, own, mut nodes) = (node.cluster()?, node.member_id(), Vec::new());
        let mut ids: Vec<NodeId> = core.members()?.iter().map(|member| member.id).collect();
        if let Err(place) = ids.binary_search(&own) {
            ids.insert(place, own);
        }
        for id in ids {
            let registered = self.network.address(FACE, &core.addresses(id)?).map(str::to_owned);
            let stand_in = || local.map_or_else(|| ":0".to_owned(), |local| local.to_string());
            let address = registered.or_else(|| (id == own).then(stand_in));
            let Some(address) = address else { continue };
            let (host, port) = address.rsplit_once(':').unwrap_or((&address, ""));
            let (host, port) =
                (host.trim_matches(['[', ']']).to_owned(), port.parse().unwrap_or(0));
            let is_up = id == own || node.connected_for(id).is_some();
            nodes.push(ClusterNode { id, host, port, is_up });
        }
        let leader = |group: GroupId| {
            let id = node.leader(group)?;
            Some((group, nodes.iter().position(|one| one.id == id && one.is_up)?))
        };
        let mut groups: Vec<GroupId> = map.places().map(|(_, place)| place.owner).collect();
        groups.dedup();
        let leaders = groups.into_iter().filter_map(leader).collect();
        Ok(Topology { map, nodes, own, leaders })
    }
}

impl Topology {
    /// The leader of the range's group, if it has this port and is up.
    pub(super) fn leader_of(&self, range: u8) -> Option<&ClusterNode> {
        self.leaders.get(&self.map.place(range).owner).map(|place| &self.nodes[*place])
    }

    /// The slots without a leader, once two nodes or half of them are down. With fewer, each group
    /// has a majority and elects one; clients that hear of a failure would give up too early.
    pub(super) fn failed_slots(&self) -> usize {
        let down = self.nodes.iter().filter(|node| !node.is_up).count();
        if down < 2 && 2 * down < self.nodes.len() {
            return 0;
        }
        let failed = (0..=u8::MAX).filter(|range| self.leader_of(*range).is_none());
        failed.map(|range| slots_of(range).len()).sum()
    }

    pub(super) fn other_leader(&self, range: u8) -> Option<&ClusterNode> {
        self.leader_of(range).filter(|leader| leader.id != self.own)
    }

    fn node_of(&self, range: u8) -> &ClusterNode {
        let first_up = || self.nodes.iter().find(|node| node.is_up);
        self.leader_of(range).or_else(first_up).expect("this node is up")
    }

    pub(super) fn is_own(&self, range: u8) -> bool {
        self.node_of(range).id == self.own
    }

    /// The slots of a node.
    pub(super) fn slots_at(&self, id: NodeId) -> Vec<RangeInclusive<u16>> {
        joined((0..=u8::MAX).filter(|range| self.node_of(*range).id == id))
    }
}

/// The slots of ascending ranges, with neighbours joined.
pub(super) fn joined(ranges: impl IntoIterator<Item = u8>) -> Vec<RangeInclusive<u16>> {
    let mut runs: Vec<RangeInclusive<u16>> = Vec::new();
    for slots in ranges.into_iter().map(slots_of) {
        match runs.last_mut() {
            Some(last) if *last.end() + 1 == *slots.start() => *last = *last.start()..=*slots.end(),
            _ => runs.push(slots),
        }
    }
    runs
}

/// As in `0-63,128-191`.
pub(super) fn listed(ranges: impl IntoIterator<Item = u8>) -> String {
    let runs = joined(ranges).into_iter().map(|run| format!("{}-{}", run.start(), run.end()));
    runs.collect::<Vec<_>>().join(",")
}
