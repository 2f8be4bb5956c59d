//! Each kind of storage budget rejects growth with its protocol's error, spares its neighbours, and
//! recovers after a deletion. On a short disk the largest service gives way first.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::time::{Duration, Instant};

use clients::client_access::ClientAccess;
use clients::temporal_connection::{Call, TemporalConnection};
use temporal_api::common::v1::{WorkflowExecution, WorkflowType};
use temporal_api::taskqueue::v1::TaskQueue;
use temporal_api::workflowservice::v1::{
    DeleteWorkflowExecutionRequest, StartWorkflowExecutionRequest,
};

use crate::plain_clients::ask_redis_in;
use crate::ports::free_ports;
use crate::running::{Running, Scratch, TIMEOUT, talk};
use crate::sql_session::SqlSession;
use crate::terminal::Terminal;

const PORTS: [&str; 8] = ["etcd", "peer", "admin", "kafka", "postgres", "redis", "temporal", "s3"];
const NO_SPACE: &str = "database space exceeded";

/// A cluster of one node.
struct Node {
    first_port: u16,
    terminal: Terminal,
    process: Running,
    scratch: Scratch,
}

fn address(first_port: u16, protocol: &str) -> String {
    let place = PORTS.iter().position(|port| *port == protocol).expect("it is served");
    format!("127.0.0.1:{}", usize::from(first_port) + place)
}

fn run(first_port: u16, data_dir: &Path, options: &str) -> Running {
    let ports = PORTS.map(|port| format!("--{port} {}", address(first_port, port))).join(" ");
    let free = data_dir.with_file_name("free").display().to_string();
    let line = format!("start --log-level error --test-free-space-file {free} {ports} {options}");
    let process = Running::start(&line.split_whitespace().collect::<Vec<_>>(), data_dir);
    Terminal::at(&address(first_port, "etcd")).eventually("budget");
    process
}

fn until(mut is_done: impl FnMut() -> bool) {
    let give_up = Instant::now() + TIMEOUT;
    while !is_done() {
        assert!(Instant::now() < give_up, "it never happens");
        std::thread::sleep(Duration::from_millis(50));
    }
}

impl Node {
    fn start(options: &str) -> Node {
        let first_port = free_ports(PORTS.len() as u16);
        let scratch = Scratch::new(&format!("budgets-{first_port}"));
        let process = run(first_port, &scratch.0.join("data"), options);
        Node { first_port, terminal: Terminal::at(&address(first_port, "etcd")), process, scratch }
    }

    fn restart(&mut self, directory: &str, options: &str) {
        self.process.signal("-TERM");
        self.process.wait();
        self.process = run(self.first_port, &self.scratch.0.join(directory), options);
    }

    /// A row of `quorate budget`, which also has the node measure now.
    fn row(&self, name: &str) -> String {
        let table = self.terminal.done("budget list");
        let row = table.lines().find(|line| line.split(' ').next() == Some(name));
        row.expect(&table).split_whitespace().skip(1).collect::<Vec<_>>().join(" ")
    }

    fn until_refused(&self, line: &str, why: &str) {
        until(|| !self.terminal.run(line, "").status.success());
        self.terminal.refused(line, why);
    }

    fn produce(&self, topic: &str, kilobytes: usize) {
        self.terminal.eventually(&format!("topics create {topic} --partitions 1"));
        let lines = format!("{}\n", "x".repeat(1000)).repeat(kilobytes);
        self.terminal.fed(&format!("topics produce {topic}"), &lines);
    }

    /// The code of the error, or `ok`.
    fn sql(&self, database: &str, text: &str) -> String {
        let session = SqlSession::open_in(&address(self.first_port, "postgres"), database);
        let answer = session.and_then(|mut session| session.ask(text)).expect("the node responds");
        answer.err().unwrap_or("ok".to_owned())
    }

    fn redis(&self, database: u8, command: &str) -> String {
        ask_redis_in(database, &address(self.first_port, "redis"), command)
            .expect("the node responds")
    }

