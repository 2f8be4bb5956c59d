//! Functions that wait in place are bounded, can be cancelled, and leave threads to the holder.

use crate::client::{Client, Server, TIMEOUT, kinds};
use postgres::PostgresFace;
use std::time::Instant;

const SCHEMA: &str = "
    create table counter (id int primary key, n int);
    insert into counter values (1, 0);
    create table events (id int);
    create function count_event() returns trigger language plpgsql
        as 'begin update counter set n = n + 1 where id = 1; return new; end';
    create trigger count_event before insert on events for each row execute function count_event()";
const INSERT: &str = "insert into events values (1)";

/// A server with so many threads for long statements, and a client that holds the counter.
fn held_counter(threads: usize) -> (Server, Client) {
    let server = Server::with(PostgresFace::with_threads(None, Default::default(), threads));
    let mut holder = server.log_in();
    holder.query(SCHEMA);
    holder.query("begin; update counter set n = 0");
    (server, holder)
}

fn inserts(server: &Server, count: usize) -> Vec<Client> {
    let insert = |_| {
        let mut client = server.log_in();
        client.send(&[(b'Q', format!("{INSERT}\0").as_bytes())]);
        client
    };
    (0..count).map(insert).collect()
}

/// Waits until so many of these inserts meet the condition.
fn await_inserts(observer: &mut Client, condition: &str, count: usize) {
    let query = format!("select from pg_stat_activity where query = '{INSERT}' and {condition}");
    let give_up = Instant::now() + TIMEOUT;
    while observer.query(&query).last() != Some(&format!("SELECT {count}")) {
        assert!(Instant::now() < give_up, "never {count} with {condition}");
    }
}

#[test]
fn three_hundred_waiting_triggers_leave_threads_to_the_holder() {
    let (server, mut holder) = held_counter(8);
    let waiters = inserts(&server, 300);
    await_inserts(&mut server.log_in(), "wait_event_type = 'Lock'", 300);
    let long = "select count(*) from generate_series(1, 20000)";
    assert_eq!(holder.query(long), ["20000", "SELECT 1"]);
    assert_eq!(holder.query("do 'begin perform pg_sleep(0.001); end'"), ["DO"]);
    assert_eq!(holder.query(INSERT), ["INSERT 0 1"]);
    assert_eq!(holder.query("commit"), ["COMMIT"]);
    for mut waiter in waiters {
        assert_eq!(kinds(&waiter.until(b'Z')), "CZ");
    }
    assert_eq!(holder.query("select n from counter"), ["301", "SELECT 1"]);
}

#[test]
fn one_waiter_too_many_is_rejected_and_the_others_can_be_cancelled() {
    let (server, _holder) = held_counter(1);
    let (waiters, mut other) = (inserts(&server, 49), server.log_in());
    await_inserts(&mut other, "state = 'idle'", 1);
    await_inserts(&mut other, "wait_event_type = 'Lock'", 48);
    other.query(
        "select pg_cancel_backend(pid) from pg_stat_activity where wait_event_type = 'Lock'",
    );
    let mut answers: Vec<_> = waiters.into_iter().flat_map(|mut one| one.answer()).collect();
    answers.sort();
    assert_eq!(answers, [vec!["error 53000"], vec!["error 57014"; 48]].concat());
    other.query("set lock_timeout = 10");
    assert_eq!(other.query(INSERT), ["error 55P03"]);
}
