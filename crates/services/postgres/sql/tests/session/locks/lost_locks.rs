//! Two conflicting holders of a lost lock never both commit, and a kept lock refuses no commit.

use mutants::{ShrunkThresholds, Threshold};

use super::{clusters, nodes};
use crate::isolation::concurrency::run;
use crate::memory_host::Client;
use crate::schema_changes::migrations::works;

const PERIODS: &str = "
    create table periods (id int primary key, name text unique, total int);
    insert into periods values (1, 'a', 0), (2, 'b', 0);
    create table postings (period int, amount int);
    create function post() returns void language plpgsql as $$ begin
        perform from periods where id = 1 for share;
        insert into postings values (1, 5);
    end $$;
    create function close() returns void language plpgsql as $$ begin
        perform from periods where id = 1 for update;
        update periods set total = (select count(*) from postings) where id = 1;
    end $$";
/// With it, the keys of `periods` have witnesses.
const REFERENCE: &str = "create table notes (period int references periods)";
const POST: &str = "insert into postings values (1, 5)";
const SHARE: &str = "select from periods where id = 1 for share";
const KEY_SHARE: &str = "select from periods where id = 1 for key share";
const UPDATE: &str = "update periods set total = 1 where id = 1";
const IDLE_UPSERT: &str =
    "insert into periods values (1) on conflict (id) do update set total = 1 where false";

const OF_ROW: [&str; 3] =
    [UPDATE, "select from periods where id = 1 for no key update", IDLE_UPSERT];
const OF_KEYS: [&str; 4] = [
    "select from periods where id = 1 for update",
    "delete from periods where id = 1",
    "update periods set name = 'c' where id = 1",
    "delete from periods where id = 1; insert into periods values (1)",
];

/// A shared lock and an exclusive one that conflict.
fn conflicts() -> impl Iterator<Item = (&'static str, &'static str)> {
    let shared = OF_ROW.into_iter().chain(OF_KEYS).map(|exclusive| (SHARE, exclusive));
    shared.chain(OF_KEYS.map(|exclusive| (KEY_SHARE, exclusive)))
}

fn block(statements: &str) -> String {
    format!("begin; {statements}; {POST}; commit")
}

/// The answer to the COMMIT of a transaction that has lost its locks before the others ran.
fn commit_after_loss(schema: &str, own: &str, others: &str) -> String {
    let (host, [mut first, mut second]) = nodes(schema);
    works(&mut first, &format!("begin; {own}; {POST}"));
    host.lose_locks();
    works(&mut second, others);
    first.query("commit", "")
}

#[track_caller]
fn is_refused(schema: &str, own: &str, others: &str) {
    let answer = commit_after_loss(schema, own, others);
    assert!(answer.contains("40001"), "{own} | {others}: {answer}");
}

fn is_refused_in_either_order(schema: &str) {
    for (shared, exclusive) in conflicts() {
        is_refused(schema, exclusive, &block(shared));
        is_refused(schema, shared, &block(exclusive));
    }
}

#[test]
fn the_second_of_two_conflicting_holders_is_refused() {
    is_refused_in_either_order(PERIODS);
    is_refused_in_either_order(&format!("{PERIODS}; {REFERENCE}"));
    is_refused(PERIODS, UPDATE, &block(IDLE_UPSERT));
    is_refused(PERIODS, IDLE_UPSERT, &block(IDLE_UPSERT));
}

#[test]
fn staged_commits_have_marks() {
    let _shrunk = ShrunkThresholds::new(&[(Threshold::StagedKeys, 1)].into());
    is_refused_in_either_order(PERIODS);
}

#[test]
fn small_sets_of_rows_have_marks() {
    let _shrunk = ShrunkThresholds::new(&[(Threshold::ReservedRows, 1)].into());
    for (shared, exclusive) in conflicts().filter(|(_, exclusive)| *exclusive != IDLE_UPSERT) {
        is_refused(PERIODS, exclusive, &block(shared));
        is_refused(PERIODS, shared, &block(exclusive));
    }
}

#[test]
fn lone_statements_and_functions_are_holders_too() {
    let lone = "insert into postings select id, 5 from periods where id = 1 for share";
    is_refused(PERIODS, UPDATE, lone);
    is_refused(PERIODS, UPDATE, "select post()");
    is_refused(PERIODS, KEY_SHARE, "update periods set name = 'c' where id = 1");

    let (host, [mut closer, mut poster]) = nodes(PERIODS);
    closer.competitor = Some(Box::new(move || {
        host.lose_locks();
        works(&mut poster, lone);
    }));
    // Its commit is refused, so it runs again.
    works(&mut closer, "select close()");
    run(&mut closer, "select total from periods where id = 1", "total\n1");
}

