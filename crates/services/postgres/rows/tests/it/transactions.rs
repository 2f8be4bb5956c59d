//! What a commit does, case by case.

use crate::support::{Group, key, read, write};
use bytes::Bytes;
use clocks::GroupId;
use sql_rows::limits::{ABANDONED_STORAGES, CHANGES_PER_PART, KEY_BYTES_MAX};
use sql_rows::{Command, Commit, Direction, Outcome, Parts, ReadError, RowCount, Span, Timestamp};

fn committed(at: u64) -> Outcome {
    Outcome::Committed(Timestamp(at))
}

#[test]
fn the_second_of_two_that_read_the_same_row_is_refused() {
    let mut group = Group::new();
    let row = key("t001");
    assert_eq!(group.commit(vec![], vec![write(&row, Some(1))]), committed(1));
    let both = [write(&row, Some(2)), write(&row, Some(3))];
    let outcomes = both.map(|write| group.commit(vec![read(Span::key(&row), 1)], vec![write]));
    assert_eq!(outcomes, [committed(2), Outcome::Changed]);
    assert_eq!(group.reader().get(&row, Timestamp(2)), Ok(Some(vec![2; 3].into())));
}

#[test]
fn a_new_row_in_a_span_that_was_read_is_a_conflict() {
    let mut group = Group::new();
    group.commit(vec![], vec![write(&key("t001"), Some(1))]);
    let whole_table = || vec![read(Span::prefix(b"t00"), 1)];
    assert_eq!(group.commit(whole_table(), vec![write(&key("t002"), Some(1))]), committed(2));
    assert_eq!(group.commit(whole_table(), vec![write(&key("t003"), Some(1))]), Outcome::Changed);
    // Deleting a row that does not exist changes nothing.
    let absent = vec![read(Span::key(&key("t009")), 1)];
    assert_eq!(group.commit(vec![], vec![write(&key("t009"), None)]), committed(3));
    assert_eq!(group.commit(absent, vec![]), committed(4));
}

/// All other transactions wait meanwhile. To compare each pair of these takes seconds.
#[test]
#[ignore = "slow"]
fn many_reads_are_checked_against_many_changes_in_a_moment() {
    const READS: u32 = 4_000;
    const CHANGES: u32 = 80_000;
    let mut group = Group::new();
    let row = |table: &str, number: u32| key(&format!("{table}{number:08}"));
    for first in (0..CHANGES).step_by(1_000) {
        let rows = (first..first + 1_000).map(|number| write(&row("other", number), Some(1)));
        group.commit(vec![], rows.collect());
    }
    let reads = || (0..READS).map(|number| read(Span::key(&row("table", number)), 0)).collect();
    let last = CHANGES / 1_000;
    assert_eq!(group.commit(reads(), vec![]), committed(u64::from(last) + 1));
    group.commit(vec![], vec![write(&row("table", READS - 1), Some(1))]);
    assert_eq!(group.commit(reads(), vec![]), Outcome::Changed);
}

/// After a restart, no change is known in memory.
#[test]
fn a_commit_whose_reads_are_old_is_checked_without_looking_at_all_changes() {
    let mut group = Group::new();
    let row = |table: &str, number: u32| key(&format!("{table}{number:08}"));
    group.commit(vec![], vec![write(&row("table", 7), Some(1))]);
    for first in (0..20_000).step_by(500) {
        let rows = (first..first + 500).map(|number| write(&row("other", number), Some(1)));
        group.commit(vec![], rows.collect());
    }
    let mut group = group.restarted();
    let narrow = || vec![read(Span::key(&row("table", 7)), 1), read(Span::prefix(b"tab"), 1)];
    let before = group.engine.passed();
    assert_eq!(group.commit(narrow(), vec![]), committed(42));
    let passed = group.engine.passed() - before;
    assert!(passed < 10, "{passed} records");
    // All rows together are long.
    let wide = |since| vec![read(Span { start: key("o"), end: key("u") }, since)];
    for (since, outcome) in [(41, committed(43)), (40, Outcome::Changed), (1, Outcome::Changed)] {
        assert_eq!(group.restarted().commit(wide(since), vec![]), outcome, "since {since}");
    }
    group.commit(vec![], vec![write(&row("table", 7), None)]);
    assert_eq!(group.restarted().commit(narrow(), vec![]), Outcome::Changed);
}

