//! MULTI, EXEC and WATCH.

use crate::client::{Client, Server, request, typed};

fn all(client: &mut Client, lines: &[&str]) -> Vec<String> {
    lines.iter().map(|line| client.say(line)).collect()
}

#[test]
fn queued_commands_run_together_or_not_at_all() {
    let server = Server::start();
    let (mut client, mut other) = (server.connect(), server.connect());
    let queued = ["multi", "set a 1", "incr a", "get a"];
    assert_eq!(all(&mut client, &queued), ["+OK", "+QUEUED", "+QUEUED", "+QUEUED"]);
    assert_eq!(other.say("get a"), "$-1", "nothing has happened yet");
    assert_eq!(client.say("exec"), "*[+OK :2 2]");
    assert_eq!(all(&mut client, &["multi", "exec"]), ["+OK", "*[]"]);
    assert!(client.say("exec").starts_with("-ERR EXEC without MULTI"));

    // A command that fails as it runs stops no other one, as with Redis.
    all(&mut client, &["multi", "incr a", "lpush a x", "incr a"]);
    let ran = client.say("exec");
    assert!(ran.starts_with("*[:3 -WRONGTYPE") && ran.ends_with(":4]"), "{ran}");

    // One that cannot be queued stops all of them.
    for wrong in ["get", "nonsense", "watch a", "multi"] {
        assert_eq!(all(&mut client, &["multi", "incr a"]), ["+OK", "+QUEUED"]);
        assert!(client.say(wrong).starts_with("-ERR"), "{wrong}");
        let ended = client.say("exec");
        let is_void = ended.starts_with("-EXECABORT");
        // As with Redis, these two are refused, and the transaction goes on.
        assert_eq!(is_void, !["watch a", "multi"].contains(&wrong), "{wrong}: {ended}");
        client.say("set a 4");
    }
    assert_eq!(all(&mut client, &["multi", "incr a", "discard"]), ["+OK", "+QUEUED", "+OK"]);
    assert_eq!(all(&mut client, &["get a", "ping"]), ["4", "+PONG"]);

    // A client that leaves in between has changed nothing.
    all(&mut other, &["multi", "set a 9"]);
    drop(other);
    assert_eq!(client.say("get a"), "4");

    let whole = ["multi", "incr a", "exec", "get a"].map(typed).concat();
    client.write(&whole);
    let answers: Vec<String> = (0..4).map(|_| client.answer()).collect();
    assert_eq!(answers, ["+OK", "+QUEUED", "*[:5]", "5"]);
}

/// Connection pools send these at any moment.
#[test]
fn commands_on_the_connection_can_be_queued() {
    let server = Server::start();
    let mut client = server.connect();
    let queued = ["multi", "ping", "set k 0", "select 1", "set k 1", "select 99", "echo said"];
    let queued = [&queued[..], &["get k", "client getname", "time"]].concat();
    assert!(all(&mut client, &queued)[1..].iter().all(|answer| answer == "+QUEUED"));
    let ran = client.say("exec");
    let expected = "*[+PONG +OK +OK +OK -ERR DB index is out of range said 1 $-1 *[";
    assert!(ran.starts_with(expected), "{ran}");
    assert_eq!(all(&mut client, &["get k", "select 0", "get k"]), ["1", "+OK", "0"]);
    // Discarded, it has chosen nothing.
    all(&mut client, &["multi", "select 1", "discard"]);
    assert_eq!(client.say("get k"), "0");
    for wrong in ["select", "auth a b", "hello 3", "config"] {
        client.say("multi");
        assert!(client.say(wrong).starts_with("-ERR"), "{wrong}");
        assert!(client.say("exec").starts_with("-EXECABORT"), "{wrong}");
    }
}

