//! The four modes of row locks, and rows that refer to a locked one.

use crate::isolation::concurrency::{fails, run};
use crate::schema_changes::migrations::{Nodes, clients, is_done, waits, works};

const MODES: [&str; 4] = ["key share", "share", "no key update", "update"];

/// Referring tables of all kinds: by the primary key or a unique one, with and without an index.
const CHILDREN: [&str; 5] = [
    "create table items (cart int references carts on delete cascade)",
    "create table items (cart int references carts on delete cascade);
     create index on items (cart)",
    "create table items (cart bigint references carts (code) on delete cascade primary key)",
    "create table items (cart int references carts on delete cascade) partition by hash (cart);
     create table all_items partition of items for values with (modulus 1, remainder 0)",
    "drop table carts;
     create table carts (id int primary key, code int, x int) partition by list (id);
     create table all_carts partition of carts default; insert into carts values (1, 1), (2, 2);
     create table items (cart int references carts on delete cascade)",
];

fn schema(children: &str) -> String {
    format!(
        "create table carts (id int primary key, code int unique, x int);
         insert into carts values (1, 1, 0), (2, 2, 0); {children}"
    )
}

fn lock(mode: &str) -> String {
    format!("select id from carts where id = 1 for {mode}")
}

/// Table 13.3 of PostgreSQL's manual.
#[test]
fn modes_conflict_as_in_postgresql() {
    for nodes in [Nodes::One, Nodes::Two] {
        let (mut first, mut second) = clients(nodes, &schema(CHILDREN[0]));
        for (held, holds) in MODES.iter().enumerate() {
            for (wanted, wants) in MODES.iter().enumerate() {
                let conflicts = held + wanted >= 3;
                works(&mut first, &format!("begin; {}", lock(holds)));
                works(&mut second, "begin");
                let skipping =
                    format!("select id from carts order by id limit 1 for {wants} skip locked");
                let got = if conflicts { "id\n2\n" } else { "id\n1\n" };
                assert_eq!(second.query(&skipping, ""), got, "{nodes:?}: {holds}, {wants}");
                let answer = second.query(&format!("{} nowait", lock(wants)), "");
                assert_eq!(answer.contains("55P03"), conflicts, "{nodes:?}: {holds}, {wants}");
                works(&mut first, "rollback");
                works(&mut second, "rollback");
            }
        }
    }
}

#[test]
fn a_shared_key_keeps_away_only_changes_of_keys() {
    for holder in [&lock("key share")[..], "insert into items values (1)"] {
        let (mut first, mut second) = clients(Nodes::One, &schema(CHILDREN[0]));
        for change in ["delete from carts", "update carts set code = code + 5", &lock("update")] {
            works(&mut first, &format!("begin; {holder}"));
            works(&mut second, "update carts set x = 1");
            waits(&mut second, &format!("begin; {change}"));
            // Who waits for the key does not hold the row.
            works(&mut first, "update carts set x = 2 where id = 1; commit");
            is_done(&second.resume(), change);
            works(&mut second, "rollback");
        }
    }
}

#[test]
fn a_row_that_is_locked_for_update_gets_no_children_at_its_node() {
    for children in CHILDREN {
        let (mut cleaner, mut client) = clients(Nodes::One, &schema(children));
        works(&mut cleaner, &format!("begin; {}", lock("update")));
        waits(&mut client, "insert into items values (1)");
        works(&mut cleaner, "delete from carts where id = 1; commit");
        fails(&client.resume(), "23503");
    }
}

#[test]
fn a_child_that_has_waited_commits_if_its_parent_stays() {
    for children in CHILDREN {
        let (mut holder, mut client) = clients(Nodes::One, &schema(children));
        works(&mut holder, &format!("begin; {}", lock("update")));
        waits(&mut client, "begin; insert into items values (1)");
        works(&mut holder, "commit");
        is_done(&client.resume(), children);
        works(&mut client, "commit");
    }
}

#[test]
fn of_a_lock_for_update_and_a_child_at_another_node_the_second_to_commit_is_refused() {
    for children in CHILDREN {
        for look in
            ["select count(*) from items where cart + 0 = 1", "delete from carts where id = 1"]
        {
            let (mut holder, mut client) = clients(Nodes::Two, &schema(children));
            works(&mut holder, &format!("begin; {}", lock("update")));
            works(&mut client, "insert into items values (1)");
            works(&mut holder, look);
            fails(&holder.query("commit", ""), "40001");
        }
        let (mut holder, mut client) = clients(Nodes::Two, &schema(children));
        works(&mut client, "begin; insert into items values (1)");
        works(&mut holder, &lock("update"));
        fails(&client.query("commit", ""), "40001");
    }
}

