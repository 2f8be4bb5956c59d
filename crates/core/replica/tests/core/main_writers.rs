//! A group is led by the member whose clients write to it.

use crate::cluster::{Cluster, put_of};
use crate::copies::{GROUP, status, tell_core};
use ::cluster::Command;
use clocks::NodeId;
use replica::{Ask, ReplicaLimits};

fn leader(cluster: &Cluster) -> NodeId {
    status(cluster, NodeId(1)).leader.expect("the group is led")
}

#[test]
#[ignore = "slow"]
fn the_only_writer_becomes_the_leader_and_stays_it_once_all_members_know_that_rule() {
    for (level, follows) in [(7, false), (8, true)] {
        let mut cluster = Cluster::speaking(level, 3, ReplicaLimits::default());
        cluster.run(3_000);
        let kind = keyspace::kind().code();
        tell_core(&mut cluster, Command::FoundGroup { kind, wanted: 1, since: 3 });
        cluster.run(40_000);
        let placed = leader(&cluster);
        let writer = NodeId(placed.0 % 3 + 1);
        for round in 0..110 {
            let request = cluster.ask_group(writer, GROUP, Ask::Write(put_of(round).into()));
            cluster.wait_for(writer, request).expect("all members are up");
            cluster.run(500);
        }
        cluster.run(60_000);
        assert_eq!(leader(&cluster), if follows { writer } else { placed });
    }
}
