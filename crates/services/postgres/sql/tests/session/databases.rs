//! Several databases in one store.

use crate::isolation::concurrency::{fails, run};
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

const TEMPLATE: &str = "
    create type mood as enum ('sad', 'fine');
    create table users (id serial primary key, name text unique, mood mood, photo text, tags int[]);
    create index on users using gin (tags);
    create table orders (
        id int generated always as identity, who int references users, at regclass
    );
    create view names as select name from users;
    create function shout(t text) returns text language sql as 'select upper(t)';
    insert into users (name, mood, photo, tags) values ('ann', 'fine', repeat('xy', 300000), '{4}');
    insert into orders (who, at) select 1, 'users' from generate_series(1, 450);
    create role reader;
    grant select on names to reader";

#[test]
fn a_copy_has_all_that_its_template_had_and_shares_nothing_with_it() {
    let mut host = MemoryHost::default();
    host.set_feature_level(7);
    let mut client = host.connect();
    run(&mut client, "create database app", "CREATE DATABASE");
    let mut app = host.connect_to("app").unwrap();
    assert!(app.query(TEMPLATE, "").ends_with("GRANT\n"));
    let storages = client.storages();
    run(&mut client, "create database first template app", "CREATE DATABASE");
    run(&mut client, "create database second template first", "CREATE DATABASE");
    run(&mut client, "drop database first", "DROP DATABASE");

    // The template's locks, rows and numbers are its own.
    app.query("begin; lock users; insert into users (name) values ('bob'), ('eve')", "");
    let mut copy = host.connect_to("second").unwrap();
    run(&mut copy, "insert into users (name) values ('bob') returning id", "id\n2\nINSERT 0 1");
    run(&mut app, "commit", "COMMIT");
    run(&mut copy, "select max(id), max(at::text) at from orders", "max|at\n450|users");
    let ann = "select shout(name), mood, photo = repeat('xy', 300000) same \
               from users where tags @> '{4}'";
    run(&mut copy, ann, "shout|mood|same\nANN|fine|t");
    fails(&copy.query("insert into users (name) values ('ann')", ""), "23505");
    fails(&copy.query("delete from users", ""), "23503");
    run(&mut copy, "alter sequence users_id_seq restart 50", "ALTER SEQUENCE");
    run(&mut copy, "select nextval('users_id_seq')", "nextval\n50");
    run(&mut app, "select nextval('users_id_seq')", "nextval\n4");
    run(&mut copy, "set role reader", "SET");
    run(&mut copy, "select count(*) from names", "count\n2");
    fails(&copy.query("select * from users", ""), "42501");

    run(&mut client, "drop database second", "DROP DATABASE");
    assert_eq!(client.storages(), storages);
}

#[test]
fn only_its_owner_copies_a_database_unless_it_is_a_template() {
    let mut host = MemoryHost::default();
    host.set_feature_level(7);
    let mut root = host.connect();
    run(&mut root, "create database app", "CREATE DATABASE");
    run(&mut root, "create user ann createdb", "CREATE ROLE");
    let mut ann = host.connect_as("ann");
    fails(&ann.query("create database mine template app", ""), "42501");
    fails(&ann.query("create database mine template missing", ""), "3D000");
    run(&mut root, "alter database app is_template true", "ALTER DATABASE");
    fails(&root.query("drop database app", ""), "42809");
    fails(&ann.query("create database mine template app lc_collate 'de_DE'", ""), "22023");
    run(&mut ann, "create database mine template app", "CREATE DATABASE");
    fails(&ann.query("create database mine template app", ""), "42P04");
    run(&mut ann, "drop database mine", "DROP DATABASE");
    host.set_feature_level(6);
    fails(&root.query("create database early template app", ""), "0A000");
}
