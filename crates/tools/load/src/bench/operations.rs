//! The requests of a client, as stock clients send them.

use std::ops::Range;

use bytes::Bytes;
use clients::client_access::Transport;
use etcd_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::request_op::Request as TxnRequestOp;
use etcd_api::etcdserverpb::{Compare, PutRequest, RangeRequest, RequestOp, TxnRequest};

use super::BenchPlan;

/// Sends the requests of one client.
pub(crate) struct Operations {
    client: KvClient<Transport>,
    value: Bytes,
}

/// The key with this number. All keys have the same length.
pub(crate) fn key(number: u64) -> Bytes {
    format!("bench/{number:012}").into()
}

impl Operations {
    pub(crate) fn new(channel: Transport, plan: &BenchPlan) -> Operations {
        let client = KvClient::new(channel).max_decoding_message_size(usize::MAX);
        Operations { client, value: vec![b'v'; plan.value_bytes].into() }
    }

    pub(crate) async fn put(&mut self, number: u64) -> Result<(), String> {
        let request = self.put_request(number);
        self.client.put(request).await.map(drop).map_err(said)
    }

    /// Writes several keys in one transaction.
    pub(crate) async fn put_all(&mut self, numbers: Range<u64>) -> Result<(), String> {
        let put = |number| RequestOp {
            request: Some(TxnRequestOp::RequestPut(self.put_request(number))),
        };
        let request = TxnRequest { success: numbers.map(put).collect(), ..TxnRequest::default() };
        self.client.txn(request).await.map(drop).map_err(said)
    }

    pub(crate) async fn get(&mut self, number: u64, serializable: bool) -> Result<(), String> {
        let request = RangeRequest { key: key(number), serializable, ..RangeRequest::default() };
        let reply = self.client.range(request).await.map_err(said)?;
        match reply.get_ref().kvs.first() {
            Some(_) => Ok(()),
            None => Err("a key that was written is not there".to_owned()),
        }
    }

    pub(crate) async fn range(&mut self, number: u64, keys: u32) -> Result<(), String> {
        let (key, range_end) = (key(number), key(number + u64::from(keys)));
        let request = RangeRequest { key, range_end, ..RangeRequest::default() };
        self.client.range(request).await.map(drop).map_err(said)
    }

    /// Reads the key's version, and writes if it is unchanged. If another client was faster, that
    /// is no failure.
    pub(crate) async fn compare_and_set(&mut self, number: u64) -> Result<(), String> {
        let look = RangeRequest { key: key(number), ..RangeRequest::default() };
        let found = self.client.range(look).await.map_err(said)?;
        let version = found.get_ref().kvs.first().map_or(0, |pair| pair.version);
        let unmoved = Compare {
            result: CompareResult::Equal.into(),
            target: CompareTarget::Version.into(),
            key: key(number),
            range_end: Bytes::new(),
            target_union: Some(TargetUnion::Version(version)),
        };
        let put = self.put_request(number);
        let request = TxnRequest {
            compare: vec![unmoved],
            success: vec![RequestOp { request: Some(TxnRequestOp::RequestPut(put)) }],
            failure: Vec::new(),
        };
        self.client.txn(request).await.map(drop).map_err(said)
    }

    fn put_request(&self, number: u64) -> PutRequest {
        PutRequest { key: key(number), value: self.value.clone(), ..PutRequest::default() }
    }
}

pub(crate) fn said(status: tonic::Status) -> String {
    format!("{:?}: {}", status.code(), status.message())
}
