//! The consistent core of a new cluster that begins with the data of an old one.

use crate::support::Core;
use clocks::{LogPosition, NodeId};
use cluster::{Command, Member, MembershipCommand, Outcome, TopicCommand, refound};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use store::{Engine, MemEngine};

fn shared(core: &Core) -> Arc<dyn Engine> {
    Arc::new(core.engine.clone())
}

fn register(id: u64, feature_level: u32) -> Command {
    let id = NodeId(id);
    Command::RegisterMember(Member { id, feature_level, directory_id: 1, ..Member::default() })
}

fn founder(id: u64) -> Member {
    let peer_addresses = vec![format!("10.0.0.{id}:2380")];
    Member { id: NodeId(id), peer_addresses, ..Member::default() }
}

#[test]
fn it_knows_no_old_member_and_keeps_the_feature_level_for_later_members_too() {
    let founders = [founder(9)];
    let mut old = Core::new();
    old.enter(&register(1, 2)).expect("nobody has the id");
    refound(&shared(&old), 2, &founders).expect("memory does not fail");
    let new = Core::unopened(old.engine.clone());
    assert_eq!((new.machine.feature_level(), new.machine.membership()), (2, None));
    assert_eq!(new.reader().members(), Ok(founders.to_vec()));
    assert_eq!(new.reader().sessions(), Ok(vec![]));
    assert!(new.machine.applied().index > 0, "a log from its first entry on lacks the level");
    let mut joiner = Core::unopened(MemEngine::new());
    joiner.install(&new);
    assert_eq!(joiner.machine.feature_level(), 2);
    assert_eq!(joiner.machine.chain_hash(), new.machine.chain_hash());
    // Again, as after a crash.
    refound(&shared(&new), 2, &founders).expect("memory does not fail");
    assert_eq!(Core::unopened(new.engine.clone()).machine.feature_level(), 2);
}

#[test]
fn without_an_old_core_only_the_feature_level_is_kept() {
    let new = Core::unopened(MemEngine::new());
    refound(&shared(&new), 2, &[]).expect("memory does not fail");
    let kept = Core::unopened(new.engine.clone());
    assert_eq!((kept.machine.feature_level(), kept.machine.applied().index), (2, 1));
    let new = Core::unopened(MemEngine::new());
    refound(&shared(&new), 1, &[]).expect("memory does not fail");
    assert_eq!(new.engine.snapshot().scan(Bound::Unbounded, Bound::Unbounded).count(), 0);
    assert_eq!(Core::unopened(new.engine.clone()).machine.applied(), LogPosition::default());
}

#[test]
fn groups_and_topics_stay_and_the_founders_become_voters() {
    let mut old = Core::new();
    old.enter(&register(1, 3)).expect("the id is free");
    let found = MembershipCommand::Found { founders: Vec::new() };
    old.enter(&Command::Membership(found)).expect("one has registered");
    let first = Command::FoundGroup { kind: 9, wanted: 1, since: 3 };
    old.enter(&first).expect("there is room");
    let create = |core: &mut Core, id| {
        let (name, settings) = (format!("topic-{id}"), BTreeMap::new());
        let create = TopicCommand::Create { name, id, partitions: 1, kind: 9, settings };
        match core.enter(&Command::Topics(create)).expect("there is room") {
            Outcome::Topic(Some(topic)) => topic,
            other => panic!("{other:?}"),
        }
    };
    let topic = create(&mut old, 1);
    let founders = [founder(8), founder(9)];
    refound(&shared(&old), 3, &founders).expect("memory does not fail");
    let mut new = old.restarted();
    let groups = new.reader().groups().expect("memory does not fail");
    let voters = BTreeSet::from([NodeId(8), NodeId(9)]);
    assert_eq!(groups.into_values().map(|group| group.voters).collect::<Vec<_>>(), [voters]);
    assert_eq!(new.reader().topics(), Ok(vec![topic.clone()]));
    new.open_session();
    let next = create(&mut new, 2).partitions[0].id;
    assert!(next > topic.partitions[0].id + 1, "the group may hold later partitions: {next}");
}
