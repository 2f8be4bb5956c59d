//! What release 0.7.0 could not read is stored only from feature level 8 on.

use crate::isolation::concurrency::fails;
use crate::memory_host::MemoryHost;

/// Each statement fails below that level, and then passes.
fn need_level_8(statements: &[&str]) {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    host.set_feature_level(7);
    client.query("create table t (a int primary key, b text)", "");
    for statement in statements {
        let answer = client.query(statement, "");
        fails(&answer, "0A000");
        assert!(answer.contains("needs feature level 8"), "{statement}: {answer}");
    }
    host.set_feature_level(8);
    for statement in statements {
        let answer = client.query(statement, "");
        assert!(!answer.contains("ERROR"), "{statement}: {answer}");
    }
}

#[test]
fn definitions_with_newer_clauses() {
    need_level_8(&[
        "create view sets as select generate_series(1, generate_series(1, 2))",
        "create view cycles as with recursive w (n) as (select 1 union all select n from w) \
         cycle n set seen using path select n from w",
        "create procedure p1() begin atomic insert into t values (unnest(array[1])); end",
        "create procedure p2() begin atomic delete from t returning old.a; end",
        "create procedure p3() begin atomic delete from t where current of c; end",
        "create procedure p4() begin atomic merge into t using (select 1) s on true \
         when not matched by source then delete; end",
    ]);
}

#[test]
fn extensions_and_their_functions() {
    need_level_8(&[
        "create extension fuzzystrmatch",
        "create extension cube",
        "create extension tsm_system_rows",
        "create index on t (soundex(b))",
        "alter table t add check (cube_dim(cube(a)) = 1)",
    ]);
}

#[test]
fn text_search_configurations() {
    need_level_8(&["create text search configuration plain (copy = simple)"]);
}

#[test]
fn large_objects() {
    need_level_8(&["select lo_create(7)", "create view contents as select lo_get(7)"]);
}
