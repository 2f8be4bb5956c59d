//! VALIDATE CONSTRAINT beside writers, who obey the constraint already.

use crate::isolation::concurrency::{fails, run};
use crate::schema_changes::migrations::{Nodes, clients, works};

const CONSTRAINTS: [&str; 3] =
    ["check (a < 5)", "foreign key (a) references p", "foreign key (name) references p (name)"];

const TABLES: [&str; 2] = [
    "create table t (id int primary key, a int, name varchar)",
    "create table t (id int primary key, a int, name varchar) partition by range (id);
     create table part partition of t default",
];

fn schema(table: &str, rows: &str, constraint: &str) -> String {
    format!(
        "create table p (id int primary key, name text unique, x int);
         insert into p values (1, 'a'), (2, 'b');
         {table}; insert into t values {rows};
         alter table t add constraint c {constraint} not valid"
    )
}

fn cases() -> impl Iterator<Item = (&'static str, &'static str)> {
    TABLES.into_iter().flat_map(|table| CONSTRAINTS.map(|constraint| (table, constraint)))
}

#[test]
fn writers_do_not_have_a_validation_refused() {
    for (table, constraint) in cases() {
        let schema = schema(table, "(1, 1, 'a'), (2, 2, 'b')", constraint);
        let (mut migration, mut writer) = clients(Nodes::Two, &schema);
        works(&mut migration, "begin; alter table t validate constraint c");
        works(&mut writer, "insert into t values (3, 1, 'a'); update p set x = 1");
        works(&mut writer, "delete from t where id = 2; delete from p where id = 2");
        assert!(writer.query("insert into t values (4, 9, 'z')", "").contains("ERROR:  235"));
        run(&mut migration, &format!("/* {table} {constraint} */ commit"), "COMMIT");
        run(&mut writer, "select count(*) from pg_constraint where not convalidated", "count\n0");
    }
}

#[test]
fn a_validation_finds_older_rows_and_depends_on_its_own_repairs() {
    for (table, constraint) in cases() {
        let (mut migration, mut writer) =
            clients(Nodes::Two, &schema(table, "(1, 9, 'z')", constraint));
        let answer = migration.query("alter table t validate constraint c", "");
        assert!(answer.starts_with("ERROR:  235"), "{table} {constraint}: {answer}");
        works(&mut migration, "begin; delete from t; alter table t validate constraint c");
        works(&mut writer, "update t set a = 1, name = 'a'");
        fails(&migration.query("commit", ""), "40001");
    }
}

#[test]
fn a_validation_is_refused_if_its_constraint_was_away_meanwhile() {
    for (table, constraint) in cases() {
        let (mut migration, mut writer) =
            clients(Nodes::Two, &schema(table, "(1, 1, 'a')", constraint));
        works(&mut migration, "begin; alter table t validate constraint c");
        works(&mut writer, "alter table t drop constraint c; insert into t values (2, 9, 'z')");
        works(&mut writer, &format!("alter table t add constraint c {constraint} not valid"));
        fails(&migration.query("commit", ""), "40001");
    }
}

#[test]
fn a_validation_is_refused_if_the_referred_values_were_rewritten() {
    let schema = schema(TABLES[0], "(1, 1, 'a')", CONSTRAINTS[1]);
    let (mut migration, mut other) = clients(Nodes::Two, &schema);
    works(&mut migration, "begin; alter table t validate constraint c");
    works(&mut other, "alter table p alter id type int using id + 10");
    fails(&migration.query("commit", ""), "40001");
}

#[test]
fn a_writer_that_is_older_than_the_constraint_is_refused() {
    for constraint in CONSTRAINTS {
        let schema = schema(TABLES[0], "(1, 1, 'a')", "check (true)");
        let (mut migration, mut writer) = clients(Nodes::Two, &schema);
        works(&mut writer, "begin; insert into t values (2, 9, 'z')");
        works(&mut migration, &format!("alter table t add constraint d {constraint} not valid"));
        works(&mut migration, "begin; alter table t validate constraint d");
        fails(&writer.query("commit", ""), "40001");
    }
}
