//! What the views of tables and indexes count, also where statements run again.

use crate::isolation::concurrency::fails;
use crate::memory_host::{Client, MemoryHost};

const WRITES: &str = "n_tup_ins, n_tup_upd, n_tup_del, n_live_tup";
const READS: &str = "seq_scan, seq_tup_read, idx_scan, idx_tup_fetch";

/// The rows of an answer, side by side.
fn rows(client: &mut Client, query: &str) -> String {
    let answer = client.query(query, "");
    assert!(!answer.contains("ERROR"), "{query}: {answer}");
    answer.lines().skip(1).collect::<Vec<_>>().join(" ")
}

fn of_tables(client: &mut Client, columns: &str) -> String {
    rows(client, &format!("select relname, {columns} from pg_stat_user_tables order by 1"))
}

/// On the second host, every read waits and every long statement begins again.
fn clients() -> [Client; 2] {
    [false, true].map(|is_hard| {
        let mut host = MemoryHost::default();
        (host.holds_rows, host.gives_way_after) = (is_hard, is_hard.then_some(50));
        host.connect()
    })
}

#[test]
fn each_written_row_counts_once_for_the_table_that_has_it() {
    for mut client in clients() {
        for statement in [
            "create table t (id serial primary key, v int) partition by range (id);
             create table low partition of t for values from (0) to (11);
             create table high partition of t default;
             create table child (t int references t on delete cascade)",
            "insert into t (v) select generate_series(1, 30)",
            "insert into child values (1), (1), (2)",
            "insert into t values (3, 0), (31, 0) on conflict (id) do update set v = 0",
            "update t set id = 40 where id = 4",
            "delete from t where id = 1",
            "begin; update t set v = 1 where id between 11 and 15; rollback",
        ] {
            rows(&mut client, statement);
        }
        assert_eq!(client.query("copy child from stdin", "5\n6\n"), "COPY 2\n");
        let counts = "child|5|0|2|3 high|22|5|0|22 low|10|1|2|8 t|0|0|0|0";
        assert_eq!(of_tables(&mut client, WRITES), counts);
        let tuples = "select reltuples from pg_class where relname in ('t', 'low_pkey') order by 1";
        assert_eq!(rows(&mut client, tuples), "8 30");
        let totals = "select tup_inserted, tup_updated, tup_deleted, xact_rollback, numbackends
                      from pg_stat_database where datname = current_database()";
        assert_eq!(rows(&mut client, totals), "37|6|4|1|1");
    }
}

#[test]
fn a_statement_that_runs_again_after_a_conflict_counts_once() {
    let mut host = MemoryHost::default();
    let (mut client, mut other) = (host.connect(), host.another_node().connect());
    rows(&mut client, "create table t (id int primary key, v int); insert into t values (1, 0)");
    client.competitor = Some(Box::new(move || drop(other.query("update t set v = v + 1", ""))));
    assert_eq!(rows(&mut client, "update t set v = v + 1 returning v"), "2 UPDATE 1");
    assert_eq!(of_tables(&mut client, "n_tup_upd"), "t|1");
    let ends = "select xact_rollback from pg_stat_database where datname = current_database()";
    assert_eq!(rows(&mut client, ends), "0");
}

#[test]
fn scans_count_for_the_table_or_the_indexes_that_they_search() {
    // Reads that wait would keep the planner from its estimates, and so change the plans.
    for gives_way_after in [None, Some(50)] {
        let mut host = MemoryHost::default();
        host.gives_way_after = gives_way_after;
        let mut client = host.connect();
        for statement in [
            "create table t (id int primary key, a int, b int, tags int[], unused int);
             create table plain (a int);
             insert into t select g, g, g, array[g], g from generate_series(1, 300) g;
             create index on t (a); create index on t (b); create index on t using gin (tags);
             create index on t (unused)",
            "select pg_stat_reset()",
            "select * from t",
            "select max(a + b) from t",
            "select * from t where id = 5",
            "select * from t where a between 1 and 3",
            "select b from t where b = 7",
            "select * from t where tags @> array[9]",
        ] {
            rows(&mut client, statement);
        }
        assert_eq!(of_tables(&mut client, READS), "plain|0|0|NULL|NULL t|2|600|4|5");
        let indexes =
            |columns| format!("select {columns} from pg_stat_user_indexes order by indexrelname");
        let all = indexes("indexrelname, idx_scan, idx_tup_read, idx_tup_fetch");
        let counts = "t_a_idx|1|3|3 t_b_idx|1|1|0 t_pkey|1|1|1 t_tags_idx|1|1|1 t_unused_idx|0|0|0";
        assert_eq!(rows(&mut client, &all), counts);
        rows(&mut client, "select pg_stat_reset_single_table_counters('t_a_idx'::regclass)");
        rows(&mut client, "select * from t where a = 1 or b = 2");
        assert_eq!(rows(&mut client, &indexes("idx_scan")), "1 2 1 1 0");
    }
}

#[test]
fn the_views_of_the_extension_exist_with_it_and_hide_no_table() {
    let mut host = MemoryHost::default();
    host.set_feature_level(5);
    let mut client = host.connect();
    fails(&client.query("create extension pg_stat_statements", ""), "0A000");
    host.set_feature_level(6);
    fails(&client.query("table pg_stat_statements", ""), "42P01");
    rows(&mut client, "create schema tools; create extension pg_stat_statements schema tools");
    rows(&mut client, "grant select on tools.pg_stat_statements to public");
    rows(&mut client, "create view slow as select query from tools.pg_stat_statements; table slow");
    rows(&mut client, "select queryid from tools.pg_stat_statements(true)");
    assert_eq!(rows(&mut client, "select dealloc from pg_stat_statements_info"), "0");
    assert_eq!(rows(&mut client, "select to_regclass('pg_stat_statements') is not null"), "t");
    fails(&client.query("table public.pg_stat_statements", ""), "42P01");
    rows(&mut client, "create table pg_stat_statements as select 7 as own");
    assert_eq!(rows(&mut client, "table pg_stat_statements"), "7");
}

#[test]
fn the_size_of_the_wal_is_not_null() {
    let [mut client, _] = clients();
    let query = "select count(*), sum(size) from pg_ls_waldir() where name ~ '^[0-9A-F]{24}$'";
    assert_eq!(rows(&mut client, query), "1|0");
}
