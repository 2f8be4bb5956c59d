//! Large transactions: staged, committed with one entry, and folded.

mod ingestion;
mod random_stages;

use crate::support::{Group, read, write};
use bytes::Bytes;
use clocks::GroupId;
use sql_rows::limits::{STAGED_BYTES, STAGED_KEYS, STAGES_LEVEL, STAGES_MAX};
use sql_rows::{
    Command, Commit, DeletedRuns, Direction, FeedPosition, Intent, Outcome, Refounding,
    ShardCommand, Span, StageCommand, StageEntry, Staged, StagedKey, Timestamp,
};
use std::ops::Range;
use store::Proposable;

const STORAGE: u32 = 20;

fn row(number: u32) -> Bytes {
    [STORAGE.to_be_bytes(), number.to_be_bytes()].concat().into()
}

fn table() -> Span {
    Span::prefix(&STORAGE.to_be_bytes())
}

fn entry(transaction: u128, number: u32, keys: Vec<StagedKey>) -> Command {
    Command::Stage(StageCommand::Add(StageEntry {
        transaction,
        number,
        began: 0,
        reserver: 0,
        ends_pledge: false,
        keys,
    }))
}

fn fold(transaction: u128, keys: usize) -> Command {
    let (keys, bytes) = (keys as u32, STAGED_BYTES as u32);
    Command::Stage(StageCommand::Fold { transaction, keys, bytes, keeps_versions: false })
}

fn keys(rows: Range<u32>, intent: &Intent) -> Vec<StagedKey> {
    rows.map(|number| StagedKey { key: row(number), since: None, intent: intent.clone() }).collect()
}

fn put(text: &'static str) -> Intent {
    Intent::Put(Bytes::from_static(text.as_bytes()))
}

/// Stages the rows in one entry, and commits them.
fn load(group: &mut Group, transaction: u128, rows: Range<u32>, intent: &Intent) -> Timestamp {
    assert_eq!(group.enter(&entry(transaction, 0, keys(rows, intent))), Outcome::Done);
    let stage = Some(Staged { transaction, entries: 1 });
    match group.enter(&Command::Commit(Commit { stage, ..Commit::default() })) {
        Outcome::Committed(at) => at,
        other => panic!("nothing hinders it: {other:?}"),
    }
}

fn fold_all(group: &mut Group) {
    while let Some(stage) = group.reader().stages().unwrap().pop() {
        group.enter(&fold(stage.transaction, STAGED_KEYS));
    }
}

fn rows_now(group: &Group) -> usize {
    let reader = group.reader();
    let rows = reader.scan(&table(), Direction::Ascending, usize::MAX, reader.clock()).unwrap();
    assert_eq!(reader.count(STORAGE).unwrap().rows, rows.len() as u64);
    rows.len()
}

#[test]
fn no_entry_costs_more_because_its_transaction_is_large() {
    let mut group = Group::of_level(STAGES_LEVEL);
    let mut enter = |command: &Command| {
        let looks = |group: &Group| group.engine.gets() + group.engine.passed();
        let (records, before) = (group.records(), looks(&group));
        let outcome = group.enter(command);
        (outcome, group.records().abs_diff(records), looks(&group) - before)
    };
    let (entries, size) = (12, STAGED_KEYS as u32);
    for number in 0..entries {
        let keys = keys(number * size..(number + 1) * size, &put("a row"));
        let (outcome, records, looks) = enter(&entry(7, number, keys));
        assert!(outcome == Outcome::Done && records < 10 && looks < 10, "{records} {looks}");
    }
    let stage = Some(Staged { transaction: 7, entries });
    let (outcome, records, looks) = enter(&Command::Commit(Commit { stage, ..Commit::default() }));
    assert!(matches!(outcome, Outcome::Committed(_)) && records < 3 && looks < 10, "{looks}");
    for _ in 0..entries {
        let (_, records, looks) = enter(&fold(7, STAGED_KEYS));
        assert!(records < STAGED_KEYS + 20 && looks < 40, "{records} {looks}");
    }
    assert_eq!(group.reader().stages(), Ok(Vec::new()));
    assert_eq!(rows_now(&group), (entries * size) as usize);
}

