//! RESTORE with the payloads of Redis 8.8 and Valkey 9.1. The server's clock shows 1,000,000 ms.

use super::{Answer, Program, Server, call};
use data_encoding::HEXLOWER;

/// The fields `a` and `b` expire at 4 and 5 trillion ms, and `c` stays.
const HASHES: [&str; 2] = [
    "1900409452a30300002c2c00000009008161020101f400409452a3030000098162020201f4005039278c04000009\
     81630203010001ff0e008426328954eda4f4",
    "16030161c00100409452a30300000162c002005039278c0400000163c003ffffffffffffffff50001a2192cd3465\
     9e87",
];
/// Of three entries, the first is deleted but pending since 400,000 ms, and the third is released.
const STREAM: &str = "1b01100000000000000001000000000000000130300000001400020101010101816602000103\
    0100010001010104010201010100010201040102010201000103010401ff0203010201010103010167030103020000\
    0000000000010000000000000001801a06000000000005000000000000000300000000000000010000000000000000\
    010103616e6e2e0813c9a20100002e0813c9a201000001000000000000000100000000000000010100000000000000\
    030000000000000001406440640000000e0053feea408d9a8869";
const VECTOR_SET: &str = "0781bde72da2bb1eb40002010201025001020005016505017f0206020102800100000002\
    000220020002813f8000003f800000000e006ab303acef69c72a";

fn bytes(hex: &str) -> Vec<u8> {
    HEXLOWER.decode(hex.as_bytes()).expect("it is hexadecimal")
}

fn restore(server: &mut Server, line: &str, payload: Vec<u8>, wall_ms: u64) -> Answer {
    let mut call = call(line);
    call.arguments.insert(3, payload.into());
    server.answer(&Program { wall_ms, watched: vec![], calls: vec![call] })
}

#[test]
fn fields_keep_their_deadlines_unless_these_have_passed() {
    for hash in HASHES {
        let mut server = Server::new();
        assert_eq!(restore(&mut server, "restore h 0", bytes(hash), 1_000_000), Answer::OK);
        let late = restore(&mut server, "restore-asking late 0", bytes(hash), 4_500_000_000_000);
        assert_eq!(late, Answer::OK);
        server.expect(&[
            ("hgetall h", "{a 1, b 2, c 3}"),
            ("hpexpiretime h fields 3 a b c", "[4000000000000 5000000000000 -1]"),
            ("hgetall late", "{b 2, c 3}"),
            ("hlen late", "2"),
        ]);
    }
}

#[test]
fn a_dump_has_the_deadlines_of_fields() {
    let mut server = Server::new();
    restore(&mut server, "restore h 0", bytes(HASHES[0]), 1_000_000);
    let dump = Program { wall_ms: 1_000_000, watched: vec![], calls: vec![call("dump h")] };
    let Answer::Text(payload) = server.answer(&dump) else { panic!("it exists") };
    assert_eq!(restore(&mut server, "restore copy 0", payload.into(), 1_000_000), Answer::OK);
    server.expect(&[
        ("hgetall copy", "{a 1, b 2, c 3}"),
        ("hpexpiretime copy fields 3 a b c", "[4000000000000 5000000000000 -1]"),
    ]);
}

#[test]
fn a_stream_keeps_its_groups_and_pending_entries() {
    let mut server = Server::new();
    server.call("set s other");
    assert_eq!(
        restore(&mut server, "restore s 9000 replace", bytes(STREAM), 1_000_000),
        Answer::OK
    );
    let group = "[{consumers 2, entries-read 3, lag 0, last-delivered-id 3-1, name g, pending 2}]";
    server.expect(&[
        ("xrange s - +", "[[2-1 [f 2]] [3-1 [f 3]]]"),
        ("pttl s", "9000"),
        ("xinfo groups s", group),
        ("xpending s g - + 9", "[[1-1 ann 600000 5] [3-1  1000000 1]]"),
        ("xautoclaim s g bob 700000 0 justid", "[0-0 [3-1] []]"),
        ("xadd s 3-1 f 4", "-ERR"),
        ("xack s g 1-1 3-1", "2"),
    ]);
}

#[test]
fn a_refused_payload_says_why_and_leaves_the_key() {
    let mut server = Server::new();
    server.call("set k old");
    let mut too_many = vec![1];
    rdb::put_length(&mut too_many, 2_000_000);
    too_many.resize(too_many.len() + 2_000_000, 0);
    // A stream whose group has a name that is too long, which shows only while it is stored.
    let mut long_name = b"\x0f\0\0\0\0\x01".to_vec();
    rdb::put_text(&mut long_name, &[b'g'; 60_001]);
    long_name.extend([0; 4]);
    for (payload, reason) in [
        (bytes(VECTOR_SET), "module type vectorset"),
        (rdb::seal(vec![99, 0]), "Bad data format"),
        (rdb::seal(vec![2, 0]), "Bad data format"),
        (rdb::seal(too_many), "use quorate import redis"),
        (rdb::seal(long_name), "at most 60000 bytes"),
    ] {
        let answer = restore(&mut server, "restore k 0 replace", payload, 1_000_000);
        assert!(matches!(&answer, Answer::Error(why) if why.contains(reason)), "{answer:?}");
        server.expect(&[("get k", "old")]);
    }
}
