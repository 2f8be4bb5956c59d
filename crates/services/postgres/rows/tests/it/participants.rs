//! Transactions over several groups: what one of the groups does.

use crate::support::{Group, key, read, write};
use clocks::GroupId;
use mutants::{Assertions, Bug, plant};
use sql_rows::{
    Command, Commit, Direction, Holder, Outcome, Read, ReadError, Span, Timestamp, Write,
};

const OTHER: GroupId = GroupId(17);
const OWN: GroupId = GroupId(16);

fn prepare(transaction: u128, reads: Vec<Read>, writes: Vec<Write>) -> Command {
    let commit = Commit { reads, writes, ..Commit::default() };
    Command::Prepare { transaction, decided_in: OWN, participants: vec![OWN, OTHER], commit }
}

fn decide(transaction: u128, at: Option<u64>) -> Command {
    Command::Decide { transaction, start: Timestamp(1), at: at.map(Timestamp) }
}

fn holder(transaction: u128) -> Holder {
    Holder { transaction, start: Timestamp(1), decided_in: OWN }
}

#[test]
fn a_prepared_part_holds_its_rows_until_it_is_resolved() {
    let mut group = Group::new();
    let [read_row, written, other] = ["t001", "t002", "t003"].map(key);
    for row in [&read_row, &written, &other] {
        group.commit(vec![], vec![write(row, Some(1))]);
    }
    let part = prepare(7, vec![read(Span::key(&read_row), 3)], vec![write(&written, Some(2))]);
    assert_eq!(group.enter(&part), Outcome::Prepared(Timestamp(4)));
    assert_eq!(group.enter(&part), Outcome::Prepared(Timestamp(4)), "it is asked again");

    let held = Outcome::Held(Holder { start: Timestamp(3), ..holder(7) });
    for mut group in [group.copied(), group.restarted(), group] {
        let blind = |row| vec![write(row, Some(3))];
        assert_eq!(group.commit(vec![], blind(&read_row)), held, "it was read");
        assert_eq!(group.commit(vec![], blind(&written)), held);
        assert_eq!(group.commit(vec![read(Span::prefix(b"t00"), 4)], vec![]), held);
        let unheld = vec![read(Span::key(&read_row), 4)];
        assert_eq!(group.commit(unheld, blind(&other)), Outcome::Committed(Timestamp(5)));

        let reader = group.reader();
        let refused = ReadError::Held(Holder { start: Timestamp(3), ..holder(7) });
        assert_eq!(reader.get(&written, Timestamp(3)), Ok(write(&written, Some(1)).value));
        assert_eq!(reader.get(&written, Timestamp(4)), Err(refused.clone()));
        let all = Span::prefix(b"t00");
        let scan = |limit, at| reader.scan(&all, Direction::Ascending, limit, Timestamp(at));
        assert_eq!(scan(1, 5).map(|rows| rows.len()), Ok(1), "it lies behind the first row");
        assert_eq!(scan(9, 5), Err(refused));
        assert_eq!(reader.settled(&all), Ok(Timestamp(3)));
        assert_eq!(reader.settled(&Span::key(&read_row)), Ok(Timestamp(5)), "it is not written");

        // The other group could not commit before 9.
        assert_eq!(group.enter(&decide(7, Some(9))), Outcome::Committed(Timestamp(9)));
        let reader = group.reader();
        assert_eq!(reader.clock(), Timestamp(9));
        assert_eq!(reader.get(&written, Timestamp(8)), Ok(write(&written, Some(1)).value));
        assert_eq!(reader.get(&written, Timestamp(9)), Ok(write(&written, Some(2)).value));
        let stale = vec![read(Span::key(&written), 8)];
        assert_eq!(group.commit(stale, vec![]), Outcome::Changed);
        assert_eq!(group.commit(vec![], blind(&read_row)), Outcome::Committed(Timestamp(10)));
    }
}

#[test]
fn an_abort_that_is_not_recorded_is_caught() {
    let _planted = plant(Some(Bug::AbortForgotten), Assertions::On);
    assert!(std::panic::catch_unwind(the_first_decision_counts).is_err());
}

#[test]
fn the_first_decision_counts() {
    let mut group = Group::new();
    let row = key("t001");
    let part = |transaction| prepare(transaction, vec![read(Span::key(&row), 1)], vec![]);
    group.commit(vec![], vec![write(&key("t009"), Some(1))]);
    group.enter(&part(7));
    assert_eq!(group.enter(&decide(7, Some(5))), Outcome::Committed(Timestamp(5)));
    assert_eq!(group.enter(&decide(7, None)), Outcome::Committed(Timestamp(5)));
    assert_eq!(group.enter(&part(7)), Outcome::Aborted, "it was prepared long ago");

    assert_eq!(group.enter(&decide(8, None)), Outcome::Aborted, "nobody has heard of it");
    assert_eq!(group.enter(&part(8)), Outcome::Aborted, "the request was late");
    assert_eq!(group.enter(&decide(8, Some(6))), Outcome::Aborted);

    // The abort is forgotten once the request would be too old; the commit once all know it.
    group.enter(&Command::MoveHorizon(Timestamp(5)));
    group.commit(vec![], vec![write(&key("t009"), Some(2))]);
    group.enter(&Command::MoveHorizon(Timestamp(6)));
    group.collect();
    assert_eq!(group.enter(&part(8)), Outcome::TooOld);
    assert_eq!(group.enter(&decide(7, None)), Outcome::Committed(Timestamp(5)));
    group.enter(&Command::Forget(vec![7]));
    assert_eq!(group.enter(&decide(7, None)), Outcome::Aborted);
}

