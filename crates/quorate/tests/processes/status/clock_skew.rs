//! Real nodes of which one has a wrong wall clock.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use serde_json::json;

use super::{ADMIN, Cluster, ETCD, PEER, REDIS, causes, drain};
use crate::plain_clients::{ask_redis, ask_redis_in};
use crate::running::TIMEOUT;

const HOUR_MS: i64 = 3_600_000;
const S3: u16 = 4;
const OFFSET: &str = "quorate_clock_offset_seconds";

#[track_caller]
fn until(mut holds: impl FnMut() -> bool) {
    let give_up = Instant::now() + TIMEOUT;
    while !holds() {
        assert!(Instant::now() < give_up, "it did not come true");
        std::thread::sleep(Duration::from_millis(50));
    }
}

impl Cluster {
    /// Returns once the cluster's time has followed.
    pub(crate) fn shift_all_clocks(&self, offset_ms: i64) {
        (0..3).for_each(|node| self.inject(node, json!({ "wall_offset_ms": offset_ms })));
        until(|| (0..3).all(|node| self.metric(node, OFFSET).abs() < 1.0));
    }

    fn until_clocks_are_compared(&self) {
        until(|| (0..3).all(|node| self.json(node, "GET /report")["clock"].is_object()));
    }

    fn available(&self, node: usize, command: &str) -> String {
        ask_redis_in(8, &self.port(node, REDIS), command).expect("it answers alone")
    }

    fn s3(&self, request: &str, body: &str) -> bool {
        let mut stream = TcpStream::connect(self.port(0, S3)).expect("it listens");
        let head = format!("Host: 127.0.0.1\r\nContent-Length: {}", body.len());
        write!(stream, "{request} HTTP/1.0\r\n{head}\r\n\r\n{body}").expect("sent");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("an answer");
        answer.starts_with("HTTP/1.0 200")
    }
}

#[test]
#[ignore = "processes"]
fn the_later_write_wins_in_a_partition_whatever_one_clock_shows() {
    let cluster = Cluster::start("status-clock", 3);
    cluster.until_clocks_are_compared();
    let others = [0, 1].map(|node| cluster.json(node, "GET /status")["member_id"].clone());
    for (offset_ms, side) in [(HOUR_MS, "ahead of"), (-HOUR_MS, "behind")] {
        // The clock jumps while its node cannot ask any other.
        let cut = json!({ "wall_offset_ms": offset_ms, "drop_to": others, "drop_from": others });
        cluster.inject(2, cut);
        let keys = [2, 0].map(|first| (format!("{first}{offset_ms}"), first, 2 - first));
        for (key, first, second) in &keys {
            assert_eq!(cluster.available(*first, &format!("set k{key} earlier")), "OK");
            // The correction is exact to a round trip.
            std::thread::sleep(Duration::from_millis(300));
            assert_eq!(cluster.available(*second, &format!("set k{key} later")), "OK");
            assert_eq!(cluster.available(*first, &format!("get k{key}")), "earlier");
        }
        cluster.inject(2, json!({ "wall_offset_ms": offset_ms }));
        for (key, ..) in &keys {
            until(|| (0..3).all(|node| cluster.available(node, &format!("get k{key}")) == "later"));
        }
        let is_named = |cause: &&str| cause.starts_with("the clock of n2") && cause.contains(side);
        cluster.until(|status| causes(status).iter().any(is_named));
        let offsets = [0, 2].map(|node| (cluster.metric(node, OFFSET) / 60.0).round() as i64);
        assert_eq!(offsets, [0, offset_ms / 60_000]);
    }
    cluster.inject(2, json!({}));
    cluster.until_healthy();
}

#[test]
#[ignore = "processes"]
fn a_leader_whose_clock_is_ahead_expires_nothing_early() {
    const LISTENERS: [(&str, u16); 5] =
        [("--etcd", ETCD), ("--peer", PEER), ("--admin", ADMIN), ("--redis", REDIS), ("--s3", S3)];
    let cluster = Cluster::start_with("status-expiry", 3, &LISTENERS, &[]);
    until(|| cluster.s3("PUT /web", ""));
    ["PUT /web/b-due", "PUT /web/a-young"].iter().for_each(|put| until(|| cluster.s3(put, "x")));
    ["n0", "n1"].iter().for_each(|name| drain(&cluster, name));
    cluster.until_clocks_are_compared();
    let seconds = std::time::UNIX_EPOCH.elapsed().expect("after 1970").as_secs();
    cluster.inject(2, json!({ "wall_offset_ms": 30 * 24 * HOUR_MS }));

    cluster.set(2, 0, &format!("set session kept exat {}", seconds + 600));
    assert_eq!(ask_redis(&cluster.port(2, REDIS), "get session"), "kept");
    let rule = |prefix, when| {
        let head = format!("<Status>Enabled</Status><Filter><Prefix>{prefix}</Prefix></Filter>");
        format!("<Rule>{head}<Expiration>{when}</Expiration></Rule>")
    };
    // A scan takes the prefixes in their order, so it has passed `a` when `b` is gone.
    let rules = rule("a", "<Days>1</Days>") + &rule("b", "<Date>2020-01-01T00:00:00Z</Date>");
    let rules = format!("<LifecycleConfiguration>{rules}</LifecycleConfiguration>");
    until(|| cluster.s3("PUT /web?lifecycle", &rules));
    until(|| !cluster.s3("GET /web/b-due", ""));
    assert!(cluster.s3("GET /web/a-young", ""));
}
