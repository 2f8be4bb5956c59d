//! Tables whose rows are in several groups.

use crate::client::{Client, Server};
use std::sync::atomic::{AtomicBool, Ordering};

/// The groups that have rows of a table, in the order of the rows.
fn groups(client: &mut Client, table: &str) -> Vec<String> {
    let text = format!(
        "select groupid from quorate_shards where tablename = '{table}' and indexname is null"
    );
    let mut groups = client.query(&text);
    groups.pop();
    groups
}

#[test]
#[ignore = "processes"]
fn a_table_in_two_groups_answers_as_one() {
    let server = Server::start();
    let mut one = server.log_in();
    one.query("create table t (a int primary key, b int); create index on t (b)");
    one.query("create table child (a serial primary key, t int references t)");
    one.query("insert into t select i, i % 10 from generate_series(1, 1000) i");
    assert_eq!(groups(&mut one, "t"), ["16"]);
    assert_eq!(one.query("alter table t split at values (501)"), ["ALTER TABLE"]);
    assert_eq!(groups(&mut one, "t"), ["16", "17"]);
    let halves = "select groupid, round(bytes / sum(bytes) over (), 1) between 0.3 and 0.7 \
                  from quorate_shard_sizes where tablename = 't' and indexname is null order by 1";
    assert_eq!(one.query(halves), ["16|t", "17|t", "SELECT 2"]);

    // Rows, indexes and constraints reach over the border.
    let sums = "select count(*), sum(a), min(b), max(b) from t";
    assert_eq!(one.query(sums), ["1000|500500|0|9", "SELECT 1"]);
    let neighbours = "select a from t where a between 499 and 503 order by a desc";
    assert_eq!(one.query(neighbours), ["503", "502", "501", "500", "499", "SELECT 5"]);
    assert_eq!(one.query("select count(*) from t where b = 3"), ["100", "SELECT 1"]);
    assert_eq!(one.query("insert into t values (700, 1)"), ["error 23505"]);
    assert_eq!(one.query("insert into child (t) values (3), (700)"), ["INSERT 0 2"]);
    assert_eq!(one.query("delete from t where a = 700"), ["error 23503"]);

    // A transaction is whole, or nothing of it is there.
    one.query("begin; update t set b = b + 1; rollback");
    assert_eq!(one.query(sums), ["1000|500500|0|9", "SELECT 1"]);
    assert_eq!(one.query("update t set b = b + 1"), ["UPDATE 1000"]);
    let mut other = server.log_in();
    assert_eq!(other.query(sums), ["1000|500500|1|10", "SELECT 1"]);

    // Definitions change for all groups at once.
    one.query("prepare p as select * from t where a = 900");
    other.query("alter table t add column c text default 'new'");
    assert_eq!(one.query("select c from t where a = 900"), ["new", "SELECT 1"]);
    assert_eq!(other.query("alter table t alter column b type text"), ["ALTER TABLE"]);
    assert_eq!(one.query("select b from t where a in (1, 900)"), ["2", "1", "SELECT 2"]);

    assert_eq!(one.query("alter table t move to group 17"), ["ALTER TABLE"]);
    assert_eq!(groups(&mut one, "t"), ["17"]);
    assert_eq!(one.query("select count(*) from t where b = '3'"), ["100", "SELECT 1"]);
    assert_eq!(one.query("alter table t move to group 16"), ["ALTER TABLE"]);
    assert_eq!(groups(&mut one, "t"), ["16"]);
    assert_eq!(one.query("select count(*), sum(a) from t"), ["1000|500500", "SELECT 1"]);

    assert_eq!(one.query("alter table t move to group 99"), ["error 42704"]);
    assert_eq!(one.query("begin; alter table t move"), ["BEGIN", "error 25001"]);
    one.query("rollback");
    assert_eq!(one.query("alter table nothing split at values (1)"), ["error 42P01"]);
    assert_eq!(one.query("drop table child, t"), ["DROP TABLE"]);
}

