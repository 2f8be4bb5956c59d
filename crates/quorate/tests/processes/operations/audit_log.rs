//! The audit log of a node that serves all protocols.

use std::collections::BTreeSet;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tonic::client::Grpc;
use tonic::transport::Endpoint;
use tonic_prost::ProstCodec;

use crate::plain_clients::{ask_postgres, ask_redis};
use crate::ports::free_ports;
use crate::running::{Running, Scratch, TIMEOUT, talk};
use crate::terminal::Terminal;

const PORTS: [&str; 9] =
    ["etcd", "peer", "admin", "postgres", "redis", "kafka", "s3", "temporal", "web"];

/// The calls in etcd's table of permissions that change no account, permission, member or setting.
const ORDINARY: &str = "KV/Range KV/Put KV/DeleteRange KV/Txn KV/RangeStream Watch/Watch \
    Lease/LeaseGrant Lease/LeaseRevoke Lease/LeaseKeepAlive Lease/LeaseTimeToLive \
    Lease/LeaseLeases Lock/Lock Lock/Unlock Election/Campaign Election/Proclaim Election/Leader \
    Election/Observe Election/Resign Cluster/MemberList Maintenance/Status Maintenance/Hash \
    Maintenance/HashKV Auth/AuthStatus Auth/UserGet Auth/UserList Auth/RoleGet Auth/RoleList \
    Grants/List AccessKeys/ListKeys Archive/ArchiveStatus Archive/ListEvents Budgets/ListBudgets \
    Buckets/ListBuckets Buckets/CheckBucket Topics/Describe Topics/DescribeGroups \
    Shards/DescribeShards";

/// Every password and secret of these tests contains it.
const SECRET: &str = "hidden";

struct Node {
    process: Running,
    first_port: u16,
    scratch: Scratch,
}

impl Node {
    /// With the user root, and authentication off.
    fn start(name: &str) -> Node {
        let first_port = free_ports(PORTS.len() as u16);
        let scratch = Scratch::new(name);
        let mut start = Command::new(env!("CARGO_BIN_EXE_quorate"));
        start.args("start --log-level error --log-format json --bcrypt-cost 4".split(' '));
        for (port, protocol) in (first_port..).zip(PORTS) {
            start.args([format!("--{protocol}"), format!("127.0.0.1:{port}")]);
        }
        start.arg("--audit-log").arg(scratch.0.join("audit"));
        let process = Running::spawn(start.arg("--data-dir").arg(scratch.0.join("n1")));
        let node = Node { process, first_port, scratch };
        node.terminal().eventually("user add root:hidden-root");
        node
    }

    fn at(&self, protocol: &str) -> String {
        let place = PORTS.iter().position(|known| *known == protocol).expect("a port");
        format!("127.0.0.1:{}", self.first_port + place as u16)
    }

    fn terminal(&self) -> Terminal {
        Terminal::at(&self.at("etcd"))
    }

    /// The file may lag behind an answer. It has all events before one that [`Node::has`] has
    /// found, and all once the process has ended.
    fn events(&self) -> Vec<Value> {
        let log = std::fs::read_to_string(self.scratch.0.join("audit")).unwrap_or_default();
        let log = log.rsplit_once('\n').unwrap_or_default().0;
        assert!(!log.contains(SECRET), "{log}");
        let events = log.lines().map(|line| serde_json::from_str::<Value>(line).expect(line));
        let is_whole = |event: &Value| {
            assert!(text(event, "address").starts_with("127.0.0.1:"), "{event}");
            assert!(text(event, "time").ends_with('Z') && event["user"].is_string(), "{event}");
        };
        events.inspect(is_whole).collect()
    }

    /// `expected` has protocol, user, outcome and action.
    #[track_caller]
    fn has(&self, expected: &str) {
        let fields = ["protocol", "user", "outcome", "action"];
        let began = Instant::now();
        loop {
            let events = self.events();
            let lines = events.iter().map(|event| fields.map(|name| text(event, name)).join("|"));
            let lines: Vec<String> = lines.collect();
            if lines.iter().any(|line| line == expected) {
                return;
            }
            assert!(began.elapsed() < TIMEOUT, "no {expected} in {lines:#?}");
            std::thread::sleep(Duration::from_millis(10));
        }
    }

