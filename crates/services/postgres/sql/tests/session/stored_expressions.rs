//! Stored definitions. Here: indexes that PostgreSQL refuses and older versions have accepted.

mod earlier_releases;
mod overloads;
mod random_strings;
mod renames;

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::{Client, MemoryHost};

fn all(client: &mut Client, statements: &[&str]) {
    for statement in statements {
        let answer = client.query(statement, "");
        assert!(!answer.contains("ERROR"), "{statement}: {answer}");
    }
}

#[test]
fn a_stored_index_on_the_session_takes_writes_and_serves_no_reads() {
    let mut host = MemoryHost::default();
    let day_of = "create or replace function day_of(at timestamptz) returns date language sql";
    all(
        &mut host.connect(),
        &[
            "create table visits (id int primary key, guest int, at timestamptz)",
            &format!("{day_of} immutable as 'select at::date'"),
            "create unique index daily on visits (guest, day_of(at))",
            &format!("{day_of} as 'select at::date'"),
            "insert into visits values (1, 7, '2026-03-01 23:30+00')",
        ],
    );
    let (mut london, mut berlin) = (host.connect(), host.connect());
    all(&mut berlin, &["set timezone = 'Europe/Berlin'"]);
    let second = "select count(*) from visits where guest = 7 and day_of(at) = '2026-03-02'";
    assert_eq!(berlin.query(second, ""), "count\n1\n");
    fails(&london.query("insert into visits values (2, 7, '2026-03-01 12:00+00')", ""), "23505");

    // The entry of the first day stays behind: it neither doubles the row nor refuses another.
    run(&mut berlin, "update visits set at = at + interval '5 days'", "UPDATE 1");
    assert_eq!(london.query("select id from visits where guest = 7", ""), "id\n1\n");
    run(&mut london, "insert into visits values (2, 7, '2026-03-01 12:00+00')", "INSERT 0 1");
    all(&mut london, &["alter table visits alter guest type bigint", "drop index daily"]);
}

#[test]
fn stored_searches_without_a_language_are_english() {
    let mut host = MemoryHost::default();
    let (mut english, mut simple) = (host.connect(), host.connect());
    all(
        &mut simple,
        &[
            "set default_text_search_config = 'simple'",
            "create table posts (body text, words tsvector generated always as \
             (to_tsvector(body)) stored)",
            "create index on posts using gin (to_tsvector(body))",
            "insert into posts values ('cats')",
        ],
    );
    assert_eq!(simple.query("select words from posts", ""), "words\n'cat':1\n");
    let search = "select count(*) from posts where to_tsvector(body) @@ to_tsquery('cats')";
    assert_eq!(english.query(search, ""), "count\n1\n");
    assert_eq!(simple.query(search, ""), "count\n1\n");
}

#[test]
fn a_function_names_its_domains_from_feature_level_6_on() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    let create = "create or replace function below() returns positive language sql as 'select -1'";
    host.set_feature_level(5);
    all(&mut client, &["create domain positive as int check (value > 0)", create]);
    let result = "select pg_get_function_result(oid) as t from pg_proc where proname = 'below'";
    assert_eq!(client.query(result, ""), "t\ninteger\n");

    host.set_feature_level(6);
    all(&mut client, &[create]);
    assert_eq!(client.query(result, ""), "t\npositive\n");
    fails(&client.query("select below()", ""), "23514");
}

/// Releases up to 0.6.0 stored such patterns, which a query may no longer have.
#[test]
fn a_stored_pattern_may_repeat_a_wildcard() {
    let mut client = MemoryHost::default().connect();
    let table = "create table t (a text check (a similar to 'x%*'))";
    all(&mut client, &[table, "insert into t values ('xy')"]);
    fails(&client.query("insert into t values ('y')", ""), "23514");
    fails(&client.query("select a similar to 'x%*' from t", ""), "2201B");
}