#[test]
fn children_that_do_not_concern_the_holder_do_not_refuse_it() {
    let passing = [
        (CHILDREN[1], "update", "select count(*) from items", 2),
        (CHILDREN[0], "update", "update carts set x = 1 where id = 1", 1),
        (CHILDREN[0], "no key update", "select count(*) from items", 1),
    ];
    for (children, mode, statement, cart) in passing {
        let (mut holder, mut client) = clients(Nodes::Two, &schema(children));
        works(&mut holder, &format!("begin; {}; {statement}", lock(mode)));
        works(&mut client, &format!("insert into items values ({cart})"));
        works(&mut holder, "commit");
    }
}

#[test]
fn workers_of_a_queue_that_refers_to_itself_do_not_refuse_each_other() {
    let jobs = "create table jobs (id int primary key, parent int references jobs, done bool);
                insert into jobs values (1), (2)";
    let (mut first, mut second) = clients(Nodes::Two, jobs);
    for (worker, job) in [(&mut first, 1), (&mut second, 2)] {
        works(worker, "begin; select id from jobs order by id limit 1 for update skip locked");
        works(worker, &format!("update jobs set done = true where id = {job}"));
    }
    works(&mut first, "commit");
    works(&mut second, "commit");
}

#[test]
fn a_second_claim_locks_no_row_that_it_does_not_return() {
    let claim = "select id from carts order by id limit 1 for update skip locked";
    let (mut first, mut second) = clients(Nodes::Two, &schema(""));
    works(&mut first, "begin");
    run(&mut first, claim, "id\n1");
    run(&mut first, claim, "id\n1");
    run(&mut second, claim, "id\n2");
}

#[test]
fn a_claim_goes_on_behind_rows_that_plain_writers_hold() {
    let (mut writer, mut worker) = clients(Nodes::One, &schema(CHILDREN[0]));
    works(&mut writer, "insert into carts select generate_series(3, 90)");
    works(&mut writer, "begin; insert into items values (1)");
    works(&mut writer, "update carts set x = 1 where id between 2 and 80");
    let claim =
        |mode: &str| format!("select id from carts order by id limit 2 for {mode} skip locked");
    run(&mut worker, &claim("update"), "id\n81\n82");
    run(&mut worker, &claim("no key update"), "id\n1\n81");
}

#[test]
fn a_search_for_a_child_by_its_primary_key_counts_as_a_look() {
    let (mut holder, mut client) = clients(Nodes::Two, &schema(CHILDREN[2]));
    works(&mut holder, &format!("begin; {}", lock("update")));
    run(&mut holder, "select count(*) from items where cart = 1", "count\n0");
    works(&mut client, "insert into items values (1)");
    works(&mut holder, "update carts set x = 1 where id = 1");
    fails(&holder.query("commit", ""), "40001");
}

/// A statement begins again when it is woken, and first takes the locks that it had before.
#[test]
fn a_waiter_keeps_its_turn_while_it_takes_its_earlier_locks_again() {
    let schema = "create table t (id int primary key, n int); create table c (t int references t);
        insert into t values (1, 0), (2, 0), (3, 0)";
    let lock = "select from t where id = 3 for update";
    let [one, two] = [1, 2].map(|id| format!("update t set n = 1 where id in ({id}, 3)"));
    for [held, first, second] in [[lock, &one, &two], ["insert into c values (3)", lock, lock]] {
        for mut clients in super::clusters::<3>(schema) {
            clients.iter_mut().for_each(|client| _ = client.measure("begin"));
            let [mut holder, mut waiter, mut last] = clients;
            holder.measure(held);
            assert_eq!(waiter.query(first, ""), "waits\n", "{first}");
            assert_eq!(last.query(second, ""), "waits\n", "{second}");
            holder.measure("commit");
            for mut client in [waiter, last] {
                assert_ne!(client.resume(), "waits\n", "{first}");
                assert_eq!(client.query("commit", ""), "COMMIT\n", "{first}");
            }
        }
    }
}
