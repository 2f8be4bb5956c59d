//! Limits of the connection: message sizes, malformed data, other protocols, floods of requests.

use super::fake_core::{FakeCore, block_on};
use crate::users::access_guard::described_calls;
use crate::wire::limits::{MESSAGE_BYTES_MAX, REQUEST_BYTES_MAX};
use crate::wire::pb;
use bytes::Bytes;
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use grpc::limits::SHUTDOWN_GRACE;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::Request;
use tonic::{Code, Status};

/// How long anything may take on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(20);

fn put_of_bytes(bytes: usize) -> pb::PutRequest {
    pb::PutRequest {
        key: Bytes::from("k"),
        value: Bytes::from(vec![0; bytes]),
        ..Default::default()
    }
}

#[test]
fn sizes_are_refused_as_etcd_refuses_them() {
    let core = FakeCore::start();
    block_on(async {
        let mut client = KvClient::new(core.channel().await);
        assert!(client.put(put_of_bytes(REQUEST_BYTES_MAX - 16)).await.is_ok());
        let refused = client.put(put_of_bytes(REQUEST_BYTES_MAX)).await.unwrap_err();
        assert_eq!(refused.code(), Code::InvalidArgument);
        assert_eq!(refused.message(), "etcdserver: request is too large");
        let refused = client.put(put_of_bytes(MESSAGE_BYTES_MAX)).await.unwrap_err();
        assert_eq!(refused.code(), Code::ResourceExhausted);
        let larger = MESSAGE_BYTES_MAX + 8;
        let text = format!("grpc: received message larger than max ({larger} vs. 2097152)");
        assert_eq!(refused.message(), text);
        assert!(client.put(put_of_bytes(1)).await.is_ok(), "the connection goes on");
    });
}

/// Trap: a service for operators has no route, or lacks the settings of the port.
#[test]
fn every_call_is_served_with_the_limit_on_messages() {
    let core = FakeCore::start();
    let larger = u32::try_from(MESSAGE_BYTES_MAX + 1).expect("a few MiB");
    // Only the prefix of a message: it is not compressed, and has this length.
    let prefix = Bytes::from([&[0], &larger.to_be_bytes()[..]].concat());
    let text = format!("grpc: received message larger than max ({larger} vs. 2097152)");
    block_on(async {
        let mut channel = core.channel().await;
        for (path, _) in described_calls().into_iter().filter(|(_, (sends_many, _))| !sends_many) {
            let body = Body::new(axum::body::Body::from(prefix.clone()));
            let call = Request::post(&path).header("content-type", "application/grpc").body(body);
            std::future::poll_fn(|context| channel.poll_ready(context)).await.expect("connected");
            let reply = channel.call(call.expect("a sound path")).await.expect("an answer");
            let status = Status::from_header_map(reply.headers()).expect("a refusal");
            assert_eq!(status.message(), text, "{path}");
        }
    });
}

#[test]
fn what_is_not_built_says_so() {
    let core = FakeCore::start();
    block_on(async {
        let mut client = MaintenanceClient::new(core.channel().await);
        let refused = client.downgrade(pb::DowngradeRequest::default()).await.unwrap_err();
        assert_eq!(refused.code(), Code::Unimplemented);
        assert!(refused.message().contains("Downgrade is not built yet"), "{refused}");
    });
}

#[test]
fn malformed_messages_are_errors_and_the_connection_goes_on() {
    let core = FakeCore::start();
    block_on(async {
        // A Put whose bytes are read as a Range: field 1 is a key, field 3 a lease, 2 a range end.
        let channel = core.channel().await;
        let mut grpc = tonic::client::Grpc::new(channel.clone());
        grpc.ready().await.unwrap();
        let path = tonic::codegen::http::uri::PathAndQuery::from_static("/etcdserverpb.KV/Txn");
        let codec: tonic_prost::ProstCodec<pb::PutRequest, pb::TxnResponse> = Default::default();
        let refused =
            grpc.unary(tonic::Request::new(put_of_bytes(3)), path, codec).await.unwrap_err();
        assert_eq!(refused.code(), Code::Internal);
        let mut client = KvClient::new(channel);
        assert!(client.put(put_of_bytes(1)).await.is_ok());
    });
}

#[test]
fn garbage_and_half_open_connections_leave_others_alone() {
    let core = FakeCore::start();
    let mut half_open = Vec::new();
    for _ in 0..50 {
        let mut stream = TcpStream::connect(core.address).expect("it listens");
        stream.write_all(b"PRI * HT").expect("it reads");
        half_open.push(stream);
    }
    let mut garbage = TcpStream::connect(core.address).expect("it listens");
    garbage.write_all(&[0xff; 4096]).expect("it reads");
    garbage.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    let mut rest = Vec::new();
    // The client must get an answer, an end or a reset, but not silence.
    match garbage.read_to_end(&mut rest) {
        Ok(_) => {}
        Err(error) => assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset),
    }
    block_on(async {
        let mut client = KvClient::new(core.channel().await);
        assert!(client.put(put_of_bytes(1)).await.is_ok());
    });
}

