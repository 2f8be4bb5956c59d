//! Several clients at once: what they see, when they wait, and who fails.

use crate::memory_host::{Client, MemoryHost};

/// Two clients, and a table whose rows 1 and 2 have the value 0.
fn two_clients() -> (Client, Client) {
    let mut host = MemoryHost::default();
    let (mut first, second) = (host.connect(), host.connect());
    run(&mut first, "create table t(id int primary key, x int)", "CREATE TABLE");
    run(&mut first, "insert into t values (1, 0), (2, 0)", "INSERT 0 2");
    (first, second)
}

/// The same at two nodes, whose writers do not wait for each other.
fn two_nodes() -> (Client, Client) {
    let mut host = MemoryHost::default();
    let (mut first, second) = (host.connect(), host.another_node().connect());
    run(&mut first, "create table t(id int primary key, x int)", "CREATE TABLE");
    run(&mut first, "insert into t values (1, 0), (2, 0)", "INSERT 0 2");
    (first, second)
}

#[track_caller]
pub(crate) fn run(client: &mut Client, query: &str, answer: &str) {
    assert_eq!(client.query(query, "").trim_end(), answer, "{query}");
}

#[track_caller]
pub(crate) fn fails(answer: &str, code: &str) {
    assert!(answer.starts_with(&format!("ERROR:  {code}:")), "{answer}");
}

#[test]
fn a_second_writer_waits_and_adds_to_the_new_value() {
    let (mut first, mut second) = two_clients();
    run(&mut first, "begin", "BEGIN");
    run(&mut first, "update t set x = x + 1 where id = 1", "UPDATE 1");
    run(&mut second, "update t set x = x + 10 where id = 1", "waits");
    assert_eq!(second.resume(), "waits\n");
    run(&mut first, "commit", "COMMIT");
    assert_eq!(second.resume(), "UPDATE 1\n");
    run(&mut first, "select x from t where id = 1", "x\n11");
}

#[test]
fn read_committed_sees_what_was_committed_before_each_statement() {
    let (mut first, mut second) = two_clients();
    run(&mut first, "begin", "BEGIN");
    run(&mut first, "select x from t where id = 1", "x\n0");
    run(&mut second, "update t set x = 5 where id = 1", "UPDATE 1");
    run(&mut first, "select x from t where id = 1", "x\n5");
    // Rows that were only looked at do not stand in the way.
    run(&mut first, "update t set x = 7 where id = 2", "UPDATE 1");
    run(&mut first, "commit", "COMMIT");
}

#[test]
fn serializable_keeps_its_snapshot_and_refuses_write_skew() {
    let (mut first, mut second) = two_clients();
    for client in [&mut first, &mut second] {
        run(client, "begin isolation level serializable", "BEGIN");
        run(client, "select sum(x) from t", "sum\n0");
    }
    run(&mut first, "update t set x = 1 where id = 1", "UPDATE 1");
    run(&mut first, "commit", "COMMIT");
    run(&mut second, "select sum(x) from t", "sum\n0");
    run(&mut second, "update t set x = 1 where id = 2", "UPDATE 1");
    fails(&second.query("commit", ""), "40001");
    run(&mut second, "select sum(x) from t", "sum\n1");
}

#[test]
fn rolling_back_to_a_savepoint_keeps_the_reads_since_then() {
    let (mut first, mut second) = two_clients();
    for client in [&mut first, &mut second] {
        run(client, "begin isolation level serializable", "BEGIN");
        run(client, "savepoint s", "SAVEPOINT");
        run(client, "select sum(x) from t", "sum\n0");
        run(client, "rollback to s", "ROLLBACK");
    }
    run(&mut first, "update t set x = 1 where id = 1", "UPDATE 1");
    run(&mut first, "commit", "COMMIT");
    run(&mut second, "update t set x = 1 where id = 2", "UPDATE 1");
    fails(&second.query("commit", ""), "40001");
}

#[test]
fn an_upsert_that_waited_may_write_its_first_rows_again() {
    let (mut first, mut second) = two_clients();
    run(&mut first, "begin", "BEGIN");
    run(&mut first, "update t set x = 1 where id = 2", "UPDATE 1");
    let upsert = "insert into t values (1, 5), (2, 5) \
                  on conflict (id) do update set x = t.x + excluded.x";
    run(&mut second, upsert, "waits");
    run(&mut first, "commit", "COMMIT");
    assert_eq!(second.resume(), "INSERT 0 2\n");
    run(&mut second, "select x from t order by id", "x\n5\n6");
}

