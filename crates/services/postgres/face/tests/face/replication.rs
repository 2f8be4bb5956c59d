//! Logical replication, as a subscriber sees it.

use crate::client::{Client, Server, TIMEOUT};
use bytes::{Buf, Bytes};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

const SCHEMA: &str = "create table items (id int primary key, name text);
    create publication p for table items";
const CREATE: &str = "select slot_name from pg_create_logical_replication_slot('s', 'pgoutput')";
const RETAINED: &str = "select pg_current_wal_lsn() - restart_lsn from pg_replication_slots";

struct Subscriber {
    client: Client,
    /// The positions of the messages so far.
    positions: Vec<u64>,
}

fn connect(server: &Server) -> Client {
    let mut client = Client { stream: server.connect(), cancel_key: Vec::new() };
    client.send_packet(b"\0\x03\0\0user\0postgres\0replication\0database\0\0");
    client.until(b'Z');
    client
}

fn start(publications: &str) -> String {
    format!(
        "START_REPLICATION SLOT s LOGICAL 0/0 (proto_version '1', publication_names \
         '{publications}')"
    )
}

fn with_slot(schema: &str) -> (Server, Client) {
    let server = Server::start();
    let mut client = server.log_in();
    run(&mut client, schema);
    assert_eq!(client.query(CREATE)[0], "s");
    (server, client)
}

#[track_caller]
fn run(client: &mut Client, statements: &str) {
    let answers = client.query(statements);
    assert!(answers.iter().all(|answer| !answer.starts_with("error")), "{statements}: {answers:?}");
}

#[track_caller]
fn await_answer(client: &mut Client, query: &str, expected: &str) {
    let give_up = Instant::now() + TIMEOUT;
    while client.query(query)[0] != expected {
        assert!(Instant::now() < give_up, "{query}: {:?}", client.query(query));
        std::thread::sleep(Duration::from_millis(50));
    }
}

fn text(input: &mut Bytes) -> String {
    let text = input.split_to(input.iter().position(|byte| *byte == 0).unwrap());
    input.advance(1);
    String::from_utf8_lossy(&text).into_owned()
}

/// A message of `pgoutput` in a few words. Key columns have a star.
fn in_words(mut message: Bytes) -> String {
    let input = &mut message;
    match char::from(input.get_u8()) {
        kind @ ('R' | 'Y') => {
            input.advance(4);
            let name = format!("{kind} {}.{}", text(input), text(input));
            let count = if kind == 'R' { (input.get_u8(), input.get_u16()).1 } else { 0 };
            let column = |_| {
                format!(
                    " {}{}",
                    ["", "*"][usize::from(input.get_u8())],
                    (text(input), input.get_u64()).0
                )
            };
            name + &(0..count).map(column).collect::<String>()
        }
        kind @ ('I' | 'U' | 'D') => {
            let mut words = (kind.to_string(), input.get_u32()).0;
            while input.has_remaining() {
                let (tuple, count) = (char::from(input.get_u8()), input.get_u16());
                let value = |_| match input.get_u8() {
                    b'n' => "-".to_owned(),
                    _ => {
                        let length = input.get_u32() as usize;
                        let value = String::from_utf8_lossy(&input.split_to(length)).into_owned();
                        if length > 100 { format!("{length} bytes") } else { value }
                    }
                };
                words +=
                    &format!(" {tuple}({})", (0..count).map(value).collect::<Vec<_>>().join(","));
            }
            words
        }
        'T' => format!("T of {}", input.get_u32()),
        kind => kind.to_string(),
    }
}

impl Subscriber {
    fn of(server: &Server, publications: &str) -> Subscriber {
        Subscriber::on(connect(server), publications)
    }

    fn on(mut client: Client, publications: &str) -> Subscriber {
        client.send(&[(b'Q', format!("{}\0", start(publications)).as_bytes())]);
        let (kind, body) = client.next();
        assert_eq!(kind, b'W', "{}", String::from_utf8_lossy(&body));
        Subscriber { client, positions: Vec::new() }
    }

