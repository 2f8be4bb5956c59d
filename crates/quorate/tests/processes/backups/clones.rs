//! Destructive events, and the frozen clones of `quorate dev --from`.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clients::client_access::ClientAccess;
use clients::redis_connection::RedisConnection;
use clients::s3_connection::{AccessKey, S3Connection, S3Request};
use local_cluster::local_member;

use crate::plain_clients::{ask_postgres, ask_redis, ask_redis_in};
use crate::ports::free_offset;
use crate::running::{Announced, Running, Scratch, TIMEOUT, client, send, talk};
use crate::sql_session::SqlSession;
use crate::terminal::Terminal;

/// `quorate dev` with one node.
struct Dev {
    process: Running,
    node: Announced,
    terminal: Terminal,
    data_dir: PathBuf,
}

fn source_options() -> String {
    format!("--nodes 1 --offset {} --archive archive", free_offset(1))
}

impl Dev {
    /// The variables name an archive in `root`, which a clone must not write to.
    fn start(root: &Path, name: &str, options: &str) -> Dev {
        let line = format!("dev --json --data-dir {name} {options}");
        let mut command = Terminal::at("").command(line.trim_end());
        command.env("QUORATE_ARCHIVE", root.join("unused")).env("QUORATE_ARCHIVE_KEY", "none");
        let mut process = Running::spawn(command.current_dir(root));
        let node = process.members().remove(0);
        Dev { process, terminal: Terminal::at(&node.etcd), node, data_dir: root.join(name) }
    }

    fn address(&self, protocol: &str) -> String {
        let member = local_member::recorded(&self.data_dir.join("n1")).expect("readable");
        let addresses = member.expect("recorded").addresses;
        let found = addresses.by_name().find(|(name, _)| *name == protocol);
        found.expect("it is served").1.to_owned()
    }

    /// Sends a command to a plain database, an active-active one, and Redis Cluster.
    fn ask_each_redis(&self, command: &str) -> [String; 3] {
        [(0, "redis"), (8, "redis"), (0, "redis-cluster")].map(|(database, protocol)| {
            ask_redis_in(database, &self.address(protocol), command).expect("it answers")
        })
    }

    fn declare_active_active(&self) {
        assert_eq!(ask_redis(&self.node.redis, "config set database-8 \"available w=1\""), "OK");
        until("Redis serves", || self.ask_each_redis("set ready 1") == ["OK"; 3]);
    }

    fn has_key(&self, key: &[u8]) -> bool {
        talk(async { client(&self.node.etcd).await.get(key).await }).expect("a read").1.is_some()
    }

    fn ask_s3(&self, request: &S3Request) -> u16 {
        talk(async {
            let opened = S3Connection::open(&ClientAccess::default(), &self.address("s3")).await;
            opened.expect("it listens").send(request, &AccessKey::any()).await.expect("sent").status
        })
    }

    fn kill(mut self) {
        send("-KILL", &self.node.process_id);
        self.process.wait();
    }
}

