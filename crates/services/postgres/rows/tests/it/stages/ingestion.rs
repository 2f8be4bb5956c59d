//! Rows of new storages: ingested, and then published or deleted.

use super::{STORAGE, entry, fold, keys, put, row, rows_now, table};
use crate::support::{Group, read, write};
use bytes::Bytes;
use clocks::GroupId;
use mutants::{Assertions, Bug, ShrunkThresholds, Threshold, plant};
use sql_rows::limits::{INGESTED_ROWS, INGESTION_LEVEL, KEY_BYTES_MAX};
use sql_rows::{
    Command, Commit, DeletedRuns, Direction, IngestEntry, Outcome, ReadError, Refounding,
    ShardCommand, SortedRowsBuilder, Span, StageCommand, Staged, Timestamp, piece_key,
};
use std::ops::Range;
use store::Proposable;

/// As in an index, most values repeat the end of their keys.
fn value_of(key: &Bytes) -> Bytes {
    if key.ends_with(&[2]) { Bytes::from_static(b"new") } else { key.slice(key.len() - 4..) }
}

fn ingest_keys(transaction: u128, number: u32, keys: impl IntoIterator<Item = Bytes>) -> Command {
    let mut rows = SortedRowsBuilder::default();
    keys.into_iter().for_each(|key| rows.push(&key, &value_of(&key)));
    let (since, rows) = (Timestamp(1), rows.finish().expect("they ascend"));
    Command::Stage(StageCommand::Ingest(IngestEntry { transaction, number, began: 0, since, rows }))
}

/// Each row has a piece.
fn ingest(transaction: u128, number: u32, rows: Range<u32>) -> Command {
    ingest_keys(transaction, number, rows.flat_map(|it| [row(it), piece_key(&row(it), &[1; 26])]))
}

fn commit(transaction: u128, entries: u32) -> Commit {
    Commit { stage: Some(Staged { transaction, entries }), ..Commit::default() }
}

fn publish(group: &mut Group, transaction: u128, entries: u32) -> Timestamp {
    match group.enter(&Command::Commit(commit(transaction, entries))) {
        Outcome::Committed(at) => at,
        other => panic!("nothing hinders it: {other:?}"),
    }
}

fn discard(transaction: u128) -> Command {
    Command::Stage(StageCommand::Discard { transaction, renewed: None })
}

fn in_storage(storage: u32) -> Bytes {
    [storage.to_be_bytes(), [0; 4]].concat().into()
}

/// A group with a row before the new storage, and one behind it.
fn group() -> Group {
    let mut group = Group::of_level(INGESTION_LEVEL);
    let neighbours = [STORAGE - 1, STORAGE + 1].map(|storage| write(&in_storage(storage), Some(1)));
    group.commit(Vec::new(), neighbours.into());
    group
}

/// The rows of the new storage, as each way to read finds them.
fn found(group: &Group) -> [usize; 6] {
    let (reader, all) = (group.reader(), Span { start: row(0).slice(..3), end: in_storage(99) });
    let at = reader.clock();
    let scan = |direction| DeletedRuns::default().scan(&reader, &all, direction, 99, at).unwrap();
    let rows = reader.scan(&table(), Direction::Ascending, 99, at).unwrap();
    let lent = scan(Direction::Ascending).into_rows();
    assert!(rows.iter().all(|row| row.1 == value_of(&row.0) && lent.contains(row)));
    let is_found = |key: &Bytes| reader.get(key, at).unwrap() == Some(value_of(key));
    [
        lent.len() - 2,
        scan(Direction::Descending).len() - 2,
        rows.len(),
        reader.piece_keys(&table(), 99, at).unwrap().len(),
        (0..99).map(row).filter(is_found).count(),
        reader.count(STORAGE).unwrap().rows as usize,
    ]
}

