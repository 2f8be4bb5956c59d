//! The write fence at members that start without the state of the consistent core.

use crate::cluster::{Cluster, address, config};
use ::cluster::{Command, FenceChange, MembershipCommand, WriteFence};
use clocks::{GroupId, NodeId};
use keyspace::command::Put;
use replica::{Ask, ReplicaLimits, RequestError, discard_whole_log};
use std::sync::Arc;

const CORE: GroupId = GroupId::CONSISTENT_CORE;
const FIRST: NodeId = NodeId(1);
/// More than the admission window takes, so that some writes are still queued.
const WRITES: i64 = 4;
const VALUE_BYTES: usize = 600 << 10;

fn behind(fence: WriteFence) -> Cluster {
    let mut cluster = Cluster::speaking(6, 3, ReplicaLimits::default());
    cluster.run(3_000);
    let term = cluster.nodes[&FIRST].log.status().groups[0].term;
    let change = Command::Fence(FenceChange { fence, term, made: cluster.now });
    let request = cluster.ask_group(FIRST, CORE, Ask::Write(change.into()));
    cluster.wait_for(FIRST, request).unwrap();
    cluster
}

fn join(cluster: &mut Cluster) -> NodeId {
    let id = NodeId(4);
    let add = MembershipCommand::Add { id, peer_addresses: vec![address(id)], learner: true };
    cluster.change(FIRST, add).unwrap();
    cluster.join(id);
    id
}

fn lose_state(cluster: &mut Cluster) -> NodeId {
    let id = NodeId(3);
    let mut disk = cluster.stop(id).disk;
    cluster.run(3_000);
    discard_whole_log(&config(id, 3, ReplicaLimits::default()).wal, &mut disk).unwrap();
    cluster.restart(id, disk, Arc::default(), 3);
    id
}

fn put() -> Ask {
    let put = Put { key: "key".into(), value: vec![0; VALUE_BYTES].into(), ..Put::default() };
    Ask::Write(keyspace::command::Command::Put(put).into())
}

/// The keyspace reaches the member well before the consistent core does.
fn check_early_writes(start: fn(&mut Cluster) -> NodeId) {
    for (fence, error) in
        [(WriteFence::Open, None), (WriteFence::Permanent, Some(RequestError::Fenced))]
    {
        let mut cluster = behind(fence);
        let revision = |cluster: &Cluster| cluster.nodes[&FIRST].keyspace().revision();
        let (before, id) = (revision(&cluster), start(&mut cluster));
        cluster.deaf.push((id, CORE));
        let requests: Vec<_> = (0..WRITES).map(|_| cluster.ask(id, put())).collect();
        cluster.run(1_000);
        cluster.deaf.clear();
        for request in requests {
            assert_eq!(cluster.wait_for(id, request).err(), error, "{fence:?}");
        }
        cluster.run(1_000);
        assert_eq!(revision(&cluster) - before, if error.is_none() { WRITES } else { 0 });
    }
}

#[test]
fn a_new_member_holds_writes_until_it_knows_the_fence() {
    check_early_writes(join);
}

#[test]
#[ignore = "slow"]
fn a_member_that_lost_its_state_holds_writes_until_it_knows_the_fence() {
    check_early_writes(lose_state);
}
