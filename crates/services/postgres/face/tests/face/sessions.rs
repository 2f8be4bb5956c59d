//! What several sessions do to each other.

use crate::client::{Client, Server};
use std::time::Duration;

const CANCEL: u32 = 80_877_102;

#[test]
fn statements_are_whole_and_a_block_ends_with_its_client() {
    let server = Server::start();
    let (mut one, mut other) = (server.log_in(), server.log_in());
    assert_eq!(one.query(";;"), ["nothing"]);
    let several = "create table t (a int primary key, b int); insert into t values (1, 0), (2, 0)";
    assert_eq!(one.query(several), ["CREATE TABLE", "INSERT 0 2"]);
    assert_eq!(
        one.query("insert into t values (3, 0); select 1 / 0"),
        ["INSERT 0 1", "error 22012"]
    );
    assert_eq!(other.query("select count(*) from t"), ["2", "SELECT 1"]);

    // A client that leaves takes its locks with it.
    one.query("begin; update t set b = 1 where a = 1");
    drop(one);
    assert_eq!(other.query("update t set b = b + 5 where a = 1"), ["UPDATE 1"]);
    assert_eq!(other.query("select b from t where a = 1"), ["5", "SELECT 1"]);
    // A long chain of conditions is answered or refused, and overflows no stack.
    let chain = vec!["a = 1"; 10_000].join(" or ");
    let answer = other.query(&format!("select b from t where {chain}"));
    assert!(answer == ["5", "SELECT 1"] || answer == ["error 54001"], "{answer:?}");
}

#[test]
fn writers_of_one_row_wait_and_a_circle_of_them_is_broken() {
    let server = Server::start();
    let (mut one, mut other) = (server.log_in(), server.log_in());
    one.query("create table t (a int primary key, b int); insert into t values (1, 0), (2, 0)");
    one.query("begin; update t set b = b + 1 where a = 1");
    other.query("begin; update t set b = b + 1 where a = 2");
    let waiting = std::thread::spawn(move || {
        let answer = one.query("update t set b = b + 1 where a = 2");
        (one, answer)
    });
    std::thread::sleep(Duration::from_millis(100));
    assert!(!waiting.is_finished(), "the row is locked");
    assert_eq!(other.query("update t set b = b + 1 where a = 1"), ["error 40P01"]);
    assert_eq!(other.query("rollback"), ["ROLLBACK"]);
    let (mut one, answer) = waiting.join().expect("it ends");
    assert_eq!(answer, ["UPDATE 1"]);
    assert_eq!(one.query("commit"), ["COMMIT"]);
    assert_eq!(one.query("select b from t order by a"), ["1", "1", "SELECT 2"]);
}

#[test]
fn a_transaction_that_met_another_is_retried_if_the_client_cannot_tell() {
    let server = Server::start();
    let (mut one, mut other) = (server.log_in(), server.log_in());
    one.query("create table t (a int primary key, b int); insert into t values (1, 0), (2, 0)");
    let begin = "begin isolation level serializable";

    // The other one changes a row that was counted, so the commit is refused. Another count is the
    // same.
    assert_eq!(one.query(begin), ["BEGIN"]);
    assert_eq!(one.query("select count(*) from t where b < 10"), ["2", "SELECT 1"]);
    assert_eq!(other.query("update t set b = 5 where a = 1"), ["UPDATE 1"]);
    assert_eq!(one.query("update t set b = 7 where a = 2"), ["UPDATE 1"]);
    assert_eq!(one.query("commit"), ["COMMIT"]);
    assert_eq!(other.query("select b from t order by a"), ["5", "7", "SELECT 2"]);

    assert_eq!(one.query(begin), ["BEGIN"]);
    assert_eq!(one.query("select b from t where a = 1"), ["5", "SELECT 1"]);
    assert_eq!(other.query("update t set b = 6 where a = 1"), ["UPDATE 1"]);
    assert_eq!(one.query("update t set b = 8 where a = 2"), ["UPDATE 1"]);
    assert_eq!(one.query("commit"), ["error 40001"]);
    assert_eq!(other.query("select b from t order by a"), ["6", "7", "SELECT 2"]);
}

#[test]
fn a_retried_transaction_gets_the_same_numbers_of_a_sequence() {
    let server = Server::start();
    let (mut one, mut other) = (server.log_in(), server.log_in());
    one.query("create table t (a int primary key, b int); insert into t values (1, 0), (2, 0)");
    one.query("create table s (id serial primary key, n int); insert into s (n) values (0)");
    assert_eq!(one.query("begin isolation level serializable"), ["BEGIN"]);
    assert_eq!(one.query("select count(*) from t where b < 10"), ["2", "SELECT 1"]);
    let insert = "insert into s (n) select a from t returning id";
    assert_eq!(one.query(insert), ["2", "3", "INSERT 0 2"]);
    assert_eq!(other.query("update t set b = 5 where a = 1"), ["UPDATE 1"]);
    assert_eq!(one.query("commit"), ["COMMIT"]);
    let rows = other.query("select id + 10 * n from s order by id");
    assert_eq!(rows, ["1", "12", "23", "SELECT 3"]);
}

#[test]
fn a_retried_transaction_begins_with_the_same_current_numbers() {
    let server = Server::start();
    let (mut one, mut other) = (server.log_in(), server.log_in());
    one.query("create table t (a int primary key, b int); insert into t values (1, 0)");
    one.query("create table orders (id serial); create table lines (id int, b int)");
    one.query("insert into orders default values");
    one.query("begin isolation level serializable");
    one.query("insert into lines select currval('orders_id_seq'), a from t");
    one.query("insert into orders default values");
    assert_eq!(other.query("update t set b = 5"), ["UPDATE 1"]);
    assert_eq!(one.query("commit"), ["COMMIT"]);
    assert_eq!(other.query("select id from lines"), ["1", "SELECT 1"]);
}