#[test]
fn a_row_is_written_once_and_nothing_is_read_or_left_to_fold() {
    let (mut group, size) = (group(), INGESTED_ROWS as u32);
    let looks = |group: &Group| group.engine.gets() + group.engine.passed();
    let (records, looked) = (group.records(), looks(&group));
    for number in 0..3 {
        let entry = ingest_keys(7, number, (number * size..(number + 1) * size).map(row));
        assert_eq!((entry.needs().feature_level, entry.needs().takes_space), (8, true));
        assert_eq!(group.enter(&entry), Outcome::Done);
    }
    publish(&mut group, 7, 3);
    assert!(looks(&group) - looked < 10, "{}", looks(&group) - looked);
    // Their count, and the list that names the storage.
    assert_eq!(group.records() - records, 3 * INGESTED_ROWS + 2);
    assert_eq!(group.reader().stages(), Ok(Vec::new()));
    assert_eq!(rows_now(&group), 3 * INGESTED_ROWS);
}

/// One ingestion is discarded, and the next one is published beside a staged row. Each command
/// comes with the rows that readers find after it.
fn story() -> Vec<(Command, usize)> {
    let staged =
        sql_rows::StagedKey { key: in_storage(STORAGE + 1), since: None, intent: put("staged") };
    let mut story = vec![(ingest(1, 0, 0..3), 0), (ingest(1, 1, 3..6), 0), (discard(1), 0)];
    story.extend(std::iter::repeat_n((fold(1, 5), 0), 3));
    story.extend([
        (ingest(2, 0, 2..4), 0),
        (ingest(2, 0, 2..4), 0),
        (ingest(2, 1, 7..9), 0),
        (entry(2, 2, vec![staged]), 0),
        (Command::Commit(commit(2, 3)), 4),
        (fold(2, 5), 4),
        (Command::MoveHorizon(Timestamp(99)), 4),
    ]);
    story
}

/// Returns the first step after which readers find other rows than they should.
fn first_wrong_step() -> Option<usize> {
    let mut group = group();
    story().iter().position(|(command, rows)| {
        group.enter(command);
        found(&group) != [*rows; 6]
    })
}

#[test]
fn readers_find_the_rows_from_their_commit_on() {
    assert_eq!(first_wrong_step(), None);
    for (bug, step) in [(Bug::UnpublishedRowsRead, 0), (Bug::IngestedRowsKept, 3)] {
        let _planted = plant(Some(bug), Assertions::On);
        assert_eq!(first_wrong_step(), Some(step), "{bug:?}");
    }
}

#[test]
fn a_member_that_restarts_or_gets_a_snapshot_at_any_step_reaches_the_same_state() {
    let (mut group, mut others) = (group(), Vec::<Group>::new());
    for (command, rows) in story() {
        others.extend([group.restarted(), group.copied()]);
        let outcome = group.enter(&command);
        assert!(matches!(outcome, Outcome::Done | Outcome::Committed(_)), "{outcome:?}");
        for other in &mut others {
            assert_eq!((other.enter(&command), other.chain_hash()), (outcome, group.chain_hash()));
            other.collect();
            assert_eq!(found(other), [rows; 6]);
        }
    }
    assert_eq!(group.reader().stages(), Ok(Vec::new()));
}

#[test]
fn a_discarded_ingestion_leaves_no_record() {
    let mut group = group();
    let records = group.records();
    let keys = (0..9).map(row).chain([in_storage(STORAGE + 2)]);
    assert_eq!(group.enter(&ingest_keys(1, 0, keys)), Outcome::Done);
    group.enter(&discard(1));
    assert!(!fold(1, 4).needs().takes_space);
    // The head goes with the last rows.
    for left in [6 + 1, 2 + 1, 0] {
        group.enter(&fold(1, 4));
        assert_eq!(group.records() - records, left);
    }
}

