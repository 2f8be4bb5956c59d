//! The feed of a storage against a plain list of its rows, while the horizon moves.

use crate::support::{Group, read};
use bytes::Bytes;
use clocks::GroupId;
use proptest::prelude::*;
use sql_rows::{Command, Commit, Feed, FeedPosition, Lookahead, Outcome, Span, Write};
use std::collections::BTreeMap;

const STORAGE: u32 = 6;

#[derive(Clone, Debug)]
enum Step {
    /// Writes or deletes rows.
    Commit(BTreeMap<u8, bool>),
    /// Has all lists of changes removed.
    MoveHorizon,
    /// Follows the feed, this many bytes at once.
    Follow(usize),
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        6 => prop::collection::btree_map(0..12_u8, any::<bool>(), 1..4).prop_map(Step::Commit),
        1 => Just(Step::MoveHorizon),
        2 => (1..1000_usize).prop_map(Step::Follow),
    ]
}

/// Every third row is in another storage.
fn key(number: u8) -> Bytes {
    let storage = if number.is_multiple_of(3) { STORAGE + 1 } else { STORAGE };
    [&storage.to_be_bytes()[..], &[number]].concat().into()
}

/// Trap: the other group has lost its majority, so these parts stay for a long time.
#[test]
fn only_a_prepared_part_that_writes_the_storage_holds_its_feed_back() {
    let mut group = Group::new();
    let write = |row| vec![Write { key: key(row), value: Some(Bytes::from_static(b"v")) }];
    let prepare = |transaction, commit| Command::Prepare {
        transaction,
        decided_in: GroupId(17),
        participants: vec![GroupId(16), GroupId(17)],
        commit,
    };
    let reads = vec![read(Span::key(&key(1)), 0)];
    group.enter(&prepare(7, Commit { reads, ..Commit::default() }));
    group.enter(&prepare(8, Commit { writes: write(3), ..Commit::default() }));
    group.commit(vec![], write(2));
    let rows = |group: &Group| {
        let feed = group.reader().feed(STORAGE, &FeedPosition::default(), 1000);
        feed.expect("memory does not fail").rows.len()
    };
    assert_eq!(rows(&group), 1, "they write nothing to the storage");

    group.enter(&prepare(9, Commit { writes: write(4), ..Commit::default() }));
    group.commit(vec![], write(5));
    assert_eq!(rows(&group), 1, "row 4 may come before row 5");
    group.enter(&Command::Resolve { transaction: 9, at: None });
    assert_eq!(rows(&group), 2);
}

/// Trap: the relay looks for effects after every commit.
#[test]
fn a_feed_that_is_held_back_does_not_look_at_all_rows_again() {
    const ROWS: usize = 100;
    let mut group = Group::new();
    let write = |row| vec![Write { key: key(row), value: Some(Bytes::from_static(b"v")) }];
    group.enter(&Command::Prepare {
        transaction: 7,
        decided_in: GroupId(17),
        participants: vec![GroupId(16), GroupId(17)],
        commit: Commit { writes: write(1), ..Commit::default() },
    });
    for row in 2..=ROWS as u8 {
        group.commit(vec![], write(row));
    }
    group.enter(&Command::MoveHorizon(group.reader().clock()));
    let feed = |after: &_| group.reader().feed(STORAGE, after, 1000).expect("memory does not fail");
    let next = feed(&FeedPosition::default()).next;
    let before = group.engine.passed();
    assert_eq!(feed(&next), Feed { rows: vec![], next: next.clone() });
    let passed = group.engine.passed() - before;
    assert!(passed < ROWS / 2, "{passed} records");
}

#[test]
fn a_backlog_behind_the_horizon_drains_in_linear_time() {
    let mut group = Group::new();
    let write = |row| Write { key: key(row), value: Some(Bytes::from_static(b"v")) };
    for first in (0..240).step_by(40).rev() {
        group.commit(vec![], (first..first + 40).map(write).collect());
    }
    group.enter(&Command::MoveHorizon(group.reader().clock()));
    let (reader, before) = (group.reader(), group.engine.passed());
    let (mut ahead, mut next, mut rows) = (Lookahead::default(), FeedPosition::default(), 0);
    while rows < 160 {
        let part = reader.follow_feed(STORAGE, &next, 500, &mut ahead).unwrap();
        (next, rows) = (part.next, rows + part.rows.len());
    }
    let passed = group.engine.passed() - before;
    assert!(passed < 6 * rows, "{passed} records");
}

