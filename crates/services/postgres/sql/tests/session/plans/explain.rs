//! EXPLAIN shows estimates, and with ANALYZE what each node has done.

use crate::memory_host::{Client, MemoryHost};

fn client() -> Client {
    let mut client = MemoryHost::default().connect();
    client.measure(
        "create table t (id int primary key, n int, m int); create index on t (n);
         insert into t select g, g % 100, g % 2 from generate_series(1, 500) g",
    );
    client
}

fn lines(client: &mut Client, statement: &str) -> Vec<String> {
    client.measure(statement).0.lines().skip(1).map(str::to_owned).collect()
}

#[test]
fn analyze_counts_rows_loops_and_removed_rows() {
    let query = "explain (analyze, costs off) select * from t a join t b on b.id = a.n + 1
                 where a.m = 1 order by a.id desc limit 3";
    assert_eq!(
        lines(&mut client(), query),
        [
            "Limit (actual rows=3 loops=1)",
            "  ->  Nested Loop (actual rows=3 loops=1)",
            "        ->  Index Scan Backward using t_pkey on t (actual rows=3 loops=1)",
            "              Rows Removed by Filter: 3",
            "        ->  Index Scan using t_pkey on t (actual rows=1 loops=3)",
        ]
    );
}

#[test]
fn estimates_come_from_the_values_of_the_run() {
    let mut client = client();
    client.measure("prepare q as select * from t where n < $1");
    let plan = lines(&mut client, "explain execute q (3)");
    assert_eq!(plan, ["Index Scan using t_n_idx on t  (cost=10.00..145.00 rows=15 width=12)"]);
    let json = lines(&mut client, "explain (analyze, format json) execute q (3)").concat();
    for field in ["\"Node Type\": \"Index Scan\"", "\"Plan Rows\": 15", "\"Actual Rows\": 15"] {
        assert!(json.contains(field), "{json}");
    }
}

#[test]
fn analyze_runs_a_write() {
    let mut client = client();
    assert_eq!(
        lines(&mut client, "explain (analyze, costs off) delete from t where n = 7"),
        ["Delete on t", "  ->  Index Scan using t_n_idx on t (actual rows=5 loops=1)"]
    );
    lines(&mut client, "explain delete from t");
    assert_eq!(lines(&mut client, "select count(*) from t"), ["495"]);
}