fn until(what: &str, holds: impl Fn() -> bool) {
    let give_up = Instant::now() + TIMEOUT;
    while !holds() {
        assert!(Instant::now() < give_up, "not in time: {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
#[ignore = "processes"]
fn a_clone_expires_nothing_until_it_is_thawed() {
    let scratch = Scratch::new("clone-frozen");
    let root = &scratch.0;
    let source = Dev::start(root, "source", &source_options());
    source.declare_active_active();
    source.terminal.eventually("archive mark first");
    assert_eq!(source.ask_each_redis("set token alive ex 5"), ["OK"; 3]);
    talk(async {
        let client = client(&source.node.etcd).await;
        let (lease, _) = client.grant_lease(4).await.expect("a lease");
        client.put_leased(b"leased", b"", lease).await.expect("a write");
    });
    source.terminal.done("archive mark alive");
    let clone = Dev::start(root, "clone", "--from archive --at mark:alive");
    until("the keys are served", || clone.ask_each_redis("get token") == ["alive"; 3]);
    let left = clone.ask_each_redis("pttl token");
    assert_eq!(clone.ask_each_redis("set new alive px 1"), ["OK"; 3]);
    let has_expired =
        |dev: &Dev| dev.ask_each_redis("get token") == [""; 3] && !dev.has_key(b"leased");
    until("expiry in the source", || has_expired(&source));
    assert_eq!(clone.ask_each_redis("pttl token"), left);

    let late = Dev::start(root, "late", "--from archive --at mark:alive");
    until("an old cut has its keys", || late.ask_each_redis("pttl token") == left);
    clone.kill();
    let clone = Dev::start(root, "clone", "");
    until("a restart keeps them", || clone.ask_each_redis("get new") == ["alive"; 3]);
    assert!(clone.terminal.eventually("status").contains("frozen: "));
    assert!(clone.terminal.done("thaw").starts_with("thawed"));
    until("expiry after the thaw", || has_expired(&clone));
    assert!(late.has_key(b"leased"), "it has run for longer than the thawed one");
    clone.kill();
    let clone = Dev::start(root, "clone", "");
    assert_eq!(clone.terminal.done("thaw"), "this cluster is not frozen\n");
    assert!(!root.join("unused").exists());

    // Here, since the clones of another test would take the ports of one that is down.
    ask_postgres(&clone.node.postgres, "create table orders as select 7 as id");
    clone.terminal.fed("user add root", "secret");
    clone.terminal.fed("user add ann", "secret");
    clone.terminal.done("auth enable");
    let save = format!("snapshot save {}", root.join("backup").display());
    clone.terminal.as_user("root", "secret").done(&save);
    let former = clone.node.etcd.clone();
    clone.kill();
    let tables = Dev::start(root, "tables", "--from backup --only tables");
    assert_ne!(tables.node.etcd, former);
    tables.terminal.as_user("ann", "secret").refused("thaw", "permission");
    tables.terminal.as_user("root", "secret").done("auth disable");
    assert!(tables.terminal.eventually("status").contains("frozen: "));
    assert_eq!(ask_postgres(&tables.node.postgres, "table orders"), ["7"]);
    assert_eq!(ask_redis(&tables.node.redis, "get ready"), "");

    for (options, why) in [
        ("--from backup --data-dir clone", "leave --from out"),
        ("--from backup --data-dir source", "is not empty"),
        ("--from backup --only chairs --data-dir new/clone", "is not a service"),
        ("--from missing --data-dir new/clone", "missing"),
        ("--at latest --data-dir new", "need --from"),
    ] {
        let output = source.terminal.command(&format!("dev {options}")).current_dir(root).output();
        let said = String::from_utf8(output.expect("it runs").stderr).expect("text");
        assert!(said.contains(why) && !root.join("new").exists(), "{options}: {said}");
    }
}

/// Nothing with the name `kept` is destroyed.
const STATEMENTS: [&str; 15] = [
    "create table kept as select 1 as n; create schema old; create table old.t (id serial)",
    "create table orders as select n, n as note from generate_series(1, 3) n",
    "begin; drop table kept; rollback",
    "begin; savepoint s; truncate kept; rollback to s; update orders set n = 0; commit",
    "do $$ begin drop table kept; raise 'x'; exception when others then delete from orders; end $$",
    "drop table if exists kept_missing; update kept set n = 2; delete from kept where n = 2",
    "create temporary table kept_here as select 1",
    "drop table kept_here; insert into orders values (1)",
    "alter table kept alter n type text",
    "truncate orders",
    "alter table orders drop note",
    "do $$ begin execute 'drop table orders'; end $$",
    "drop schema old cascade",
    "create database shop",
    "drop database shop",
];

const EVENTS: [&str; 16] = [
    "UPDATE public.orders without WHERE in database postgres",
    "DELETE FROM public.orders without WHERE",
    "TRUNCATE public.orders",
    "ALTER TABLE public.orders DROP COLUMN note",
    "DROP TABLE public.orders in database postgres",
    "DROP SCHEMA old",
    "DROP TABLE old.t",
    "DROP DATABASE shop",
    "FLUSHDB in Redis database 0",
    "FLUSHDB in Redis database 8",
    "FLUSHDB in Redis Cluster",
    "SWAPDB 1 2",
    "DeleteTopics news",
    "DeleteObjects in bucket web",
    "DeleteBucket web",
    "DeleteRange of 2 etcd keys from 'a/' to 'a0'",
];

#[test]
#[ignore = "processes"]
fn destructive_operations_are_recorded_once_they_take_effect() {
    let scratch = Scratch::new("clone-events");
    let dev = Dev::start(&scratch.0, "source", &source_options());
    let mut session = SqlSession::open(&dev.node.postgres).expect("a login");
    for statement in STATEMENTS {
        session.ask(statement).expect("it answers").expect(statement);
    }
    dev.declare_active_active();
    assert_ne!(ask_redis(&dev.node.redis, "flushdb wrongly"), "OK");
    assert_eq!(dev.ask_each_redis("flushdb"), ["OK"; 3]);
    talk(async {
        let mut redis = RedisConnection::open(&dev.node.redis).await.expect("it listens");
        for command in [&["multi"][..], &["swapdb", "1", "2"], &["exec"]] {
            redis.ask(command).await.expect("it answers");
        }
    });
    dev.terminal.eventually("topics create news");
    dev.terminal.done("topics delete news");

    assert_eq!(dev.ask_s3(&S3Request::new("PUT", "/web")), 200);
    let status = talk(async { client(&dev.node.etcd).await.status().await }).expect("a status");
    let own = format!("/web/{:016x}/about", status.header.expect("a header").cluster_id);
    assert_eq!(dev.ask_s3(&S3Request::new("PUT", own)), 400, "it would archive into itself");
    let both = "<Delete><Object><Key>a</Key></Object><Object><Key>b</Key></Object></Delete>";
    assert_eq!(dev.ask_s3(&S3Request::new("POST", "/web").parameter("delete", "").body(both)), 200);
    assert_eq!(dev.ask_s3(&S3Request::new("DELETE", "/web")), 204);

    dev.terminal.fed("user add root", "secret");
    dev.terminal.done("auth enable");
    let root = dev.terminal.as_user("root", "secret");
    for line in ["put a/1 v", "put a/2 v", "del --prefix kept", "del --prefix a/"] {
        root.done(line);
    }
    until("the upload", || root.eventually("archive events").contains("DeleteRange"));
    let events = root.done("archive events");
    for event in EVENTS {
        assert_eq!(events.matches(event).count(), 1, "{event}: {events}");
    }
    assert!(!events.contains("kept") && !events.contains("SEQUENCE"), "{events}");
    assert!(events.lines().any(|line| line.contains("DeleteRange") && line.contains("root")));
}
