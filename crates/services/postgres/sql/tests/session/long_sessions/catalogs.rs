//! The catalog that the sessions of a node share.

use mutants::{ShrunkThresholds, Threshold};

use super::{rows, setup};
use crate::memory_host::{Client, MemoryHost};

/// How many descriptors a query reads.
fn descriptors_read(client: &mut Client, query: &str) -> u64 {
    let shrunk = ShrunkThresholds::new(&[(Threshold::CatalogChunk, 1)].into());
    setup(client, &[query]);
    shrunk.crossings().get(&Threshold::CatalogChunk).map_or(0, |count| *count)
}

#[test]
fn one_session_of_a_node_reads_the_descriptors() {
    let mut host = MemoryHost::default();
    let [mut admin, mut first, mut second] = [(); 3].map(|()| host.connect());
    setup(&mut admin, &["create table t (a int)", "create table u (a int)"]);
    assert_eq!(descriptors_read(&mut first, "table u"), 2);
    assert_eq!(descriptors_read(&mut second, "table u"), 0);
    for change in ["truncate t", "alter table u add b int"] {
        setup(&mut admin, &[change]);
        assert_eq!(descriptors_read(&mut first, "table u"), 0, "the root lists what has changed");
    }
    assert_eq!(second.query("table u", ""), "a|b\n");
}

/// Trap: each of these catalogs has the same version.
#[test]
fn uncommitted_and_temporary_objects_stay_with_their_session() {
    let mut host = MemoryHost::default();
    let [mut first, mut second, mut third] = [(); 3].map(|()| host.connect());
    let tables = "select relname from pg_class where relkind = 'r' and relname like '_' order by 1";
    setup(&mut first, &["begin", "create table a ()", "savepoint s", "create table b ()"]);
    setup(&mut first, &["rollback to s"]);
    assert_eq!(rows(&mut first, tables), "a");
    assert_eq!(rows(&mut second, tables), "");
    setup(&mut first, &["rollback", "create temp table c ()"]);
    setup(&mut second, &["create table d ()"]);
    assert_eq!(rows(&mut first, tables), "c d");
    assert_eq!(rows(&mut third, tables), "d");
}

#[test]
fn a_database_that_is_created_again_has_a_catalog_of_its_own() {
    let mut host = MemoryHost::default();
    let mut admin = host.connect();
    for column in ["a", "b"] {
        setup(&mut admin, &["create database d"]);
        setup(&mut host.connect_to("d").unwrap(), &[&format!("create table t ({column} int)")]);
        assert_eq!(host.connect_to("d").unwrap().query("table t", ""), format!("{column}\n"));
        setup(&mut admin, &["drop database d"]);
    }
}

/// Trap: the first session that uses an index binds its expression for all.
#[test]
fn an_index_serves_all_sessions_whatever_the_first_one_has_set_or_changed() {
    let replace = "create or replace function twice(a int) returns int
        language sql as 'select $1 * (random() * 9)::int'";
    for odd in [
        &["set search_path = ''", "table public.t"][..],
        &["create temp table mood ()", "table t"],
        &["begin", replace, "table t", "rollback"],
    ] {
        let mut host = MemoryHost::default();
        let [mut admin, mut first, mut second] = [(); 3].map(|()| host.connect());
        let definitions = [
            "create type mood as enum ('sad', 'glad')",
            "create function twice(a int) returns int immutable language sql as 'select $1 * 2'",
            "create table t as select g as a, 'sad'::mood as m from generate_series(1, 200) g",
            "create index on t (twice(a)) where m = 'sad'::mood",
        ];
        setup(&mut admin, &definitions);
        setup(&mut first, odd);
        let (answer, reads) = second.measure("select a from t where twice(a) = 8 and m = 'sad'");
        assert!(answer == "a\n4\n" && reads.rows < 5, "{odd:?}: {answer} {reads:?}");
    }
}
