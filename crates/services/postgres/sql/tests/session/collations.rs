//! Collations where PostgreSQL is no model: rows read, versions, and data of earlier releases.

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::{Client, MemoryHost};
use crate::schema_changes::migrations::works;

const PEOPLE: &str = "
    create table people (name text primary key, mail varchar(40) unique, town text, n int);
    create index by_town on people (town, mail desc);
    insert into people select name, name, (array['a', 'B', 'c'])[1 + n % 3], n
    from generate_series(1000, 1599) n, concat((array['a', 'B', 'é', 'Z'])[1 + n % 4], n) name;
    create index by_tail on people ((name || '!'))";

fn shop() -> (MemoryHost, Client) {
    let mut host = MemoryHost::default();
    works(&mut host.connect(), "create database shop locale 'en_US.UTF-8' lc_ctype 'de_DE'");
    let client = host.connect_to("shop").unwrap();
    (host, client)
}

#[track_caller]
fn rows_read(client: &mut Client, query: &str, wanted: &str) -> usize {
    let (answer, reads) = client.measure(query);
    assert_eq!(answer.lines().skip(1).collect::<Vec<_>>().join(" "), wanted, "{query}");
    reads.rows
}

#[track_caller]
fn by_index(client: &mut Client, query: &str, wanted: &str) {
    let rows = rows_read(client, query, wanted);
    assert!(rows < 400, "{query} has read {rows} rows");
}

