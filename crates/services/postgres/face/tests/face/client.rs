//! A node in the test's process, and a client that sends any bytes.

use clocks::{GroupId, NodeId};
use keyspace::command::{AuthCommand, Command};
use node::{Node, NodeHandle, Service, Settings};
use postgres::PostgresFace;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};
use store::{Caller, TypedCommand};

pub(crate) const TIMEOUT: Duration = Duration::from_secs(30);

pub(crate) struct Server {
    node: Node,
    root: tempfile::TempDir,
    address: String,
}

impl Server {
    pub(crate) fn start() -> Server {
        Server::with(PostgresFace::default())
    }

    pub(crate) fn with(face: PostgresFace) -> Server {
        Server::with_settings(face, "")
    }

    pub(crate) fn with_settings(face: PostgresFace, lines: &str) -> Server {
        let root = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).expect("a directory");
        Server::in_directory(root, face, lines, None)
    }

    fn in_directory(
        root: tempfile::TempDir,
        face: PostgresFace,
        lines: &str,
        old_address: Option<&str>,
    ) -> Server {
        let reserve = if lines.contains("reserve-mib") { "" } else { "reserve-mib = 0\n" };
        let text = format!(
            "data-dir = '{}'\netcd = '127.0.0.1:0'\npeer = '127.0.0.1:0'\nadmin = '127.0.0.1:0'\n\
             postgres = '127.0.0.1:0'\nfront-ends = 1\ncache-mib = 8\n{reserve}{lines}",
            root.path().join("n1").display(),
        );
        let config =
            Settings::from_file(&text, "test", postgres::PROTOCOLS).expect("sound").resolve();
        let config = config.expect("consistent");
        // Transactions have effects on these.
        let kinds = vec![topics::kind(), workflows::kind()];
        let receivers = Service { kinds, ..Service::named("receivers") };
        let node = Node::start(&config, vec![postgres::service(face), receivers]);
        let node = node.expect("the node starts");
        let give_up = Instant::now() + TIMEOUT;
        let address = loop {
            let core = node.handle().cluster().expect("the engine works");
            let own: NodeId = node.handle().member_id();
            let addresses = core.addresses(own).expect("the engine works");
            // After a restart, the cluster still lists the port of the last process. Another test
            // may listen there by now, and only seldom does this node get the same port again.
            let is_late = Instant::now() + TIMEOUT / 2 > give_up;
            let listens = |address: &str| old_address != Some(address) || is_late;
            let mut own = addresses.into_iter().filter(|own| own.face == "postgres");
            if let Some(own) = own.find(|own| listens(&own.address)) {
                break own.address;
            }
            assert!(Instant::now() < give_up, "the node does not say where it listens");
            std::thread::sleep(Duration::from_millis(10));
        };
        Server { node, root, address }
    }

    pub(crate) fn stop(self) {
        self.node.stop().expect("it stops");
    }

    /// Stops it in good order, and starts it with the same data.
    pub(crate) fn restart(self) -> Server {
        self.restart_with("")
    }

    pub(crate) fn restart_with(self, settings: &str) -> Server {
        self.node.stop().expect("it stops");
        Server::in_directory(self.root, PostgresFace::default(), settings, Some(&self.address))
    }

    pub(crate) fn handle(&self) -> &NodeHandle {
        self.node.handle()
    }

    pub(crate) fn write<C: TypedCommand>(&self, group: GroupId, command: C) -> C::Answer {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let written = self.node.handle().write(group, command, TIMEOUT);
        runtime.expect("a runtime").block_on(written).expect("it is committed")
    }

    /// Changes users and roles, one command after the other.
    pub(crate) fn change_accounts(&self, commands: impl IntoIterator<Item = AuthCommand>) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let runtime = runtime.expect("a runtime");
        for command in commands {
            let (caller, command) = (Some(Caller::Cluster), Command::Auth(command));
            let handle = self.node.handle();
            let written = handle.write_as(caller, GroupId::KEYSPACE, command, TIMEOUT);
            runtime.block_on(written).expect("it is committed");
        }
    }

    pub(crate) fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(&self.address).expect("it listens");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a time limit");
        stream
    }

    pub(crate) fn log_in(&self) -> Client {
        self.log_in_as("postgres")
    }

    pub(crate) fn log_in_as(&self, user: &str) -> Client {
        let mut client = Client { stream: self.connect(), cancel_key: Vec::new() };
        client.start_as(3 << 16, user, "postgres");
        let greeting = client.until(b'Z');
        let key = greeting.into_iter().find(|(kind, _)| *kind == b'K');
        client.cancel_key = key.expect("a key to cancel with").1;
        client
    }
}

