//! The topic table: creation, growth, settings, deletion and snapshots.

use crate::support::Core;
use clocks::{GroupId, NodeId};
use cluster::{
    ClusterError, Command, Member, MembershipCommand, MoveCommand, Outcome, PartitionMove, Topic,
    TopicCommand, TopicRefusal,
};
use std::collections::BTreeMap;
use store::Proposable;

const KIND: u8 = 3;

fn founded(groups: u32) -> Core {
    let mut core = Core::new();
    let member = Member { id: NodeId(1), directory_id: 1, feature_level: 3, ..Member::default() };
    core.enter(&Command::RegisterMember(member)).expect("it may");
    let founders = vec![Member { id: NodeId(1), ..Member::default() }];
    core.enter(&Command::Membership(MembershipCommand::Found { founders })).expect("it may");
    for wanted in 1..=groups {
        core.enter(&Command::FoundGroup { kind: KIND, wanted, since: 3 }).expect("it may");
    }
    core
}

fn change(core: &mut Core, command: TopicCommand) -> Result<Option<Topic>, ClusterError> {
    match core.enter(&Command::Topics(command))? {
        Outcome::Topic(topic) => Ok(topic),
        other => panic!("a topic is answered: {other:?}"),
    }
}

fn create(name: &str, id: u128, partitions: u32) -> TopicCommand {
    let settings = BTreeMap::from([("retention.ms".to_owned(), "1000".to_owned())]);
    TopicCommand::Create { name: name.to_owned(), id, partitions, kind: KIND, settings }
}

fn refused(refusal: TopicRefusal) -> Result<Option<Topic>, ClusterError> {
    Err(ClusterError::Topic(refusal))
}

#[test]
fn partitions_are_spread_over_the_groups_and_never_share_an_id() {
    let mut core = founded(2);
    let orders = change(&mut core, create("orders", 7, 3)).expect("created").expect("a topic");
    let groups: Vec<GroupId> = orders.partitions.iter().map(|place| place.group).collect();
    assert_eq!(groups, [16, 17, 16].map(GroupId));
    assert_eq!(change(&mut core, create("orders", 8, 1)), refused(TopicRefusal::TopicExists));
    assert_eq!(change(&mut core, create("others", 7, 1)), refused(TopicRefusal::TopicExists));
    let grow = |partitions| TopicCommand::Grow { id: 7, partitions, kind: KIND };
    let grown = change(&mut core, grow(4)).expect("grown").expect("a topic");
    assert_eq!(grown.partitions[..3], orders.partitions[..]);
    assert_eq!(grown.partitions[3].id, 3);
    assert_eq!(change(&mut core, grow(4)), refused(TopicRefusal::FewerPartitions));
    assert_eq!(change(&mut core, grow(20_000)), refused(TopicRefusal::Invalid));

    change(&mut core, TopicCommand::Delete { id: 7 }).expect("deleted");
    assert_eq!(core.reader().topic_named("orders"), Ok(None));
    assert_eq!(core.reader().abandoned_partitions().map(|all| all.len()), Ok(4));
    let again = change(&mut core, create("orders", 9, 1)).expect("created").expect("a topic");
    assert_eq!(again.partitions[0].id, 4);
    change(&mut core, TopicCommand::Forget { partitions: vec![0, 1, 3] }).expect("forgotten");
    let left = core.reader().abandoned_partitions().expect("read");
    assert_eq!(left.iter().map(|place| place.id).collect::<Vec<_>>(), [2]);
}

#[test]
fn settings_change_one_by_one_and_everything_travels_in_a_snapshot() {
    let mut core = founded(1);
    change(&mut core, create("a", 1, 1)).expect("created");
    change(&mut core, create("b", 2, 1)).expect("created");
    change(&mut core, TopicCommand::Delete { id: 2 }).expect("deleted");
    let changes = BTreeMap::from([
        ("retention.ms".to_owned(), None),
        ("cleanup.policy".to_owned(), Some("compact".to_owned())),
    ]);
    let configured = change(&mut core, TopicCommand::Configure { id: 1, changes });
    let settings = configured.expect("configured").expect("a topic").settings;
    assert_eq!(settings, BTreeMap::from([("cleanup.policy".to_owned(), "compact".to_owned())]));
    let mut follower = Core::new();
    follower.install(&core);
    for other in [&follower, &core.restarted()] {
        assert_eq!(other.reader().topics(), core.reader().topics());
        assert_eq!(other.reader().abandoned_partitions(), core.reader().abandoned_partitions());
    }
    let next = change(&mut follower, create("c", 3, 1)).expect("created").expect("a topic");
    assert_eq!(next.partitions[0].id, 2, "the counter travels, too");
}

#[test]
fn nothing_is_created_without_a_group_or_a_name() {
    assert_eq!(change(&mut founded(0), create("a", 1, 1)), refused(TopicRefusal::NoGroups));
    let mut core = founded(1);
    for (name, id, partitions) in [("", 1, 1), ("a", 0, 1), ("a", 1, 0)] {
        assert_eq!(change(&mut core, create(name, id, partitions)), refused(TopicRefusal::Invalid));
    }
}

