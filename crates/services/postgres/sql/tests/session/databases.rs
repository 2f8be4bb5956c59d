//! Several databases in one store.

use crate::concurrency::{fails, run};
use crate::memory_host::MemoryHost;

#[test]
fn databases_have_tables_of_their_own() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    client.query("create database shop", "");
    client.query("create table t(a int primary key, b text)", "");
    client.query("insert into t values (1, 'here')", "");

    let mut shop = host.connect_to("shop").expect("it exists");
    assert_eq!(shop.query("select current_database()", ""), "current_database\nshop\n");
    shop.query("create table t(a int primary key, b text)", "");
    shop.query("insert into t values (1, 'there')", "");
    client.query("create table more(a int primary key)", "");
    client.query("insert into more values (1)", "");
    assert_eq!(shop.query("select * from t", ""), "a|b\n1|there\n");
    assert_eq!(client.query("select * from t", ""), "a|b\n1|here\n");
    let oids = "select oid from pg_class where relname in ('t', 'more')";
    let (here, there) = (client.query(oids, ""), shop.query(oids, ""));
    assert!(there.lines().skip(1).all(|oid| !here.contains(oid)), "{here} and {there}");
}

#[test]
fn a_dropped_database_is_gone_for_its_sessions() {
    let mut host = MemoryHost::default();
    let missing = "ERROR:  3D000: database \"shop\" does not exist\n";
    assert_eq!(host.connect_to("shop").err().as_deref(), Some(missing));
    let mut client = host.connect();
    client.query("create database shop", "");
    let mut shop = host.connect_to("shop").expect("it exists now");
    shop.query("create table t(a int)", "");
    shop.query("begin", "");
    shop.query("insert into t values (1)", "");
    assert_eq!(client.query("drop database shop", ""), "DROP DATABASE\n");
    assert!(shop.query("commit", "").starts_with("ERROR:  40001"));
    assert!(shop.query("select * from t", "").starts_with("ERROR:  3D000"));
    assert!(shop.query("create table u(a int)", "").starts_with("ERROR:  3D000"));
    assert_eq!(host.connect_to("shop").err().as_deref(), Some(missing));
    // The name is free again.
    client.query("create database shop", "");
    let mut shop = host.connect_to("shop").expect("it exists again");
    assert!(shop.query("select * from t", "").starts_with("ERROR:  42P01"));
}

#[test]
fn a_renamed_database_is_gone_for_the_sessions_of_its_old_name() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    client.query("create database shop", "");
    let mut shop = host.connect_to("shop").expect("it exists");
    shop.query("create table t(a int)", "");
    assert_eq!(shop.query("select * from t", ""), "a\n");
    client.query("alter database shop rename to archive", "");
    client.query("create database shop", "");
    for statement in
        ["select * from t", "insert into t values (1)", "drop table t", "notify c", "listen c"]
    {
        assert!(
            shop.query(statement, "").contains("3D000: the database was renamed"),
            "{statement}"
        );
    }
    let mut archive = host.connect_to("archive").expect("it has the new name");
    assert_eq!(archive.query("select * from t", ""), "a\n");
}

#[test]
fn installers_create_roles_and_databases_from_template1() {
    let mut host = MemoryHost::default();
    let mut client = host.connect_to("template1").unwrap();
    run(&mut client, "create user ann", "CREATE ROLE");
    run(&mut client, "create database shop owner ann", "CREATE DATABASE");
    run(&mut client, "grant all on database shop to ann", "GRANT");
    fails(&client.query("create extension citext", ""), "0A000");
    run(&mut client, "drop database shop", "DROP DATABASE");
    run(&mut client, "drop user ann", "DROP ROLE");
}

#[test]
fn a_dump_may_quote_the_name_of_a_setting() {
    let mut host = MemoryHost::default();
    let statement = r#"alter database postgres set "TimeZone" to 'Europe/Berlin'"#;
    run(&mut host.connect(), statement, "ALTER DATABASE");
    assert!(host.connect().query("show timezone", "").contains("Europe/Berlin"));
}
