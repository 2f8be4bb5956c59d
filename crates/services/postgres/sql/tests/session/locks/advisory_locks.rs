//! Functions that take many advisory locks: how often they run, and that each lock still counts.

use crate::memory_host::{Client, MemoryHost};

/// Clients of two nodes. `take` runs a statement for each of 100 rows, and then reads that row.
fn two_nodes(statement: &str) -> (Client, Client) {
    let mut host = MemoryHost::with_shared_locks();
    let (mut client, other) = (host.connect(), host.another_node().connect());
    client.measure(&format!(
        "create table t (id int primary key, n int);
         insert into t select generate_series(1, 100), 1;
         create function take() returns int language plpgsql as $$
         declare total int = 0; begin
           for i in 1..100 loop
             {statement};
             total = total + (select n from t where id = i);
           end loop;
           return total;
         end $$"
    ));
    (client, other)
}

/// How many of the 100 locks a client can have now.
fn free_locks(client: &mut Client) -> String {
    let count = "select count(*) from generate_series(1, 100) g where pg_try_advisory_xact_lock(g)";
    client.measure(count).0.replace("count", "").trim().to_owned()
}

#[test]
fn a_function_that_takes_locks_one_by_one_runs_a_few_times() {
    for (statement, free) in [
        ("perform pg_advisory_xact_lock(i)", "0"),
        ("perform pg_advisory_lock_shared(i)", "0"),
        ("perform pg_try_advisory_lock(i)", "0"),
        ("perform pg_advisory_lock(i); assert pg_advisory_unlock(i)", "100"),
        ("perform pg_advisory_lock(1); assert pg_advisory_unlock(1)", "100"),
        ("perform pg_advisory_lock(i); perform pg_advisory_unlock_all() where i = 100", "100"),
        ("perform pg_advisory_lock(i); while pg_advisory_unlock(i) loop end loop", "100"),
    ] {
        let (mut client, mut other) = two_nodes(statement);
        let (answer, reads) = client.measure("begin; select take()");
        assert!(answer.ends_with("take\n100\n"), "{statement}: {answer}");
        assert!(reads.rows < 300, "{statement}: {reads:?}");
        assert_eq!(free_locks(&mut other), free, "{statement}");
        client.measure("commit; select pg_advisory_unlock_all()");
        assert_eq!(free_locks(&mut other), "100", "{statement}");
    }
}

#[test]
fn a_postponed_lock_waits_for_its_holder_and_sees_its_writes() {
    let (mut client, mut other) = two_nodes("perform pg_advisory_xact_lock(i)");
    other.measure("begin; select pg_advisory_xact_lock(90); update t set n = 2 where id = 90");
    assert_eq!(client.query("select take()", ""), "waits\n");
    other.measure("select pg_advisory_xact_lock(91); commit");
    assert_eq!(client.resume(), "take\n101\n");
}

#[test]
fn a_refused_lock_keeps_the_function_from_those_behind_it() {
    let (mut client, mut other) = two_nodes("exit when not pg_try_advisory_xact_lock(i)");
    other.measure("select pg_advisory_lock(60)");
    assert_eq!(client.measure("begin; select take()").0, "BEGIN\ntake\n59\n");
    assert_eq!(free_locks(&mut other), "41");
}

#[test]
fn a_branch_behind_a_refused_lock_frees_nothing() {
    let (mut client, mut other) = two_nodes(
        "exit when not pg_try_advisory_xact_lock(i); perform pg_advisory_unlock_all() where i = 60",
    );
    client.measure("select pg_advisory_lock(500)");
    other.measure("select pg_advisory_lock(60)");
    assert_eq!(client.measure("select take()").0, "take\n59\n");
    assert_eq!(other.measure("select pg_try_advisory_lock(500) as got").0, "got\nf\n");
}

#[test]
fn locks_come_before_lasting_effects() {
    let set = "perform pg_advisory_xact_lock(i); perform setval('s', 7) where i = 100";
    let (mut client, mut other) = two_nodes(set);
    other.measure("create sequence s; select pg_advisory_lock(90)");
    assert_eq!(client.query("select take()", ""), "waits\n");
    assert_eq!(other.measure("select last_value from s").0, "last_value\n1\n");
}

#[test]
fn a_cursor_has_the_locks_of_its_query() {
    let (mut client, mut other) = two_nodes("perform pg_advisory_xact_lock(i)");
    client.measure("begin; declare c cursor for select take()");
    assert_eq!(free_locks(&mut other), "0");
    assert_eq!(client.measure("fetch c").0, "take\n100\n");
}

#[test]
fn each_mode_of_a_lock_has_its_own_release() {
    let (mut client, mut other) = two_nodes("null");
    let mut released = |call: &str| client.measure(&format!("select {call} as it")).0;
    released("pg_advisory_lock(1)");
    let warning = "WARNING:  01000: you don't own a lock of type ShareLock\n";
    let answer = released("pg_advisory_unlock_shared(1)");
    assert!(answer.contains(warning) && answer.ends_with("f\n"), "{answer}");
    released("pg_advisory_lock_shared(2)");
    assert!(released("pg_advisory_unlock(2)").ends_with("f\n"));
    assert_eq!(free_locks(&mut other), "98");
    assert_eq!(released("pg_advisory_unlock(1) and pg_advisory_unlock_shared(2)"), "it\nt\n");
    assert_eq!(free_locks(&mut other), "100");
}
