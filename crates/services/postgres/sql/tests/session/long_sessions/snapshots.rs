//! Snapshots that one transaction exports, and others import.

use super::{rows, setup};
use crate::memory_host::{Client, MemoryHost};

const REPEATABLE: &str = "begin isolation level repeatable read";

fn export(client: &mut Client, begin: &str) -> String {
    setup(client, &[begin]);
    format!("set transaction snapshot '{}'", rows(client, "select pg_export_snapshot()"))
}

#[test]
fn an_importer_at_another_node_sees_the_rows_and_definitions_of_that_moment() {
    let mut host = MemoryHost::with_shared_locks();
    let (mut exporter, mut importer) = (host.connect(), host.another_node().connect());
    setup(&mut exporter, &["create table t as select 1 as id"]);
    let import = export(&mut exporter, REPEATABLE);
    setup(&mut importer, &["insert into t values (2)", "alter table t add b int", "table t"]);
    setup(&mut importer, &[REPEATABLE, &import, "lock table t in access share mode"]);
    assert_eq!(importer.query("table t", ""), "id\n1\n");
    setup(&mut importer, &["commit"]);
    assert_eq!(importer.query("table t order by id", ""), "id|b\n1|NULL\n2|NULL\n");
}

#[test]
fn an_idle_transaction_holds_a_snapshot_only_if_it_needs_one() {
    let mut client = MemoryHost::default().connect();
    setup(&mut client, &["create table t as select generate_series(1, 500) as id"]);
    for (statements, holds) in [
        (&["begin", "table t"][..], false),
        (&[REPEATABLE, "table t"], true),
        (&["begin", "delete from t where id = 1", "table t"], true),
        (&["begin", "select from t where id = 1 for update", "table t"], true),
        (&["begin", "declare c cursor for select * from t", "fetch c", "table t"], true),
        (&["begin", "select pg_export_snapshot()", "table t"], true),
    ] {
        setup(&mut client, statements);
        assert_eq!(client.session.oldest_snapshot().is_some(), holds, "{statements:?}");
        setup(&mut client, &["rollback"]);
    }
}

#[test]
fn imports_are_refused_as_by_postgresql() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    setup(&mut client, &["create database other"]);
    let import = export(&mut host.connect(), REPEATABLE);
    let read_only = export(&mut host.connect(), "begin isolation level serializable read only");
    let foreign = export(&mut host.connect_to("other").unwrap(), REPEATABLE);
    let mut ahead = MemoryHost::default().connect();
    (0..9).for_each(|number| setup(&mut ahead, &[&format!("create table t{number} ()")]));
    let (future, mistyped) = (export(&mut ahead, REPEATABLE), import.replacen("-0", "-1", 1));
    let serializable = "begin isolation level serializable";
    for (before, import, error) in [
        (&["begin"][..], &import, "0A000: a snapshot-importing transaction must have"),
        (&[REPEATABLE, "select 1"], &import, "25001: SET TRANSACTION SNAPSHOT must be"),
        (&[REPEATABLE, "savepoint s"], &import, "25001: SET TRANSACTION SNAPSHOT must be"),
        (&[REPEATABLE, &import], &import, "25001: SET TRANSACTION SNAPSHOT must be"),
        (&[serializable], &import, "0A000: a serializable transaction cannot import"),
        (&[serializable], &read_only, "0A000: a non-read-only serializable transaction"),
        (&[REPEATABLE], &foreign, "0A000: cannot import a snapshot from a different database"),
        (&[REPEATABLE], &mistyped, "22023: invalid snapshot identifier"),
        (&[REPEATABLE], &future, "22023: invalid snapshot identifier"),
    ] {
        setup(&mut client, before);
        let answer = client.query(import, "");
        assert!(answer.starts_with(&format!("ERROR:  {error}")), "{before:?}: {answer}");
        setup(&mut client, &["rollback"]);
    }
}