fn shift(core: &mut Core, command: MoveCommand) -> Result<Option<Topic>, ClusterError> {
    let command = Command::Moves(command);
    assert_eq!(Command::decode(command.to_bytes()).as_ref(), Ok(&command));
    match core.enter(&command)? {
        Outcome::Topic(topic) => Ok(topic),
        other => panic!("a topic is answered: {other:?}"),
    }
}

fn moves(core: &Core) -> Vec<PartitionMove> {
    core.reader().partition_moves().expect("memory does not fail")
}

fn abandoned(core: &Core) -> Vec<u64> {
    let all = core.reader().abandoned_partitions().expect("memory does not fail");
    all.iter().map(|place| place.id).collect()
}

#[test]
fn clients_find_a_partition_in_its_old_group_until_the_new_one_has_it() {
    let mut core = founded(3);
    change(&mut core, create("orders", 7, 1)).expect("created");
    let begin = |group| MoveCommand::Begin { topic: 7, index: 0, to: GroupId(group) };
    let moving = shift(&mut core, begin(17)).expect("it may").expect("a topic");
    assert_eq!(moving.partitions[0].group, GroupId(16));
    shift(&mut core, begin(17)).expect("it was repeated");
    assert_eq!(shift(&mut core, begin(18)), refused(TopicRefusal::Moving));
    assert_eq!(shift(&mut core, begin(99)), refused(TopicRefusal::NoGroups));
    let [known] = moves(&core)[..] else { panic!("one move") };
    let (partition, copy) = (known.from.id, known.to.id);

    shift(&mut core, MoveCommand::Renew { partition, copy }).expect("restarted");
    assert_eq!(abandoned(&core), [copy]);
    // What is late from the first attempt does not end the second one.
    let switch = |copy| MoveCommand::Switch { partition, copy, epochs_before: 1005 };
    assert_eq!(shift(&mut core, switch(copy)), Ok(None));
    shift(&mut core, MoveCommand::End { partition, copy }).expect("ignored");
    let copy = moves(&core)[0].to.id;
    let moved = shift(&mut core, switch(copy)).expect("it may").expect("a topic");
    let place = moved.partitions[0];
    assert_eq!((place.id, place.group, place.epochs_before), (copy, GroupId(17), 1005));
    assert_eq!(core.reader().topic(7), Ok(Some(moved)), "it is stored");
    let mut follower = Core::new();
    follower.install(&core);
    assert_eq!(follower.reader().topics(), core.reader().topics());
    assert_eq!(moves(&follower), moves(&core));

    shift(&mut core, MoveCommand::End { partition, copy }).expect("ended");
    assert!(moves(&core).is_empty() && abandoned(&core).contains(&partition));
}

#[test]
fn a_topic_that_is_deleted_during_a_move_leaves_neither_copy() {
    let mut core = founded(2);
    change(&mut core, create("orders", 7, 1)).expect("created");
    let begin = MoveCommand::Begin { topic: 7, index: 0, to: GroupId(17) };
    shift(&mut core, begin).expect("it may");
    let known = moves(&core)[0];
    change(&mut core, TopicCommand::Delete { id: 7 }).expect("deleted");
    assert!(moves(&core).is_empty());
    assert_eq!(abandoned(&core), [known.from.id, known.to.id]);
}

#[test]
fn the_balancer_leaves_a_partition_where_an_operator_has_moved_it() {
    let mut core = founded(3);
    let member = Member { id: NodeId(1), directory_id: 1, feature_level: 7, ..Member::default() };
    core.enter(&Command::RegisterMember(member)).expect("it may");
    core.enter(&Command::RaiseFeatureLevel { level: 7 }).expect("it may");
    change(&mut core, create("orders", 7, 1)).expect("created");
    let spread = |group| MoveCommand::Spread { topic: 7, index: 0, to: GroupId(group) };
    let finish = |core: &mut Core| {
        let [known] = moves(core)[..] else { panic!("one move") };
        let (partition, copy) = (known.from.id, known.to.id);
        shift(core, MoveCommand::Switch { partition, copy, epochs_before: 9 }).expect("it may");
        shift(core, MoveCommand::End { partition, copy }).expect("it may");
    };
    let by_hand = |core: &Core| {
        let topic = core.reader().topic(7).expect("it is read").expect("it exists");
        core.reader().placed_by_hand(&topic).expect("it is read").len()
    };
    for group in [17, 18] {
        shift(&mut core, spread(group)).expect("it may").expect("it moves");
        assert_eq!(shift(&mut core, spread(16)), Ok(None), "it moves already");
        finish(&mut core);
    }
    shift(&mut core, MoveCommand::Balanced { groups: 3 }).expect("it may");
    let mut follower = Core::new();
    follower.install(&core);
    assert_eq!((by_hand(&follower), follower.reader().balanced_groups()), (0, Ok(3)));

    shift(&mut core, MoveCommand::Begin { topic: 7, index: 0, to: GroupId(16) }).expect("it may");
    finish(&mut core);
    assert_eq!(by_hand(&core), 1);
    assert_eq!(shift(&mut core, spread(17)), Ok(None));
    assert!(moves(&core).is_empty());
}
