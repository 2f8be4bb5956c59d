//! How transactions end: what a client is told, and what its session keeps afterwards.

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::MemoryHost;

#[test]
fn a_commit_on_its_way_is_not_cancelled() {
    let mut client = MemoryHost::default().connect();
    run(&mut client, "create table t(id int)", "CREATE TABLE");
    client.commits_late = true;
    run(&mut client, "begin", "BEGIN");
    run(&mut client, "insert into t values (1)", "INSERT 0 1");
    run(&mut client, "commit and chain", "COMMIT");
    run(&mut client, "insert into t values (2)", "INSERT 0 1");
    run(&mut client, "commit", "COMMIT");
    let many = "insert into t select * from generate_series(3, 300) returning 1";
    assert!(client.query(many, "").ends_with("INSERT 0 298\n"));
    run(&mut client, "select count(*) from t", "count\n300");
}

#[test]
fn a_transaction_that_begins_among_other_statements_stays_open() {
    let mut host = MemoryHost::default();
    let (mut one, mut other) = (host.connect(), host.connect());
    run(&mut one, "create table t(id int)", "CREATE TABLE");
    run(&mut one, "begin; insert into t values (1)", "BEGIN\nINSERT 0 1");
    run(&mut other, "select count(*) from t", "count\n0");
    run(&mut one, "commit; select count(*) from t", "COMMIT\ncount\n1");
    run(&mut other, "select count(*) from t", "count\n1");
}

#[test]
#[ignore = "slow"]
fn a_transaction_that_cannot_spill_takes_bounded_memory() {
    let mut host = MemoryHost::default();
    host.set_feature_level(5);
    let mut client = host.connect();
    run(&mut client, "create table t(id int, v text)", "CREATE TABLE");
    let large = "insert into t select i, repeat('x', 32000000) from generate_series(1, 10) i";
    fails(&client.query(large, ""), "54000");
    run(&mut client, "select count(*) from t", "count\n0");
}

#[test]
fn a_commit_without_an_outcome_is_reported_as_unknown() {
    let mut client = MemoryHost::default().connect();
    run(&mut client, "create table t(id int)", "CREATE TABLE");
    run(&mut client, "begin", "BEGIN");
    run(&mut client, "savepoint s", "SAVEPOINT");
    run(&mut client, "insert into t values (1)", "INSERT 0 1");
    (client.commits_late, client.loses_outcomes) = (true, true);
    fails(&client.query("commit", ""), "40003");
    (client.commits_late, client.loses_outcomes) = (false, false);
    fails(&client.query("rollback to s", ""), "25P01");
    run(&mut client, "insert into t values (2)", "INSERT 0 1");
    run(&mut client, "select count(*) from t", "count\n2");
}

#[test]
fn plans_end_with_the_catalog_that_was_rolled_back() {
    let mut host = MemoryHost::default();
    let (mut first, mut second) = (host.connect(), host.connect());
    let insert = "insert into t values (1, 2)";
    run(&mut first, "create table t(a int, b int)", "CREATE TABLE");
    run(&mut first, "begin", "BEGIN");
    run(&mut first, "create index i on t(a)", "CREATE INDEX");
    run(&mut first, insert, "INSERT 0 1");
    run(&mut first, "rollback", "ROLLBACK");
    run(&mut first, "create index j on t(b)", "CREATE INDEX");
    run(&mut first, insert, "INSERT 0 1");
    run(&mut first, "select a from t where b = 2", "a\n1");

    run(&mut first, "begin", "BEGIN");
    run(&mut first, "savepoint s", "SAVEPOINT");
    run(&mut first, "drop index j", "DROP INDEX");
    run(&mut first, insert, "INSERT 0 1");
    run(&mut first, "rollback to s", "ROLLBACK");
    run(&mut first, "commit", "COMMIT");
    run(&mut second, "create table other(a int)", "CREATE TABLE");
    run(&mut first, insert, "INSERT 0 1");
    run(&mut first, "select a from t where b = 2", "a\n1\n1");
}

#[test]
fn a_query_that_comes_again_follows_the_search_path() {
    let mut client = MemoryHost::default().connect();
    run(&mut client, "create schema a", "CREATE SCHEMA");
    run(&mut client, "create table a.t as select 1 as x", "SELECT 1");
    run(&mut client, "create table t as select 2 as x", "SELECT 1");
    run(&mut client, "select x from t", "x\n2");
    run(&mut client, "begin", "BEGIN");
    run(&mut client, "set local search_path = a", "SET");
    run(&mut client, "select x from t", "x\n1");
    run(&mut client, "commit", "COMMIT");
    run(&mut client, "select x from t", "x\n2");
}

/// The statements of one query are a transaction, so a lock in it has an effect.
#[test]
fn a_query_of_several_statements_can_lock_a_table() {
    let mut client = MemoryHost::default().connect();
    run(&mut client, "create table t(id int)", "CREATE TABLE");
    run(&mut client, "lock table t; insert into t values (1)", "LOCK TABLE\nINSERT 0 1");
    fails(&client.query("lock table t", ""), "25P01");
}

#[test]
fn held_cursors_count_as_the_session_s_memory() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    client.limit_memory(30 << 20);
    let long = "select length(repeat('y', 20000000))";
    run(&mut client, long, "length\n20000000");
    run(
        &mut client,
        "declare c cursor with hold for select repeat('x', 20000000)",
        "DECLARE CURSOR",
    );
    client.end_turn();
    fails(&client.query(long, ""), "53200");
    run(&mut client, "close c", "CLOSE CURSOR");
    client.end_turn();
    run(&mut client, long, "length\n20000000");
}