#[test]
fn a_queue_hands_out_each_row_once() {
    let (mut first, mut second) = two_clients();
    let take = "select id from t order by id limit 1 for update skip locked";
    run(&mut first, "begin", "BEGIN");
    run(&mut first, take, "id\n1");
    run(&mut second, "begin", "BEGIN");
    run(&mut second, take, "id\n2");
    fails(&second.query("select id from t where id = 1 for update nowait", ""), "55P03");
    run(&mut second, "rollback", "ROLLBACK");
    run(&mut first, "delete from t where id = 1", "DELETE 1");
    run(&mut first, "commit", "COMMIT");
    run(&mut second, take, "id\n2");
}

/// What a lock guards is in another table, and the locked row stays as it is.
#[test]
fn a_lock_for_update_is_held_by_one_transaction_on_all_nodes() {
    let mut host = MemoryHost::default();
    let mut other = host.another_node();
    let (mut first, mut second) = (host.connect(), other.connect());
    run(&mut first, "create table guard(id int primary key)", "CREATE TABLE");
    run(&mut first, "insert into guard values (1)", "INSERT 0 1");
    run(&mut first, "create table t(id int primary key, x int)", "CREATE TABLE");
    run(&mut first, "insert into t values (1, 0)", "INSERT 0 1");
    for client in [&mut first, &mut second] {
        run(client, "begin", "BEGIN");
        run(client, "select id from guard for update", "id\n1");
        run(client, "select x from t", "x\n0");
    }
    run(&mut first, "update t set x = 1", "UPDATE 1");
    run(&mut first, "commit", "COMMIT");
    run(&mut second, "update t set x = 1", "UPDATE 1");
    fails(&second.query("commit", ""), "40001");
}

#[test]
fn a_circle_of_waiters_is_broken() {
    let (mut first, mut second) = two_clients();
    run(&mut first, "begin", "BEGIN");
    run(&mut second, "begin", "BEGIN");
    run(&mut first, "update t set x = 1 where id = 1", "UPDATE 1");
    run(&mut second, "update t set x = 1 where id = 2", "UPDATE 1");
    run(&mut first, "update t set x = 2 where id = 2", "waits");
    fails(&second.query("update t set x = 2 where id = 1", ""), "40P01");
    run(&mut second, "rollback", "ROLLBACK");
    assert_eq!(first.resume(), "UPDATE 1\n");
    run(&mut first, "commit", "COMMIT");
}

#[test]
fn two_inserts_of_one_key_leave_one_row() {
    let (mut first, mut second) = two_clients();
    run(&mut first, "begin", "BEGIN");
    run(&mut first, "insert into t values (3, 1)", "INSERT 0 1");
    run(&mut second, "insert into t values (3, 2)", "waits");
    run(&mut first, "commit", "COMMIT");
    fails(&second.resume(), "23505");
    run(&mut second, "select x from t where id = 3", "x\n1");
}

#[test]
fn a_child_does_not_outlive_its_parent() {
    let (mut first, mut second) = two_nodes();
    run(&mut first, "create table child(t int references t)", "CREATE TABLE");
    run(&mut first, "begin", "BEGIN");
    run(&mut first, "insert into child values (1)", "INSERT 0 1");
    run(&mut second, "delete from t where id = 1", "DELETE 1");
    fails(&first.query("commit", ""), "40001");
    fails(&first.query("insert into child values (1)", ""), "23503");
}

#[test]
fn a_new_reference_does_not_mind_changes_of_other_columns() {
    let (mut first, mut second) = two_clients();
    run(&mut first, "create table child(t int references t)", "CREATE TABLE");
    run(&mut first, "begin", "BEGIN");
    run(&mut first, "insert into child values (1)", "INSERT 0 1");
    run(&mut second, "update t set x = 5 where id = 1", "UPDATE 1");
    run(&mut first, "commit", "COMMIT");
}

#[test]
fn a_statement_alone_is_retried_after_a_conflict() {
    let (mut first, mut second) = two_clients();
    run(&mut first, "create table log(n serial, x int)", "CREATE TABLE");
    run(&mut first, "begin isolation level serializable", "BEGIN");
    run(&mut first, "insert into log(x) select count(*) from t", "INSERT 0 1");
    run(&mut second, "set default_transaction_isolation = serializable", "SET");
    run(&mut second, "insert into log(x) select count(*) from t", "INSERT 0 1");
    run(&mut first, "rollback", "ROLLBACK");
    // The number of the rolled back insert is lost, as in PostgreSQL.
    run(&mut first, "select n, x from log", "n|x\n2|2");
}