#[test]
fn a_transaction_is_retried_with_the_error_that_a_savepoint_has_undone() {
    let server = Server::start();
    let (mut one, mut other) = (server.log_in(), server.log_in());
    one.query("create table t (a int primary key, b int); insert into t values (1, 0), (2, 0)");
    assert_eq!(one.query("begin isolation level serializable"), ["BEGIN"]);
    assert_eq!(one.query("select count(*) from t where b < 10"), ["2", "SELECT 1"]);
    assert_eq!(one.query("savepoint s"), ["SAVEPOINT"]);
    assert_eq!(one.query("insert into t values (1, 1)"), ["error 23505"]);
    assert_eq!(one.query("rollback to s"), ["ROLLBACK"]);
    assert_eq!(one.query("update t set b = 7 where a = 2"), ["UPDATE 1"]);
    assert_eq!(other.query("update t set b = 5 where a = 1"), ["UPDATE 1"]);
    assert_eq!(one.query("commit"), ["COMMIT"]);
    assert_eq!(other.query("select b from t order by a"), ["5", "7", "SELECT 2"]);
}

#[test]
fn a_retried_transaction_takes_and_frees_its_advisory_locks_once() {
    let server = Server::start();
    let (mut one, mut other) = (server.log_in(), server.log_in());
    one.query("create table t (a int primary key, b int); insert into t values (1, 0), (2, 0)");
    one.query("select pg_advisory_lock(8), pg_advisory_lock(8)");
    assert_eq!(one.query("begin isolation level serializable"), ["BEGIN"]);
    assert_eq!(one.query("select count(*) from t where b < 10"), ["2", "SELECT 1"]);
    assert_eq!(one.query("select pg_try_advisory_lock(7)"), ["t", "SELECT 1"]);
    assert_eq!(one.query("select pg_advisory_unlock(8)"), ["t", "SELECT 1"]);
    assert_eq!(one.query("update t set b = 7 where a = 2"), ["UPDATE 1"]);
    assert_eq!(other.query("update t set b = 5 where a = 1"), ["UPDATE 1"]);
    assert_eq!(one.query("commit"), ["COMMIT"]);

    let try_both = "select pg_try_advisory_lock(7), pg_try_advisory_lock(8)";
    assert_eq!(other.query(try_both), ["f|f", "SELECT 1"]);
    for lock in [7, 8] {
        assert_eq!(one.query(&format!("select pg_advisory_unlock({lock})")), ["t", "SELECT 1"]);
    }
    assert_eq!(other.query(try_both), ["t|t", "SELECT 1"]);
}

#[test]
fn a_lock_is_free_for_others_once_its_session_has_been_answered() {
    let server = Server::start();
    let (mut one, mut other) = (server.log_in(), server.log_in());
    one.query("create table t (a int primary key); insert into t values (1)");
    let skips = "select a from t for update skip locked";
    for round in 0..50 {
        one.query("select pg_advisory_lock(1)");
        one.query("select pg_advisory_unlock(1)");
        let answer = other.query("select pg_try_advisory_xact_lock(1)");
        assert_eq!(answer, ["t", "SELECT 1"], "round {round}");
        one.query("begin; select a from t for update");
        assert_eq!(other.query(skips), ["SELECT 0"]);
        one.query("commit");
        assert_eq!(other.query(skips), ["1", "SELECT 1"], "round {round}");
    }
}

#[test]
fn a_statement_ends_when_its_client_or_its_time_limit_says_so() {
    let server = Server::start();
    let (mut one, mut other) = (server.log_in(), server.log_in());
    one.query("create table t (a int primary key); insert into t values (1)");
    one.query("begin; delete from t");
    let key = other.cancel_key.clone();
    let waiting = std::thread::spawn(move || (other.query("delete from t"), other));
    std::thread::sleep(Duration::from_millis(100));
    // A wrong secret cancels nothing.
    for last in [1, 0] {
        assert!(!waiting.is_finished());
        let mut canceller = Client { stream: server.connect(), cancel_key: Vec::new() };
        let mut request = [&CANCEL.to_be_bytes()[..], &key].concat();
        *request.last_mut().expect("it has a secret") ^= last;
        canceller.send_packet(&request);
        std::thread::sleep(Duration::from_millis(100));
    }
    let (answer, mut other) = waiting.join().expect("it ends");
    assert_eq!(answer, ["error 57014"]);
    other.query("set statement_timeout = 50");
    assert_eq!(other.query("delete from t"), ["error 57014"]);
    one.query("rollback");
    other.query("reset statement_timeout");
    assert_eq!(other.query("delete from t"), ["DELETE 1"]);
}

#[test]
fn pg_locks_has_the_advisory_locks_that_are_held() {
    let server = Server::start();
    let (mut one, mut other) = (server.log_in(), server.log_in());
    let process = one.query("select pg_backend_pid()").remove(0);
    let held = format!(
        "select concat_ws(' ', classid, objid, objsubid, mode) from pg_locks
         where locktype = 'advisory' and granted and pid = {process} order by objid"
    );
    one.query("select pg_advisory_lock_shared(4294967298)");
    one.query("begin; select pg_advisory_xact_lock(3, -1)");
    let both = ["1 2 1 ShareLock", "3 4294967295 2 ExclusiveLock", "SELECT 2"];
    assert_eq!(other.query(&held), both);
    one.query("commit");
    assert_eq!(other.query(&held), ["1 2 1 ShareLock", "SELECT 1"]);
    one.query("select pg_advisory_unlock_all()");
    assert_eq!(other.query(&held), ["SELECT 0"]);
}
