//! Members that do not vote in a group keep a copy of it, and nothing waits for that copy.

use crate::cluster::{Cluster, address};
use crate::copies::{GROUP, holders, status, tell_core};
use ::cluster::{COPIES_LEVEL, Command, MembershipCommand};
use clocks::{GroupId, NodeId};
use keyspace::command::Put;
use replica::{Ask, CopyRoom, GroupRevival, LogEvent, ReplicaLimits, Reply, RequestError};
use std::time::Duration;
use store::Shortage;

const GROUP_BYTES: u64 = 1000;
/// Milliseconds in which a member adds or drops a copy.
const SOON: u64 = 3_000;

/// A group that has been placed. No member has measured its disk yet.
fn founded(size: u64) -> Cluster {
    let limits = ReplicaLimits {
        retained_entries: 10,
        flush_bytes: 1024,
        away_log_bytes: 1 << 30,
        placement_timeout: Duration::from_secs(5),
        ..ReplicaLimits::default()
    };
    let mut cluster = Cluster::speaking(COPIES_LEVEL, size, limits);
    cluster.run(SOON);
    let kind = keyspace::kind().code();
    tell_core(&mut cluster, Command::FoundGroup { kind, wanted: 1, since: 3 });
    cluster.run(SOON);
    cluster
}

fn leader(cluster: &Cluster) -> NodeId {
    let leads = |id: &NodeId| status(cluster, *id).leader == Some(*id);
    cluster.nodes.keys().copied().find(leads).expect("the group is led")
}

fn copies(cluster: &Cluster) -> Vec<NodeId> {
    status(cluster, leader(cluster)).membership.learners.into_iter().collect()
}

fn tell(cluster: &mut Cluster, id: NodeId, event: LogEvent) {
    let node = cluster.nodes.get_mut(&id).expect("it runs");
    node.log.handle(event, cluster.now, &mut node.disk);
}

fn tell_room(cluster: &mut Cluster, id: NodeId, free_bytes: u64) {
    let room = CopyRoom { free_bytes, group_bytes: [(GROUP, GROUP_BYTES)].into() };
    tell(cluster, id, LogEvent::CopyRoom(room));
}

fn put() -> Ask {
    let put = Put { key: "key".into(), value: vec![0; 100].into(), ..Put::default() };
    Ask::Write(keyspace::command::Command::Put(put).into())
}

/// Returns the milliseconds that the request took.
fn succeeds(cluster: &mut Cluster, at: NodeId, ask: Ask) -> u128 {
    let (began, request) = (cluster.now, cluster.ask_group(at, GROUP, ask));
    cluster.wait_for(at, request).expect("the voters are up");
    cluster.now.since(began).as_millis()
}

fn write(cluster: &mut Cluster, times: usize) {
    let at = leader(cluster);
    (0..times).for_each(|_| assert_eq!(succeeds(cluster, at, put()), 0));
}

#[test]
#[ignore = "slow"]
fn a_copy_needs_four_times_its_size_and_goes_before_a_write_is_refused() {
    let mut cluster = founded(4);
    let copy = copies(&cluster)[0];
    assert_eq!(holders(&cluster).len(), 4, "a first voter has kept its state");

    tell(&mut cluster, copy, LogEvent::ShortOfSpace(Shortage::Keys));
    for _ in 0..SOON / 100 {
        write(&mut cluster, 1);
        cluster.run(100);
    }
    assert_eq!((copies(&cluster), status(&cluster, copy).last_index), (vec![], 0));
    succeeds(&mut cluster, copy, Ask::ReadBarrier);

    tell(&mut cluster, copy, LogEvent::ShortOfSpace(Shortage::None));
    tell_room(&mut cluster, copy, 4 * GROUP_BYTES);
    cluster.run(5_000 + SOON);
    assert_eq!(copies(&cluster), []);
    tell_room(&mut cluster, copy, 5 * GROUP_BYTES);
    cluster.run(SOON);
    tell_room(&mut cluster, copy, 1);
    cluster.run(SOON);
    assert_eq!(holders(&cluster).len(), 4, "it stays while there is any room");
    tell_room(&mut cluster, copy, 0);
    cluster.run(SOON);
    assert_eq!(holders(&cluster).len(), 3);
}