/// Trap: an empty part counts as the end of the feed.
#[test]
fn a_part_has_one_row_even_with_a_limit_of_zero() {
    let mut group = Group::new();
    let write = |row| Write { key: key(row), value: Some(Bytes::new()) };
    group.commit(vec![], vec![write(4), write(5)]);
    let feed = |after: &_| group.reader().feed(STORAGE, after, 0).expect("memory does not fail");
    let first = feed(&FeedPosition::default());
    let keys = |feed: &Feed| feed.rows.iter().map(|(at, _)| at.key.clone()).collect::<Vec<_>>();
    assert_eq!([keys(&first), keys(&feed(&first.next))], [[key(4)], [key(5)]]);
}

proptest! {
    /// Trap: a small row fits into a part after a larger, earlier one was left for the next part.
    #[test]
    fn the_parts_of_a_feed_join_to_the_whole_for_any_sizes_and_limit(
        commits in prop::collection::vec(
            prop::collection::btree_map(any::<u8>(), prop_oneof![0..20_usize, 0..2000_usize], 1..8),
            1..12,
        ),
        horizon_after in 0..12_usize,
        limit_bytes in 0..5000_usize,
    ) {
        let mut group = Group::new();
        for (number, sizes) in commits.into_iter().enumerate() {
            let write = |(row, size)| Write { key: key(row), value: Some(vec![row; size].into()) };
            group.commit(vec![], sizes.into_iter().map(write).collect());
            if number == horizon_after {
                group.enter(&Command::MoveHorizon(group.reader().clock()));
                group.collect();
            }
        }
        let reader = group.reader();
        let whole = reader.feed(STORAGE, &FeedPosition::default(), usize::MAX).unwrap();
        prop_assert_eq!(whole.rows.len() as u64, reader.count(STORAGE).unwrap().rows);
        let (mut joined, mut ahead) = (Feed::default(), Lookahead::default());
        while joined.next != whole.next {
            let part = reader.feed(STORAGE, &joined.next, limit_bytes).unwrap();
            let followed = reader.follow_feed(STORAGE, &joined.next, limit_bytes, &mut ahead);
            prop_assert_eq!(&followed.unwrap(), &part);
            prop_assert!(part.next > joined.next);
            joined.rows.extend(part.rows);
            joined.next = part.next;
        }
        prop_assert_eq!(joined, whole);
    }

    #[test]
    #[ignore = "slow"]
    fn a_follower_gets_each_row_once_and_in_order(steps in prop::collection::vec(step(), 1..60)) {
        let mut group = Group::new();
        let mut rows: BTreeMap<Bytes, FeedPosition> = BTreeMap::new();
        let mut next = FeedPosition::default();
        for step in steps.into_iter().chain([Step::Follow(50)]) {
            match step {
                Step::Commit(changes) => {
                    let value = |is_written: bool| is_written.then(|| Bytes::from_static(b"v"));
                    let write = |(number, is_written): (&u8, &bool)| {
                        Write { key: key(*number), value: value(*is_written) }
                    };
                    let outcome = group.commit(vec![], changes.iter().map(write).collect());
                    let Outcome::Committed(at) = outcome else { panic!("nothing was read") };
                    for (number, is_written) in changes {
                        let key = key(number);
                        rows.remove(&key);
                        if is_written && key.starts_with(&STORAGE.to_be_bytes()) {
                            rows.insert(key.clone(), FeedPosition { at, key });
                        }
                    }
                }
                Step::MoveHorizon => {
                    group.enter(&Command::MoveHorizon(group.reader().clock()));
                    group.collect();
                }
                Step::Follow(bytes) => {
                    let mut expected: Vec<_> = rows.values().filter(|row| **row > next).collect();
                    expected.sort_unstable();
                    let mut found = Vec::new();
                    loop {
                        let feed = group.reader().feed(STORAGE, &next, bytes).unwrap();
                        prop_assert!(feed.next >= next);
                        next = feed.next;
                        if feed.rows.is_empty() {
                            break;
                        }
                        found.extend(feed.rows.into_iter().map(|(position, _)| position));
                    }
                    prop_assert_eq!(found.iter().collect::<Vec<_>>(), expected);
                }
            }
        }
    }
}