    fn http(&self, protocol: &str, line: &str, bytes: usize) -> String {
        let (host, body) = (address(self.first_port, protocol), "x".repeat(bytes));
        let mut stream = TcpStream::connect(&host).expect("the node listens");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a socket");
        let headers = format!("Host: {host}\r\nConnection: close\r\nContent-Length: {bytes}");
        let request = format!("{line} HTTP/1.1\r\n{headers}\r\n\r\n{body}");
        stream.write_all(request.as_bytes()).expect("the node reads");
        let mut response = String::new();
        stream.read_to_string(&mut response).expect("a response");
        response
    }

    fn temporal(&self, call: impl Call) -> Result<(), tonic::Status> {
        let (access, address) = (ClientAccess::default(), address(self.first_port, "temporal"));
        talk(async {
            let connection = TemporalConnection::open(&access, &address, TIMEOUT).await;
            connection.expect("the node listens").call(call, TIMEOUT).await.map(drop)
        })
    }
}

#[test]
#[ignore = "processes"]
fn the_history_of_keys_counts_and_a_backup_keeps_the_budget() {
    let mut node = Node::start("");
    let terminal = node.terminal.clone();
    assert_eq!(terminal.done("budget set keys 30KiB"), "keys may hold 30.0 KiB\n");
    node.until_refused(&format!("put same {}", "x".repeat(10_000)), NO_SPACE);
    assert!(node.row("keys").ends_with("30.0 KiB noeviction 2 0"), "{}", node.row("keys"));
    let metrics = node.http("admin", "GET /metrics", 0);
    assert!(metrics.contains("_limit_bytes{name=\"keys\",policy=\"noeviction\"} 30720\n"));
    terminal.done("compact --all");
    terminal.eventually("put other value");

    let folder = node.scratch.0.display();
    terminal.done(&format!("snapshot save {folder}/backup"));
    terminal.done(&format!("restore {folder}/backup --data-dir {folder}/restored"));
    node.restart("restored", "");
    assert!(node.row("keys").contains("30.0 KiB"));
}

#[test]
#[ignore = "processes"]
fn only_root_sets_budgets_and_mistakes_are_named() {
    let node = Node::start("");
    let terminal = &node.terminal;
    for name in ["kafka", "topic:", "topic:a*", "group:a"] {
        terminal.refused(&format!("budget set {name} 1MB"), "cannot have a budget; use keys");
    }
    terminal.refused("budget set topics 1MB --evict allkeys-lru", "does not support eviction");
    terminal.refused("budget set redis 1MB --evict oldest", "oldest is not an eviction policy");
    terminal.refused("budget remove topics", "no budget is set for topics");
    terminal.done("budget set redis 1MB --evict allkeys-lru");
    for (line, policy) in [("2MB", "allkeys-lru"), ("2MB --evict noeviction", "noeviction")] {
        terminal.done(&format!("budget set redis {line}"));
        assert!(node.row("redis").contains(policy), "{}", node.row("redis"));
    }
    for line in ["user add root:secret", "user add ann:secret", "auth enable"] {
        terminal.done(line);
    }
    for line in ["budget", "budget set topics 1MB", "budget remove topics"] {
        terminal.as_user("ann", "secret").refused(line, "permission denied");
        terminal.as_user("root", "secret").done(line);
    }
}

#[test]
#[ignore = "processes"]
fn a_topic_and_all_topics_have_budgets_and_leave_the_quota_to_keys() {
    let node = Node::start("--quota-backend-bytes 50000");
    let terminal = &node.terminal;
    node.produce("big", 200);
    terminal.done("budget set topic:big 100kB");
    terminal.refused("topics produce big x", "exceeds the storage budget topic:big");
    assert_eq!(node.sql("postgres", "select quorate.send('big', 'k', 'v')"), "53100");
    node.produce("small", 1);
    terminal.done("budget set topics 150kB");
    terminal.refused("topics produce small x", "exceeds the storage budget topics");
    // It ends with a check of the quota.
    terminal.done("defrag");
    terminal.done(&format!("put large {}", "x".repeat(60_000)));
    node.until_refused("put key value", NO_SPACE);
    terminal.done("topics delete big");
    terminal.eventually("topics produce small x");
}

