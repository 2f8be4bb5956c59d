//! Members that are not in a group keep no copy of it.

use crate::cluster::Cluster;
use ::cluster::{ClusterError, Command, MembershipCommand, MembershipRefusal};
use bytes::Bytes;
use clocks::{GroupId, LogPosition, NodeId};
use keyspace::command::Put;
use replica::{Ask, GroupRevival, GroupStatus, LogEvent, Reply, RequestError, check_whole_log};
use std::collections::BTreeSet;
use store::Shortage;

const CORE: GroupId = GroupId::CONSISTENT_CORE;
pub(crate) const GROUP: GroupId = GroupId(16);

pub(crate) fn tell_core(cluster: &mut Cluster, command: Command) {
    let groups = cluster.nodes.values().flat_map(|node| node.log.status().groups);
    let mut leaders = groups.filter(|group| group.group == CORE).filter_map(|group| group.leader);
    let leader = leaders.next().expect("there is a leader");
    let request = cluster.ask_group(leader, CORE, Ask::Write(command.into()));
    cluster.wait_for(leader, request).expect("it has a majority");
}

/// Five members, one group that was founded, and time to place it.
pub(crate) fn founded() -> Cluster {
    let mut cluster = Cluster::of(5);
    cluster.run(8_000);
    let kind = keyspace::kind().code();
    tell_core(&mut cluster, Command::FoundGroup { kind, wanted: 1, since: 3 });
    cluster.run(8_000);
    cluster
}

pub(crate) fn status(cluster: &Cluster, id: NodeId) -> GroupStatus {
    let groups = cluster.nodes[&id].log.status().groups;
    groups.into_iter().find(|group| group.group == GROUP).expect("all know the group")
}

pub(crate) fn holders(cluster: &Cluster) -> BTreeSet<NodeId> {
    let ids = cluster.nodes.keys().copied();
    ids.filter(|id| status(cluster, *id).has_copy).collect()
}

#[test]
#[ignore = "slow"]
fn a_group_is_on_three_members_and_the_others_forget_it() {
    let mut cluster = founded();
    let holders = holders(&cluster);
    assert_eq!(holders.len(), 3);
    let ids: Vec<NodeId> = cluster.nodes.keys().copied().collect();
    for id in ids.into_iter().filter(|id| !holders.contains(id)) {
        let group = status(&cluster, id);
        assert_eq!((group.last_index, &group.membership.voters), (0, &holders));
        let applied = |cluster: &Cluster| {
            let machine = cluster.nodes[&id].applier.machine(GROUP).expect("it is known");
            machine.applied()
        };
        assert_eq!(applied(&cluster), LogPosition::default());

        let mut stopped = cluster.stop(id);
        let kinds = [(GROUP, keyspace::kind()), (CORE, ::cluster::kind())];
        let lacks_copy = kinds.map(|(group, kind)| {
            let found = check_whole_log((group, &kind), &mut stopped.disk, LogPosition::default());
            found.expect("a sound log").lacks_copy
        });
        assert_eq!(lacks_copy, [true, false]);
        cluster.restart(id, stopped.disk, stopped.engine, 5);
        cluster.run(3_000);
        assert!(!status(&cluster, id).has_copy);
        assert_eq!(applied(&cluster), LogPosition::default());
    }
}

#[test]
#[ignore = "slow"]
fn a_member_that_left_a_group_comes_back_with_all_of_it() {
    let mut cluster = founded();
    let (first, mut last) = (holders(&cluster), holders(&cluster));
    // One after the other is drained, until members are in the group that had left it.
    for id in first.iter().copied() {
        tell_core(&mut cluster, Command::DrainMember { id, drains: true });
        cluster.run(8_000);
        tell_core(&mut cluster, Command::DrainMember { id, drains: false });
        cluster.run(4_000);
        last = holders(&cluster);
        assert_eq!(last.len(), 3);
    }
    assert!(!last.is_subset(&first));
    let states = last.iter().map(|id| {
        let machine = cluster.nodes[id].applier.machine(GROUP).expect("it is there");
        (machine.applied(), machine.chain_hash())
    });
    let states: BTreeSet<_> = states.collect();
    assert_eq!(states.len(), 1, "{states:?}");
    assert!(states.iter().all(|(applied, _)| applied.index > 0));
}

