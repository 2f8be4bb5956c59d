//! What golden scripts cannot show of the catalogs: refusals, feature levels and other databases.

use sql::PostgresVersion;

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::MemoryHost;
use crate::schema_changes::migrations::works;

const SESSIONS: &str = "create function sessions() returns setof pg_stat_activity language sql
    as 'select * from pg_stat_activity'";

#[test]
fn other_writes_to_catalogs_are_unsupported() {
    let mut client = MemoryHost::default().connect();
    works(&mut client, "create table t (a int primary key)");
    works(&mut client, "alter table t add constraint positive check (a > 0) not valid");
    for statement in [
        "update pg_class set relname = 'u'",
        "delete from pg_catalog.pg_constraint",
        "insert into pg_enum (enumlabel) values ('a')",
        "with gone as (delete from pg_depend) select 1",
        "update information_schema.tables set table_name = 'u'",
        "update pg_constraint set conname = 'other'",
        "update pg_constraint set convalidated = true where conname = 'positive'",
        "update pg_constraint set convalidated = false where conname = 't_pkey'",
    ] {
        fails(&client.query(statement, ""), "0A000");
    }
}

#[test]
fn only_an_administrator_marks_a_constraint() {
    let mut client = MemoryHost::default().connect();
    works(&mut client, "create role plain; create table t (a int check (a > 0))");
    works(&mut client, "alter table t owner to plain; set role plain");
    fails(&client.query("update pg_constraint set convalidated = false", ""), "42501");
}

#[test]
fn definitions_that_older_members_cannot_read_wait_for_feature_level_8() {
    let mut host = MemoryHost::default();
    host.set_feature_level(7);
    let mut client = host.connect();
    let aggregate = "create aggregate less(int) (sfunc = int4mi, stype = int)";
    fails(&client.query(SESSIONS, ""), "0A000");
    fails(&client.query(aggregate, ""), "0A000");
    works(&mut client, "create aggregate more(int) (sfunc = int4pl, stype = int)");
    host.set_feature_level(8);
    works(&mut client, SESSIONS);
    works(&mut client, aggregate);
    fails(&client.query("create table kept (activity pg_stat_activity)", ""), "0A000");
}

#[test]
fn the_row_type_of_a_catalog_has_the_columns_of_the_reported_version() {
    for version in [PostgresVersion::V15, PostgresVersion::V17] {
        let mut host = MemoryHost::default();
        host.version = version;
        host.set_feature_level(8);
        let mut client = host.connect();
        works(&mut client, "create extension pg_stat_statements");
        works(
            &mut client,
            "create function statements() returns setof pg_stat_statements language sql
                as 'select * from pg_stat_statements'",
        );
        let columns = |source| format!("select * from {source} where false");
        let wanted = client.query(&columns("pg_stat_statements"), "");
        run(&mut client, &columns("statements()"), wanted.trim_end());
    }
}

#[test]
fn the_size_is_that_of_the_named_database() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    works(&mut client, "create database empty");
    works(&mut client, "create table t as select md5(n::text) from generate_series(1, 100) n");
    let sizes = "select pg_database_size('empty') as empty,
        pg_database_size(current_database()) = pg_total_relation_size('t') as own";
    run(&mut client, sizes, "empty|own\n0|t");
}