#[test]
fn a_fold_ends_once_the_rows_that_it_replaces_are_long() {
    let mut group = Group::of_level(STAGES_LEVEL);
    load(&mut group, 1, 0..6, &Intent::Put(vec![0; STAGED_BYTES / 2].into()));
    fold_all(&mut group);
    load(&mut group, 2, 0..6, &Intent::Delete);
    let before = group.engine.bytes_read();
    group.enter(&fold(2, STAGED_KEYS));
    assert!(group.engine.bytes_read() - before < 2 * STAGED_BYTES);
    assert_eq!((rows_now(&group), group.reader().stages().unwrap().len()), (0, 1));
}

/// Trap: scans learn of writes from the lists of changes, which folding writes late.
#[test]
fn a_run_of_deleted_rows_does_not_hide_what_is_folded_later() {
    let (mut group, runs) = (Group::of_level(STAGES_LEVEL), DeletedRuns::default());
    let scan = |group: &Group, span: Span| {
        let reader = group.reader();
        runs.scan(&reader, &span, Direction::Ascending, usize::MAX, reader.clock()).unwrap().len()
    };
    load(&mut group, 1, 0..500, &put("old"));
    load(&mut group, 2, 0..500, &Intent::Delete);
    fold_all(&mut group);
    assert_eq!(scan(&group, table()), 0);
    load(&mut group, 3, 400..410, &put("new"));
    assert_eq!(scan(&group, Span { start: row(0), end: row(100) }), 0);
    assert_eq!(scan(&group, table()), 10);
    fold_all(&mut group);
    assert_eq!(scan(&group, table()), 10);
}

#[test]
fn a_deletion_stays_as_long_as_it_hides_a_staged_row() {
    let mut group = Group::of_level(STAGES_LEVEL);
    load(&mut group, 1, 0..3, &put("new"));
    group.commit(Vec::new(), vec![write(&row(1), None)]);
    group.enter(&Command::MoveHorizon(group.reader().clock()));
    group.collect();
    assert_eq!(rows_now(&group), 2);
    fold_all(&mut group);
    group.collect();
    assert_eq!(rows_now(&group), 2);
}

#[test]
fn a_fold_behind_the_horizon_copies_no_replaced_rows() {
    let growth = |is_behind: bool| {
        let mut group = Group::of_level(STAGES_LEVEL);
        load(&mut group, 1, 0..500, &put("old"));
        fold_all(&mut group);
        let at = load(&mut group, 2, 0..500, &Intent::Delete);
        group.enter(&Command::MoveHorizon(Timestamp(at.0 - u64::from(!is_behind))));
        let before = group.records();
        fold_all(&mut group);
        assert_eq!(rows_now(&group), 0);
        group.records().saturating_sub(before)
    };
    assert!(growth(false) > 490 && growth(true) < 10, "{} {}", growth(false), growth(true));
}

#[test]
fn rows_with_a_stage_do_not_depart() {
    let mut group = Group::of_level(STAGES_LEVEL);
    let depart = |span| Command::Shard(ShardCommand::Depart { span, to: GroupId(17) });
    load(&mut group, 1, 5..9, &put("new"));
    assert!(matches!(group.enter(&depart(table())), Outcome::Staged(_)));
    assert_eq!(group.enter(&depart(Span { start: row(0), end: row(5) })), Outcome::Done);
    assert_eq!(group.enter(&entry(2, 0, keys(4..5, &put("late")))), Outcome::Elsewhere);
    fold_all(&mut group);
    assert_eq!(group.enter(&depart(Span { start: row(5), end: row(9) })), Outcome::Done);
}

#[test]
fn a_new_cluster_keeps_only_the_stages_that_all_groups_have_committed() {
    let mut group = Group::of_level(STAGES_LEVEL);
    let until = load(&mut group, 1, 0..10, &put("stays"));
    load(&mut group, 2, 5..30, &put("goes"));
    group.enter(&entry(3, 0, keys(40..50, &put("open"))));
    group.enter(&fold(2, 12));
    group.refound(Refounding { until: Some(until), places: Vec::new() });
    assert_eq!(rows_now(&group), 10);
    fold_all(&mut group);
    assert_eq!(rows_now(&group), 10);
    assert_eq!(group.reader().get(&row(7), until), Ok(Some(Bytes::from_static(b"stays"))));
}

