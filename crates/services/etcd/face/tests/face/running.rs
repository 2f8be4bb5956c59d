//! Complete nodes with the etcd face, in the test's process.

use bytes::Bytes;
use clocks::{GroupId, NodeId};
use etcd::{AuthSettings, Authentication, EtcdFace};
use keyspace::command::{Command, Put};
use keyspace::reply::Outcome;
use node::{Node, Service, Settings};
use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);
const REQUEST: Duration = Duration::from_secs(5);

/// A cluster whose directories lie under `root`.
pub(crate) struct Plan {
    root: tempfile::TempDir,
    peer_ports: Vec<u16>,
    lines: String,
}

impl Plan {
    pub(crate) fn new(peer_ports: impl IntoIterator<Item = u16>, lines: &str) -> Plan {
        let root = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).expect("a directory");
        Plan { root, peer_ports: peer_ports.into_iter().collect(), lines: lines.to_owned() }
    }

    pub(crate) fn start(&self, member: usize) -> Node {
        let ports = self.peer_ports.iter().enumerate();
        let list: Vec<_> = ports.map(|(at, port)| format!("n{at}=127.0.0.1:{port}")).collect();
        let text = format!(
            "name = 'n{member}'\ninitial-cluster = '{}'\ndata-dir = '{}'\netcd = '127.0.0.1:0'\n\
             admin = '127.0.0.1:0'\nfront-ends = 1\nreserve-mib = 0\ncache-mib = 8\n{}",
            list.join(","),
            self.root.path().join(format!("n{member}")).display(),
            self.lines,
        );
        let config = Settings::from_toml(&text, "test").expect("sound").resolve();
        let config = config.expect("consistent");
        let settings = AuthSettings::of(&config.login).expect("sound");
        let face = EtcdFace::new(
            Authentication::new(&settings).expect("there is randomness"),
            operator::routes,
        );
        Node::start(&config, vec![Service::of_keys(face)]).expect("the node starts")
    }
}

pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.expect("runtime").block_on(future)
}

/// Writes through `node`, trying again while the outcome is known to be nothing.
pub(crate) fn write(node: &Node, key: &str, value: &str) {
    let until = Instant::now() + TIMEOUT;
    let bytes = |text: &str| Bytes::from(text.to_owned());
    loop {
        let put = Put { key: bytes(key), value: bytes(value), ..Put::default() };
        let written = node.handle().write(GroupId::KEYSPACE, Command::Put(put), REQUEST);
        match block_on(written) {
            Ok(Outcome::Put { .. }) => return,
            outcome => assert!(Instant::now() < until, "{outcome:?}"),
        }
    }
}

pub(crate) fn leader(nodes: &[&Node]) -> NodeId {
    let until = Instant::now() + TIMEOUT;
    loop {
        let leaders: Vec<_> =
            nodes.iter().map(|node| node.handle().leader(GroupId::KEYSPACE)).collect();
        if let Some(leader) = leaders[0]
            && leaders.iter().all(|other| *other == Some(leader))
        {
            return leader;
        }
        assert!(Instant::now() < until, "no leader: {leaders:?}");
        std::thread::sleep(Duration::from_millis(5));
    }
}

pub(crate) fn http_get(address: SocketAddr, path: &str) -> String {
    let mut stream = TcpStream::connect(address).expect("connects");
    let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
    stream.write_all(request.as_bytes()).expect("writes");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("reads");
    answer
}
