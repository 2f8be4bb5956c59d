//! Witnesses: a first reference copies no keys, and holds for rows that are older than it.

use crate::isolation::concurrency::{fails, run};
use crate::memory_host::{Client, MemoryHost};
use crate::schema_changes::migrations::{Nodes, clients, waits, works};

const USERS: &str = "
    create table users (id int primary key, boss int, name text);
    insert into users select generate_series(1, 300)";
const CHILD: &str = "create table child (u int references users)";

#[test]
fn a_first_reference_reads_and_writes_no_keys() {
    for reference in [
        CHILD,
        "create table child (u int); alter table child add foreign key (u) references users",
        "create table child (u int references users) partition by list (u)",
        "alter table users add foreign key (boss) references users not valid",
    ] {
        let mut host = MemoryHost::default();
        let mut client = host.connect();
        works(&mut client, USERS);
        let (_, reads) = client.measure(reference);
        assert!(reads.rows < 10, "{reference}: {reads:?}");
        assert_eq!(host.keys(), 300, "{reference}");
    }
}

#[test]
fn keys_are_copied_while_members_of_level_4_would_miss_them() {
    let mut host = MemoryHost::default();
    host.set_feature_level(4);
    let mut client = host.connect();
    works(&mut client, USERS);
    works(&mut client, CHILD);
    assert_eq!(host.keys(), 600);
    host.set_feature_level(5);
    works(&mut client, "create table other (u int references users); delete from users");
    assert_eq!(host.keys(), 0);
}

#[test]
fn only_rows_that_are_older_than_the_reference_leave_a_key_behind() {
    let mut host = MemoryHost::default();
    let mut client = host.connect();
    works(&mut client, &format!("{USERS}; {CHILD}"));
    works(&mut client, "insert into users values (400); delete from users where id = 400");
    works(&mut client, "insert into users values (401)");
    works(&mut client, "delete from users where id = 401");
    assert_eq!(host.keys(), 300);
    works(&mut client, "delete from users");
    assert_eq!(host.keys(), 300);
    for id in [1, 400, 401, 402] {
        fails(&client.query(&format!("insert into child values ({id})"), ""), "23503");
    }
}

/// Each leaves user 1 in the table, with another past.
const PASTS: [&str; 6] = [
    "select",
    "select from users where id = 1 for update; update users set name = 'a' where id = 2",
    "delete from users where id = 1; commit; insert into users values (1)",
    "update users set id = 3 - id",
    "alter table users alter name type int using 0",
    "truncate users, child; insert into users values (1), (2)",
];

fn with_past(nodes: Nodes, past: &str) -> (Client, Client) {
    let users = "create table users (id int primary key, name text);
                 insert into users values (1), (2)";
    let (mut first, second) = clients(nodes, users);
    works(&mut first, CHILD);
    works(&mut first, past);
    (first, second)
}

const REMOVALS: [&str; 4] = [
    "delete from users where id = 1",
    "update users set id = 9 where id = 1",
    "select from users where id = 1 for update; delete from users where id = 1",
    "delete from users where id = 1; insert into users values (1); delete from users where id = 1",
];

#[test]
#[ignore = "slow"]
fn of_a_reference_and_a_removal_at_two_nodes_the_second_to_commit_is_refused() {
    for (past, removal) in PASTS.iter().flat_map(|past| REMOVALS.map(|one| (past, one))) {
        for removal_is_first in [true, false] {
            let (mut remover, mut referrer) = with_past(Nodes::Two, past);
            works(&mut referrer, "begin; insert into child values (1)");
            works(&mut remover, &format!("begin; {removal}"));
            let (mut first, mut second) =
                if removal_is_first { (remover, referrer) } else { (referrer, remover) };
            works(&mut first, "commit");
            let answer = second.query("commit", "");
            assert!(answer.contains("40001"), "{past}, {removal}, {removal_is_first}: {answer}");
        }
    }
}

#[test]
fn a_reference_waits_for_a_removal_at_its_node_and_fails() {
    for (past, removal) in PASTS.iter().flat_map(|past| REMOVALS.map(|one| (past, one))) {
        let (mut remover, mut referrer) = with_past(Nodes::One, past);
        works(&mut remover, &format!("begin; {removal}"));
        waits(&mut referrer, "insert into child values (1)");
        works(&mut remover, "commit");
        fails(&referrer.resume(), "23503");
    }
}

#[test]
fn a_reference_passes_changes_of_other_columns_and_rows() {
    for past in PASTS {
        let (mut writer, mut referrer) = with_past(Nodes::Two, past);
        works(&mut referrer, "begin; insert into child values (1)");
        works(&mut writer, "update users set name = '7'; delete from users where id = 2");
        works(&mut writer, "insert into child values (1)");
        run(&mut referrer, "commit", "COMMIT");
    }
}

#[test]
fn a_row_that_is_locked_for_update_gets_no_reference_from_another_node() {
    for past in PASTS {
        let (mut holder, mut referrer) = with_past(Nodes::Two, past);
        works(&mut referrer, "begin; insert into child values (1)");
        works(&mut holder, "select from users where id = 1 for update; notify done");
        fails(&referrer.query("commit", ""), "40001");
        works(&mut referrer, "insert into child values (1)");
    }
}

#[test]
fn a_transaction_sees_its_own_removals_and_their_rollback() {
    let (mut client, _) = with_past(Nodes::One, "select");
    works(&mut client, "begin; savepoint s; delete from users where id = 1");
    fails(&client.query("insert into child values (1)", ""), "23503");
    works(&mut client, "rollback to s; insert into child values (1); commit");
}