#[test]
fn a_feed_waits_for_the_fold_and_goes_on_inside_a_large_commit() {
    let mut group = Group::of_level(STAGES_LEVEL);
    load(&mut group, 1, 0..1000, &put("an effect"));
    group.commit(Vec::new(), vec![write(&row(5000), Some(1))]);
    group.enter(&fold(1, 600));
    let mut feed = group.reader().feed(STORAGE, &FeedPosition::default(), 2000).unwrap();
    assert_eq!(feed.rows, []);
    fold_all(&mut group);
    let mut all = Vec::new();
    while all.len() < 1001 {
        feed = group.reader().feed(STORAGE, &feed.next, 2000).unwrap();
        assert!((1..50).contains(&feed.rows.len()), "{}", feed.rows.len());
        all.extend(feed.rows.iter().map(|(position, _)| position.key.clone()));
    }
    assert!(all.into_iter().eq((0..1000).chain([5000]).map(row)));
}

#[test]
fn a_group_has_room_for_some_stages() {
    let mut group = Group::of_level(STAGES_LEVEL);
    let open = |number: u32| entry(number.into(), 0, keys(number..number + 1, &put("new")));
    (0..STAGES_MAX as u32).for_each(|number| assert_eq!(group.enter(&open(number)), Outcome::Done));
    assert_eq!(group.enter(&open(99)), Outcome::Crowded);
    group.enter(&Command::Stage(StageCommand::Discard { transaction: 3, renewed: None }));
    group.enter(&fold(3, STAGED_KEYS));
    assert_eq!(group.enter(&open(99)), Outcome::Done);
}

#[test]
fn a_reader_moves_reads_up_that_nothing_has_changed() {
    let mut group = Group::of_level(STAGES_LEVEL);
    let at = load(&mut group, 1, 10..20, &put("new"));
    for _ in 0..2 {
        let mut reads = [read(Span { start: row(0), end: row(10) }, 0)];
        assert_eq!(group.reader().renew(&mut reads), Ok(true));
        assert_eq!(reads[0].since, at);
        assert_eq!(group.reader().renew(&mut [read(table(), at.0 - 1)]), Ok(false));
        fold_all(&mut group);
    }
}

#[test]
fn only_new_rows_and_kept_versions_need_room_on_the_disk() {
    let takes_space = |intent| entry(1, 0, keys(0..3, &intent)).needs().takes_space;
    assert_eq!([put("new"), Intent::Delete, Intent::Read].map(takes_space), [true, false, false]);
    assert!(!fold(1, 1).needs().takes_space);
    let early = StageCommand::Fold { transaction: 1, keys: 1, bytes: 1, keeps_versions: true };
    assert!(Command::Stage(early).needs().takes_space);
    assert_eq!(fold(1, 1).needs().feature_level, STAGES_LEVEL);
}

/// Trap: after the commit of a stage, all older reads are checked against the engine.
#[test]
fn a_key_that_is_too_long_for_the_engine_can_be_read_beside_a_stage() {
    let mut group = Group::of_level(STAGES_LEVEL);
    let at = load(&mut group, 1, 0..9, &put("new"));
    let long = Bytes::from([&row(3)[..], &[7; 70_000]].concat());
    assert_eq!(group.reader().get(&long, at), Ok(None));
    let outcome = group.commit(vec![read(Span::key(&long), 0)], vec![write(&row(20), Some(1))]);
    assert!(matches!(outcome, Outcome::Committed(_)), "{outcome:?}");
}

/// A stage's bounds keep only the beginning of a key.
#[test]
fn keys_that_differ_only_after_a_long_prefix_are_held_and_read() {
    let mut group = Group::of_level(STAGES_LEVEL);
    let long = |last: u8| Bytes::from([&row(1)[..], &[u8::MAX; 100], &[last]].concat());
    for (number, last) in [(0, 2), (1, 4)] {
        let key = StagedKey { key: long(last), since: None, intent: put("new") };
        assert_eq!(group.enter(&entry(1, number, vec![key])), Outcome::Done);
    }
    let mut is_held = |last| {
        matches!(group.commit(Vec::new(), vec![write(&long(last), None)]), Outcome::Staged(_))
    };
    assert_eq!([1, 2, 3, 4, 5].map(&mut is_held), [false, true, false, true, false]);
    let stage = Some(Staged { transaction: 1, entries: 2 });
    group.enter(&Command::Commit(Commit { stage, ..Commit::default() }));
    let reader = group.reader();
    let is_there = |last| reader.get(&long(last), reader.clock()).unwrap().is_some();
    assert_eq!([1, 2, 3, 4, 5].map(is_there), [false, true, false, true, false]);
    assert_eq!(rows_now(&group), 2);
}
