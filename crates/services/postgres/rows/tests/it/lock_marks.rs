//! A lock mark meets only a read of that mark, moves with its row, and is collected.

use crate::support::{Group, key, read, write};
use bytes::Bytes;
use clocks::GroupId;
use sql_rows::LockMark::{KeysShared, RowShared};
use sql_rows::limits::LOCK_MARKS_LEVEL;
use sql_rows::{
    Command, Commit, Direction, Outcome, Read, ShardCommand, Span, Timestamp, Write, row_of_piece,
};

fn table() -> Span {
    Span::prefix(b"tab:")
}

fn row() -> Bytes {
    key("tab:row")
}

fn mark() -> Vec<Write> {
    vec![RowShared.write(&row())]
}

fn unmarked_since(since: u64) -> Vec<Read> {
    vec![RowShared.read(&row(), Timestamp(since))]
}

/// Has the row since timestamp 1.
fn filled() -> Group {
    let mut group = Group::of_level(LOCK_MARKS_LEVEL);
    group.commit(vec![], vec![write(&row(), Some(1))]);
    group
}

fn prepare(group: &mut Group, transaction: u128, reads: Vec<Read>, writes: Vec<Write>) -> Outcome {
    let commit = Commit { reads, writes, ..Commit::default() };
    let (decided_in, participants) = (GroupId(17), vec![GroupId(16), GroupId(17)]);
    group.enter(&Command::Prepare { transaction, decided_in, participants, commit })
}

fn resolve(group: &mut Group, transaction: u128, at: Option<u64>) {
    group.enter(&Command::Resolve { transaction, at: at.map(Timestamp) });
}

fn commits(group: &mut Group, reads: Vec<Read>, writes: Vec<Write>) -> bool {
    matches!(group.commit(reads, writes), Outcome::Committed(_))
}

#[test]
fn a_mark_refuses_only_an_earlier_read_of_itself() {
    let mut group = filled();
    assert_eq!(group.commit(vec![], mark()), Outcome::Committed(Timestamp(2)));
    assert_eq!(group.commit(vec![], mark()), Outcome::Committed(Timestamp(3)));
    assert_eq!(row_of_piece(&mark()[0].key), Some(&row()[..]));
    for mut group in [group.copied(), group.restarted(), group] {
        assert_eq!(group.commit(unmarked_since(2), vec![]), Outcome::Changed);
        let others = [read(table(), 1), read(Span::key(&row()), 1)];
        let others = others.into_iter().chain([KeysShared.read(&row(), Timestamp(1))]);
        assert!(commits(&mut group, others.chain(unmarked_since(3)).collect(), vec![]));

        let reader = group.reader();
        let rows = reader.scan(&table(), Direction::Ascending, 9, reader.clock());
        assert_eq!(rows.map(|rows| rows.len()), Ok(1));
        let mut reads = [read(table(), 1), unmarked_since(2).remove(0)];
        assert_eq!(reader.renew(&mut reads), Ok(true));
        assert_eq!(reads.map(|read| read.since), [reader.clock(), Timestamp(2)]);
    }
}

#[test]
fn prepared_marks_hold_up_only_reads_of_the_mark() {
    let mut group = filled();
    assert!(matches!(prepare(&mut group, 6, vec![read(table(), 1)], vec![]), Outcome::Prepared(_)));
    for transaction in [7, 8, 9] {
        assert!(matches!(prepare(&mut group, transaction, vec![], mark()), Outcome::Prepared(_)));
    }
    resolve(&mut group, 6, None);
    for mut group in [group.copied(), group.restarted(), group] {
        let reader = group.reader();
        assert!(reader.scan(&table(), Direction::Ascending, 9, reader.clock()).is_ok());
        assert_eq!((reader.settled(&table()), reader.last_decided()), (Ok(Timestamp(2)), None));
        assert!(commits(&mut group, vec![read(table(), 1)], mark()));

        // The later timestamp arrives first.
        for (transaction, at) in [(7, Some(20)), (8, None), (9, Some(10))] {
            assert!(matches!(group.commit(unmarked_since(20), vec![]), Outcome::Held(_)));
            resolve(&mut group, transaction, at);
        }
        assert_eq!(group.commit(unmarked_since(19), vec![]), Outcome::Changed);
        assert!(commits(&mut group, unmarked_since(20), vec![]));
    }
}

#[test]
fn a_prepared_read_holds_up_its_mark() {
    let mut group = filled();
    prepare(&mut group, 7, unmarked_since(1), vec![]);
    assert!(matches!(group.commit(vec![], mark()), Outcome::Held(_)));
    assert!(commits(&mut group, vec![], vec![KeysShared.write(&row())]));
}

#[test]
fn a_mark_passes_a_reservation() {
    let mut group = filled();
    group.enter(&Command::Shard(ShardCommand::Reserve { transaction: 7, spans: vec![table()] }));
    assert!(commits(&mut group, vec![], mark()));
    assert!(!commits(&mut group, vec![], vec![write(&row(), Some(2))]));
}

#[test]
fn a_mark_moves_with_its_row() {
    let (mut old, mut new) = (filled(), Group::of_level(LOCK_MARKS_LEVEL));
    old.commit(vec![], mark());
    let (reader, id) = (old.reader(), 1);
    let (rows, _) = reader.copy(&table(), usize::MAX).unwrap();
    let (since, counts) = (reader.clock(), reader.counts(&table()).unwrap());
    let horizon = Timestamp(0);
    for command in [
        ShardCommand::Expect { span: table(), id },
        ShardCommand::Clear { span: table(), id },
        ShardCommand::Arrive { id, rows },
        ShardCommand::Own { span: table(), id, since, clock: since, horizon, counts },
    ] {
        assert_eq!(new.enter(&Command::Shard(command)), Outcome::Done);
    }
    assert_eq!(new.commit(unmarked_since(1), vec![]), Outcome::Changed);
    assert!(commits(&mut new, unmarked_since(2), vec![]));
}

#[test]
fn marks_are_collected_without_a_trace() {
    let records = |marks: usize| {
        let mut group = filled();
        (0..marks).for_each(|_| _ = group.commit(vec![], mark()));
        let horizon = group.reader().clock();
        (0..8).for_each(|_| _ = group.enter(&Command::MoveHorizon(horizon)));
        group.collect();
        group.records()
    };
    assert_eq!(records(3), records(0));
}

#[test]
fn a_late_mark_has_the_same_effect_whatever_a_member_has_collected() {
    let mut group = filled();
    prepare(&mut group, 7, vec![], mark());
    group.commit(vec![], mark());
    group.enter(&Command::MoveHorizon(Timestamp(3)));
    let mut collected = group.copied();
    collected.collect();
    for member in [&mut group, &mut collected] {
        resolve(member, 7, Some(2));
    }
    assert_eq!(group.chain_hash(), collected.chain_hash());
}
