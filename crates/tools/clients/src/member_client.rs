//! A client that talks to one member only, and reports the exact outcome of each request.
//!
//! [`CallError::Refused`] means that the request certainly had no effect, [`CallError::Unknown`]
//! that it may have had one. Not here: repeating requests, which would hide this difference.

use std::error::Error as _;
use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use etcd_api::etcdserverpb::auth_client::AuthClient;
use etcd_api::etcdserverpb::cluster_client::ClusterClient;
use etcd_api::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use etcd_api::etcdserverpb::kv_client::KvClient;
use etcd_api::etcdserverpb::lease_client::LeaseClient;
use etcd_api::etcdserverpb::maintenance_client::MaintenanceClient;
use etcd_api::etcdserverpb::request_op::Request as TxnRequestOp;
use etcd_api::etcdserverpb::watch_client::WatchClient;
use etcd_api::etcdserverpb::{
    AuthUserGetRequest, CompactionRequest, Compare, DeleteRangeRequest, LeaseGrantRequest,
    LeaseKeepAliveRequest, LeaseRevokeRequest, LeaseTimeToLiveRequest, Member, MemberAddRequest,
    MemberListRequest, MemberPromoteRequest, MemberRemoveRequest, MoveLeaderRequest, PutRequest,
    RangeRequest, RequestOp, SnapshotRequest, StatusRequest, StatusResponse, TxnRequest,
};
use tokio_stream::StreamExt;
use tonic::{Code, Status};

use crate::client_access::{ClientAccess, Transport, innermost};

/// How a request failed, and whether it may have had an effect.
#[derive(Debug, Clone)]
pub enum CallError {
    /// The member refused the request: it has no effect, now or later.
    Refused(String),
    /// The request may have taken effect, or may still do so.
    Unknown(String),
}

impl CallError {
    /// The reason alone, for requests without an effect.
    pub fn why(&self) -> &str {
        let (CallError::Refused(why) | CallError::Unknown(why)) = self;
        why
    }
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CallError::Refused(why) => write!(f, "refused: {why}"),
            CallError::Unknown(why) => write!(f, "outcome unknown: {why}"),
        }
    }
}

impl std::error::Error for CallError {}

impl From<Status> for CallError {
    fn from(status: Status) -> CallError {
        let mut text = format!("{:?}: {}", status.code(), status.message());
        if let Some(cause) = status.source() {
            text = format!("{text}: {}", innermost(cause));
        }
        // Without a user, changes of members are refused as if by an unknown one.
        let nameless = ["user name is empty", "user name not found"];
        if nameless.iter().any(|why| status.message().ends_with(why)) {
            text.push_str(" (authentication is on: use --user)");
        }
        match status.code() {
            Code::InvalidArgument
            | Code::NotFound
            | Code::AlreadyExists
            | Code::PermissionDenied
            | Code::Unauthenticated
            | Code::FailedPrecondition
            | Code::OutOfRange
            | Code::ResourceExhausted
            | Code::Unimplemented => CallError::Refused(text),
            _ => CallError::Unknown(text),
        }
    }
}

/// A version of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Versioned {
    pub key: Vec<u8>,
    pub value: Vec<u8>,
    /// The revision that wrote it.
    pub mod_revision: u64,
}

#[derive(Debug, Clone)]
pub struct MemberClient {
    channel: Transport,
}

impl MemberClient {
    /// Connects to `address` (`host:port` or a URL) without TLS. `timeout` applies to every
    /// request.
    pub async fn connect(address: &str, timeout: Duration) -> Result<MemberClient, String> {
        MemberClient::connect_by(&ClientAccess::default(), address, timeout).await
    }

    /// Connects with the TLS and login settings of `access`.
    pub async fn connect_by(
        access: &ClientAccess,
        address: &str,
        timeout: Duration,
    ) -> Result<MemberClient, String> {
        Ok(MemberClient::over(access.channel(address, timeout).await?))
    }

    /// A client for an existing connection.
    pub fn over(channel: Transport) -> MemberClient {
        MemberClient { channel }
    }

    /// The connection, for services without a method here.
    pub fn channel(&self) -> Transport {
        self.channel.clone()
    }