#[test]
fn the_horizon_ends_old_readers_and_frees_what_they_read() {
    let mut group = Group::new();
    let row = key("t001");
    for value in 1..=3 {
        group.commit(vec![], vec![write(&row, Some(value))]);
    }
    group.commit(vec![], vec![write(&row, None)]);
    let (before, reader) = (group.records(), group.reader());
    group.enter(&Command::MoveHorizon(Timestamp(3)));
    group.collect();
    assert_eq!(before - group.records(), 2 + 3, "two versions, and three lists of changes");
    assert_eq!(reader.get(&row, Timestamp(1)).map(|row| row.is_some()), Ok(true));
    assert_eq!(group.reader().get(&row, Timestamp(2)), Err(ReadError::TooOld));
    assert_eq!(group.reader().get(&row, Timestamp(3)).map(|row| row.is_some()), Ok(true));
    assert_eq!(group.commit(vec![read(Span::key(&row), 2)], vec![]), Outcome::TooOld);
    group.enter(&Command::MoveHorizon(Timestamp(99)));
    group.collect();
    assert_eq!(group.reader().clock(), Timestamp(4));
    assert_eq!(group.reader().get(&row, Timestamp(4)), Ok(None));
}

#[test]
fn a_large_transaction_appears_at_once_or_never() {
    let mut group = Group::new();
    let rows: Vec<Bytes> = (0..900).map(|row| key(&format!("t00{row:03}"))).collect();
    for (number, rows) in (0..).zip(rows.chunks(300)) {
        let writes = rows.iter().map(|row| write(row, Some(5))).collect();
        group.enter(&Command::Part { transaction: 77, number, writes });
    }
    assert_eq!(group.reader().count(u32::from_be_bytes(*b"t000")), Ok(RowCount::default()));
    let mut group = group.copied();
    let parts = |count| Some(Parts { transaction: 77, count });
    let commit = |count| Command::Commit(Commit { parts: parts(count), ..Commit::default() });
    assert_eq!(group.enter(&commit(3)), committed(4));
    assert_eq!(group.enter(&commit(3)), Outcome::TooOld, "its parts are used");
    let reader = group.reader();
    let all = Span::prefix(b"t00");
    let seen = |at| {
        let rows = reader.scan(&all, Direction::Ascending, usize::MAX, Timestamp(at));
        rows.expect("they are there").len()
    };
    assert_eq!((seen(3), seen(4)), (0, 900));
    assert_eq!(reader.count(u32::from_be_bytes(*b"t000")).expect("a count").rows, 100);

    let writes = vec![write(&rows[0], None)];
    group.enter(&Command::Part { transaction: 78, number: 0, writes });
    let before = group.records();
    group.enter(&Command::MoveHorizon(Timestamp(4)));
    group.collect();
    assert_eq!(before - group.records(), 4, "one list for each 256 rows; the part is younger");
    group.enter(&Command::MoveHorizon(Timestamp(5)));
    group.collect();
    assert_eq!(before - group.records(), 5, "a part whose transaction never committed");
}

#[test]
fn the_rows_of_an_abandoned_storage_go_when_nobody_can_read_them() {
    let mut group = Group::new();
    let rows = |storage: &str| (0..20).map(|row| key(&format!("{storage}{row:02}"))).collect();
    let (old, new): (Vec<Bytes>, Vec<Bytes>) = (rows("\0t\0\0"), rows("\0t\0\u{1}"));
    for value in 1..=2 {
        let both = old.iter().chain(&new);
        group.commit(vec![], both.map(|row| write(row, Some(value))).collect());
    }
    let abandoned = [&ABANDONED_STORAGES.to_be_bytes()[..], b"\0t\0\0"].concat();
    group.commit(vec![], vec![write(&abandoned.into(), Some(0))]);
    let rows = |group: &Group, at| {
        let span = Span::prefix(b"\0t");
        let rows = group.reader().scan(&span, Direction::Ascending, usize::MAX, Timestamp(at));
        rows.expect("they are there").len()
    };
    group.enter(&Command::MoveHorizon(Timestamp(2)));
    group.collect();
    assert_eq!(rows(&group, 2), 40);
    group.enter(&Command::MoveHorizon(Timestamp(3)));
    group.collect();
    assert_eq!(rows(&group, 3), 20);
    assert_eq!(rows(&group.restarted(), 3), 20);
}