    /// Sends the bytes, and returns all that comes back until the node closes the connection.
    fn exchange(&self, protocol: &str, request: &str) -> String {
        let mut stream = TcpStream::connect(self.at(protocol)).expect("it listens");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a socket");
        stream.write_all(request.as_bytes()).expect("sent");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("an answer");
        answer
    }

    fn http(&self, protocol: &str, request: &str, body: &str) -> String {
        let head = format!("Host: 127.0.0.1\r\nContent-Length: {}", body.len());
        self.exchange(protocol, &format!("{request} HTTP/1.0\r\n{head}\r\n\r\n{body}"))
    }

    /// Makes a gRPC call with an empty request, and waits for the beginning of its answer.
    fn call(&self, path: &'static str, token: &str) {
        talk(async {
            let endpoint = Endpoint::from_shared(format!("http://{}", self.at("etcd")));
            let channel = endpoint.expect("an address").connect().await.expect("it listens");
            let (mut client, mut request) = (Grpc::new(channel), tonic::Request::new(()));
            request.metadata_mut().insert("token", token.parse().expect("a text"));
            request.set_timeout(TIMEOUT);
            client.ready().await.expect("it is connected");
            let (path, codec) = (path.parse().expect("a path"), ProstCodec::<(), ()>::default());
            drop(client.server_streaming(request, path, codec).await);
        });
    }

    fn token(&self, user: &str) -> String {
        let login = json!({ "name": user, "password": format!("hidden-{user}") }).to_string();
        let answer = self.http("etcd", "POST /v3/auth/authenticate", &login);
        let (_, body) = answer.split_once("\r\n\r\n").expect("a head");
        text(&serde_json::from_str(body).expect(body), "token").to_owned()
    }
}

fn text<'a>(event: &'a Value, field: &str) -> &'a str {
    event[field].as_str().unwrap_or_else(|| panic!("no {field} in {event}"))
}

#[test]
#[ignore = "processes"]
fn each_administrative_call_in_the_table_of_permissions_has_an_event() {
    let mut node = Node::start("audit-table");
    node.terminal().done("auth enable");
    let name = |path: &'static str| path.rsplit_once('.').expect("a package").1;
    let is_ordinary = |path| ORDINARY.split_whitespace().any(|known| known == name(path));
    let mut calls: Vec<&str> = etcd::guarded_calls().collect();
    calls.sort_by_key(|path| path.ends_with("/AuthDisable"));
    let is_stream = |path: &str| path.ends_with("/Watch") || path.ends_with("/LeaseKeepAlive");
    calls.retain(|path| !is_stream(path));
    calls.iter().for_each(|path| node.call(path, "none"));

    // An empty Alarm lists alarms.
    node.terminal().as_user("root", "hidden-root").done("disarm");
    let waits = |path: &str| ["/Lock", "/Campaign", "/Observe"].iter().any(|it| path.ends_with(it));
    calls.iter().filter(|path| !waits(path)).for_each(|path| node.call(path, &node.token("root")));
    node.process.signal("-INT");
    node.process.wait();

    let events = node.events();
    let count = |is_counted: &dyn Fn(&Value) -> bool| -> u64 {
        let counted = events.iter().filter(|event| is_counted(event));
        counted.map(|event| event["count"].as_u64().unwrap_or(1)).sum()
    };
    let is_denied = |event: &Value| event["outcome"] == "denied" && event["user"] == "";
    assert_eq!(count(&is_denied), calls.len() as u64);
    let by_root = events.iter().filter(|it| it["kind"] == "admin" && it["user"] == "root");
    let audited = by_root.filter_map(|event| text(event, "action").split(' ').next());
    let administrative = calls.iter().filter(|path| !is_ordinary(path)).map(|path| name(path));
    assert_eq!(BTreeSet::from_iter(audited), BTreeSet::from_iter(administrative));
}