#[test]
#[ignore = "slow"]
fn a_full_disk_stops_only_the_groups_on_it() {
    let mut cluster = founded();
    let holders = holders(&cluster);
    let is_other = |id: &NodeId| !holders.contains(id);
    let other = cluster.nodes.keys().copied().find(is_other).expect("two have no copy");
    let (writer, holder) = (holders.first().copied(), holders.last().copied());
    let mut put_while = |full: Option<NodeId>, shortage| {
        let node = cluster.nodes.get_mut(&full.expect("a member")).expect("it runs");
        node.log.handle(LogEvent::ShortOfSpace(shortage), cluster.now, &mut node.disk);
        cluster.run(3_000);
        let put = keyspace::command::Command::Put(Put { key: "key".into(), ..Put::default() });
        let at = writer.expect("three have copies");
        let request = cluster.ask_group(at, GROUP, Ask::Write(put.into()));
        cluster.wait_for(at, request).err()
    };
    assert_eq!(put_while(Some(other), Shortage::Keys), None);
    assert_eq!(put_while(holder, Shortage::Keys), Some(RequestError::NoSpace));
    assert_eq!(put_while(holder, Shortage::None), None);
}

#[test]
#[ignore = "slow"]
fn a_member_that_is_short_of_space_gets_no_further_copy() {
    let mut cluster = founded();
    let before = holders(&cluster);
    let others: Vec<NodeId> =
        cluster.nodes.keys().copied().filter(|id| !before.contains(id)).collect();
    // Without the shortage, it would be chosen.
    let node = cluster.nodes.get_mut(&others[0]).expect("it runs");
    node.log.handle(LogEvent::ShortOfSpace(Shortage::Keys), cluster.now, &mut node.disk);
    cluster.run(3_000);
    let id = *before.last().expect("three have copies");
    tell_core(&mut cluster, Command::DrainMember { id, drains: true });
    cluster.run(8_000);
    let mut expected = before;
    expected.remove(&id);
    expected.insert(others[1]);
    assert_eq!(holders(&cluster), expected);
}

/// Two of the three copies are lost for good, and so are the writes that only they had.
#[test]
#[ignore = "slow"]
fn a_group_restarts_with_its_last_copy() {
    let mut cluster = founded();
    let holders: Vec<NodeId> = holders(&cluster).into_iter().collect();
    let (left, lost) = (holders[0], &holders[1..]);
    let put = |cluster: &mut Cluster, value: &str| {
        let (key, value) = (Bytes::from("key"), Bytes::from(value.to_owned()));
        let command = keyspace::command::Command::Put(Put { key, value, ..Put::default() });
        let request = cluster.ask_group(left, GROUP, Ask::Write(command.into()));
        cluster.wait_for(left, request)
    };
    let recover = |cluster: &mut Cluster, at: NodeId| {
        let request = cluster.ask_group(at, GROUP, Ask::UnsafeRecovery);
        match cluster.wait_for(at, request) {
            Ok(Reply::Revival(revival)) => revival,
            other => panic!("{other:?}"),
        }
    };
    put(&mut cluster, "kept").expect("it has a majority");
    assert_eq!(recover(&mut cluster, left), GroupRevival::Led);
    let gone: Vec<_> = lost.iter().map(|id| cluster.stop(*id)).collect();
    cluster.run(40_000);
    assert!(matches!(recover(&mut cluster, left), GroupRevival::HasVoter(_)));
    for id in lost {
        // The group cannot adopt the change, so it takes effect without an answer.
        let removed = cluster.change(left, MembershipCommand::Remove { id: *id });
        assert_eq!(removed, Err(RequestError::TimedOut));
    }
    let without = cluster.nodes.keys().copied().find(|id| *id != left).expect("two others");
    assert_eq!(recover(&mut cluster, without), GroupRevival::NoCopy);
    assert!(matches!(recover(&mut cluster, left), GroupRevival::Begun { .. }));
    cluster.run(40_000);
    put(&mut cluster, "new").expect("it is led again");
    assert_eq!(self::holders(&cluster).len(), 3, "the others have taken copies");
    // The lost ones come back after all.
    for (id, stopped) in lost.iter().zip(gone) {
        cluster.restart(*id, stopped.disk, stopped.engine, 5);
    }
    cluster.run(10_000);
    assert!(lost.iter().all(|id| cluster.removed.contains(id)), "{:?}", cluster.fatal);
}

