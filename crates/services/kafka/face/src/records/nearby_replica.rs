//! Sends consumers to a replica in their own rack, if they name it (`client.rack`, KIP-392).
//!
//! Every replica may serve records, since what it has applied is committed. It is at worst behind.

use crate::directory::{BrokerAddress, Directory};
use crate::dispatch::Dispatch;
use crate::in_sync::in_sync;
use clocks::{GroupId, NodeId};

impl Dispatch {
    /// The broker from which a consumer in `rack` should read a group that this node leads. `None`:
    /// this one.
    pub(crate) fn nearer_replica(
        &self,
        directory: &Directory,
        group: GroupId,
        rack: &str,
    ) -> Option<i32> {
        let own = self.node.member_id();
        nearest(directory.replicas(group), own, rack, || in_sync(&self.node, directory, group))
    }

    /// Whether consumers in `rack` may read a group here that another node leads.
    pub(crate) fn is_near(&self, directory: &Directory, group: GroupId, rack: &str) -> bool {
        let own = directory.broker(self.node.member_id());
        let is_own = own.is_some_and(|own| own.rack.as_deref() == Some(rack));
        !rack.is_empty() && is_own && self.node.engine().holds(group)
    }
}

fn nearest<'a>(
    replicas: impl Iterator<Item = &'a BrokerAddress>,
    own: NodeId,
    rack: &str,
    in_sync: impl FnOnce() -> Vec<i32>,
) -> Option<i32> {
    let near: Vec<_> = replicas.filter(|broker| broker.rack.as_deref() == Some(rack)).collect();
    if rack.is_empty() || near.is_empty() || near.iter().any(|broker| broker.node == own) {
        return None;
    }
    let in_sync = in_sync();
    near.into_iter().map(|broker| broker.id).find(|id| in_sync.contains(id))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn consumers_read_in_their_rack_if_a_replica_there_keeps_up() {
        let broker = |id: i32, rack: &str| BrokerAddress {
            id,
            node: NodeId(id as u64),
            addresses: Vec::new(),
            rack: Some(rack.to_owned()).filter(|rack| !rack.is_empty()),
        };
        let brokers = [broker(1, "a"), broker(2, "b"), broker(3, "b"), broker(4, "")];
        let nearest =
            |rack, in_sync: &[i32]| nearest(brokers.iter(), NodeId(1), rack, || in_sync.to_vec());
        assert_eq!(nearest("b", &[1, 2, 3]), Some(2));
        assert_eq!(nearest("b", &[1, 3]), Some(3));
        assert_eq!(nearest("b", &[1]), None, "they are behind");
        for rack in ["a", "c", ""] {
            assert_eq!(nearest(rack, &[1, 2, 3, 4]), None, "{rack}");
        }
    }
}
