//! Clients that wait: for elements, and for messages.

use crate::client::{Client, Server, typed};
use std::time::{Duration, Instant};

#[test]
fn elements_go_to_those_who_have_waited_longest() {
    let server = Server::start();
    let mut giver = server.connect();
    // The first request of all takes longer.
    assert_eq!(giver.say("exists l"), ":0");
    let mut waiting: Vec<Client> = Vec::new();
    for _ in 0..3 {
        let mut client = server.connect();
        client.write(&typed("blpop other l 0"));
        waiting.push(client);
        std::thread::sleep(Duration::from_millis(100));
    }
    assert_eq!(giver.say("rpush l a"), ":1");
    assert_eq!(waiting[0].answer(), "*[l a]");
    assert_eq!(giver.say("rpush l b c d"), ":3");
    let mut taken = [waiting[1].answer(), waiting[2].answer()];
    taken.sort();
    assert_eq!(taken, ["*[l b]", "*[l c]"]);
    assert_eq!(giver.say("lrange l 0 -1"), "*[d]");
    assert_eq!(waiting[0].say("brpop l 0"), "*[l d]", "what is there is taken at once");

    // Scripts and transactions give, too.
    waiting[0].write(&typed("blmove l m left right 0"));
    std::thread::sleep(Duration::from_millis(50));
    giver.say("eval return(redis.call('rpush','l','e')) 0");
    assert_eq!(waiting[0].answer(), "e");
    waiting[0].write(&typed("bzpopmin z 0"));
    std::thread::sleep(Duration::from_millis(50));
    let given = ["multi", "zadd z 2 b 1 a", "exec"].map(|line| giver.say(line));
    assert_eq!(given[2], "*[:2]");
    assert_eq!(waiting[0].answer(), "*[z a 1]");
}

#[test]
fn waiting_ends_with_its_time() {
    let server = Server::start();
    let (mut giver, mut client) = (server.connect(), server.connect());
    let begun = Instant::now();
    assert_eq!(client.say("blpop l 0.3"), "*-1");
    let expected = Duration::from_millis(300)..costs::time_limit(Duration::from_secs(3));
    assert!(expected.contains(&begun.elapsed()), "{:?}", begun.elapsed());
    for wrong in ["blpop l x", "blpop l -1", "blmpop 0 0 l left"] {
        assert!(client.say(wrong).starts_with("-ERR"), "{wrong}");
    }
    assert_eq!(giver.say("set text v"), "+OK");
    assert!(client.say("blpop text 0").starts_with("-WRONGTYPE"));
    assert_eq!(giver.say("rpush l a"), ":1");
    // Within a transaction, no command waits.
    let ran = ["multi", "blpop none 0", "blpop l 0", "exec"].map(|line| client.say(line));
    assert_eq!(ran[3], "*[*-1 *[l a]]");
}

#[test]
fn messages_reach_all_subscribers() {
    let server = Server::start();
    let (mut speaker, mut old, mut new) = (server.connect(), server.connect(), server.connect());
    assert_eq!(speaker.say("publish news none"), ":0");
    old.write(&typed("subscribe news other"));
    assert_eq!([old.answer(), old.answer()], ["*[subscribe news :1]", "*[subscribe other :2]"]);
    assert!(new.say("hello 3").starts_with("%["));
    assert_eq!(new.say("psubscribe n*"), ">[psubscribe n* :1]");
    assert_eq!(speaker.say("publish news first"), ":2");
    assert_eq!(old.answer(), "*[message news first]");
    assert_eq!(new.answer(), ">[pmessage n* news first]");
    speaker.say("eval return(redis.call('publish','news','second')) 0");
    assert_eq!(old.answer(), "*[message news second]");
    assert_eq!(new.answer(), ">[pmessage n* news second]");

    // In version 2 of the protocol, a subscriber only listens.
    assert!(old.say("get a").starts_with("-ERR Can't execute 'get'"));
    assert_eq!(old.say("ping"), "*[pong ]");
    assert_eq!([new.say("get a"), new.say("ping")], ["_", "+PONG"]);
    assert_eq!(speaker.say("pubsub channels"), "*[news other]");
    assert_eq!(speaker.say("pubsub numsub news none"), "*[news :1 none :0]");
    assert_eq!(speaker.say("pubsub numpat"), ":1");

    assert_eq!(old.say("unsubscribe news"), "*[unsubscribe news :1]");
    assert_eq!(speaker.say("publish news third"), ":1");
    assert_eq!(new.answer(), ">[pmessage n* news third]");
    assert_eq!(old.say("unsubscribe"), "*[unsubscribe other :0]");
    assert_eq!(old.say("get a"), "$-1", "it is a client as before");
    drop(new);
    std::thread::sleep(Duration::from_millis(100));
    assert_eq!(speaker.say("publish news last"), ":0");
}

