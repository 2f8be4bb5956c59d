//! Functions and triggers wait where they are, run once, and see what a lock's holders committed.

use super::rows;
use crate::memory_host::{Client, MemoryHost};

const TABLES: &str = "
    create table periods (id int primary key, closed bool default false, total bigint);
    create table postings (id serial primary key, period int, amount int);
    create table marks (id int primary key);
    insert into periods values (1), (2);
    create sequence calls;
    create function called() returns trigger language plpgsql as $$
        begin perform setval('calls', nextval('calls')); return coalesce(new, old); end $$";

/// Two clients at a node that gives its locks itself, and two at nodes that ask the leader.
fn pairs() -> [(Client, Client); 2] {
    let (mut one, mut two) =
        (MemoryHost::with_delegated_locks(), MemoryHost::with_leader_for_writes());
    let pairs = [(one.connect(), one.connect()), (two.connect(), two.another_node().connect())];
    [one, two].iter().for_each(|host| host.set_feature_level(8));
    pairs.map(|(mut first, second)| {
        first.measure(TABLES);
        (first, second)
    })
}

fn function(client: &mut Client, body: &str) {
    client.measure(&format!(
        "create or replace function f() returns text language plpgsql as $$
        declare early bigint; late bigint; begin {body}; return early || ' ' || late; end $$"
    ));
}

/// The holder's lock, and what a function does that has to wait for it.
const LOCKS: [(&str, &str); 9] = [
    ("update periods set total = 1 where id = 1", "update periods set closed = true where id = 1"),
    ("select from periods where id = 1 for share", "update periods set closed = true where id = 1"),
    ("select from periods where id = 1 for update", "perform from periods where id = 1 for share"),
    (
        "select from periods where id = 1 for key share",
        "perform from periods where id = 1 for update",
    ),
    ("select from periods where id = 2 for key share", "delete from periods where id = 2"),
    (
        "insert into periods values (1) on conflict (id) do update set total = 0 where false",
        "perform from periods where id = 1 for no key update",
    ),
    ("insert into marks values (1); delete from marks", "insert into marks values (1)"),
    ("select pg_advisory_xact_lock(1)", "perform pg_advisory_xact_lock_shared(1)"),
    ("insert into marks values (2)", "lock marks in share mode"),
];
const POST: &str = "insert into postings (period, amount) values (1, 5), (1, 5), (1, 5)";

#[test]
fn a_function_keeps_what_it_has_read_before_a_lock_and_then_sees_the_holders_rows() {
    for (held, wanted) in LOCKS {
        for (mut holder, mut client) in pairs() {
            let body = format!(
                "early := count(*) from postings; {wanted}; late := count(*) from postings"
            );
            function(&mut client, &body);
            holder.measure(&format!("begin; {held}; {POST}"));
            assert_eq!(client.query("select f()", ""), "waits\n", "{wanted}");
            assert!(client.waits_in_place());
            holder.measure("commit");
            assert_eq!(client.resume(), "f\n0 3\n", "{wanted}");
        }
    }
}

#[test]
fn a_function_sees_a_holder_that_has_committed_between_its_snapshot_and_its_lock() {
    for (held, wanted) in LOCKS {
        for (mut holder, mut client) in pairs() {
            function(&mut client, &format!("early := 0; {wanted}; late := count(*) from postings"));
            let post = move || _ = holder.measure(&format!("begin; {held}; {POST}; commit"));
            client.after_snapshot = Some(Box::new(post));
            assert_eq!(rows(&mut client, "select f()"), "0 3", "{wanted}");
        }
    }
}

#[test]
fn a_trigger_sees_what_a_sharer_of_its_row_has_committed() {
    for (mut holder, mut client) in pairs() {
        client.measure(
            "create function sum_up() returns trigger language plpgsql as $$ begin
                new.total := (select sum(amount) from postings); return new; end $$;
            create trigger sum_up before update on periods for each row execute function sum_up()",
        );
        let post = move || _ = holder.measure(&format!("select from periods for share; {POST}"));
        client.after_snapshot = Some(Box::new(post));
        assert_eq!(
            rows(
                &mut client,
                "with done as (update periods set closed = true where id = 1 returning total)
                 table done"
            ),
            "15"
        );
    }
}

#[test]
fn a_function_without_competitors_needs_one_snapshot() {
    let [(mut client, _), _] = pairs();
    function(
        &mut client,
        "update periods set total = 1; early := count(*) from periods; late := 1",
    );
    client.measure("select f()");
    client.snapshots = 0;
    assert_eq!((rows(&mut client, "select f()").as_str(), client.snapshots), ("2 1", 1));
}

