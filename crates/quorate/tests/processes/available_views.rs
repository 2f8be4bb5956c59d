//! Quorum views of available databases, and changes of their members.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use clients::member_client::MemberClient;

use crate::plain_clients::ask_redis_in;
use crate::ports::free_ports;
use crate::running::{Running, Scratch, TIMEOUT};

const FOUNDERS: u16 = 3;
/// A member that does not answer counts as down after this at most.
const DOWN_WITHIN: Duration = Duration::from_secs(6);

struct World {
    scratch: Scratch,
    first_port: u16,
}

impl World {
    fn new(name: &str) -> World {
        World { scratch: Scratch::new(name), first_port: free_ports(60) }
    }

    fn port(&self, node: u16, listener: u16) -> String {
        format!("127.0.0.1:{}", self.first_port + 10 * node + listener)
    }

    fn run(&self, node: u16, words: &[&str]) -> Running {
        let name = format!("n{node}");
        let ports = [0, 1, 2, 3].map(|listener| self.port(node, listener));
        let [etcd, peer, admin, redis] = ports.each_ref().map(String::as_str);
        let listeners = ["--etcd", etcd, "--peer", peer, "--admin", admin, "--redis", redis];
        let words = [words, &["--name", &name], &listeners].concat();
        Running::start(&words, &self.scratch.0.join(&name))
    }

    fn found(&self) -> Vec<Running> {
        let members = (0..FOUNDERS).map(|node| format!("n{node}={}", self.port(node, 1)));
        let members = members.collect::<Vec<_>>().join(",");
        let start =
            |node| self.run(node, &["start", "--enable-faults", "--initial-cluster", &members]);
        let nodes = (0..FOUNDERS).map(start).collect();
        self.until(0, (0, "config set database-8 \"available w=1\""), "OK");
        self.until(0, (0, "config set database-9 \"view-of 8 w=quorum r=quorum\""), "OK");
        (0..FOUNDERS).for_each(|node| self.until(node, (9, "get nothing"), ""));
        nodes
    }

    fn ask(&self, node: u16, (database, command): (u8, &str)) -> std::io::Result<String> {
        ask_redis_in(database, &self.port(node, 3), command)
    }

