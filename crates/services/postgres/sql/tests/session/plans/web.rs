//! Web: the statements of object mappers read a few rows of large tables.
//!
//! The counts include the planner's probes.

use crate::memory_host::{Client, MemoryHost};

/// The smallest table has 1,000 rows.
const TABLES: &str = include_str!("../../plans/web_tables.sql");
/// Each has a comment with the lines of its answer, and the rows and entries that it may read.
const STATEMENTS: &str = include_str!("../../plans/web.sql");

#[test]
#[ignore = "slow"]
fn statements_read_what_they_touch() {
    let mut client = MemoryHost::with_shared_locks().connect();
    client.measure(TABLES);
    let mut faults = Vec::new();
    for text in STATEMENTS.split_terminator(";\n") {
        let (comment, statement) = text.split_once('\n').unwrap();
        let numbers = comment.split([' ', ',']).filter_map(|word| word.parse().ok());
        let [rows, reads_max]: [usize; 2] = numbers.collect::<Vec<_>>().try_into().unwrap();
        client.measure("begin");
        let (answer, reads) = client.measure(statement);
        // A lock that the leader gives has the statement run twice.
        let reads = reads.rows / if statement.contains("for update") { 2 } else { 1 };
        client.measure("rollback");
        if answer.lines().count() != 1 + rows || reads > reads_max {
            let plan = client.query(&format!("explain {statement}"), "");
            faults.push(format!(
                "{statement}\n{} lines, {reads} read\n{plan}",
                answer.lines().count()
            ));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

fn numbers(host: &mut MemoryHost) -> Client {
    let mut client = host.connect();
    client.measure(
        "create table t (id int primary key, n int); create index on t (n desc);
         insert into t select g, nullif(g % 50, 0) from generate_series(1, 300) g",
    );
    client
}

#[test]
fn a_whole_key_is_read_with_a_get() {
    let mut client = numbers(&mut MemoryHost::default());
    for statement in ["select * from t where id = 7", "update t set id = 7 where id = 7"] {
        let (_, reads) = client.measure(statement);
        assert_eq!((reads.gets, reads.scans), (1, 0), "{statement}");
    }
}

#[test]
fn extremes_skip_nulls() {
    let mut client = numbers(&mut MemoryHost::default());
    let (answer, reads) = client.measure("select min(n), max(n) from t");
    assert_eq!(answer, "min|max\n1|49\n");
    assert!(reads.rows < 50, "{reads:?}");
}

#[test]
fn a_serializable_reader_conflicts_only_with_what_it_has_fetched() {
    for (query, write, conflicts) in [
        ("select id from t order by id limit 2", "delete from t where id = 2", true),
        ("select id from t order by id limit 2", "insert into t values (0, 0)", true),
        ("select id from t order by id limit 2", "delete from t where id = 3", false),
        ("select max(id) from t", "insert into t values (301, 0)", true),
        ("select max(id) from t", "delete from t where id = 299", false),
        (
            "select id from t where id > 299 order by id limit 2",
            "insert into t values (999, 0)",
            true,
        ),
        ("select id from t where id = 500", "insert into t values (500, 0)", true),
        ("select id from t where id = 500", "insert into t values (501, 0)", false),
    ] {
        let mut host = MemoryHost::default();
        let (mut reader, mut writer) = (numbers(&mut host), host.connect());
        reader.measure("create table commits (n int)");
        reader.measure(&format!("begin isolation level serializable; {query}"));
        writer.measure(write);
        let answer = reader.query("insert into commits values (1); commit", "");
        assert_eq!(answer.contains("40001"), conflicts, "{query}; {write}");
    }
}

#[test]
fn claims_skip_locked_jobs_in_the_order_of_the_index() {
    let mut host = MemoryHost::with_shared_locks();
    numbers(&mut host);
    let claim = "begin; select id from t where n is not null
                 order by n desc, id limit 1 for update skip locked";
    let mut workers: Vec<Client> = (0..8).map(|_| host.connect()).collect();
    let claimed: Vec<String> = workers.iter_mut().map(|worker| worker.measure(claim).0).collect();
    assert_eq!(
        claimed,
        [49, 99, 149, 199, 249, 299, 48, 98].map(|id| format!("BEGIN\nid\n{id}\n"))
    );
}

#[test]
fn a_backward_scan_passes_the_pieces_of_long_rows() {
    let mut client = MemoryHost::default().connect();
    client.measure(
        "create table t (id int primary key, body text);
         insert into t values (1, 'a'), (2, repeat('b', 600000)), (3, repeat('c', 300000))",
    );
    let (answer, _) = client.measure("select id, length(body) from t order by id desc limit 2");
    assert_eq!(answer, "id|length\n3|300000\n2|600000\n");
}

#[test]
fn an_index_that_has_all_columns_is_read_alone() {
    let mut client = MemoryHost::default().connect();
    client.measure(
        "create type mood as enum ('sad', 'glad');
         create table t (id int, region varchar(9), at timestamptz, tag uuid, mood mood, gone date,
                         state varchar(9), price numeric, primary key (region, id));
         create index on t (at desc, tag, mood) where gone is null and state = 'new';
         create index on t (price);
         insert into t values
           (1, 'north', '2024-01-01 00:00+00', md5('a')::uuid, 'glad', null, 'new', 1.50),
           (-2, '', 'infinity', null, 'sad', null, 'new', 1.5),
           (3, 'south', '2024-01-02 00:00+00', null, null, null, 'done', 2)",
    );
    let new = "from t where gone is null and state = 'new' and at > '2000-01-01' order by at";
    for (query, gets) in [
        (format!("select id, region, at, tag, mood, gone, state {new}"), 0),
        (format!("select count(*) from (select {new}) as new"), 0),
        // A key does not tell 1.5 from 1.50.
        ("select price from t where price < 2 order by id".to_owned(), 2),
    ] {
        let (answer, reads) = client.measure(&query);
        assert_eq!((reads.gets, reads.rows), (gets, 2 + gets), "{query}");
        let plain = format!("set quorate.plan = plain; {query}; reset quorate.plan");
        assert_eq!(client.measure(&plain).0, format!("SET\n{answer}RESET\n"));
    }
}

#[test]
fn a_short_index_counts_the_rows_of_a_wide_table() {
    let mut client = MemoryHost::default().connect();
    client.measure(
        "create table t (id int primary key, n int, body text); create index on t (n);
         insert into t select g, nullif(g % 3, 0), repeat('x', 200)
         from generate_series(1, 1100) g",
    );
    assert_eq!(client.measure("select count(*) from t").0, "count\n1100\n");
    let (plan, _) = client.measure("explain select count(*) from t");
    assert!(plan.contains("Index Only Scan using t_n_idx"), "{plan}");
}

#[test]
fn the_writes_of_a_with_happen_although_no_row_is_wanted() {
    let mut client = numbers(&mut MemoryHost::default());
    for (id, end) in [(1, "limit 0"), (2, "where false")] {
        client.measure(&format!(
            "with d as (delete from t where id = {id} returning 1) select from d {end}"
        ));
    }
    assert_eq!(client.measure("select min(id) from t").0, "min\n3\n");
}
