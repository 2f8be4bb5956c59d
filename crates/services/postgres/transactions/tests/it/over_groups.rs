//! Transactions over several groups, and where their rows are.

use std::collections::BTreeMap;

use bytes::Bytes;
use clocks::GroupId;
use sql_rows::{
    Command, Commit, Holder, Outcome, Place, Read, Shard, ShardTable, Span, Timestamp, Write,
};
use sql_transactions::{Route, Routes, TwoPhaseCommit, Verdict};

const FIRST: GroupId = GroupId(16);
const SECOND: GroupId = GroupId(17);

fn write(text: &str) -> Write {
    Write { key: Bytes::copy_from_slice(text.as_bytes()), value: Some(Bytes::new()) }
}

fn read(text: &str, since: u64) -> Read {
    Read { span: Span::key(&write(text).key), since: Timestamp(since) }
}

fn parts() -> BTreeMap<GroupId, Commit> {
    let commit = |reads, writes| Commit { reads, writes, ..Commit::default() };
    let first = commit(vec![read("a", 5)], vec![]);
    [(FIRST, first), (SECOND, commit(vec![read("b", 4)], vec![write("b")]))].into()
}

fn prepared(at: u64) -> Option<Outcome> {
    Some(Outcome::Prepared(Timestamp(at)))
}

#[test]
fn a_transaction_commits_at_the_latest_timestamp_where_it_writes() {
    let mut commit = TwoPhaseCommit::new(7, parts());
    let groups: Vec<_> = commit.requests().into_iter().map(|(group, _)| group).collect();
    assert_eq!(groups, [FIRST, SECOND]);
    commit.on_answer(SECOND, prepared(6));
    assert_eq!(commit.requests(), []);
    commit.on_answer(FIRST, prepared(9));
    let decide = Command::Decide { transaction: 7, start: Timestamp(5), at: Some(Timestamp(9)) };
    assert_eq!(commit.requests(), [(SECOND, decide)]);
    commit.on_answer(SECOND, Some(Outcome::Committed(Timestamp(9))));
    assert_eq!(commit.verdict(), Some(Verdict::Committed(Timestamp(9))));
    let resolve = Command::Resolve { transaction: 7, at: Some(Timestamp(9)) };
    assert_eq!(commit.resolutions(), [(FIRST, resolve)]);
    assert_eq!(commit.record(), Some((SECOND, 7)));
}

#[test]
fn a_refused_part_frees_the_others_and_a_lost_decision_is_unknown() {
    let mut commit = TwoPhaseCommit::new(7, parts());
    commit.requests();
    commit.on_answer(FIRST, Some(Outcome::Changed));
    commit.on_answer(SECOND, None);
    assert_eq!(commit.verdict(), Some(Verdict::Refused(Outcome::Changed)));
    let resolve = Command::Resolve { transaction: 7, at: None };
    assert_eq!(commit.resolutions(), [(SECOND, resolve)], "its part may be there");

    let mut commit = TwoPhaseCommit::new(8, parts());
    commit.requests();
    commit.on_answer(FIRST, prepared(6));
    commit.on_answer(SECOND, prepared(6));
    commit.requests();
    commit.on_answer(SECOND, None);
    assert_eq!((commit.verdict(), commit.resolutions()), (Some(Verdict::Unknown), vec![]));
}

/// Two transactions that each hold a part and want the other's do not wait for each other.
#[test]
fn the_older_transaction_waits_and_the_younger_lets_go() {
    let meets = |transaction, start| {
        let mut commit = TwoPhaseCommit::new(7, parts());
        commit.requests();
        commit.on_answer(FIRST, prepared(6));
        let holder = Holder { transaction, start: Timestamp(start), decided_in: FIRST };
        commit.on_answer(SECOND, Some(Outcome::Held(holder)));
        (commit.waits_for().is_some(), commit)
    };
    let (waits, mut older) = meets(1, 6);
    assert!(waits);
    let again: Vec<_> = older.requests().into_iter().map(|(group, _)| group).collect();
    assert_eq!(again, [SECOND]);
    for (waits, younger) in [meets(1, 5), meets(9, 4)] {
        assert!(!waits);
        assert!(matches!(younger.verdict(), Some(Verdict::Behind(SECOND, _))));
        assert_eq!(younger.resolutions().len(), 1);
    }
}

#[test]
fn shared_rows_are_written_everywhere_and_checked_where_the_transaction_writes() {
    let definition = || write("\0\0\0\x01t");
    let shared = Read { span: Span::key(&definition().key), since: Timestamp(3) };
    let commit = |writes| Commit { reads: vec![shared.clone()], writes, ..Commit::default() };
    let routes = Routes::only(FIRST);
    assert_eq!(routes.of(b"x"), Route::In(FIRST));
    let parts = routes.split(commit(vec![write("x")]));
    assert_eq!(parts, Ok([(FIRST, commit(vec![write("x")]))].into()));

    let tables = [FIRST, SECOND].map(|group| (group, ShardTable::default()));
    let routes = Routes::new(&tables);
    let parts = routes.split(commit(vec![write("x")])).expect("nothing moves");
    assert_eq!(parts.keys().collect::<Vec<_>>(), [&FIRST]);
    let parts = routes.split(commit(vec![definition()])).expect("nothing moves");
    assert_eq!(parts.keys().collect::<Vec<_>>(), [&FIRST, &SECOND]);
    assert_eq!(parts[&SECOND].start(), Timestamp(3), "it commits after what was read elsewhere");
}

/// Trap: while rows came back to a group, it had forgotten where they still were.
#[test]
fn rows_are_found_at_every_stage_of_a_move() {
    const THIRD: GroupId = GroupId(18);
    let groups = [FIRST, SECOND, THIRD];
    let span = Span::prefix(b"m");
    let mut tables = [const { None::<Place> }; 3];
    let route = |tables: &[Option<Place>; 3]| {
        let table = |place: &Option<Place>| {
            let shard = |place: &Place| Shard { span: span.clone(), place: *place };
            place.iter().map(shard).collect::<ShardTable>()
        };
        let routes = Routes::new(&[0, 1, 2].map(|group| (groups[group], table(&tables[group]))));
        assert_eq!([routes.of(b"l"), routes.of(b"n")], [Route::In(FIRST); 2]);
        routes.of(b"m1")
    };
    assert_eq!(route(&tables), Route::In(FIRST));
    let moves = [(0, 1), (1, 2), (2, 0), (0, 2), (2, 1), (1, 0)];
    for (since, (from, to)) in (1..).map(Timestamp).zip(moves) {
        let gone = match tables[to] {
            Some(Place::Away { to, since, .. }) => Some((to, since)),
            _ => None,
        };
        tables[to] = Some(Place::Arriving { id: 1, gone });
        assert_eq!(route(&tables), Route::In(groups[from]), "{from} to {to}: copied");
        let away = |has_arrived| Some(Place::Away { to: groups[to], since, has_arrived });
        tables[from] = away(false);
        assert_eq!(route(&tables), Route::MovingTo(groups[to]), "{from} to {to}: departed");
        tables[to] = Some(Place::Here { since });
        assert_eq!(route(&tables), Route::In(groups[to]), "{from} to {to}: arrived");
        tables[from] = away(true);
        assert_eq!(route(&tables), Route::In(groups[to]));
    }
}
