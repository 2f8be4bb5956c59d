//! What transactions do outside the tables: only once they commit.

mod changefeeds;

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::MemoryHost;

#[test]
fn only_what_commits_is_sent() {
    let mut host = MemoryHost::default();
    // Each read makes its statement run twice.
    host.holds_rows = true;
    let mut client = host.connect();
    let sent = |client: &mut crate::memory_host::Client, text: &str, effects: usize| {
        let answer = client.query(text, "");
        assert_eq!(client.effects(), effects, "{text}: {answer}");
        answer
    };
    run(&mut client, "create table t(id int primary key, v text)", "CREATE TABLE");
    run(&mut client, "insert into t values (1, 'a'), (2, 'b'), (3, null)", "INSERT 0 3");
    let answer = sent(&mut client, "select quorate.send('orders', 'k', 'v')", 1);
    assert_eq!(answer, "send\n\n");
    sent(&mut client, "select quorate.send('orders', id::text, v) from t", 4);
    sent(
        &mut client,
        "insert into t values (4); select quorate.send('orders', null, '\\x00'::bytea)",
        5,
    );
    sent(&mut client, "begin; select quorate.send('orders', 'k', 'v'); rollback", 5);
    sent(
        &mut client,
        "begin; savepoint s; select quorate.send('orders', 'k', 'v'); rollback to s; \
         select quorate.send('orders', 'k', 'w'); commit",
        6,
    );
    let late = "select quorate.send('orders', 'k', 'v'), 1 / (id - 3) from t";
    fails(&sent(&mut client, late, 6), "22012");
    run(&mut client, "begin read only", "BEGIN");
    fails(&sent(&mut client, "select quorate.send('orders', 'k', 'v')", 6), "25006");
    run(&mut client, "rollback", "ROLLBACK");
    fails(&sent(&mut client, "select quorate.send('nothing', 'k', 'v')", 6), "42704");
    fails(&sent(&mut client, "select quorate.send(null, 'k', 'v')", 6), "22004");
    sent(&mut client, "select quorate.put('key', v) from t where id < 3", 8);
    fails(&sent(&mut client, "select quorate.put('key', null)", 8), "22004");
    sent(&mut client, "select quorate.start('Ship', id::text, 'q') from t where id < 3", 10);
    sent(&mut client, "select quorate.start('Ship', '7', 'q', '{\"a\": 1}', 'shop')", 11);
    fails(&sent(&mut client, "select quorate.start('Ship', null, 'q')", 11), "22004");
    fails(&sent(&mut client, "select quorate.start('Ship', '7', 'q', 'no JSON')", 11), "22P02");
    fails(&sent(&mut client, "select send('orders', 'k', 'v')", 11), "42883");
}

#[test]
fn options_of_a_record_are_rejected_below_feature_level_6() {
    let mut host = MemoryHost::default();
    host.set_feature_level(5);
    let mut client = host.connect();
    let mut send = |more| client.query(&format!("select quorate.send('orders', {more})"), "");
    for more in [
        "'k', 'v', headers => '{\"a\": \"b\"}'",
        "'k', 'v', partition => 0",
        "'k', 'v', partitioner => 'consistent_random'",
        "null, 'v', partitioner => 'murmur2'",
    ] {
        let answer = send(more);
        fails(&answer, "0A000");
        assert!(answer.contains("quorate upgrade finalize"), "{answer}");
    }
    for more in [
        "value => 'v', key => 'k'",
        "'k', 'v', '{}', null",
        "'k', 'v', partitioner => 'murmur2'",
        "null, 'v', partitioner => 'murmur2_random'",
    ] {
        assert_eq!(send(more), "send\n\n", "{more} needs no new format");
    }
    for (more, code) in [
        ("'k', 'v', header => '{}'", "42883"),
        ("'k', headers => '{}'", "42883"),
        ("'k', 'v', key => 'k'", "42601"),
        ("key => 'k', 'v'", "42601"),
        ("'k', 'v', headers => '7'", "22023"),
        ("'k', 'v', headers => '[[1, 2]]'", "22023"),
        ("'k', 'v', partition => -1", "22023"),
        ("'k', 'v', partitioner => 'crc'", "22023"),
        ("'k', 'v', partition => 0, partitioner => 'random'", "22023"),
    ] {
        fails(&send(more), code);
    }
    assert_eq!(client.effects(), 4);
}

/// A view or default runs with the rights of its user, who may have more than its author.
#[test]
fn what_others_run_has_no_effects() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    let put = "quorate.put('key', 'v')";
    for text in [
        format!("create view v as select {put}"),
        format!("create view v as select 1 where {put} is null"),
        format!("create table t(id int, v text default {put}::text)"),
        format!("create table t(id int check ({put} is not null))"),
    ] {
        fails(&client.query(&text, ""), "42P16");
    }
    run(&mut client, "create table t(id int)", "CREATE TABLE");
    fails(
        &client.query(&format!("alter table t alter id set default length({put}::text)"), ""),
        "42P16",
    );
    assert_eq!(client.effects(), 0);
}
