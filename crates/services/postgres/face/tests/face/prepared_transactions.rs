//! PREPARE TRANSACTION, COMMIT PREPARED and ROLLBACK PREPARED.

use crate::client::{Client, Server, TIMEOUT};
use crate::logins::{guard, log_in};
use std::time::Instant;

const SCHEMA: &str = "
    create table stock (id int primary key, n int, note text);
    create index on stock (n);
    create table orders (id int primary key, stock int references stock);
    create index on orders (stock);
    insert into stock select id, 5 from generate_series(1, 9) id";
const LISTED: &str = "select string_agg(gid, ' ' order by gid) from pg_prepared_xacts";
const WAITS: &str = "error 55P03";

/// Each of these statements must have this as the first line of its answer.
#[track_caller]
fn expect(client: &mut Client, steps: &[(&str, &str)]) {
    for (statement, answer) in steps {
        assert_eq!(client.query(statement)[0], *answer, "{statement}");
    }
}

#[track_caller]
fn prepare(client: &mut Client, work: &str, gid: &str) {
    let answers = client.query(&format!("begin; {work}; prepare transaction '{gid}'"));
    assert_eq!(answers.last().unwrap(), "PREPARE TRANSACTION", "{work}: {answers:?}");
}

/// A client that waits only briefly for locks.
fn impatient(server: &Server) -> Client {
    let mut client = server.log_in();
    client.query("set lock_timeout = '100ms'");
    client
}

fn with_stock() -> (Server, Client) {
    let server = Server::start();
    server.log_in().query(SCHEMA);
    let client = impatient(&server);
    (server, client)
}

#[test]
fn a_prepared_transaction_keeps_its_locks_and_its_id_through_a_restart() {
    let (server, mut first) = with_stock();
    let work = "update stock set n = 4 where id = 1; insert into stock values (10, 1);
        delete from stock where id = 2; select from stock where id = 3 for share;
        insert into orders values (1, 4); select from stock where id = 5 for update";
    let id = first.query(&format!("begin; select txid_current(); {work}")).swap_remove(1);
    expect(&mut first, &[("prepare transaction 'a'", "PREPARE TRANSACTION")]);
    drop(first);
    let server = server.restart();
    let free =
        "select string_agg(id::text, '') from (table stock order by id for update skip locked) s";
    let bound = format!("select txid_snapshot_xmin(txid_current_snapshot()) = {id}");
    let shown = "select gid, owner, database, prepared <= now() from pg_prepared_xacts";
    let steps = [
        (shown, "a|postgres|postgres|t"),
        ("select sum(n) from stock", "45"),
        (&bound, "t"),
        ("update stock set n = 0 where id = 1", WAITS),
        ("insert into stock values (10, 2)", WAITS),
        ("insert into stock values (2, 2)", WAITS),
        ("insert into orders values (2, 2)", WAITS),
        ("update stock set n = 0 where id = 3", WAITS),
        ("select 1 from stock where id = 3 for share", "1"),
        ("select from stock where id = 5 for share nowait", WAITS),
        ("delete from stock where id = 4", WAITS),
        ("update stock set note = 'x' where id = 4", "UPDATE 1"),
        ("insert into orders values (3, 1)", "INSERT 0 1"),
        (free, "6789"),
        ("alter table stock add column more int", WAITS),
        ("truncate orders", WAITS),
        ("drop table orders", WAITS),
        ("commit prepared 'a'", "COMMIT PREPARED"),
        ("commit prepared 'a'", "error 42704"),
        ("select sum(n), count(*) filter (where n = 4) from stock", "40|1"),
        ("select id from stock where n = 4", "1"),
        (LISTED, ""),
        (&bound, "f"),
        ("update stock set n = 0", "UPDATE 9"),
        ("drop table orders", "DROP TABLE"),
    ];
    expect(&mut impatient(&server), &steps);
}