#[test]
#[ignore = "processes"]
fn a_full_sql_database_takes_what_does_not_add_to_it() {
    let node = Node::start("");
    let insert = |ids| format!("insert into t select generate_series({ids}), repeat('x', 1000)");
    assert_eq!(node.sql("postgres", "create database shop"), "ok");
    for database in ["postgres", "shop"] {
        assert_eq!(node.sql(database, "create table t (id int primary key, v text)"), "ok");
    }
    node.terminal.done("budget set database:shop 50kB");
    assert_eq!(node.sql("shop", &insert("1, 6000")), "53100", "one transaction is too large");
    assert_eq!(node.sql("shop", &insert("1, 100")), "ok");
    for deletion in ["delete from t", "truncate t"] {
        until(|| node.sql("shop", "update t set v = v || repeat('x', 70)") == "53100");
        assert_eq!(node.sql("shop", "update t set v = v || 'claimed by worker 7'"), "ok");
        assert_eq!(node.sql("shop", "insert into t values (0, '')"), "53100");
        assert_eq!(node.sql("shop", "update t set v = upper(v)"), "ok");
        assert_eq!(node.sql("shop", deletion), "ok");
        until(|| node.sql("shop", &insert("1, 100")) == "ok");
    }
    assert_eq!(node.sql("postgres", &insert("1, 1100")), "ok");
    node.terminal.done("budget set tables 50kB");
    assert_eq!(node.sql("postgres", &insert("0, 0")), "53100");
    let claim = |rows| format!("update t set v = v || repeat('x', 64) where id <= {rows}");
    assert_eq!([1001, 1000].map(|rows| node.sql("postgres", &claim(rows))), ["53100", "ok"]);
}

#[test]
fn the_budget_of_a_bucket_is_exact() {
    let node = Node::start("");
    let expect = |line, bytes, text| {
        let response = node.http("s3", line, bytes);
        assert!(response.contains(text), "{line}: {response}");
    };
    node.terminal.done("budget set bucket:lake 1000");
    expect("PUT /lake", 0, "200 OK");
    expect("PUT /pond", 0, "200 OK");
    assert_eq!(node.row("bucket:lake"), "0 B 1000 B noeviction 0 0");
    expect("PUT /lake/a", 1000, "200 OK");
    expect("PUT /lake/b", 1, "storage budget bucket:lake (1000 of 1000");
    expect("PUT /pond/b", 1, "200 OK");
    assert_eq!(node.row("bucket:lake"), "1000 B 1000 B noeviction 1 0");
    node.terminal.done("budget set files 500");
    expect("PUT /pond/c", 1, "QuotaExceeded");
    expect("DELETE /lake/a", 0, "204 No Content");
    until(|| node.http("s3", "PUT /lake/b", 1).contains("200 OK"));
}

#[test]
#[ignore = "processes"]
fn a_full_namespace_starts_no_workflow() {
    let node = Node::start("");
    let start = |id: &str| {
        node.temporal(StartWorkflowExecutionRequest {
            namespace: "default".to_owned(),
            workflow_id: id.to_owned(),
            workflow_type: Some(WorkflowType { name: "Order".to_owned() }),
            task_queue: Some(TaskQueue { name: "q".to_owned(), ..TaskQueue::default() }),
            request_id: id.to_owned(),
            ..Default::default()
        })
    };
    until(|| start("first").is_ok());
    node.terminal.done("budget set namespace:default 50");
    let refusal = start("second").expect_err("the first history is longer");
    assert_eq!(refusal.code(), tonic::Code::ResourceExhausted);
    assert!(refusal.message().contains("budget namespace:default"), "{refusal}");
    let first = WorkflowExecution { workflow_id: "first".to_owned(), run_id: String::new() };
    let (namespace, workflow_execution) = ("default".to_owned(), Some(first));
    let delete = DeleteWorkflowExecutionRequest { namespace, workflow_execution };
    node.temporal(delete).expect("deletions continue");
    until(|| start("second").is_ok());
}

fn fill_and_empty_redis(node: &Node, database: u8) {
    until(|| node.redis(database, &format!("set large {}", "x".repeat(5000))) == "OK");
    node.terminal.done(&format!("budget set database:{database} 4000"));
    let set = format!("set more {}", "x".repeat(2000));
    let refusal = node.redis(database, &set);
    assert!(refusal.starts_with("OOM"), "{refusal}");
    assert!(refusal.contains(&format!("database:{database}")), "{refusal}");
    assert_eq!(node.redis(0, &set), "OK");
    assert_eq!(node.redis(database, "del large"), "1");
    until(|| node.redis(database, &set) == "OK");
}