    /// The next one, without its beginning and its end.
    fn transaction(&mut self) -> Vec<String> {
        let mut messages = Vec::new();
        loop {
            let (kind, body) = self.client.next();
            assert_eq!(kind, b'd', "{}", String::from_utf8_lossy(&body));
            if body[0] == b'w' {
                self.positions.push((&body[1..]).get_u64());
                messages.push(in_words(Bytes::from(body).slice(25..)));
            }
            if messages.pop_if(|last| last == "C").is_some() {
                assert_eq!(messages.remove(0), "B");
                return messages;
            }
        }
    }

    /// Confirms all that it has got, and ends the stream.
    fn finish(mut self) -> Client {
        let last = self.positions.last().unwrap().to_be_bytes();
        let status = [&b"r"[..], &last, &last, &last, &[0; 9]].concat();
        self.client.send(&[(b'd', &status), (b'c', &[])]);
        assert_eq!(self.client.answer(), ["COPY 0", "START_REPLICATION"]);
        self.client
    }
}

#[test]
fn a_slot_sends_what_its_snapshot_lacks_until_that_is_confirmed() {
    let server = Server::start();
    let (client, mut replication) = (&mut server.log_in(), connect(&server));
    run(client, &format!("{SCHEMA}; insert into items values (1, 'old')"));
    replication.query("begin read only isolation level repeatable read");
    run(&mut replication, "CREATE_REPLICATION_SLOT s LOGICAL pgoutput (SNAPSHOT 'use')");
    run(
        client,
        "begin; insert into items values (2, null); savepoint s; delete from items; rollback to \
         s; commit",
    );
    run(client, "begin; insert into items values (9, 'never'); rollback");
    run(client, "update items set name = 'new' where id = 1; update items set id = 3 where id = 2");
    run(client, "begin; delete from items where id = 1; prepare transaction 'late'");
    run(client, "insert into items values (4, repeat('x', 300000))");
    run(client, "commit prepared 'late'");
    assert_eq!(replication.query("select * from items; commit"), ["1|old", "SELECT 1", "COMMIT"]);

    let mut subscriber = Subscriber::on(replication, "p");
    assert_eq!(subscriber.transaction(), ["R public.items *id name", "I N(2,-)"]);
    assert_eq!(client.query("select active from pg_replication_slots")[0], "t");
    assert_eq!(client.query("select state from pg_stat_replication")[0], "streaming");
    drop(subscriber.finish());
    let server = server.restart();
    await_answer(&mut server.log_in(), "select active from pg_replication_slots", "f");
    let mut subscriber = Subscriber::of(&server, "p");
    assert_eq!(subscriber.transaction()[1..], ["U N(1,new)", "U K(2,-) N(3,-)"]);
    assert_eq!(subscriber.transaction(), ["I N(4,300000 bytes)"]);
    assert_eq!(subscriber.transaction(), ["D K(1,-)"]);
    let client = &mut server.log_in();
    run(
        client,
        "alter table items add size int default 7; update items set name = '' where id = 3; \
         truncate items",
    );
    assert_eq!(subscriber.transaction(), ["R public.items *id name size", "U N(3,,7)", "T of 1"]);
    drop(subscriber.finish());
    await_answer(client, RETAINED, "0");
}

#[test]
fn changes_keep_their_positions_in_a_large_commit_and_through_a_move() {
    let (server, mut client) = with_slot("create publication p for all tables");
    run(&mut client, "create table items as select id from generate_series(1, 9000) id");
    run(
        &mut client,
        "alter table items add primary key (id); update items set id = id + 1 where id > 8998",
    );
    let read = || {
        let mut subscriber = Subscriber::of(&server, "p");
        assert_eq!(subscriber.transaction().len(), 9001);
        assert_eq!(subscriber.transaction()[1..], ["D K(8999)", "U K(9000) N(9001)", "I N(9000)"]);
        subscriber.positions
    };
    let mut positions = read();
    run(&mut client, "alter database postgres move");
    assert_eq!(read(), positions);
    // A transaction begins at the position of its first change.
    positions.retain(|position| *position > 0);
    positions.dedup();
    assert!(positions.is_sorted() && positions.len() == 9000 + 3 + 2);
}

