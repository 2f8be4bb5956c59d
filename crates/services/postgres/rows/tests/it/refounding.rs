//! Groups whose states were saved at different moments.

use crate::support::{Group, key, write};
use clocks::GroupId;
use sql_rows::{
    Command, Commit, Direction, Outcome, Place, Refounding, ShardCommand, Span, Timestamp,
    refounding,
};

const IDS: [GroupId; 2] = [GroupId(16), GroupId(17)];

fn compare(groups: [&Group; 2]) -> Vec<Refounding> {
    let readers = [0, 1].map(|number| (IDS[number], groups[number].reader()));
    let changes = refounding(&readers, &[]).expect("memory does not fail");
    changes.into_iter().map(|(_, change)| change).collect()
}

/// Commits a transaction that writes the same row to both groups.
fn commit_both([one, other]: [&mut Group; 2], transaction: u128, value: u8) {
    let part = || Command::Prepare {
        transaction,
        decided_in: IDS[0],
        participants: IDS.to_vec(),
        commit: Commit { writes: vec![write(&key("t001"), Some(value))], ..Commit::default() },
    };
    let at = [one.enter(&part()), other.enter(&part())].map(|prepared| match prepared {
        Outcome::Prepared(at) => at,
        other => panic!("{other:?}"),
    });
    let at = at.into_iter().max();
    one.enter(&Command::Decide { transaction, start: Timestamp(0), at });
    other.enter(&Command::Resolve { transaction, at });
}

fn rows(group: &Group) -> Vec<sql_rows::Row> {
    let reader = group.reader();
    let all = Span::prefix(b"t00");
    let rows = reader.scan(&all, Direction::Ascending, usize::MAX, reader.clock());
    rows.expect("nothing is prepared")
}

#[test]
fn a_lost_group_takes_back_nothing_in_the_others() {
    let (mut one, mut other) = (Group::new(), Group::new());
    commit_both([&mut one, &mut other], 1, 1);
    let readers = [(IDS[0], one.reader())];
    let changes = refounding(&readers, &[(IDS[1], Group::new().reader())]);
    let changes = changes.expect("memory does not fail");
    assert_eq!(changes, IDS.map(|id| (id, Refounding::default())));
    let taken_back = compare([&one, &Group::new()]);
    assert_ne!(taken_back[0].until, None, "an old state does");
}

#[test]
fn a_transaction_that_one_group_lacks_is_taken_back_in_the_other() {
    let (mut one, mut other) = (Group::new(), Group::new());
    commit_both([&mut one, &mut other], 1, 1);
    one.commit(vec![], vec![write(&key("t002"), Some(2))]);
    other.enter(&Command::Advance(one.reader().clock()));
    assert_eq!(compare([&one, &other]), [Refounding::default(), Refounding::default()]);

    let saved = other.copied();
    let before = rows(&one);
    let counted = one.reader().count(u32::from_be_bytes(*b"t001"));
    commit_both([&mut one, &mut other], 2, 3);
    one.commit(vec![], vec![write(&key("t002"), None), write(&key("t003"), Some(1))]);
    assert_eq!(compare([&one, &other]), [Refounding::default(), Refounding::default()]);

    let changes = compare([&one, &saved]);
    assert_eq!(changes[0].until, Some(saved.reader().clock()));
    let mut saved = saved;
    one.refound(changes[0].clone());
    // An interruption there changes nothing.
    assert_eq!(compare([&one, &saved])[1].until, None);
    saved.refound(changes[1].clone());
    assert_eq!(rows(&one), before);
    assert_eq!(one.reader().count(u32::from_be_bytes(*b"t001")), counted);
    assert_eq!(rows(&saved), rows(&one)[..1]);
    commit_both([&mut one, &mut saved], 2, 4);
    assert_eq!(rows(&one)[0], rows(&saved)[0]);
}

