//! The queue of a lock: the lease whose key was created first holds the lock. Each waiter watches
//! only the one directly before it, so that a release wakes one waiter and not all.
//!
//! Chubby's and ZooKeeper's recipes and etcd's server do the same. Invariants: a place exists only
//! while its lease lives and its key exists. A caller that leaves while it waits also leaves the
//! queue, whatever step was in progress.
//!
//! A holder may believe that it has the lock after it lost it. Only the fencing token protects
//! against that: the revision at which the holder's key was created (docs/use/locks.md).
//!
//! All requests go to the KV service on the caller's behalf, so that its permissions apply.

use crate::admission::Admitted;
use crate::deadline;
use crate::key_watch::KeyWatch;
use crate::keyspace_service::KeyspaceService;
use crate::lease_service::LeaseService;
use crate::refusal;
use crate::wire::errors::{CANCELED, DEADLINE_EXCEEDED, STOPPED};
use crate::wire::keyspace_request::key_range;
use crate::wire::lock::{Entered, Line, Place, SESSION_TTL_S, session_expired};
use crate::wire::{ProtocolError, pb};
use etcd_api::etcdserverpb::kv_server::Kv;
use etcd_api::etcdserverpb::lease_server::Lease;
use keyspace::EventKind;
use keyspace::range::KeyRange;
use node::NodeHandle;
use std::sync::Arc;
use std::time::Duration;
use store::Caller;
use tokio::sync::oneshot;
use tonic::metadata::MetadataMap;
use tonic::{Extensions, Request, Status};

/// The caller for whom requests are made.
#[derive(Clone)]
pub(crate) struct OnBehalf {
    metadata: MetadataMap,
    extensions: Extensions,
}

impl OnBehalf {
    /// Splits a request into its caller and its message.
    pub(crate) fn of<T>(request: Request<T>) -> (OnBehalf, T) {
        let (metadata, extensions, message) = request.into_parts();
        (OnBehalf { metadata, extensions }, message)
    }

    fn request<T>(&self, message: T) -> Request<T> {
        Request::from_parts(self.metadata.clone(), self.extensions.clone(), message)
    }

    /// The user that the admission identified.
    pub(crate) fn caller(&self) -> Option<Caller> {
        self.extensions.get::<Admitted>().and_then(Admitted::caller)
    }

    /// The timeout that the client set, if any.
    fn max_wait(&self) -> Option<Duration> {
        deadline::asked(&self.metadata)
    }

    /// For steps that must finish even if the caller's time is over.
    fn without_deadline(mut self) -> OnBehalf {
        self.metadata.remove("grpc-timeout");
        self
    }
}

/// The locks of one runtime; clones share everything.
#[derive(Clone)]
pub(crate) struct LockQueue {
    handle: NodeHandle,
    keyspace: Arc<KeyspaceService>,
    leases: Arc<LeaseService>,
}

/// A caller holds the lock, or leads.
pub(crate) struct Turn {
    pub(crate) place: Place,
    /// Header of the reply that showed it.
    pub(crate) header: Option<pb::ResponseHeader>,
}

impl LockQueue {
    pub(crate) fn new(
        handle: NodeHandle,
        keyspace: Arc<KeyspaceService>,
        leases: Arc<LeaseService>,
    ) -> LockQueue {
        LockQueue { handle, keyspace, leases }
    }

    pub(crate) fn handle(&self) -> &NodeHandle {
        &self.handle
    }

    /// The caller's lease. If it has none, grants one that lives for a minute.
    pub(crate) async fn lease(&self, caller: &OnBehalf, lease: i64) -> Result<i64, Status> {
        if lease != 0 {
            return Ok(lease);
        }
        let grant = pb::LeaseGrantRequest { id: 0, ttl: SESSION_TTL_S };
        let granted = self.leases.lease_grant(caller.request(grant)).await?;
        Ok(granted.into_inner().id)
    }

    /// Reads on the caller's behalf.
    pub(crate) async fn range(
        &self,
        caller: &OnBehalf,
        range: pb::RangeRequest,
    ) -> Result<pb::RangeResponse, Status> {
        Ok(self.keyspace.range(caller.request(range)).await?.into_inner())
    }

    /// Compares and writes on the caller's behalf.
    pub(crate) async fn txn(
        &self,
        caller: &OnBehalf,
        txn: pb::TxnRequest,
    ) -> Result<pb::TxnResponse, Status> {
        Ok(self.keyspace.txn(caller.request(txn)).await?.into_inner())
    }

    /// Deletes a key on the caller's behalf.
    pub(crate) async fn delete(
        &self,
        caller: &OnBehalf,
        delete: pb::DeleteRangeRequest,
    ) -> Result<pb::DeleteRangeResponse, Status> {
        Ok(self.keyspace.delete_range(caller.request(delete)).await?.into_inner())
    }