/// Trap: a list of new rows is a single record to remove, and each of its rows is looked at. Other
/// commits wait meanwhile.
#[test]
fn few_rows_are_looked_at_in_one_step_of_the_collection() {
    let mut group = Group::new();
    let row = |number: u32| write(&Bytes::copy_from_slice(&number.to_be_bytes()), Some(1));
    group.commit(vec![], (1 << 20..(1 << 20) + 40 * CHANGES_PER_PART as u32).map(row).collect());
    group.enter(&Command::MoveHorizon(Timestamp(1)));
    let lists = group.collect_some(4 * CHANGES_PER_PART);
    assert!((1..=5).contains(&lists), "{lists} lists");
    group.collect();
    assert_eq!(group.collect_some(1), 0);
}

/// Trap: the engine stops the node if it is asked for a longer key.
#[test]
fn a_row_whose_key_is_too_long_for_the_engine_is_refused_and_not_found() {
    let mut group = Group::new();
    let [longest, longer] = [0, 1].map(|more| Bytes::from(vec![0; KEY_BYTES_MAX + more]));
    for value in 1..=2 {
        group.commit(vec![], vec![write(&longest, Some(value))]);
    }
    let in_engine = group.records_longest_key();
    assert!((2 * KEY_BYTES_MAX..usize::from(u16::MAX)).contains(&in_engine), "{in_engine}");
    assert_eq!(group.commit(vec![], vec![write(&longer, Some(1))]), Outcome::KeyTooLong);

    let reader = group.reader();
    let now = reader.clock();
    assert_eq!(reader.get(&longer, now), Ok(None));
    let whole = Span { start: Bytes::new(), end: vec![1; KEY_BYTES_MAX * 3].into() };
    assert_eq!(reader.scan(&whole, Direction::Ascending, 9, now).map(|rows| rows.len()), Ok(1));
    let behind = Span { start: longer, end: whole.end };
    assert_eq!(reader.scan(&behind, Direction::Descending, 9, now), Ok(vec![]));
}

/// Trap: such a transaction is sent again with all its parts. The old ones would stay until the
/// horizon has passed them.
#[test]
fn a_refused_transaction_leaves_no_parts_behind() {
    let prepare = |commit| Command::Prepare {
        transaction: 5,
        decided_in: GroupId(17),
        participants: vec![GroupId(16), GroupId(17)],
        commit,
    };
    let row = key("t0001");
    let stale = |transaction| Commit {
        reads: vec![read(Span::key(&row), 0)],
        parts: Some(Parts { transaction, count: 3 }),
        ..Commit::default()
    };
    // What a logged entry does never changes.
    for (level, left) in [(3, 3), (4, 0)] {
        let mut group = Group::of_level(level);
        group.commit(vec![], vec![write(&row, Some(1))]);
        for (transaction, command) in [(7, Command::Commit(stale(7))), (8, prepare(stale(8)))] {
            let before = group.records();
            for number in 0..3 {
                let writes = vec![write(&key("t0002"), Some(1))];
                group.enter(&Command::Part { transaction, number, writes });
            }
            assert_eq!(group.enter(&command), Outcome::Changed);
            assert_eq!(group.records() - before, left, "at level {level}");
        }
    }
}

#[test]
fn a_part_of_a_transaction_that_waits_for_another_one_keeps_its_writes() {
    let mut group = Group::new();
    let prepare = |transaction| Command::Prepare {
        transaction,
        decided_in: GroupId(17),
        participants: vec![GroupId(16), GroupId(17)],
        commit: Commit { parts: Some(Parts { transaction, count: 1 }), ..Commit::default() },
    };
    for transaction in [7, 8] {
        let writes = vec![write(&key("t0001"), Some(1))];
        group.enter(&Command::Part { transaction, number: 0, writes });
    }
    assert_eq!(group.enter(&prepare(7)), Outcome::Prepared(Timestamp(3)));
    assert!(matches!(group.enter(&prepare(8)), Outcome::Held(_)));
    group.enter(&Command::Resolve { transaction: 7, at: None });
    assert_eq!(group.enter(&prepare(8)), Outcome::Prepared(Timestamp(4)), "it asks again");
}
