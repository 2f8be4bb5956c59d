//! Definitions: what the tools send is read, and what is not implemented names its feature.

use sql_syntax::definition::Definition;
use sql_syntax::parse;
use sql_syntax::tree::Statement;

fn definitions(text: &str) -> Vec<Definition> {
    let definition = |statement| match statement {
        Statement::Definition(definition) => *definition,
        other => panic!("{other:?}"),
    };
    parse(text)
        .unwrap_or_else(|error| panic!("{text}: {error}"))
        .into_iter()
        .map(definition)
        .collect()
}

#[test]
fn the_clauses_of_dumps_and_migrations_are_read() {
    for statement in [
        "create table t (a int constraint n not null, not null b, b text compression lz4)",
        "create table t (a int generated always as (b) virtual) using heap tablespace pg_default",
        "create table p partition of t (a with options default 1) for values in (1, null)",
        "create table p partition of t for values from (minvalue) to (1)",
        "create unique index on only t (a nulls first, (a + 1), b ops (n = 1)) nulls not distinct",
        "alter table only t alter a add generated always as identity (sequence name s.n logged)",
        "alter table t replica identity using index i, set access method default, cluster on i",
        "alter table t add exclude using gist (a with operator(pg_catalog.&&)) where (b)",
        "alter index i alter column 1 set statistics 100",
        "alter sequence s set unlogged",
        "alter table t alter a set expression as (b)",
        "create or replace aggregate a (int) (sfunc = f, stype = int)",
        "alter statistics s owner to ann",
        "create function f(double precision, a out time, variadic b int[] = '{}') return 1",
        "create procedure p() begin atomic select case when a then 1 end; select 2; end",
        "grant readers to ann with inherit true, admin option granted by current_user",
        "grant select on language, domain to group readers",
        "alter role all in database d set search_path to \"$user\", public",
        "create user mapping",
        // Of other dialects.
        "create or replace table t (a int comment 'a') engine = InnoDB default charset = utf8",
        "create table t on cluster c (a int) comment 'a'",
        "create view if not exists v as select 1",
        "truncate table if exists t",
        "comment if exists on table t is null",
        "alter schema if exists a rename to b",
    ] {
        let found = definitions(statement);
        assert!(
            !matches!(found[..], [Definition::Unsupported(_)] | [] | [_, _, ..]),
            "{statement}"
        );
    }
}

#[test]
fn what_is_not_implemented_names_its_feature_and_leaves_the_next_statement() {
    for (statement, feature) in [
        ("create operator === (function = f, leftarg = int)", "CREATE OPERATOR is"),
        ("create operator class c for type int using btree as storage int", "OPERATOR CLASS"),
        ("create rule r as on insert to t do (select 1; select 2)", "CREATE RULE"),
        ("create subscription s connection '' publication p", "CREATE SUBSCRIPTION"),
        ("create trusted procedural language l handler h", "CREATE LANGUAGE"),
        ("create user mapping for ann server s", "CREATE USER MAPPING"),
        ("alter text search dictionary d (stopwords = english)", "TEXT SEARCH DICTIONARY"),
        ("alter system set work_mem = 1", "ALTER SYSTEM"),
        ("comment on event trigger e is 'a'", "COMMENT ON EVENT TRIGGER"),
        ("security label on table t is 'a'", "SECURITY LABEL"),
        ("create function f() returns int window begin atomic select 1; end", "WINDOW"),
        ("create table t of a_type", "OF a type"),
        ("create table t (a int, b int4range, primary key (a, b without overlaps))", "OVERLAPS"),
        ("alter table t add check (a > 0) not enforced", "NOT ENFORCED"),
        ("alter table t enable always trigger g", "ENABLE ALWAYS TRIGGER"),
    ] {
        let found = definitions(&format!("{statement}; drop table t"));
        let [Definition::Unsupported(error), Definition::Drop(_)] = &found[..] else {
            panic!("{statement}: {found:?}");
        };
        assert!(error.code == "0A000" && error.message.contains(feature), "{statement}: {error}");
    }
}

#[test]
fn a_statement_that_ends_early_is_an_error() {
    for statement in [
        "create table t (a int default)",
        "create table t (a int auto_increment)",
        "create rule r as on insert to t do (select 1",
        "create function f() begin atomic select 1",
        "alter table t alter a set",
        "comment on column a is 'b'",
    ] {
        assert_eq!(parse(statement).expect_err(statement).code, "42601", "{statement}");
    }
    let nested = "create schema s ".repeat(10_000);
    assert_eq!(parse(&nested).expect_err("schemas do not nest").code, "54001");
}