    /// Enters a queue, and returns once the lease is first. Dropping the future leaves the queue.
    /// `lost` makes the error for a place that was lost before.
    pub(crate) async fn wait_for_turn(
        &self,
        caller: OnBehalf,
        (line, lease, value): (Line, i64, bytes::Bytes),
        lost: fn() -> ProtocolError,
    ) -> Result<Turn, Status> {
        let (answer, answered) = oneshot::channel();
        let (queue, max_wait) = (self.clone(), caller.max_wait());
        // The client's deadline limits the whole wait, not its single steps. A step that the log
        // accepts after the deadline must still be noticed, so that its key can be removed.
        let caller = caller.without_deadline();
        tokio::spawn(async move { queue.serve(caller, (line, lease, value), lost, answer).await });
        let told = async { answered.await.unwrap_or_else(|_| Err(refusal::status(STOPPED))) };
        match max_wait {
            None => told.await,
            Some(time) => {
                let told = tokio::time::timeout(time, told).await;
                told.unwrap_or_else(|_| Err(refusal::status(DEADLINE_EXCEEDED)))
            }
        }
    }

    /// Runs in a task of its own: if the caller leaves, a key with unknown outcome must still be
    /// removed.
    async fn serve(
        self,
        caller: OnBehalf,
        (line, lease, value): (Line, i64, bytes::Bytes),
        lost: fn() -> ProtocolError,
        mut answer: oneshot::Sender<Result<Turn, Status>>,
    ) {
        let entered = match self.enter(&caller, (&line, lease, value)).await {
            Ok(entered) => entered,
            Err(status) => {
                // The caller may have gone.
                let _ = answer.send(Err(status));
                return;
            }
        };
        let place = &entered.place;
        let turn = if entered.is_first {
            Ok(Turn { place: place.clone(), header: entered.header })
        } else {
            tokio::select! {
                turn = self.wait(&caller, (&line, place), lost) => turn,
                () = answer.closed() => Err(refusal::status(CANCELED)),
                () = self.handle.stopping() => Err(refusal::status(STOPPED)),
            }
        };
        let failed = turn.is_err();
        let unheard = answer.send(turn).is_err();
        // Keep a place that the lease had before this call: an earlier call may have reported it as
        // held.
        if (failed || (unheard && !entered.found))
            && let Err(status) = self.txn(&caller, entered.withdraw()).await
        {
            // The end of the lease will delete the key.
            tracing::debug!(%status, "a place in a line could not be given up");
        }
    }

    async fn enter(
        &self,
        caller: &OnBehalf,
        (line, lease, value): (&Line, i64, bytes::Bytes),
    ) -> Result<Entered, Status> {
        let reply = self.txn(caller, line.enter(lease, value)).await?;
        let entered = line.entered(lease, reply);
        entered.ok_or_else(|| Status::unknown("quorate: an answer to nothing"))
    }

    /// Waits until `place` is first.
    async fn wait(
        &self,
        caller: &OnBehalf,
        (line, place): (&Line, &Place),
        lost: fn() -> ProtocolError,
    ) -> Result<Turn, Status> {
        loop {
            let before = self.range(caller, line.before(place)).await?;
            let Some(before_us) = before.kvs.into_iter().next() else { break };
            let start = before.header.map_or(0, |header| header.revision) + 1;
            let keys = [before_us.key, place.key.clone()].map(KeyRange::Key);
            let cluster = Some(Caller::Cluster);
            // Watch the own key too, so that its loss is noticed at once.
            let mut watch = KeyWatch::open(&self.handle, cluster, keys, start).await;
            self.still_there(caller, place, lost).await?;
            while let Some((event, _)) = watch.next().await {
                if event.kind == EventKind::Delete {
                    break;
                }
            }
        }
        let header = self.still_there(caller, place, lost).await?;
        Ok(Turn { place: place.clone(), header })
    }

    async fn still_there(
        &self,
        caller: &OnBehalf,
        place: &Place,
        lost: fn() -> ProtocolError,
    ) -> Result<Option<pb::ResponseHeader>, Status> {
        let found = self.range(caller, place.look()).await?;
        match place.is(found.kvs.first()) {
            true => Ok(found.header),
            false => Err(refusal::status(lost())),
        }
    }
}

/// The error of a lock whose place was lost.
pub(crate) const LOST_LOCK: fn() -> ProtocolError = session_expired;

/// All keys of a queue.
pub(crate) fn keys_of(line: &Line) -> KeyRange {
    key_range(line.prefix(), line.end())
}
