//! A node in the test's process, and a client that sends any bytes.

use keyspace::command::{AuthCommand, Command};
use node::{Node, Settings};
use replica::{Ask, CutAsk};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};
use store::Caller;
use tasks::DirectHost;

pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Server {
    node: Node,
    _root: tempfile::TempDir,
    address: String,
    sentinel: String,
}

impl Server {
    pub(crate) fn start() -> Server {
        Server::serving("redis", "")
    }

    /// Its clients get the port of the cluster.
    pub(crate) fn start_with_slots() -> Server {
        Server::serving("redis-cluster", "")
    }

    /// As long as members of the release with this feature level may be about.
    pub(crate) fn start_at_level(level: u32) -> Server {
        Server::serving("redis", &format!("test-feature-level = {level}"))
    }

    fn serving(face: &str, settings: &str) -> Server {
        let root = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).expect("a directory");
        let text = format!(
            "data-dir = '{}'\netcd = '127.0.0.1:0'\npeer = '127.0.0.1:0'\nadmin = '127.0.0.1:0'\n\
             {face} = '127.0.0.1:0'\nsentinel = '127.0.0.1:0'\nfront-ends = 1\nreserve-mib = 0\n\
             cache-mib = 8\n{settings}",
            root.path().join("n1").display(),
        );
        let config = Settings::from_file(&text, "test", redis::PROTOCOLS).expect("sound").resolve();
        let config = config.expect("consistent");
        let node = Node::start(&config, vec![redis::service(), redis::cluster_service()]);
        let node = node.expect("the node starts");
        let [address, sentinel] = [face, "sentinel"].map(|face| address_of(&node, face));
        Server { node, _root: root, address, sentinel }
    }

    /// Changes users and roles, one command after the other.
    pub(crate) fn change_accounts(&self, commands: impl IntoIterator<Item = AuthCommand>) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime");
        for command in commands {
            let (caller, command) = (Some(Caller::Cluster), Command::Auth(command));
            let handle = self.node.handle();
            let written = handle.write_as(caller, clocks::GroupId::KEYSPACE, command, TIMEOUT);
            runtime.block_on(written).expect("it is committed");
        }
    }

    /// One node would have only one.
    pub(crate) fn found_groups_for_slots(&self, wanted: u32) -> Vec<u32> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let kind = tasks::GroupKind { code: cluster::SLOTS_KIND, since: cluster::SLOTS_LEVEL };
        let handle = self.node.handle().clone();
        let founding = tasks::found_groups(&handle, kind, wanted, TIMEOUT);
        let groups = runtime.expect("a runtime").block_on(founding).expect("they are founded");
        groups.into_iter().map(|group| group.0).collect()
    }

    pub(crate) fn slot_map(&self) -> cluster::SlotMap {
        let map = self.node.handle().cluster().and_then(|core| core.slot_map());
        map.expect("the engine works").expect("a client has used the slots")
    }

    /// The entries of the logs that hold the keys.
    pub(crate) fn applied(&self) -> u64 {
        let groups = self.node.handle().cluster().and_then(|core| core.groups());
        let groups = groups.expect("the engine works").into_values();
        let of_keys =
            groups.filter(|one| [structures::CODE, cluster::SLOTS_KIND].contains(&one.kind));
        of_keys.map(|group| self.node.handle().applied(group.id)).sum()
    }

    /// Has all writes rejected, as when a standby takes over.
    pub(crate) fn fence_writes(&self) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let handle = self.node.handle();
        let (core, fence) = (clocks::GroupId::CONSISTENT_CORE, cluster::WriteFence::Permanent);
        let change =
            cluster::FenceChange { fence, term: handle.term(core), made: node::monotonic_now() };
        let written = handle.write(core, cluster::Command::Fence(change), TIMEOUT);
        let runtime = runtime.expect("a runtime");
        runtime.block_on(written).expect("it is committed");
        // The fence takes effect after that answer, so a promotion waits for this confirmation too.
        let check = || handle.request(core, Ask::Cut(Box::new(CutAsk::CheckFenced)), TIMEOUT);
        let give_up = Instant::now() + TIMEOUT;
        while let Err(error) = runtime.block_on(check()) {
            assert!(Instant::now() < give_up, "the node does not confirm the fence: {error}");
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Where clients find the node.
    pub(crate) fn address(&self) -> &str {
        &self.address
    }

    pub(crate) fn connect(&self) -> Client {
        Client::connect(&self.address)
    }

    /// Connects to the port on which clients look for a server.
    pub(crate) fn connect_to_sentinel(&self) -> Client {
        Client::connect(&self.sentinel)
    }
}

