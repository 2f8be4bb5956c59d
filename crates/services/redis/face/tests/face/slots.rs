//! The port of the cluster, on one node with two groups between which slots move. Redirects need
//! several nodes: see `xtask/clients/slots`.

use crate::client::{Client, Server, TIMEOUT, typed};
use crate::logins::guard;
use keyspace::command::PermissionKind;
use redis_commands::ranges::{EvaluatedScript, range_of, slot, slots_of};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

struct TwoGroups {
    server: Server,
    groups: Vec<u32>,
}

fn until(mut is_so: impl FnMut() -> bool) {
    let give_up = Instant::now() + TIMEOUT;
    while !is_so() {
        assert!(Instant::now() < give_up, "it does not happen");
        std::thread::sleep(Duration::from_millis(5));
    }
}

impl TwoGroups {
    fn start() -> TwoGroups {
        let server = Server::start_with_slots();
        assert_eq!(server.connect().say("dbsize"), ":0");
        TwoGroups { groups: server.found_groups_for_slots(2), server }
    }

    /// Moves the range of a key to the group that does not have it, and waits for that.
    fn move_key(&self, key: &str) {
        let range = range_of(slot(key.as_bytes()));
        let owner = self.server.slot_map().place(range).owner.0;
        let to = self.groups.iter().find(|group| **group != owner).expect("there are two");
        let (first, last) = slots_of(range).into_inner();
        let asked = self.server.connect().say(&format!("cluster moveslots {first} {last} {to}"));
        assert_eq!(asked, "+OK");
        until(|| self.server.slot_map().place(range).is_at_rest());
    }
}

fn refused(client: &mut Client, line: &str, beginning: &str) {
    let answer = client.say(line);
    assert!(answer.starts_with(beginning), "{line}: {answer}");
}

#[test]
fn a_call_uses_one_slot_and_one_database() {
    let server = Server::start_with_slots();
    let mut client = server.connect();
    assert_eq!([client.say("mset {a}1 x {a}2 y"), client.say("mget {a}1 {a}2")], ["+OK", "*[x y]"]);
    for line in ["mget a b", "rename {a}1 b", "watch a b", "eval return(1) 2 a b"] {
        refused(&mut client, line, "-CROSSSLOT");
    }
    assert_eq!(client.say("eval return(redis.call('get','{a}2')) 1 {a}1"), "y");
    for keys in ["1 b", "0"] {
        assert!(
            client.say(&format!("eval redis.call('del','{{a}}2') {keys}")).contains("CROSSSLOT")
        );
    }
    for line in [
        "select 1",
        "move a 1",
        "swapdb 0 1",
        "copy {a}1 {a}3 db 1",
        "config set database-1 strong",
    ] {
        assert!(client.say(line).ends_with("is not allowed in cluster mode"), "{line}");
    }
    assert_eq!(client.say("client|tracking"), "+OK", "a command without its key");
    refused(&mut client, "function list", "-ERR functions are not supported");
    refused(&mut client, "cluster setslot 1 stable", "-ERR CLUSTER setslot is not supported");
    refused(
        &mut client,
        "cluster moveslots 1 100 16",
        "-ERR slots move in ranges of 64: use 0-127",
    );
    refused(&mut client, "cluster moveslots 0 63 1", "-ERR there is no group 1 for slots");
    assert_eq!([client.say("multi"), client.say("incr a")], ["+OK", "+QUEUED"]);
    refused(&mut client, "incr b", "-CROSSSLOT");
    refused(&mut client, "exec", "-EXECABORT");
    assert_eq!([client.say("cluster keyslot foo"), client.say("dbsize")], [":12182", ":2"]);
    refused(&mut client, "cluster slots", "*[*[:0 :16383 *[127.0.0.1 :");
    assert!(client.say("info").contains("cluster_enabled:1\r\n\r\n# Keyspace\r\ndb0:keys=2,"));
    for line in ["scan 0".to_owned() + &" match *".repeat(16), format!("keys {:*<9000}", "")] {
        refused(&mut client, &line, "-ERR a command on all keys has at most");
    }
    assert_eq!([client.say("flushall"), client.say("randomkey")], ["+OK", "$-1"]);
}

