//! What clients keep: values of all types in both versions of the protocol, large ones, and keys
//! with a deadline.

use crate::client::{Client, Server, TIMEOUT, request, typed};
use std::time::{Duration, Instant};

fn fill(client: &mut Client) {
    for line in
        ["set text one", "hset hash a 1", "sadd set x", "zadd scores 1.5 ann", "rpush l 1 2"]
    {
        let answer = client.say(line);
        assert!(answer == "+OK" || answer.starts_with(':'), "{line}: {answer}");
    }
}

#[test]
fn both_versions_of_the_protocol_tell_the_same() {
    let server = Server::start();
    let (mut old, mut new) = (server.connect(), server.connect());
    assert!(old.say("hello 2").starts_with("*[server redis version "));
    assert!(new.say("hello 3").contains(" proto :3 "));
    assert!(old.say("hello 4").starts_with("-NOPROTO"));
    fill(&mut old);
    for (line, in_two, in_three) in [
        ("get text", "one", "one"),
        ("get nothing", "$-1", "_"),
        ("hgetall hash", "*[a 1]", "%[a 1]"),
        ("smembers set", "*[x]", "~[x]"),
        ("zscore scores ann", "1.5", ",1.5"),
        ("zrange scores 0 -1 withscores", "*[ann 1.5]", "*[*[ann ,1.5]]"),
        ("lrange l 0 -1", "*[1 2]", "*[1 2]"),
        ("mget text hash nothing", "*[one $-1 $-1]", "*[one _ _]"),
        ("strlen text", ":3", ":3"),
        ("type scores", "+zset", "+zset"),
    ] {
        assert_eq!((&*old.say(line), &*new.say(line)), (in_two, in_three), "{line}");
    }
    assert!(old.say("incr text").starts_with("-ERR value is not an integer"));
    assert!(old.say("lpush text 1").starts_with("-WRONGTYPE"));
    assert!(old.say("get").starts_with("-ERR wrong number of arguments"));
    assert!(old.say("nonsense l 0").starts_with("-ERR unknown command 'nonsense', with args"));
    // Each database has its own keys.
    assert_eq!((old.say("select 1"), old.say("get text")), ("+OK".to_owned(), "$-1".to_owned()));
    assert_eq!(new.say("get text"), "one");
}

#[test]
fn a_pipeline_is_answered_in_its_order() {
    let server = Server::start();
    let mut client = server.connect();
    let mixed = ["set a 1", "get a", "incr a", "nonsense", "get a", "lpush a x", "ping", "del a"];
    client.write(&mixed.map(typed).concat());
    let answers = mixed.map(|_| client.answer());
    assert_eq!(answers[..3], ["+OK", "1", ":2"]);
    assert!(answers[3].starts_with("-ERR unknown command 'nonsense'"));
    assert_eq!(answers[4], "2");
    assert!(answers[5].starts_with("-WRONGTYPE"));
    assert_eq!(answers[6..], ["+PONG", ":1"]);

    // More than is answered together, from two clients at once.
    const REQUESTS: usize = 2500;
    let mut other = server.connect();
    let many = typed("incr n").repeat(REQUESTS);
    client.write(&many);
    other.write(&many);
    let read = |client: &mut Client| -> Vec<u64> {
        let number = |answer: String| answer[1..].parse().expect("a number");
        (0..REQUESTS).map(|_| number(client.answer())).collect()
    };
    let (first, second) = (read(&mut client), read(&mut other));
    assert!(first.is_sorted() && second.is_sorted());
    let mut all = [first, second].concat();
    all.sort_unstable();
    assert!(all.into_iter().eq(1..=2 * REQUESTS as u64), "each of them counts once");
}

#[test]
#[ignore = "processes"]
fn large_values_are_kept_up_to_the_limit() {
    const MOST: usize = 12 << 20;
    let server = Server::start();
    let mut client = server.connect();
    let (most, more) = (vec![b'v'; MOST], vec![b'v'; MOST + 1]);
    assert_eq!(client.ask(&[b"set", b"large", &most]), "+OK");
    assert_eq!(client.say("strlen large"), format!(":{MOST}"));
    assert!(client.say("get large").into_bytes() == most, "it is read as it was written");
    for refused in [&[&b"set"[..], b"large", &more][..], &[b"append", b"large", b"v"]] {
        assert!(client.ask(refused).starts_with("-ERR"), "it is too large");
    }
    assert_eq!(client.say("strlen large"), format!(":{MOST}"));
    // Two of them are too much for one answer that is read together, but not one by one.
    assert_eq!(client.ask(&[b"set", b"other", &most]), "+OK");
    client.write(&[typed("get large"), typed("get other"), typed("ping")].concat());
    assert_eq!([client.answer().len(), client.answer().len()], [MOST, MOST]);
    assert_eq!(client.answer(), "+PONG");
    // A request that is too large ends the connection, and no other.
    let mut other = server.connect();
    other.write(b"*3\r\n$3\r\nset\r\n$1\r\na\r\n$16000000\r\n");
    assert!(other.last_words().starts_with("-ERR Protocol error: invalid bulk length"));
    assert_eq!(client.say("ping"), "+PONG");
}

