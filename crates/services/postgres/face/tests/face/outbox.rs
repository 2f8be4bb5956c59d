//! What transactions do outside the tables, at a node that delivers it.

use crate::client::{Client, Server, TIMEOUT};
use crate::logins::{guard, log_in};
use bytes::Bytes;
use clocks::GroupId;
use cluster::{Outcome, PartitionPlace, TopicCommand};
use keyspace::command::{AuthCommand, PermissionKind};
use keyspace::range::{KeyRange, Range};
use prost::Message;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use structures::Request;
use workflows::Ask;

/// Creates a topic; its only partition.
fn create_topic(server: &Server, name: &str) -> PartitionPlace {
    create_partitions(server, name, 7, 1)[0]
}

fn create_partitions(
    server: &Server,
    name: &str,
    id: u128,
    partitions: u32,
) -> Vec<PartitionPlace> {
    let found = cluster::Command::FoundGroup { kind: topics::CODE, wanted: 1, since: 3 };
    let (name, settings) = (name.to_owned(), BTreeMap::new());
    let create = TopicCommand::Create { name, id, partitions, kind: topics::CODE, settings };
    server.write(GroupId::CONSISTENT_CORE, found);
    match server.write(GroupId::CONSISTENT_CORE, cluster::Command::Topics(create)) {
        Outcome::Topic(Some(topic)) => topic.partitions,
        other => panic!("it was created: {other:?}"),
    }
}

fn records(server: &Server, PartitionPlace { group, id, .. }: PartitionPlace) -> u64 {
    let reader = topics::Reader::open(server.handle().engine(), group);
    reader.and_then(|reader| reader.partition(id)).map_or(0, |partition| partition.end)
}

/// The version and the value of a key.
fn value(server: &Server, key: &'static str) -> Option<(i64, Bytes)> {
    let range = Range::of(KeyRange::Key(Bytes::from_static(key.as_bytes())));
    let reader = keyspace::Reader::open(server.handle().engine(), GroupId::KEYSPACE);
    let reader = reader.expect("the state is readable");
    let found = reader.range(&range).expect("the engine works").expect("the revision is there");
    found.pairs.first().map(|pair| (pair.version, pair.value.clone()))
}

#[test]
fn committed_effects_take_place_once() {
    let server = Server::start();
    let mut client = server.log_in();
    assert_eq!(client.query("select quorate.send('orders', 'k', 'v')"), ["error 42704"]);
    let partition = create_topic(&server, "orders");
    client.query("create table t (id int primary key)");
    let effects = "insert into t values (1); select quorate.send('orders', 'k', 'v'); \
                   select quorate.put('last', '1')";
    client.query(&format!("begin; {effects}; rollback"));
    client.query(&format!("begin; {effects}; commit"));
    let many = "select quorate.send('orders', i::text, null) from generate_series(1, 5000) i";
    assert_eq!(client.query(many).last().map(String::as_str), Some("SELECT 5000"));
    client.query("select quorate.put('last', '2')");

    await_effects(&server, partition, (5001, 2, "2"));
}

/// Founds the group of workflows, and tells its leader the time, as Temporal's face does.
fn found_workflows(server: &Server) {
    let (kind, since) = (workflows::CODE, workflows::FEATURE_LEVEL);
    let found = cluster::Command::FoundGroup { kind, wanted: 1, since };
    let Outcome::Groups(groups) = server.write(GroupId::CONSISTENT_CORE, found) else {
        panic!("it is founded");
    };
    let clock = Ask { member: 1, wall_ms: 1_700_000_000_000, voters: 1, ..Ask::default() };
    server.write(groups[0].id, Request { takes_space: false, body: clock.encode_to_vec().into() });
}

/// How many workflows have started.
fn workflows(server: &Server) -> u64 {
    let groups = server.handle().cluster().and_then(|core| core.groups());
    let groups = groups.expect("the state is readable");
    let Some(group) = groups.values().find(|group| group.kind == workflows::CODE) else { return 0 };
    let reader = structures::Reader::open(server.handle().engine(), group.id);
    let reader = reader.expect("it is readable");
    let counted = workflows::reading::count(&reader, "default", "", &|| true);
    counted.map_or(0, |(count, _)| count)
}

