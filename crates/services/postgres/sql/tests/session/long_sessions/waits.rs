//! Clocks, sequence numbers and timeouts of statements that wait.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use sql::{Interrupt, Need, Request, Step, Timeout};

use super::rows;
use crate::memory_host::{Client, MemoryHost};

const TABLES: &str = "
    create table accounts (id int primary key, balance int);
    insert into accounts select g, 0 from generate_series(1, 4) g;
    create table ledger (
        id serial primary key, at timestamptz default clock_timestamp(), account int, balance int);
    create function post(who int, amount int) returns void language sql as $$
        update accounts set balance = balance + amount where id = who;
        insert into ledger (account, balance) select id, balance from accounts where id = who $$";

const START_MICROS: i64 = 1_800_000_000_000_000;

/// Two clients at one node, and two at different nodes. Each look at their clock takes 1 ms.
fn pairs() -> [(Client, Client); 2] {
    let (mut one, mut two) = (MemoryHost::default(), MemoryHost::with_leader_for_writes());
    let pairs = [(one.connect(), one.connect()), (two.connect(), two.another_node().connect())];
    pairs.map(|(mut first, mut second)| {
        let time = Arc::new(AtomicI64::new(START_MICROS));
        for client in [&mut first, &mut second] {
            let time = time.clone();
            client.session.set_clock(Box::new(move || time.fetch_add(1000, Ordering::Relaxed)));
        }
        first.measure(TABLES);
        (first, second)
    })
}

/// The other client runs a query during the third sleep.
fn meanwhile(client: &mut Client, mut other: Client, query: &'static str) {
    let mut sleeps = 0;
    client.while_asleep = Some(Box::new(move || {
        sleeps += 1;
        if sleeps == 3 {
            other.measure(query);
        }
    }));
}

fn time_out(client: &mut Client, millis: u64) -> String {
    assert_eq!(client.lock_timeout(), Some(Duration::from_millis(millis)));
    client.interrupt(Interrupt::LockTimedOut);
    client.resume()
}

#[test]
fn a_poll_ends_at_its_deadline_or_with_a_new_row() {
    let [(producer, mut consumer), _] = pairs();
    consumer.measure(
        "create function await() returns int language plpgsql as $$
        declare deadline timestamptz := clock_timestamp() + '10ms';
        begin
            for polls in 1..20 loop
                if exists (select from ledger) then return 1; end if;
                if clock_timestamp() > deadline then return 0; end if;
                perform pg_sleep(0.001);
            end loop;
        end $$",
    );
    assert_eq!(rows(&mut consumer, "select await()"), "0");
    meanwhile(&mut consumer, producer, "select post(1, 1)");
    consumer.sleeps = 0;
    assert_eq!((rows(&mut consumer, "select await()").as_str(), consumer.sleeps), ("1", 3));
}

#[test]
fn a_poll_gets_a_lock_that_has_become_free() {
    for (mut holder, mut client) in pairs() {
        holder.measure("select pg_advisory_lock(1)");
        meanwhile(&mut client, holder, "select pg_advisory_unlock(1)");
        client.measure(
            "do $$ begin for polls in 1..20 loop
                if pg_try_advisory_lock(1) then return; end if;
                perform pg_sleep(0.001);
            end loop; raise 'still held'; end $$",
        );
    }
}

#[test]
fn a_plain_query_keeps_its_snapshot_while_it_sleeps() {
    let [(writer, mut reader), _] = pairs();
    meanwhile(&mut reader, writer, "update accounts set balance = 1");
    assert_eq!(rows(&mut reader, "select balance, pg_sleep(1) from accounts"), "0| 0| 0| 0|");
    assert_eq!(rows(&mut reader, "select min(balance) from accounts"), "1");
}

#[test]
fn a_program_that_sleeps_for_each_row_does_not_chase_new_rows() {
    for query in [
        "select slow() from ledger",
        "do $$ begin perform pg_sleep(1) from ledger; end $$",
        "do $$ declare r record; begin
            for r in select id from ledger loop perform pg_sleep(1); end loop; end $$",
        "do $$ declare c cursor for select id from ledger; r record; begin open c;
            loop fetch c into r; exit when not found; perform pg_sleep(1); end loop; end $$",
    ] {
        let [(mut writer, mut client), _] = pairs();
        client.measure(
            "select post(1, 1);
            create function slow() returns void language sql as 'select pg_sleep(1)'",
        );
        client.while_asleep = Some(Box::new(move || _ = writer.measure("select post(1, 1)")));
        client.measure(query);
        assert_eq!(client.sleeps, 1, "{query}");
    }
}

#[test]
fn numbers_and_times_follow_the_order_of_a_lock() {
    for (mut first, mut second) in pairs() {
        first.measure("begin; select post(4, 10)");
        assert_eq!(second.query("select post(g, 1) from generate_series(1, 4) g", ""), "waits\n");
        first.measure("select post(4, 10); commit");
        assert!(!second.resume().contains("ERROR"));
        for key in ["id", "at"] {
            let history = format!("select balance from ledger where account = 4 order by {key}");
            assert_eq!(rows(&mut first, &history), "10 20 21", "by {key}");
        }
    }
}

#[test]
fn a_wait_leaves_no_gap_unless_numbers_would_be_out_of_order() {
    for (mut first, mut second) in pairs() {
        first.measure("begin; update accounts set balance = 1 where id = 4");
        assert_eq!(second.query("select post(g, 1) from generate_series(1, 4) g", ""), "waits\n");
        first.measure("commit");
        second.resume();
        first.measure("begin; update accounts set balance = 1 where id = 4");
        let early = "select nextval('ledger_id_seq'), post(4, 1)";
        assert_eq!(second.query(early, ""), "waits\n");
        first.measure("select post(4, 1); commit");
        assert_eq!(second.resume(), "nextval|post\n5|NULL\n");
        assert_eq!(rows(&mut first, "select id from ledger order by id"), "1 2 3 4 6 7");
    }
}