#[test]
fn a_waiting_writer_goes_on_with_the_outcome() {
    let (server, mut first) = with_stock();
    let mut waiter = server.log_in();
    let add = "update stock set n = n + 1 where id = 1";
    let in_function = format!("do 'begin perform 1; {add}; end'");
    let waiting = "select count(*) from pg_stat_activity where wait_event_type = 'Lock'";
    for (statement, end, sum) in
        [(add, "commit", "16"), (add, "rollback", "17"), (&in_function, "commit", "28")]
    {
        first.query("begin; update stock set n = n + 10 where id = 1");
        waiter.query("begin");
        waiter.send(&[(b'Q', format!("{statement}\0").as_bytes())]);
        first.query("prepare transaction 'a'");
        let give_up = Instant::now() + TIMEOUT;
        while first.query(waiting)[0] != "1" {
            assert!(Instant::now() < give_up, "it does not wait");
        }
        first.query(&format!("{end} prepared 'a'"));
        assert!(!waiter.answer()[0].starts_with("error"));
        expect(&mut waiter, &[("commit", "COMMIT"), ("select n from stock where id = 1", sum)]);
    }
}

#[test]
fn what_a_serializable_transaction_has_read_stays_until_it_ends() {
    let (server, mut other) = with_stock();
    let serializable = "set transaction isolation level serializable";
    let work = "select count(*) from orders; update stock set n = 0 where id = 1";
    prepare(&mut server.log_in(), &format!("{serializable}; {work}"), "a");
    expect(&mut other, &[("insert into orders values (1, 9)", WAITS)]);
    let reads = "select n from stock where id = 1; update stock set n = 1 where id = 2";
    let answers = other.query(&format!("begin; {serializable}; {reads}; prepare transaction 'b'"));
    assert_eq!([&answers[2], answers.last().unwrap()], ["5", WAITS]);
    let answers = other.query(&format!("begin; {serializable}; {reads}; commit"));
    assert_eq!(answers.last().unwrap(), "COMMIT");
    let steps = [
        ("rollback prepared 'a'", "ROLLBACK PREPARED"),
        ("select sum(n) from stock", "41"),
        ("insert into orders values (1, 9)", "INSERT 0 1"),
    ];
    expect(&mut other, &steps);
}

#[test]
fn a_large_transaction_and_its_locks_move_with_their_rows() {
    let (server, mut other) = with_stock();
    let work = "insert into stock select id, 1 from generate_series(101, 5100) id;
        update stock set note = (select string_agg(md5(i::text), '')
            from generate_series(1, 20000) i) where id = 1";
    prepare(&mut server.log_in(), work, "large");
    prepare(&mut server.log_in(), "update stock set n = 70 where id = 7", "small");
    let held = [
        ("update stock set n = 0 where id = 1", WAITS),
        ("update stock set n = 0 where id = 7", WAITS),
        ("insert into stock values (5000, 9)", WAITS),
        ("insert into stock select id, 9 from generate_series(5100, 8000) id", WAITS),
        ("update stock set note = null where id = 2", "UPDATE 1"),
        ("select count(*) from stock", "9"),
        (LISTED, "large small"),
    ];
    for change in ["alter table stock split at values (5)", "alter database postgres move"] {
        expect(&mut other, &held);
        assert!(server.log_in().query(change)[0].starts_with("ALTER"), "{change}");
    }
    expect(&mut other, &held);
    let steps = [
        ("commit prepared 'small'", "COMMIT PREPARED"),
        ("commit prepared 'large'", "COMMIT PREPARED"),
        ("select count(*), sum(n), max(length(note)) from stock", "5009|5110|640000"),
        ("select count(*) from stock where n = 1", "5000"),
        ("set lock_timeout = '20s'", "SET"),
        ("alter database postgres move to group 16", "ALTER DATABASE"),
        ("update stock set n = 0 where id in (1, 7, 5000)", "UPDATE 3"),
        ("drop table orders, stock", "DROP TABLE"),
    ];
    expect(&mut other, &steps);
}

