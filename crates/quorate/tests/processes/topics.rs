//! Topics are created, changed and deleted without a Kafka client.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use crate::ports::{free_offset, free_ports, loopback};
use crate::running::{Running, Scratch, TIMEOUT};
use crate::terminal::Terminal;

fn topics(etcd: &str, arguments: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorate"));
    let command = command.arg("topics").args(arguments).args(["--endpoints", etcd]);
    command.output().expect("it runs")
}

#[test]
#[ignore = "processes"]
fn topics_are_created_changed_and_deleted_by_command() {
    let scratch = Scratch::new("topics");
    let mut dev = Running::start(
        &["dev", "--json", "--nodes", "1", "--offset", &free_offset(1).to_string()],
        &scratch.0,
    );
    let etcd = dev.members()[0].etcd.clone();
    let done = |arguments: &[&str]| {
        let output = topics(&etcd, arguments);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("text")
    };
    let refused = |arguments: &[&str], why: &str| {
        let output = topics(&etcd, arguments);
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(1), "{said}");
        assert!(said.contains(why), "{said}");
    };
    let create = ["create", "orders", "--partitions", "3", "--setting", "retention.ms=1000"];
    assert_eq!(done(&create), "created orders: partitions 3, replicas 1\n");
    refused(&create, "topic orders exists already");
    refused(&["create", "other", "--replicas", "2"], "other: Replication factor: 2");
    assert!(done(&["describe", "orders"]).starts_with("orders retention.ms=1000\n"));

    // The number of partitions is refused, so the setting stays.
    refused(
        &["alter", "orders", "--partitions", "2", "--setting", "retention.ms="],
        "3 partitions",
    );
    assert!(done(&["describe", "orders"]).starts_with("orders retention.ms=1000\n"));
    let alter = ["alter", "orders", "--partitions", "4", "--setting", "retention.ms="];
    assert_eq!(done(&alter), "changed orders\n");
    let described = done(&["describe", "orders"]);
    assert!(described.starts_with("orders\n"), "{described}");
    assert_eq!(described.lines().count(), 2 + 4, "{described}");

    assert_eq!(done(&["produce", "orders", "one", "two"]), "records written: 2\n");
    let mut lines = Command::new(env!("CARGO_BIN_EXE_quorate"));
    lines.args(["topics", "produce", "orders", "--record-key", "k", "--endpoints", &etcd]);
    let mut lines = lines.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it runs");
    lines.stdin.take().expect("a pipe").write_all(b"three\nfour").expect("it reads");
    let written = lines.wait_with_output().expect("our child");
    assert_eq!(String::from_utf8_lossy(&written.stdout), "records written: 2\n");
    let read = done(&["consume", "orders", "--from-start", "--count", "4"]);
    let mut values: Vec<&str> = read.lines().collect();
    assert!(read.contains("three\nfour\n"), "the same key keeps the order: {read}");
    values.sort_unstable();
    assert_eq!(values, ["four", "one", "three", "two"]);

    assert_eq!(done(&["delete", "orders"]), "deleted orders\n");
    refused(&["delete", "orders"], "there is no topic orders");
    refused(&["produce", "orders", "x"], "there is no topic orders: quorate topics create orders");
    refused(&["alter", "orders", "--partitions", "4"], "there is no topic orders");
    assert_eq!(topics(&etcd, &["alter", "orders"]).status.code(), Some(2), "nothing to change");
    offsets_are_reset(&Terminal::at(&etcd));
    dev.signal("-INT");
    assert!(dev.wait().success());
}

#[test]
#[ignore = "processes"]
fn a_topic_that_needs_more_replicas_than_it_has_says_so() {
    let scratch = Scratch::new("topics-in-sync");
    let mut dev =
        Running::start(&["dev", "--json", "--offset", &free_offset(3).to_string()], &scratch.0);
    let terminal = Terminal::at(&dev.members()[0].etcd);
    let warning = |line: &str| {
        let output = terminal.run(line, "");
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.success(), "{said}");
        said
    };
    let cause = "min.insync.replicas=4 but a replication factor of 3";
    assert!(warning("topics create t --setting min.insync.replicas=4").contains(cause));
    terminal.refused("topics produce t x", cause);
    assert_eq!(warning("topics alter t --setting min.insync.replicas=3"), "");
    assert_eq!(terminal.done("topics produce t x"), "records written: 1\n");
    assert!(warning("topics alter t --setting min.insync.replicas=4").contains(cause));
    dev.signal("-INT");
    assert!(dev.wait().success());
}