#[test]
fn a_later_comment_does_not_hide_the_holder_of_a_table() {
    for mode in ["share", "exclusive"] {
        let holder = format!("begin; lock table postings in {mode} mode; {UPDATE}; commit");
        is_refused(PERIODS, "select", &format!("{holder}; comment on table postings is 'a'"));
    }
    let answer = commit_after_loss(PERIODS, "select", "comment on table postings is 'a'");
    assert_eq!(answer, "COMMIT\n");
}

#[test]
fn advisory_locks_have_marks() {
    let (shared, alone) =
        ("select pg_advisory_xact_lock_shared(1)", "select pg_advisory_xact_lock(1)");
    for (own, others) in [(shared, alone), (alone, shared), ("select pg_advisory_lock(1)", alone)] {
        is_refused(PERIODS, own, &block(others));
    }
    assert_eq!(commit_after_loss(PERIODS, shared, &block(shared)), "COMMIT\n");
    for [mut first, mut second] in clusters(PERIODS) {
        works(&mut second, &block(alone));
        works(&mut first, &format!("select pg_advisory_lock(1); {POST}"));
        works(&mut first, &format!("begin; {POST}; commit; begin; {POST}; commit"));
    }
}

#[test]
fn every_isolation_level_has_marks() {
    for level in ["repeatable read", "serializable"] {
        let own = format!("set transaction isolation level {level}; {UPDATE}");
        is_refused(PERIODS, &own, &block(SHARE));
    }
}

#[test]
fn a_grant_without_a_time_counts_from_the_next_snapshot() {
    let (host, [mut first, mut second]) = nodes(PERIODS);
    host.hide_grant_times();
    works(&mut first, &format!("begin; {UPDATE}; select count(*) from postings"));
    host.lose_locks();
    works(&mut second, &block(SHARE));
    assert!(first.query("commit", "").contains("40001"));
}

#[test]
fn compatible_holders_both_commit() {
    let other_row = "update periods set total = 1 where id = 2";
    let undone = format!("savepoint s; {SHARE}; rollback to s");
    for (own, others) in [
        (SHARE, SHARE),
        (SHARE, KEY_SHARE),
        (KEY_SHARE, UPDATE),
        (UPDATE, KEY_SHARE),
        (other_row, SHARE),
        (UPDATE, "insert into notes values (1)"),
        ("set transaction isolation level serializable; select sum(total) from periods", SHARE),
        ("lock table periods in share mode", SHARE),
        (&undone, UPDATE),
    ] {
        for [mut first, mut second] in clusters(&format!("{PERIODS}; {REFERENCE}")) {
            works(&mut first, &format!("begin; {own}; {POST}"));
            works(&mut second, &block(others));
            assert_eq!(first.query("commit", ""), "COMMIT\n", "{own} | {others}");
        }
    }
}

/// The other holder commits between the snapshot of the first one's statement and its lock.
fn commits_after([mut first, mut second]: [Client; 2], own: &str, others: &'static str) {
    works(&mut first, "begin");
    first.guesses = false;
    first.after_snapshot = Some(Box::new(move || works(&mut second, &block(others))));
    works(&mut first, &format!("{own}; {POST}"));
    assert_eq!(first.query("commit", ""), "COMMIT\n", "{own} | {others}");
    run(&mut first, "select count(*) from postings", "count\n2");
}

#[test]
fn a_holder_that_commits_between_snapshot_and_grant_refuses_no_commit() {
    for (shared, exclusive) in conflicts() {
        for (own, others) in [(shared, exclusive), (exclusive, shared)] {
            let (host, undated) = nodes(PERIODS);
            host.hide_grant_times();
            for clients in clusters(PERIODS).into_iter().chain([undated]) {
                commits_after(clients, own, others);
            }
        }
    }
}

#[test]
fn no_marks_are_written_below_their_feature_level() {
    let (host, [mut first, mut second]) = nodes(PERIODS);
    host.set_feature_level(7);
    works(&mut first, &format!("begin; {UPDATE}"));
    host.lose_locks();
    works(&mut second, &block(SHARE));
    assert_eq!(first.query("commit", ""), "COMMIT\n");
}

#[test]
fn many_changed_rows_leave_marks_for_a_single_lock() {
    let many = "create table a (id int primary key); insert into a select generate_series(1, 8000)";
    is_refused(&format!("{many}; {PERIODS}"), &format!("{UPDATE}; delete from a"), &block(SHARE));
}

#[test]
fn a_transaction_with_more_locks_than_marks_commits_with_its_first_marks() {
    let many = format!("{PERIODS}; insert into periods select generate_series(3, 5000)");
    is_refused(&many, UPDATE, &block("select from periods for share"));
}
