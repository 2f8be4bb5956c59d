//! Large statements and transactions lock their rows, and no others.

use mutants::{ShrunkThresholds, Threshold};

use super::{clusters, nodes};
use crate::isolation::concurrency::{fails, run};
use crate::schema_changes::migrations::{is_done, waits, works};

const TABLES: &str = "
    create table t (id int primary key, n int);
    insert into t select g, 0 from generate_series(1, 40) g;
    create table child (id int primary key references t on delete cascade)";
const ODD: &str = "update t set n = n + 1 where id % 2 = 1";
/// Each locks the rows with odd numbers.
const BATCHES: [&str; 7] = [
    ODD,
    "delete from t where id % 2 = 1",
    "select from t where id % 2 = 1 for update",
    "insert into t select generate_series(1, 39, 2) on conflict (id) do update set n = 1",
    "merge into t using generate_series(1, 39, 2) g on id = g when matched then delete",
    "do $$ begin for i in 1..39 by 2 loop update t set n = 1 where id = i; end loop; end $$",
    "insert into child select generate_series(1, 39, 2)",
];

fn large_from(rows: usize) -> ShrunkThresholds {
    ShrunkThresholds::new(&[(Threshold::ReservedRows, rows)].into())
}

#[test]
fn a_large_delete_waits_for_a_locked_row_and_looks_at_it_again() {
    // As a range, and as a list.
    for rows in [1, 5] {
        let _shrunk = large_from(rows);
        for [mut holder, mut purge] in clusters(TABLES) {
            works(&mut holder, "begin; update t set n = 1 where id = 7");
            waits(&mut purge, "delete from t where n = 0");
            works(&mut holder, "update t set n = 1 where id = 30; commit");
            assert_eq!(purge.resume(), "DELETE 38\n");
            run(&mut holder, "select id from t", "id\n7\n30");
        }
    }
}

#[test]
fn a_batch_holds_its_rows_and_leaves_those_between_them() {
    let _shrunk = large_from(5);
    for [mut batch, mut other] in clusters(TABLES) {
        for statement in BATCHES {
            works(&mut batch, &format!("begin; savepoint s; {statement}"));
            let free =
                "select count(*), sum(id % 2) from (select * from t for update skip locked) f";
            run(&mut other, free, "count|sum\n20|0");
            waits(&mut other, "select n from t where id = 39 for update");
            works(&mut batch, "rollback to s");
            assert_eq!(other.resume(), "n\n0\n", "{statement}");
            works(&mut batch, "commit");
        }
        assert_eq!(batch.reservations, 0);
    }
}

#[test]
fn a_batch_waits_for_its_last_row_and_commits() {
    let _shrunk = large_from(5);
    for statement in BATCHES {
        for [mut batch, mut other] in clusters(TABLES) {
            works(&mut other, "begin; select from t where id = 39 for update");
            waits(&mut batch, &format!("begin; {statement}"));
            works(&mut other, "commit");
            is_done(&batch.resume(), statement);
            works(&mut batch, "commit");
        }
    }
}

#[test]
fn a_row_that_changes_between_snapshot_and_set_is_read_again() {
    let _shrunk = large_from(5);
    for statement in [ODD, BATCHES[2], BATCHES[3]] {
        for [mut batch, mut other] in clusters(TABLES) {
            works(&mut batch, "begin; update t set n = 1 where id = 2");
            batch.after_snapshot =
                Some(Box::new(move || works(&mut other, "update t set n = 5 where id = 39")));
            works(&mut batch, &format!("{statement}; commit"));
        }
    }
}

#[test]
fn transactions_on_interleaved_rows_neither_wait_nor_deadlock() {
    let _shrunk = large_from(3);
    for mut clients in clusters::<2>(TABLES) {
        clients.iter_mut().for_each(|client| works(client, "begin"));
        for rows in ["id in (19, 20)", "id in (1, 2, 39, 40)", "id % 10 < 2", "id % 3 = 0", "true"]
        {
            for (rest, client) in clients.iter_mut().enumerate() {
                works(client, &format!("update t set n = 1 where {rows} and id % 2 = {rest}"));
            }
        }
        clients.iter_mut().for_each(|client| works(client, "commit"));
        run(&mut clients[0], "select sum(n) from t", "sum\n40");
    }
}

#[test]
fn a_circle_through_sets_is_a_deadlock() {
    let _shrunk = large_from(5);
    for [mut first, mut second] in clusters(TABLES) {
        works(&mut first, &format!("begin; savepoint s; {ODD}; rollback to s; {ODD}"));
        works(&mut second, "begin; insert into child values (1); delete from t where id % 2 = 0");
        waits(&mut first, "update t set n = 1");
        fails(&second.query(ODD, ""), "40P01");
        assert_eq!(first.resume(), "UPDATE 40\n");
    }
}

#[test]
fn a_lost_set_loses_no_update() {
    let _shrunk = large_from(5);
    let (host, [mut batch, mut other]) = nodes(TABLES);
    works(&mut batch, &format!("begin; {ODD}"));
    host.lose_locks();
    works(&mut other, "update t set n = 5 where id = 39");
    fails(&batch.query("commit", ""), "40001");
}

#[test]
fn a_transaction_locks_rows_after_a_bulk_load() {
    let [[mut batch, mut other], _] = clusters(TABLES);
    works(&mut batch, "begin; insert into t select generate_series(100, 10200)");
    works(&mut batch, "update t set n = 1 where id = 1; insert into t values (50)");
    fails(&other.query("select from t where id = 1 for update nowait", ""), "55P03");
    waits(&mut other, "insert into t values (50)");
}

#[test]
fn a_large_serializable_update_keeps_writers_from_the_rows_that_it_has_passed() {
    let _shrunk = large_from(5);
    for [mut batch, mut other] in clusters(TABLES) {
        works(&mut batch, &format!("begin isolation level serializable; {ODD}"));
        waits(&mut other, "update t set n = 5 where id = 2");
        works(&mut batch, "commit");
    }
}
