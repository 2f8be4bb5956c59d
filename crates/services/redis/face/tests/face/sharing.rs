//! Clients of one front end share readers and programs, and notice nothing of it.

use crate::client::{Client, Server, request, typed};

/// Sends all lines before it reads an answer, so that they meet in a turn of the front end.
fn together(clients: &mut [Client], line: impl Fn(usize) -> String) -> Vec<String> {
    clients.iter_mut().enumerate().for_each(|(at, client)| client.write(&typed(&line(at))));
    clients.iter_mut().map(Client::answer).collect()
}

/// Each read follows another one so closely that its reader is still there.
#[test]
fn no_read_uses_the_reader_of_an_earlier_entry() {
    let server = Server::start();
    let (mut writer, mut reader) = (server.connect(), server.connect());
    for count in 1..=30 {
        assert_eq!(writer.say("incr n"), format!(":{count}"));
        assert_eq!(reader.say("get n"), count.to_string());
    }
    // The reader also knows the record of the database.
    assert_eq!(writer.say("flushdb"), "+OK");
    assert_eq!(reader.say("get n"), "$-1");
}

#[test]
fn writers_keep_their_databases_their_order_and_their_errors() {
    let server = Server::start();
    let mut clients: Vec<Client> = (0..12).map(|_| server.connect()).collect();
    together(&mut clients, |at| format!("select {}", at % 4));
    together(&mut clients, |at| format!("set text{at} a"));
    for round in 0..10 {
        for (at, client) in clients.iter_mut().enumerate() {
            let lines =
                [format!("incrby n{at} {at}"), format!("incr text{at}"), format!("decr n{at}")];
            client.write(&lines.map(|line| typed(&line)).concat());
        }
        for (at, client) in (0_i64..).zip(&mut clients) {
            let before = round * (at - 1);
            assert_eq!(client.answer(), format!(":{}", before + at));
            assert!(client.answer().starts_with("-ERR value is not an integer"));
            assert_eq!(client.answer(), format!(":{}", before + at - 1));
        }
    }
    assert_eq!(together(&mut clients, |_| "dbsize".to_owned()), [":6"; 12]);
}

#[test]
fn the_keys_of_all_writers_are_told_to_subscribers_and_to_clients_that_track_them() {
    let server = Server::start();
    let mut clients: Vec<Client> = (0..8).map(|_| server.connect()).collect();
    let (mut subscriber, mut tracker) = (server.connect(), server.connect());
    assert_eq!(subscriber.say("config set notify-keyspace-events E$"), "+OK");
    subscriber.say("subscribe __keyevent@0__:set");
    tracker.say("hello 3");
    assert_eq!(tracker.say("client tracking on bcast"), "+OK");
    together(&mut clients, |at| format!("set key{at} a"));
    let mut events: Vec<String> = (0..8).map(|_| subscriber.answer()).collect();
    events.sort();
    let mut invalidated = String::new();
    for (at, event) in events.iter().enumerate() {
        assert_eq!(*event, format!("*[message __keyevent@0__:set key{at}]"));
        while !invalidated.contains(&format!("key{at}")) {
            invalidated += &tracker.answer();
        }
    }
}

/// No log entry holds two of these answers, and the requests are small.
#[test]
fn writes_that_are_too_large_together_succeed_apart() {
    let server = Server::start();
    let mut clients: Vec<Client> = (0..4).map(|_| server.connect()).collect();
    let value = vec![b'x'; 8 << 20];
    for key in [b"1", b"2"] {
        clients[0].write(&request(&[b"set", key, &value]));
        assert_eq!(clients[0].answer(), "+OK");
    }
    let lines = ["incr n", "getset 1 a", "getset 2 a", "incr n"];
    let answers = together(&mut clients, |at| lines[at].to_owned());
    assert_eq!(answers.iter().map(String::len).collect::<Vec<_>>(), [2, 8 << 20, 8 << 20, 2]);
    assert_eq!(clients[0].say("mget n 1 2"), "*[2 a a]");
}
