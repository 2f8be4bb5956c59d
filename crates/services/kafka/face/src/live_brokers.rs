//! Tells clients only of brokers that answer, as Kafka does.
//!
//! Tools ask every broker that they are told of. With one that is down among them, they wait for
//! it, and fail. A broker is down if it is in sync in none of its groups (`in_sync`), so this takes
//! a few seconds to show.

use crate::directory::{BrokerAddress, Directory};
use crate::dispatch::Dispatch;
use crate::in_sync::recorded;
use clocks::NodeId;
use std::collections::BTreeSet;

/// What is known of one group: its leader, its replicas, and which of them are in sync.
struct Seen {
    leader: Option<NodeId>,
    replicas: Vec<NodeId>,
    in_sync: Option<BTreeSet<NodeId>>,
}

impl Dispatch {
    /// The numbers of the brokers that answer. This one does.
    pub(crate) fn live_brokers(&self, directory: &Directory) -> BTreeSet<i32> {
        let seen = directory.groups.iter().map(|group| Seen {
            leader: self.node.leader(*group),
            replicas: directory.replicas(*group).map(|broker| broker.node).collect(),
            in_sync: recorded(&self.node, *group),
        });
        let silent = silent(self.node.member_id(), seen);
        let live = directory.brokers.iter().filter(|broker| !silent.contains(&broker.node));
        live.map(|broker| broker.id).collect()
    }
}

/// The brokers that clients are told of.
pub(crate) fn listed<'a>(
    directory: &'a Directory,
    live: &'a BTreeSet<i32>,
) -> impl Iterator<Item = &'a BrokerAddress> {
    directory.brokers.iter().filter(move |broker| live.contains(&broker.id))
}

/// Members that have groups, and keep up in none of them.
fn silent(own: NodeId, groups: impl Iterator<Item = Seen>) -> BTreeSet<NodeId> {
    let (mut silent, mut live) = (BTreeSet::new(), BTreeSet::from([own]));
    for Seen { leader, replicas, in_sync } in groups {
        live.extend(leader);
        for replica in replicas {
            // Without a record, nothing speaks against it.
            let keeps_up = in_sync.as_ref().is_none_or(|in_sync| in_sync.contains(&replica));
            if keeps_up {
                live.insert(replica)
            } else {
                silent.insert(replica)
            };
        }
    }
    silent.retain(|member| !live.contains(member));
    silent
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_is_down_if_it_keeps_up_in_none_of_its_groups() {
        let nodes = |ids: &[u64]| ids.iter().map(|id| NodeId(*id)).collect::<BTreeSet<_>>();
        let group = |leader: u64, replicas: &[u64], in_sync: Option<&[u64]>| Seen {
            leader: Some(NodeId(leader)),
            replicas: nodes(replicas).into_iter().collect(),
            in_sync: in_sync.map(nodes),
        };
        let silent = |groups: Vec<Seen>| silent(NodeId(1), groups.into_iter());
        let first = || group(1, &[1, 2, 3], Some(&[1, 2]));
        assert_eq!(silent(vec![first()]), nodes(&[3]));
        assert_eq!(silent(vec![first(), group(2, &[2, 3, 4], Some(&[2, 3]))]), nodes(&[4]));
        assert_eq!(silent(vec![first(), group(2, &[2, 3, 4], None)]), nodes(&[]), "not known");
        assert_eq!(silent(vec![group(3, &[1, 2, 3], Some(&[2]))]), nodes(&[]), "it leads");
        assert_eq!(silent(vec![group(2, &[1, 2], Some(&[2]))]), nodes(&[]), "this one answers");
    }
}
