//! The order of messages, where other servers have gone wrong.

use crate::client::{Client, Server, kinds};
use std::io::{Read, Write};

const TLS_REQUEST: u32 = 80_877_103;
const GSS_REQUEST: u32 = 80_877_104;

const SYNC: (u8, &[u8]) = (b'S', b"");
const FLUSH: (u8, &[u8]) = (b'H', b"");
const BIND: (u8, &[u8]) = (b'B', b"\0\0\0\0\0\0\0\0");
const EXECUTE: (u8, &[u8]) = (b'E', b"\0\0\0\0\0");

fn parse(text: &str) -> Vec<u8> {
    format!("\0{text}\0\0\0").into_bytes()
}

#[test]
fn the_extended_protocol_keeps_its_order() {
    let server = Server::start();
    let mut client = server.log_in();
    client.query("create table t (a int primary key)");
    errors_skip_to_sync(&mut client);
    a_flush_is_answered(&mut client);
    a_row_limit_suspends(&mut client);
    numbers_have_their_own_types(&mut client);
}

/// An error is sent at once. What follows it is skipped up to Sync, and nothing is committed.
fn errors_skip_to_sync(client: &mut Client) {
    let insert = parse("insert into t values (1)");
    let wrong = parse("select 1 / 0");
    client.send(&[(b'P', &insert), BIND, EXECUTE, (b'P', &wrong), BIND, EXECUTE]);
    let answer = client.until(b'E');
    assert!(kinds(&answer).starts_with("12C"), "{}", kinds(&answer));
    client.send(&[(b'P', &insert), BIND, EXECUTE, SYNC]);
    assert_eq!(kinds(&client.until(b'Z')), "Z");
    assert_eq!(client.query("select count(*) from t"), ["0", "SELECT 1"]);
}

fn a_flush_is_answered(client: &mut Client) {
    let select = parse("select 7");
    client.send(&[(b'P', &select), (b'D', b"S\0"), FLUSH]);
    assert_eq!(kinds(&client.until(b'T')), "1tT");
    client.send(&[BIND, EXECUTE, FLUSH]);
    assert_eq!(kinds(&client.until(b'C')), "2DC");
    // A simple query may follow without a Sync.
    assert_eq!(client.query("select 8"), ["8", "SELECT 1"]);
}

fn a_row_limit_suspends(client: &mut Client) {
    let series = parse("select * from generate_series(1, 2)");
    let two_rows: (u8, &[u8]) = (b'E', b"\0\0\0\0\x02");
    client.send(&[(b'P', &series), BIND, two_rows, two_rows, SYNC]);
    assert_eq!(kinds(&client.until(b'Z')), "12DDsCZ");
}

fn numbers_have_their_own_types(client: &mut Client) {
    let select = parse("select 1::int2, 2::int4, 3::int8");
    client.send(&[(b'P', &select), (b'D', b"S\0"), SYNC]);
    let answer = client.until(b'Z');
    let (_, columns) = answer.iter().find(|(kind, _)| *kind == b'T').expect("a description");
    // Name, table, attribute, and then the type.
    let types = columns[2..].split(|byte| *byte == 0).count();
    assert!(types > 3);
    for (name, oid) in [("int2", 21u32), ("int4", 23), ("int8", 20)] {
        let start = [name.as_bytes(), &[0; 7], &oid.to_be_bytes()].concat();
        assert!(columns.windows(start.len()).any(|part| part == start), "{name}: {columns:?}");
    }
}

#[test]
fn a_connection_begins_as_every_client_expects() {
    let server = Server::start();
    // Encryption is asked for first, and refused by a port without a certificate.
    let mut client = Client { stream: server.connect(), cancel_key: Vec::new() };
    for request in [GSS_REQUEST, TLS_REQUEST] {
        client.send_packet(&request.to_be_bytes());
        let mut answer = [0];
        client.stream.read_exact(&mut answer).expect("one byte");
        assert_eq!(answer, *b"N");
    }
    // A newer minor version is negotiated down.
    client.start(3 << 16 | 2);
    let greeting = client.until(b'Z');
    assert!(kinds(&greeting).starts_with("vRS"), "{}", kinds(&greeting));
    assert_eq!(greeting[0].1, [0, 3, 0, 0, 0, 0, 0, 0]);

    // Bytes behind the question would count as encrypted.
    let mut stream = server.connect();
    let packet = [&8u32.to_be_bytes()[..], &TLS_REQUEST.to_be_bytes(), b"Q"].concat();
    stream.write_all(&packet).expect("it listens");
    let mut rest = Vec::new();
    // The connection may also be reset.
    drop(stream.read_to_end(&mut rest));
    assert_eq!(rest, b"");
}

#[test]
fn a_copy_that_fails_leaves_the_session_alive() {
    let server = Server::start();
    let mut client = server.log_in();
    client.query("create table t (a int, b text)");
    client.send(&[(b'Q', b"copy t from stdin\0")]);
    client.until(b'G');
    client.send(&[(b'd', b"1\tone\n"), (b'f', b"enough\0")]);
    assert_eq!(kinds(&client.until(b'Z')), "EZ");
    client.send(&[(b'Q', b"copy t from stdin\0")]);
    client.until(b'G');
    client.send(&[(b'd', b"1\tone\nx\ttwo\n"), (b'c', b"")]);
    let refused = client.until(b'Z');
    let place = b"WCOPY t, line 2, column a: \"x\"\0";
    assert!(refused[0].1.windows(place.len()).any(|text| text == place), "{refused:?}");
    // The line shows that the file has another delimiter.
    client.send(&[(b'Q', b"copy t from stdin csv\0")]);
    client.until(b'G');
    client.send(&[(b'd', b"1,one\n2;two\n"), (b'c', b"")]);
    let refused = client.until(b'Z');
    let place = b"WCOPY t, line 2: \"2;two\"\0";
    assert!(refused[0].1.windows(place.len()).any(|text| text == place), "{refused:?}");
    // The rest of the file would be one value.
    client.send(&[(b'Q', b"copy t from stdin csv\0")]);
    client.until(b'G');
    client.send(&[(b'd', b"1,one\n2,\"two\n3,three\n"), (b'c', b"")]);
    let refused = client.until(b'Z');
    let place = b"Munterminated CSV quoted field\0WCOPY t, line 2\0";
    assert!(refused[0].1.windows(place.len()).any(|text| text == place), "{refused:?}");
    client.send(&[(b'Q', b"copy t from stdin\0")]);
    client.until(b'G');
    client.send(&[(b'd', b"1\tone\n2\tt"), (b'd', b"wo\n"), (b'c', b"")]);
    assert_eq!(kinds(&client.until(b'Z')), "CZ");
    assert_eq!(client.query("select * from t order by a"), ["1|one", "2|two", "SELECT 2"]);
    // Answers to earlier messages leave with the one that asks for data.
    let (other, copy) = (parse("select 1"), parse("copy t from stdin"));
    client.send(&[(b'P', &other), (b'P', &other), (b'P', &other), (b'P', &copy), BIND, EXECUTE]);
    client.until(b'G');
    client.send(&[(b'd', b"3\tthree\n"), (b'c', b""), SYNC]);
    assert_eq!(kinds(&client.until(b'Z')), "CZ");
    assert_eq!(client.query("delete from t where a = 3"), ["DELETE 1"]);
    client.send(&[(b'Q', b"copy t to stdout\0")]);
    assert_eq!(kinds(&client.until(b'Z')), "HddcCZ");
}
