//! Groups that are created while the cluster runs.

use crate::support::Core;
use clocks::{GroupId, NodeId};
use cluster::{
    ClusterError, Command, FaceAddress, FoundedGroup, Member, MembershipCommand, MembershipRefusal,
    Outcome, QuorumView, ReplicationFactor,
};

fn register(core: &mut Core, id: u64) {
    let member = Member { id: NodeId(id), directory_id: u128::from(id), ..Member::default() };
    let member = Member { feature_level: 3, ..member };
    core.enter(&Command::RegisterMember(member)).expect("it may");
}

fn change(core: &mut Core, change: MembershipCommand) {
    core.enter(&Command::Membership(change)).expect("it is allowed");
}

/// A cluster with three founding members, of which two were replaced.
fn renewed() -> Core {
    let mut core = Core::new();
    (1..=3).for_each(|id| register(&mut core, id));
    let founder = |id| Member { id: NodeId(id), ..Member::default() };
    let founders = (1..=3).map(founder).collect();
    change(&mut core, MembershipCommand::Found { founders });
    for (gone, new) in [(1, 4), (2, 5)] {
        change(&mut core, MembershipCommand::Remove { id: NodeId(gone) });
        let peer_addresses = vec![format!("n{new}:1")];
        let id = NodeId(new);
        change(&mut core, MembershipCommand::Add { id, peer_addresses, learner: false });
        register(&mut core, new);
    }
    core
}

fn found(core: &mut Core, kind: u8, wanted: u32) -> Vec<FoundedGroup> {
    match core.enter(&Command::FoundGroup { kind, wanted, since: 3 }) {
        Ok(Outcome::Groups(groups)) => groups,
        other => panic!("groups are answered: {other:?}"),
    }
}

#[test]
fn a_group_begins_with_the_members_of_its_time_and_not_with_the_founders() {
    let mut core = renewed();
    let groups = found(&mut core, 9, 1);
    let voters = [3, 4, 5].map(NodeId).into();
    assert_eq!(
        groups,
        [FoundedGroup {
            id: GroupId(16),
            kind: 9,
            voters,
            placement: Vec::new(),
            copies: Vec::new(),
            duty: cluster::Duty::Unknown
        }]
    );
    // The first voters of a group stay the same when a member leaves later.
    change(&mut core, MembershipCommand::Remove { id: NodeId(3) });
    assert_eq!(found(&mut core, 9, 1), groups, "there is one already");
    let more = found(&mut core, 9, 2);
    assert_eq!((more[0].clone(), more[1].id), (groups[0].clone(), GroupId(17)));
    assert_eq!(more[1].voters, [4, 5].map(NodeId).into());
    assert_eq!(found(&mut core, 10, 1)[0].id, GroupId(18), "no id is used twice");
    let mut follower = Core::new();
    follower.install(&core);
    assert_eq!(follower.reader().groups(), core.reader().groups());
    assert_eq!(follower.machine.chain_hash(), core.machine.chain_hash());
}

#[test]
fn voters_of_the_cluster_are_placed_and_drained_and_that_travels_with_the_state() {
    let mut core = renewed();
    let id = found(&mut core, 9, 1)[0].id;
    let place = |placement: &[u64]| Command::PlaceGroup {
        id,
        placement: placement.iter().copied().map(NodeId).collect(),
    };
    let refused = |refusal| Err(ClusterError::Membership(refusal));
    assert_eq!(core.enter(&place(&[4, 1])), refused(MembershipRefusal::MemberNotFound));
    let Ok(Outcome::Groups(placed)) = core.enter(&place(&[5, 3])) else { panic!("they vote") };
    assert_eq!(placed[0].placement, [NodeId(5), NodeId(3)]);
    assert_eq!(placed[0].voters.len(), 3, "the first voters stay");
    let nowhere = Command::PlaceGroup { id: GroupId(99), placement: Vec::new() };
    assert_eq!(core.enter(&nowhere), refused(MembershipRefusal::GroupNotFound));
    let drain = |id, drains| Command::DrainMember { id: NodeId(id), drains };
    assert_eq!(core.enter(&drain(1, true)), refused(MembershipRefusal::MemberRemoved));
    for (id, drains) in [(3, true), (4, true), (5, true), (4, false)] {
        assert_eq!(core.enter(&drain(id, drains)), Ok(Outcome::Registered));
    }
    // A removed member is not drained any more.
    change(&mut core, MembershipCommand::Remove { id: NodeId(3) });
    let mut follower = Core::new();
    follower.install(&core);
    for core in [&core, &follower, &core.restarted()] {
        let table = core.reader().member_table().expect("memory does not fail").expect("founded");
        assert_eq!(table.drained, [NodeId(5)].into());
        assert_eq!(core.reader().groups().expect("memory does not fail")[&id], placed[0]);
    }
}