#[test]
fn the_calling_query_keeps_its_snapshot_and_so_do_its_stable_functions() {
    for (mut writer, mut client) in pairs() {
        function(&mut client, "early := 0; perform pg_sleep(1); late := count(*) from postings");
        client.measure(
            "create function g() returns bigint stable language plpgsql as $$
            begin return count(*) from postings; end $$",
        );
        client.while_asleep = Some(Box::new(move || _ = writer.measure(POST)));
        let query =
            "select f(), g(), (select count(*) from postings where period <= p.id) from periods p";
        assert_eq!(rows(&mut client, query), "0 3|0|0 0 6|0|0");
    }
}

#[test]
fn a_caller_does_not_read_a_storage_that_is_newer_than_its_snapshot() {
    let reload = "truncate marks; insert into marks values (2)";
    for (change, expected) in [(reload, "40001"), ("comment on table marks is 'theirs'", "1|0 0|1")]
    {
        let (mut other, mut client) = pairs().into_iter().next().unwrap();
        let body = "early := 0; late := 0; perform pg_sleep(1); comment on table marks is 'own'";
        function(&mut client, body);
        client.measure(
            "delete from marks; insert into marks values (1);
            create function g() returns bigint stable language plpgsql as $$
            begin return sum(id) from marks; end $$",
        );
        client.while_asleep = Some(Box::new(move || _ = other.measure(change)));
        let answer = client.query("select g(), f(), g()", "");
        assert!(answer.contains(expected), "{change}: {answer}");
    }
}

#[test]
fn only_the_statement_that_meets_a_changed_row_restarts() {
    for (mut holder, mut client) in pairs() {
        let body = "early := nextval('calls'); perform pg_sleep(1);
            update periods set total = total + 1 where id = 1 returning total into late";
        function(&mut client, body);
        holder.measure("begin; update periods set total = 10");
        assert_eq!(client.query("select f()", ""), "waits\n");
        holder.measure("commit");
        assert_eq!((client.resume().as_str(), client.sleeps), ("f\n1 11\n", 1));
    }
}

#[test]
fn a_write_waits_in_place_once_its_triggers_have_run() {
    for (held, write) in [
        ("insert into marks values (2)", "insert into marks values (1), (2), (3)"),
        ("delete from periods where id = 2", "insert into notes values (1), (2), (1)"),
        ("insert into marks values (2)", "copy marks from stdin"),
    ] {
        for (mut holder, mut client) in pairs() {
            client.measure(
                "create table notes (period int references periods);
                create trigger called before insert on marks for each row execute function called();
                create trigger called before insert on notes
                    for each row execute function called()",
            );
            holder.measure(&format!("set session_replication_role = replica; begin; {held}"));
            assert!(client.query(write, "1\n2\n3\n").ends_with("waits\n"), "{write}");
            holder.measure("rollback");
            assert!(client.resume().ends_with(" 3\n"), "{write}");
            assert_eq!(rows(&mut client, "select nextval('calls')"), "4", "{write}");
        }
    }
}

#[test]
fn a_foreign_key_finds_the_parent_that_a_trigger_has_waited_for() {
    for (mut holder, mut client) in pairs() {
        client.measure(
            "create table notes (period int references periods);
            create function open_period() returns trigger language plpgsql as $$ begin
                perform pg_sleep(1);
                insert into periods values (new.period) on conflict do nothing; return new; end $$;
            create trigger open before insert on notes for each row execute function open_period()",
        );
        holder.measure("begin; insert into periods values (3)");
        assert_eq!(client.query("insert into notes values (3)", ""), "waits\n");
        holder.measure("commit");
        assert_eq!((client.resume().as_str(), client.sleeps), ("INSERT 0 1\n", 1));
    }
}

#[test]
fn the_new_keys_of_rows_with_triggers_are_locked_in_one_request() {
    let [_, (mut client, _)] = pairs();
    client.measure(
        "create function look() returns trigger language plpgsql as $$
            begin perform from periods; return new; end $$;
        create trigger look before insert on marks for each row execute function look()",
    );
    let lines: String = (101..=200).map(|id| format!("{id}\n")).collect();
    for write in ["insert into marks select generate_series(1, 100)", "copy marks from stdin"] {
        client.lock_requests = 0;
        assert!(client.query(write, &lines).ends_with(" 100\n"));
        assert_eq!(client.lock_requests, 2, "one for the table, and one for the keys");
    }
}

#[test]
fn serial_keys_and_sleeps_do_not_repeat_the_reads_before_them() {
    let mut host = MemoryHost::default();
    host.gives_way_after = Some(1000);
    let mut client = host.connect();
    client.measure(TABLES);
    client.measure("insert into marks select generate_series(1, 3000)");
    let (_, reads) = client.measure("insert into postings (amount) select id from marks");
    assert!(reads.rows - reads.gets < 2 * 3000, "{reads:?}");
    let (_, reads) = client.measure(
        "do $$ begin for i in 1..200 loop
            perform from marks where id = i; perform pg_sleep(1), setval('calls', i);
        end loop; end $$",
    );
    assert!(reads.rows < 210, "{reads:?}");
    assert_eq!(rows(&mut client, "select max(id), nextval('calls') from postings"), "3000|201");
}

