//! The Election service: candidates queue, and the first one leads. The revision at which the
//! leader's key was created is its fencing token (`rev`, docs/use/locks.md).

use crate::key_watch::KeyWatch;
use crate::locks::lock_queue::{LockQueue, OnBehalf, keys_of};
use crate::refusal;
use crate::watch_service::leaderless;
use crate::wire::errors::{NO_LEADER, STOPPED};
use crate::wire::keyspace_reply::key_value;
use crate::wire::lock::{Line, Place, missing_leader, no_leader, not_leader};
use crate::wire::{mvccpb, pb};
use clocks::GroupId;
use etcd_api::v3electionpb::election_server::Election;
use etcd_api::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse,
};
use keyspace::EventKind;
use keyspace::range::{KeyRange, Revision};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};

pub(crate) struct ElectionService {
    queue: LockQueue,
}

impl ElectionService {
    pub(crate) fn new(queue: LockQueue) -> ElectionService {
        ElectionService { queue }
    }
}

fn place(leader: Option<LeaderKey>) -> Result<(Place, i64), Status> {
    let leader = leader.ok_or_else(|| refusal::status(missing_leader()))?;
    Ok((Place { key: leader.key, created: leader.rev }, leader.lease))
}

#[tonic::async_trait]
impl Election for ElectionService {
    type ObserveStream = ReceiverStream<Result<LeaderResponse, Status>>;

    async fn campaign(
        &self,
        request: Request<CampaignRequest>,
    ) -> Result<Response<CampaignResponse>, Status> {
        let (caller, CampaignRequest { name, lease, value }) = OnBehalf::of(request);
        let lease = self.queue.lease(&caller, lease).await?;
        let wanted = (Line::of(&name), lease, value);
        let turn = self.queue.wait_for_turn(caller, wanted, not_leader).await?;
        let Place { key, created } = turn.place;
        let leader = Some(LeaderKey { name, key, rev: created, lease });
        Ok(Response::new(CampaignResponse { header: turn.header, leader }))
    }

    async fn proclaim(
        &self,
        request: Request<ProclaimRequest>,
    ) -> Result<Response<ProclaimResponse>, Status> {
        let (caller, ProclaimRequest { leader, value }) = OnBehalf::of(request);
        let (place, lease) = place(leader)?;
        let lease = self.queue.lease(&caller, lease).await?;
        let reply = self.queue.txn(&caller, place.proclaim(lease, value)).await?;
        if !reply.succeeded {
            return Err(refusal::status(not_leader()));
        }
        Ok(Response::new(ProclaimResponse { header: reply.header }))
    }

    async fn leader(
        &self,
        request: Request<LeaderRequest>,
    ) -> Result<Response<LeaderResponse>, Status> {
        let (caller, LeaderRequest { name }) = OnBehalf::of(request);
        let found = self.queue.range(&caller, Line::of(&name).first()).await?;
        let kv = found.kvs.into_iter().next().ok_or_else(|| refusal::status(no_leader()))?;
        Ok(Response::new(LeaderResponse { header: found.header, kv: Some(kv) }))
    }

    async fn observe(
        &self,
        request: Request<LeaderRequest>,
    ) -> Result<Response<Self::ObserveStream>, Status> {
        let requires_leader = crate::dispatch::requires_leader(request.metadata().as_ref());
        let (caller, LeaderRequest { name }) = OnBehalf::of(request);
        let (replies, stream) = mpsc::channel(1);
        let observer = Observer { queue: self.queue.clone(), caller, line: Line::of(&name) };
        tokio::spawn(observer.run(replies, requires_leader));
        Ok(Response::new(ReceiverStream::new(stream)))
    }

    async fn resign(
        &self,
        request: Request<ResignRequest>,
    ) -> Result<Response<ResignResponse>, Status> {
        let (caller, ResignRequest { leader }) = OnBehalf::of(request);
        let (place, _) = place(leader)?;
        let header = self.queue.txn(&caller, place.leave()).await?.header;
        Ok(Response::new(ResignResponse { header }))
    }
}

type Replies = mpsc::Sender<Result<LeaderResponse, Status>>;

/// Tells one client of the leader and its value. The client always gets the latest state, but may
/// miss states in between.
struct Observer {
    queue: LockQueue,
    caller: OnBehalf,
    line: Line,
}

impl Observer {
    async fn run(self, replies: Replies, requires_leader: bool) {
        let handle = self.queue.handle().clone();
        let ended = tokio::select! {
            ended = self.observe(&replies) => ended,
            () = handle.stopping() => Err(refusal::status(STOPPED)),
            () = leaderless(&handle, requires_leader) => Err(refusal::status(NO_LEADER)),
            () = replies.closed() => Ok(()),
        };
        if let Err(status) = ended {
            // The client may have gone.
            let _ = replies.send(Err(status)).await;
        }
    }

    async fn observe(&self, replies: &Replies) -> Result<(), Status> {
        loop {
            let found = self.queue.range(&self.caller, self.line.first()).await?;
            let mut header = found.header.unwrap_or_default();
            let leader = match found.kvs.into_iter().next() {
                Some(leader) => leader,
                None => match self.first_candidate(&mut header).await {
                    Some(leader) => leader,
                    None => continue,
                },
            };
            let key = leader.key.clone();
            if !tell(replies, header, leader).await {
                return Ok(());
            }
            let watched = [KeyRange::Key(key)];
            let mut watch = self.watch(watched, header.revision + 1).await;
            while let Some((event, revision)) = watch.next().await {
                if event.kind == EventKind::Delete {
                    break;
                }
                header.revision = revision;
                header.raft_term = self.queue.handle().term(GroupId::KEYSPACE).0;
                if !tell(replies, header, key_value(event.pair)).await {
                    return Ok(());
                }
            }
        }
    }

    /// The watch acts for the observer: if the observer loses its permission, the watch ends, and
    /// the next read returns the error.
    async fn watch(&self, keys: [KeyRange; 1], start: Revision) -> KeyWatch {
        KeyWatch::open(self.queue.handle(), self.caller.caller(), keys, start).await
    }

    /// Waits until an empty queue gets a candidate.
    async fn first_candidate(&self, header: &mut pb::ResponseHeader) -> Option<mvccpb::KeyValue> {
        let watched = [keys_of(&self.line)];
        let mut watch = self.watch(watched, header.revision + 1).await;
        loop {
            let (event, _) = watch.next().await?;
            if event.kind == EventKind::Put {
                header.revision = event.pair.mod_revision;
                return Some(key_value(event.pair));
            }
        }
    }
}

/// Sends the leader to the client. Returns whether the client is still there.
async fn tell(replies: &Replies, header: pb::ResponseHeader, leader: mvccpb::KeyValue) -> bool {
    replies.send(Ok(LeaderResponse { header: Some(header), kv: Some(leader) })).await.is_ok()
}
