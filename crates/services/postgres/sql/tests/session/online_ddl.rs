//! Schema changes beside writers, and what dumps need.

mod constraints;
mod index_builds;

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::{Client, MemoryHost};
use crate::schema_changes::migrations::works;

const ORDERS: &str = "
    create table customer (id serial primary key, code smallint unique,
        serial int generated always as identity);
    create table orders (id int primary key, customer int references customer, n int, m int);
    create index on orders (customer desc);
    insert into customer (code) select g from generate_series(1, 40) g;
    insert into orders select g, g, g, g from generate_series(1, 40) g";

fn client(host: &mut MemoryHost, schema: &str) -> Client {
    let mut client = host.connect();
    works(&mut client, schema);
    client
}

#[test]
fn wider_integers_leave_the_rows_alone() {
    let mut client = client(&mut MemoryHost::default(), ORDERS);
    let storages = client.storages();
    for change in [
        "customer alter id type bigint",
        "customer alter code type int, alter serial type bigint",
        "orders alter id type bigint using id::bigint, alter customer type bigint",
    ] {
        let (_, reads) = client.measure(&format!("alter table {change}"));
        assert!(reads.rows < 20, "{change}: {reads:?}");
    }
    assert_eq!(client.storages(), storages);
    works(
        &mut client,
        "insert into customer values (5000000000); insert into orders values (41, 5000000000)",
    );
    run(&mut client, "select id from orders where customer >= 40 order by 1", "id\n40\n41");
    fails(&client.query("delete from customer where id = 7", ""), "23503");
}

#[test]
fn a_wider_integer_rewrites_only_what_is_computed_from_it() {
    for (before, rewrites) in [
        ("alter table orders add check (n > 0)", false),
        ("create index on orders ((n + 1))", true),
        ("create index on orders (m) where n > 3", true),
        ("alter table orders add twice bigint generated always as (n * 2) stored", true),
    ] {
        let mut client = client(&mut MemoryHost::default(), &format!("{ORDERS}; {before}"));
        let storages = client.storages();
        works(&mut client, "alter table orders alter n type bigint");
        assert_eq!(client.storages() != storages, rewrites, "{before}");
    }
}

#[test]
fn a_new_foreign_key_depends_on_the_referred_table_as_a_whole() {
    let mut host = MemoryHost::with_shared_locks();
    let mut migration = client(
        &mut host,
        "create table p (id int primary key); create table c (p int);
         insert into p select generate_series(1, 2100); insert into c select id from p",
    );
    let mut other = host.another_node().connect();
    works(&mut migration, "begin; alter table c add foreign key (p) references p");
    works(&mut other, "delete from p where id = 9");
    fails(&migration.query("commit", ""), "40001");

    works(&mut other, "insert into p values (9)");
    let stages = migration.stages;
    works(&mut migration, "alter table c add foreign key (p) references p");
    assert_eq!(migration.stages, stages, "no key is sent for each referred row");
}

#[test]
fn descriptors_get_nothing_new_while_older_members_read_them() {
    let mut host = MemoryHost::default();
    host.set_feature_level(5);
    let mut client = client(&mut host, ORDERS);
    works(&mut client, "alter table orders disable trigger all");
    fails(&client.query("insert into orders values (41, 99)", ""), "23503");
    fails(&client.query("create index on orders using brin (n)", ""), "0A000");
}

#[test]
fn jobs_of_a_restore_commit_at_once() {
    let mut host = MemoryHost::with_shared_locks();
    let mut first = client(&mut host, "create table a (n int primary key); create table b (n int)");
    let mut second = host.connect();
    for (job, table) in [(&mut first, "a"), (&mut second, "b")] {
        let load = format!("begin; truncate table only {table}; copy {table} from stdin");
        assert!(job.query(&load, "1\n").ends_with("COPY 1\n"));
    }
    first.competitor = Some(Box::new(move || run(&mut second, "commit", "COMMIT")));
    run(&mut first, "commit", "COMMIT");
    run(&mut first, "select count(*) from a, b", "count\n1");
}

#[test]
fn a_row_that_arrives_in_an_empty_table_does_not_survive_its_truncation() {
    let mut host = MemoryHost::with_shared_locks();
    let mut job = client(&mut host, "create table a (n int)");
    works(&mut job, "begin; truncate a; insert into a values (1)");
    works(&mut host.another_node().connect(), "insert into a values (2)");
    fails(&job.query("commit", ""), "40001");
}

#[test]
fn statistics_show_the_committed_rows_and_no_pages() {
    let mut client = client(&mut MemoryHost::default(), ORDERS);
    works(&mut client, "delete from orders where id > 30");
    let query = "select reltuples, relpages, n_live_tup from pg_class
                 join pg_stat_user_tables on relid = oid where oid = 'orders'::regclass";
    run(&mut client, query, "reltuples|relpages|n_live_tup\n30|0|30");
}
