//! Available databases: each part of a cluster goes on alone, and all nodes show the same later.

use std::io::Write;
use std::net::TcpStream;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use crate::plain_clients::ask_redis_in;
use crate::ports::free_ports;
use crate::running::{Running, Scratch, TIMEOUT};

static FIRST_PORT: LazyLock<u16> = LazyLock::new(|| free_ports(30));

const NODES: u16 = 3;

fn port(node: u16, listener: u16) -> String {
    format!("127.0.0.1:{}", *FIRST_PORT + 10 * node + listener)
}

fn start(node: u16, scratch: &Scratch) -> Running {
    let members = (0..NODES).map(|node| format!("n{node}={}", port(node, 1)));
    let members = members.collect::<Vec<_>>().join(",");
    let name = format!("n{node}");
    let ports = [0, 1, 2, 3].map(|listener| port(node, listener));
    let [etcd, peer, admin, redis] = ports.each_ref().map(String::as_str);
    let listeners = ["--etcd", etcd, "--peer", peer, "--admin", admin, "--redis", redis];
    let cluster = ["start", "--name", &name, "--initial-cluster", &members];
    Running::start(&[&cluster[..], &listeners].concat(), &scratch.0.join(&name))
}

/// Runs a command in database 8.
fn ask(node: u16, command: &str) -> std::io::Result<String> {
    ask_redis_in(8, &port(node, 3), command)
}

fn until_it_says(node: u16, command: &str, expected: &str) {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        match ask(node, command) {
            Ok(said) if said == expected => return,
            said => assert!(Instant::now() < give_up, "node {node}, {command}: {said:?}"),
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[test]
fn each_part_of_a_cluster_counts_alone_and_all_nodes_show_the_sum() {
    let scratch = Scratch::new("available");
    let nodes = [0, 1, 2].map(|node| start(node, &scratch));
    until_it_says(0, "config set database-8 \"available w=1\"", "OK");
    let add = |node, command| ask(node, command).expect("it answers alone");
    assert_eq!(add(1, "incr visits"), "1");
    (0..NODES).for_each(|node| until_it_says(node, "get visits", "1"));

    nodes[1..].iter().for_each(|node| node.signal("-STOP"));
    assert_eq!(add(0, "incr visits"), "2");
    nodes[0].signal("-STOP");
    nodes[1..].iter().for_each(|node| node.signal("-CONT"));
    // What node 0 had sent before may have arrived.
    let sum = add(1, "incrby visits 5");
    assert!(["6", "7"].contains(&&*sum), "{sum}");
    nodes[0].signal("-CONT");
    (0..NODES).for_each(|node| until_it_says(node, "get visits", "7"));

    assert_eq!(add(2, "incr visits"), "8");
    // Kills them.
    drop(nodes);
    let [_first, others @ ..] = [0, 1, 2].map(|node| start(node, &scratch));
    (0..NODES).for_each(|node| until_it_says(node, "get visits", "8"));

    let copied = "select 8,set a 1,wait 2 0,waitaof 1 2 0,select 0,waitaof 1 2 0";
    assert_eq!(converse(copied), "+OK +OK :2 *2 :1 :2 +OK *2 :1 :1");
    drop(others);
    let alone = "select 8,set a 2,waitaof 1 1 50,multi,waitaof 1 1 0,exec,select 0,wait 1 50";
    assert_eq!(converse(alone), "+OK +OK *2 :1 :0 +OK +QUEUED *1 *2 :1 :0 +OK :0");
    let give_up = Instant::now() + TIMEOUT;
    while converse("wait 1 50,waitaof 1 1 50") != ":0 *2 :1 :0" {
        assert!(Instant::now() < give_up, "nodes that are gone are counted");
    }
}

/// Sends commands, separated by commas, on one connection to node 0. Returns all lines of answers.
fn converse(commands: &str) -> String {
    let mut stream = TcpStream::connect(port(0, 3)).expect("the node listens");
    stream.set_read_timeout(Some(TIMEOUT)).expect("a socket");
    let requests = commands.replace(',', "\r\n") + "\r\nquit\r\n";
    stream.write_all(requests.as_bytes()).expect("the node reads");
    let answers = std::io::read_to_string(stream).expect("it answers");
    answers.strip_suffix("\r\n+OK\r\n").expect("QUIT is answered").replace("\r\n", " ")
}