#[test]
fn many_messages_arrive_in_their_order() {
    let server = Server::start();
    let (mut speaker, mut listener) = (server.connect(), server.connect());
    listener.say("subscribe c");
    let all: Vec<u8> = (0..3000).flat_map(|number| typed(&format!("publish c {number}"))).collect();
    speaker.write(&all);
    for number in 0..3000 {
        assert_eq!(listener.answer(), format!("*[message c {number}]"));
        assert_eq!(speaker.answer(), ":1");
    }
}

#[test]
fn subscriptions_are_limited() {
    let server = Server::start();
    let (mut client, mut speaker) = (server.connect(), server.connect());
    let long = "c".repeat(65_537);
    for line in ["subscribe", "psubscribe", "ssubscribe"] {
        let refused = client.say(&format!("{line} a {long}"));
        assert!(refused.starts_with("-ERR a channel or pattern has at most 65536"), "{refused}");
        assert_eq!(client.say("get a"), "$-1", "it has subscribed to nothing");
    }
    assert!(speaker.say(&format!("publish {long} a")).starts_with("-ERR a channel's name"));
    let names: Vec<String> = (0..70).map(|number| format!("{number}{}", &long[..60_000])).collect();
    let refused = client.say(&format!("subscribe {}", names.join(" ")));
    assert!(refused.starts_with("-ERR a client has at most"), "{refused}");
    let names: Vec<String> = (0..10_000).map(|number| number.to_string()).collect();
    client.write(&typed(&format!("subscribe {}", names.join(" "))));
    for count in 1..=10_000 {
        assert_eq!(client.answer(), format!("*[subscribe {} :{count}]", count - 1));
    }
    assert!(client.say("psubscribe one").starts_with("-ERR a client has at most"));
}

#[test]
fn messages_come_while_a_client_waits() {
    let server = Server::start();
    let (mut client, mut other) = (server.connect(), server.connect());
    client.say("hello 3");
    client.say("subscribe news");
    client.write(&typed("blpop l 0"));
    while !other.say("info clients").contains("blocked_clients:1") {
        std::thread::sleep(Duration::from_millis(5));
    }
    other.say("publish news first");
    assert_eq!(client.answer(), ">[message news first]");
    other.say("rpush l a");
    assert_eq!(client.answer(), "*[l a]");
}

#[test]
fn a_client_waits_for_a_limited_number_of_keys() {
    let server = Server::start();
    let mut client = server.connect();
    let keys = |count: usize| (0..count).map(|key| key.to_string()).collect::<Vec<_>>().join(" ");
    assert_eq!(client.say(&format!("blpop {} 0.01", keys(1000))), "*-1");
    assert!(client.say(&format!("blpop {} 0.01", keys(1001))).starts_with("-ERR a client waits"));
    let patterns = client.say(&format!("psubscribe {}", keys(1001)));
    assert!(patterns.starts_with("-ERR a client has at most 1000 patterns"), "{patterns}");
}

/// Other clients wait while messages are compared with patterns.
#[test]
fn long_patterns_hold_up_no_other_client() {
    let server = Server::start();
    let (mut client, mut speaker) = (server.connect(), server.connect());
    let slow = "a".repeat(30_000);
    for number in 1..=20 {
        let answer = client.say(&format!("psubscribe *{slow}b{number}*"));
        assert!(answer.ends_with(&format!(":{number}]")));
    }
    client.say("psubscribe *a");
    let begun = Instant::now();
    assert_eq!(speaker.say(&format!("publish {slow}{slow} hello")), ":1");
    assert_eq!(client.answer(), format!("*[pmessage *a {slow}{slow} hello]"));
    assert!(begun.elapsed() < costs::time_limit(Duration::from_secs(5)), "{:?}", begun.elapsed());
}

pub(crate) fn await_blocked(client: &mut Client, count: usize) {
    while !client.say("info clients").contains(&format!("blocked_clients:{count}")) {
        std::thread::sleep(Duration::from_millis(5));
    }
}

