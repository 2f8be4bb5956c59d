//! What clients are told without asking: keyspace events, and changes of keys that they keep.

use crate::client::Server;

#[test]
fn subscribers_hear_what_becomes_of_keys() {
    let server = Server::start();
    let (mut client, mut listener) = (server.connect(), server.connect());
    assert_eq!(client.say("config get notify-keyspace-events"), "*[notify-keyspace-events ]");
    assert_eq!(client.say("config set notify-keyspace-events KEA"), "+OK");
    assert_eq!(client.say("config get notify-keyspace-events"), "*[notify-keyspace-events AKE]");
    listener.say("psubscribe __key*__:*");
    let mut expect = |events: &[(&str, &str)]| {
        for (event, key) in events {
            let space = format!("*[pmessage __key*__:* __keyspace@0__:{key} {event}]");
            assert_eq!(listener.answer(), space);
            let named = format!("*[pmessage __key*__:* __keyevent@0__:{event} {key}]");
            assert_eq!(listener.answer(), named);
        }
    };
    client.say("set a 1");
    expect(&[("set", "a")]);
    client.say("set a 1 ex 100");
    expect(&[("set", "a"), ("expire", "a")]);
    client.say("rename a b");
    expect(&[("rename_from", "a"), ("rename_to", "b")]);
    client.say("rpush l 1");
    client.say("lpop l");
    expect(&[("rpush", "l"), ("lpop", "l"), ("del", "l")]);
    client.say("hset h a 1");
    client.say("hexpire h 0 fields 1 a");
    expect(&[("hset", "h"), ("hdel", "h"), ("del", "h")]);
    client.say("xgroup create s g 0 mkstream");
    client.say("xadd s maxlen 0 1-1 a 1");
    expect(&[("xgroup-create", "s"), ("xadd", "s"), ("xtrim", "s")]);
    client.say("eval return(redis.call('incr','n')) 0");
    expect(&[("incrby", "n")]);
    client.say("set gone 1 px 50");
    expect(&[("set", "gone"), ("expire", "gone"), ("expired", "gone")]);
    client.say("config set notify-keyspace-events Ex");
    client.say("set a 1 px 20");
    assert_eq!(listener.answer(), "*[pmessage __key*__:* __keyevent@0__:expired a]");
    assert!(
        client.say("config set notify-keyspace-events Q").starts_with("-ERR CONFIG SET failed")
    );
}

#[test]
fn clients_hear_when_keys_that_they_keep_have_changed() {
    let server = Server::start();
    let (mut client, mut other) = (server.connect(), server.connect());
    assert_eq!(client.say("client tracking on"), "+OK");
    client.say("get a");
    other.say("set a 0");
    other.say("del a");
    assert_eq!(client.say("ping"), "+PONG", "version 2 has no place for news");
    // The events can come late, so version 3 gets a connection that has read nothing.
    let mut client = server.connect();
    client.say("hello 3");
    assert_eq!(client.say("client tracking on bcast"), "+OK");
    other.say("set last 0");
    while !client.answer().contains("last") {}
    client.say("client tracking off");
    assert_eq!(client.say("client tracking on"), "+OK");
    assert!(client.say("client trackinginfo").contains("flags ~[on]"));
    assert_eq!([client.say("get a"), client.say("get b")], ["_", "_"]);
    other.say("set a 1");
    assert_eq!(client.answer(), ">[invalidate *[a]]");
    // It is told once, until it reads the key again.
    other.say("set a 2");
    other.say("eval return(redis.call('del','b')) 0");
    other.say("set b 1 px 30");
    assert_eq!(client.answer(), ">[invalidate *[b]]");
    assert_eq!(client.say("get b"), "1");
    assert_eq!(client.answer(), ">[invalidate *[b]]", "it has expired");
    client.say("get a");
    other.say("flushall");
    assert_eq!(client.answer(), ">[invalidate _]");
    assert_eq!(client.say("client tracking off"), "+OK");
    client.say("get a");
    other.say("set a 3");
    assert_eq!(client.say("ping"), "+PONG");

    assert_eq!(client.say("client tracking on bcast prefix user:"), "+OK");
    other.say("set other 1");
    other.say("mset user:1 a user:2 b");
    assert_eq!(client.answer(), ">[invalidate *[user:1 user:2]]");
    client.say("client tracking off");
    assert_eq!(client.say("client tracking on optin"), "+OK");
    client.say("get a");
    assert_eq!([client.say("client caching yes"), client.say("get b")], ["+OK", "_"]);
    other.say("mset a 1 b 1");
    assert_eq!(client.answer(), ">[invalidate *[b]]");
}

