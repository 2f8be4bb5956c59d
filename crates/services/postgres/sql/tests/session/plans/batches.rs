//! Batches: joins and index scans over many rows read in key order, or map the smaller side.

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::{Client, MemoryHost, Reads};

/// Neither `next` nor the primary key follows the order of `id`. Each `shop` has 20 orders.
const TABLES: &str = "
    create table orders (key text primary key, id int, shop int, cents int, note text);
    insert into orders
    select md5(g::text), g, g % 150, g, 'note ' || g from generate_series(1, 3000) g;
    create unique index on orders (id); create index on orders (shop);
    create table users (id int primary key, next int);
    insert into users select g, g * 1237 % 4001 from generate_series(1, 2000) g;
    analyze";

fn connect(host: &mut MemoryHost) -> Client {
    let mut client = host.connect();
    client.measure(TABLES);
    client
}

/// The reads of a query that has one value, without those of planning it.
fn reads_of(client: &mut Client, query: &str, expected: i64) -> Reads {
    client.measure(&format!("prepare q as {query}; execute q"));
    let (answer, reads) = client.measure("execute q");
    client.measure("deallocate q");
    assert_eq!(answer.lines().nth(1), Some(&*expected.to_string()), "{query}");
    reads
}

/// The values of `next` for the first users that name an order.
fn named_orders(users: i64) -> impl Iterator<Item = i64> {
    (1..=users).map(|id| id * 1237 % 4001).filter(|next| (1..=3000).contains(next))
}

#[test]
fn the_rows_of_an_index_range_are_fetched_in_key_order_and_keep_their_own() {
    let mut client = connect(&mut MemoryHost::default());
    let query = "select sum(cents) from orders where id <= 300";
    let reads = reads_of(&mut client, query, (1..=300).sum());
    assert!(reads.gets <= 300 && reads.backward < 20, "{reads:?}");
    let (rows, _) = client.measure("select cents from orders where id <= 300 order by id desc");
    assert!(rows.lines().skip(1).eq((1..=300).rev().map(|id| id.to_string())));
    for limit in [1, 16, 50, 200] {
        let query =
            format!("select sum(cents) from (select * from orders order by id limit {limit}) o");
        let reads = reads_of(&mut client, &query, (1..=limit).sum());
        assert!(reads.gets as i64 <= limit + limit / 4, "{limit}: {reads:?}");
    }
}

#[test]
fn a_batch_of_rows_shows_own_writes_and_depends_only_on_those_that_are_taken() {
    let mut host = MemoryHost::default();
    let (mut client, mut other) = (connect(&mut host), host.connect());
    for (changed, end) in [(95, "COMMIT"), (88, "40001")] {
        client.measure("begin isolation level serializable");
        client.measure("update orders set cents = 5000 where id = 90");
        let query = "select id from orders where cents > 92 order by id limit 1";
        let (answer, reads) = client.measure(query);
        assert!(answer == "id\n90\n" && (100..120).contains(&reads.gets), "{answer} {reads:?}");
        other.measure(&format!("update orders set cents = 7 where id = {changed}"));
        assert!(client.query("commit", "").contains(end), "row {changed}");
    }
}

#[test]
fn a_second_index_spares_the_rows_that_it_does_not_name() {
    let mut host = MemoryHost::default();
    let (mut client, mut other) = (connect(&mut host), host.connect());
    let query = "select sum(cents) from orders where shop < 10 and id between 1000 and 1200";
    let reads = reads_of(&mut client, query, (1050..1060).chain([1200]).sum());
    assert_eq!(reads.gets, 11, "{reads:?}");
    assert!(client.measure(&format!("explain {query}")).0.contains("BitmapAnd"));
    let shrunk = crate::spilling::spill_early(40);
    let unfiltered = reads_of(&mut client, query, (1050..1060).chain([1200]).sum());
    assert!(unfiltered.gets > 50, "the filter exceeds its memory: {unfiltered:?}");
    drop(shrunk);
    // Each change makes a row match that the scan has not fetched.
    for change in ["shop = 3 where id = 1100", "id = 1000 where id = 3"] {
        other.measure("delete from orders where id = 1000");
        client.measure("begin isolation level serializable; insert into users values (0, 0)");
        client.measure(query);
        other.measure(&format!("update orders set {change}"));
        assert!(client.query("commit", "").contains("40001"), "{change}");
    }
}