#[test]
#[ignore = "processes"]
fn large_values_stay_with_their_rows() {
    let server = Server::start();
    let mut client = server.log_in();
    let mut expect = |query: &str, answer: &str| assert_eq!(client.query(query)[0], answer);
    let body = "repeat(md5(n || ':' || abs(a)), case abs(a) when 7 then 9000 else 1000 end)";
    let check = format!("select count(*), sum(views) from t where body = {body}");
    expect("create table t (a int primary key, views int, n int, body text)", "CREATE TABLE");
    // These are staged.
    let rows = "from generate_series(1, 20) a, (values (0)) v (n)";
    expect(&format!("insert into t select a, 0, n, {body} {rows}"), "INSERT 0 20");
    expect("alter table t split at values (11)", "ALTER TABLE");
    expect("update t set views = 1", "UPDATE 20");
    expect(&check, "20|20");
    let sizes = "select count(*) from quorate_shard_sizes where tablename = 't' and bytes > 320000";
    expect(sizes, "2");
    expect("select reltuples from pg_class where relname = 't'", "20");
    expect(&format!("update t set n = 1, body = {}", body.replace("n ||", "1 ||")), "UPDATE 20");
    expect("update t set a = -a where a > 15", "UPDATE 5");
    expect("alter table t move to group 17", "ALTER TABLE");
    expect(&check, "20|20");
    expect("delete from t", "DELETE 20");
    expect("select pg_relation_size('t')", "0");
}

#[test]
fn a_snapshot_lacks_a_commit_in_another_group_that_was_sent_after_it() {
    let server = Server::start();
    let [mut other, mut writer, mut reader] = [(); 3].map(|()| server.log_in());
    other.query("create table visits (id int); create table accounts as select 100 as balance");
    assert_eq!(other.query("alter table accounts move"), ["ALTER TABLE"]);
    writer.query("begin; update accounts set balance = 0");
    // The clock of the first group runs ahead.
    (0..10).for_each(|_| drop(other.query("insert into visits values (1)")));
    reader.query("begin isolation level repeatable read; select count(*) from visits");
    assert_eq!(writer.query("commit"), ["COMMIT"]);
    assert_eq!(reader.query("select balance from accounts"), ["100", "SELECT 1"]);
}

/// Money moves between two tables while the rows of both move between groups.
#[test]
#[ignore = "processes"]
fn transactions_go_on_while_rows_move() {
    let server = Server::start();
    let mut mover = server.log_in();
    mover.query(
        "create table a (i int primary key, v int); create table b (i int primary key, v int)",
    );
    mover.query("insert into a select i, 0 from generate_series(1, 300) i");
    mover.query("insert into b select i, 0 from generate_series(1, 300) i");
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for seed in 1..=3 {
            let (server, is_over) = (&server, &is_over);
            scope.spawn(move || {
                let mut client = server.log_in();
                let (mut row, mut count) = (seed, 0);
                while !is_over.load(Ordering::Relaxed) || count < 20 {
                    row = (row * 31 + 7) % 300 + 1;
                    let transfer = format!(
                        "begin; update a set v = v + 1 where i = {row}; \
                         update b set v = v - 1 where i = {}; commit",
                        301 - row
                    );
                    let answer = client.query(&transfer);
                    assert_eq!(answer, ["BEGIN", "UPDATE 1", "UPDATE 1", "COMMIT"]);
                    let sum = "select sum(v) from (select v from a union all select v from b) x";
                    assert_eq!(client.query(sum), ["0", "SELECT 1"]);
                    count += 1;
                }
            });
        }
        for statement in [
            "alter table a split at values (100)",
            "alter table b move",
            "alter table a move before values (50) to group 17",
            "alter table b move from values (200) to group 16",
            "alter table a move to group 16",
        ] {
            assert_eq!(mover.query(statement), ["ALTER TABLE"], "{statement}");
        }
        is_over.store(true, Ordering::Relaxed);
    });
}
