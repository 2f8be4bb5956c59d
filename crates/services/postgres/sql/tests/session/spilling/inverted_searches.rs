//! Searches in GIN indexes intersect their clauses before they fetch a row.

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::{Client, MemoryHost};

/// Each tag, key and word is in many rows, and few rows have several.
/// The rows of `e14:*` are too few and too far apart for a read-ahead, so each takes a get.
fn tagged(host: &mut MemoryHost) -> Client {
    let mut client = host.connect();
    client.measure(
        "create table t (id int primary key, tags int[], data jsonb, words tsvector);
         insert into t select g, array[g % 7, 10 + g % 11, 30 + g / 200],
            jsonb_build_object('n', g % 13),
            format('ab%s cd%s e%s', g % 5 * 100 + g % 3, g % 17, g * 136 % 1501 * 2)::tsvector
         from generate_series(1, 1500) g;
         create index on t using gin (tags); create index on t using gin (data, words)",
    );
    client
}

/// Returns the rows that the index has fetched, and its entries that were read.
fn search(client: &mut Client, condition: &str) -> (usize, usize) {
    let query = format!("select id from t where {condition} order by id + 0");
    client.measure("set quorate.plan = 'plain'");
    let (expected, _) = client.measure(&query);
    client.measure("reset quorate.plan");
    let (answer, reads) = client.measure(&query);
    assert_eq!(answer, expected, "{condition}");
    (reads.gets, reads.rows - reads.gets)
}

#[test]
fn only_rows_that_meet_all_conditions_are_fetched() {
    let mut client = tagged(&mut MemoryHost::default());
    for (condition, rows) in [
        ("tags @> '{1, 11}'", 20),
        ("tags @> '{1}' and tags && '{11, 12}'", 39),
        ("tags @> '{1, 11}' and data @> '{\"n\": 1}'", 2),
        ("data @> '{\"n\": 1}' and words @@ 'ab10:* & cd1'", 2),
        ("tags @> (select array[1, 11]) or tags @> (select array[1, 12])", 39),
        ("tags @> '{31, 36}'", 0),
        // A clause with many elements is left to the condition, unless it is the rarest.
        ("words @@ 'e:*' and tags @> '{1, 11}'", 20),
        ("words @@ 'e14:*' and tags @> '{1}'", 56),
    ] {
        assert_eq!(search(&mut client, condition).0, rows, "{condition}");
    }
}

#[test]
fn entries_between_two_candidates_are_skipped() {
    let mut client = tagged(&mut MemoryHost::default());
    // The planner cannot count entries for these values.
    let (_, entries) = search(&mut client, "tags @> (select '{31, 36}'::int[])");
    assert!(entries < 40, "{entries}");
}

#[test]
fn a_new_row_in_a_skipped_range_is_a_conflict() {
    let mut host = MemoryHost::default();
    let (mut first, mut second) = (tagged(&mut host), host.connect());
    first.measure("create table seen (n int)");
    for id in [-1, 100, 300, 700, 1300, 2000] {
        first.measure("begin isolation level serializable");
        run(&mut first, "select count(*) from t where tags @> '{31, 36}'", "count\n0");
        second.measure(&format!(
            "insert into t values ({id}, '{{31, 36}}')
             on conflict (id) do update set tags = excluded.tags"
        ));
        first.measure("insert into seen values (0)");
        fails(&first.query("commit", ""), "40001");
        second.measure(&format!("delete from t where id = {id}"));
    }
}

#[test]
fn similar_texts_are_found_by_counting_trigrams() {
    let mut client = MemoryHost::default().connect();
    client.measure(
        "create extension pg_trgm; create table t (id int primary key, name text);
         insert into t select g, left(md5(g::text), 12) from generate_series(1, 400) g;
         insert into t select 400 + ordinality, name from unnest(array['he lo', 'wo', 'Hello!',
            'internationalization', 'INTERNATIONAL', 'in-on', 'nationalisation', 'ΟΔΟΣ οδοσ'])
            with ordinality name;
         create index on t using gin (name gin_trgm_ops)",
    );
    for threshold in ["0", "0.1", "0.3", "0.6", "1"] {
        client.measure(&format!("set pg_trgm.similarity_threshold = {threshold}"));
        for text in ["hello", "word", "internationalisation", "οδος οδοσ", ""] {
            search(&mut client, &format!("name % '{text}'"));
        }
    }
    run(&mut client, "select name from t where name % 'hello'", "name\nHello!");
    client.measure("reset pg_trgm.similarity_threshold");
    let (rows, entries) = search(&mut client, "'internationalisation' % name");
    assert!(rows == 3 && entries < 200, "{rows} {entries}");
    fails(&client.query("set pg_trgm.similarity_threshold = 2", ""), "22023");
}
