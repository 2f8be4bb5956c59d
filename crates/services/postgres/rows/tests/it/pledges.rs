//! Pledges of prepared SQL transactions.

use crate::support::{Group, key, read, write};
use clocks::GroupId;
use sql_rows::{
    Command, Commit, Outcome, Pledge, PledgeName, Refounding, ShardCommand, Span, Timestamp,
};

fn pledge(written: &str, read: &str) -> Pledge {
    let [writes, reads] = [written, read].map(|row| vec![Span::key(&key(row))]);
    Pledge { record: key("record"), writes, reads, ..Pledge::default() }
}

fn name(number: u128) -> PledgeName {
    PledgeName::new(5, number)
}

fn pledged(number: u128) -> Outcome {
    Outcome::Pledged(GroupId(16), name(number))
}

fn making(number: u128, pledge: &Pledge) -> Commit {
    let mut commit = Commit::default();
    pledge.make(name(number), &mut commit);
    commit
}

fn end(group: &mut Group, number: u128, pledge: &Pledge) -> Outcome {
    let writes = vec![write(&pledge.writes[0].start, Some(9))];
    let mut commit = Commit { writes, ..Commit::default() };
    pledge.end(name(number), &mut commit);
    group.enter(&Command::Commit(commit))
}

fn put(group: &mut Group, row: &str) -> Outcome {
    group.commit(vec![], vec![write(&key(row), Some(1))])
}

#[test]
fn a_pledge_keeps_writers_away_until_it_ends_whatever_the_horizon() {
    let (mut group, own) = (Group::of_level(8), pledge("t001", "t002"));
    put(&mut group, "t001");
    group.enter(&Command::Commit(making(1, &own)));
    group.enter(&Command::MoveHorizon(Timestamp(2)));
    group.collect();
    let mut group = group.copied();
    assert_eq!([put(&mut group, "t001"), put(&mut group, "t002")], [pledged(1); 2]);
    let reads = vec![read(Span::key(&key("t001")), 2)];
    let reader = group.commit(reads, vec![write(&key("t003"), Some(1))]);
    assert_eq!(reader, Outcome::Committed(Timestamp(3)));
    for other in [pledge("t001", "t009"), pledge("t002", "t009"), pledge("t009", "t001")] {
        assert_eq!(group.enter(&Command::Commit(making(2, &other))), pledged(1));
    }
    let sharer = Command::Commit(making(2, &pledge("t004", "t002")));
    assert_eq!(group.enter(&sharer), Outcome::Committed(Timestamp(4)));

    let spans = vec![Span::prefix(b"t001")];
    group.enter(&Command::Shard(ShardCommand::Reserve { transaction: 7, spans }));
    assert!(matches!(end(&mut group, 1, &own), Outcome::Committed(_)));
    assert_eq!(put(&mut group, "t002"), pledged(2));
}

#[test]
fn a_part_that_will_make_a_pledge_keeps_other_pledges_waiting() {
    let mut group = Group::of_level(8);
    let (decided_in, commit) = (GroupId(17), making(1, &pledge("t001", "t002")));
    let participants = vec![GroupId(16), decided_in];
    group.enter(&Command::Prepare { transaction: 7, decided_in, participants, commit });
    let other = Command::Commit(making(2, &pledge("t002", "t009")));
    assert!(matches!(group.enter(&other), Outcome::Held(_)));
    assert!(matches!(put(&mut group, "t001"), Outcome::Held(_)));
    group.enter(&Command::Resolve { transaction: 7, at: Some(Timestamp(5)) });
    assert_eq!(group.enter(&other), pledged(1));
}

#[test]
fn a_restore_brings_back_a_pledge_that_had_ended_before_a_move() {
    let (mut old, mut new, own) = (Group::of_level(8), Group::of_level(8), pledge("t001", "t002"));
    old.enter(&Command::Commit(making(1, &own)));
    old.enter(&Command::Commit(making(2, &pledge("u001", "u002"))));
    end(&mut old, 1, &own);
    let (reader, span) = (old.reader(), Span::prefix(b"t00"));
    let keys = reader.pledges_on(&span, Timestamp(0)).unwrap();
    assert_eq!(keys, [name(1).key()]);
    let rows = keys.into_iter().filter_map(|key| reader.copy_row(key).unwrap()).collect();
    new.enter(&Command::Shard(ShardCommand::Arrive { id: 1, rows }));
    assert_eq!(new.reader().pledge_names(), []);

    new.refound(Refounding { until: Some(Timestamp(2)), places: Vec::new() });
    assert_eq!(put(&mut new, "t001"), pledged(1));
    old.refound(Refounding { until: Some(Timestamp(1)), places: Vec::new() });
    assert_eq!(old.reader().pledge_names(), [name(1)]);
}
