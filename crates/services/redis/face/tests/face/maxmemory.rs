//! `maxmemory`, as clients of both ports see it.

use crate::client::{Client, Server, typed};

fn figure(client: &mut Client, name: &str) -> u64 {
    let info = client.say("info");
    let value = info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    value.expect("INFO has it").parse().expect("it is a number")
}

#[test]
fn a_full_port_rejects_growth_until_it_has_a_policy() {
    for server in [Server::start(), Server::start_with_slots()] {
        let (client, page) = (&mut server.connect(), "v".repeat(1000));
        for wrong in
            ["maxmemory -1", "maxmemory 1tb", "maxmemory 99999999999gb", "maxmemory-policy lru"]
        {
            let said = client.say(&format!("config set {wrong}"));
            assert!(said.starts_with("-ERR CONFIG SET failed"), "{wrong}: {said}");
        }
        assert_eq!(client.say("config set maxmemory 10KB"), "+OK");
        assert_eq!(client.say("config get maxmemory"), "*[maxmemory 10240]");
        let set = |client: &mut Client, key: u32| client.say(&format!("set {key} {page}"));
        (0..9).for_each(|key| assert_eq!(set(client, key), "+OK"));
        let full = "-OOM command not allowed when used memory > 'maxmemory'.";
        assert_eq!(set(client, 9), full);
        let lines = ["multi", "set {9}small 1", &format!("set 9 {page}"), "exec", "get {9}small"];
        assert_eq!(lines.map(|line| client.say(line))[3..], [full, "$-1"]);
        assert_eq!([client.say("del 0"), set(client, 9)], [":1", "+OK"]);
        assert_eq!(client.say("config set maxmemory-policy allkeys-lru"), "+OK");
        (10..30).for_each(|key| assert_eq!(set(client, key), "+OK"));
        let figures = ["used_memory", "maxmemory", "evicted_keys"].map(|name| figure(client, name));
        assert!((9 * 1065..=9 * 1066).contains(&figures[0]), "{figures:?}");
        assert_eq!(figures[1..], [10_240, 20]);
    }
}

#[test]
fn an_idle_cache_logs_nothing() {
    let server = Server::start();
    let mut client = server.connect();
    for line in ["set a 1", "config set maxmemory 1mb maxmemory-policy allkeys-lru"] {
        assert_eq!(client.say(line), "+OK");
    }
    let before = server.applied();
    // The maintenance looks each second.
    std::thread::sleep(std::time::Duration::from_millis(2500));
    assert_eq!(server.applied(), before);
}

#[test]
fn subscribers_watchers_and_trackers_notice_an_eviction() {
    let server = Server::start();
    let [mut client, mut subscriber, mut tracker] = [(); 3].map(|()| server.connect());
    for line in ["config set notify-keyspace-events Ee", "set a 1", "watch a"] {
        assert_eq!(client.say(line), "+OK");
    }
    subscriber.say("subscribe __keyevent@0__:evicted");
    drop(["hello 3", "client tracking on", "get a"].map(|line| tracker.say(line)));
    assert_eq!(client.say("config set maxmemory 1 maxmemory-policy allkeys-random"), "+OK");
    assert_eq!(subscriber.answer(), "*[message __keyevent@0__:evicted a]");
    assert_eq!(tracker.answer(), ">[invalidate *[a]]");
    assert_eq!(["multi", "del a", "exec"].map(|line| client.say(line))[2], "*-1");
}

#[test]
fn a_pipelined_write_follows_the_policy_before_it() {
    let server = Server::start();
    let (mut client, page) = (server.connect(), "v".repeat(1000));
    assert_eq!(client.say("config set maxmemory 2kb maxmemory-policy allkeys-lru"), "+OK");
    assert_eq!(client.say(&format!("set a {page}")), "+OK");
    let lines = ["config set maxmemory-policy noeviction", &format!("set b {page}")];
    client.write(&lines.map(typed).concat());
    assert_eq!(client.answer(), "+OK");
    assert!(client.answer().starts_with("-OOM"));
    assert_eq!(client.say("exists a"), ":1");
}

#[test]
fn a_full_port_takes_a_push_with_a_large_trim() {
    let server = Server::start();
    let mut client = server.connect();
    for _ in 0..30 {
        client.say(&format!("rpush jobs{}", " x".repeat(1000)));
    }
    assert_eq!(client.say("config set maxmemory 1kb"), "+OK");
    drop(["multi", "ltrim jobs 15000 -1", "rpush jobs y", "exec"].map(|line| client.say(line)));
    assert_eq!(client.say("llen jobs"), ":15001");
}