    /// Writes a key. Returns the revision of the write.
    pub async fn put(&self, key: &[u8], value: &[u8]) -> Result<u64, CallError> {
        self.put_leased(key, value, 0).await
    }

    /// Writes a key that belongs to a lease; 0: to none.
    pub async fn put_leased(&self, key: &[u8], value: &[u8], lease: i64) -> Result<u64, CallError> {
        let (key, value) = (Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        let request = PutRequest { key, value, lease, ..PutRequest::default() };
        let reply = KvClient::new(self.channel.clone()).put(request).await?.into_inner();
        Ok(revision(reply.header.map(|header| header.revision)))
    }

    /// Linearizable read: returns the revision of the keyspace, and the key if it exists.
    pub async fn get(&self, key: &[u8]) -> Result<(u64, Option<Versioned>), CallError> {
        self.get_at(key, 0).await
    }

    /// Reads the key at a revision; 0: the current one.
    pub async fn get_at(&self, key: &[u8], at: u64) -> Result<(u64, Option<Versioned>), CallError> {
        let at = i64::try_from(at).unwrap_or(i64::MAX);
        let key = Bytes::copy_from_slice(key);
        let request = RangeRequest { key, revision: at, ..RangeRequest::default() };
        let reply = KvClient::new(self.channel.clone()).range(request).await?.into_inner();
        let at = revision(reply.header.map(|header| header.revision));
        Ok((at, reply.kvs.into_iter().next().map(versioned)))
    }

    /// Reads the key from the member's own state, which may be outdated.
    pub async fn local_get(&self, key: &[u8]) -> Result<(u64, Option<Versioned>), CallError> {
        let key = Bytes::copy_from_slice(key);
        let request = RangeRequest { key, serializable: true, ..RangeRequest::default() };
        let reply = KvClient::new(self.channel.clone()).range(request).await?.into_inner();
        let at = revision(reply.header.map(|header| header.revision));
        Ok((at, reply.kvs.into_iter().next().map(versioned)))
    }

    /// Deletes all keys under `prefix`. Returns the revision.
    pub async fn delete_prefix(&self, prefix: &[u8]) -> Result<u64, CallError> {
        let (key, range_end) = (Bytes::copy_from_slice(prefix), prefix_end(prefix));
        let request = DeleteRangeRequest { key, range_end, ..DeleteRangeRequest::default() };
        let reply = KvClient::new(self.channel.clone()).delete_range(request).await?;
        Ok(revision(reply.into_inner().header.map(|header| header.revision)))
    }

    /// Compacts the history below the revision `at`.
    pub async fn compact(&self, at: u64) -> Result<(), CallError> {
        let at = i64::try_from(at).unwrap_or(i64::MAX);
        let request = CompactionRequest { revision: at, ..CompactionRequest::default() };
        KvClient::new(self.channel.clone()).compact(request).await?;
        Ok(())
    }

    /// Reads all keys under `prefix` from the member's own state, which may be outdated.
    pub async fn local_range(&self, prefix: &[u8]) -> Result<(u64, Vec<Versioned>), CallError> {
        let (key, range_end) = prefix_range(prefix);
        let request =
            RangeRequest { key, range_end, serializable: true, ..RangeRequest::default() };
        let client = KvClient::new(self.channel.clone());
        let client = client.max_decoding_message_size(usize::MAX);
        let reply = { client }.range(request).await?.into_inner();
        let at = revision(reply.header.map(|header| header.revision));
        Ok((at, reply.kvs.into_iter().map(versioned).collect()))
    }

    /// Writes `key` if it has the value `expect` (`None`: does not exist). Returns whether it did,
    /// and the revision of the write or of the comparison.
    pub async fn compare_and_set(
        &self,
        key: &[u8],
        expect: Option<&[u8]>,
        set: &[u8],
    ) -> Result<(bool, u64), CallError> {
        let (key, value) = (Bytes::copy_from_slice(key), Bytes::copy_from_slice(set));
        let (target, union) = match expect {
            Some(value) => {
                (CompareTarget::Value, TargetUnion::Value(Bytes::copy_from_slice(value)))
            }
            None => (CompareTarget::Create, TargetUnion::CreateRevision(0)),
        };
        let compare = Compare {
            result: CompareResult::Equal.into(),
            target: target.into(),
            key: key.clone(),
            range_end: Bytes::new(),
            target_union: Some(union),
        };
        let put = PutRequest { key, value, ..PutRequest::default() };
        let request = TxnRequest {
            compare: vec![compare],
            success: vec![RequestOp { request: Some(TxnRequestOp::RequestPut(put)) }],
            failure: Vec::new(),
        };
        let reply = KvClient::new(self.channel.clone()).txn(request).await?.into_inner();
        Ok((reply.succeeded, revision(reply.header.map(|header| header.revision))))
    }

    /// Grants a lease of `ttl` seconds. Returns its id and the granted seconds.
    pub async fn grant_lease(&self, ttl: i64) -> Result<(i64, i64), CallError> {
        let request = LeaseGrantRequest { ttl, id: 0 };
        let reply = LeaseClient::new(self.channel.clone()).lease_grant(request).await?;
        let reply = reply.into_inner();
        Ok((reply.id, reply.ttl))
    }

    /// Renews a lease. Returns its new time to live in seconds; 0 or less if it does not exist. The
    /// caller must limit the time.
    pub async fn renew_lease(&self, id: i64) -> Result<i64, CallError> {
        let request = tokio_stream::once(LeaseKeepAliveRequest { id });
        // Keep the request stream open: its end might overtake the answer.
        let requests = request.chain(tokio_stream::pending());
        let mut client = LeaseClient::new(self.channel.clone());
        let mut replies = client.lease_keep_alive(requests).await?.into_inner();
        let reply = replies.message().await?;
        reply.map(|reply| reply.ttl).ok_or_else(|| CallError::Unknown("no answer".to_owned()))
    }

    pub async fn revoke_lease(&self, id: i64) -> Result<(), CallError> {
        let request = LeaseRevokeRequest { id };
        LeaseClient::new(self.channel.clone()).lease_revoke(request).await?;
        Ok(())
    }

    /// The keys of a lease; `None` if it does not exist.
    pub async fn leased_keys(&self, id: i64) -> Result<Option<Vec<Vec<u8>>>, CallError> {
        let request = LeaseTimeToLiveRequest { id, keys: true };
        let reply = LeaseClient::new(self.channel.clone()).lease_time_to_live(request).await?;
        let reply = reply.into_inner();
        let keys = reply.keys.into_iter().map(Vec::from).collect();
        Ok((reply.granted_ttl > 0).then_some(keys))
    }

    pub async fn user_roles(&self, name: &str) -> Result<Vec<String>, CallError> {
        let request = AuthUserGetRequest { name: name.to_owned() };
        let reply = AuthClient::new(self.channel.clone()).user_get(request).await?;
        Ok(reply.into_inner().roles)
    }

    /// The status of the member.
    pub async fn status(&self) -> Result<StatusResponse, CallError> {
        let mut client = MaintenanceClient::new(self.channel.clone());
        Ok(client.status(StatusRequest {}).await?.into_inner())
    }

    /// A whole backup, in memory.
    pub async fn snapshot(&self) -> Result<Vec<u8>, CallError> {
        let mut client = MaintenanceClient::new(self.channel.clone());
        let mut parts = client.snapshot(SnapshotRequest {}).await?.into_inner();
        let mut file = Vec::new();
        while let Some(part) = parts.message().await? {
            file.extend_from_slice(&part.blob);
        }
        Ok(file)
    }

    /// The members of the cluster, according to this member.
    pub async fn members(&self) -> Result<Vec<Member>, CallError> {
        let mut client = ClusterClient::new(self.channel.clone());
        let request = MemberListRequest { linearizable: false };
        Ok(client.member_list(request).await?.into_inner().members)
    }

    /// The members of the cluster, by a linearizable read.
    pub async fn members_now(&self) -> Result<Vec<Member>, CallError> {
        let mut client = ClusterClient::new(self.channel.clone());
        let request = MemberListRequest { linearizable: true };
        Ok(client.member_list(request).await?.into_inner().members)
    }

    /// Adds a member with this peer URL. Returns its id and the list of members.
    pub async fn add_member(
        &self,
        peer_url: &str,
        is_learner: bool,
    ) -> Result<(u64, Vec<Member>), CallError> {
        let request = MemberAddRequest { peer_ur_ls: vec![peer_url.to_owned()], is_learner };
        let mut client = ClusterClient::new(self.channel.clone());
        let reply = client.member_add(request).await?.into_inner();
        Ok((reply.member.map_or(0, |member| member.id), reply.members))
    }

    /// Removes a member for ever. Returns the remaining members.
    pub async fn remove_member(&self, id: u64) -> Result<Vec<Member>, CallError> {
        let mut client = ClusterClient::new(self.channel.clone());
        let reply = client.member_remove(MemberRemoveRequest { id }).await?;
        Ok(reply.into_inner().members)
    }

    /// Makes a learner a voter.
    pub async fn promote_member(&self, id: u64) -> Result<(), CallError> {
        let mut client = ClusterClient::new(self.channel.clone());
        client.member_promote(MemberPromoteRequest { id }).await?;
        Ok(())
    }

    /// Transfers the leadership to another voter. This client must be connected to the leader.
    pub async fn move_leader(&self, to: u64) -> Result<(), CallError> {
        let mut client = MaintenanceClient::new(self.channel.clone());
        client.move_leader(MoveLeaderRequest { target_id: to }).await?;
        Ok(())
    }

    /// A client of the watch service. Its streams have no deadline.
    pub fn watch_client(&self) -> WatchClient<Transport> {
        WatchClient::new(self.channel.clone()).max_decoding_message_size(usize::MAX)
    }
}

/// First key and end of the range of all keys that begin with `prefix`; an empty prefix means all
/// keys.
pub fn prefix_range(prefix: &[u8]) -> (Bytes, Bytes) {
    // Keys are never empty, so the smallest one is a zero byte.
    let key: &[u8] = if prefix.is_empty() { &[0] } else { prefix };
    (Bytes::copy_from_slice(key), prefix_end(prefix))
}

/// The end of the range of keys that begin with `prefix`, as etcd's clients compute it.
pub fn prefix_end(prefix: &[u8]) -> Bytes {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < u8::MAX {
            end.push(last + 1);
            return end.into();
        }
    }
    Bytes::from_static(&[0])
}