#[test]
fn a_move_that_one_group_does_not_remember_goes_on_or_was_never_made() {
    let (mut old, mut new) = (Group::new(), Group::new());
    let span = Span::prefix(b"t00");
    let shard = |group: &mut Group, command| group.enter(&Command::Shard(command));
    shard(&mut old, ShardCommand::Join(IDS[1]));
    old.commit(vec![], vec![write(&key("t001"), Some(1))]);
    shard(&mut new, ShardCommand::Expect { span: span.clone(), id: 5 });
    let (old_saved, new_saved) = (old.copied(), new.copied());
    shard(&mut old, ShardCommand::Depart { span: span.clone(), to: IDS[1] });
    let (since, clock, horizon) = (Timestamp(2), Timestamp(2), Timestamp(0));
    let (span_of, counts) = (|| span.clone(), Vec::new);
    let own = ShardCommand::Own { span: span_of(), id: 5, since, clock, horizon, counts: counts() };
    shard(&mut new, own);
    shard(&mut old, ShardCommand::Leave { span: span_of(), since, counts: counts() });
    assert_eq!(compare([&old, &new]), [Refounding::default(), Refounding::default()]);

    let forgotten = compare([&old, &new_saved]);
    let resumed = Place::Away { to: IDS[1], since, has_arrived: false };
    assert_eq!(forgotten[0].places, [(span.clone(), resumed)]);
    assert_eq!(forgotten[1], Refounding::default());
    let never_made = compare([&old_saved, &new]);
    assert_eq!(never_made[0], Refounding::default());
    assert_eq!(never_made[1].places, [(span, Place::Arriving { id: 0, gone: None })]);
}

/// A part that is prepared on its own is no reason to take anything back.
#[test]
fn a_group_that_has_only_prepared_its_part_learns_the_decision_later() {
    let (mut one, mut other) = (Group::new(), Group::new());
    let prepare = |transaction| Command::Prepare {
        transaction,
        decided_in: IDS[0],
        participants: IDS.to_vec(),
        commit: Commit { writes: vec![write(&key("t001"), Some(1))], ..Commit::default() },
    };
    let mut begin = |one: &mut Group, transaction| {
        let prepared = [one.enter(&prepare(transaction)), other.enter(&prepare(transaction))];
        let at = prepared.map(|prepared| match prepared {
            Outcome::Prepared(at) => at,
            other => panic!("{other:?}"),
        });
        (at.into_iter().max(), other.copied())
    };
    let (at, undecided) = begin(&mut one, 1);
    let stays = [Refounding::default(), Refounding::default()];
    assert_eq!(compare([&one, &undecided]), stays, "nobody has decided");
    one.enter(&Command::Decide { transaction: 1, start: Timestamp(0), at });
    assert_eq!(compare([&one, &undecided]), stays, "the new cluster tells the other group");
    // All participants were told, but this state of the other one is older than that.
    one.enter(&Command::Forget(vec![1]));
    assert!(compare([&one, &undecided])[0].until.is_some_and(|until| Some(until) < at));
}

/// Its replica may lag behind those of the participants.
#[test]
fn a_group_that_has_not_yet_decided_has_the_others_take_the_transaction_back() {
    let (mut one, mut other) = (Group::new(), Group::new());
    commit_both([&mut one, &mut other], 1, 1);
    let before = rows(&other);
    let unprepared = one.copied();
    commit_both([&mut one, &mut other], 2, 2);
    for mut decider in [unprepared, prepared_only()] {
        let changes = compare([&decider, &other]);
        assert!(changes.iter().all(|change| change.until.is_some()), "{changes:?}");
        let mut participant = other.copied();
        // An interruption between the two is noticed.
        decider.refound(changes[0].clone());
        let again = compare([&decider, &participant]);
        assert_eq!(again[1].until, changes[1].until);
        participant.refound(again[1].clone());
        assert_eq!((rows(&decider), rows(&participant)), (before.clone(), before.clone()));
    }
}

/// A group that has prepared the second transaction of `commit_both`, and not decided it.
fn prepared_only() -> Group {
    let mut group = Group::new();
    commit_both([&mut group, &mut Group::new()], 1, 1);
    let commit = Commit { writes: vec![write(&key("t001"), Some(2))], ..Commit::default() };
    let (decided_in, participants) = (IDS[0], IDS.to_vec());
    group.enter(&Command::Prepare { transaction: 2, decided_in, participants, commit });
    group
}

#[test]
fn a_deletion_that_was_set_aside_is_taken_back() {
    let mut group = Group::of_level(8);
    group.commit(vec![], vec![write(&key("t001"), Some(1))]);
    let before = rows(&group);
    group.commit(vec![], vec![write(&key("t001"), None)]);
    group.enter(&Command::SetAside(Timestamp(2)));
    group.collect();
    group.refound(Refounding { until: Some(Timestamp(1)), ..Refounding::default() });
    assert_eq!(rows(&group), before);
    assert_eq!(group.reader().changed_at(&key("t001")), Ok(Timestamp(1)));
}