#[test]
fn publications_choose_tables_columns_actions_and_roots() {
    let (server, mut client) = with_slot(
        "create type mood as enum ('fine');
        create table parts (id int primary key, note mood, secret text) partition by range (id);
        create table part (secret text, note mood, id int primary key);
        alter table parts attach partition part default;
        create publication roots for table parts (id, note) with (publish_via_partition_root);
        create publication leaves for table parts with (publish = 'insert');
        create publication others for table parts (id) with (publish_via_partition_root)",
    );
    run(
        &mut client,
        "insert into parts values (1, 'fine', 'x'); delete from part; truncate part; truncate \
         parts",
    );
    let roots = ["Y public.mood", "R public.parts *id note", "I N(1,fine)", "D K(1,-)", "T of 1"];
    assert_eq!(Subscriber::of(&server, "roots").transaction(), roots);
    assert_eq!(Subscriber::of(&server, "leaves, \"roots\"").transaction(), roots);
    assert_eq!(
        Subscriber::of(&server, "leaves").transaction()[1..],
        ["R public.part secret note *id", "I N(x,fine,1)"]
    );
    let error = Subscriber::of(&server, "roots,others").client.until(b'E').pop().unwrap().1;
    assert!(String::from_utf8_lossy(&error).contains("0A000"));
}

#[test]
fn a_writer_that_has_missed_a_publication_commits_before_it() {
    let (server, mut client) =
        with_slot("create table items (id int primary key); create publication p");
    run(&mut client, "begin; insert into items values (1)");
    let other = &mut server.log_in();
    let add = "alter publication p add table items";
    assert_eq!(other.query(&format!("set lock_timeout = '100ms'; {add}"))[1], "error 55P03");
    run(&mut client, "commit");
    run(other, add);
    run(&mut client, "insert into items values (2)");
    assert_eq!(Subscriber::of(&server, "p").transaction()[1..], ["I N(2)"]);
}

#[test]
fn busy_tables_are_published_without_an_error_for_their_writers() {
    let (server, mut client) =
        with_slot("create table a (n int); create table b (n int); create table c (n int)");
    let is_published = AtomicBool::new(false);
    let write = |mut writer: Client, tables: [&str; 3]| {
        while !is_published.load(Relaxed) {
            run(&mut writer, "begin");
            tables
                .iter()
                .for_each(|table| run(&mut writer, &format!("insert into {table} values (1)")));
            run(&mut writer, "commit");
        }
    };
    std::thread::scope(|scope| {
        for tables in [["a", "b", "c"], ["c", "b", "a"], ["b", "c", "a"]] {
            let writer = server.log_in();
            scope.spawn(move || write(writer, tables));
        }
        while client.query("select count(*) > 9 from a")[0] == "f" {}
        let created = client.query("create publication p for all tables");
        is_published.store(true, Relaxed);
        assert_eq!(created, ["CREATE PUBLICATION"]);
    });
}

#[test]
fn a_slot_beyond_its_limit_is_lost_and_says_so() {
    let (server, mut client) = with_slot(SCHEMA);
    // Its new group is younger than the change log.
    run(&mut client, "alter database postgres move");
    run(&mut client, "alter database postgres set max_slot_wal_keep_size = '1MB'");
    run(
        &mut client,
        "insert into items select id, repeat('x', 1000) from generate_series(1, 1100) id",
    );
    await_answer(&mut client, "select wal_status from pg_replication_slots", "lost");
    assert_eq!(connect(&server).query(&start("p")), ["error 55000"]);
    assert_eq!(client.query("select pg_replication_slot_advance('s', 'FFF/0')"), ["error 55000"]);
    run(&mut client, "select pg_drop_replication_slot('s')");
    run(&mut client, CREATE);
    run(&mut client, "delete from items where id = 1");
    assert_eq!(Subscriber::of(&server, "p").transaction()[1..], ["D K(1,-)"]);
}

