//! Temporary tables: what one session has and no other one sees.

use sql::{Request, Step};

use crate::memory_host::MemoryHost;

#[test]
fn sessions_have_temporary_tables_of_their_own() {
    let mut host = MemoryHost::default();
    let (mut first, mut second) = (host.connect(), host.connect());
    first.query("create temp table t (a int primary key)", "");
    first.query("insert into t values (1)", "");
    let missing = "ERROR:  42P01: relation \"t\" does not exist\n";
    assert_eq!(second.query("select * from t", ""), missing);
    second.query("create temp table t (a int primary key)", "");
    second.query("begin", "");
    assert_eq!(second.query("insert into t values (1)", ""), "INSERT 0 1\n");
    // Neither waits for the other one's key.
    assert_eq!(first.query("update t set a = 1 returning a", ""), "a\n1\nUPDATE 1\n");
    second.query("commit", "");
    assert_eq!(first.query("select * from t", ""), "a\n1\n");
}

/// Trap: each use of a temporary table was a commit of the cluster.
#[test]
fn what_only_a_session_has_is_no_commit_for_others() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    let mut commits = |text: &str| {
        let steps = client.request(Request::Query { text: text.to_owned() });
        assert!(matches!(steps.last(), Some(Step::Done)), "{steps:?}");
        host.clock()
    };
    let before = commits("create table kept (a int)");
    commits("create temp table t (a serial, b text)");
    commits("insert into t (b) select 'x' from generate_series(1, 50)");
    assert_eq!(commits("begin; delete from t where a < 9; drop table t; commit"), before);
    assert!(commits("insert into kept values (1)") > before);
}

/// Older members cannot read these descriptors, so the commits say that they need newer ones.
#[test]
fn new_kinds_of_relations_are_marked_for_their_feature_level() {
    for text in [
        "create domain d as int",
        "create materialized view m as select 1 as one",
        "create table p (a int) partition by list (a)",
    ] {
        let mut host = MemoryHost::default();
        let mut client = host.connect();
        client.query("create table plain (a int)", "");
        assert!(!host.needs_level_4(), "a plain table");
        client.query(text, "");
        assert!(host.needs_level_4(), "{text}");
    }
}

/// Trap: the view read whatever had taken the name.
#[test]
fn a_temporary_view_fails_once_another_session_has_renamed_what_it_reads() {
    let mut host = MemoryHost::default();
    let (mut owner, mut other) = (host.connect(), host.connect());
    owner.query("create table t (a int, b int); insert into t values (1, 2)", "");
    owner.query("create temp view v as select a from t", "");
    owner.query("alter table t rename to u; alter table u rename a to c", "");
    other.query("alter table u add d int; alter table u rename b to e", "");
    assert_eq!(owner.query("select * from v", ""), "a\n1\n");
    for (change, back, code) in [
        (
            "alter table u rename c to f; alter table u rename e to c",
            "alter table u rename c to e; alter table u rename f to c",
            "42703",
        ),
        (
            "alter table u rename to w; create table u (c int)",
            "drop table u; alter table w rename to u",
            "42P01",
        ),
    ] {
        other.query(change, "");
        for statement in ["select * from v", "delete from v"] {
            let answer = owner.query(statement, "");
            assert!(answer.starts_with(&format!("ERROR:  {code}: temporary view")), "{answer}");
        }
        other.query(back, "");
        assert_eq!(owner.query("select * from v", ""), "a\n1\n");
    }
}
