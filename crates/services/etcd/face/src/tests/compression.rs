//! Compressed calls and large metadata, as grpc-go's server takes them.

use super::fake_core::{FakeCore, block_on};
use crate::wire::limits::MESSAGE_BYTES_MAX;
use crate::wire::pb;
use bytes::Bytes;
use etcd_api::etcdserverpb::kv_client::KvClient;
use tonic::codec::CompressionEncoding::Gzip;
use tonic::metadata::MetadataValue;
use tonic::{Code, Request};

fn put_of_bytes(bytes: usize) -> pb::PutRequest {
    let value = Bytes::from(vec![0; bytes]);
    pb::PutRequest { key: Bytes::from("k"), value, ..Default::default() }
}

#[test]
fn a_call_is_answered_compressed_if_it_came_so_and_only_then() {
    let core = FakeCore::start();
    block_on(async {
        let plain = KvClient::new(core.channel().await).accept_compressed(Gzip);
        let reply = plain.clone().put(put_of_bytes(1)).await.expect("taken");
        assert_eq!(reply.metadata().get("grpc-encoding"), None);
        let mut compressed = plain.send_compressed(Gzip);
        let reply = compressed.put(put_of_bytes(1 << 20)).await.expect("taken");
        assert_eq!(reply.metadata().get("grpc-encoding").expect("compressed"), "gzip");
        let mut request = Request::new(put_of_bytes(1));
        request.metadata_mut().insert("grpc-encoding", MetadataValue::from_static("snappy"));
        let refused = KvClient::new(core.channel().await).put(request).await.unwrap_err();
        assert_eq!(refused.code(), Code::Unimplemented);
        let text = "grpc: Decompressor is not installed for grpc-encoding \"snappy\"";
        assert_eq!(refused.message(), text);
    });
}

#[test]
#[ignore = "processes"]
fn a_message_that_unfolds_beyond_the_bound_is_refused() {
    let core = FakeCore::start();
    block_on(async {
        let mut client = KvClient::new(core.channel().await);
        client = client.send_compressed(Gzip).accept_compressed(Gzip);
        // 64 KiB on the wire.
        let refused = client.put(put_of_bytes(64 << 20)).await.unwrap_err();
        assert_eq!(refused.code(), Code::ResourceExhausted);
        let text = "grpc: received message after decompression larger than max";
        assert_eq!(refused.message(), format!("{text} {MESSAGE_BYTES_MAX}"));
        assert!(client.put(put_of_bytes(1)).await.is_ok(), "the connection goes on");
    });
}

#[test]
#[ignore = "processes"]
fn metadata_may_be_large() {
    let core = FakeCore::start();
    block_on(async {
        let mut client = KvClient::new(core.channel().await);
        let mut request = Request::new(put_of_bytes(1));
        let large = "x".repeat(2 << 20).parse().expect("text");
        request.metadata_mut().insert("large", large);
        client.put(request).await.expect("taken");
    });
}