#[test]
fn values_hold_any_bytes() {
    let server = Server::start();
    let mut client = server.connect();
    let key = b"a key\r\n\0 with \xff bytes";
    assert_eq!(client.ask(&[b"set", key, b"$1\r\n\0*2\r\n"]), "+OK");
    assert_eq!(client.ask(&[b"get", key]), "$1\r\n\0*2\r\n");
    assert_eq!(client.ask(&[b"set", b"", b""]), "+OK");
    assert_eq!(
        (client.ask(&[b"get", b""]), client.say("dbsize")),
        (String::new(), ":2".to_owned())
    );
    let long = vec![b'k'; 60_001];
    assert!(client.ask(&[b"set", &long, b"1"]).starts_with("-ERR"));
    assert_eq!(client.ask(&[b"set", &long[1..], b"1"]), "+OK");
}

fn until_gone(client: &mut Client, key: &str) -> Duration {
    let begun = Instant::now();
    while client.say(&format!("get {key}")) != "$-1" {
        assert!(begun.elapsed() < TIMEOUT, "the key stays");
        std::thread::sleep(Duration::from_millis(5));
    }
    begun.elapsed()
}

/// No time passes between the commands of a transaction, however busy the machine is.
fn atomically(client: &mut Client, commands: &[&str]) -> String {
    assert_eq!(client.say("multi"), "+OK");
    commands.iter().for_each(|command| assert_eq!(client.say(command), "+QUEUED"));
    client.say("exec")
}

#[test]
fn keys_are_gone_after_their_deadline_and_not_before() {
    let server = Server::start();
    let mut client = server.connect();
    let milliseconds = |answer: String| answer[1..].parse::<i64>().expect("a number");
    let begun = Instant::now();
    let set = ["set short 1 px 400", "pttl short", "set kept 1 px 400", "persist kept"];
    assert_eq!(atomically(&mut client, &set), "*[+OK :400 +OK :1]");
    assert_eq!(atomically(&mut client, &["set long 1 ex 100", "pttl long"]), "*[+OK :100000]");
    assert!((1..=100_000).contains(&milliseconds(client.say("pttl long"))));
    assert_eq!([client.say("ttl kept"), client.say("ttl none")], [":-1", ":-2"]);
    until_gone(&mut client, "short");
    assert!(begun.elapsed() >= Duration::from_millis(390), "{:?}", begun.elapsed());
    assert_eq!([client.say("get kept"), client.say("get long")], ["1", "1"]);
    // The lock of many clients: only one of them gets it, until it expires.
    let take = "set lock ann nx px 300";
    assert_eq!(atomically(&mut client, &[take, take]), "*[+OK $-1]");
    until_gone(&mut client, "lock");
    assert_eq!(client.say(take), "+OK");
    // A new value has no deadline, unless it takes over the old one's.
    assert_eq!([client.say("set long 2 keepttl"), client.say("set lock 2")], ["+OK", "+OK"]);
    assert!(milliseconds(client.say("ttl long")) > 0);
    assert_eq!([client.say("ttl lock"), client.say("expire lock -1")], [":-1", ":1"]);
    assert_eq!([client.say("exists lock"), client.say("dbsize")], [":0", ":2"]);
    assert!(client.say("set a 1 ex 0").starts_with("-ERR invalid expire time"));
    let mut pipeline = request(&[b"set", b"b", b"1", b"px", b"1"]);
    pipeline.extend(typed("strlen b"));
    client.write(&pipeline);
    assert_eq!(client.answer(), "+OK");
    client.answer();
    until_gone(&mut client, "b");
}

/// Many clients send a whole pipeline before they read the first answer.
#[test]
#[ignore = "processes"]
fn a_client_may_send_everything_before_it_reads() {
    const ROUNDS: usize = 300;
    let server = Server::start();
    let mut client = server.connect();
    let value = vec![b'v'; 100 << 10];
    let round = [request(&[b"set", b"a", &value]), typed("get a")].concat();
    client.write(&round.repeat(ROUNDS));
    for _ in 0..ROUNDS {
        assert_eq!((client.answer(), client.answer().len()), ("+OK".to_owned(), value.len()));
    }
}

#[test]
#[ignore = "processes"]
fn many_large_values_are_deleted_in_steps() {
    let server = Server::start();
    let mut client = server.connect();
    let value = vec![b'x'; 1 << 20];
    for key in 0..80 {
        client.write(&request(&[b"set", format!("k{key}").as_bytes(), &value]));
        assert_eq!(client.answer(), "+OK");
    }
    let keys: Vec<String> = (0..80).map(|key| format!("k{key}")).collect();
    assert_eq!(client.say(&format!("del {} k1 none", keys.join(" "))), ":80");
    assert_eq!(client.say("dbsize"), ":0");
}
