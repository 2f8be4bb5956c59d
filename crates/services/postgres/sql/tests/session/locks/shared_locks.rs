//! Locks that all nodes know, and when they are free.

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::{Client, MemoryHost};

/// Clients of two nodes, and a table whose rows 1 to 3 have the value 0.
fn two_nodes() -> (Client, Client) {
    let mut host = MemoryHost::with_shared_locks();
    let mut other = host.another_node();
    let (mut first, second) = (host.connect(), other.connect());
    run(&mut first, "create table t(id int primary key, x int)", "CREATE TABLE");
    run(&mut first, "insert into t values (1, 0), (2, 0), (3, 0)", "INSERT 0 3");
    (first, second)
}

#[test]
fn a_queue_of_two_nodes_hands_out_each_row_once() {
    let (mut first, mut second) = two_nodes();
    let take = "delete from t where id in \
                (select id from t order by id limit 1 for update skip locked) returning id";
    run(&mut first, "begin", "BEGIN");
    run(&mut first, take, "id\n1\nDELETE 1");
    run(&mut second, "begin", "BEGIN");
    run(&mut second, take, "id\n2\nDELETE 1");
    run(&mut second, "rollback", "ROLLBACK");
    run(&mut second, take, "id\n2\nDELETE 1");
    run(&mut first, "commit", "COMMIT");
    run(&mut second, take, "id\n3\nDELETE 1");
    run(&mut second, take, "id\nDELETE 0");
}

#[test]
fn a_client_waits_for_the_row_that_another_node_has_locked() {
    let (mut first, mut second) = two_nodes();
    run(&mut first, "begin", "BEGIN");
    run(&mut first, "select x from t where id = 1 for update", "x\n0");
    fails(&second.query("select x from t for update nowait", ""), "55P03");
    run(&mut second, "select x from t where id = 1 for update", "waits");
    assert_eq!(second.resume(), "waits\n");
    run(&mut first, "update t set x = 5 where id = 1", "UPDATE 1");
    run(&mut first, "commit", "COMMIT");
    assert_eq!(second.resume(), "x\n5\n");
}

#[test]
fn many_locked_rows_are_skipped() {
    let (mut first, mut second) = two_nodes();
    run(&mut first, "insert into t select generate_series(4, 100), 1", "INSERT 0 97");
    run(&mut first, "begin", "BEGIN");
    run(
        &mut first,
        "select count(*) from (select 1 from t where id < 90 for update) a",
        "count\n89",
    );
    run(&mut second, "select id from t order by id limit 2 for update skip locked", "id\n90\n91");
}

#[test]
fn a_table_is_locked_for_all_nodes() {
    let (mut first, mut second) = two_nodes();
    for client in [&mut first, &mut second] {
        run(client, "begin", "BEGIN");
    }
    run(&mut first, "lock table t in exclusive mode", "LOCK TABLE");
    run(&mut second, "lock table t in exclusive mode", "waits");
    run(&mut first, "insert into t select max(id) + 1, 0 from t", "INSERT 0 1");
    run(&mut first, "commit", "COMMIT");
    assert_eq!(second.resume(), "LOCK TABLE\n");
    run(&mut second, "insert into t select max(id) + 1, 0 from t", "INSERT 0 1");
    run(&mut second, "commit", "COMMIT");
    run(&mut first, "select max(id) from t", "max\n5");

    // A writer of another node does not ask. Then what was read is not true any more.
    run(&mut first, "begin", "BEGIN");
    run(&mut first, "lock table t in exclusive mode", "LOCK TABLE");
    run(&mut first, "select max(id) from t", "max\n5");
    run(&mut second, "insert into t values (6, 0)", "INSERT 0 1");
    run(&mut first, "update t set x = 1 where id = 1", "UPDATE 1");
    fails(&first.query("commit", ""), "40001");
}

#[test]
fn advisory_locks_are_known_to_all_nodes() {
    let (mut first, mut second) = two_nodes();
    run(&mut first, "select pg_advisory_lock(5)", "pg_advisory_lock");
    run(&mut second, "select pg_try_advisory_lock(5)", "pg_try_advisory_lock\nf");
    run(&mut second, "select pg_advisory_lock(5)", "waits");
    run(&mut first, "select pg_advisory_lock(5)", "pg_advisory_lock");
    run(&mut first, "select pg_advisory_unlock(5)", "pg_advisory_unlock\nt");
    assert_eq!(second.resume(), "waits\n");
    run(&mut first, "select pg_advisory_unlock(5)", "pg_advisory_unlock\nt");
    assert_eq!(second.resume(), "pg_advisory_lock\n\n");
    run(&mut second, "update t set x = 1 where id = 1", "UPDATE 1");
    run(&mut first, "select pg_advisory_xact_lock(6)", "pg_advisory_xact_lock");
    run(&mut second, "select pg_try_advisory_lock(6)", "pg_try_advisory_lock\nt");
}

#[test]
fn a_failed_block_frees_what_it_has_locked_since_its_last_savepoint() {
    for (mut first, mut second) in [two_nodes(), same_node()] {
        let row = |id| format!("select x from t where id = {id} for update nowait");
        run(&mut first, "begin", "BEGIN");
        run(&mut first, &row(1), "x\n0");
        run(&mut first, "savepoint s", "SAVEPOINT");
        run(&mut first, &row(2), "x\n0");
        fails(&second.query(&row(2), ""), "55P03");
        fails(&first.query("select 1 / 0", ""), "22012");
        run(&mut second, &row(2), "x\n0");
        fails(&second.query(&row(1), ""), "55P03");
        run(&mut first, "rollback to s", "ROLLBACK");
        run(&mut first, &row(2), "x\n0");
        run(&mut first, "release s", "RELEASE");
        fails(&first.query("select 1 / 0", ""), "22012");
        run(&mut second, &row(1), "x\n0");
        run(&mut first, "commit", "ROLLBACK");
    }
}

fn same_node() -> (Client, Client) {
    let mut host = MemoryHost::default();
    let (mut first, second) = (host.connect(), host.connect());
    run(&mut first, "create table t(id int primary key, x int)", "CREATE TABLE");
    run(&mut first, "insert into t values (1, 0), (2, 0)", "INSERT 0 2");
    (first, second)
}
