//! Pieces go wherever their rows go, and no scan of rows meets them.

use crate::support::{Group, read, write};
use bytes::Bytes;
use clocks::GroupId;
use sql_rows::limits::PIECES_LEVEL;
use sql_rows::{
    Command, Commit, DeletedRuns, Direction, Intent, Outcome, RowCount, ShardCommand, Span,
    StageCommand, StageEntry, Staged, StagedKey, Timestamp, Write, piece_key,
};

const STORAGE: u32 = 20;
const ROWS: u8 = 12;

fn table() -> Span {
    Span::prefix(&STORAGE.to_be_bytes())
}

fn row(number: u8) -> Bytes {
    [&STORAGE.to_be_bytes()[..], &[number]].concat().into()
}

fn piece(number: u8) -> Bytes {
    piece_key(&row(number), &[number; 26])
}

/// Each row and its piece, in the order of their keys.
fn writes(value: Option<u8>) -> Vec<Write> {
    (0..ROWS)
        .flat_map(|number| [write(&row(number), value), write(&piece(number), value)])
        .collect()
}

fn filled() -> Group {
    let mut group = Group::of_level(PIECES_LEVEL);
    group.commit(vec![], writes(Some(1)));
    group
}

/// All rows and pieces have this value at the timestamp.
#[track_caller]
fn assert_shows(group: &Group, at: Timestamp, value: Option<u8>) {
    let (reader, value) = (group.reader(), write(&row(0), value).value);
    let numbers = || (0..ROWS).filter(|_| value.is_some());
    let rows: Vec<_> = numbers().map(|number| (row(number), value.clone().unwrap())).collect();
    assert_eq!(reader.scan(&table(), Direction::Ascending, usize::MAX, at), Ok(rows.clone()));
    let back = DeletedRuns::default().scan(&reader, &table(), Direction::Descending, 99, at);
    assert!(back.unwrap().into_rows().iter().eq(rows.iter().rev()));
    assert_eq!(reader.piece_keys(&table(), 99, at), Ok(numbers().map(piece).collect()));
    assert!((0..ROWS).all(|number| reader.get(&piece(number), at) == Ok(value.clone())));
}

fn count(writes: &[Write]) -> RowCount {
    let bytes = writes.iter().map(|write| write.key.len() + write.value.as_ref().unwrap().len());
    RowCount { rows: ROWS.into(), bytes: bytes.sum::<usize>() as u64 }
}

fn collect_all(group: &mut Group) {
    group.enter(&Command::MoveHorizon(group.reader().clock()));
    group.collect();
}

#[test]
fn pieces_have_versions_and_count_as_bytes_of_their_rows() {
    let mut group = filled();
    let reader = group.reader();
    assert_eq!(reader.count(STORAGE), Ok(count(&writes(Some(1)))));
    let rest = Span { start: Span::key(&row(0)).end, ..table() };
    assert_eq!(reader.row_sizes(&rest, 1), Ok(vec![(row(1), count(&writes(Some(1))[..2]).bytes)]));
    assert_eq!(reader.last_changes(99), Ok(vec![(0..ROWS).map(row).collect()]));
    group.commit(vec![], writes(None));
    let mut group = group.copied().restarted();
    assert_shows(&group, Timestamp(1), Some(1));
    assert_shows(&group, Timestamp(2), None);
    collect_all(&mut group);
    assert_eq!(group.records_longest_key(), Group::new().records_longest_key());
}

#[test]
fn a_dropped_table_loses_its_pieces() {
    let mut group = filled();
    let dropped = [sql_rows::limits::ABANDONED_STORAGES, STORAGE].map(u32::to_be_bytes).concat();
    group.commit(vec![], vec![write(&dropped.into(), Some(0))]);
    collect_all(&mut group);
    assert_shows(&group, group.reader().clock(), None);
}

/// Trap: a member that has restarted looks for changes in the engine, and the others in memory.
#[test]
fn members_agree_that_pieces_cause_no_conflict() {
    let mut group = filled();
    group.commit(vec![], vec![write(&row(3), None), write(&piece(3), None)]);
    let behind = Span { start: Span::key(&row(3)).end, ..table() };
    assert_eq!(group.reader().renew(&mut [read(behind.clone(), 1)]), Ok(true));
    for mut member in [group.restarted(), group] {
        assert_eq!(member.commit(vec![read(table(), 1)], vec![]), Outcome::Changed);
        assert_eq!(
            member.commit(vec![read(behind.clone(), 1)], vec![]),
            Outcome::Committed(Timestamp(3))
        );
    }
}

#[test]
fn staged_pieces_are_the_same_before_and_after_each_fold() {
    let mut group = filled();
    for (transaction, value) in [(1, Some(2)), (2, None)] {
        let staged = |Write { key, value }| StagedKey {
            key,
            since: None,
            intent: value.map_or(Intent::Delete, Intent::Put),
        };
        let keys = writes(value).into_iter().map(staged).collect();
        let entry =
            StageEntry { transaction, number: 0, began: 0, reserver: 0, ends_pledge: false, keys };
        group.enter(&Command::Stage(StageCommand::Add(entry)));
        let stage = Some(Staged { transaction, entries: 1 });
        group.enter(&Command::Commit(Commit { stage, ..Commit::default() }));
        let counted = value.map_or(RowCount::default(), |_| count(&writes(value)));
        for keys in [9, 9, 5, 1, 1] {
            assert_shows(&group, group.reader().clock(), value);
            assert_shows(&group, Timestamp(1), Some(1));
            assert_eq!(group.reader().count(STORAGE), Ok(counted));
            let fold = StageCommand::Fold { transaction, keys, bytes: 9999, keeps_versions: false };
            group.enter(&Command::Stage(fold));
            group = group.restarted();
        }
        assert_eq!(group.reader().stages(), Ok(Vec::new()));
    }
}

#[test]
fn pieces_move_with_their_rows_and_leave_no_copy() {
    let (mut old, mut new) = (filled(), Group::of_level(PIECES_LEVEL));
    old.commit(vec![], writes(Some(2)));
    let shard = |group: &mut Group, command| {
        assert_eq!(group.enter(&Command::Shard(command)), Outcome::Done);
    };
    // The first attempt is given up.
    for id in [1, 2] {
        shard(&mut new, ShardCommand::Expect { span: table(), id });
        shard(&mut new, ShardCommand::Clear { span: table(), id });
        assert_eq!(new.reader().last_row(&table()), Ok(None));
        let mut rest = table();
        while let Some(one) = old.reader().copy(&rest, 1).unwrap().0.pop() {
            rest.start = Span::key(&one.key).end;
            shard(&mut new, ShardCommand::Arrive { id, rows: vec![one] });
        }
        assert_eq!(new.reader().last_row(&table()), Ok(Some(piece(ROWS - 1))));
    }
    shard(&mut old, ShardCommand::Depart { span: table(), to: GroupId(17) });
    let (since, counts) = (old.reader().clock(), old.reader().counts(&table()).unwrap());
    let (span, clock, horizon) = (table(), since, Timestamp(0));
    shard(
        &mut new,
        ShardCommand::Own { span, id: 2, since, clock, horizon, counts: counts.clone() },
    );
    shard(&mut old, ShardCommand::Leave { span: table(), since, counts });
    assert_shows(&new, Timestamp(1), Some(1));
    assert_shows(&new, since, Some(2));
    assert_eq!(new.reader().count(STORAGE), Ok(count(&writes(Some(2)))));
    collect_all(&mut old);
    assert_eq!(old.reader().last_row(&table()), Ok(None));
    assert_eq!(old.reader().count(STORAGE), Ok(RowCount::default()));
}
