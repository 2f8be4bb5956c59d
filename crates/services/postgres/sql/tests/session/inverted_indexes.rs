//! GIN indexes: which conditions they serve, and what a transaction relies on that reads them.

use crate::concurrency::{fails, run};
use crate::memory_host::MemoryHost;

#[test]
fn conditions_on_elements_are_served_by_an_index() {
    let mut client = MemoryHost::default().connect();
    run(&mut client, "create extension pg_trgm", "CREATE EXTENSION");
    let table = "create table t(id int primary key, tags text[], data jsonb, name varchar(20))";
    run(&mut client, table, "CREATE TABLE");
    for key in ["tags", "data jsonb_path_ops", "name gin_trgm_ops"] {
        run(&mut client, &format!("create index on t using gin ({key})"), "CREATE INDEX");
    }
    let served = [
        ("tags @> '{red}'", "t_tags_idx"),
        ("'{red}' <@ tags", "t_tags_idx"),
        ("tags && '{red,blue}'", "t_tags_idx"),
        ("data @> '{\"a\": 1}'", "t_data_idx"),
        ("name like '%abc%'", "t_name_idx"),
        ("name ilike '%abc%' and id > 5", "t_name_idx"),
    ];
    for (condition, index) in served {
        let plan = client.query(&format!("explain select * from t where {condition}"), "");
        assert!(plan.contains(&format!("Index Scan using {index}")), "{condition}: {plan}");
    }
    for condition in ["data ? 'a'", "tags <@ '{red}'", "not tags @> '{red}'", "tags @> tags"] {
        let plan = client.query(&format!("explain select * from t where {condition}"), "");
        assert!(plan.contains("Seq Scan on t"), "{condition}: {plan}");
    }
}

#[test]
fn a_row_that_a_search_would_have_found_is_a_conflict() {
    let mut host = MemoryHost::default();
    let (mut first, mut second) = (host.connect(), host.connect());
    run(&mut first, "create table t(id int primary key, tags text[])", "CREATE TABLE");
    run(&mut first, "create index on t using gin (tags)", "CREATE INDEX");
    run(&mut first, "create table seen(red int)", "CREATE TABLE");
    for (tag, conflicts) in [("blue", false), ("red", true)] {
        run(&mut first, "begin isolation level serializable", "BEGIN");
        run(&mut first, "select count(*) from t where tags @> '{red}'", "count\n0");
        let insert = format!("insert into t select count(*), '{{{tag}}}' from t");
        run(&mut second, &insert, "INSERT 0 1");
        run(&mut first, "insert into seen values (0)", "INSERT 0 1");
        match conflicts {
            true => fails(&first.query("commit", ""), "40001"),
            false => run(&mut first, "commit", "COMMIT"),
        }
    }
}