#[test]
#[ignore = "processes"]
fn a_full_redis_database_responds_with_oom_or_evicts() {
    let node = Node::start("");
    until(|| node.redis(0, "config set database-8 \"available w=1\"") == "OK");
    fill_and_empty_redis(&node, 8);
    fill_and_empty_redis(&node, 1);
    node.terminal.refused("budget set database:8 1MB --evict allkeys-lru", "does not support");
    node.terminal.done("budget set database:1 10kB --evict allkeys-lru");
    for key in 0..20 {
        assert_eq!(node.redis(1, &format!("set {key} {}", "x".repeat(1000))), "OK");
    }
    assert!(!node.row("database:1").ends_with(" 0"), "{}", node.row("database:1"));
    node.terminal.done("budget set redis 0");
    let refusal = node.redis(0, "config set maxmemory-policy allkeys-lru");
    assert!(refusal.contains("a budget above 0 bytes"), "{refusal}");
}

#[test]
#[ignore = "processes"]
fn on_a_short_disk_the_largest_service_stops_and_can_still_shrink() {
    let node = Node::start("--reserve-mib 100");
    let leave_free =
        |mib: u64| std::fs::write(node.scratch.0.join("free"), (mib << 20).to_string());
    let sql = |text| node.sql("postgres", text);
    node.produce("small", 1);
    assert_eq!(sql("create table t (id serial primary key, v text)"), "ok");
    assert_eq!(
        sql("insert into t (v) select repeat('x', 20000) from generate_series(1, 99)"),
        "ok"
    );
    assert!(node.row("tables").starts_with("1.9 MiB"));
    leave_free(300).expect("a file");
    until(|| sql("insert into t (v) values ('')") == "53100");
    node.terminal.done("topics produce small x");
    assert_eq!(node.redis(0, "set session ann"), "OK", "its group is new");

    leave_free(150).expect("a file");
    until(|| node.redis(0, &format!("append log {}", "x".repeat(2000))).starts_with("OOM"));
    node.terminal.done("put key value");
    let take_job = "delete from t where id = (select id from t limit 1 for update skip locked)";
    for removal in [take_job, "truncate t restart identity", "drop table t"] {
        assert_eq!(sql(removal), "ok", "{removal}");
    }
}

#[test]
#[ignore = "processes"]
fn an_upgraded_cluster_keeps_its_quota_over_all_services_as_a_budget() {
    const QUOTA: &str = "--quota-backend-bytes 10485760";
    let mut node = Node::start(&format!("{QUOTA} --test-feature-level 5"));
    let terminal = node.terminal.clone();
    node.produce("orders", 1);
    node.restart("data", QUOTA);
    terminal.refused("budget set topics 1MB", "feature level 6");
    terminal.eventually("upgrade finalize");
    assert!(node.row("state").contains("10.0 MiB"), "{}", node.row("state"));
    terminal.done("budget set state 500");
    terminal.refused("topics produce orders x", "storage budget state");
    terminal.refused("put key value", NO_SPACE);
    terminal.done("budget remove state");
    terminal.done("put key value");
}

#[test]
#[ignore = "processes"]
fn before_finalization_the_quota_covers_redis() {
    const QUOTA: &str = "--quota-backend-bytes 100000";
    let mut node = Node::start(&format!("{QUOTA} --test-feature-level 5"));
    // The quota counts compressed files, and `defrag` writes them.
    for key in 1..=10_u64 {
        let page: String = (0..2_000_u64).map(|at| (key * at).pow(4).to_string()).collect();
        let answer = node.redis(0, &format!("set {key} {page}"));
        // Four pages exceed the quota, and the node may measure at any time.
        assert!(answer == "OK" || key > 4 && answer.starts_with("OOM"), "{key}: {answer}");
    }
    node.terminal.done("defrag");
    until(|| node.redis(0, "append log line").starts_with("OOM"));
    node.restart("data", QUOTA);
    node.terminal.eventually("upgrade finalize");
    node.terminal.done("budget remove state");
    until(|| node.redis(0, "set late value") == "OK");
}
