//! What the removal of old records costs. Other commands wait during each of its steps.

use crate::support::{Group, key, write};
use clocks::GroupId;
use sql_rows::limits::ABANDONED_STORAGES;
use sql_rows::{Command, ShardCommand, Span, Timestamp};

const ROWS: usize = 2_000;

fn write_rows(group: &mut Group, value: Option<u8>) {
    let rows = (0..ROWS).map(|row| write(&key(&format!("t000{row:04}")), value));
    group.commit(vec![], rows.collect());
}

/// Has the horizon pass everything. Returns how many records the removal has then passed for each
/// of the rows, and how many it has removed.
fn passed_per_row(group: &mut Group) -> [usize; 2] {
    group.enter(&Command::MoveHorizon(Timestamp(u64::MAX)));
    let (passed, records) = (group.engine.passed(), group.records());
    group.collect();
    [group.engine.passed() - passed, records - group.records()].map(|count| count / ROWS)
}

/// Has the horizon pass everything. Returns how many rows the removal has then asked for, about.
fn gets_per_row(group: &mut Group) -> usize {
    group.enter(&Command::MoveHorizon(Timestamp(u64::MAX)));
    let gets = group.engine.gets();
    group.collect();
    (group.engine.gets() - gets) / ROWS
}

#[test]
fn only_deleted_rows_are_read_again() {
    let mut group = Group::new();
    write_rows(&mut group, Some(1));
    write_rows(&mut group, Some(2));
    assert_eq!(gets_per_row(&mut group), 0);
    write_rows(&mut group, None);
    assert_eq!(gets_per_row(&mut group), 1);
    assert!(group.records() <= Group::new().records() + 1, "at most their count is left");
}

#[test]
fn lists_without_marks_are_collected_after_an_upgrade() {
    let mut group = Group::of_level(4);
    write_rows(&mut group, Some(1));
    write_rows(&mut group, None);
    group.raise_to(5);
    let rows = (0..ROWS / 2).map(|row| write(&key(&format!("t000{row:04}")), Some(2)));
    group.commit(vec![], rows.collect());
    for mut member in [group.restarted(), group.copied(), group] {
        let records = member.records();
        assert_eq!(gets_per_row(&mut member), 2, "each row of the two old lists");
        let removed = 2 * (records - member.records()) / ROWS;
        assert_eq!(removed, 4, "the first versions and the deletions");
        let (reader, all) = (member.reader(), Span::prefix(b"t000"));
        let left = reader.scan(&all, sql_rows::Direction::Ascending, ROWS, reader.clock());
        assert_eq!(left.map(|rows| rows.len()), Ok(ROWS / 2));
    }
}

#[test]
fn the_rows_of_a_dropped_table_are_passed_once() {
    let mut group = Group::new();
    write_rows(&mut group, Some(1));
    write_rows(&mut group, Some(2));
    let storages = [*b"t000", *b"t001"].map(|storage| {
        let storage = [ABANDONED_STORAGES.to_be_bytes(), storage].concat();
        write(&storage.into(), Some(0))
    });
    group.commit(vec![], storages.to_vec());
    let [passed, removed] = passed_per_row(&mut group);
    assert_eq!(removed, 2);
    assert!(passed < 10, "{passed} for each row");
}

#[test]
fn the_rows_of_an_old_copy_are_passed_once() {
    let mut group = Group::new();
    write_rows(&mut group, Some(1));
    let shard = |command| Command::Shard(command);
    group.enter(&shard(ShardCommand::Join(GroupId(17))));
    let spans = ["t0000", "t0001"].map(|rows| Span::prefix(rows.as_bytes()));
    for span in &spans {
        group.enter(&shard(ShardCommand::Depart { span: span.clone(), to: GroupId(17) }));
    }
    let shards = group.reader().shards().expect("memory does not fail");
    for span in spans {
        let since = shards.departure(&span, GroupId(17)).expect("they have left");
        group.enter(&shard(ShardCommand::Leave { span, since, counts: vec![] }));
    }
    let [passed, removed] = passed_per_row(&mut group);
    assert_eq!(removed, 1);
    assert!(passed < 10, "{passed} for each row");

    group.enter(&Command::Advance(Timestamp(50)));
    assert_eq!(passed_per_row(&mut group), [0, 0], "they are gone");
}

#[test]
fn old_lists_of_changes_and_decisions_are_passed_once() {
    let mut group = Group::new();
    for transaction in 0..ROWS as u128 {
        group.commit(vec![], vec![write(&key("t0001"), Some(1))]);
        group.enter(&Command::Decide { transaction, start: Timestamp(0), at: None });
    }
    group.commit(vec![], vec![]);
    let [passed, removed] = passed_per_row(&mut group);
    assert_eq!(removed, 2, "a decision and a list, and most of the versions");
    assert!(passed < 10, "{passed} for each transaction");
}

#[test]
fn parts_that_are_left_behind_are_not_read_again_and_again() {
    const BYTES: usize = 1_000;
    let mut group = Group::new();
    for (transaction, number) in (0..9).flat_map(|one| (0..20).map(move |number| (one, number))) {
        let value = Some(vec![0; BYTES].into());
        let writes = vec![sql_rows::Write { key: key("t0001"), value }];
        group.enter(&Command::Part { transaction, number, writes });
    }
    let before = group.engine.bytes_read();
    group.enter(&Command::MoveHorizon(Timestamp(1)));
    group.collect();
    let young = (group.engine.bytes_read() - before) / BYTES;
    assert!(young <= 2 * 9, "{young} parts were read, although they may still be used");
    group.enter(&Command::MoveHorizon(Timestamp(u64::MAX)));
    group.collect();
    let old = (group.engine.bytes_read() - before) / BYTES - young;
    assert!(old <= 2 * 9 * 20, "{old} parts were read to remove them");
    assert_eq!(group.records(), Group::new().records());
}

/// Trap: the last transactions of a group are looked for until there are enough, and an idle group
/// has only few.
#[test]
fn readers_do_not_look_for_lists_that_are_gone() {
    let mut group = Group::new();
    let write = || vec![write(&key("t0001"), Some(1))];
    for _ in 0..ROWS {
        group.commit(vec![], write());
    }
    passed_per_row(&mut group);
    group.commit(vec![], write());
    let (reader, before) = (group.reader(), group.engine.passed());
    assert_eq!(reader.last_changes(ROWS).map(|last| last.len()), Ok(1));
    let passed = group.engine.passed() - before;
    assert!(passed < 10, "{passed} records");
}
