//! Two transactions that change the schema of one database.

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::MemoryHost;
use crate::schema_changes::migrations::{Nodes, clients, is_done, waits, works};

const SCHEMA: &str = r#"
    create schema s;
    create table a (id int primary key, x int);
    create table b (id int primary key, x int);
    create table "Odd name" (x int);
    create materialized view sums as select sum(x) from b;
    create type mood as enum ('fine');
    create type pair as (x int, y int);
    create domain base as int;
    create domain derived as base;
    create sequence counter;
    create function one() returns int language sql immutable as 'select 1';
    create function same() returns trigger language plpgsql as 'begin return new; end'"#;

#[test]
fn a_migration_outlasts_changes_of_other_objects() {
    let others = [
        "create table c (id serial primary key, x int)",
        "create table s.made (id int primary key)",
        "alter table b add y int",
        "truncate b",
        "refresh materialized view sums",
        "create index on b (x)",
        "drop table b cascade",
        "alter type mood add value 'sad'",
        "create function two() returns int language sql as 'select 2'",
    ];
    for other in others {
        let (mut migration, mut second) = clients(Nodes::Two, SCHEMA);
        works(&mut migration, "begin; alter table a add y int; create table made (id int)");
        works(&mut second, other);
        works(&mut migration, "create table later (id int); insert into later values (1)");
        works(&mut second, "create table last (id int); insert into last values (2)");
        works(&mut migration, &format!("/* {other} */ commit"));
        for client in [&mut migration, &mut second] {
            works(client, "select y from a, made");
            run(client, "select later.id + last.id sum from later, last", "sum\n3");
        }
        works(&mut second, "create table next (id int)");
        run(&mut migration, "select count(*) from next", "count\n0");
    }
}

#[test]
fn of_two_changes_that_depend_on_each_other_the_second_to_commit_is_refused() {
    let pairs = [
        ("create table c (x int)", "create view c as select 1"),
        ("create table c (x int)", "create index c on b (x)"),
        ("create table c (x int)", "create type c as enum ()"),
        ("create schema c", "create schema c"),
        ("create view c as select x from a", "alter table a drop x"),
        ("create view c as select x from a", "alter table a rename to z"),
        ("create view c as select x from \"Odd name\"", "drop table \"Odd name\""),
        ("create view c as select one()", "drop function one"),
        ("create table c (x int default nextval('counter'))", "drop sequence counter"),
        ("create table c (x mood)", "drop type mood"),
        ("create table c (x mood[])", "drop type mood"),
        ("create table c (x derived)", "alter domain base set not null"),
        ("create table s.c (x int)", "drop schema s"),
        ("create table c (x int)", "drop schema public cascade"),
        ("create function c(pair) returns int language sql as 'select 1'", "drop type pair"),
        (
            "create trigger c before insert on a for each row execute function same()",
            "drop function same",
        ),
        ("comment on table a is 'x'", "create index concurrently on a (x)"),
    ];
    for (one, other) in pairs.into_iter().flat_map(|(one, other)| [(one, other), (other, one)]) {
        let (mut first, mut second) = clients(Nodes::Two, SCHEMA);
        works(&mut second, &format!("begin; {other}"));
        works(&mut first, one);
        let answer = second.query("commit", "");
        assert!(answer.contains("40001"), "{one}, {other}: {answer}");
    }
}

#[test]
fn a_migration_writes_to_a_table_as_others_have_left_it() {
    let (mut migration, mut other) = clients(Nodes::Two, SCHEMA);
    works(&mut migration, "begin; alter table a add y int; savepoint s");
    works(&mut other, "begin; drop materialized view sums; alter table b alter x type bigint");
    waits(&mut migration, "alter table b add y int");
    works(&mut other, "commit");
    is_done(&migration.resume(), "the second change of b");
    works(&mut migration, "rollback to s; insert into b values (1, 5000000000); commit");
    run(&mut other, "select * from b", "id|x\n1|5000000000");
}

#[test]
fn what_a_savepoint_brings_back_counts_as_changed() {
    let (mut migration, mut other) = clients(Nodes::Two, SCHEMA);
    works(&mut migration, "begin; create table c (x int); savepoint s; drop table c");
    works(&mut other, "create table c (y int)");
    works(&mut migration, "select from a; rollback to s");
    fails(&migration.query("commit", ""), "40001");
}

#[test]
fn a_migration_that_lost_its_locks_to_a_competitor_fails_with_a_serialization_failure() {
    let copy = "begin; create table new_a (id int); alter table a rename to old_a";
    let swap = "alter table new_a rename to a; drop table old_a; commit";
    let mut host = MemoryHost::with_shared_locks();
    let (mut migration, mut competitor) = (host.connect(), host.another_node().connect());
    works(&mut migration, SCHEMA);
    works(&mut migration, copy);
    host.lose_locks();
    works(&mut competitor, &format!("{copy}; {swap}"));
    // A rollback reloads the catalog, which then has the tables of both.
    works(&mut migration, "savepoint s; insert into b values (1); rollback to s");
    fails(&migration.query(swap, ""), "40001");
    works(&mut migration, &format!("rollback; {copy}; {swap}"));
}

#[test]
fn errors_keep_their_codes_unless_a_conflicting_schema_change_can_explain_them() {
    let (mut migration, mut other) = clients(Nodes::Two, SCHEMA);
    works(&mut migration, "begin; savepoint before; create table c (x int); savepoint after");
    works(&mut other, "create table unrelated (x int)");
    fails(&migration.query("select from d", ""), "42P01");
    works(&mut other, "create table c (y int); create table d (y int)");
    works(&mut migration, "rollback to after");
    fails(&migration.query("select from d", ""), "40001");
    fails(&migration.query("select 1", ""), "25P02");
    works(&mut migration, "rollback to after");
    fails(&migration.query("selec", ""), "42601");
    works(&mut migration, "rollback to after");
    fails(&migration.query("select 1 / 0", ""), "22012");
    works(&mut migration, "rollback to after");
    fails(&migration.query("do $$ begin raise 'no' using errcode = '42501'; end $$", ""), "42501");
    works(&mut migration, "rollback to before");
    fails(&migration.query("select x from c", ""), "42703");
}
