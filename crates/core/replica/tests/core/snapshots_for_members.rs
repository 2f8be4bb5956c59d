//! Snapshots that a leader opens for members that need entries which its log no longer holds.

use crate::cluster::{Cluster, TestNode, put_of};
use clocks::{GroupId, NodeId};
use replica::{ApplierEvent, Ask, ReplicaLimits};

fn limits() -> ReplicaLimits {
    ReplicaLimits { retained_entries: 10, flush_bytes: 4096, ..ReplicaLimits::default() }
}

/// A cluster whose leader has cut its log beyond what a stopped member holds.
fn without_one(limits: ReplicaLimits) -> (Cluster, NodeId, NodeId, TestNode) {
    let mut cluster = Cluster::with(3, limits);
    cluster.run(3_000);
    let leader = cluster.leader();
    let away = NodeId(if leader == NodeId(3) { 2 } else { 3 });
    let stopped = cluster.stop(away);
    write(&mut cluster, leader, 200);
    (cluster, leader, away, stopped)
}

fn write(cluster: &mut Cluster, at: NodeId, puts: u32) {
    for round in 0..puts {
        cluster.ask(at, Ask::Write(put_of(round).into()));
        cluster.run(2);
    }
}

#[test]
#[ignore = "slow"]
fn a_snapshot_is_closed_when_its_receiver_does_not_come_back() {
    let (mut cluster, leader, away, stopped) = without_one(limits());
    let open = |cluster: &Cluster| cluster.nodes[&leader].engine.open_snapshots();
    assert_eq!(open(&cluster), 0);
    cluster.restart(away, stopped.disk, stopped.engine, 3);
    cluster.stalled_appliers.insert(away, Vec::new());
    cluster.run(1_000);
    assert_eq!(open(&cluster), 1, "the transfer has begun");
    cluster.stop(away);
    cluster.run(40_000);
    assert_eq!((cluster.leader(), open(&cluster)), (leader, 0));
}

#[test]
#[ignore = "slow"]
fn one_snapshot_is_enough_for_a_member_that_takes_two_seconds_to_install_it() {
    check_one_snapshot(limits());
}

#[test]
#[ignore = "slow"]
fn one_snapshot_is_enough_however_large_the_log_gets_meanwhile() {
    check_one_snapshot(ReplicaLimits { retained_log_bytes: 1, ..limits() });
}

fn check_one_snapshot(limits: ReplicaLimits) {
    let (mut cluster, leader, away, stopped) = without_one(limits);
    cluster.restart(away, stopped.disk, stopped.engine, 3);
    let mut installed = 0;
    for _ in 0..8 {
        cluster.stalled_appliers.insert(away, Vec::new());
        write(&mut cluster, leader, 1_000);
        let of_keyspace = |event: &ApplierEvent| {
            matches!(event, ApplierEvent::WriteSnapshot { group: GroupId::KEYSPACE, .. })
        };
        installed += u32::from(cluster.stalled_appliers[&away].iter().any(of_keyspace));
        cluster.resume_applier(away);
    }
    cluster.run(1_000);
    let applied = |node| cluster.nodes[&node].log.status().groups[1].applied;
    assert_eq!((installed, applied(away)), (1, applied(leader)));
}

/// Otherwise each restart of a member would copy everything that a busy cluster holds.
#[test]
#[ignore = "slow"]
fn a_member_that_was_away_for_a_moment_gets_the_log_it_missed() {
    let kept = ReplicaLimits { away_log_bytes: 1 << 30, ..limits() };
    assert_eq!(entries_before_return(&kept), None, "the log was not cut");
    let small = ReplicaLimits { away_log_bytes: 1, ..limits() };
    assert!(entries_before_return(&small).is_some(), "the log would grow without bound");
}

/// The index before the leader's log, if a member that was away needs a snapshot. The member was
/// the leader, so the new one never heard from it.
fn entries_before_return(limits: &ReplicaLimits) -> Option<u64> {
    let mut cluster = Cluster::with(3, limits.clone());
    cluster.run(3_000);
    let away = cluster.leader();
    write(&mut cluster, away, 100);
    let last = |cluster: &Cluster, node| cluster.nodes[&node].log.status().groups[1].last_index;
    let held = last(&cluster, away);
    let stopped = cluster.stop(away);
    cluster.run(8_000);
    let leader = cluster.leader();
    write(&mut cluster, leader, 500);
    let before = cluster.nodes[&leader].log.status().groups[1].first_index - 1;
    cluster.restart(away, stopped.disk, stopped.engine, 3);
    cluster.run(8_000);
    assert_eq!(last(&cluster, away), last(&cluster, leader));
    // Once it is back, the log is cut.
    write(&mut cluster, leader, 100);
    assert!(cluster.nodes[&leader].log.status().groups[1].first_index > held);
    Some(before).filter(|before| *before > held)
}