#[test]
fn clients_that_wait_follow_their_keys() {
    let two = TwoGroups::start();
    let [mut writer, mut popper, mut reader, mut listener] = [(); 4].map(|()| two.server.connect());
    assert_eq!(writer.say("xadd {q}stream 1-1 f old"), "1-1");
    popper.write(&typed("blpop {q}list 0"));
    reader.write(&typed("xread block 0 streams {q}stream $"));
    assert_eq!(listener.say("subscribe q"), "*[subscribe q :1]");
    until(|| writer.say("info clients").contains("blocked_clients:2"));
    two.move_key("q");
    writer.write(
        &["rpush {q}list job", "xadd {q}stream 2-1 f new", "publish q hi"].map(typed).concat(),
    );
    assert_eq!([writer.answer(), writer.answer(), writer.answer()], [":1", "2-1", ":1"]);
    assert_eq!(popper.answer(), "*[{q}list job]");
    assert_eq!(reader.answer(), "*[*[{q}stream *[*[2-1 *[f new]]]]]");
    assert_eq!(listener.answer(), "*[message q hi]");
}

#[test]
fn scripts_move_along_and_a_move_ends_watches_and_copies() {
    let server = Server::start_with_slots();
    let [mut client, mut cache] = [(); 2].map(|()| server.connect());
    let digest = client.say("script load return(redis.call('incr',KEYS[1]))");
    assert!(cache.say("hello 3").contains("cluster"));
    assert_eq!([cache.say("client tracking on"), cache.say("get k")], ["+OK", "_"]);
    // The second group is younger than the script, and than the wish to hear of changes.
    let two = TwoGroups { groups: server.found_groups_for_slots(2), server };
    for (moves, expected) in [(false, "*[]"), (true, "*-1")] {
        assert_eq!(client.say("watch k"), "+OK");
        if moves {
            two.move_key("k");
        }
        assert_eq!([client.say("multi"), client.say("exec")], ["+OK", expected]);
    }
    assert_eq!([cache.answer(), cache.say("get k")], [">[invalidate _]", "_"]);
    assert_eq!(client.say(&format!("evalsha {digest} 1 k")), ":1");
    assert_eq!(cache.answer(), ">[invalidate *[k]]");
    assert_eq!(client.say(&format!("script exists {digest} none")), "*[:1 :0]");
}

#[test]
fn keyspace_events_follow_a_key_into_a_younger_group() {
    let server = Server::start_with_slots();
    let [mut client, mut listener] = [(); 2].map(|()| server.connect());
    assert_eq!(client.say("config set notify-keyspace-events K$x"), "+OK");
    assert_eq!(listener.say("subscribe __keyspace@0__:k"), "*[subscribe __keyspace@0__:k :1]");
    let two = TwoGroups { groups: server.found_groups_for_slots(2), server };
    for _ in &two.groups {
        two.move_key("k");
        assert_eq!(client.say("set k 1 px 1"), "+OK");
        for event in ["set", "expired"] {
            assert_eq!(listener.answer(), format!("*[message __keyspace@0__:k {event}]"));
        }
    }
}

#[test]
fn the_keys_of_a_slot_are_counted_and_listed() {
    let server = Server::start_with_slots();
    let mut client = server.connect();
    assert_eq!([client.say("asking"), client.say("mset foo 1 {foo}2 2")], ["+OK", "+OK"]);
    for (line, answer) in [
        ("countkeysinslot 12182", ":2"),
        ("countkeysinslot 12181", ":0"),
        ("getkeysinslot 12183 9", "*[]"),
        ("getkeysinslot 12182 0", "*[]"),
        ("countkeysinslot 16384", "-ERR Invalid slot"),
        ("countkeysinslot x", "-ERR value is not an integer or out of range"),
        ("getkeysinslot 1 -1", "-ERR Invalid slot or number of keys"),
    ] {
        assert_eq!(client.say(&format!("cluster {line}")), answer, "{line}");
    }
    let one = client.say("cluster getkeysinslot 12182 1");
    assert!(["*[foo]", "*[{foo}2]"].contains(&&*one), "{one}");
}