#[test]
#[ignore = "processes"]
fn a_committed_transaction_starts_its_workflows_once() {
    let server = Server::start();
    let mut client = server.log_in();
    found_workflows(&server);
    let start = "select quorate.start('Ship', i::text, 'orders') from generate_series(1, 3000) i";
    client.query(&format!("begin; {start}; rollback"));
    client.query("select quorate.start('Ship', 'order 7', 'orders', '{\"id\": 7}')");
    let elsewhere = "select quorate.start('Ship', '7', 'orders', '7', 'elsewhere')";
    assert_eq!(client.query(elsewhere), ["error 42704"]);
    assert_eq!(client.query("select quorate.start('Ship', '', 'orders')"), ["error 54000"]);
    assert_eq!(client.query(start).last().map(String::as_str), Some("SELECT 3000"));
    let give_up = Instant::now() + TIMEOUT;
    while workflows(&server) < 3001 && Instant::now() < give_up {
        std::thread::sleep(Duration::from_millis(10));
    }
    assert_eq!(workflows(&server), 3001);
}

/// Waits for a number of records, and for a version and value of the key `last`.
fn await_effects(server: &Server, partition: PartitionPlace, expected: (u64, i64, &'static str)) {
    let give_up = Instant::now() + TIMEOUT;
    let (sent, version, text) = expected;
    let expected = (sent, Some((version, Bytes::from_static(text.as_bytes()))));
    let found = || (records(server, partition), value(server, "last"));
    while found() != expected && Instant::now() < give_up {
        std::thread::sleep(Duration::from_millis(10));
    }
    assert_eq!(found(), expected);
}

#[test]
fn users_need_permissions_for_what_they_do_outside() {
    let server = Server::start();
    drop(server.log_in());
    let partition = create_topic(&server, "orders");
    guard(&server, &[("ann", "database:*")]);
    let effects = ["select quorate.send('orders', 'k', 'v')", "select quorate.put('last', '1')"];
    let mut ann = log_in(&server, "ann", "postgres", "ann").expect("she may");
    assert_eq!(effects.map(|effect| ann.query(effect)), [["error 42501"], ["error 42501"]]);
    assert_eq!(ann.query("select quorate.start('Ship', '7', 'orders')"), ["error 42501"]);
    let mut root = log_in(&server, "root", "postgres", "root").expect("root may do everything");
    assert_eq!(effects.map(|effect| root.query(effect).len()), [2, 2]);
    await_effects(&server, partition, (1, 1, "1"));
}

fn await_that(what: &str, mut is_so: impl FnMut() -> bool) {
    let give_up = Instant::now() + TIMEOUT;
    while !is_so() {
        assert!(Instant::now() < give_up, "{what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// These columns of the dead letters that the client sees.
fn dead_letters(client: &mut Client, columns: &str) -> Vec<String> {
    let mut rows = client.query(&format!("select {columns} from quorate_dead_letters order by id"));
    let tag = rows.pop();
    assert!(tag.as_ref().is_some_and(|tag| tag.starts_with("SELECT")), "{tag:?}");
    rows
}

/// The answer of `quorate.retry_dead_letter` or `quorate.discard_dead_letter`.
fn handle(client: &mut Client, verb: &str, id: &str) -> String {
    client.query(&format!("select quorate.{verb}_dead_letter({id})")).remove(0)
}

#[test]
fn a_record_for_a_deleted_topic_is_retried_with_its_headers_and_partition() {
    let server = Server::start();
    let mut client = server.log_in();
    create_partitions(&server, "orders", 7, 3);
    let send = |options| format!("select quorate.send('orders', 'abc', 'v', {options})");
    assert_eq!(client.query(&send("partition => 3")), ["error 22023"]);
    let large = send("headers => jsonb_build_object('a', repeat('x', 1 << 21))");
    assert_eq!(client.query(&large), ["error 54000"]);
    client.query("begin");
    client.query(&send(r#"partition => 2, headers => '[["b", 1], ["a", null], ["b", "x"]]'"#));
    client.query(&send("partitioner => 'consistent_random'"));
    server
        .write(GroupId::CONSISTENT_CORE, cluster::Command::Topics(TopicCommand::Delete { id: 7 }));
    client.query("commit");
    await_that("both fail", || dead_letters(&mut client, "id").len() == 2);
    let columns = "database, target, reason, topic, key, value, headers, partition, partitioner, \
                   now() - failed_at between '-1 min' and '10 min'";
    let same = r#"postgres|topics|topic "orders" was deleted|orders|\x616263|\x76"#;
    let expected = [
        format!(r#"{same}|[["b", "1"], ["a", null], ["b", "x"]]|2||t"#),
        format!("{same}|[]||consistent_random|t"),
    ];
    assert_eq!(dead_letters(&mut client, columns), expected);

    let id = dead_letters(&mut client, "id").remove(0);
    assert_eq!(handle(&mut client, "retry", &id), "error 42704");
    let partitions = create_partitions(&server, "orders", 8, 3);
    // Of two transactions that retry it, one commits.
    let mut competitor = server.log_in();
    competitor.query("begin");
    assert_eq!(handle(&mut competitor, "retry", &id), "t");
    let all = "quorate.retry_dead_letter(id)";
    assert_eq!(dead_letters(&mut client, all), ["t", "t"]);
    assert_eq!(competitor.query("commit"), ["error 40001"]);
    assert_eq!(handle(&mut client, "retry", &id), "f");
    let counts = || Vec::from_iter(partitions.iter().map(|place| records(&server, *place)));
    await_that("both arrive", || counts() == [1, 0, 1]);
    assert!(dead_letters(&mut client, "id").is_empty());
    let PartitionPlace { group, id, .. } = partitions[2];
    let reader = topics::Reader::open(server.handle().engine(), group);
    let fetched = reader.and_then(|reader| reader.fetch(id, 0, 1, usize::MAX)).expect("it is read");
    assert!(fetched.batches[0].ends_with(b"\x06\x02b\x021\x02a\x01\x02b\x02x"));
}

#[test]
fn a_refused_start_is_a_dead_letter_for_those_who_may_start_it() {
    let server = Server::start();
    server.log_in().query("create database shop");
    found_workflows(&server);
    guard(
        &server,
        &[("ann", "database:shop"), ("bob", "database:shop"), ("eve", "database:postgres")],
    );
    let grant = |user: &str, kind| {
        let (name, resource) = (format!("{user}'s"), "namespace:default".to_owned());
        server.change_accounts([AuthCommand::RoleGrantResource { name, resource, kind }]);
    };
    grant("ann", PermissionKind::Write);
    grant("eve", PermissionKind::ReadWrite);
    let session = |user, database| log_in(&server, user, database, user).expect("it is granted");
    let (mut ann, mut root) = (session("ann", "shop"), session("root", "postgres"));
    ann.query("select quorate.start('Deliver', 'order-7', 'q')");
    ann.query("select quorate.start('Refund', 'order-7', 'q', '{\"id\": 7}')");
    await_that("the refund fails", || dead_letters(&mut ann, "id").len() == 1);
    let columns = "database, sender, target, namespace, workflow_type, workflow_id, task_queue, \
                   input, reason like '%already running%'";
    let expected = [r#"shop|ann|workflows|default|Refund|order-7|q|{"id": 7}|t"#];
    assert_eq!(dead_letters(&mut ann, columns), expected);
    assert_eq!(dead_letters(&mut root, columns), expected);

    let id = dead_letters(&mut ann, "id").remove(0);
    let is_hidden_from = |user, database| {
        let mut client = session(user, database);
        assert!(dead_letters(&mut client, "id").is_empty(), "{user}");
        assert_eq!(["retry", "discard"].map(|verb| handle(&mut client, verb, &id)), ["f", "f"]);
    };
    is_hidden_from("eve", "postgres");
    is_hidden_from("bob", "shop");
    grant("bob", PermissionKind::Write);
    is_hidden_from("bob", "shop");
    // A function does not get the permissions of its caller.
    session("eve", "postgres").query(
        "create function peek() returns bigint language sql as \
         'select count(*) from quorate_dead_letters'",
    );
    assert_eq!(root.query("select peek()"), ["0", "SELECT 1"]);
    // Nor does a view get those of its reader.
    for kind in ["view", "materialized view"] {
        let create = format!("create {kind} peek as select input from quorate_dead_letters");
        let answer = session("eve", "postgres").query(&create).concat();
        assert!(answer.contains("42P16"), "{answer}");
    }
    grant("bob", PermissionKind::ReadWrite);
    assert_eq!(dead_letters(&mut session("bob", "shop"), columns), expected);

    // It fails again, under another id, and still belongs to its database.
    assert_eq!(handle(&mut root, "retry", &id), "t");
    await_that("it fails again", || dead_letters(&mut ann, columns) == expected);
    let next = dead_letters(&mut ann, "id").remove(0);
    assert_eq!([&id, &next].map(|id| handle(&mut ann, "discard", id)), ["f", "t"]);
    assert!(dead_letters(&mut root, "id").is_empty());
    assert_eq!(workflows(&server), 1);
}