#[test]
fn writers_and_moves_wait_until_a_claim_has_ended() {
    let writer = Commit { writes: vec![write(&row(50), Some(1))], ..Commit::default() };
    let waiters = [
        Command::Commit(writer),
        entry(2, 0, keys(50..51, &put("staged"))),
        ingest(2, 0, 50..51),
        Command::Shard(ShardCommand::Depart { span: Span::key(&row(50)), to: GroupId(17) }),
    ];
    for waiter in waiters {
        let mut group = group();
        for step in [ingest(1, 0, 0..3), discard(1), fold(1, 5)] {
            group.enter(&step);
            assert!(matches!(group.enter(&waiter), Outcome::Staged(_)), "{waiter:?}");
        }
        group.enter(&fold(1, 5));
        assert!(matches!(group.enter(&waiter), Outcome::Done | Outcome::Committed(_)));
    }
}

#[test]
fn a_storage_that_may_be_in_use_is_not_claimed() {
    let writer = |value| Commit { writes: vec![write(&row(50), value)], ..Commit::default() };
    let (decided_in, participants) = (GroupId(16), vec![GroupId(16)]);
    let histories = [
        vec![Command::Commit(writer(Some(1)))],
        vec![Command::Commit(writer(Some(1))), Command::Commit(writer(None))],
        vec![entry(2, 0, keys(50..51, &put("staged")))],
        vec![Command::Prepare {
            transaction: 2,
            decided_in,
            participants,
            commit: writer(Some(1)),
        }],
        vec![Command::Advance(Timestamp(5)), Command::MoveHorizon(Timestamp(2))],
        // A late copy of an entry whose stage has ended.
        vec![ingest(1, 0, 0..3), Command::Commit(commit(1, 1))],
    ];
    for history in histories {
        let mut group = group();
        history.iter().for_each(|command| _ = group.enter(command));
        assert_eq!(group.enter(&ingest(1, 0, 0..3)), Outcome::Changed, "{history:?}");
    }
}

#[test]
fn entries_that_do_not_fit_their_stage_change_nothing() {
    let mut group = group();
    let depart = ShardCommand::Depart { span: Span::key(&row(20)), to: GroupId(17) };
    group.enter(&Command::Shard(depart));
    group.enter(&ingest(1, 0, 5..8));
    let (records, long) = (group.records(), [&row(9)[..], &[0; KEY_BYTES_MAX]].concat().into());
    assert_eq!(group.enter(&ingest(1, 2, 8..9)), Outcome::Aborted);
    assert_eq!(group.enter(&ingest(1, 1, 7..9)), Outcome::Aborted);
    assert_eq!(group.enter(&entry(1, 1, keys(8..9, &put("staged")))), Outcome::Aborted);
    assert_eq!(group.enter(&ingest_keys(1, 1, [long])), Outcome::KeyTooLong);
    assert_eq!(group.enter(&ingest(1, 1, 19..22)), Outcome::Elsewhere);
    assert_eq!(group.enter(&Command::Commit(commit(1, 2))), Outcome::Aborted);
    assert_eq!(group.records(), records);
    assert_eq!(group.enter(&ingest_keys(1, 1, [row(19), row(21)])), Outcome::Done);
}

/// Trap: a member checks reads in memory, against rows or against lists of changes, as it happens.
#[test]
fn no_member_finds_a_conflict_with_ingested_rows() {
    for checked_bytes in [1, 1_000] {
        let _tiny = ShrunkThresholds::new(&[(Threshold::CheckedBytes, checked_bytes)].into());
        let mut group = group();
        group.enter(&ingest(1, 0, 0..3));
        let reads = vec![read(table(), 1)];
        for mut group in [group.restarted(), group] {
            let own = Command::Commit(Commit { reads: reads.clone(), ..commit(1, 1) });
            assert!(matches!(group.enter(&own), Outcome::Committed(_)));
            group.commit(Vec::new(), vec![write(&row(1), None)]);
            assert_eq!(group.restarted().commit(reads.clone(), Vec::new()), Outcome::Changed);
        }
    }
}

