//! Reads that take long, and those that need the time.

use crate::client::{Client, Server, TIMEOUT, request, typed};
use std::time::{Duration, Instant};

/// So many keys take `KEYS` some time.
fn fill(client: &mut Client) {
    const KEYS: usize = 50_000;
    for part in 0..10 {
        let mut words = vec!["mset".to_owned()];
        for key in 0..KEYS / 10 {
            words.extend([format!("{part}:{key}"), String::new()]);
        }
        let words: Vec<&[u8]> = words.iter().map(String::as_bytes).collect();
        assert_eq!(client.ask(&words), "+OK");
    }
}

/// Clients that leave while they wait must not keep the threads that others need.
#[test]
#[ignore = "processes"]
fn reads_end_with_their_clients_and_delay_no_login() {
    let server = Server::start();
    let mut client = server.connect();
    fill(&mut client);
    // A script is the longest read there is.
    let endless = request(&[b"eval_ro", b"while true do redis.call('get', 'a') end", b"0"]);
    for _ in 0..3 {
        let leaving: Vec<Client> = (0..40)
            .map(|_| {
                let mut client = server.connect();
                client.write(&endless);
                client
            })
            .collect();
        std::thread::sleep(Duration::from_millis(200));
        drop(leaving);
    }
    let begun = Instant::now();
    assert!(client.say("lrange none 0 -1").starts_with("*["));
    assert!(begun.elapsed() < costs::time_limit(TIMEOUT / 2), "{:?}", begun.elapsed());
    // One that has only said everything still gets an answer.
    let mut done = server.connect();
    done.write(&typed("smembers none"));
    done.finish();
    assert_eq!(done.last_words(), "*0\r\n");
}

/// What only reads needs no entry in the log.
#[test]
fn reads_are_not_logged() {
    let server = Server::start();
    let mut client = server.connect();
    assert_eq!([client.say("set k v px 100000"), client.say("sadd s a b")], ["+OK", ":2"]);
    let logged = |server: &Server| server.applied();
    let before = logged(&server);
    for line in [
        "ttl k",
        "pttl k",
        "expiretime k",
        "pexpiretime k",
        "srandmember s",
        "srandmember s -5",
        "randomkey",
        "getex k",
        "touch k",
        "eval_ro return(redis.call('ttl','k')) 0",
        "script exists a",
    ] {
        let answer = client.say(line);
        assert!(!answer.starts_with('-'), "{line}: {answer}");
    }
    for line in ["multi", "get k", "ttl k", "exec"] {
        client.say(line);
    }
    // The time is logged now and then.
    assert!(logged(&server) < before + 3);
}