#[test]
fn a_slot_has_one_reader_and_a_temporary_one_ends_with_its_session() {
    let (server, mut client) = with_slot(SCHEMA);
    let subscriber = Subscriber::of(&server, "p");
    let mut other = connect(&server);
    for (command, code) in [
        (&start("p")[..], "55006"),
        (&start("missing"), "42704"),
        ("CREATE_REPLICATION_SLOT s LOGICAL pgoutput", "42710"),
        ("CREATE_REPLICATION_SLOT t LOGICAL wal2json", "0A000"),
        ("CREATE_REPLICATION_SLOT t PHYSICAL", "0A000"),
        ("CREATE_REPLICATION_SLOT \"T\" LOGICAL pgoutput", "42602"),
        ("DROP_REPLICATION_SLOT t", "42704"),
        ("create publication q for table items where (id > 0)", "0A000"),
    ] {
        assert_eq!(other.query(command), [format!("error {code}")], "{command}");
    }
    drop(subscriber);
    run(&mut client, "insert into items values (1)");
    run(&mut client, "select pg_replication_slot_advance('s', pg_current_wal_lsn())");
    assert_eq!(client.query(RETAINED)[0], "0");
    run(&mut other, "DROP_REPLICATION_SLOT s WAIT");
    let created = other.query("CREATE_REPLICATION_SLOT s TEMPORARY LOGICAL pgoutput").remove(0);
    run(&mut client, "insert into items values (2)");
    let snapshot = created.split('|').nth(2).unwrap();
    let import =
        format!("begin isolation level repeatable read; set transaction snapshot '{snapshot}'");
    assert_eq!(client.query(&format!("{import}; select max(id) from items; commit"))[2], "1");
    assert_eq!(Subscriber::on(other, "p").transaction()[1..], ["I N(2,-)"]);
    await_answer(&mut client, "select count(*) from pg_replication_slots", "0");
}

#[test]
fn slots_need_the_replication_attribute_and_publications_need_owners() {
    let (server, mut client) = with_slot(SCHEMA);
    run(
        &mut client,
        "create role plain; grant create on database postgres to plain; grant all on items to \
         plain",
    );
    let mut replication = connect(&server);
    run(&mut replication, "set role plain");
    for command in [
        "IDENTIFY_SYSTEM",
        &start("p"),
        "DROP_REPLICATION_SLOT s",
        "select pg_drop_replication_slot('s')",
        "select pg_replication_slot_advance('s', '0/0')",
        CREATE,
        "create publication q for table items",
        "create publication q for all tables",
        "create publication q for tables in schema public",
        "alter publication p set (publish = '')",
        "alter publication p owner to plain",
        "alter table items replica identity full",
        "drop publication p",
    ] {
        assert_eq!(replication.query(command), ["error 42501"], "{command}");
    }
    run(&mut client, "alter role plain replication; insert into items values (1)");
    let mut subscriber = Subscriber::on(replication, "p");
    assert_eq!(subscriber.transaction()[1..], ["I N(1,-)"]);
    run(&mut client, "alter role plain noreplication");
    let error = subscriber.client.until(b'E').pop().unwrap().1;
    assert!(String::from_utf8_lossy(&error).contains("42501"));

    run(&mut client, "alter database postgres owner to plain");
    run(&mut client, "alter database postgres set max_slot_wal_keep_size = 7; set role plain");
    assert_eq!(
        client.query("alter database postgres reset max_slot_wal_keep_size"),
        ["error 42501"]
    );
    run(&mut client, "alter database postgres reset all");
    assert_eq!(server.log_in().query("show max_slot_wal_keep_size")[0], "7MB");
}

#[test]
fn a_row_whose_unique_value_is_still_taken_is_inserted_last() {
    let (server, mut client) = with_slot(
        "create table list (id int primary key, place int unique);
        insert into list values (1, 1), (2, 2);
        create publication p for table list;
        create publication inserts for table list with (publish = 'insert')",
    );
    run(&mut client, "update list set place = place + 1; insert into list values (3, 9)");
    let all = ["D K(1,-)", "U N(2,3)", "I N(1,2)", "I N(3,9)"];
    assert_eq!(Subscriber::of(&server, "p").transaction()[1..], all);
    assert_eq!(Subscriber::of(&server, "inserts").transaction()[1..], ["I N(3,9)"]);
    let listed =
        "select (pg_get_publication_tables(variadic array_agg(pubname::text))).relid::regclass
        from pg_publication";
    assert_eq!(client.query(listed), ["list", "list", "SELECT 2"]);
}
