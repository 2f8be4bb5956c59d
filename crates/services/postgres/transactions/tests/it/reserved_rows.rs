//! A large transaction whose rows others change all the time.

use bytes::Bytes;
use clocks::GroupId;
use sql_rows::limits::RESERVATIONS_LEVEL;
use sql_rows::{Command, Commit, Outcome, Read, Span, Write};
use sql_transactions::{ReservedRows, Routes};

use crate::group::Group;

const GROUP: GroupId = GroupId(16);

fn change(row: u32) -> Write {
    Write { key: format!("t00{row:04}").into(), value: Some(Bytes::new()) }
}

/// Each attempt takes so long that another client changes a row meanwhile.
#[test]
fn a_large_update_ends_after_few_attempts() {
    let (mut group, routes) = (Group::of_level(GROUP, RESERVATIONS_LEVEL), Routes::only(GROUP));
    let mut reserved = ReservedRows::new(7);
    let mut outcomes = Vec::new();
    while !matches!(outcomes.last(), Some(Outcome::Committed(_))) {
        assert!(outcomes.len() < 4, "it does not end: {outcomes:?}");
        reserved.begin_attempt();
        for (group_id, command) in reserved.requests(&routes).commands {
            assert_eq!((group_id, group.enter(&command)), (GROUP, Outcome::Done));
        }
        let since = group.reader(0).clock();
        let other = Commit { writes: vec![change(5)], ..Commit::default() };
        let others = group.enter(&Command::Commit(other));

        let rows = (0..9_000).map(|row| Read { span: Span::key(&change(row).key), since });
        let mut update = Commit {
            reads: rows.collect(),
            writes: (0..9).map(change).collect(),
            ..Commit::default()
        };
        reserved.claim(&mut update);
        let reads = update.reads.clone();
        let outcome = group.enter(&Command::Commit(update));
        match outcome {
            Outcome::Changed => reserved.on_refusal(&reads),
            _ => assert!(matches!(others, Outcome::Reserved(_)), "{others:?}"),
        }
        outcomes.push(outcome);
    }
    assert_eq!(outcomes.len(), 3, "{outcomes:?}");
}

#[test]
fn all_reservations_end_with_the_transaction() {
    let (mut group, routes) = (Group::of_level(GROUP, RESERVATIONS_LEVEL), Routes::only(GROUP));
    let mut reserved = ReservedRows::new(7);
    let reads = [Read { span: Span::key(&change(1).key), since: group.reader(0).clock() }];
    (0..2).for_each(|_| reserved.on_refusal(&reads));
    assert!(reserved.begin_attempt());
    for (_, command) in reserved.requests(&routes).commands {
        group.enter(&command);
    }
    assert!(group.reader(0).reservation(7).is_ok_and(|renewed| renewed.is_some()));
    assert_eq!(reserved.requests(&routes).commands.len(), 1, "a sign of life");
    assert!(reserved.give_back());
    for (_, command) in reserved.requests(&routes).commands {
        group.enter(&command);
    }
    assert_eq!(group.reader(0).reservation(7), Ok(None));
    assert_eq!(
        (reserved.releases(), reserved.requests(&routes).commands),
        (Vec::new(), Vec::new())
    );
}

#[test]
fn more_tables_than_a_reservation_has_spans_are_all_reserved() {
    let (mut group, routes) = (Group::of_level(GROUP, RESERVATIONS_LEVEL), Routes::only(GROUP));
    let mut reserved = ReservedRows::new(7);
    let storages = (0..400_u32).map(|table| 20_000 + 3 * table).chain([90_000]);
    let storages: Vec<[u8; 4]> = storages.map(u32::to_be_bytes).collect();
    reserved.set_tables(storages.iter().map(|storage| Span::prefix(storage)).collect());
    for (_, command) in reserved.requests(&routes).commands {
        assert_eq!(group.enter(&command), Outcome::Done);
    }
    let mut is_reserved = |storage: &[u8; 4]| {
        let write =
            Write { key: [&storage[..], b"row"].concat().into(), value: Some(Bytes::new()) };
        let commit = Commit { writes: vec![write], ..Commit::default() };
        matches!(group.enter(&Command::Commit(commit)), Outcome::Reserved(_))
    };
    assert!(storages.iter().all(&mut is_reserved));
    assert!(!is_reserved(&50_000_u32.to_be_bytes()));
}