#[test]
fn a_join_searches_its_index_in_key_order_and_once_for_equal_keys() {
    let mut client = connect(&mut MemoryHost::default());
    let from = "from users u left join orders o on o.id = u.next";
    let query = format!("select sum(o.id) {from} where u.id <= 200");
    let reads = reads_of(&mut client, &query, named_orders(200).sum());
    assert!(reads.rows < 600 && reads.backward < 20, "{reads:?}");
    let (rows, _) = client.measure(&format!("select o.id {from} where u.id <= 200 order by u.id"));
    assert!(rows.lines().filter_map(|line| line.parse::<i64>().ok()).eq(named_orders(200)));
    let query = "select count(*) from users u
                 where exists (select from orders o where o.id = u.next % 3 + 1)";
    let reads = reads_of(&mut client, query, 2000);
    assert!(reads.gets + reads.scans < 70 && reads.rows < 2100, "{reads:?}");
    // Beside a volatile condition, the subquery keeps its results instead.
    let query = "select count(*) from (select next % 3 + 1 k from users where random() < 2) u
                 where exists (select from orders o where o.id = u.k)";
    let reads = reads_of(&mut client, query, 2000);
    assert!(reads.gets + reads.scans < 70 && reads.rows < 2100, "{reads:?}");
}

#[test]
fn many_searches_for_missing_partners_become_one_scan() {
    let mut client = connect(&mut MemoryHost::default());
    for rest in [
        "where not exists (select from orders o where o.id = u.next)",
        "where not exists (select 1 from orders o where o.id = u.next limit 1)",
        "left join orders o on o.id = u.next where o.key is null",
    ] {
        let query = format!("select count(*) from users u {rest}");
        let reads = reads_of(&mut client, &query, 2000 - named_orders(2000).count() as i64);
        assert!(reads.gets + reads.scans < 300 && reads.rows < 5300, "{rest}: {reads:?}");
        let (plan, _) = client.measure(&format!("explain {query}"));
        assert!(plan.contains("Hash Anti Join"), "{plan}");
        let page = format!("select count(*) from (select from users u {rest} limit 20) u");
        let reads = reads_of(&mut client, &page, 20);
        assert!(reads.rows < 300, "{rest}: {reads:?}");
    }
}

#[test]
fn a_join_with_few_left_rows_keeps_only_their_partners() {
    let mut client = connect(&mut MemoryHost::default());
    client.measure("set work_mem = '64kB'; set temp_file_limit = 0");
    let join = "users u left join orders o on o.note = 'note ' || u.next";
    let query = format!("select sum(o.cents) from {join} where u.id <= 20");
    reads_of(&mut client, &query, named_orders(20).sum());
    fails(&client.query(&format!("select sum(o.cents) from {join}"), ""), "53400");
}

#[test]
fn a_join_that_runs_for_each_row_reads_its_right_side_at_most_twice() {
    let mut client = connect(&mut MemoryHost::default());
    let query = "select sum((select o.cents from users v left join orders o on o.cents = v.next
                             where v.id = u.id))
                 from users u where u.id <= 20";
    reads_of(&mut client, query, named_orders(20).sum());
    let (plan, _) = client.measure(&format!("explain analyze {query}"));
    assert!(plan.contains("(actual rows=3000 loops=2)"), "{plan}");
}

#[test]
fn partners_that_exceed_a_batch_are_searched_one_by_one() {
    let mut client = connect(&mut MemoryHost::default());
    client.measure("set work_mem = '64kB'");
    let query = "select count(o.shop) from users u left join orders o on o.shop = u.next % 150
                 where u.id <= 100";
    let reads = reads_of(&mut client, query, 2000);
    assert!(reads.rows < 2500 && reads.backward > 30, "{reads:?}");
}

#[test]
fn a_row_that_is_read_early_fails_only_at_its_turn() {
    let mut client = connect(&mut MemoryHost::default());
    for (left, key) in [("1 / (id - 90) < 2", "u.next"), ("true", "u.next + 0 / (u.id - 90)")] {
        let query = format!(
            "select u.id from (select * from users where id < 150 and {left}) u
             left join orders o on o.id = {key} and o.cents > 0 order by u.id"
        );
        fails(&client.query(&query, ""), "22012");
        run(&mut client, &format!("select max(id) from ({query} limit 80) s"), "max\n80");
    }
}