/// Another member had seen entries that are lost. The group is too quiet to reach their indexes
/// again.
#[test]
#[ignore = "slow"]
fn all_read_again_after_a_group_went_on_with_an_older_copy() {
    let mut cluster = founded();
    let before = holders(&cluster);
    let leader = status(&cluster, NodeId(1)).leader.expect("the group is led");
    let left = *before.iter().find(|id| **id != leader).expect("three have copies");
    let reader = cluster.nodes.keys().copied().find(|id| !before.contains(id)).expect("another");
    let stopped = cluster.stop(left);
    for _ in 0..20 {
        let put = keyspace::command::Command::Put(Put { key: "key".into(), ..Put::default() });
        let request = cluster.ask_group(leader, GROUP, Ask::Write(put.into()));
        cluster.wait_for(leader, request).expect("two of three are there");
    }
    let read = cluster.ask_group(reader, GROUP, Ask::ReadBarrier);
    cluster.wait_for(reader, read).expect("the leader answers");
    let lost: Vec<NodeId> = before.into_iter().filter(|id| *id != left).collect();
    lost.iter().for_each(|id| drop(cluster.stop(*id)));
    cluster.restart(left, stopped.disk, stopped.engine, 5);
    cluster.run(40_000);
    for id in lost {
        let removed = cluster.change(left, MembershipCommand::Remove { id });
        assert_eq!(removed, Err(RequestError::TimedOut));
    }
    let request = cluster.ask_group(left, GROUP, Ask::UnsafeRecovery);
    let revived = cluster.wait_for(left, request);
    assert!(matches!(revived, Ok(Reply::Revival(GroupRevival::Begun { .. }))), "{revived:?}");
    cluster.run(60_000);
    assert_eq!(holders(&cluster).len(), 3, "the others use their new copies");
}

#[test]
#[ignore = "slow"]
fn a_group_never_gets_down_to_one_copy_by_removals() {
    let mut cluster = founded();
    let leader = status(&cluster, NodeId(1)).leader.expect("the group is led");
    let others: Vec<NodeId> = holders(&cluster).into_iter().filter(|id| *id != leader).collect();
    // The members without a copy get none for a while.
    let rest: Vec<NodeId> =
        cluster.nodes.keys().copied().filter(|id| !holders(&cluster).contains(id)).collect();
    let remove = |id: NodeId| MembershipCommand::Remove { id };
    cluster.change(leader, remove(others[0])).expect("two copies are left");
    let at_once = cluster.change(leader, remove(others[1]));
    let unhealthy = ClusterError::Membership(MembershipRefusal::Unhealthy);
    assert_eq!(at_once, Err(RequestError::Refused(unhealthy.into())));
    cluster.run(30_000);
    assert!(holders(&cluster).iter().any(|id| rest.contains(id)), "another member has a copy");
    cluster.change(leader, remove(others[1])).expect("two copies are left");
}

/// The leader of the group, and its two other voters. The first of these does not lead the core.
fn voters(cluster: &Cluster) -> [NodeId; 3] {
    let leader = status(cluster, NodeId(1)).leader.expect("the group is led");
    let groups = cluster.nodes[&leader].log.status().groups;
    let core = groups.iter().find(|group| group.group == CORE).and_then(|group| group.leader);
    let mut others: Vec<NodeId> = holders(cluster).into_iter().filter(|id| *id != leader).collect();
    others.sort_by_key(|id| Some(*id) == core);
    [leader, others[0], others[1]]
}

#[test]
#[ignore = "slow"]
fn a_removal_waits_until_a_crashed_voter_of_the_same_group_is_replaced() {
    let mut cluster = founded();
    let [leader, crashed, leaving] = voters(&cluster);
    cluster.stop(crashed);
    cluster.run(5_000);
    let unhealthy = ClusterError::Membership(MembershipRefusal::Unhealthy);
    let early = cluster.change(leader, MembershipCommand::Remove { id: leaving });
    assert_eq!(early, Err(RequestError::Refused(unhealthy.into())));
    cluster.run(45_000);
    for id in [leaving, crashed] {
        cluster.change(leader, MembershipCommand::Remove { id }).expect("the group has others");
        cluster.run(10_000);
    }
    assert_eq!(status(&cluster, leader).membership.voters.len(), 3);
}

#[test]
#[ignore = "slow"]
fn a_group_that_needs_the_vote_of_a_removed_member_gets_another_one() {
    let mut cluster = founded();
    let [leader, deaf, removed] = voters(&cluster);
    // The leader of the consistent core still hears it, and so allows the removal.
    cluster.deaf.push((deaf, GROUP));
    cluster.run(3_000);
    cluster.change(leader, MembershipCommand::Remove { id: removed }).expect("it is replaced");
    cluster.stop(deaf);
    cluster.run(5_000);
    let put = keyspace::command::Command::Put(Put { key: "key".into(), ..Put::default() });
    let request = cluster.ask_group(leader, GROUP, Ask::Write(put.into()));
    cluster.wait_for(leader, request).expect("two of its voters are up");
    assert!(cluster.removed.contains(&removed));
}