#[test]
fn a_watched_key_that_changes_stops_the_transaction() {
    let server = Server::start();
    let (mut client, mut other) = (server.connect(), server.connect());
    client.say("set a 1");
    let mut attempt = |before: &[&str], meanwhile: &[&str]| {
        assert_eq!(client.say("watch a b"), "+OK");
        all(&mut client, before);
        all(&mut other, meanwhile);
        all(&mut client, &["multi", "set done yes"]);
        client.say("exec")
    };
    assert_eq!(attempt(&[], &[]), "*[+OK]");
    assert_eq!(attempt(&[], &["get a", "set c 1"]), "*[+OK]", "these keys are as they were");
    for change in ["set a 2", "set b 1", "del b", "set a 2", "expire a 100", "flushdb"] {
        assert_eq!(attempt(&[], &[change]), "*-1", "{change}");
    }
    assert_eq!(attempt(&[], &["set a 1", "del a"]), "*-1", "it looks as before");
    assert_eq!(attempt(&["unwatch"], &["set a 3"]), "*[+OK]");
    assert_eq!(attempt(&["multi", "discard"], &["set a 4"]), "*[+OK]");
    assert_eq!(attempt(&["multi", "exec"], &["set a 5"]), "*[+OK]", "each watch counts once");
    assert_eq!(attempt(&["set a 6"], &[]), "*-1", "its own changes count");
    // A key that expires has changed, too.
    client.say("set a 1 px 50");
    client.say("watch a");
    std::thread::sleep(std::time::Duration::from_millis(150));
    all(&mut client, &["multi", "set done yes"]);
    assert_eq!(client.say("exec"), "*-1");
}

/// All writes wait for a script, so no client may run many of them in one go.
#[test]
#[ignore = "processes"]
fn scripts_that_take_long_let_others_go_between() {
    let server = Server::start();
    let (mut client, mut other) = (server.connect(), server.connect());
    let endless = request(&[b"eval", b"while true do end", b"0"]);
    let look = request(&[b"eval", b"return redis.call('get', 'a')", b"0"]);
    client.write(&[&endless[..], &endless, &look].concat());
    std::thread::sleep(std::time::Duration::from_millis(300));
    assert_eq!(other.say("set a 1"), "+OK");
    for _ in 0..2 {
        assert!(client.answer().contains("taken too long"));
    }
    assert_eq!(client.answer(), "1", "the other client's write came first");

    assert_eq!(client.say("multi"), "+OK");
    client.write(&endless.repeat(20));
    assert!((0..20).all(|_| client.answer() == "+QUEUED"));
    let begun = std::time::Instant::now();
    assert!(client.say("exec").starts_with("-ERR too large for one command or transaction"));
    let limit = costs::time_limit(std::time::Duration::from_secs(10));
    assert!(begun.elapsed() < limit, "{:?}", begun.elapsed());
}

#[test]
fn queued_messages_tell_how_many_have_heard_them() {
    let server = Server::start();
    let (mut client, mut listener) = (server.connect(), server.connect());
    assert_eq!(listener.say("subscribe news"), "*[subscribe news :1]");
    all(&mut client, &["multi", "publish news a", "set k 1", "publish others b"]);
    assert_eq!(client.say("exec"), "*[:1 +OK :0]");
    assert_eq!(listener.answer(), "*[message news a]");
}

#[test]
fn a_transaction_that_only_reads_may_answer_much() {
    let server = Server::start();
    let mut client = server.connect();
    let value = vec![b'x'; 1 << 20];
    client.write(&request(&[b"set", b"large", &value]));
    assert_eq!(client.answer(), "+OK");
    client.write(&[typed("multi"), typed("get large").repeat(20), typed("exec")].concat());
    (0..21).for_each(|_| assert!(client.answer().starts_with('+')));
    assert!(client.answer().len() > 20 << 20);
}

#[test]
#[ignore = "processes"]
fn short_commands_with_long_answers_are_limited_within_a_transaction() {
    let server = Server::start();
    let mut client = server.connect();
    let names = format!("command docs{}", " set".repeat(10_000));
    assert!(client.say(&format!("{names} set")).starts_with("-ERR a call asks about at most"));
    client.say("multi");
    (0..30).for_each(|_| assert_eq!(client.say(&names), "+QUEUED"));
    assert!(client.say("exec").ends_with("-ERR the answers of this transaction are too large]"));
}