fn address_of(node: &Node, face: &str) -> String {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let core = node.handle().cluster().expect("the engine works");
        let addresses = core.addresses(node.handle().member_id()).expect("the engine works");
        if let Some(own) = addresses.into_iter().find(|own| own.face == face) {
            return own.address;
        }
        assert!(Instant::now() < give_up, "the node does not say where it listens");
        std::thread::sleep(Duration::from_millis(10));
    }
}

pub(crate) struct Client {
    stream: BufReader<TcpStream>,
}

impl Client {
    fn connect(address: &str) -> Client {
        let stream = TcpStream::connect(address).expect("it listens");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a time limit");
        stream.set_nodelay(true).expect("an option");
        Client { stream: BufReader::new(stream) }
    }

    /// Sends the words of a line as one request. Returns the answer, as [`Client::answer`] does.
    pub(crate) fn say(&mut self, line: &str) -> String {
        self.ask(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>())
    }

    pub(crate) fn ask(&mut self, arguments: &[&[u8]]) -> String {
        self.write(&request(arguments));
        self.answer()
    }

    pub(crate) fn write(&mut self, bytes: &[u8]) {
        self.stream.get_mut().write_all(bytes).expect("it listens");
    }

    /// Says that nothing more will come.
    pub(crate) fn finish(&mut self) {
        self.stream.get_mut().shutdown(std::net::Shutdown::Write).expect("it is open");
    }

    /// The next answer: texts as they are, anything else with the letter of its type, and lists
    /// with spaces between the items.
    pub(crate) fn answer(&mut self) -> String {
        let mut line = String::new();
        self.stream.read_line(&mut line).expect("an answer comes");
        let line = line.strip_suffix("\r\n").expect("it is whole");
        let length = || line[1..].parse::<usize>();
        let items = match (line.as_bytes()[0], length()) {
            (b'$', Ok(length)) => {
                let mut text = vec![0; length + 2];
                self.stream.read_exact(&mut text).expect("it is whole");
                assert!(text.ends_with(b"\r\n"));
                text.truncate(length);
                return String::from_utf8(text).expect("a text");
            }
            (b'*' | b'~' | b'>', Ok(items)) => items,
            (b'%', Ok(pairs)) => 2 * pairs,
            _ => return line.to_owned(),
        };
        let items: Vec<String> = (0..items).map(|_| self.answer()).collect();
        let kind = &line[..1];
        format!("{kind}[{}]", items.join(" "))
    }

    /// What the server says before it closes the connection.
    pub(crate) fn last_words(&mut self) -> String {
        let mut rest = Vec::new();
        match self.stream.read_to_end(&mut rest) {
            Err(error) if error.kind() != std::io::ErrorKind::ConnectionReset => {
                panic!("the connection stays open: {error}")
            }
            _ => String::from_utf8(rest).expect("a text"),
        }
    }
}

/// The bytes of a request.
pub(crate) fn request(arguments: &[&[u8]]) -> Vec<u8> {
    let mut out = format!("*{}\r\n", arguments.len()).into_bytes();
    for argument in arguments {
        out.extend(format!("${}\r\n", argument.len()).into_bytes());
        out.extend(*argument);
        out.extend(b"\r\n");
    }
    out
}

/// The bytes of the words of a line.
pub(crate) fn typed(line: &str) -> Vec<u8> {
    request(&line.split(' ').map(str::as_bytes).collect::<Vec<_>>())
}