/// So that the host can keep others away from all of them.
#[test]
fn a_statement_with_a_write_conflict_tells_all_rows_that_it_writes() {
    let (mut first, _) = two_clients();
    run(&mut first, "update t set x = x + 1", "UPDATE 2");
    assert_eq!(first.write_conflicts(), 0);
    first.write_conflicts = 3;
    run(&mut first, "update t set x = x + 1", "UPDATE 2");
    assert_eq!((first.write_conflicts, first.write_conflicts()), (0, 2));
    run(&mut first, "select min(x) from t", "min\n2");
}

#[test]
fn a_writer_fails_whose_table_was_changed() {
    let (mut first, mut second) = two_nodes();
    run(&mut first, "begin", "BEGIN");
    run(&mut first, "insert into t values (3, 1)", "INSERT 0 1");
    run(&mut second, "truncate t", "TRUNCATE TABLE");
    fails(&first.query("commit", ""), "40001");
    run(&mut first, "select count(*) from t", "count\n0");
}

#[test]
fn advisory_locks_exclude_other_sessions() {
    let (mut first, mut second) = two_clients();
    run(&mut first, "select pg_try_advisory_lock(5)", "pg_try_advisory_lock\nt");
    run(&mut second, "select pg_try_advisory_lock(5)", "pg_try_advisory_lock\nf");
    run(&mut second, "select pg_advisory_lock(5)", "waits");
    run(&mut first, "select pg_advisory_unlock(5)", "pg_advisory_unlock\nt");
    assert_eq!(second.resume(), "pg_advisory_lock\n\n");
    drop(second);
    run(&mut first, "select pg_try_advisory_lock(5)", "pg_try_advisory_lock\nt");
}

#[test]
fn a_copy_that_waits_writes_each_row_once() {
    let (mut first, mut second) = two_clients();
    run(&mut first, "create table u(a int unique, b int unique)", "CREATE TABLE");
    run(&mut first, "begin", "BEGIN");
    run(&mut first, "insert into u values (9, 2)", "INSERT 0 1");
    // The entry of `a` is written when that of `b` has to wait.
    assert_eq!(second.query("copy u from stdin", "1\t1\n2\t2\n3\t3\n"), "waits\n");
    run(&mut first, "rollback", "ROLLBACK");
    assert_eq!(second.resume(), "COPY 3\n");
    run(&mut second, "select a, b from u order by a", "a|b\n1|1\n2|2\n3|3");
}

#[test]
fn a_copy_is_not_retried_after_a_conflict() {
    let (mut first, mut second) = two_nodes();
    second.competitor = Some(Box::new(move || run(&mut first, "truncate t", "TRUNCATE TABLE")));
    // The client has sent its rows, and is not asked for them again.
    fails(&second.query("copy t from stdin", "3\t0\n4\t0\n"), "40001");
}

#[test]
fn copied_rows_get_numbers_of_their_own() {
    let (mut first, _) = two_clients();
    run(&mut first, "create table log(n serial, x int)", "CREATE TABLE");
    assert_eq!(first.query("copy log(x) from stdin", "5\n6\n7\n8\n"), "COPY 4\n");
    run(&mut first, "insert into log(x) values (9)", "INSERT 0 1");
    run(&mut first, "select count(distinct n), min(n) from log", "count|min\n5|1");
}

#[test]
fn a_rollback_takes_back_the_restart_of_a_sequence() {
    let (mut first, _) = two_clients();
    let insert = "insert into log(x) values (0) returning n";
    run(&mut first, "create table log(n serial, x int)", "CREATE TABLE");
    run(&mut first, "insert into log(x) values (1), (2)", "INSERT 0 2");
    run(&mut first, "begin", "BEGIN");
    run(&mut first, "truncate log restart identity", "TRUNCATE TABLE");
    run(&mut first, insert, "n\n1\nINSERT 0 1");
    run(&mut first, "rollback", "ROLLBACK");
    run(&mut first, insert, "n\n3\nINSERT 0 1");
    run(&mut first, "begin", "BEGIN");
    run(&mut first, "savepoint a", "SAVEPOINT");
    run(&mut first, "alter sequence log_n_seq restart with 50", "ALTER SEQUENCE");
    run(&mut first, insert, "n\n50\nINSERT 0 1");
    run(&mut first, "rollback to a", "ROLLBACK");
    run(&mut first, insert, "n\n4\nINSERT 0 1");
    run(&mut first, "commit", "COMMIT");
    run(&mut first, "truncate log restart identity", "TRUNCATE TABLE");
    run(&mut first, insert, "n\n1\nINSERT 0 1");
}