/// Trap: two transactions of one group and of several can have the same timestamp.
#[test]
fn transactions_with_the_same_timestamp_do_not_hide_each_other_s_changes() {
    let mut group = Group::new();
    let [row, other] = ["t001", "t002"].map(key);
    group.enter(&prepare(7, vec![], vec![write(&row, Some(1))]));
    assert_eq!(
        group.commit(vec![], vec![write(&other, Some(1))]),
        Outcome::Committed(Timestamp(2))
    );
    group.enter(&Command::Resolve { transaction: 7, at: Some(Timestamp(2)) });
    for mut group in [group.restarted(), group] {
        for row in [&row, &other] {
            let reads = vec![read(Span::key(row), 1)];
            assert_eq!(group.commit(reads, vec![]), Outcome::Changed);
        }
    }
}

#[test]
fn a_commit_is_later_than_what_it_has_read_in_other_groups() {
    let mut group = Group::new();
    let elsewhere = Span { start: key("t"), end: key("t") };
    let writes = vec![write(&key("t001"), Some(1))];
    let committed = group.commit(vec![read(elsewhere, 40)], writes);
    assert_eq!(committed, Outcome::Committed(Timestamp(41)));
    assert_eq!(group.reader().get(&key("t001"), Timestamp(50)), Err(ReadError::Behind));
    group.enter(&Command::Advance(Timestamp(50)));
    assert!(group.reader().get(&key("t001"), Timestamp(50)).is_ok_and(|row| row.is_some()));
}

/// Members remove old decisions and parts in their own time.
#[test]
fn members_agree_on_old_decisions_and_parts_whatever_they_have_removed() {
    let mut group = Group::new();
    let row = key("t001");
    assert_eq!(group.enter(&decide(7, None)), Outcome::Aborted);
    let writes = vec![write(&row, Some(1))];
    group.enter(&Command::Part { transaction: 8, number: 0, writes });
    group.commit(vec![], vec![write(&row, Some(2))]);
    group.enter(&Command::MoveHorizon(Timestamp(2)));
    let mut other = group.copied();
    other.collect();
    assert!(other.records() < group.records());
    let parts = Some(sql_rows::Parts { transaction: 8, count: 1 });
    let late = Command::Commit(Commit { parts, ..Commit::default() });
    for member in [&mut group, &mut other] {
        assert_eq!(member.enter(&decide(7, None)), Outcome::Aborted);
        assert_eq!(member.enter(&late), Outcome::TooOld);
    }
    assert_eq!(group.chain_hash(), other.chain_hash());
}

/// All other transactions wait meanwhile. To compare each pair of these takes seconds.
#[test]
#[ignore = "slow"]
fn many_rows_are_written_beside_many_held_ranges_in_a_moment() {
    let mut group = Group::new();
    let row = |number: u32| key(&format!("t{number:07}"));
    let ranges = |width: u32| {
        let range = |n: u32| Span { start: row(2 * n), end: row(2 * n + width) };
        (0..4_000).map(|n| read(range(n), 0)).collect()
    };
    for (transaction, width) in [(9, 5), (8, 1)] {
        let prepared = group.enter(&prepare(transaction, ranges(width), vec![]));
        assert!(matches!(prepared, Outcome::Prepared(_)), "readers do not meet: {prepared:?}");
    }
    let rows = |numbers: std::ops::Range<u32>| numbers.map(|n| write(&row(n), Some(1))).collect();
    let written = group.commit(vec![], rows(10_000..90_000));
    assert_eq!(written, Outcome::Committed(Timestamp(3)));

    // Older versions name the first transaction that has read the first such row.
    for (first, reader) in [(100, 8), (101, 9)] {
        let holder = Holder { start: Timestamp(0), ..holder(reader) };
        assert_eq!(group.commit(vec![], rows(first..first + 9)), Outcome::Held(holder));
    }
    group.enter(&Command::Resolve { transaction: 9, at: None });
    assert_eq!(group.commit(vec![], rows(101..102)), Outcome::Committed(Timestamp(4)));
    assert!(matches!(group.commit(vec![], rows(101..103)), Outcome::Held(_)));
}

/// Trap: whoever waits for a prepared transaction looks for it after every batch.
#[test]
fn prepared_transactions_are_found_without_reading_their_writes() {
    const BYTES: usize = 100_000;
    let mut group = Group::new();
    for transaction in 1..=3 {
        let value = Some(vec![0; BYTES].into());
        let writes = vec![Write { key: key(&format!("t{transaction}")), value }];
        group.enter(&prepare(transaction, vec![], writes));
    }
    let group = group.restarted();
    let reader = group.reader();
    let held = reader.held().expect("memory does not fail");
    let held: Vec<_> =
        held.iter().map(|(holder, prepared)| (holder.transaction, *prepared)).collect();
    assert_eq!(held, [1, 2, 3].map(|number| (u128::from(number), Timestamp(number))));
    assert!(group.engine.bytes_read() < BYTES, "{} bytes", group.engine.bytes_read());
}
