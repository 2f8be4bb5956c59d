//! A transaction block that the host runs again keeps its locks, and writes what it wrote before.

use mutants::{Assertions, Bug, ShrunkThresholds, Threshold, plant};

use super::{clusters, nodes};
use crate::isolation::concurrency::run;
use crate::memory_host::Client;
use crate::schema_changes::migrations::works;

const ORDERS: &str = "
    create table orders (id int primary key, state text, total int);
    insert into orders values (1, 'new', 0), (2, 'new', 0);
    create table prices (price int);
    insert into prices values (10);
    create table log (token uuid default gen_random_uuid(), luck float8 default random(), a text)";
const PAY: &str = "update orders set state = 'paid' where id = 1";
const CANCEL: &str = "update orders set state = 'cancelled' where id = 1";
const STATE: &str = "select state from orders where id = 1";
/// A writer depends on the table's definition, and does not keep this change out.
const INDEX: &str = "create index concurrently on orders (total)";

/// Returns the answer to the replay of a block whose commit ends in a conflict.
fn replay(client: &mut Client, statements: &str) -> String {
    client.session.expect_replay(true);
    assert!(client.query("commit", "").contains("40001"), "{statements}");
    client.repeat(&format!("{statements}; commit"))
}

fn state_after_a_waiter() -> Vec<String> {
    let states = clusters(ORDERS).map(|[mut holder, mut waiter, mut other]| {
        let block = format!("begin isolation level serializable; select from prices; {PAY}");
        works(&mut holder, &block);
        assert_eq!(waiter.query(CANCEL, ""), "waits\n");
        works(&mut other, "update prices set price = 11");
        holder.session.expect_replay(true);
        assert!(holder.query("commit", "").contains("40001"));
        let waits = waiter.resume() == "waits\n";
        let answer = holder.repeat(&format!("{block}; commit"));
        if waits {
            assert_eq!(waiter.resume(), "UPDATE 1\n");
        }
        format!("{} {}", answer.ends_with("COMMIT\n"), other.query(STATE, ""))
    });
    states.into()
}

#[test]
fn a_waiter_goes_on_waiting_and_writes_last() {
    assert_eq!(state_after_a_waiter(), ["true state\ncancelled\n"; 2]);
    let _planted = plant(Some(Bug::ReplayFreesLocks), Assertions::On);
    assert_eq!(state_after_a_waiter(), ["false state\ncancelled\n"; 2]);
}

#[test]
fn the_locks_are_free_once_the_host_gives_up() {
    for [mut holder, mut waiter, mut other] in clusters(ORDERS) {
        works(&mut holder, &format!("begin isolation level serializable; table prices; {PAY}"));
        assert_eq!(waiter.query(CANCEL, ""), "waits\n");
        works(&mut other, "update prices set price = 11");
        holder.session.expect_replay(true);
        assert!(holder.query("commit", "").contains("40001"));
        assert_eq!(waiter.resume(), "waits\n");
        holder.session.end_retry(false);
        assert_eq!(waiter.resume(), "UPDATE 1\n");
    }
}

fn state_after_a_lost_lock(level: &str) -> String {
    let (host, [mut holder, mut other]) = nodes(ORDERS);
    let block = format!("begin isolation level {level}; {PAY}");
    works(&mut holder, &block);
    host.lose_locks();
    works(&mut other, CANCEL);
    let is_refused = replay(&mut holder, &block).contains("40001");
    format!("{is_refused} {}", other.query(STATE, ""))
}

#[test]
fn a_lost_lock_that_another_has_used_ends_the_transaction() {
    for level in ["read committed", "repeatable read", "serializable"] {
        assert_eq!(state_after_a_lost_lock(level), "true state\ncancelled\n", "{level}");
    }
    let _planted = plant(Some(Bug::ReplayUnchecked), Assertions::On);
    assert_eq!(state_after_a_lost_lock("read committed"), "false state\npaid\n");
}

/// Whether the replay commits after the holder's table has got an index, and after `others`.
fn commits_again(statements: &str, others: &str) -> bool {
    let (host, [mut holder, mut other]) = nodes(ORDERS);
    let block = format!("begin; {PAY}; {statements}");
    works(&mut holder, &block);
    host.lose_locks();
    works(&mut other, INDEX);
    works(&mut other, others);
    let answer = replay(&mut holder, &block);
    let is_committed = answer.ends_with("COMMIT\n");
    assert!(
        is_committed || (answer.contains("40001") && !holder.session.is_retryable()),
        "{answer}"
    );
    run(&mut other, STATE, if is_committed { "state\npaid" } else { "state\nnew" });
    is_committed
}

#[test]
fn values_that_the_client_has_not_read_must_be_the_same() {
    let raise = "update prices set price = 11";
    for writes in [
        "update orders set total = (table prices) where id = 1",
        "insert into log (a) select price from prices",
        "insert into log (a) select repeat(price::text, 300000) from prices",
        "delete from orders where id = (table prices) - 8",
        "do 'begin insert into log (a) select 1 from prices where price = 10; end'",
        "create table copy as table prices",
    ] {
        assert!(commits_again(writes, "select"), "{writes}");
        assert!(!commits_again(writes, raise), "{writes}");
    }
}

#[test]
fn staged_rows_are_compared_too() {
    let _shrunk = ShrunkThresholds::new(&[(Threshold::StagedKeys, 100)].into());
    let many = "insert into log (a) select price * g from prices, generate_series(1, 500) g";
    assert!(commits_again(many, "select"));
    assert!(!commits_again(many, "update prices set price = 11"));
}

#[test]
fn a_migration_may_change_what_the_first_run_did_not_know() {
    for migration in [
        "alter table orders add note text default 'none'",
        "alter table orders drop total; alter table log add b float8 default random()",
        "create table audit (n int);
         create function audit() returns trigger language plpgsql
             as 'begin insert into audit values (1); return new; end';
         create trigger audit after update on orders for each row execute function audit()",
    ] {
        assert!(commits_again("insert into log (a) values ('a')", migration), "{migration}");
    }
}

#[test]
fn a_schema_change_without_effect_meets_no_other() {
    for idle in [
        "create table if not exists log ()",
        "drop table if exists stage; create temp table stage (n int)",
        "create schema if not exists public",
    ] {
        let (_, [mut first, mut second]) = nodes(ORDERS);
        works(&mut first, &format!("begin; {idle}; {PAY}"));
        let others = format!("{idle}; insert into prices values (1)");
        first.competitor = Some(Box::new(move || works(&mut second, &others)));
        assert_eq!(first.query("commit", ""), "COMMIT\n", "{idle}");
    }
}
