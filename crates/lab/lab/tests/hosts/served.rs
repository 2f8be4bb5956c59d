//! `serve`: real processes, over Redis' protocol.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Stdio};

use tempfile::tempdir;

use crate::running::{command, eventually, lab};

/// Ends its nodes when it is dropped, as a kill of `serve` does.
struct Cluster(Child);

impl Drop for Cluster {
    fn drop(&mut self) {
        let _ended = (self.0.kill(), self.0.wait());
    }
}

fn is_free(port: u16) -> bool {
    let mut ports = (0..3).flat_map(|node| [port + node, port + 100 + node]);
    ports.all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok())
}

fn serve(directory: &Path, protocol: &str, port: u16) -> Cluster {
    eventually(|| is_free(port).then_some(()));
    let mut serve = command(directory, &format!("serve {protocol} --nodes 3 --port {port}"));
    Cluster(serve.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap())
}

/// The answer's last line. It asks again until a node answers in time.
fn ask(port: u16, line: &str) -> String {
    eventually(|| {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
        writeln!(stream, "{line}").ok()?;
        let mut lines = BufReader::new(stream).lines().map_while(Result::ok);
        let first = lines.next().filter(|first| !first.starts_with("-TIMEOUT"))?;
        if first.starts_with('$') && first != "$-1" { lines.next() } else { Some(first) }
    })
}

#[test]
fn any_node_answers_and_the_journals_survive_a_kill_of_all() {
    let directory = tempdir().unwrap();
    let port = (21_000..22_000).step_by(7).find(|port| is_free(*port)).unwrap();
    let cluster = serve(directory.path(), "raft", port);
    assert_eq!(ask(port, "SET color blue"), "+OK");
    assert_eq!(ask(port + 1, "SET color red IFEQ green"), "$-1");
    assert_eq!(ask(port + 2, "DEL shape"), ":0");
    assert!(ask(port, "FLUSHALL").starts_with("-ERR unknown command"));
    assert_eq!(ask(port, "LEVEL ONE"), "-ERR the protocol lacks the operation `level one`");
    lab(directory.path(), &format!("serve raft --port {port}")).is(1, "another --port");
    drop(cluster);
    let _cluster = serve(directory.path(), "raft", port);
    assert_eq!(ask(port + 2, "GET color"), "blue");
    assert_eq!(ask(port, "SET color red"), "+OK");
    assert_eq!(ask(port + 1, "GET color"), "red");
}

/// One connection.
struct Session(BufReader<TcpStream>);

impl Session {
    fn open(port: u16) -> Session {
        Session(BufReader::new(eventually(|| TcpStream::connect(("127.0.0.1", port)).ok())))
    }

    /// The answer; the values of an array are sorted, with spaces between them.
    fn ask(&mut self, line: &str) -> String {
        writeln!(self.0.get_mut(), "{line}").unwrap();
        self.answer()
    }

    fn answer(&mut self) -> String {
        let line = (&mut self.0).lines().next().unwrap().unwrap();
        match line.split_at(1) {
            ("$", length) if length != "-1" => (&mut self.0).lines().next().unwrap().unwrap(),
            ("*", count) => {
                let values = (0..count.parse().unwrap()).map(|_| self.answer());
                Vec::from_iter(values.collect::<BTreeSet<_>>()).join(" ")
            }
            _ => line,
        }
    }
}

#[test]
fn dynamo_shows_concurrent_values_until_a_write_has_read_them() {
    let directory = tempdir().unwrap();
    let port = (20_200..20_400).step_by(7).find(|port| is_free(*port)).unwrap();
    let _cluster = serve(directory.path(), "dynamo", port);
    let [mut one, mut other] = [port, port + 1].map(Session::open);
    for session in [&mut one, &mut other] {
        eventually(|| (session.ask("GET color") == "$-1").then_some(()));
    }
    assert_eq!([one.ask("SET color blue"), other.ask("SET color red")], ["+OK"; 2]);
    assert_eq!(one.ask("GET color"), "blue red");
    assert_eq!(one.ask("SET color violet"), "+OK");
    assert_eq!(other.ask("GET color"), "violet");
    assert_eq!([other.ask("DEL color"), one.ask("GET color")], [":1", "$-1"]);
    assert_eq!(one.ask("LEVEL TWO"), "-ERR LEVEL takes ONE, QUORUM or ALL");
}

#[test]
fn a_lone_node_of_dynamo_answers_only_the_connection_at_level_one() {
    let directory = tempdir().unwrap();
    let port = (20_600..20_800).step_by(7).find(|port| is_free(*port)).unwrap();
    // The ports of the two other nodes are held, and never answer.
    let silent = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [second, third] = silent.each_ref().map(|listener| listener.local_addr().unwrap());
    let peer = format!("127.0.0.1:{}", port + 100);
    let line = format!(
        "serve dynamo --name n1 --data-dir n1 --redis 127.0.0.1:{port} --peer {peer} \
         --peers {peer},{second},{third}"
    );
    let _node = Cluster(command(directory.path(), &line).stderr(Stdio::null()).spawn().unwrap());
    let mut eager = Session::open(port);
    assert_eq!([eager.ask("LEVEL ONE"), eager.ask("SET color blue")], ["+OK"; 2]);
    assert_eq!(eager.ask("GET color"), "blue");
    drop(eager);
    let refusal = Session::open(port).ask("GET color");
    assert!(refusal.starts_with("-UNAVAILABLE") || refusal.starts_with("-TIMEOUT"), "{refusal}");
}

#[test]
fn what_cannot_be_served_is_refused() {
    let directory = tempdir().unwrap();
    lab(directory.path(), "serve paxos --check").is(2, "only the workload lin-kv");
    lab(directory.path(), "serve raft --nodes 10 --check").is(2, "at most 9");
}
