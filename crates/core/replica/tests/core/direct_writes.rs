//! Writes that go to the leader's decider between two turns of the log machine.

use crate::answering_kind::deciding_kind;
use crate::cluster::{Cluster, put_of};
use clocks::{GroupId, NodeId, WallTime};
use keyspace::command::{Command, Put};
use mutants::{Assertions, Bug, plant};
use replica::{ApplierEvent, Ask, FlowId, LogEffect, LogEvent, ReplicaLimits, Request, RequestId};
use std::time::Duration;

const DIRECT: RequestId = RequestId(u64::MAX);

/// A cluster whose members have open sessions, its leader, and the others.
fn start() -> (Cluster, NodeId, Vec<NodeId>) {
    let mut cluster = Cluster::configured(3, 3, ReplicaLimits::default(), |config| {
        config.groups[1].1 = deciding_kind();
    });
    cluster.run(3000);
    for member in (1..=3).map(NodeId) {
        cluster.put(member, "key", "old").expect("it is applied");
    }
    let leader = cluster.leader();
    (cluster, leader, (1..=3).map(NodeId).filter(|member| *member != leader).collect())
}

/// Whether the member takes the write without a turn.
fn takes(cluster: &mut Cluster, at: NodeId, command: Command) -> bool {
    let (group, deadline) = (GroupId::KEYSPACE, cluster.now.after(Duration::from_secs(10)));
    let ask = Ask::Write(command.into());
    let request = Request { id: DIRECT, flow: FlowId(0), group, deadline, caller: None, ask };
    let log = &mut cluster.nodes.get_mut(&at).unwrap().log;
    log.offer_to_decider(request, cluster.now, WallTime(0)).is_none()
}

#[test]
fn a_light_write_reaches_the_decider_without_a_turn() {
    let (mut cluster, leader, _) = start();
    assert!(takes(&mut cluster, leader, put_of(1)));
    let log = &mut cluster.nodes.get_mut(&leader).unwrap().log;
    assert!(matches!(log.poll(), Some(LogEffect::Applier(ApplierEvent::Expect { .. }))));
    assert!(matches!(log.poll(), Some(LogEffect::Applier(ApplierEvent::Decide { .. }))));
    assert!(log.poll().is_none());
}

#[test]
fn no_write_passes_admission_control_or_the_write_fence() {
    let (mut cluster, leader, others) = start();
    assert!(!takes(&mut cluster, others[0], put_of(1)), "it does not lead");
    let value = vec![0; 100 << 10].into();
    let bulk = Command::Put(Put { key: "key".into(), value, ..Put::default() });
    assert!(!takes(&mut cluster, leader, bulk.clone()));
    let queued = cluster.ask(leader, Ask::Write(bulk.into()));
    assert!(!takes(&mut cluster, leader, put_of(1)), "its flow waits");
    cluster.wait_for(leader, queued).expect("it is applied");
    assert!(takes(&mut cluster, leader, put_of(1)));
    cluster.wait_for(leader, DIRECT).expect("it is applied");
    let node = cluster.nodes.get_mut(&leader).unwrap();
    node.log.handle(LogEvent::Fenced(true), cluster.now, &mut node.disk);
    assert!(!takes(&mut cluster, leader, put_of(2)));
}

/// The value after an acknowledged write whose leader was deposed while its decider had it.
fn value_after_deposition() -> Option<String> {
    let (mut cluster, leader, others) = start();
    cluster.stalled_appliers.insert(leader, Vec::new());
    cluster.cut = others.iter().map(|other| (leader, *other)).collect();
    assert!(takes(&mut cluster, leader, put_of(1)));
    cluster.run(4000);
    cluster.resume_applier(leader);
    assert!(!takes(&mut cluster, leader, put_of(2)), "it leads no more");
    cluster.cut.clear();
    cluster.wait_for(leader, DIRECT).expect("it is acknowledged");
    cluster.get(others[0], "key")
}

#[test]
fn a_deposed_leader_does_not_answer_from_its_decider() {
    assert_eq!(value_after_deposition().as_deref(), Some("value 1"));
    let _planting = plant(Some(Bug::DeposedDeciderAnswers), Assertions::Off);
    assert_eq!(value_after_deposition().as_deref(), Some("old"), "the bug loses the write");
}