/// Sends a Range to the JSON gateway over HTTP/2, with these HPACK fields after `:method` and
/// `:scheme`. Returns whether its status is 200.
fn is_served(socket: &mut TcpStream, stream: u8, fields: &[u8]) -> bool {
    let (data, headers, reset) = (0, 1, 3);
    let block = [b"\x83\x86", fields].concat();
    for (kind, flags, payload) in [(headers, 4, &block[..]), (data, 1, br#"{"key": "aw=="}"#)] {
        let header = [0, 0, payload.len() as u8, kind, flags, 0, 0, 0, stream];
        socket.write_all(&[&header, payload].concat()).expect("it reads");
    }
    loop {
        let mut header = [0; 9];
        socket.read_exact(&mut header).expect("a frame");
        let mut payload = vec![0; usize::from(u16::from_be_bytes([header[1], header[2]]))];
        socket.read_exact(&mut payload).expect("a frame");
        if header[8] == stream {
            assert_ne!(header[3], reset, "stream {stream} is reset");
            if header[3] == headers {
                return payload[0] == 0x88;
            }
        }
    }
}

#[test]
fn any_authority_is_accepted_and_a_valid_one_is_still_judged() {
    let core = FakeCore::start();
    let mut socket = TcpStream::connect(core.address).expect("it listens");
    socket.set_read_timeout(Some(TIMEOUT)).expect("a timeout");
    let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    socket.write_all(preface).expect("it reads");
    // The path and a list of addresses enter the dynamic table, and are then named by their index.
    assert!(is_served(&mut socket, 1, b"\x44\x0c/v3/kv/range\x41\x07a:1,b:2"));
    assert!(is_served(&mut socket, 3, b"\xbf\xbe"));
    assert!(is_served(&mut socket, 5, b"\xbf\x81"), "an empty authority");
    assert!(!is_served(&mut socket, 7, b"\xbf\x7e\x0erebind.example"));
    assert!(!is_served(&mut socket, 9, b"\xc0\xbe"));
    assert!(is_served(&mut socket, 11, b"\xc0\xbf"));
}

#[test]
fn many_calls_share_a_connection() {
    let core = FakeCore::start();
    block_on(async {
        let channel = core.channel().await;
        let calls: Vec<_> = (0..500)
            .map(|number| {
                let mut client = KvClient::new(channel.clone());
                tokio::spawn(async move { client.put(put_of_bytes(number)).await })
            })
            .collect();
        let mut revisions = Vec::new();
        for call in calls {
            let reply = call.await.expect("no panic").expect("it is applied").into_inner();
            revisions.push(reply.header.expect("a header").revision);
        }
        revisions.sort_unstable();
        revisions.dedup();
        assert_eq!(revisions.len(), 500);
    });
}

#[test]
fn a_call_under_way_is_answered_though_the_node_stops() {
    let core = FakeCore::start();
    block_on(async {
        let mut client = KvClient::new(core.channel().await);
        core.feel(|mood| mood.silent = true);
        let mut call = tokio::spawn(async move { client.put(put_of_bytes(1)).await });
        while core.node.unanswered() == 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        core.node.stop();
        let early = tokio::time::timeout(Duration::from_millis(100), &mut call).await;
        assert!(early.is_err(), "it ended before it was answered: {early:?}");
        core.node.answer_all_stopping();
        let refused = call.await.expect("no panic").unwrap_err();
        assert_eq!(refused.code(), Code::Unavailable);
        assert_eq!(refused.message(), "etcdserver: server stopped");
    });
}

#[test]
fn a_call_without_an_answer_keeps_the_node_from_stopping_only_for_its_grace() {
    let core = FakeCore::start();
    block_on(async {
        let mut client = KvClient::new(core.channel().await);
        core.feel(|mood| mood.silent = true);
        let call = tokio::spawn(async move { client.put(put_of_bytes(1)).await });
        while core.node.unanswered() == 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        let begun = std::time::Instant::now();
        // Waits for the front end's thread, while the client keeps its connection.
        drop(core);
        let took = begun.elapsed();
        assert!(took >= SHUTDOWN_GRACE / 2, "the call was cut off after {took:?}");
        assert!(took < TIMEOUT, "stopping took {took:?}");
        assert!(call.await.expect("no panic").is_err());
    });
}