#[test]
fn a_poll_compares_with_what_it_read_before_and_counts_its_tries() {
    for (mut other, mut client) in pairs() {
        function(
            &mut client,
            "early := (select coalesce(max(id), 0) from marks); late := 0; raise notice 'begun';
            while not exists (select from marks where id > early) or not pg_try_advisory_lock(5)
            loop late := late + 1; perform pg_sleep(1); end loop",
        );
        other.measure("select pg_advisory_lock(5)");
        let mut steps =
            ["select pg_advisory_unlock(5)", "", "insert into marks values (7)"].to_vec();
        client.while_asleep = Some(Box::new(move || _ = other.measure(steps.pop().unwrap())));
        assert_eq!(client.query("select f()", ""), "NOTICE:  00000: begun\nf\n0 3\n");
        assert_eq!(client.early_notices, 1);
    }
}

#[test]
fn a_failed_block_and_a_released_advisory_lock_are_free_while_the_function_goes_on() {
    for (mut other, mut client) in pairs() {
        function(
            &mut client,
            "perform pg_advisory_lock(1); update periods set total = 1 where id = 2;
            begin update periods set total = 1 where id = 1; raise 'no';
            exception when others then null; end;
            perform pg_advisory_unlock(1), pg_sleep(1)",
        );
        client.while_asleep = Some(Box::new(move || {
            let free =
                "select id, pg_try_advisory_xact_lock(1) from periods for update skip locked";
            assert_eq!(rows(&mut other, free), "1|t");
        }));
        client.measure("select f()");
        assert_eq!(client.sleeps, 1);
    }
}

#[test]
fn a_session_that_ends_while_its_function_waits_frees_its_locks() {
    for (mut holder, mut client) in pairs() {
        function(&mut client, "delete from periods where id = 2; delete from periods");
        holder.measure("begin; update periods set total = 1 where id = 1");
        assert_eq!(client.query("select f()", ""), "waits\n");
        drop(client);
        assert_eq!(holder.query("update periods set total = 2", ""), "UPDATE 2\n");
    }
}

#[test]
fn a_statement_whose_snapshot_lacks_a_group_gets_another_at_read_committed() {
    let mut client = MemoryHost::default().connect();
    client.measure("create table t (n int); insert into t values (1)");
    for (level, misses, statement, is_refused) in [
        ("read committed", 2, "insert into t table t", false),
        ("read committed", 2, "do 'begin insert into t table t; end'", false),
        ("read committed", 100, "table t", true),
        ("repeatable read", 1, "table t", true),
    ] {
        client.measure(&format!("begin isolation level {level}"));
        client.miss_rows(misses);
        let answer = client.query(statement, "");
        assert_eq!(answer.contains("40001"), is_refused, "{level}, {statement}: {answer}");
        client.miss_rows(0);
        client.measure("rollback");
    }
}

#[test]
fn a_commit_whose_recheck_lacks_a_group_fails() {
    let mut host = MemoryHost::with_delegated_locks();
    let (mut client, mut other) = (host.connect(), host.connect());
    client.measure(
        "create table parents (id int primary key); insert into parents values (1), (2);
         create table children (parent int references parents)",
    );
    client.measure("begin; delete from parents where id = 1");
    other.measure("insert into children values (2)");
    client.miss_rows(1);
    let answer = client.query("commit", "");
    assert!(answer.contains("40001") && answer.contains("out of reach"), "{answer}");
    assert!(client.query("select 100 + count(*) from parents", "").contains("102"));
}

#[test]
fn a_statement_that_restarts_keeps_the_locks_of_its_triggers() {
    let schema = "create table parents (id int primary key); insert into parents values (1);
        create table children (id int primary key, n int); insert into children values (1, 0);
        create function lock_parent() returns trigger language plpgsql
            as 'begin perform from parents for update; return new; end';
        create trigger lock_parent before insert on children
            for each row execute function lock_parent()";
    let upsert =
        "insert into children values (1, 1) on conflict (id) do update set n = children.n + 1";
    for [mut holder, mut first, mut second] in crate::locks::clusters(schema) {
        holder.measure("begin; update children set n = 10");
        assert_eq!(first.query(upsert, ""), "waits\n");
        assert_eq!(second.query(upsert, ""), "waits\n");
        assert_eq!(second.resume(), "waits\n");
        holder.measure("commit");
        assert_eq!(first.resume(), "INSERT 0 1\n");
        assert_eq!(second.resume(), "INSERT 0 1\n");
    }
}
