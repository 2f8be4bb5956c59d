//! LISTEN and NOTIFY, as clients see them.

use crate::client::{Client, Message, Server, kinds};

/// Channel and payload of a notification, after its process id.
fn shown((kind, body): &Message) -> String {
    assert_eq!(*kind, b'A');
    String::from_utf8_lossy(&body[4..]).trim_end_matches('\0').replace('\0', " ")
}

fn process_id(client: &mut Client) -> i32 {
    client.query("select pg_backend_pid()")[0].parse().expect("a number")
}

#[test]
fn the_next_answer_brings_a_committed_notification() {
    let server = Server::start();
    let (mut listener, mut sender) = (server.log_in(), server.log_in());
    listener.query("listen a");
    for _ in 0..20 {
        sender.query("notify a");
        listener.send(&[(b'Q', b"select 1\0")]);
        assert_eq!(kinds(&listener.until(b'Z')).matches('A').count(), 1);
    }
}

#[test]
fn listeners_are_told_between_transactions() {
    let server = Server::start();
    let (mut listener, mut sender) = (server.log_in(), server.log_in());
    listener.query("listen a; listen b");
    let sending = process_id(&mut sender);
    sender.query("begin; notify a, 'one'; notify c, 'nothing'; notify b; notify a, 'one'; commit");
    let first = listener.next();
    assert_eq!(first.1[..4], sending.to_be_bytes());
    assert_eq!([shown(&first), shown(&listener.next())], ["a one", "b"]);

    listener.query("begin");
    sender.query("notify a, 'two'");
    std::thread::sleep(std::time::Duration::from_millis(200));
    listener.send(&[(b'Q', b"select 1\0")]);
    assert_eq!(kinds(&listener.until(b'Z')), "TDCZ");
    listener.send(&[(b'Q', b"commit\0")]);
    let answer = listener.until(b'Z');
    assert_eq!(kinds(&answer), "CAZ");
    assert_eq!(shown(&answer[1]), "a two");

    // What a session sends itself comes with the answer.
    listener.send(&[(b'Q', b"notify b, 'own'\0")]);
    assert_eq!(kinds(&listener.until(b'Z')), "CAZ");
    listener.query("unlisten *");
    listener.send(&[(b'Q', b"notify b, 'own'\0")]);
    assert_eq!(kinds(&listener.until(b'Z')), "CZ");
}
