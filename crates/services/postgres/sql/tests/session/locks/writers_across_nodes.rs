//! Writers at different nodes wait for each other as those at one node do.

use crate::memory_host::{Client, MemoryHost};

const TABLES: &str = "
    create table parents (id int primary key, name text unique, n int default 0);
    create table children (id serial primary key, parent int references parents);
    create table notes (id int primary key, parent int references parents on delete cascade, n int);
    create table rooms (during int4range, exclude using gist (during with &&));
    insert into parents values (1, 'a'), (2, 'b');
    insert into notes values (1, 2, 0)";

fn two_nodes() -> (Client, Client) {
    let mut host = MemoryHost::with_leader_for_writes();
    let (mut first, second) = (host.connect(), host.another_node().connect());
    first.measure(TABLES);
    (first, second)
}

#[test]
fn the_second_writer_waits_and_then_sees_what_the_first_has_committed() {
    let raise = "update parents set n = n + 1 where id = 1 returning n";
    let refer = "insert into children (parent) values (1)";
    let remove = "delete from parents where id = 1";
    for (before, after, answer) in [
        (raise, raise, "n\n2\nUPDATE 1\n"),
        (raise, "select n from parents where id = 1 for share", "n\n1\n"),
        ("select from parents for share", raise, "n\n1\nUPDATE 1\n"),
        (remove, raise, "n\nUPDATE 0\n"),
        (remove, refer, "ERROR:  23503"),
        (refer, remove, "ERROR:  23503"),
        (refer, "update parents set name = 'c' where id = 1", "UPDATE 1\n"),
        ("update notes set n = 1", "delete from parents where id = 2", "DELETE 1\n"),
        ("insert into parents values (3)", "insert into parents values (3)", "ERROR:  23505"),
        (
            "insert into parents values (3, 'c')",
            "insert into parents values (4, 'c')",
            "ERROR:  23505",
        ),
        (
            "insert into parents values (3)",
            "insert into parents values (3) on conflict (id) do update set n = 7 returning n",
            "n\n7\nINSERT 0 1\n",
        ),
        (
            "insert into rooms values ('[1,5)')",
            "insert into rooms values ('[4,6)')",
            "ERROR:  23P01",
        ),
        (raise, "alter table parents add more int", "ALTER TABLE\n"),
        (
            "alter table parents alter n set default 5",
            "insert into parents values (3) returning n",
            "n\n5\n",
        ),
    ] {
        let (mut first, mut second) = two_nodes();
        first.measure(&format!("begin; {before}"));
        second.measure("begin");
        assert_eq!(second.query(after, ""), "waits\n", "{before}; {after}");
        assert_eq!(second.resume(), "waits\n", "{before}; {after}");
        assert_eq!(first.query("commit", ""), "COMMIT\n", "{before}; {after}");
        let got = second.resume();
        assert!(got.starts_with(answer), "{before}; {after}: {got}");
        let end = if got.contains("ERROR") { "ROLLBACK\n" } else { "COMMIT\n" };
        assert_eq!(second.query("commit", ""), end, "{before}; {after}");
    }
}

#[test]
fn new_references_and_changes_of_other_columns_pass_each_other() {
    let (mut first, mut second) = two_nodes();
    first.measure("begin; insert into children (parent) values (1)");
    let both =
        "begin; update parents set n = 1 where id = 1; insert into children (parent) values (1)";
    assert_eq!(second.query(both, ""), "BEGIN\nUPDATE 1\nINSERT 0 1\n");
    assert_eq!(first.query("commit", "") + &second.query("commit", ""), "COMMIT\nCOMMIT\n");
}

#[test]
fn a_circle_of_writers_is_a_deadlock() {
    let (mut first, mut second) = two_nodes();
    first.measure("begin; update parents set n = 1 where id = 1");
    second.measure("begin; insert into parents values (3)");
    assert_eq!(first.query("insert into parents values (3)", ""), "waits\n");
    assert_eq!(second.query("update parents set n = 2", ""), "ERROR:  40P01: deadlock detected\n");
    assert_eq!(first.resume(), "INSERT 0 1\n");
}