#[test]
fn a_sentinel_tracks_no_keys() {
    let server = Server::start();
    let mut client = server.connect_to_sentinel();
    assert_eq!(client.say("client tracking on"), "-ERR a Sentinel has no keys to track");
}

#[test]
fn expired_keys_are_counted() {
    let server = Server::start();
    let (mut client, mut listener) = (server.connect(), server.connect());
    client.say("config set notify-keyspace-events Ex");
    listener.say("subscribe __keyevent@0__:expired");
    for line in ["set a 1 px 10", "set b 1 px 10", "set c 1", "del c"] {
        client.say(line);
    }
    assert!([listener.answer(), listener.answer()].iter().all(|told| told.contains("expired")));
    let report = client.say("info");
    assert!(report.contains("\nexpired_keys:2\r"), "{report}");
    assert!(report.contains("\nmaxclients:") && !report.contains("maxclients:0"), "{report}");
}

#[test]
fn more_prefixes_are_tracked_beside_the_earlier_ones() {
    let server = Server::start();
    let (mut cache, mut writer) = (server.connect(), server.connect());
    cache.say("hello 3");
    for prefix in ["a", "b"] {
        assert_eq!(cache.say(&format!("client tracking on bcast prefix {prefix}")), "+OK");
    }
    assert!(cache.say("client tracking on").starts_with("-ERR You can't switch BCAST mode"));
    assert_eq!([writer.say("set a1 x"), writer.say("set b1 x")], ["+OK", "+OK"]);
    assert_eq!([cache.answer(), cache.answer()], [">[invalidate *[a1]]", ">[invalidate *[b1]]"]);
}

#[test]
fn another_connection_hears_of_the_changes_of_others() {
    let server = Server::start();
    let [mut cache, mut old, mut new, mut writer] = [(); 4].map(|()| server.connect());
    let [old_id, new_id] = [&mut old, &mut new].map(|one| one.say("client id")[1..].to_owned());
    old.say("subscribe __redis__:invalidate");
    new.say("hello 3");
    assert!(cache.say("client tracking on redirect 1").ends_with("redirect to does not exist"));
    assert_eq!(cache.say(&format!("client tracking on redirect {old_id} noloop")), "+OK");
    assert_eq!(cache.say("client getredir"), format!(":{old_id}"));
    for line in ["mget own other", "set own 1", "multi", "set own 2", "exec"] {
        cache.say(line);
    }
    for key in ["other", "own"] {
        writer.say(&format!("set {key} 3"));
        assert_eq!(old.answer(), format!("*[message __redis__:invalidate *[{key}]]"));
    }
    writer.say("flushall");
    assert_eq!(old.answer(), "*[message __redis__:invalidate $-1]");

    cache.say("hello 3");
    assert_eq!(cache.say(&format!("client tracking on redirect {new_id}")), "+OK");
    cache.say("mget a b");
    writer.say("set a 1");
    assert_eq!(new.answer(), ">[invalidate *[a]]");
    new.say("quit");
    while writer.say("client list").contains(&format!("id={new_id} ")) {}
    writer.say("set b 1");
    assert_eq!(cache.answer(), format!(">[tracking-redir-broken :{new_id}]"));
    assert!(cache.say("client trackinginfo").contains("~[on broken_redirect]"));
}

#[test]
fn a_write_invalidates_no_copy_that_was_read_after_its_reply() {
    let server = Server::start();
    let (mut cache, mut writer) = (server.connect(), server.connect());
    cache.say("hello 3");
    cache.say("client tracking on");
    for key in 0..50 {
        writer.say(&format!("set {key} new"));
        assert_eq!(cache.say(&format!("get {key}")), "new");
    }
    assert_eq!(cache.say("flushall"), "+OK");
    assert_eq!(cache.answer(), ">[invalidate _]");
}
