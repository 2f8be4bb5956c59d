//! Members whose disk or virtual machine was set back to an older copy.

use crate::cluster::{Cluster, MemoryDisk, TestNode};
use clocks::{GroupId, NodeId};
use replica::ReplicaLimits;
use std::ops::Bound;
use std::sync::Arc;
use store::{Engine, MemEngine, WriteBatch};

const ALL: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

fn running() -> Cluster {
    let mut cluster = Cluster::speaking(4, 3, ReplicaLimits::default());
    cluster.run(3_000);
    cluster.put(NodeId(1), "key", "old").unwrap();
    assert_eq!(cluster.nodes[&NodeId(1)].core().feature_level(), 4);
    cluster
}

/// A copy of a member's directory.
fn copy(node: &TestNode) -> (MemoryDisk, Arc<MemEngine>) {
    let (engine, mut batch) = (MemEngine::new(), WriteBatch::default());
    for pair in node.engine.snapshot().scan(Bound::Unbounded, Bound::Unbounded) {
        let (key, value) = pair.expect("memory does not fail");
        batch.put(key, value);
    }
    engine.write(batch).expect("memory does not fail");
    (node.disk.clone(), Arc::new(engine))
}

fn restart(cluster: &mut Cluster, id: NodeId) {
    let stopped = cluster.stop(id);
    cluster.restart(id, stopped.disk, stopped.engine, 3);
    cluster.run(3_000);
}

fn leader(cluster: &Cluster, group: GroupId) -> Option<NodeId> {
    let groups = cluster.nodes.values().next()?.log.status().groups;
    groups.iter().find(|status| status.group == group)?.leader
}

/// One that leads nothing.
fn follower(cluster: &Cluster) -> NodeId {
    let leads = |id: &NodeId| {
        let groups = [GroupId::CONSISTENT_CORE, GroupId::KEYSPACE];
        groups.iter().any(|group| leader(cluster, *group) == Some(*id))
    };
    ALL.into_iter().find(|id| !leads(id)).expect("two groups have at most two leaders")
}

/// Two members acknowledge a write, one of them goes back to an older copy, and the other one
/// fails. The two that are left must not go on without the write.
#[test]
#[ignore = "slow"]
fn a_member_that_was_set_back_stops_before_it_votes() {
    let mut cluster = running();
    let back = follower(&cluster);
    let before = copy(&cluster.nodes[&back]);
    restart(&mut cluster, back);
    let holder = leader(&cluster, GroupId::KEYSPACE).expect("the keys are led");
    let behind = ALL.into_iter().find(|id| *id != back && *id != holder).expect("the third");
    cluster.cut = vec![(behind, holder), (behind, back)];
    cluster.put(holder, "key", "new").unwrap();

    cluster.stop(back);
    let stopped = cluster.stop(holder);
    cluster.cut.clear();
    cluster.restart(back, before.0, before.1, 3);
    cluster.run(10_000);
    let why = cluster.fatal.get(&back).expect("it stops by itself");
    assert!(why.contains("was set back to an older copy"), "{why}");
    assert_eq!(leader(&cluster, GroupId::KEYSPACE), None, "the write is not there");

    cluster.restart(holder, stopped.disk, stopped.engine, 3);
    cluster.run(10_000);
    assert_eq!(cluster.get(behind, "key").as_deref(), Some("new"));
}

/// The copy was taken while the member ran, and it did not start again since. So its number of
/// starts shows nothing, but the leader knows what it acknowledged.
#[test]
fn a_member_that_runs_on_an_older_copy_recovers_what_it_acknowledged() {
    let mut cluster = running();
    let back = follower(&cluster);
    let before = copy(&cluster.nodes[&back]);
    cluster.put(NodeId(1), "key", "new").unwrap();
    cluster.stop(back);
    cluster.sent.clear();
    cluster.restart(back, before.0, before.1, 3);
    cluster.run(10_000);
    let mut sent = cluster.sent.iter();
    assert!(sent.any(|(from, _, kind)| *from == back && kind == "returned g1"), "it notices");
    assert!(cluster.fatal.is_empty(), "{:?}", cluster.fatal);
    assert!(cluster.nodes[&back].log.status().damaged.is_empty());
    cluster.put(back, "key", "newer").unwrap();
}

#[test]
#[ignore = "slow"]
fn a_member_that_restarts_with_its_own_data_goes_on() {
    let mut cluster = running();
    for id in ALL.into_iter().cycle().take(7) {
        restart(&mut cluster, id);
        cluster.put(id, "key", "value").unwrap();
    }
    assert!(cluster.fatal.is_empty(), "{:?}", cluster.fatal);
}