#[test]
#[ignore = "slow"]
fn readers_leave_a_copy_that_lags_and_return_under_load() {
    let mut cluster = founded(4);
    let copy = copies(&cluster)[0];
    assert_eq!(succeeds(&mut cluster, copy, put()), 0);
    for ask in [|| Ask::ReadBarrier, put] {
        cluster.stalled_appliers.insert(copy, Vec::new());
        write(&mut cluster, 1);
        assert!((400..=500).contains(&succeeds(&mut cluster, copy, ask())));
        assert!(!status(&cluster, copy).has_copy);
        assert_eq!(succeeds(&mut cluster, copy, ask()), 0);

        // Its applier stays one step behind what its clients are told.
        let has_returned = (0..20).any(|_| {
            let earlier = cluster.stalled_appliers.insert(copy, Vec::new());
            write(&mut cluster, 1);
            cluster.ask_group(copy, GROUP, ask());
            cluster.run(20);
            let applier = &mut cluster.nodes.get_mut(&copy).expect("it runs").applier;
            earlier.into_iter().flatten().for_each(|event| applier.handle(event));
            cluster.run(1);
            status(&cluster, copy).has_copy
        });
        assert!(has_returned);
        cluster.resume_applier(copy);
    }
}

#[test]
#[ignore = "slow"]
fn the_log_is_not_kept_for_a_silent_copy() {
    let mut cluster = founded(4);
    let copy = copies(&cluster)[0];
    let stopped = cluster.stop(copy);
    let before = status(&cluster, leader(&cluster)).last_index;
    write(&mut cluster, 50);
    assert!(status(&cluster, leader(&cluster)).first_index > before + 1);
    cluster.restart(copy, stopped.disk, stopped.engine, 4);
    cluster.run(SOON);
    assert_eq!(status(&cluster, copy).applied, status(&cluster, leader(&cluster)).applied);
}

#[test]
#[ignore = "slow"]
fn a_voter_and_a_copy_change_places_without_a_snapshot() {
    let mut cluster = founded(4);
    write(&mut cluster, 50);
    let first = leader(&cluster);
    let voters = status(&cluster, first).membership.voters;
    let silent = voters.into_iter().find(|id| *id != first).expect("three vote");
    cluster.deaf.push((silent, GroupId::CONSISTENT_CORE));
    cluster.sent.clear();
    cluster.run(5_000 + 2 * SOON);
    assert_eq!((copies(&cluster), holders(&cluster).len()), (vec![silent], 4));
    assert!(cluster.sent.iter().all(|(_, _, kind)| !kind.contains("snapshot")));
}

#[test]
#[ignore = "slow"]
fn members_change_at_a_node_whose_copy_gets_no_entries() {
    let mut cluster = founded(5);
    let (copy, other) = (copies(&cluster)[0], copies(&cluster)[1]);
    cluster.unreplicated.push((copy, GROUP));
    cluster.change(copy, MembershipCommand::Remove { id: other }).expect("it hears of the change");
    assert!(!status(&cluster, copy).membership.learners.contains(&other));
    let peer_addresses = vec![address(NodeId(6))];
    let add = MembershipCommand::Add { id: NodeId(6), peer_addresses, learner: false };
    cluster.change(copy, add).expect("the last change is adopted");
    succeeds(&mut cluster, copy, put());
}

/// The copy was away during the revival, with entries that the group has lost.
#[test]
#[ignore = "slow"]
fn a_copy_from_before_a_revival_is_replaced() {
    let mut cluster = founded(5);
    let (copy, first) = (copies(&cluster)[0], leader(&cluster));
    let mut lost = status(&cluster, first).membership.voters;
    let left = *lost.iter().find(|id| **id != first).expect("three vote");
    lost.remove(&left);
    cluster.deaf.extend([(left, GROUP), (copies(&cluster)[1], GROUP)]);
    write(&mut cluster, 50);
    lost.iter().for_each(|id| drop(cluster.stop(*id)));
    cluster.deaf = vec![(copy, GROUP)];
    cluster.run(12_000);
    for id in lost {
        let removed = cluster.change(left, MembershipCommand::Remove { id });
        assert_eq!(removed, Err(RequestError::TimedOut));
    }
    let request = cluster.ask_group(left, GROUP, Ask::UnsafeRecovery);
    let revived = cluster.wait_for(left, request);
    assert!(matches!(revived, Ok(Reply::Revival(GroupRevival::Begun { .. }))), "{revived:?}");
    cluster.run(SOON);
    cluster.deaf.clear();
    cluster.run(3 * SOON);
    succeeds(&mut cluster, copy, put());
    let hash = |id| cluster.nodes[&id].applier.chain_hash(GROUP);
    assert_eq!((hash(copy), holders(&cluster).len()), (hash(left), 3), "{:?}", cluster.fatal);
}
