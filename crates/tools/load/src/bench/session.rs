//! The lease of a client, for loads that take locks or renew leases.

use std::time::Duration;

use clients::client_access::Transport;
use etcd_api::etcdserverpb::lease_client::LeaseClient;
use etcd_api::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseRevokeRequest,
};
use etcd_api::v3lockpb::lock_client::LockClient;
use etcd_api::v3lockpb::{LockRequest, UnlockRequest};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::REQUEST_TIMEOUT;
use super::operations::said;

/// How much longer than the load a lease lives without renewal.
const SPARE_TIME: Duration = Duration::from_secs(120);

/// Prefix of the locks' names.
const LOCKS: &str = "bench-lock";

/// A lease and its uses.
pub(super) struct Session {
    leases: LeaseClient<Transport>,
    locks: LockClient<Transport>,
    lease: i64,
    /// `None` until the first renewal.
    renewals: Option<Renewals>,
}

/// A stream of renewals.
struct Renewals {
    requests: mpsc::Sender<LeaseKeepAliveRequest>,
    replies: Streaming<LeaseKeepAliveResponse>,
}

impl Session {
    /// Grants a lease that lives longer than a load of this duration.
    pub(super) async fn open(channel: Transport, load: Duration) -> Result<Session, String> {
        let mut leases = LeaseClient::new(channel.clone());
        let ttl = i64::try_from((load + SPARE_TIME).as_secs()).unwrap_or(i64::MAX);
        let granted = leases.lease_grant(LeaseGrantRequest { ttl, id: 0 }).await.map_err(said)?;
        let lease = granted.into_inner().id;
        Ok(Session { leases, locks: LockClient::new(channel), lease, renewals: None })
    }

    /// Takes and releases the lock with this number.
    pub(super) async fn lock_and_unlock(&mut self, number: u64) -> Result<(), String> {
        let name = format!("{LOCKS}/{number:012}").into();
        let locked = self.locks.lock(LockRequest { name, lease: self.lease }).await;
        let key = locked.map_err(said)?.into_inner().key;
        self.locks.unlock(UnlockRequest { key }).await.map(drop).map_err(said)
    }

    pub(super) async fn keep_alive(&mut self) -> Result<(), String> {
        let renewed = tokio::time::timeout(REQUEST_TIMEOUT, self.renew()).await;
        let renewed = renewed.unwrap_or_else(|_| Err("a renewal was not answered".to_owned()));
        if renewed.is_err() {
            // A late answer would be mistaken for that of the next renewal.
            self.renewals = None;
        }
        renewed
    }

    async fn renew(&mut self) -> Result<(), String> {
        let request = LeaseKeepAliveRequest { id: self.lease };
        let renewals = match &mut self.renewals {
            Some(renewals) => {
                let sent = renewals.requests.send(request).await;
                sent.map_err(|_| "the stream of renewals has ended".to_owned())?;
                renewals
            }
            None => {
                let (requests, stream) = mpsc::channel(1);
                // Some servers send nothing, not even headers, before the first request.
                requests.try_send(request).map_err(|error| error.to_string())?;
                let replies = self.leases.lease_keep_alive(ReceiverStream::new(stream)).await;
                let replies = replies.map_err(said)?.into_inner();
                self.renewals.insert(Renewals { requests, replies })
            }
        };
        match renewals.replies.message().await.map_err(said)? {
            Some(reply) if reply.ttl > 0 => Ok(()),
            Some(_) => Err("the lease has ended".to_owned()),
            None => Err("the stream of renewals has ended".to_owned()),
        }
    }

    /// Revokes the lease, which also deletes its keys.
    pub(super) async fn close(mut self) -> Result<(), String> {
        let request = LeaseRevokeRequest { id: self.lease };
        self.leases.lease_revoke(request).await.map(drop).map_err(said)
    }
}