#[test]
fn readers_wait_for_the_decision_on_a_prepared_ingestion() {
    for (at, rows) in [(Some(Timestamp(9)), 3), (None, 0)] {
        let (mut group, decided_in) = (group(), GroupId(17));
        group.enter(&ingest(1, 0, 0..3));
        let (participants, commit) = (vec![GroupId(16), decided_in], commit(1, 1));
        group.enter(&Command::Prepare { transaction: 5, decided_in, participants, commit });
        let reader = group.reader();
        assert!(matches!(reader.get(&row(1), reader.clock()), Err(ReadError::Held(_))));
        let scanned = reader.scan(&table(), Direction::Ascending, 9, reader.clock());
        assert!(matches!(scanned, Err(ReadError::Held(_))));
        assert!(matches!(group.enter(&discard(1)), Outcome::Held(_)));
        group.enter(&Command::Resolve { transaction: 5, at });
        assert_eq!(found(&group.restarted()), [rows; 6]);
    }
}

#[test]
fn a_restore_keeps_only_what_was_published_by_then() {
    // Published before that moment, after it, and never.
    for (is_published, lost, rows) in [(true, 0, 3), (true, 1, 0), (false, 0, 0)] {
        let mut group = group();
        let records = group.records();
        group.enter(&ingest(1, 0, 0..3));
        let mut until = None;
        if is_published {
            until = Some(Timestamp(publish(&mut group, 1, 1).0 - lost));
            group.commit(Vec::new(), vec![write(&row(0), None), write(&row(5), Some(1))]);
        }
        group.refound(Refounding { until, places: Vec::new() });
        assert_eq!(found(&group), [rows; 6]);
        group.enter(&fold(1, 99));
        assert_eq!(group.records() == records, rows == 0);
    }
}

#[test]
fn an_ingested_row_is_replaced_and_collected_as_any_other() {
    let mut group = group();
    group.enter(&ingest(1, 0, 0..4));
    let at = publish(&mut group, 1, 1);
    group.commit(Vec::new(), vec![write(&row(0), None), write(&row(1), Some(1))]);
    super::load(&mut group, 2, 2..4, &sql_rows::Intent::Delete);
    super::fold_all(&mut group);
    let before = group.reader().scan(&table(), Direction::Ascending, 9, at).unwrap();
    assert_eq!(before, Vec::from_iter((0..4).map(row).map(|key| (key.clone(), value_of(&key)))));
    group.enter(&Command::MoveHorizon(group.reader().clock()));
    group.collect();
    assert_eq!(rows_now(&group.copied()), 1);
}

#[test]
fn a_move_learns_of_the_published_rows_in_its_span() {
    let mut group = group();
    group.enter(&ingest(1, 0, 0..4));
    let (at, span) = (publish(&mut group, 1, 1), Span { start: row(1), end: row(3) });
    let changed = |after| group.reader().changed(&span, Timestamp(after)).unwrap().len();
    assert_eq!([changed(at.0 - 1), changed(at.0)], [4, 0]);
    let _planted = plant(Some(Bug::PublicationMissed), Assertions::On);
    assert_eq!(changed(at.0 - 1), 0);
}

/// Trap: scans learn of writes from the lists of changes, which name no ingested row.
#[test]
fn a_run_of_deleted_rows_does_not_hide_what_is_ingested_later() {
    let (mut group, runs) = (group(), DeletedRuns::default());
    let scan = |group: &Group| {
        let reader = group.reader();
        runs.scan(&reader, &table(), Direction::Ascending, 999, reader.clock()).unwrap().len()
    };
    for value in [Some(1), None] {
        group.commit(Vec::new(), (0..500).map(|number| write(&row(number), value)).collect());
    }
    let since = group.reader().clock();
    group.enter(&Command::MoveHorizon(since));
    assert_eq!(scan(&group), 0);
    let Command::Stage(StageCommand::Ingest(entry)) = ingest(1, 0, 400..410) else { panic!() };
    let entry = Command::Stage(StageCommand::Ingest(IngestEntry { since, ..entry }));
    assert_eq!(group.enter(&entry), Outcome::Done);
    publish(&mut group, 1, 1);
    assert_eq!(scan(&group), 10);
    group.collect();
    assert_eq!(rows_now(&group), 10);
}
