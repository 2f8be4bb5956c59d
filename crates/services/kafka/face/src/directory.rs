//! What group 0 says about topics and brokers, kept in memory until it changes.

use clocks::{GroupId, LogIndex, NodeId};
use cluster::{FaceAddress, PartitionPlace, RACK, Topic};
use node::{ListenerName, NodeHandle};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use store::StoreFailure;

/// The protocol's name in settings and in the member table.
pub(crate) const FACE: &str = "kafka";

/// A member that serves Kafka's protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BrokerAddress {
    pub(crate) id: i32,
    pub(crate) node: NodeId,
    /// Those of all its protocols and listeners.
    pub(crate) addresses: Vec<FaceAddress>,
    pub(crate) rack: Option<String>,
}

impl BrokerAddress {
    /// The host and port for the clients of a listener.
    pub(crate) fn endpoint(&self, listener: &ListenerName) -> (String, i32) {
        let address = listener.address(FACE, &self.addresses).and_then(|it| it.rsplit_once(':'));
        let (host, port) = address.unwrap_or_default();
        (host.trim_matches(['[', ']']).to_owned(), port.parse().unwrap_or(0))
    }
}

/// The state of group 0 as of one entry.
#[derive(Debug, Default)]
pub(crate) struct Directory {
    applied: LogIndex,
    topics: BTreeMap<String, Arc<Topic>>,
    names: BTreeMap<u128, String>,
    /// Replication groups that hold partitions, ascending.
    pub(crate) groups: Vec<GroupId>,
    /// The members that keep a group, if not all do.
    placements: BTreeMap<GroupId, Vec<NodeId>>,
    pub(crate) brokers: Vec<BrokerAddress>,
    /// Voters of the cluster.
    pub(crate) voters: usize,
    factor: cluster::ReplicationFactor,
}

impl Directory {
    fn read(node: &NodeHandle) -> Result<Directory, StoreFailure> {
        let core = node.cluster()?;
        let members = core.listed_members()?;
        let ids = broker_ids(members.iter().map(|member| member.member.id));
        let mut brokers = Vec::new();
        for (&node, &id) in &ids {
            let addresses = core.addresses(node)?;
            if addresses.iter().any(|address| address.face == FACE) {
                let rack = addresses.iter().find(|address| address.face == RACK);
                let rack = rack.map(|rack| rack.address.clone());
                brokers.push(BrokerAddress { id, node, addresses, rack });
            }
        }
        let topics = core.topics()?;
        let groups = core.groups()?;
        Ok(Directory {
            applied: core.applied().index,
            names: topics.iter().map(|topic| (topic.id, topic.name.clone())).collect(),
            topics: topics.into_iter().map(|topic| (topic.name.clone(), Arc::new(topic))).collect(),
            groups: groups
                .values()
                .filter(|group| group.kind == topics::CODE)
                .map(|group| group.id)
                .collect(),
            placements: groups
                .into_values()
                .filter(|group| !group.placement.is_empty())
                .map(|group| (group.id, group.placement))
                .collect(),
            brokers,
            voters: members.iter().filter(|member| !member.learner).count(),
            factor: core.replication_factor()?,
        })
    }

    /// The replicas that each partition has, or is getting.
    pub(crate) fn replication_factor(&self) -> usize {
        self.voters.clamp(1, self.factor.voters())
    }

    pub(crate) fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.topics.get(name)
    }

    pub(crate) fn id_and_count(&self, name: &str) -> Option<(u128, i32)> {
        let topic = self.topic(name)?;
        Some((topic.id, i32::try_from(topic.partitions.len()).ok()?))
    }

    pub(crate) fn topic_by_id(&self, id: u128) -> Option<&Arc<Topic>> {
        self.topics.get(self.names.get(&id)?)
    }

    /// By name, or by id where the request has ids.
    pub(crate) fn find(&self, name: &str, id: u128) -> Option<&Arc<Topic>> {
        if id == 0 { self.topic(name) } else { self.topic_by_id(id) }
    }

    pub(crate) fn topics(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.topics.values()
    }

    pub(crate) fn broker(&self, node: NodeId) -> Option<&BrokerAddress> {
        self.brokers.iter().find(|broker| broker.node == node)
    }

    /// The brokers that keep a group's partitions.
    pub(crate) fn replicas(&self, group: GroupId) -> impl Iterator<Item = &BrokerAddress> {
        let placement = self.placements.get(&group);
        let is_there = move |broker: &&BrokerAddress| {
            placement.is_none_or(|members| members.contains(&broker.node))
        };
        self.brokers.iter().filter(is_there)
    }

    /// The group that keeps offsets and coordinates consumers.
    pub(crate) fn coordinating(&self) -> Option<GroupId> {
        self.groups.first().copied()
    }
}

/// Where a partition is, if the topic has it.
pub(crate) fn place(topic: &Topic, index: i32) -> Option<PartitionPlace> {
    topic.partitions.get(usize::try_from(index).ok()?).copied()
}

/// Members have ids of 64 bits, brokers of 31. Of two that would share one, the later member takes
/// the next free number.
fn broker_ids(members: impl Iterator<Item = NodeId>) -> BTreeMap<NodeId, i32> {
    let mut ids = BTreeMap::new();
    for member in members {
        let mut id = (member.0 & 0x7fff_ffff) as i32;
        while ids.values().any(|taken| *taken == id) {
            id = id.checked_add(1).unwrap_or(0);
        }
        ids.insert(member, id);
    }
    ids
}

/// The directory of a node, for all its connections.
#[derive(Debug, Default)]
pub(crate) struct Directories {
    latest: Mutex<Arc<Directory>>,
}

impl Directories {
    /// The directory as this node has it now.
    pub(crate) fn get(&self, node: &NodeHandle) -> Arc<Directory> {
        // Requests are refused while it cannot be read. Work under way goes on with the last one.
        let last = |_| Arc::clone(&self.latest.lock().unwrap_or_else(PoisonError::into_inner));
        self.current(node).unwrap_or_else(last)
    }

    /// As [`Directories::get`], but fails if the state cannot be read.
    pub(crate) fn current(&self, node: &NodeHandle) -> Result<Arc<Directory>, StoreFailure> {
        let mut latest = self.latest.lock().unwrap_or_else(PoisonError::into_inner);
        if latest.applied != node.applied(GroupId::CONSISTENT_CORE) || latest.applied == 0 {
            *latest = Arc::new(Directory::read(node)?);
        }
        Ok(Arc::clone(&latest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brokers_never_share_a_number() {
        let members = [1, 1 | 1 << 40, 2, 0x7fff_ffff, 0xffff_ffff].map(NodeId);
        let ids = broker_ids(members.into_iter());
        assert_eq!(ids.into_values().collect::<Vec<_>>(), [1, 3, 0x7fff_ffff, 0, 2]);
    }
}
