//! GIN indexes: which conditions they serve, and what a transaction depends on that reads them.

use mutants::{Assertions, Bug, plant};

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::{Client, MemoryHost};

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

/// Texts with an index that was built at a feature level.
fn texts(level: u32) -> (MemoryHost, Client) {
    let mut host = MemoryHost::default();
    host.set_feature_level(level);
    let mut client = host.connect();
    client.measure(
        "create table t (id int primary key, body text, views numeric default 1.0);
         create index words on t using gin (to_tsvector('simple', body));
         insert into t select g, (array['red harbour', 'harbour red', 'harbours', 'blue sea', null])
         [1 + g % 5] || ' w' || g from generate_series(1, 60) g",
    );
    (host, client)
}

/// Whether the index finds the rows of a table scan, and how many of them it reads for that.
fn search(client: &mut Client, query: &str) -> (bool, usize) {
    let [(plain, _), (found, reads)] = ["plain", "cheapest"].map(|plan| {
        client.measure(&format!("set quorate.plan = {plan}"));
        client.measure(&format!(
            "select array_agg(id order by id) from t where to_tsvector('simple', body) @@ '{query}'"
        ))
    });
    (plain == found, reads.gets)
}

/// The gets of a statement that reads no row.
const CATALOG_GETS: usize = 4;

#[test]
fn a_search_for_whole_words_reads_no_rows() {
    let (_host, mut client) = texts(7);
    for query in ["harbour", "red & harbour", "harb:* & (red | w2)", "red & w5 | sea", "harbou"] {
        let (is_right, gets) = search(&mut client, query);
        assert!(is_right && gets <= CATALOG_GETS, "{query}: {gets} gets");
    }
    let rechecked = ["red <-> harbour", "harbour & !w5", "red:A", "!red", "sea | red <-> harbour"];
    for query in ["harbour:*", "red | harbour", "w:* & red", "w:* & sea:*"].iter().chain(&rechecked)
    {
        assert!(search(&mut client, query).0, "{query}");
    }
    let other = "select count(*) from t where to_tsvector('simple', body) @@ 'red' and body < 'r'";
    run(&mut client, other, "count\n12");
    client.measure("update t set body = 'sea' where id < 30; delete from t where id > 50");
    assert!(search(&mut client, "red").0 && search(&mut client, "sea").0);
}

#[test]
fn a_phrase_that_skips_its_check_is_caught() {
    let (_host, mut client) = texts(7);
    let _planting = plant(Some(Bug::PhraseNotRechecked), Assertions::On);
    assert!(!search(&mut client, "red <-> harbour").0);
}

#[test]
fn an_older_index_checks_its_rows_until_it_is_rebuilt() {
    for rebuild in ["reindex index words", "reindex index concurrently words"] {
        let (host, mut client) = texts(6);
        client.measure(rebuild);
        host.set_feature_level(7);
        client.measure("update t set body = 'sea' where id < 9");
        let (is_right, gets) = search(&mut client, "red & harb:*");
        assert!(is_right && gets > CATALOG_GETS, "{gets} gets");
        client.measure(rebuild);
        let (is_right, gets) = search(&mut client, "red & harb:*");
        assert!(is_right && gets <= CATALOG_GETS, "{rebuild}: {gets} gets");
    }
}

#[test]
fn an_update_computes_only_the_entries_whose_columns_change() {
    let (_host, mut client) = texts(7);
    client.measure(
        "create function loud(value text) returns text immutable language plpgsql as $$
         begin raise notice 'computed'; return value; end $$;
         create index on t (loud(body)) where loud(body) > ''; create index on t ((views::text))",
    );
    run(&mut client, "update t set views = 1.00, body = body || '' where id = 1", "UPDATE 1");
    run(&mut client, "select id from t where views::text = '1.00'", "id\n1");
    assert!(client.query("update t set body = 'new' where id = 1", "").contains("computed"));
}

#[test]
fn a_change_of_a_search_configuration_rebuilds_its_indexes() {
    let mut host = MemoryHost::default();
    host.set_feature_level(8);
    let mut client = host.connect();
    let prepared = client.query(
        "create text search configuration own (copy = simple);
         create table posts (id int primary key, body text, language regconfig default 'own');
         insert into posts select n, 'word' || n from generate_series(1, 500) n;
         insert into posts values (0, 'dogs');
         create table copies as select id, body from posts;
         create index by_column on posts using gin (to_tsvector(language, body));
         create index by_name on copies using gin (to_tsvector('own', body));
         alter text search configuration own alter mapping for asciiword with english_stem",
        "",
    );
    assert!(!prepared.contains("ERROR"), "{prepared}");
    for (table, configuration, index) in
        [("posts", "language", "by_column"), ("copies", "'own'", "by_name")]
    {
        let query =
            format!("select id from {table} where to_tsvector({configuration}, body) @@ 'dog'");
        assert!(client.query(&format!("explain {query}"), "").contains(index));
        assert_eq!(client.query(&query, ""), "id\n0\n");
    }
}
