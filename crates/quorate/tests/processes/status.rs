//! What `quorate status` says about real nodes with a slow disk, a cut link, or a stopped member.

mod clock_skew;
mod non_voting_copies;
mod panics;

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::plain_clients::ask_redis_in;
use crate::ports::free_ports;
use crate::running::{Running, Scratch, TIMEOUT};
use crate::sql_session::SqlSession;
use crate::terminal::Terminal;

const ETCD: u16 = 0;
const PEER: u16 = 1;
const ADMIN: u16 = 2;
pub(crate) const REDIS: u16 = 3;
pub(crate) const POSTGRES: u16 = 4;
const KAFKA: u16 = 5;
pub(crate) const REDIS_CLUSTER: u16 = 6;

const LISTENERS: [(&str, u16); 7] = [
    ("--etcd", ETCD),
    ("--peer", PEER),
    ("--admin", ADMIN),
    ("--redis", REDIS),
    ("--postgres", POSTGRES),
    ("--kafka", KAFKA),
    ("--redis-cluster", REDIS_CLUSTER),
];

/// Nodes `n0` and so on, with a group of Redis' keys and an available database.
pub(crate) struct Cluster {
    pub(crate) nodes: Vec<Running>,
    size: usize,
    first_port: u16,
    listeners: &'static [(&'static str, u16)],
    options: Vec<String>,
    pub(crate) scratch: Scratch,
}

impl Cluster {
    fn start(name: &str, size: usize) -> Cluster {
        Cluster::start_with(name, size, &LISTENERS[..=REDIS as usize], &[])
    }

    /// Three nodes that serve tables, topics and slots too.
    pub(crate) fn start_serving(name: &str) -> Cluster {
        Cluster::start_serving_with(name, &[])
    }

    pub(crate) fn start_serving_with(name: &str, options: &[&str]) -> Cluster {
        Cluster::start_with(name, 3, &LISTENERS, options)
    }

