//! Tests what a node does while its disk is short of space.

use crate::cluster::{Cluster, MemoryDisk, TestNode, config};
use clocks::{GroupId, Monotonic, NodeId, WallTime};
use keyspace::command::{Command, Put};
use replica::{
    AppliedState, ApplierEvent, Ask, GroupStatus, LogEffect, LogEvent, LogMachine, ReplicaLimits,
};
use std::time::Duration;
use store::Shortage;

/// Else deletions, which write little, would not reach the disk: the space that they free would
/// not come back, and nothing else is written until it does.
#[test]
fn while_space_is_short_the_engine_is_flushed_again_and_again() {
    let (config, mut disk) =
        (config(NodeId(1), 1, ReplicaLimits::default()), MemoryDisk::default());
    let mut now = Monotonic(1_000_000_000);
    let mut log =
        LogMachine::recover(&config, &mut disk, &AppliedState::default(), now, 1).expect("new");
    let mut flushes_in_a_minute = |shortage| {
        log.handle(LogEvent::ShortOfSpace(shortage), now, &mut disk);
        let mut flushes = 0;
        for _ in 0..60 {
            now = now.after(Duration::from_secs(1));
            log.flush(now, WallTime(0), &mut disk);
            let effects = std::iter::from_fn(|| log.poll());
            let is_flush =
                |effect: &LogEffect| matches!(effect, LogEffect::Applier(ApplierEvent::FlushSoon));
            flushes += effects.filter(is_flush).count();
        }
        flushes
    };
    assert_eq!(flushes_in_a_minute(Shortage::None), 0);
    assert_eq!(flushes_in_a_minute(Shortage::Streams), 12);
    assert_eq!(flushes_in_a_minute(Shortage::None), 0);
}

const SEGMENT: u64 = 64 << 10;

/// One node, whose log has released many segments.
fn after_a_burst(id: NodeId) -> Cluster {
    let mut cluster = Cluster::of(1);
    let limits = ReplicaLimits {
        retained_log_bytes: 8 * SEGMENT,
        retained_entries: 0,
        ..ReplicaLimits::default()
    };
    let mut config = config(id, 1, limits);
    (config.wal.segment_bytes, config.wal.recycled_segments) = (SEGMENT, 16);
    let node = TestNode::start(&config, MemoryDisk::default(), Default::default(), cluster.now);
    cluster.nodes.insert(id, node);
    let value = "v".repeat(16 << 10);
    (0..80).for_each(|_| drop(cluster.put(id, "key", &value).expect("it leads")));
    cluster.run(20_000);
    assert!(cluster.nodes[&id].log.status().log_bytes > 8 * SEGMENT, "the spares are there");
    cluster
}

#[test]
fn only_a_log_at_rest_deletes_its_spare_segments() {
    let (id, value) = (NodeId(1), "v".repeat(40 << 10));
    let mut cluster = after_a_burst(id);
    let segments = |cluster: &Cluster| cluster.nodes[&id].log.status().log_bytes / SEGMENT;
    let before = segments(&cluster);
    for _ in 0..2 {
        cluster.put(id, "key", &value).expect("it leads");
        cluster.run(40_000);
    }
    assert_eq!(segments(&cluster), before);
    cluster.run(60_000);
    // Two segments with entries, the prepared one and two spare ones.
    assert_eq!(segments(&cluster), 5);
    (0..20).for_each(|_| drop(cluster.put(id, "key", &value).expect("the log grows again")));
}

/// Trap: spare segments counted as log, so after one burst the engine was flushed for good.
#[test]
fn spare_segments_cause_no_flushes_after_a_burst() {
    let id = NodeId(1);
    let mut cluster = after_a_burst(id);
    cluster.stalled_appliers.insert(id, Vec::new());
    cluster.run(20_000);
    let is_flush = |event: &ApplierEvent| matches!(event, ApplierEvent::FlushSoon);
    assert!(!cluster.stalled_appliers[&id].iter().any(is_flush));
}

#[test]
fn while_space_is_short_the_log_keeps_nothing_for_members_that_may_come_back() {
    let mut cluster = Cluster::with(1, ReplicaLimits::default());
    (0..50).for_each(|_| drop(cluster.put(NodeId(1), "key", "value").expect("it leads")));
    let mut entries_with = |shortage| {
        let (now, node) = (cluster.now, cluster.nodes.get_mut(&NodeId(1)).expect("it runs"));
        node.log.handle(LogEvent::ShortOfSpace(shortage), now, &mut node.disk);
        node.applier.handle(ApplierEvent::FlushSoon);
        cluster.run(10_000);
        let groups = cluster.nodes[&NodeId(1)].log.status().groups;
        let keys = groups.iter().find(|status| status.group == GroupId::KEYSPACE).expect("there");
        keys.last_index + 1 - keys.first_index
    };
    assert!(entries_with(Shortage::None) >= 50);
    assert_eq!(entries_with(Shortage::Streams), 0);
}

const GROUP: GroupId = GroupId(16);

/// Room for one copy of the group at the end, but not for that and the first half of it.
const SMALL_DISK: u64 = 5 << 20;

fn status(cluster: &Cluster, id: NodeId) -> GroupStatus {
    let groups = cluster.nodes[&id].log.status().groups;
    groups.into_iter().find(|group| group.group == GROUP).expect("all know the group")
}