#[test]
fn a_loop_asks_once_for_each_row() {
    let (_, mut client) = two_nodes();
    client.measure(
        "do $$ begin for i in 3..52 loop insert into parents values (i);
         update parents set n = 1 where id = i; end loop; end $$",
    );
    assert!((50..=52).contains(&client.lock_requests), "{}", client.lock_requests);
}

#[test]
#[ignore = "slow"]
fn a_statement_asks_for_the_locks_of_many_rows_at_once() {
    let lines: String = (3..900).map(|id| format!("{id}\tname {id}\t0\n")).collect();
    for (statement, data) in [
        ("insert into parents select id, id::text from generate_series(3, 900) id", ""),
        ("insert into parents select id, gen_random_uuid() from generate_series(3, 900) id", ""),
        ("insert into parents select id, random() from generate_series(3, 900) id", ""),
        ("do 'begin insert into parents select generate_series(3, 900); end'", ""),
        ("copy parents from stdin", &lines),
    ] {
        let (_, mut client) = two_nodes();
        let answer = client.query(statement, data);
        assert!(!answer.contains("ERROR"), "{answer}");
        assert!((2..=5).contains(&client.lock_requests), "{statement}: {}", client.lock_requests);
        let count = client.query("select count(*) > 890 from parents", "");
        assert!(count.ends_with("t\n"), "{statement}");
    }
}

#[test]
fn a_copy_waits_for_a_key_and_names_its_line() {
    let (mut first, mut second) = two_nodes();
    first.measure("begin; insert into parents values (5)");
    assert_eq!(second.query("copy parents (id) from stdin", "3\n4\n5\nx\n"), "waits\n");
    first.measure("commit");
    assert!(second.resume().starts_with("ERROR:  23505"));
}

/// Trap: each run needs another key than the one that the leader has given.
#[test]
fn a_statement_whose_keys_differ_in_each_run_ends() {
    let (_, mut client) = two_nodes();
    client.measure("create extension \"uuid-ossp\"");
    client.lock_requests = 0;
    let insert = "insert into parents values (3, uuid_generate_v1())";
    assert_eq!(client.query(insert, ""), "INSERT 0 1\n");
    assert!((3..=5).contains(&client.lock_requests), "{}", client.lock_requests);
}

/// Otherwise a second session could take the skipped row, and then wait behind the first one.
#[test]
fn a_node_that_gives_some_locks_of_a_table_takes_them_in_the_order_of_the_statement() {
    let in_function = "do $$ begin perform setval('children_id_seq', 5); \
        update parents set n = 1; end $$";
    for (statement, delegated) in [
        ("select from parents order by id for update", 1),
        ("select from parents order by id for update", 2),
        ("select from parents order by id for share", 2),
        ("update parents set n = 1", 1),
        ("update parents set n = 1", 2),
        (in_function, 2),
    ] {
        let mut host = MemoryHost::with_leader_for_writes();
        let (mut waiter, mut neighbour) = (host.connect(), host.connect());
        waiter.measure(&format!("{TABLES}; insert into parents values (3, 'c')"));
        let mut holder = host.another_node().connect();
        holder.measure("begin; select from parents where id = 3 for update");
        host.delegate_row(delegated);
        waiter.measure("begin");
        assert_eq!(waiter.query(statement, ""), "waits\n", "{statement}");
        let probe = format!("select from parents where id = {delegated} for update nowait");
        let answer = neighbour.query(&probe, "");
        assert!(answer.starts_with("ERROR:  55P03"), "{statement}, {delegated}: {answer}");
        holder.measure("commit");
        assert!(!waiter.resume().contains("ERROR"), "{statement}");
        assert_eq!(waiter.query("commit", ""), "COMMIT\n", "{statement}");
    }
}