/// The core's leader has restarted, so it does not know who votes in the group.
#[test]
#[ignore = "slow"]
fn a_removed_member_runs_until_a_group_without_a_leader_has_let_it_go() {
    let mut cluster = founded();
    let before = holders(&cluster);
    cluster.deaf = before.iter().map(|id| (*id, GROUP)).collect();
    cluster.run(5_000);
    let is_other = |id: &NodeId| !before.contains(id);
    let other = cluster.nodes.keys().copied().find(is_other).expect("two have no copy");
    let stopped = cluster.stop(other);
    cluster.restart(other, stopped.disk, stopped.engine, 5);
    cluster.run(35_000);
    let id = *before.first().expect("three have copies");
    remove_at(&mut cluster, other, id);
    assert!(cluster.removed.is_empty(), "the group may need its vote");

    cluster.deaf.clear();
    cluster.run(20_000);
    assert_eq!(cluster.removed, BTreeSet::from([id]));
    assert_eq!(holders(&cluster).len(), 3);
    cluster.sent.clear();
    cluster.run(3_000);
    assert!(cluster.sent.iter().all(|(_, to, _)| *to != id), "all have forgotten it");
}

/// The core's leader last heard of the group before that member became one of its voters.
#[test]
#[ignore = "slow"]
fn an_old_update_of_a_group_stops_no_removed_voter() {
    let mut cluster = founded();
    let before = holders(&cluster);
    let drained = *before.first().expect("three have copies");
    let mut others = cluster.nodes.keys().copied().filter(|id| !before.contains(id));
    let (unaware, id) = others.next().zip(others.next()).expect("two have no copy");
    tell_core(&mut cluster, Command::DrainMember { id: unaware, drains: true });
    cluster.deaf = vec![(unaware, GROUP)];
    cluster.run(5_000);
    tell_core(&mut cluster, Command::DrainMember { id: drained, drains: true });
    cluster.run(8_000);
    assert!(holders(&cluster).contains(&id));
    assert_eq!(status(&cluster, unaware).membership.voters, before);

    cluster.deaf = cluster.nodes.keys().map(|id| (*id, GROUP)).collect();
    tell_core(&mut cluster, Command::DrainMember { id: unaware, drains: false });
    cluster.run(40_000);
    remove_at(&mut cluster, unaware, id);
    assert!(cluster.removed.is_empty(), "the group may need its vote");

    cluster.deaf.clear();
    cluster.run(20_000);
    assert_eq!(cluster.removed, BTreeSet::from([id]));
}

#[test]
#[ignore = "slow"]
fn a_second_removal_during_the_read_of_a_group_stops_both_members_afterwards() {
    let mut cluster = founded();
    let before = holders(&cluster);
    let others: Vec<NodeId> =
        cluster.nodes.keys().copied().filter(|id| !before.contains(id)).collect();
    cluster.deaf = cluster.nodes.keys().map(|id| (*id, GROUP)).collect();
    cluster.run(40_000);
    let by = *before.first().expect("three have copies");
    others.iter().for_each(|id| remove_at(&mut cluster, by, *id));
    assert!(cluster.removed.is_empty(), "the group's members are not known");

    cluster.deaf.clear();
    cluster.run(20_000);
    assert_eq!(cluster.removed, others.into_iter().collect());
}

/// Makes `by` the core's leader, which removes `id` while it cannot read the group.
fn remove_at(cluster: &mut Cluster, by: NodeId, id: NodeId) {
    let core = |cluster: &Cluster| cluster.nodes[&by].log.status().groups.remove(0);
    let leader = core(cluster).leader.expect("the core has one");
    let request = cluster.ask_group(leader, CORE, Ask::TransferLeadership { to: Some(by) });
    cluster.wait_for(leader, request).expect("it is in sync");
    let node = cluster.nodes.get_mut(&by).expect("it runs");
    node.log.handle(LogEvent::Connected(id), cluster.now, &mut node.disk);
    let removal = Command::Membership(MembershipCommand::Remove { id });
    cluster.ask_group(by, CORE, Ask::Write(removal.into()));
    cluster.run(5_000);
    let table = cluster.nodes[&by].core().member_table().expect("memory works");
    assert!(table.is_some_and(|table| table.removed.contains(&id)));
    assert!(core(cluster).membership.voters.contains(&id), "a group may still need it");
}
