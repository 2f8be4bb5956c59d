//! Transactions that reserve the rows which they have read.

use crate::support::{Group, key, read, write};
use clocks::GroupId;
use sql_rows::limits::{RESERVATIONS_MAX, RESERVED_SPANS_MAX};
use sql_rows::{
    Command, Commit, Outcome, Parts, Reservation, ShardCommand, Span, Timestamp, Write,
};

fn reserve(group: &mut Group, transaction: u128, spans: Vec<Span>) -> Outcome {
    group.enter(&Command::Shard(ShardCommand::Reserve { transaction, spans }))
}

fn release(group: &mut Group, transaction: u128, renewed: Option<u64>) -> Outcome {
    let renewed = renewed.map(Timestamp);
    group.enter(&Command::Shard(ShardCommand::Release { transaction, renewed }))
}

/// A commit of the transaction with this number.
fn commit_as(group: &mut Group, transaction: u128, writes: Vec<Write>) -> Outcome {
    let parts = Some(Parts { transaction, count: 0 });
    group.enter(&Command::Commit(Commit { writes, parts, ..Commit::default() }))
}

fn reserved(transaction: u128, renewed: u64) -> Outcome {
    let (group, renewed) = (GroupId(16), Timestamp(renewed));
    Outcome::Reserved(Reservation { transaction, group, renewed })
}

#[test]
fn only_its_holder_writes_reserved_rows_until_it_commits() {
    let mut group = Group::new();
    let [inside, outside] = ["t001", "u001"].map(key);
    let written = |row| vec![write(row, Some(1))];
    assert_eq!(group.commit(vec![], written(&inside)), Outcome::Committed(Timestamp(1)));
    assert_eq!(reserve(&mut group, 7, vec![Span::prefix(b"t00")]), Outcome::Done);
    for mut group in [group.copied(), group.restarted(), group] {
        assert_eq!(group.commit(vec![], written(&inside)), reserved(7, 2));
        assert_eq!(commit_as(&mut group, 8, written(&inside)), reserved(7, 2));
        let reads = vec![read(Span::key(&inside), 2)];
        assert_eq!(group.commit(reads, written(&outside)), Outcome::Committed(Timestamp(3)));
        assert_eq!(
            group.reader().get(&inside, Timestamp(3)),
            Ok(written(&inside)[0].value.clone())
        );

        assert_eq!(group.reader().reservation(7), Ok(Some(Timestamp(2))));
        assert_eq!(commit_as(&mut group, 7, written(&inside)), Outcome::Committed(Timestamp(4)));
        assert_eq!(group.reader().reservation(7), Ok(None));
        assert_eq!(group.commit(vec![], written(&inside)), Outcome::Committed(Timestamp(5)));
    }
}

/// A reservation replaces no check.
#[test]
fn a_holder_is_refused_for_a_change_and_keeps_its_reservation() {
    let mut group = Group::new();
    let row = key("t001");
    group.commit(vec![], vec![write(&row, Some(1))]);
    reserve(&mut group, 7, vec![Span::key(&row)]);
    let parts = Some(Parts { transaction: 7, count: 0 });
    let stale = Commit { reads: vec![read(Span::key(&row), 0)], parts, ..Commit::default() };
    assert_eq!(group.enter(&Command::Commit(stale)), Outcome::Changed);
    assert_eq!(group.commit(vec![], vec![write(&row, Some(2))]), reserved(7, 2));
}

#[test]
fn a_reservation_ends_unless_its_holder_gives_signs_of_life() {
    let mut group = Group::new();
    let row = key("t001");
    let rows = || vec![Span::key(&row)];
    reserve(&mut group, 7, rows());
    reserve(&mut group, 7, rows());
    release(&mut group, 7, Some(1));
    assert_eq!(group.commit(vec![], vec![write(&row, Some(1))]), reserved(7, 2));
    release(&mut group, 7, Some(2));
    assert_eq!(group.reader().reservation(7), Ok(None));

    reserve(&mut group, 8, rows());
    group.enter(&Command::MoveHorizon(Timestamp(2)));
    assert_eq!(group.reader().reservation(8), Ok(Some(Timestamp(3))));
    group.enter(&Command::MoveHorizon(Timestamp(3)));
    assert_eq!(group.reader().reservation(8), Ok(None));
    reserve(&mut group, 9, rows());
    release(&mut group, 9, None);
    assert_eq!(group.commit(vec![], vec![write(&row, Some(1))]), Outcome::Committed(Timestamp(5)));
}

#[test]
fn two_transactions_do_not_reserve_the_same_rows() {
    let mut group = Group::new();
    let span = |start: &str, end: &str| Span { start: key(start), end: key(end) };
    assert_eq!(reserve(&mut group, 7, vec![span("t3", "t5"), span("t1", "t2")]), Outcome::Done);
    for other in [("t0", "t11"), ("t15", "t16"), ("t19", "t3"), ("t0", "t9"), ("t4", "t6")] {
        assert_eq!(reserve(&mut group, 8, vec![span(other.0, other.1)]), reserved(7, 1));
    }
    assert_eq!(reserve(&mut group, 8, vec![span("t2", "t3"), span("t5", "t6")]), Outcome::Done);
    // It gives up what it does not name again.
    assert_eq!(reserve(&mut group, 7, vec![span("t3", "t4")]), Outcome::Done);
    assert_eq!(reserve(&mut group, 8, vec![span("t1", "t3")]), Outcome::Done);
}

#[test]
fn reservations_are_bounded() {
    let mut group = Group::new();
    let row = |number: usize| Span::key(&key(&format!("t{number:05}")));
    let most = RESERVED_SPANS_MAX + 9;
    assert_eq!(reserve(&mut group, 0, (0..most).map(|one| row(2 * one)).collect()), Outcome::Done);
    let last = row(2 * (most - 1)).start;
    let committed = group.commit(vec![], vec![write(&last, Some(1))]);
    assert!(matches!(committed, Outcome::Committed(_)), "{committed:?}");
    for transaction in 1..RESERVATIONS_MAX {
        let rows = vec![row(10_000 + transaction)];
        assert_eq!(reserve(&mut group, transaction as u128, rows), Outcome::Done);
    }
    let refused = reserve(&mut group, 999, vec![row(20_000)]);
    assert!(matches!(refused, Outcome::Reserved(_)), "{refused:?}");
}

/// So a lock that is to refuse others has to write a row that exists.
#[test]
fn deleting_an_absent_row_refuses_no_reader() {
    let mut group = Group::new();
    let (absent, there) = (key("t001"), key("t002"));
    group.commit(vec![], vec![write(&there, Some(1))]);
    group.commit(vec![], vec![write(&absent, None), write(&there, Some(1))]);
    let mut depending_on = |row| group.commit(vec![read(Span::key(row), 1)], vec![]);
    assert!(matches!(depending_on(&absent), Outcome::Committed(_)));
    assert_eq!(depending_on(&there), Outcome::Changed);
}