#[test]
fn a_database_orders_by_its_locale_and_its_catalogs_by_bytes() {
    let (mut host, mut client) = shop();
    works(&mut client, r#"create table a (); create table "B" (); reset all"#);
    for (query, wanted) in [
        ("show lc_collate", "en_US.UTF-8"),
        ("show lc_ctype", "de_DE"),
        ("select datcollate, datctype from pg_database order by oid", "C|C en_US.UTF-8|de_DE"),
        (r#"select 'a' < 'B', 'a' < 'B' collate "C", 'a'::name < 'B'"#, "t|f|f"),
        ("select tablename::text from pg_tables where schemaname = 'public' order by 1", "B a"),
    ] {
        rows_read(&mut client, query, wanted);
    }
    rows_read(&mut host.connect(), "select 'a' < 'B'", "f");
    fails(&client.query("create table p (a text) partition by list ((a < 'm'))", ""), "0A000");
    fails(&client.query("create type words as range (subtype = text)", ""), "0A000");
    works(&mut client, "create database north locale_provider icu icu_locale 'sv' locale 'C'");
    rows_read(&mut host.connect_to("north").unwrap(), "select 'a' < 'B', 'ä' < 'z'", "t|f");
}

#[test]
fn indexes_serve_both_orders_and_leave_no_keys_behind() {
    let (_, mut client) = shop();
    works(&mut client, PEOPLE);
    for (rest, wanted) in [
        ("order by name limit 2", "a1000 a1004"),
        ("order by mail desc limit 1", "Z1599"),
        ("order by name || '!' limit 1", "a1000"),
        (r#"order by name collate "C" limit 1"#, "B1001"),
        ("where name between 'a1595' and 'b1002' order by n", "B1001 a1596"),
        ("where mail > 'z1596'", "Z1599"),
        ("where (mail, n) > ('a1596', 1596) order by mail, n limit 1", "B1001"),
        ("where town = 'c' order by mail limit 1", "a1004"),
        ("where mail = 'é1002'", "é1002"),
        ("where mail like 'Z100%' order by n", "Z1003 Z1007"),
        ("group by name order by name limit 1", "a1000"),
    ] {
        by_index(&mut client, &format!("select name from people {rest}"), wanted);
    }
    by_index(&mut client, "select min(name), max(mail) from people", "a1000|Z1599");
    let other = r#"select name from people order by name collate "sv_SE" limit 1"#;
    assert!(rows_read(&mut client, other, "a1000") >= 600);
    assert_eq!(client.storages().len(), 8);
    works(&mut client, "drop index by_tail");
    assert_eq!(client.storages().len(), 6);
    works(&mut client, "drop table people");
    assert_eq!(client.storages().len(), 0);
}

/// A session that finds this version in the descriptors, where they had another one.
fn with_version(host: &mut MemoryHost, from: u32, to: u32) -> Client {
    let [from, to] = [from, to].map(|version| format!("\"collation_version\":{version}"));
    host.edit_descriptors(&from, &to);
    host.connect_to("shop").unwrap()
}

#[test]
fn indexes_of_another_version_lose_no_row_and_reindex_renews_them() {
    let queries = ["name", "mail"].map(|key| format!("select min({key}) from people"));
    for reindex in ["reindex table people", "reindex table concurrently people"] {
        let (mut host, mut client) = shop();
        works(&mut client, PEOPLE);
        let mut other = with_version(&mut host, 1, 0);
        assert!(rows_read(&mut other, &queries[0], "a1000") >= 600);
        works(&mut other, "insert into people values ('a0', 'a0')");
        fails(&other.query("insert into people values ('a1', 'a0')", ""), "23505");
        by_index(&mut other, "select name from people where mail = 'a0'", "a0");

        // A node that has the version of the indexes must notice what they lack.
        let mut same = with_version(&mut host, 0, 1);
        queries.iter().for_each(|query| _ = rows_read(&mut same, query, "a0"));

        works(&mut same, "create unique index late on people (n) where name > 'x'");
        let mut other = with_version(&mut host, 1, 0);
        let duplicate = "insert into people values ('Y', 'Y', 'a', 1599)";
        fails(&other.query(duplicate, ""), "55000");
        works(&mut other, reindex);
        fails(&other.query(duplicate, ""), "23505");
        queries.iter().for_each(|query| by_index(&mut other, query, "a0"));
    }
}

/// Trap: the library looks through a whole run for each of its marks.
#[test]
fn a_long_run_of_combining_marks_is_collated_in_parts() {
    let weights = |text: String| {
        let key = sql_types::collation::sort_key(&text, "und").unwrap();
        key[..key.len() - text.len()].to_vec()
    };
    let most = sql_types::limits::COMBINING_MARKS;
    for (marks, is_one_run) in [(most, true), (most + 1, false)] {
        let above = "\u{301}".repeat(marks - 1);
        let [first, last] = [format!("a\u{316}{above}"), format!("a{above}\u{316}")].map(weights);
        assert_eq!(first == last, is_one_run);
    }
    weights("\u{f71}".repeat(32 * most));
}

/// If this fails, raise `collation::VERSION` along with the fingerprint.
#[test]
fn sort_keys_change_only_with_their_version() {
    use sql_types::collation::{VERSION, sort_key};
    let letters = |last: u32, step| -> String {
        (1..last).step_by(step).filter_map(char::from_u32).collect()
    };
    let sample = letters(0x180, 1) + &letters(0xd7ff, 101) + "aa ch cs dz lj ll ny 9 010 a\u{301}";
    let all = include_str!("../../src/catalog/collation_locales.txt").split_whitespace();
    let options = ["de-u-co-phonebk", "zh-Hant", "fr-CA", "und-u-ka-shifted-kf-upper-kn-ks-level4"];
    let locales = all.filter(|tag| !tag.contains('-')).chain(options);
    let keys = locales.map(|locale| sort_key(&sample, locale).unwrap());
    let keys = keys.chain([sort_key(&letters(0x2_0000, 1), "und").unwrap()]);
    let mix = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    assert_eq!((VERSION, keys.flatten().fold(0, mix)), (1, 10_010_999_646_400_374_115));

    // No sample covers all tailorings, so new data needs a new version too.
    let lock = include_str!("../../../../../../Cargo.lock");
    for data in ["icu_collator_data", "icu_normalizer_data", "icu_locale_fallback_data"] {
        assert!(lock.contains(&format!("name = \"{data}\"\nversion = \"2.4.0\"")), "{data}");
    }
    let numbers = "select oid from pg_collation where collname in ('en_US.utf8', 'zu-ZA-x-icu')";
    run(&mut MemoryHost::default().connect(), numbers, "oid\n13810\n15512");
}

#[test]
fn below_level_6_nothing_is_stored_and_data_keeps_its_order_until_it_is_altered() {
    let mut host = MemoryHost::default();
    host.set_feature_level(5);
    let mut client = host.connect();
    for statement in [
        "create database books lc_collate 'en_US.UTF-8' lc_ctype 'en_US.UTF-8'",
        "create collation german (provider = icu, locale = 'de')",
        "create table t (a text collate german primary key, b text collate german)",
        r#"alter table t alter a type text collate pg_catalog."de_DE.utf8""#,
        r#"create index on t (a collate "de_DE"); insert into t values ('a'), ('B')"#,
        r#"create domain word as text collate "fr-x-icu""#,
        r#"create view v as select a collate "sv_SE" from t"#,
        r#"create table copy as select a collate "sv_SE" from t"#,
    ] {
        let answer = client.query(statement, "");
        assert_eq!(answer.matches("WARNING:  01000:").count(), 1, "{statement}: {answer}");
        assert!(!answer.contains("ERROR"), "{statement}: {answer}");
    }
    host.set_feature_level(6);
    for table in ["t", "v", "copy"] {
        rows_read(&mut client, &format!("select a::word from {table} order by 1"), "B a");
    }
    works(&mut client, r#"drop view v; alter table t alter a type text collate "unicode""#);
    rows_read(&mut client, "select a from t order by a limit 2", "a B");
}

#[test]
fn english_in_a_text_of_an_earlier_release_stays_byte_order() {
    let mut host = MemoryHost::default();
    works(&mut host.connect(), r#"create view v as select 'a' < 'B' collate "en_US" as is_less"#);
    rows_read(&mut host.connect(), "table v", "t");
    host.edit_descriptors("COLLATE pg_catalog.", "COLLATE ");
    rows_read(&mut host.connect(), "table v", "f");
}

#[test]
fn only_its_owner_changes_a_collation() {
    let mut client = MemoryHost::default().connect();
    works(&mut client, r#"create role ann; create collation german from "de_DE"; set role ann"#);
    for statement in [
        r#"create collation mine from "C""#,
        "alter collation german rename to mine",
        "alter collation german owner to ann",
        "comment on collation german is 'mine'",
        "drop collation german",
    ] {
        fails(&client.query(statement, ""), "42501");
    }
    works(&mut client, "reset role; alter collation german owner to ann");
    let owner = "select pg_get_userbyid(collowner) from pg_collation where collname = 'german'";
    rows_read(&mut client, owner, "ann");
    fails(&client.query("drop role ann", ""), "2BP01");
    works(&mut client, "drop owned by ann");
    rows_read(&mut client, owner, "");
}

#[test]
fn range_partitions_hold_rows_by_bytes_and_queries_order_by_language() {
    let mut client = MemoryHost::default().connect();
    let create = "create table p (a text collate unicode primary key) partition by range (a)";
    assert!(client.query(create, "").contains("WARNING"));
    works(
        &mut client,
        "create table low partition of p for values from (minvalue) to ('a');
         create table high (like p); insert into high values ('b');
         alter table p attach partition high for values from ('a') to (maxvalue);
         insert into low values ('Z'); insert into p values ('C')",
    );
    for (query, wanted) in [
        ("select array(select a from p order by a limit 3)", "{b,C,Z}"),
        ("select array(select a from p where a > 'b' order by a)", "{C,Z}"),
        ("select a from p where a between 'A' and 'B'", "b"),
        ("select min(a), max(a) from p", "b|Z"),
        ("select a from p where a = 'Z'", "Z"),
    ] {
        rows_read(&mut client, query, wanted);
    }
}

#[test]
fn an_indexable_function_from_before_finalizing_keeps_byte_order() {
    let mut host = MemoryHost::default();
    let create = r#"create or replace function late(a text) returns bool immutable language sql
                    as $$ select a collate "en_US" > 'm' $$"#;
    host.set_feature_level(5);
    works(&mut host.connect(), create);
    host.set_feature_level(6);
    rows_read(&mut host.another_node().connect(), "select late('Z')", "f");
    works(&mut host.connect(), create);
    rows_read(&mut host.another_node().connect(), "select late('Z')", "t");
}

#[test]
fn a_long_locale_is_rejected() {
    let mut client = MemoryHost::default().connect();
    let create = |subtags| {
        let private = "-abcdefgh".repeat(subtags);
        format!("create collation c (provider = icu, locale = 'de-x{private}')")
    };
    fails(&client.query(&create(29), ""), "22023");
    works(&mut client, &create(28));
}

#[test]
fn keys_that_would_compare_bytes_in_spite_of_their_collation_are_rejected() {
    let mut host = MemoryHost::default();
    host.set_feature_level(7);
    let mut client = host.connect();
    for statement in [
        "create collation ci (provider = icu, locale = 'und-u-ks-level2', deterministic = false)",
        "create type person as (name text collate ci); create type place as (code int)",
        "create table places (one place unique)",
        "create table users (name text collate ci unique); insert into users values ('ann')",
        "create table posts (author text references users (name))",
        "insert into posts values ('ANN')",
    ] {
        works(&mut client, statement);
    }
    for (statement, code) in [
        ("create table people (one person unique)", "0A000"),
        ("alter type place add attribute name text collate ci", "0A000"),
        ("alter table users alter name type text collate \"C\"", "23503"),
    ] {
        fails(&client.query(statement, ""), code);
    }
}