#[test]
fn copies_are_listed_once_in_their_order_and_travel_with_the_state() {
    let mut core = renewed();
    let id = found(&mut core, 9, 1)[0].id;
    let place = |core: &mut Core, members: &[u64], keeps| {
        let members = members.iter().copied().map(NodeId).collect();
        core.enter(&Command::PlaceCopies { id, members, keeps }).expect("the group exists");
        let groups = core.reader().groups().expect("memory does not fail");
        groups[&id].copies.iter().map(|member| member.0).collect::<Vec<_>>()
    };
    assert_eq!(place(&mut core, &[5, 1], true), [5], "1 was removed");
    assert_eq!(place(&mut core, &[3, 5, 4], true), [5, 3, 4]);
    let mut follower = Core::new();
    follower.install(&core);
    assert_eq!(follower.reader().groups(), core.reader().groups());
    change(&mut core, MembershipCommand::Remove { id: NodeId(3) });
    assert_eq!(place(&mut core, &[5], false), [4]);
    assert_eq!(place(&mut core, &[4, 5], false), [0_u64; 0]);
}

#[test]
fn five_replicas_need_five_started_voters_and_outlast_a_removal() {
    let mut core = renewed();
    let five = Command::SetReplicationFactor(ReplicationFactor::Five);
    for id in [6, 7] {
        let peer_addresses = vec![format!("n{id}:1")];
        change(
            &mut core,
            MembershipCommand::Add { id: NodeId(id), peer_addresses, learner: false },
        );
        let too_few = ClusterError::Membership(MembershipRefusal::NotEnoughStarted);
        assert_eq!(core.enter(&five), Err(too_few));
        assert_eq!(core.reader().replication_factor(), Ok(ReplicationFactor::Three));
        register(&mut core, id);
    }
    assert_eq!(core.enter(&five), Ok(Outcome::Registered));
    change(&mut core, MembershipCommand::Remove { id: NodeId(3) });
    let mut follower = Core::new();
    follower.install(&core);
    for core in [&core, &follower, &core.restarted()] {
        assert_eq!(core.reader().replication_factor(), Ok(ReplicationFactor::Five));
    }
}

#[test]
fn nothing_is_founded_before_the_members_are_known() {
    let mut core = Core::new();
    let refused = core.enter(&Command::FoundGroup { kind: 9, wanted: 1, since: 3 });
    assert_eq!(refused, Err(ClusterError::Membership(MembershipRefusal::NotFounded)));
}

#[test]
fn addresses_are_a_member_s_own_and_travel_with_the_state() {
    let mut core = renewed();
    let address = |face: &str, port: u16| FaceAddress {
        face: face.to_owned(),
        address: format!("host:{port}"),
    };
    let addresses = vec![address("etcd", 1), address("kafka", 2)];
    let say = |id| Command::RegisterAddresses { id: NodeId(id), addresses: addresses.clone() };
    assert_eq!(core.enter(&say(4)), Ok(Outcome::Registered));
    let unknown = Err(ClusterError::Membership(MembershipRefusal::MemberNotFound));
    assert_eq!(core.enter(&say(99)), unknown);
    let mut follower = Core::new();
    follower.install(&core);
    for core in [&core, &follower, &core.restarted()] {
        assert_eq!(core.reader().addresses(NodeId(4)), Ok(addresses.clone()));
        assert_eq!(core.reader().addresses(NodeId(5)), Ok(Vec::new()));
    }
}

#[test]
fn available_databases_have_the_founders_of_the_first_one_and_travel_with_the_state() {
    let mut core = renewed();
    let declare = |index, copies| Command::DeclareDatabase {
        index,
        copies,
        view: None,
        has_conditions: index == 9,
    };
    assert_eq!(core.enter(&declare(8, 1)), Ok(Outcome::Registered));
    change(&mut core, MembershipCommand::Remove { id: NodeId(3) });
    for (index, copies) in [(9, 1), (8, 2)] {
        assert_eq!(core.enter(&declare(index, copies)), Ok(Outcome::Registered));
    }
    let view = Some(QuorumView { of: 8, is_regional: true, reads_all: true, writes_all: false });
    let declared =
        core.enter(&Command::DeclareDatabase { index: 10, copies: 0, view, has_conditions: false });
    assert_eq!(declared, Ok(Outcome::Registered));
    let mut follower = Core::new();
    follower.install(&core);
    for core in [&core, &follower, &core.restarted()] {
        let databases = core.reader().available_databases().expect("memory does not fail");
        let copies = databases.iter().map(|(index, known)| (*index, known.copies));
        assert_eq!(copies.collect::<Vec<_>>(), [(8, 2), (9, 1), (10, 0)]);
        assert_eq!(databases[&10].view, view);
        assert!(databases.iter().all(|(index, known)| known.has_conditions == (*index == 9)));
        assert!(databases.values().all(|known| known.founders == [3, 4, 5].map(NodeId).into()));
    }
    let refused = Core::new().enter(&declare(8, 1));
    assert_eq!(refused, Err(ClusterError::Membership(MembershipRefusal::NotFounded)));
}