#[test]
fn a_node_knows_an_evaluated_script_in_all_groups() {
    let two = TwoGroups::start();
    two.move_key("b");
    let owner = |key: &[u8]| two.server.slot_map().place(range_of(slot(key))).owner;
    assert_ne!(owner(b"a"), owner(b"b"));
    let mut client = two.server.connect();
    let script = "return(redis.call('strlen',KEYS[1]))";
    let digest = EvaluatedScript::new(script.as_bytes()).expect("it is short").digest;
    let digest = String::from_utf8_lossy(&digest).to_ascii_uppercase();
    let (by_digest, reading) =
        (format!("evalsha {digest} 1 b"), format!("evalsha_ro {digest} 1 b"));
    for (lines, last) in [
        (vec!["multi", "set b 123", &by_digest, "exec"], "*[+OK :3]"),
        (vec![&by_digest], ":3"),
        (vec![&reading], ":3"),
    ] {
        assert_eq!(client.say(&format!("eval {script} 1 a")), ":0");
        assert_eq!(client.say(&format!("script exists {digest}")), "*[:1]");
        let answers: Vec<String> = lines.into_iter().map(|line| client.say(line)).collect();
        assert_eq!(answers.last().expect("there are lines"), last);
        assert_eq!(client.say(&format!("eval {script} 1 a")), ":0");
        assert_eq!(client.say("script flush"), "+OK");
        refused(&mut client, &by_digest, "-NOSCRIPT");
    }
    let flagged = ["eval", "#!lua flags=no-cluster\nreturn 1", "1", "a"].map(str::as_bytes);
    assert!(client.ask(&flagged).contains("'no-cluster' flag is set"));
}

#[test]
fn writes_count_once_and_scans_see_each_key_once_while_slots_move() {
    let two = TwoGroups::start();
    let mut client = two.server.connect();
    let keys: BTreeSet<String> = (0..40).map(|number| format!("key{number}")).collect();
    let pipeline: Vec<u8> = keys.iter().flat_map(|key| typed(&format!("incr {key}"))).collect();
    std::thread::scope(|scope| {
        let mover = scope.spawn(|| keys.iter().take(6).for_each(|key| two.move_key(key)));
        for round in 1.. {
            let is_last = mover.is_finished();
            client.write(&pipeline);
            keys.iter().for_each(|key| assert_eq!(client.answer(), format!(":{round}"), "{key}"));
            let (mut found, mut cursor) = (Vec::new(), "0".to_owned());
            while found.is_empty() || cursor != "0" {
                let step = client.say(&format!("scan {cursor} count 15 allslots"));
                let mut words = step.split([' ', '*', '[', ']']).filter(|word| !word.is_empty());
                cursor = words.next().expect("a cursor").to_owned();
                found.extend(words.map(str::to_owned));
            }
            found.sort();
            assert!(found.iter().eq(&keys), "{found:?}");
            assert_eq!(client.say("dbsize"), ":40");
            if is_last {
                break;
            }
        }
    });
}

#[test]
fn each_call_needs_its_right() {
    let server = Server::start_with_slots();
    let (read, both) = (PermissionKind::Read, PermissionKind::ReadWrite);
    guard(
        &server,
        &[("other", "database:*", both), ("reader", "slots:*", read), ("writer", "slots:*", both)],
    );
    let users = ["other", "reader", "writer", "root"];
    // The first user who may.
    let calls = [
        (1, "cluster slots,cluster nodes,cluster shards,cluster info,cluster myid"),
        (1, "cluster keyslot a,cluster replicas a,cluster slaves a,cluster groups"),
        (1, "cluster myshardid,cluster countkeysinslot 1,cluster getkeysinslot 1 1"),
        (1, "get a,watch a,scan 0,dbsize,info,script exists a,eval_ro return(1) 1 a"),
        (2, "config set hz 1,set a 1,flushall,publish a b,script flush,eval return(1) 1 a"),
        (3, "cluster moveslots 0 63 16,cluster forgetlosses"),
    ];
    for (rank, user) in users.iter().enumerate() {
        let mut client = server.connect();
        refused(&mut client, "cluster slots", "-NOAUTH");
        assert_eq!(client.say(&format!("auth {user} {user}")), "+OK");
        for (first, line) in
            calls.iter().flat_map(|(first, all)| all.split(',').map(move |one| (*first, one)))
        {
            let answer = client.say(line);
            let is_right =
                if rank < first { answer.starts_with("-NOPERM") } else { !answer.starts_with('-') };
            assert!(is_right, "{user}, {line}: {answer}");
        }
    }
}