fn write_at(cluster: &mut Cluster, at: NodeId, bytes: usize) {
    let put = Put { key: "key".into(), value: vec![7; bytes].into(), ..Put::default() };
    let request = cluster.ask_group(at, GROUP, Ask::Write(Command::Put(put).into()));
    cluster.wait_for(at, request).expect("it has a majority");
}

/// Three members and a group that one of them left when it had two of four megabytes.
struct Late {
    cluster: Cluster,
    leader: NodeId,
    late: NodeId,
    stopped: Option<TestNode>,
}

impl Late {
    fn new() -> Late {
        let limits = ReplicaLimits {
            retained_entries: 10,
            flush_bytes: 4096,
            small_snapshot_bytes: 0,
            ..ReplicaLimits::default()
        };
        let mut cluster = Cluster::with(3, limits);
        cluster.run(8_000);
        let kind = keyspace::kind().code();
        let found = ::cluster::Command::FoundGroup { kind, wanted: 1, since: 3 };
        let core = GroupId::CONSISTENT_CORE;
        let request = cluster.ask_group(NodeId(1), core, Ask::Write(found.into()));
        cluster.wait_for(NodeId(1), request).expect("it has a majority");
        cluster.run(8_000);
        let leader = status(&cluster, NodeId(1)).leader.expect("the group is led");
        let late = NodeId(if leader == NodeId(3) { 2 } else { 3 });
        let half = |cluster: &mut Cluster| {
            (0..32).for_each(|_| write_at(cluster, leader, 64 << 10));
        };
        half(&mut cluster);
        let stopped = Some(cluster.stop(late));
        half(&mut cluster);
        Late { cluster, leader, late, stopped }
    }

    /// The member comes back on a small disk, and time passes. It is connected to these.
    fn comes_back(&mut self, connected: &[NodeId]) {
        self.comes_back_on(SMALL_DISK, connected);
    }

    fn comes_back_on(&mut self, bytes: u64, connected: &[NodeId]) {
        let TestNode { disk, engine, .. } = self.stopped.take().expect("it was stopped");
        engine.limit(Some(bytes));
        self.cluster.restart(self.late, disk, engine, 3);
        connected.iter().for_each(|other| self.connect(*other));
        self.cluster.run(60_000);
        assert!(self.cluster.fatal.is_empty(), "{:?}", self.cluster.fatal);
        assert!(self.cluster.nodes[&self.late].engine.most_bytes() <= bytes);
    }

    fn connect(&mut self, other: NodeId) {
        let now = self.cluster.now;
        let node = self.cluster.nodes.get_mut(&self.late).expect("it runs");
        node.log.handle(LogEvent::Connected(other), now, &mut node.disk);
    }

    fn third(&self) -> NodeId {
        let mut all = (1..=3).map(NodeId);
        all.find(|id| *id != self.leader && *id != self.late).expect("three members")
    }
}

#[test]
#[ignore = "slow"]
fn a_copy_that_does_not_fit_beside_the_old_one_takes_its_place() {
    let mut late = Late::new();
    late.comes_back(&[late.leader, late.third()]);
    let (ours, theirs) = (status(&late.cluster, late.late), status(&late.cluster, late.leader));
    assert_eq!((ours.applied, ours.has_copy), (theirs.applied, true));
    // It votes again, and its clients are served.
    late.cluster.stop(late.third());
    write_at(&mut late.cluster, late.leader, 1);
    write_at(&mut late.cluster, late.late, 1);
}

/// Copying can take hours, or never end.
#[test]
#[ignore = "slow"]
fn a_voter_that_waits_for_its_copy_takes_writes() {
    let mut late = Late::new();
    late.comes_back_on(SMALL_DISK * 3 / 5, &[late.leader, late.third()]);
    let ours = status(&late.cluster, late.late);
    assert!(!ours.has_copy && ours.membership.voters.contains(&late.late));
    write_at(&mut late.cluster, late.late, 1);
}

/// Else the group would be without a majority until the other one is back.
#[test]
#[ignore = "slow"]
fn the_old_copy_stays_while_the_group_may_need_it() {
    let mut late = Late::new();
    late.comes_back(&[late.leader]);
    let (ours, theirs) = (status(&late.cluster, late.late), status(&late.cluster, late.leader));
    assert!(ours.last_index > 0 && ours.applied > 0 && ours.applied < theirs.applied);
    // Once the other one is there, it goes on by itself.
    late.connect(late.third());
    late.cluster.run(60_000);
    assert!(status(&late.cluster, late.late).has_copy);
}

/// A copy that never fits begins again and again. What the leader deletes meanwhile must go.
#[test]
#[ignore = "slow"]
fn a_leader_keeps_no_old_snapshot_for_a_member_without_room() {
    let mut late = Late::new();
    late.comes_back(&[late.leader]);
    let open = |late: &Late| late.cluster.nodes[&late.leader].engine.oldest_snapshot();
    let before = open(&late).expect("one is open");
    write_at(&mut late.cluster, late.leader, 1);
    late.cluster.run(60_000);
    assert!(open(&late).is_none_or(|open| open > before), "the same one is open after a minute");
}