#[test]
fn a_client_that_has_just_left_takes_nothing() {
    let server = Server::start();
    let mut giver = server.connect();
    let pushed = ("rpush k job", "llen k", ":1");
    let scored = ("zadd k 1 job", "zcard k", ":1");
    let added = ("xadd k 1-1 job 1", "xpending k g - + 1", "*[]");
    for (waiting, (gift, look, expected)) in [
        ("blpop k 0", pushed),
        ("brpop k 0", pushed),
        ("brpoplpush k mine 0", pushed),
        ("blmove k mine left left 0", pushed),
        ("blmpop 0 1 k left", pushed),
        ("bzpopmin k 0", scored),
        ("bzpopmax k 0", scored),
        ("bzmpop 0 1 k min", scored),
        ("xreadgroup group g c block 0 streams k >", added),
    ] {
        giver.say("del k");
        if waiting.starts_with('x') {
            giver.say("xgroup create k g 0 mkstream");
        }
        let mut leaving = server.connect();
        leaving.write(&typed(waiting));
        while !giver.say("client list").contains("flags=b") {
            std::thread::sleep(Duration::from_millis(5));
        }
        // With unread bytes before it, the end of a connection is noticed later.
        leaving.write(&typed("ping"));
        drop(leaving);
        giver.say(gift);
        await_blocked(&mut giver, 0);
        assert_eq!(giver.say(look), expected, "{waiting}");
    }
}

#[test]
fn a_subscriber_hears_all_of_a_burst() {
    let server = Server::start();
    let (mut speaker, mut listener) = (server.connect(), server.connect());
    listener.say("subscribe c");
    let burst = b"for number = 1, 15000 do redis.call('publish', 'c', number) end";
    assert_eq!(speaker.ask(&[b"eval", burst, b"0"]), "$-1");
    speaker.say("publish c 15001");
    for number in 1..=15_001 {
        assert_eq!(listener.answer(), format!("*[message c {number}]"));
    }
}

#[test]
fn clients_are_woken_by_changes_that_write_none_of_their_keys() {
    let server = Server::start();
    let (mut giver, mut client) = (server.connect(), server.connect());
    for line in ["select 1", "rpush l a", "select 0", "xadd x 1-1 f v", "xgroup create x g $"] {
        giver.say(line);
    }
    let in_group = "xreadgroup group g c block 0 streams x >";
    for (waiting, change, expected) in [
        (in_group, "xgroup setid x g 0", "*[*[x *[*[1-1 *[f v]]]]]"),
        (in_group, "flushdb", "-NOGROUP"),
        ("blpop l 0", "swapdb 0 1", "*[l a]"),
    ] {
        client.write(&typed(waiting));
        await_blocked(&mut giver, 1);
        // A wake-up for another client shows that the first look at the key is over.
        let mut other = server.connect();
        other.write(&typed("blpop other 0"));
        await_blocked(&mut giver, 2);
        giver.say("rpush other a");
        assert_eq!(other.answer(), "*[other a]");
        assert_eq!(giver.say(change), "+OK");
        let answer = client.answer();
        assert!(answer.starts_with(expected), "{change}: {answer}");
    }
}

#[test]
fn a_client_gets_its_element_before_the_next_command_runs() {
    let server = Server::start();
    let (mut giver, mut client) = (server.connect(), server.connect());
    for (waiting, writes, expected) in [
        ("blpop l 0", ["rpush l a", "rpush l b", "ltrim l -1 -1"], "*[l a]"),
        ("bzpopmax z 0", ["zadd z 1 a", "zadd z 2 b", "del z"], "*[z a 1]"),
        (
            "xread block 0 streams x $",
            ["xadd x 1-1 f v", "xadd x 2-1 f v", "del x"],
            "*[*[x *[*[1-1 *[f v]]]]]",
        ),
    ] {
        client.write(&typed(waiting));
        await_blocked(&mut giver, 1);
        giver.write(&writes.map(typed).concat());
        writes.iter().for_each(|_| drop(giver.answer()));
        assert_eq!(client.answer(), expected);
    }
    assert_eq!(client.say("blpop late 0.01"), "*-1");
    assert_eq!([giver.say("rpush late a"), giver.say("llen late")], [":1", ":1"]);
}

#[test]
fn a_client_that_is_killed_takes_nothing() {
    let server = Server::start();
    let (mut giver, mut client) = (server.connect(), server.connect());
    client.write(&typed("blpop l 0"));
    await_blocked(&mut giver, 1);
    assert_eq!(giver.say("client kill type normal"), ":1");
    assert_eq!(giver.say("rpush l a"), ":1");
    assert_eq!(giver.say("blpop l 0"), "*[l a]");
}

#[test]
fn clients_wait_at_their_node_until_all_members_are_upgraded() {
    let server = Server::start_at_level(7);
    let (mut giver, mut client) = (server.connect(), server.connect());
    giver.say("set first 1");
    let before = server.applied();
    client.write(&typed("blpop l 0"));
    await_blocked(&mut giver, 1);
    assert_eq!(server.applied(), before);
    giver.say("rpush l a");
    assert_eq!(client.answer(), "*[l a]");
}
