//! Members with damage in their log, and members that have discarded their state.

use crate::cluster::Cluster;
use crate::copies::{GROUP, founded, holders, status};
use clocks::NodeId;
use replica::discard_whole_log;
use std::sync::Arc;
use wal::WalConfig;

#[test]
#[ignore = "slow"]
fn a_member_that_has_discarded_everything_keeps_its_terms_and_votes_only_with_its_copies() {
    let mut cluster = founded();
    let (id, leader) = (*holders(&cluster).first().expect("three have copies"), cluster.leader());
    cluster.put(leader, "key", "value").expect("it has a majority");
    let before = status(&cluster, id);
    let mut disk = cluster.stop(id).disk;
    // A crash may have it done twice.
    for _ in 0..2 {
        discard_whole_log(&WalConfig::default(), &mut disk).expect("a sound log");
    }
    // It hears nothing of the founded group at first.
    cluster.deaf.push((id, GROUP));
    cluster.restart(id, disk, Arc::default(), 5);
    assert!(cluster.nodes[&id].log.status().groups.iter().all(|group| group.is_recovering));
    cluster.run(8_000);
    let after = status(&cluster, id);
    assert!(after.is_recovering && after.term >= before.term && after.last_index == 0);
    cluster.deaf.clear();
    cluster.run(8_000);
    assert!(cluster.nodes[&id].log.status().groups.iter().all(|group| !group.is_recovering));
    assert!(status(&cluster, id).has_copy);
    assert_eq!(cluster.get(id, "key").as_deref(), Some("value"));
}

#[test]
fn a_scrub_finds_rot_in_the_log_and_the_next_start_repairs_it() {
    let mut cluster = Cluster::of(3);
    cluster.run(8_000);
    let id: NodeId = cluster.leader();
    for value in ["first", "this rots", "last"] {
        cluster.put(id, value, value).expect("it has a majority");
    }
    let scrub = |cluster: &mut Cluster| {
        cluster.nodes.get_mut(&id).expect("it runs").log.scrub_log();
        cluster.run(100);
        cluster.nodes.get_mut(&id).expect("it still runs").log.take_log_damage()
    };
    assert_eq!(scrub(&mut cluster), None);
    cluster.nodes.get_mut(&id).expect("it runs").disk.rot(b"this rots");
    assert!(scrub(&mut cluster).is_some());
    cluster.put(id, "later", "value").expect("it goes on");
    let stopped = cluster.stop(id);
    cluster.restart(id, stopped.disk, stopped.engine, 3);
    cluster.run(8_000);
    assert_eq!(cluster.get(id, "this rots").as_deref(), Some("this rots"));
    assert!(cluster.nodes[&id].log.status().damaged.is_empty());
    assert_eq!(scrub(&mut cluster), None);
}