fn offsets_are_reset(terminal: &Terminal) {
    terminal.done("topics create news");
    terminal.done("topics produce news a b c d");
    terminal.refused("groups reset g --to-latest", "has no offsets");
    terminal.refused("groups reset g --topic news --shift-by 1", "no offset to shift");
    terminal.refused("groups reset g --topic news:1 --to-latest", "news has no partition 1");
    terminal.refused("groups reset g --topic other --to-latest", "there is no topic other");
    for (options, committed) in [
        ("--topic news:0 --to-latest --execute", 4),
        ("--to-earliest", 4),
        ("--shift-by -3 --execute", 1),
        ("--to-offset 99 --execute", 4),
        ("--to-datetime 1h --execute", 0),
        ("--to-datetime 2999-01-01T00:00:00Z --execute", 4),
        ("--to-earliest --execute", 0),
    ] {
        terminal.done(&format!("groups reset g {options}"));
        let shown = terminal.done("groups describe g --json");
        assert!(shown.contains(&format!("\"committed\":{committed},")), "{options}: {shown}");
    }
    for line in [
        "user add root:r",
        "user add ann:a",
        "role add app",
        "user grant-role ann app",
        "auth enable",
    ] {
        terminal.done(line);
    }
    let (ann, reset) = (terminal.as_user("ann", "a"), "groups reset g --to-latest --execute");
    ann.refused(reset, "needs permission to read group:g");
    terminal.as_user("root", "r").done("role grant app topic:news read");
    ann.done(reset);
}

/// The error code of DescribeProducers for partition 0 of the topic `t`.
fn describe_producers(port: u16) -> i16 {
    // Call 61 in version 0, with a correlation id, no client id and no tags.
    let header = [0, 61, 0, 0, 0, 0, 0, 1, 255, 255, 0];
    let request = [&header[..], &[2, 2, b't', 2, 0, 0, 0, 0, 0, 0]].concat();
    let mut stream = TcpStream::connect(("127.0.0.1", port)).expect("it listens");
    stream.write_all(&(request.len() as u32).to_be_bytes()).expect("it reads");
    stream.write_all(&request).expect("it reads");
    // Length, correlation id, tags, throttle time, one topic, its name, one partition, its index.
    let mut answer = [0; 4 + 4 + 1 + 4 + 1 + 2 + 1 + 4 + 2];
    stream.read_exact(&mut answer).expect("it answers");
    i16::from_be_bytes(*answer.last_chunk().expect("it is longer"))
}

#[test]
#[ignore = "processes"]
fn every_replica_describes_the_producers_of_a_partition() {
    let offset = free_offset(3);
    let scratch = Scratch::new("topics-producers");
    let mut dev = Running::start(&["dev", "--json", "--offset", &offset.to_string()], &scratch.0);
    let etcd = dev.members()[0].etcd.clone();
    assert!(topics(&etcd, &["create", "t"]).status.success());
    let give_up = Instant::now() + TIMEOUT;
    // A follower may not know the topic yet.
    while [9092, 19_092, 29_092].map(|port| describe_producers(port + offset)) != [0; 3] {
        assert!(Instant::now() < give_up, "a replica refuses");
        std::thread::sleep(Duration::from_millis(20));
    }
    dev.signal("-INT");
    assert!(dev.wait().success());
}

#[test]
#[ignore = "processes"]
fn a_node_that_joins_leads_its_share_of_an_existing_topic() {
    let first_port = free_ports(30);
    let scratch = Scratch::new("topics-spread");
    let node = |number: u16, command: &str| {
        let port = |which: u16| format!("127.0.0.1:{}", first_port + 10 * number + which);
        let (etcd, peer, admin, kafka) = (port(0), port(1), port(2), port(3));
        let line = format!(
            "{command} --name n{number} --etcd {etcd} --peer {peer} --admin {admin} \
             --kafka {kafka} --reserve-mib 0 --spread-seconds 1"
        );
        Running::start(&line.split(' ').collect::<Vec<_>>(), &scratch.0.join(number.to_string()))
    };
    let _first = node(1, "start");
    let terminal = Terminal::at(&loopback(first_port + 10));
    terminal.eventually("topics list");
    terminal.done("topics create orders --partitions 4");
    let produce = |round: u32| {
        for key in 0..8 {
            terminal.done(&format!("topics produce orders --record-key {key} {key}-{round}"));
        }
    };
    produce(0);
    let _second = node(2, &format!("join --from {}", loopback(first_port + 10)));
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let described = terminal.eventually("topics describe orders");
        let leaders = described.lines().filter_map(|line| line.split_whitespace().nth(1));
        if leaders.filter(|leader| *leader == "n2").count() == 2 {
            break;
        }
        assert!(Instant::now() < give_up, "{described}");
        std::thread::sleep(Duration::from_millis(200));
    }
    produce(1);
    let read = terminal.done("topics consume orders --from-start --count 16");
    for key in 0..8 {
        let own: Vec<&str> =
            read.lines().filter(|line| line.starts_with(&format!("{key}-"))).collect();
        assert_eq!(own, [format!("{key}-0"), format!("{key}-1")], "{read}");
    }
}
