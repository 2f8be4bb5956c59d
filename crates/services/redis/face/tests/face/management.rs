//! Clients that manage others, choose their answers, or look for a server.

use crate::client::{Server, typed};
use std::time::Duration;

/// The number of a connection.
fn id_of(client: &mut crate::client::Client) -> String {
    client.say("client id")[1..].to_owned()
}

#[test]
fn clients_are_listed_and_killed() {
    let server = Server::start();
    let (mut one, mut other) = (server.connect(), server.connect());
    one.say("client setname ann");
    other.say("get a");
    let list = one.say("client list");
    assert_eq!(list.lines().count(), 2, "{list}");
    assert!(list.contains("name=ann ") && list.contains("cmd=get "), "{list}");
    let id = id_of(&mut other);
    let own = one.say(&format!("client list id {id}"));
    assert!(own.starts_with(&format!("id={id} ")) && own.lines().count() == 1, "{own}");
    assert_eq!(one.say("client list type pubsub"), "");
    assert_eq!(one.say("client kill id 99999"), ":0");
    assert!(one.say("client kill 127.0.0.1:1").starts_with("-ERR No such client"));
    assert_eq!(one.say(&format!("client kill id {id}")), ":1");
    assert_eq!(other.last_words(), "");
    assert_eq!(one.say("client list").lines().count(), 1);
    // The client itself is left out, unless it says so.
    assert_eq!(one.say("client kill type normal"), ":0");
    assert_eq!(one.say("client kill type normal skipme no"), ":1");
    assert_eq!(one.last_words(), "");
}

#[test]
fn a_waiting_client_can_be_woken() {
    let server = Server::start();
    let (mut one, mut other) = (server.connect(), server.connect());
    let id = id_of(&mut other);
    assert_eq!(one.say(&format!("client unblock {id}")), ":0", "it does not wait");
    for (how, expected) in
        [("", "*-1"), (" error", "-UNBLOCKED client unblocked via CLIENT UNBLOCK")]
    {
        other.write(&typed("blpop l 0"));
        while one.say(&format!("client unblock {id}{how}")) == ":0" {
            std::thread::sleep(Duration::from_millis(5));
        }
        assert_eq!(other.answer(), expected);
    }
    assert_eq!(other.say("ping"), "+PONG");
}

#[test]
fn clients_choose_which_answers_they_get() {
    let server = Server::start();
    let mut client = server.connect();
    let lines = ["client reply skip", "incr a", "incr a", "client reply off", "incr a", "ping"];
    client.write(&lines.map(typed).concat());
    assert_eq!(client.answer(), ":2");
    assert_eq!(client.say("client reply on"), "+OK");
    assert_eq!(client.say("get a"), "3");
    // A pipeline is skipped up to the right place.
    let lines = ["set a x", "client reply skip", "get a", "get a", "incr a", "get a"];
    client.write(&lines.map(typed).concat());
    assert_eq!([client.answer(), client.answer()], ["+OK", "x"]);
    assert!(client.answer().starts_with("-ERR"));
    assert_eq!(client.answer(), "x");
}

#[test]
fn consumers_wait_for_entries_of_their_group() {
    let server = Server::start();
    let (mut giver, mut one, mut other) = (server.connect(), server.connect(), server.connect());
    assert_eq!(giver.say("xgroup create s g 0 mkstream"), "+OK");
    one.write(&typed("xreadgroup group g ann block 0 streams s >"));
    while giver.say("xinfo consumers s g") == "*[]" {
        std::thread::sleep(Duration::from_millis(5));
    }
    other.write(&typed("xreadgroup group g bob block 0 streams s >"));
    std::thread::sleep(Duration::from_millis(100));
    giver.say("xadd s 1-1 a 1");
    assert_eq!(one.answer(), "*[*[s *[*[1-1 *[a 1]]]]]");
    giver.say("xadd s 2-1 a 2");
    assert_eq!(other.answer(), "*[*[s *[*[2-1 *[a 2]]]]]");
    assert_eq!(giver.say("xpending s g"), "*[:2 1-1 2-1 *[*[ann 1] *[bob 1]]]");
    assert_eq!(one.say("xreadgroup group g ann block 10 streams s >"), "*-1");
    // What is not acknowledged is there at once.
    assert_eq!(one.say("xreadgroup group g ann block 0 streams s 0"), "*[*[s *[*[1-1 *[a 1]]]]]");
    one.write(&typed("xreadgroup group g ann block 0 streams s >"));
    std::thread::sleep(Duration::from_millis(100));
    giver.say("xgroup destroy s g");
    assert!(one.answer().starts_with("-NOGROUP"));
}

#[test]
fn a_sentinel_tells_where_the_servers_are() {
    let server = Server::start();
    let (mut client, mut data) = (server.connect_to_sentinel(), server.connect());
    assert_eq!(data.say("set a 1"), "+OK");
    let (host, port) = server.address().rsplit_once(':').expect("an address");
    let place = format!("*[{host} {port}]");
    assert_eq!(client.say("sentinel get-master-addr-by-name any"), place);
    let masters = client.say("sentinel masters");
    assert!(masters.starts_with(&format!("*[*[name mymaster ip {host} port {port} ")), "{masters}");
    assert!(masters.contains(" flags master "), "{masters}");
    assert_eq!([client.say("sentinel replicas x"), client.say("sentinel sentinels x")], ["*[]"; 2]);
    assert!(client.say("info").contains("sentinel_masters:1"));
    assert_eq!(client.say("ping"), "+PONG");
    assert_eq!(client.say("subscribe +switch-master"), "*[subscribe +switch-master :1]");
    // It has no keys, and the server's port is no Sentinel.
    let mut client = server.connect_to_sentinel();
    assert!(client.say("get a").starts_with("-ERR unknown command 'get'"));
    assert!(client.say("publish +switch-master x").starts_with("-ERR unknown command"));
    assert!(data.say("sentinel masters").starts_with("-ERR unknown command 'sentinel'"));
}

#[test]
fn writes_are_refused_at_once_that_need_more_nodes_than_there_are() {
    let server = Server::start();
    let mut client = server.connect();
    let call = ["config", "set", "database-8", "available w=2"].map(str::as_bytes);
    assert_eq!([client.ask(&call), client.say("select 8")], ["+OK", "+OK"]);
    let refusal = client.say("set a 1");
    assert!(refusal.ends_with("Nothing was changed"), "{refusal}");
    assert_eq!(client.say("get a"), "$-1");
}
