//! The next number of a sequence, as described in docs/use/locks.md: the version of a key, which a
//! transaction increases if it is unchanged.
//!
//! Invariant: no two callers get the same number. A number is skipped if the answer to its caller
//! was lost.

use std::time::{Duration, Instant};

use bytes::Bytes;
use clients::client_access::{ClientAccess, Transport};
use clients::first_answering::first_answering;
use clients::member_client::CallError;
use etcd_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::request_op::Request;
use etcd_api::etcdserverpb::{Compare, PutRequest, RangeRequest, RequestOp, TxnRequest};

/// Time limit of one request.
const TIMEOUT: Duration = Duration::from_secs(10);

/// How long to repeat the attempt while other callers are faster.
const RETRY_LIMIT: Duration = Duration::from_secs(60);

/// Takes the next number of the sequence `name`, through the first endpoint that answers.
///
/// # Errors
/// One sentence. It tells whether a number may have been skipped.
pub async fn next(access: &ClientAccess, endpoints: &[String], name: &str) -> Result<i64, String> {
    let (member, _) = first_answering(access, endpoints, TIMEOUT).await?;
    take(KvClient::new(member.channel()), name).await
}

async fn take(mut client: KvClient<Transport>, name: &str) -> Result<i64, String> {
    let until = Instant::now() + RETRY_LIMIT;
    while Instant::now() < until {
        let look = RangeRequest { key: name.to_owned().into(), ..RangeRequest::default() };
        let found = client.range(look).await.map_err(CallError::from);
        let found = found.map_err(|error| error.why().to_owned())?;
        let version = found.into_inner().kvs.first().map_or(0, |pair| pair.version);
        match client.txn(advance(name, version)).await.map_err(CallError::from) {
            Ok(reply) if reply.get_ref().succeeded => return Ok(version + 1),
            // Another caller was faster and has that number.
            Ok(_) => {}
            Err(CallError::Refused(why)) => return Err(format!("refused: {why}")),
            Err(CallError::Unknown(why)) => {
                return Err(format!(
                    "{why}; number {} may have been taken for nothing: the next call gets another",
                    version + 1
                ));
            }
        }
    }
    Err(format!("others were faster for {RETRY_LIMIT:?}"))
}

/// Increases the key's version from `version`. The value is the new number, for people who read the
/// key.
fn advance(name: &str, version: i64) -> TxnRequest {
    let unmoved = Compare {
        result: CompareResult::Equal.into(),
        target: CompareTarget::Version.into(),
        key: name.to_owned().into(),
        range_end: Bytes::new(),
        target_union: Some(TargetUnion::Version(version)),
    };
    let value = (version + 1).to_string().into();
    let put = PutRequest { key: name.to_owned().into(), value, ..PutRequest::default() };
    TxnRequest {
        compare: vec![unmoved],
        success: vec![RequestOp { request: Some(Request::RequestPut(put)) }],
        failure: Vec::new(),
    }
}