#[test]
fn statements_in_the_wrong_place_answer_as_in_postgresql() {
    let (_server, mut client) = with_stock();
    prepare(&mut client, "select 1", "a");
    let too_long = format!("prepare transaction '{}'", "x".repeat(200));
    let steps = [
        ("prepare transaction 'b'", "ROLLBACK"),
        ("begin; select 1 / 0", "BEGIN"),
        ("prepare transaction 'b'", "ROLLBACK"),
        ("begin; delete from stock", "BEGIN"),
        ("prepare transaction 'a'", "error 42710"),
        ("begin", "BEGIN"),
        (&too_long, "error 22023"),
        ("begin", "BEGIN"),
        ("commit prepared 'a'", "error 25001"),
        ("rollback", "ROLLBACK"),
        ("commit prepared 'a'; select 1", "error 25001"),
        ("rollback prepared 'b'", "error 42704"),
        (LISTED, "a"),
        ("select count(*) from stock", "9"),
    ];
    expect(&mut client, &steps);
    let most: usize = client.query("show max_prepared_transactions")[0].parse().unwrap();
    (1..most).for_each(|number| prepare(&mut client, "", &number.to_string()));
    assert_eq!(client.query("begin; prepare transaction 'b'")[1], "error 53200");
    expect(&mut client, &[("select count(*) from pg_prepared_xacts", &most.to_string())]);
}

#[test]
fn work_that_cannot_wait_for_another_session_is_rolled_back() {
    let (_server, mut client) = with_stock();
    client.query("create temp table own (a int)");
    for work in [
        "insert into own values (1)",
        "create temp table more (a int)",
        "listen news",
        "notify news",
        "select pg_export_snapshot()",
        "declare c cursor with hold for table stock",
        "create table more (a int)",
        "truncate orders",
        "lock table orders",
        "select pg_advisory_xact_lock(1)",
        "select quorate.put('key', 'value')",
    ] {
        let answers = client.query(&format!("begin; delete from stock where id = 1; {work}"));
        assert!(!answers.last().unwrap().starts_with("error"), "{work}: {answers:?}");
        assert_eq!(client.query("prepare transaction 'a'"), ["error 0A000"], "{work}");
        expect(&mut client, &[(LISTED, ""), ("select count(*) from stock", "9")]);
    }
}

#[test]
fn only_its_owner_or_a_superuser_finishes_it_in_its_database() {
    let server = Server::start();
    guard(&server, &[]);
    let open = |user, database| log_in(&server, user, database, user).expect("it may log in");
    let mut root = open("root", "postgres");
    root.query("create user ann password 'ann'; create user bob password 'bob'");
    root.query("create database shop");
    root.query("grant connect on database shop to ann, bob");
    let mut ann = open("ann", "shop");
    prepare(&mut ann, "", "a");
    prepare(&mut ann, "", "b");
    expect(&mut open("bob", "shop"), &[("commit prepared 'a'", "error 42501")]);
    expect(&mut ann, &[("commit prepared 'a'", "COMMIT PREPARED")]);
    drop(ann);
    let steps = [
        ("select gid, owner, database from pg_prepared_xacts", "b|ann|shop"),
        ("commit prepared 'b'", "error 0A000"),
        ("drop database shop", "error 55006"),
    ];
    expect(&mut root, &steps);
    expect(&mut open("root", "shop"), &[("rollback prepared 'b'", "ROLLBACK PREPARED")]);
    expect(&mut root, &[("drop database shop", "DROP DATABASE")]);
}

#[test]
fn a_new_role_with_the_name_of_its_owner_cannot_finish_it() {
    let server = Server::start();
    let client = &mut server.log_in();
    client.query("create role ann");
    for step in ["set role ann", "begin", "prepare transaction 'a'", "reset role"] {
        client.query(step);
    }
    client.query("alter role ann rename to bea; create role ann; set role ann");
    assert_eq!(client.query("commit prepared 'a'"), ["error 42501"]);
    client.query("set role bea");
    assert_eq!(client.query("commit prepared 'a'"), ["COMMIT PREPARED"]);
}

#[test]
fn a_large_prepared_transaction_commits_on_a_short_disk() {
    let (server, mut client) = with_stock();
    prepare(
        &mut client,
        "insert into stock select id, 1 from generate_series(10, 5009) id",
        "large",
    );
    let server = server.restart_with("reserve-mib = 1000000000");
    let steps = [
        ("insert into stock values (0, 0)", "error 53100"),
        ("commit prepared 'large'", "COMMIT PREPARED"),
        ("select count(*) from stock", "5009"),
    ];
    expect(&mut server.log_in(), &steps);
}
