//! A member that starts without a leader checks clients by the users from before its crash.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use crate::ports::free_ports;
use crate::running::{Running, Scratch, TIMEOUT, until_all_answer};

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
    let cluster = ["start", "--name", &name, "--initial-cluster", &members, "--bcrypt-cost", "4"];
    Running::start(&[&cluster[..], &listeners].concat(), &scratch.0.join(&name))
}

fn until<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        if let Some(done) = attempt() {
            return done;
        }
        assert!(Instant::now() < give_up, "{what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Sends this to a listener of the first node, and reads until that hangs up.
fn exchange(listener: u16, request: &str) -> Option<String> {
    let mut stream = TcpStream::connect(port(0, listener)).ok()?;
    stream.set_read_timeout(Some(TIMEOUT)).ok()?;
    stream.write_all(request.as_bytes()).ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    Some(answer).filter(|answer| !answer.is_empty())
}

fn auth(path: &str, login: &str, body: &str) -> String {
    let head = format!("POST /v3/auth/{path} HTTP/1.0\r\n{login}Content-Length: {}", body.len());
    let answer = exchange(0, &format!("{head}\r\n\r\n{body}")).expect("the node answers");
    assert!(answer.contains(" 200 "), "{path}: {answer}");
    answer
}

fn is_in_a_table(directory: &Path, text: &str) -> bool {
    let files = std::fs::read_dir(directory.join("state/tables")).into_iter().flatten().flatten();
    let mut contents = files.filter_map(|file| std::fs::read(file.path()).ok());
    contents.any(|bytes| bytes.windows(text.len()).any(|found| found == text.as_bytes()))
}

#[test]
#[ignore = "processes"]
fn authentication_is_on_from_the_first_moment_after_a_crash() {
    let scratch = Scratch::new("users-after-crash");
    let nodes = [0, 1, 2].map(|node| start(node, &scratch));
    until_all_answer(&port(0, 0));
    let root = r#"{"name":"root","password":"secret"}"#;
    auth("user/add", "", root);
    auth("role/add", "", r#"{"name":"root"}"#);
    auth("user/grant", "", r#"{"user":"root","role":"root"}"#);
    auth("enable", "", "{}");
    let answer = auth("authenticate", "", root);
    let token = answer.split("\"token\":\"").nth(1).and_then(|rest| rest.split('"').next());
    let login = format!("Authorization: {}\r\n", token.expect("it has one"));
    // Once the second one is being stored, all before the first one is.
    for role in ["first-jq7zk2", "second-wx4vb9"] {
        auth("role/add", &login, &format!(r#"{{"name":"{role}"}}"#));
        let is_stored = || is_in_a_table(&scratch.0.join("n0"), &role[1..]).then_some(());
        until("changes of users are stored at once", is_stored);
    }
    // Kills them.
    drop(nodes);
    let _alone = start(0, &scratch);
    let answer = until("it listens again", || exchange(3, "ping\r\nquit\r\n"));
    assert!(answer.starts_with("-NOAUTH"), "{answer}");
}