/// A reader that asks for greater numbers than the last one it has seen misses no row.
#[test]
fn later_statements_get_greater_numbers() {
    let (mut first, mut second) = two_clients();
    run(&mut first, "create table log(n serial, x int)", "CREATE TABLE");
    let insert = "insert into log(x) values (0) returning n";
    run(&mut first, "insert into log(x) values (1), (2), (3)", "INSERT 0 3");
    run(&mut second, insert, "n\n4\nINSERT 0 1");
    run(&mut first, insert, "n\n5\nINSERT 0 1");
    run(&mut first, "insert into log(x) select generate_series(1, 5)", "INSERT 0 5");
    run(&mut second, insert, "n\n11\nINSERT 0 1");
    run(&mut first, "select max(nextval('log_n_seq')) from generate_series(1, 3)", "max\n14");
    run(&mut second, insert, "n\n15\nINSERT 0 1");
    run(&mut first, insert, "n\n16\nINSERT 0 1");
}

#[test]
fn a_statement_that_is_retried_takes_its_advisory_lock_once() {
    let (mut first, mut second) = two_clients();
    run(&mut first, "create table log(x int)", "CREATE TABLE");
    run(&mut second, "set default_transaction_isolation = serializable", "SET");
    second.competitor =
        Some(Box::new(move || run(&mut first, "insert into t values (3, 0)", "INSERT 0 1")));
    let insert =
        "insert into log select (select count(*) from t) where pg_advisory_lock(5) is not null";
    run(&mut second, insert, "INSERT 0 1");
    run(&mut second, "select x from log", "x\n3");
    run(&mut second, "select pg_advisory_unlock(5)", "pg_advisory_unlock\nt");
    let unlocked = second.query("select pg_advisory_unlock(5)", "");
    assert!(unlocked.ends_with("pg_advisory_unlock\nf\n"), "{unlocked}");
}

#[test]
fn setval_is_not_retried_when_its_outcome_is_unknown() {
    let (mut first, mut second) = two_clients();
    run(&mut first, "create sequence s", "CREATE SEQUENCE");
    first.loses_outcomes = true;
    fails(&first.query("select setval('s', 5)", ""), "40003");
    run(&mut second, "select nextval('s')", "nextval\n6");
}

#[test]
fn a_new_foreign_key_holds_for_parents_that_are_being_deleted() {
    let (mut first, mut second) = two_nodes();
    run(&mut first, "create table child(t int references t)", "CREATE TABLE");
    run(&mut first, "create table other(t int)", "CREATE TABLE");
    run(&mut first, "insert into other values (1)", "INSERT 0 1");
    run(&mut first, "begin", "BEGIN");
    run(&mut first, "delete from t where id = 1", "DELETE 1");
    run(&mut second, "alter table other add foreign key (t) references t", "ALTER TABLE");
    fails(&first.query("commit", ""), "40001");
}

#[test]
fn a_cascade_fails_whose_child_table_was_changed() {
    let (mut first, mut second) = two_nodes();
    run(&mut first, "create table child(t int references t on delete cascade)", "CREATE TABLE");
    run(&mut first, "insert into child values (1)", "INSERT 0 1");
    run(&mut first, "begin", "BEGIN");
    run(&mut first, "delete from t where id = 1", "DELETE 1");
    run(&mut second, "create unique index on child(t)", "CREATE INDEX");
    fails(&first.query("commit", ""), "40001");
}

/// Drivers ask for the number of the row that was inserted last.
#[test]
fn lastval_speaks_of_the_last_nextval() {
    let (mut first, _) = two_clients();
    run(&mut first, "create table log(n serial, x int)", "CREATE TABLE");
    run(&mut first, "insert into log(x) values (0)", "INSERT 0 1");
    run(&mut first, "create sequence other", "CREATE SEQUENCE");
    run(&mut first, "select setval('other', 99)", "setval\n99");
    run(&mut first, "select lastval(), currval('other')", "lastval|currval\n1|99");
}