/// The type and the content of a message.
pub(crate) type Message = (u8, Vec<u8>);

pub(crate) struct Client {
    pub(crate) stream: TcpStream,
    pub(crate) cancel_key: Vec<u8>,
}

impl Client {
    pub(crate) fn start(&mut self, version: u32) {
        self.start_as(version, "postgres", "postgres");
    }

    pub(crate) fn start_as(&mut self, version: u32, user: &str, database: &str) {
        let parameters = format!("user\0{user}\0database\0{database}\0\0");
        let packet = [&version.to_be_bytes()[..], parameters.as_bytes()].concat();
        self.send_packet(&packet);
    }

    pub(crate) fn send_packet(&mut self, packet: &[u8]) {
        let length = u32::try_from(packet.len() + 4).expect("short").to_be_bytes();
        self.stream.write_all(&[&length[..], packet].concat()).expect("it listens");
    }

    /// Sends messages in one write.
    pub(crate) fn send(&mut self, messages: &[(u8, &[u8])]) {
        let mut bytes = Vec::new();
        for (kind, body) in messages {
            bytes.push(*kind);
            bytes.extend(u32::try_from(body.len() + 4).expect("short").to_be_bytes());
            bytes.extend(*body);
        }
        self.stream.write_all(&bytes).expect("it listens");
    }

    pub(crate) fn next(&mut self) -> Message {
        let mut head = [0; 5];
        self.stream.read_exact(&mut head).expect("a message comes");
        let length = u32::from_be_bytes(head[1..].try_into().expect("4 bytes")) as usize;
        let mut body = vec![0; length - 4];
        self.stream.read_exact(&mut body).expect("it is whole");
        (head[0], body)
    }

    /// All messages up to one of this type.
    pub(crate) fn until(&mut self, last: u8) -> Vec<Message> {
        let mut messages = Vec::new();
        loop {
            messages.push(self.next());
            if messages.last().is_some_and(|(kind, _)| *kind == last) {
                return messages;
            }
        }
    }

    /// The answer to a simple query, in a few words: command tags, rows and errors.
    pub(crate) fn query(&mut self, text: &str) -> Vec<String> {
        self.send(&[(b'Q', format!("{text}\0").as_bytes())]);
        self.answer()
    }

    /// The answer to a query that was sent before.
    pub(crate) fn answer(&mut self) -> Vec<String> {
        self.until(b'Z').iter().filter_map(in_words).collect()
    }
}

/// The types of messages, as a text.
pub(crate) fn kinds(messages: &[Message]) -> String {
    messages.iter().map(|(kind, _)| char::from(*kind)).collect()
}

fn in_words((kind, body): &Message) -> Option<String> {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_end_matches('\0').to_owned();
    match kind {
        b'C' => Some(text(body)),
        b'I' => Some("nothing".to_owned()),
        b'E' => {
            let fields = body.split(|byte| *byte == 0);
            let code = fields.into_iter().find_map(|field| field.strip_prefix(b"C"));
            Some(format!("error {}", text(code.expect("errors have a code"))))
        }
        b'D' => {
            let (mut rest, mut values) = (&body[2..], Vec::new());
            while let Some((length, after)) = rest.split_first_chunk::<4>() {
                let length = usize::try_from(i32::from_be_bytes(*length)).unwrap_or(0);
                values.push(text(&after[..length]));
                rest = &after[length..];
            }
            Some(values.join("|"))
        }
        _ => None,
    }
}
