//! Clients that send what is no request, or only half of one.

use crate::client::{ANYONE, Client, Server, batch, frame, produce};
use kafka_protocol::messages::ApiVersionsRequest;
use kafka_protocol::protocol::StrBytes;
use std::io::{Read, Write};
use std::net::Shutdown;

fn versions() -> ApiVersionsRequest {
    let word = || StrBytes::from_static_str("test");
    ApiVersionsRequest::default()
        .with_client_software_name(word())
        .with_client_software_version(word())
}

/// The server still serves a client.
fn is_well(server: &Server) {
    assert_eq!(server.connect().ask(versions()).error_code, 0);
}

fn write(client: &mut Client, bytes: &[u8]) {
    client.stream.write_all(bytes).expect("it listens");
}

#[test]
fn bad_bytes_end_only_their_own_connection() {
    let server = Server::start();
    let mut neighbour = server.with_topic("orders", 1);
    let whole = frame(&produce("orders", batch(ANYONE, &["a"])), 0);
    let mut unknown_call = whole.clone();
    unknown_call[4..6].copy_from_slice(&999_i16.to_be_bytes());
    let mut unknown_version = whole.clone();
    unknown_version[6..8].copy_from_slice(&99_i16.to_be_bytes());
    let mut short = whole.clone();
    short.truncate(40);
    short[..4].copy_from_slice(&36_u32.to_be_bytes());
    let cases: [&[u8]; 8] = [
        b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
        &[0xff; 64],
        &[0; 64],
        &[0, 0, 0, 1, 0, 18],
        &[0x7f, 0xff, 0xff, 0xff, 0, 0],
        &unknown_call,
        &unknown_version,
        &short,
    ];
    for bytes in cases {
        let mut client = server.connect();
        write(&mut client, bytes);
        assert!(client.is_dismissed(), "{bytes:?}");
    }
    assert_eq!(neighbour.produce(produce("orders", batch(ANYONE, &["b"]))).base_offset, 0);
    assert_eq!(neighbour.values("orders", 0), ["b"]);
    is_well(&server);
}

#[test]
fn a_request_counts_only_when_it_is_whole() {
    let server = Server::start();
    let mut neighbour = server.with_topic("orders", 1);
    let whole = frame(&produce("orders", batch(ANYONE, &["half"])), 0);
    for length in [1, 5, 30, whole.len() - 1] {
        let mut client = server.connect();
        write(&mut client, &whole[..length]);
        client.stream.shutdown(Shutdown::Write).expect("it is open");
        assert!(client.is_dismissed(), "{length}");
    }
    // Slowly, and with the next request right behind it.
    let mut client = server.connect();
    let both = [whole, frame(&produce("orders", batch(ANYONE, &["next"])), 1)].concat();
    for piece in both.chunks(both.len() / 7) {
        write(&mut client, piece);
        std::thread::sleep(std::time::Duration::from_millis(5));
    }
    for offset in [0, 1] {
        let answer = client.receive::<kafka_protocol::messages::ProduceRequest>();
        assert_eq!(answer.responses[0].partition_responses[0].base_offset, offset);
    }
    assert_eq!(neighbour.values("orders", 0), ["half", "next"]);
}

/// A client that is newer than the server asks again, in a version that it finds in the answer.
#[test]
fn a_newer_client_learns_which_versions_are_served() {
    let server = Server::start();
    let mut client = server.connect();
    let mut newer = frame(&versions(), 7);
    newer[6..8].copy_from_slice(&99_i16.to_be_bytes());
    write(&mut client, &newer);
    let mut head = [0; 14];
    client.stream.read_exact(&mut head).expect("an answer in version 0");
    let length = u32::from_be_bytes(head[..4].try_into().expect("4 bytes")) as usize;
    assert_eq!(head[4..10], [0, 0, 0, 7, 0, 35]);
    let count = u32::from_be_bytes(head[10..].try_into().expect("4 bytes")) as usize;
    assert_eq!(length, 4 + 2 + 4 + 6 * count);
    let mut listed = vec![0; 6 * count];
    client.stream.read_exact(&mut listed).expect("all calls");
    let is_own = |call: &[u8]| call[..2] == [0, 18] && call[4..] == [0, 4];
    assert!(listed.chunks(6).any(is_own), "{listed:?}");
}
