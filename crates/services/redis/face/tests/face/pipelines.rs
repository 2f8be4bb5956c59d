//! What a client sends without waiting shares an entry of the log, whatever its mix.

use crate::client::{Client, Server, request, typed};
use costs::{check_table, count_entry, measure};

/// Sends commands at once, and returns their answers. Semicolons separate both.
fn send(client: &mut Client, lines: &str) -> String {
    client.write(&lines.split("; ").flat_map(typed).collect::<Vec<u8>>());
    lines.split("; ").map(|_| client.answer()).collect::<Vec<_>>().join("; ")
}

const MIXED: &str = "get a; set a 1; get a; multi; incr a; get a; exec; ping; nonsense; lpush a x; \
    multi; strlen a; exec; eval return(redis.call('incr',KEYS[1])) 1 a; get b; del a; get a";

#[test]
fn a_mixed_pipeline_answers_as_its_commands_do_one_by_one() {
    // An unknown command may depend on anything, so it ends a program.
    for (server, entries) in
        [(Server::start(), 2), (Server::start_with_slots(), 2), (Server::start_at_level(6), 5)]
    {
        let client = &mut server.connect();
        let one_by_one: Vec<String> = MIXED.split("; ").map(|line| client.say(line)).collect();
        let before = server.applied();
        assert_eq!(send(client, MIXED), one_by_one.join("; "));
        assert_eq!(server.applied() - before, entries);
    }
}

/// The other columns of the table stay empty: that work is done on the node's threads.
#[test]
fn costs_in_entries_are_what_the_table_says() {
    let server = Server::start();
    let client = &mut server.connect();
    let script = "eval return(redis.call('incr','c')) 0";
    let mix = format!("set a 1; get a; multi; incr b; get b; exec; {script}; get c; del a; get a");
    send(client, &mix);
    let costs = measure(|_| {
        let before = server.applied();
        send(client, &mix);
        (before..server.applied()).for_each(|_| count_entry(0));
    });
    let table = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/face/costs.txt");
    check_table(table, &[("mixed-pipeline", costs)]);
}

#[test]
fn parts_keep_their_databases_and_their_transactions() {
    let server = Server::start();
    let client = &mut server.connect();
    let lines = "set a 0; select 1; get a; set a 1; multi; incr a; get; exec; multi; incr a; \
        discard; select 0; watch a; incr a; multi; incr a; exec; multi; incr a; exec; quit; incr a";
    let expected = "+OK; +OK; $-1; +OK; +OK; +QUEUED; -ERR wrong number of arguments for 'get' \
        command; -EXECABORT Transaction discarded because of previous errors.; +OK; +QUEUED; +OK; \
        +OK; +OK; :1; +OK; +QUEUED; *-1; +OK; +QUEUED; *[:2]; +OK";
    client.write(&lines.split("; ").flat_map(typed).collect::<Vec<u8>>());
    expected.split("; ").for_each(|answer| assert_eq!(client.answer(), answer));
    assert_eq!(client.last_words(), "");
    assert_eq!(send(&mut server.connect(), "get a; select 1; get a"), "2; +OK; 1");
}

#[test]
fn reads_succeed_between_writes_that_are_rejected() {
    for server in [Server::start(), Server::start_with_slots()] {
        let (client, page) = (&mut server.connect(), "v".repeat(1000));
        assert_eq!(send(client, "set a 1; config set maxmemory 500"), "+OK; +OK");
        let lines = format!(
            "incr a; multi; incr a; set {{a}}b {page}; exec; get a; set b {page}; \
             multi; incr a; exec"
        );
        let full = "-OOM command not allowed when used memory > 'maxmemory'.";
        let expected = format!(":2; +OK; +QUEUED; +QUEUED; {full}; 2; {full}; +OK; +QUEUED; *[:3]");
        assert_eq!(send(client, &lines), expected);

        server.fence_writes();
        let answers = send(client, "incr a; get a; multi; get a; exec; multi; incr a; exec");
        let answers: Vec<&str> = answers.split("; ").filter(|one| !one.starts_with('+')).collect();
        let codes: Vec<&str> = answers.iter().filter_map(|one| one.split(' ').next()).collect();
        assert_eq!(codes, ["-READONLY", "3", "*[3]", "-READONLY"], "{answers:?}");
    }
}

#[test]
fn large_answers_stay_out_of_the_log() {
    for server in [Server::start(), Server::start_with_slots()] {
        let (client, value) = (&mut server.connect(), "v".repeat(3 << 20));
        client.write(&request(&[b"set", b"large", value.as_bytes()]));
        assert_eq!(client.answer(), "+OK");
        let before = server.applied();
        let answers = send(client, "incr n; get large; multi; incr n; exec");
        assert!(answers == format!(":1; {value}; +OK; +QUEUED; *[:2]"));
        assert_eq!(server.applied() - before, 3, "one attempt, and each write");
    }
}