    fn start_with(
        name: &str,
        size: usize,
        listeners: &'static [(&'static str, u16)],
        options: &[&str],
    ) -> Cluster {
        let options = options.iter().map(ToString::to_string).collect();
        let first_port = free_ports(10 * size as u16 + 10);
        let (nodes, scratch) = (Vec::new(), Scratch::new(name));
        let mut cluster = Cluster { nodes, size, first_port, listeners, options, scratch };
        cluster.nodes = (0..size).map(|node| cluster.run(node)).collect();
        cluster.set(0, 0, "config set database-8 \"available w=1\"");
        cluster.until_healthy();
        cluster
    }

    /// The value of `--initial-cluster`.
    pub(crate) fn members(&self) -> String {
        let members = (0..self.size).map(|node| format!("n{node}={}", self.port(node, PEER)));
        members.collect::<Vec<_>>().join(",")
    }

    /// Starts a node.
    pub(crate) fn run(&self, node: usize) -> Running {
        let (name, members) = (format!("n{node}"), self.members());
        let mut words =
            vec!["start", "--enable-faults", "--name", &name, "--initial-cluster", &members];
        let ports: Vec<_> = self.listeners.iter().map(|(_, port)| self.port(node, *port)).collect();
        words.extend(self.listeners.iter().zip(&ports).flat_map(|((flag, _), port)| [*flag, port]));
        words.extend(self.options.iter().map(String::as_str));
        Running::start(&words, &self.scratch.0.join(&name))
    }

    pub(crate) fn stop(&mut self, node: usize) {
        self.nodes[node].signal("-KILL");
        self.nodes[node].wait();
    }

    pub(crate) fn restart(&mut self, node: usize) {
        self.stop(node);
        self.nodes[node] = self.run(node);
    }

    pub(crate) fn terminal(&self, node: usize) -> Terminal {
        Terminal::at(&self.port(node, ETCD))
    }

    pub(crate) fn json(&self, node: usize, request: &str) -> Value {
        let answer = self.http(node, request, "");
        let (_, body) = answer.split_once("\r\n\r\n").expect("a head");
        serde_json::from_str(body).unwrap_or_else(|_| panic!("{answer}"))
    }

    pub(crate) fn metric(&self, node: usize, series: &str) -> f64 {
        let text = self.http(node, "GET /metrics", "");
        let value = text.lines().find_map(|line| line.strip_prefix(series)?.trim().parse().ok());
        value.unwrap_or_else(|| panic!("{series} is not served"))
    }

    pub(crate) fn port(&self, node: usize, listener: u16) -> String {
        format!("127.0.0.1:{}", self.first_port + 10 * node as u16 + listener)
    }

    /// Repeats a command until it succeeds.
    pub(crate) fn set(&self, node: usize, database: u8, command: &str) {
        let give_up = Instant::now() + TIMEOUT;
        while ask_redis_in(database, &self.port(node, REDIS), command).ok().as_deref() != Some("OK")
        {
            assert!(Instant::now() < give_up, "n{node} does not take {command}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    pub(crate) fn http(&self, node: usize, request: &str, body: &str) -> String {
        let mut stream = TcpStream::connect(self.port(node, ADMIN)).expect("it listens");
        let head = "Host: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length";
        let request = format!("{request} HTTP/1.0\r\n{head}: {}\r\n\r\n{body}", body.len());
        stream.write_all(request.as_bytes()).expect("sent");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("an answer");
        answer
    }

    pub(crate) fn inject(&self, node: usize, mut faults: Value) {
        faults["lapse_after_ms"] = json!(300_000);
        let answer = self.http(node, "POST /faults", &faults.to_string());
        assert!(answer.contains(" 200 "), "{answer}");
    }

    /// The exit code and the output.
    pub(crate) fn status(&self, options: &[&str]) -> (Option<i32>, String) {
        let endpoints: Vec<_> = (0..self.nodes.len()).map(|node| self.port(node, ETCD)).collect();
        let mut status = Command::new(env!("CARGO_BIN_EXE_quorate"));
        status.args(["status", "--endpoints", &endpoints.join(",")]).args(options);
        let output = status.output().expect("it runs");
        (output.status.code(), String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// The first status, as JSON, of which this is true.
    #[track_caller]
    pub(crate) fn until(&self, is_expected: impl Fn(&Value) -> bool) -> Value {
        let give_up = Instant::now() + TIMEOUT;
        loop {
            let status = serde_json::from_str(&self.status(&["--json"]).1).unwrap_or_default();
            if is_expected(&status) {
                return status;
            }
            assert!(Instant::now() < give_up, "{status:#}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }

    pub(crate) fn until_healthy(&self) -> Value {
        self.until(|status| {
            status["verdict"].as_str().is_some_and(|verdict| verdict.starts_with("healthy"))
                && restarts(status).chars().all(|verdict| verdict == 'y')
        })
    }
}

pub(crate) fn list(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// `y`, `n` or `u` for each member.
fn restarts(status: &Value) -> String {
    let verdicts = list(&status["restarts"]).filter_map(|one| one["may_restart"].as_str());
    verdicts.map(|verdict| &verdict[..1]).collect()
}

pub(crate) fn causes(status: &Value) -> Vec<&str> {
    list(&status["findings"]).filter_map(|finding| finding["cause"].as_str()).collect()
}

fn copies<'a>(status: &'a Value, service: &str) -> Vec<&'a Value> {
    let groups = list(&status["groups"]).filter(|group| group["service"] == service);
    groups.flat_map(|group| list(&group["members"])).collect()
}

/// Waits until one node passes the check, and that is not the old one.
fn leader_by_check(cluster: &Cluster, service: &str, old: Option<usize>) -> usize {
    let (request, give_up) = (format!("GET /readyz/leader/{service}"), Instant::now() + TIMEOUT);
    loop {
        let passes = |node: &usize| cluster.http(*node, &request, "").contains(" 200 ");
        match (0..3).filter(passes).collect::<Vec<_>>()[..] {
            [only] if Some(only) != old => return only,
            ref all => assert!(Instant::now() < give_up, "{all:?} pass {request}"),
        }
        std::thread::sleep(Duration::from_millis(50));
    }
}

#[test]
#[ignore = "processes"]
fn a_health_check_follows_the_leader_of_tables() {
    let cluster = Cluster::start_serving("status-leader");
    let unused = cluster.http(0, "GET /readyz/leader/tables", "");
    assert!(unused.contains(" 503 ") && unused.contains("no client has used"), "{unused}");
    assert!(cluster.http(0, "GET /readyz/leader/table", "").contains(" 404 "));
    SqlSession::open(&cluster.port(0, POSTGRES)).expect("it listens");
    cluster.until_healthy();
    leader_by_check(&cluster, "keys", None);
    let old = leader_by_check(&cluster, "tables", None);
    drain(&cluster, &format!("n{old}"));
    let new = leader_by_check(&cluster, "tables", Some(old));
    let leads =
        |group: &Value| group["service"] == "tables" && group["leader"] == format!("n{new}");
    cluster.until(|status| list(&status["groups"]).any(leads));
}

/// Has a member hand over what it leads.
fn drain(cluster: &Cluster, name: &str) {
    let mut drain = Command::new(env!("CARGO_BIN_EXE_quorate"));
    let drained = drain.args(["drain", name, "--endpoints", &cluster.port(0, ETCD)]).output();
    assert!(drained.as_ref().is_ok_and(|output| output.status.success()), "{drained:?}");
}

#[test]
#[ignore = "processes"]
fn a_slow_or_full_disk_is_named_and_only_its_member_may_be_restarted() {
    let cluster = Cluster::start("status-disk", 3);
    drain(&cluster, "n2");
    cluster.inject(2, json!({ "disk_delay_ms": 15_000 }));
    cluster.set(0, 0, "set key value");
    let status = cluster.until(|status| causes(status).iter().any(|one| one.contains("redis")));
    assert!(causes(&status).iter().any(|one| one.starts_with("n2 is behind in")), "{status:#}");
    assert!(copies(&status, "redis")[2]["lag"].as_u64() > Some(0), "{status:#}");
    assert!(restarts(&status).starts_with("nn"), "{status:#}");
    let caught_up = cluster.http(2, "GET /readyz/caught_up", "");
    assert!(caught_up.contains(" 503 ") && caught_up.contains("redis"), "{caught_up}");

    cluster.inject(2, json!({ "free_bytes": 900 << 20 }));
    let short =
        "n2 is short of space, so its groups refuse writes to topics, S3 objects and Redis keys";
    cluster.until(|status| causes(status) == [short]);
    assert_eq!(cluster.status(&[]).0, Some(0), "all members answer");
    cluster.inject(2, json!({}));
    cluster.until_healthy();
}

#[test]
#[ignore = "processes"]
fn links_that_are_down_are_named_also_between_followers() {
    let cluster = Cluster::start("status-links", 3);
    drain(&cluster, "n1");
    drain(&cluster, "n2");
    let status = cluster.until_healthy();
    let ids: Vec<&Value> = list(&status["members"]).map(|member| &member["id"]).collect();
    let is = |status: &Value, cause| causes(status) == [cause] && restarts(status) == "nyy";
    cluster.inject(1, json!({ "drop_to": [ids[2]] }));
    cluster.until(|status| is(status, "the link from n1 to n2 is down"));
    cluster.inject(1, json!({ "drop_to": [ids[2]], "drop_from": [ids[2]] }));
    cluster.until(|status| is(status, "the link between n1 and n2 is down"));

    cluster.inject(2, json!({ "drop_to": ids[..2], "drop_from": ids[..2] }));
    (0..3).for_each(|key| cluster.set(2, 8, &format!("set key{key} value")));
    cluster.until(|status| {
        let lags = copies(status, "available").into_iter().map(|copy| copy["lag"].as_u64());
        let lags: Vec<_> = lags.collect();
        matches!(lags[..], [Some(3..), Some(3..), Some(0)]) && restarts(status) == "nny"
    });
    (1..3).for_each(|node| cluster.inject(node, json!({})));
    cluster.until_healthy();
}

#[test]
#[ignore = "processes"]
fn a_stopped_member_forbids_the_restart_of_those_that_share_a_group_with_it() {
    let cluster = Cluster::start("status-stopped", 5);
    let voters = |status: &Value| -> Vec<usize> {
        let voters = copies(status, "redis").into_iter().filter(|copy| copy["voter"] == true);
        voters.filter_map(|copy| copy["name"].as_str()?[1..].parse().ok()).collect()
    };
    let placed = voters(&cluster.until(|status| voters(status).len() == 3));
    cluster.nodes[placed[0]].signal("-STOP");
    let expected = (0..5).map(|node| if placed[1..].contains(&node) { 'n' } else { 'y' });
    let expected: String = expected.collect();
    cluster.until(|status| restarts(status) == expected);
    let (code, text) = cluster.status(&[]);
    assert_eq!(code, Some(1), "{text}");
    assert!(text.trim_end().ends_with(&format!("; start n{}", placed[0])), "{text}");

    cluster.nodes[placed[1]].signal("-STOP");
    cluster.nodes[placed[2]].signal("-STOP");
    let (code, text) = cluster.status(&[]);
    assert!(code == Some(1) && text.contains("\nno majority: writes wait"), "{text}");
    assert!(text.contains("\nGROUP") && !text.contains("? yes"), "{text}");
}