#[test]
fn keys_from_the_clock_are_locked_in_few_requests_and_differ_between_rows() {
    // A UUID's time is the same in each run. Other keys show only in the second run that they vary.
    for (key, requests) in
        [("uuid default uuidv7()", 2), ("timestamptz default clock_timestamp()", 3)]
    {
        let mut host = MemoryHost::with_leader_for_writes();
        host.set_feature_level(8);
        let mut client = host.connect();
        let time = AtomicI64::new(1 << 51);
        client.session.set_clock(Box::new(move || time.fetch_add(1000, Ordering::Relaxed)));
        client.measure(&format!("create table log (at {key} primary key, n int)"));
        for statement in ["insert into log (n) values (1), (2), (3)", "copy log (n) from stdin"] {
            client.lock_requests = 0;
            assert!(client.query(statement, "1\n2\n3\n").ends_with(" 3\n"), "{statement}");
            assert_eq!(client.lock_requests, requests, "{key}: {statement}");
        }
    }
}

#[test]
fn the_transactions_of_a_script_have_different_ids() {
    let mut client = MemoryHost::default().connect();
    let text = "begin; select txid_current(); commit; select txid_current()".to_owned();
    client.session.start(Request::Query { text });
    let mut ids = Vec::new();
    while ids.len() < 2 {
        // The time of the request does not advance.
        client.pass_time(-100);
        match client.next().unwrap() {
            Step::Row(row) => ids.push(row.values().flatten().collect::<Vec<_>>().concat()),
            step => assert!(matches!(step, Step::Complete(_) | Step::Columns(_)), "{step:?}"),
        }
    }
    assert!(ids[0] < ids[1]);
}

#[test]
fn a_handler_catches_each_lock_timeout_that_its_program_has_set() {
    let update = "update accounts set balance = 1 where id = 1";
    for (mut holder, mut client) in pairs() {
        for (held, wanted) in [
            (update, update),
            (update, "alter table accounts add note text"),
            (update, "perform from accounts for update"),
            ("lock accounts", update),
            ("select from accounts for key share", "delete from accounts"),
            ("insert into accounts values (5)", "insert into accounts values (5)"),
            ("select pg_advisory_xact_lock(1)", "perform pg_advisory_xact_lock(1)"),
        ] {
            holder.measure(&format!("begin; {held}"));
            let retries = format!(
                "do $$ begin for try in 1..2 loop begin
                    perform set_config('lock_timeout', (100 * try)::text, true); {wanted};
                exception when lock_not_available then raise notice '%', try; perform pg_sleep(1);
                end; end loop; end $$"
            );
            assert_eq!(client.query(&retries, ""), "waits\n", "{wanted}");
            assert_eq!(time_out(&mut client, 100), "NOTICE:  00000: 1\nwaits\n", "{wanted}");
            assert_eq!(time_out(&mut client, 200), "NOTICE:  00000: 2\nDO\n", "{wanted}");
            holder.measure("rollback");
        }
    }
}

#[test]
fn a_migration_that_has_timed_out_blocks_no_writer_and_can_try_again() {
    for (mut holder, mut client) in pairs() {
        client.measure(
            "create function migrate() returns bool language plpgsql set lock_timeout = 50 as $$
            begin alter table accounts add note text; return true;
            exception when lock_not_available then return false; end $$; commit; begin",
        );
        holder.measure("begin; select post(1, 1)");
        assert_eq!(client.query("select migrate()", ""), "waits\n");
        assert_eq!(time_out(&mut client, 50), "migrate\nf\n");
        let passing = "commit; begin; select from accounts for update; select post(1, 1)";
        assert!(!holder.measure(passing).0.contains("waits"));
        assert_eq!(client.query("select migrate() or migrate() as done", ""), "waits\n");
        assert_eq!(time_out(&mut client, 50), "waits\n");
        holder.measure("commit");
        assert_eq!(client.resume(), "done\nt\n");
    }
}

#[test]
fn a_lock_timeout_applies_only_where_it_is_set() {
    for (mut holder, mut client) in pairs() {
        holder.measure("begin; select post(1, 1)");
        client.measure("alter function post set lock_timeout = 50; set lock_timeout = 70");
        assert_eq!(client.query("select post(1, 1)", ""), "waits\n");
        assert!(time_out(&mut client, 50).starts_with("ERROR:  55P03"));
        let lifted = "do $$ begin set local lock_timeout = 0; delete from accounts; end $$";
        assert_eq!(client.query(lifted, ""), "waits\n");
        assert_eq!(client.lock_timeout(), None);
    }
}

#[test]
fn each_statement_of_a_script_gets_its_own_deadline() {
    let mut client = MemoryHost::default().connect();
    let text = "select; set statement_timeout = 9; select; reset statement_timeout; select; select";
    client.session.start(Request::Query { text: text.to_owned() });
    let mut deadlines = Vec::new();
    while let Some(step) = client.next().filter(|step| !matches!(step, Step::Done)) {
        if matches!(step, Step::Need(Need::RestartDeadline)) {
            deadlines.push(client.session.timeout(Timeout::Statement).map(|it| it.as_millis()));
        }
    }
    assert_eq!(deadlines, [Some(9), Some(9), None]);
}