/// Negative revisions become 0. The checks of order then report the member that sent one.
pub fn revision(of_header: Option<i64>) -> u64 {
    of_header.and_then(|revision| u64::try_from(revision).ok()).unwrap_or(0)
}

fn versioned(pair: etcd_api::mvccpb::KeyValue) -> Versioned {
    let mod_revision = revision(Some(pair.mod_revision));
    Versioned { key: pair.key.into(), value: pair.value.into(), mod_revision }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client_access::CONNECT_TIMEOUT;

    #[test]
    fn a_prefix_ends_where_the_next_one_starts() {
        assert_eq!(prefix_end(b"a"), b"b"[..]);
        assert_eq!(prefix_end(b"a\xff\xff"), b"b"[..]);
        assert_eq!(prefix_end(b"\xff"), [0][..]);
        assert_eq!(prefix_end(b""), [0][..]);
    }

    #[tokio::test]
    async fn who_does_not_listen_is_said_to_refuse() {
        let free = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = free.local_addr().expect("its address").to_string();
        drop(free);
        let refusal =
            MemberClient::connect(&address, CONNECT_TIMEOUT).await.expect_err("no server listens");
        assert!(refusal.contains(&address) && refusal.contains("refused"), "{refusal}");
    }

    #[test]
    fn only_a_refusal_by_the_protocol_is_certain() {
        let refused = CallError::from(Status::new(Code::InvalidArgument, "key is not provided"));
        assert!(matches!(refused, CallError::Refused(_)));
        for code in [Code::Unavailable, Code::DeadlineExceeded, Code::Unknown, Code::Internal] {
            assert!(matches!(CallError::from(Status::new(code, "")), CallError::Unknown(_)));
        }
    }
}