    fn until(&self, node: u16, command: (u8, &str), expected: &str) {
        let give_up = Instant::now() + TIMEOUT;
        loop {
            match self.ask(node, command) {
                Ok(said) if said == expected => return,
                said => assert!(Instant::now() < give_up, "node {node}, {command:?}: {said:?}"),
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// What a node tells of another one.
    fn state(&self, node: u16, other: &str) -> String {
        let mut stream = TcpStream::connect(self.port(node, 3)).expect("it listens");
        stream.write_all(b"info replication\r\n").expect("it reads");
        let (mut reader, mut length) = (BufReader::new(stream), String::new());
        reader.read_line(&mut length).expect("it answers");
        let mut text = vec![0; length.trim()[1..].parse().expect("a length")];
        reader.read_exact(&mut text).expect("the answer");
        let text = String::from_utf8(text).expect("text");
        let line = text.lines().find(|line| line.contains(&format!("name={other},")));
        let state = line.and_then(|line| line.split("state=").nth(1)?.split(',').next());
        state.unwrap_or("unknown").to_owned()
    }

    /// A node sends nothing to another one any more, and hears nothing from it.
    fn cut(&self, node: u16, others: &[&str]) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let members = runtime.expect("a runtime").block_on(async {
            // Its own list: after an earlier cut the node may not reach the leader.
            let client = MemberClient::connect(&self.port(0, 0), TIMEOUT).await;
            client.expect("it listens").members().await.expect("members")
        });
        let others = members.iter().filter(|member| others.contains(&&*member.name));
        let others: Vec<String> = others.map(|member| format!("{:x}", member.id)).collect();
        let faults = format!("{{\"drop_to\":{others:?},\"drop_from\":{others:?}}}");
        let mut stream = TcpStream::connect(self.port(node, 2)).expect("it listens");
        let head = "POST /faults HTTP/1.1\r\nHost: n\r\nConnection: close\r\n\
                    Content-Type: application/json";
        let request = format!("{head}\r\nContent-Length: {}\r\n\r\n{faults}", faults.len());
        stream.write_all(request.as_bytes()).expect("it reads");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("it answers");
        assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    }

    fn until_state(&self, other: &str, expected: &str) {
        let give_up = Instant::now() + costs::time_limit(DOWN_WITHIN);
        while self.state(0, other) != expected {
            assert!(Instant::now() < give_up, "{other} is not {expected}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

#[test]
#[ignore = "processes"]
fn a_quorum_view_shows_every_node_the_last_write_or_refuses() {
    let world = World::new("available-view");
    let nodes = world.found();
    let say = |node: u16, command: &str| world.ask(node, (9, command)).expect("it answers");
    for turn in 0..30_u16 {
        let (writer, reader) = (turn % FOUNDERS, (turn + 1) % FOUNDERS);
        assert_eq!(say(writer, &format!("set last {turn}")), "OK");
        assert_eq!(say(reader, "get last"), turn.to_string());
        if turn % 5 == 0 {
            assert_eq!(say(reader, "del last"), "1");
            assert_eq!(say(writer, "exists last"), "0");
        }
    }
    assert!(say(0, "incr last").contains("is not linearizable"));
    assert_eq!(world.ask(2, (8, "get last")).expect("it answers"), "29");

    world.until(0, (0, "config set database-10 \"view-of 8 w=quorum r=all\""), "OK");
    world.until(0, (0, "config set database-11 \"available w=all\""), "OK");
    assert_eq!(world.ask(2, (8, "set one-copy new")).expect("it answers"), "OK");
    assert_eq!(world.ask(0, (10, "get one-copy")).expect("it answers"), "new");
    assert_eq!(world.ask(0, (11, "incr all-copies")).expect("it answers"), "1");
    nodes[2].signal("-STOP");
    assert_eq!(world.ask(0, (10, "set two-copies new")).expect("it answers"), "OK");
    for command in [(10, "get one-copy"), (11, "incr all-copies")] {
        assert!(world.ask(0, command).expect("it answers").starts_with("NOREPLICAS"));
    }

    world.until_state("n1", "up");
    nodes[1].signal("-STOP");
    assert!(say(0, "get last").starts_with("NOREPLICAS"));
    assert!(say(0, "set last 30").starts_with("NOREPLICAS"));
    assert_eq!(world.ask(0, (8, "set last alone")).expect("it answers alone"), "OK");
    world.until_state("n1", "down");
    nodes[1..].iter().for_each(|node| node.signal("-CONT"));
    world.until_state("n1", "up");
    world.until(1, (9, "get last"), "alone");
}

#[test]
#[ignore = "processes"]
fn nodes_that_reach_each_other_only_through_a_third_are_up() {
    let world = World::new("available-detour");
    let _nodes = world.found();
    world.until_state("n1", "up");
    world.cut(0, &["n1"]);
    world.cut(1, &["n0"]);
    let until = Instant::now() + Duration::from_secs(3);
    while Instant::now() < until {
        assert_eq!(world.state(0, "n1"), "up");
        std::thread::sleep(Duration::from_millis(50));
    }
    assert_eq!(world.ask(0, (8, "set way through-n2")).expect("it answers"), "OK");
    world.until(1, (8, "get way"), "through-n2");
    assert_eq!(world.ask(1, (9, "set way back")).expect("it answers"), "OK");
    assert_eq!(world.ask(0, (9, "get way")).expect("it answers"), "back");
}

#[test]
#[ignore = "processes"]
fn a_node_that_is_cut_off_counts_no_copy_of_its_deletion() {
    let world = World::new("available-cut");
    let _nodes = world.found();
    let say = |node: u16, command: &str| world.ask(node, (8, command)).expect("it answers");
    assert_eq!(say(2, "set token valid"), "OK");
    world.until(0, (8, "get token"), "valid");
    world.until(0, (0, "config set database-8 \"available w=2\""), "OK");
    world.until(2, (0, "set declared yes"), "OK");
    world.cut(2, &["n0", "n1"]);
    // One of the two finds nothing left to delete.
    std::thread::scope(|scope| {
        let tries = [0, 1].map(|_| scope.spawn(|| say(2, "del token")));
        for said in tries.map(|one| one.join().expect("it answers")) {
            assert!(said.starts_with("NOREPLICAS"), "{said}");
        }
    });
    assert_eq!(say(0, "get token"), "valid", "the cut lets nothing out");
    world.cut(2, &[]);
    assert_eq!(say(2, "del token"), "0");
    assert!([0, 1].iter().any(|node| say(*node, "exists token") == "0"));
}

/// Counts through one node until it is told to stop. Returns what was acknowledged.
fn count(address: &str, stop: &AtomicBool, unknown: &AtomicU64) -> u64 {
    let mut acknowledged = 0;
    while !stop.load(Ordering::Acquire) {
        match ask_redis_in(8, address, "incr visits") {
            Ok(said) if said.parse::<u64>().is_ok() => acknowledged += 1,
            Ok(said) if said.contains("stopping") => _ = unknown.fetch_add(1, Ordering::AcqRel),
            // It says so before it does anything.
            Ok(said) => assert!(said.contains("to be removed"), "{said}"),
            Err(_) => _ = unknown.fetch_add(1, Ordering::AcqRel),
        }
        std::thread::sleep(Duration::from_millis(2));
    }
    acknowledged
}

#[test]
#[ignore = "processes"]
fn members_join_and_leave_under_load_and_no_acknowledged_write_is_lost() {
    let world = World::new("available-members");
    let nodes = world.found();
    let (stop, unknown) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
    let counting: Vec<_> = (0..FOUNDERS)
        .map(|node| {
            let (address, stop) = (world.port(node, 3), Arc::clone(&stop));
            let unknown = Arc::clone(&unknown);
            std::thread::spawn(move || count(&address, &stop, &unknown))
        })
        .collect();
    let _fourth = world.run(3, &["join", "--from", &world.port(0, 0)]);
    world.until(3, (9, "set joined yes"), "OK");

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("a runtime").block_on(async {
        let give_up = Instant::now() + TIMEOUT;
        loop {
            let client = MemberClient::connect(&world.port(0, 0), TIMEOUT).await;
            let client = client.expect("it listens");
            let members = client.members_now().await.expect("members");
            let Some(leaving) = members.iter().find(|member| member.name == "n1") else { break };
            if let Err(error) = client.remove_member(leaving.id).await {
                assert!(Instant::now() < give_up, "{error}");
                std::thread::sleep(Duration::from_millis(100));
            }
        }
    });
    std::thread::sleep(Duration::from_millis(500));
    stop.store(true, Ordering::Release);
    let counted = counting.into_iter().map(|one| one.join().expect("it counts")).sum::<u64>();
    let most = counted + unknown.load(Ordering::Acquire);
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let sums = [0, 2, 3].map(|node| world.ask(node, (8, "get visits")).expect("it answers"));
        let numbers = sums.each_ref().map(|sum| sum.parse::<u64>().unwrap_or(0));
        let is_all = numbers.iter().all(|sum| (counted..=most).contains(sum));
        if is_all && numbers.iter().all(|sum| *sum == numbers[0]) {
            break;
        }
        assert!(Instant::now() < give_up, "{numbers:?}, {counted} acknowledged, {most} at most");
        std::thread::sleep(Duration::from_millis(50));
    }
    world.until(3, (9, "get joined"), "yes");
    drop(nodes);
}