#[test]
#[ignore = "processes"]
fn changes_logins_and_denials_of_all_protocols_have_events() {
    let node = Node::start("audit-protocols");
    changes_have_events(&node);
    let (root, ann) = (node.terminal().as_user("root", "hidden-root"), "hidden-ann");
    root.done(&format!("user add ann:{ann}"));
    root.done("user grant-role ann root");
    let (kafka, temporal) = (node.at("kafka"), node.at("temporal"));
    let ann = node.terminal().as_user("ann", ann);
    ann.done("user add eve:hidden-eve");
    node.has("etcd|root|ok|Auth/UserGrantRole user=ann role=root");
    node.has("etcd|ann|ok|Auth/UserAdd name=eve");

    let eve = node.terminal().as_user("eve", "hidden-eve");
    for line in [
        "put a b".to_owned(),
        "user delete ann".to_owned(),
        format!("topics create mine --kafka {kafka}"),
        format!("queue set q --rate 1 --temporal {temporal}"),
    ] {
        assert!(!eve.run(&line, "").status.success(), "{line}");
    }
    let guess = node.terminal().as_user("eve", "hidden-guess");
    guess.refused(&format!("workflows --temporal {temporal}"), "the API key names no user");
    node.exchange(
        "redis",
        "get a\r\nauth eve hidden\r\nauth eve hidden-eve\r\nset a b\r\nquit\r\n",
    );
    node.http("s3", "GET /web/a?hidden", "");
    node.http("web", "GET /api/report/cluster", "");
    node.http("web", "POST /api/login", r#"{"name": "eve", "password": "hidden-eve"}"#);
    node.http("web", "POST /api/login", r#"{"name": "a\n\"b", "password": "hidden"}"#);
    for expected in [
        "etcd|eve|ok|login",
        "etcd|eve|denied|KV/Put",
        "etcd|eve|denied|Auth/UserDelete name=ann",
        "kafka|eve|ok|login",
        "kafka|eve|denied|CreateTopics",
        "temporal|eve|ok|login",
        "temporal|eve|denied|login",
        "temporal|eve|denied|LimitQueue",
        "redis||denied|GET",
        "redis|eve|denied|login",
        "redis|eve|ok|login",
        "redis|eve|denied|SET",
        "s3||denied|GetObject web/a",
        "web||denied|GET /api/report/cluster",
        "web|eve|ok|login",
        "web|a\n\"b|denied|login",
    ] {
        node.has(expected);
    }
}

/// Turns authentication on at the end.
fn changes_have_events(node: &Node) {
    let (anybody, kafka) = (node.terminal(), node.at("kafka"));
    let give_up = Instant::now() + TIMEOUT;
    while !node.http("s3", "PUT /web", "").contains(" 200 ") {
        assert!(Instant::now() < give_up, "there is no bucket");
        std::thread::sleep(Duration::from_millis(50));
    }
    anybody.eventually(&format!("topics create orders --kafka {kafka}"));
    anybody.done(&format!("topics delete orders --kafka {kafka}"));
    let mut producer = std::net::TcpStream::connect(&kafka).expect("it listens");
    let metadata_v1 = b"\0\0\0\x17\0\x03\0\x01\0\0\0\x01\0\0\0\0\0\x01\0\x07implied";
    std::io::Write::write_all(&mut producer, metadata_v1).expect("it reads");
    std::io::Read::read_exact(&mut producer, &mut [0; 4]).expect("it answers");
    anybody.eventually(&format!("queue set q --rate 1 --temporal {}", node.at("temporal")));
    for command in ["config set maxmemory-policy noeviction", "flushdb", "function flush"] {
        ask_redis(&node.at("redis"), command);
    }
    let library = "#!lua name=hidden\nredis.register_function('f', function() end)";
    let load = format!("*3\r\n$8\r\nfunction\r\n$4\r\nload\r\n${}\r\n{library}\r\n", library.len());
    node.exchange("redis", &(load + "function delete hidden\r\nfunction restore x\r\nquit\r\n"));
    for statement in [
        "create role bob superuser password 'hidden'; create table t (a int)",
        "do $$ begin grant select on t to bob; end $$",
        "begin; create role undone; rollback; alter role bob set app.key = 'hidden'",
        "drop table t",
    ] {
        ask_postgres(&node.at("postgres"), statement);
    }
    ask_postgres(&node.at("postgres"), "select pg_cancel_backend(pg_backend_pid())");
    node.exchange("redis", "client kill type normal skipme no\r\n");
    node.http("admin", "POST /scrub", "");
    anybody.done("auth enable");
    for expected in [
        "s3||ok|CreateBucket web",
        "kafka||ok|CreateTopics orders",
        "kafka||ok|DeleteTopics orders",
        "kafka||ok|Metadata creates implied",
        "temporal||ok|LimitQueue in namespace default",
        "redis||ok|CONFIG SET maxmemory-policy=noeviction",
        "redis||ok|FLUSHDB in Redis database 0",
        "redis||ok|FUNCTION FLUSH",
        "redis||ok|FUNCTION LOAD",
        "redis||ok|FUNCTION DELETE",
        "redis||failed|FUNCTION RESTORE",
        "postgres|postgres|ok|CREATE ROLE bob SUPERUSER NOLOGIN PASSWORD in database postgres",
        "postgres|postgres|ok|GRANT SELECT ON TABLE t TO bob in database postgres",
        "postgres|postgres|ok|ALTER ROLE bob SET app.key in database postgres",
        "postgres|postgres|ok|DROP TABLE public.t in database postgres",
        "admin||ok|POST /scrub",
        "etcd||ok|Auth/AuthEnable",
    ] {
        node.has(expected);
    }
    for action in ["pg_cancel_backend ", "CLIENT KILL id="] {
        assert!(node.events().iter().any(|event| text(event, "action").starts_with(action)));
    }
    assert!(!node.events().iter().any(|event| text(event, "action").contains("undone")));
}

#[test]
fn sighup_has_a_node_open_a_rotated_file_again() {
    let node = Node::start("audit-rotation");
    node.http("admin", "POST /scrub", "");
    node.has("admin||ok|POST /scrub");
    let file = node.scratch.0.join("audit");
    std::fs::rename(&file, node.scratch.0.join("audit.1")).expect("renamed");
    node.process.signal("-HUP");
    let began = Instant::now();
    while !file.exists() {
        assert!(began.elapsed() < TIMEOUT, "the old file stays in use");
        node.http("admin", "POST /scrub", "");
    }
    node.has("admin||ok|POST /scrub");
}

#[test]
fn events_of_sql_name_all_who_get_access() {
    let node = Node::start("audit-access");
    let staff = Vec::from_iter((0..300).map(|number| format!("analyst_{number:03}")));
    let roles: String = staff.iter().map(|name| format!("create role {name};")).collect();
    for statement in [
        &roles,
        "create role admins; create table pay (id int primary key)",
        &format!("grant admins to {}", staff.join(", ")),
        "create role \"x; GRANT admins TO y\"",
        "create function hides() returns bool language sql as 'select false'",
        "create policy own on pay as restrictive to admins using (hides())",
        "create or replace function hides() returns bool language sql as 'select true'",
        "alter function hides() security definer",
        "drop function hides cascade",
        "create view seen with (security_invoker) as table pay",
        "alter view seen reset (security_invoker)",
        "create changefeed feed for table pay into 'exported'",
        "create database books owner admins",
    ] {
        ask_postgres(&node.at("postgres"), statement);
    }
    for action in [
        "CREATE ROLE \"x; GRANT admins TO y\" NOLOGIN",
        "CREATE POLICY own ON public.pay AS RESTRICTIVE TO admins",
        "FUNCTION public.hides SECURITY INVOKER",
        "FUNCTION public.hides SECURITY DEFINER OWNER postgres",
        "DROP POLICY own ON public.pay",
        "VIEW public.seen SECURITY DEFINER OWNER postgres",
        "CHANGEFEED feed FOR TABLE public.pay INTO exported",
        "CREATE DATABASE books OWNER admins",
    ] {
        node.has(&format!("postgres|postgres|ok|{action} in database postgres"));
    }
    let events = node.events();
    let actions = events.iter().map(|event| text(event, "action"));
    let grant: String = actions.filter(|action| !action.starts_with("CREATE ROLE")).collect();
    assert!(staff.iter().all(|name| grant.contains(name)), "{grant}");
}
