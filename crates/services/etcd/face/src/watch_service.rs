//! The Watch service: each gRPC stream is one stream of the watch hub.
//!
//! If a client does not read, the service stops reading its requests. A response frees its room in
//! the stream only when the transport accepts it, and requests wait while the stream is full. Not
//! here: which watcher gets which event (`store`), the hub's thread (`watch_streams`).

use super::admission::Admitted;
use super::dispatch::requires_leader;
use super::limits::{LEADERLESS_TICKS, REQUEST_TIME_BASE};
use super::refusal;
use crate::wire::ProtocolError;
use crate::wire::errors::{INVALID_AUTH_TOKEN, NO_LEADER, STOPPED};
use crate::wire::keyspace_reply::Answerer;
use crate::wire::pb;
use crate::wire::watch::refused_watch;
use crate::wire::watch::{self, WatchAsk};
use clocks::GroupId;
use etcd_api::etcdserverpb::watch_server::Watch;
use keyspace::range::KeyRange;
use node::NodeHandle;
use node::{WatchReceiver, WatchSender};
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use store::Caller;
use tokio::sync::oneshot;
use tokio::task::AbortHandle;
use tokio_stream::Stream;
use tonic::{Request, Response, Status, Streaming};

pub(super) struct WatchService {
    handle: NodeHandle,
}

impl WatchService {
    pub(super) fn new(handle: NodeHandle) -> WatchService {
        WatchService { handle }
    }
}

#[tonic::async_trait]
impl Watch for WatchService {
    type WatchStream = WatchReplies;

    async fn watch(
        &self,
        request: Request<Streaming<pb::WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let requires_leader = requires_leader(request.metadata().as_ref());
        let (sender, receiver) = self.handle.open_watch_stream(refused_watch);
        let (end, ended) = oneshot::channel();
        let admitted = Admitted::of(&request);
        let handle = self.handle.clone();
        let session = Session { handle, sender, requires_leader, admitted };
        let requests = request.into_inner();
        let reading = tokio::spawn(async move {
            let status = session.run(requests).await;
            // The replies may have been dropped already.
            let _ = end.send(status);
        });
        Ok(Response::new(WatchReplies {
            answerer: Answerer {
                cluster_id: self.handle.cluster_id(),
                member: self.handle.member_id(),
            },
            handle: self.handle.clone(),
            receiver,
            ended: Some(ended),
            reading: reading.abort_handle(),
        }))
    }
}

/// Reads the requests of a stream.
struct Session {
    handle: NodeHandle,
    sender: WatchSender,
    requires_leader: bool,
    admitted: Admitted,
}

impl Session {
    /// Forwards requests until the stream must end. Returns the reason. A client that only stops
    /// sending requests still gets responses.
    async fn run(self, mut requests: Streaming<pb::WatchRequest>) -> Status {
        let mut stopping = pin!(self.handle.stopping());
        let mut leaderless = pin!(leaderless(&self.handle, self.requires_leader));
        let mut asks = pin!(self.pass_on(&mut requests));
        tokio::select! {
            status = &mut asks => status,
            () = &mut stopping => refusal::status(STOPPED),
            () = &mut leaderless => refusal::status(NO_LEADER),
        }
    }

    async fn refuse(&self, refusal: &ProtocolError) {
        self.sender.refuse(watch::cancel_reason(refusal)).await;
    }

    async fn pass_on(&self, requests: &mut Streaming<pb::WatchRequest>) -> Status {
        loop {
            match requests.message().await {
                Ok(Some(request)) => match watch::ask(request) {
                    Some(WatchAsk::Create(request)) => match self.permit(&request.keys).await {
                        Ok(caller) => self.sender.create(caller, request).await,
                        Err(refusal) => {
                            let status = refusal::status(refusal.clone());
                            self.admitted.note_refusal("Watch/Watch", &status);
                            self.refuse(&refusal).await;
                        }
                    },
                    Some(WatchAsk::Refuse(refusal)) => self.refuse(&refusal).await,
                    Some(WatchAsk::Cancel { watch_id }) => self.sender.cancel(watch_id).await,
                    Some(WatchAsk::Progress) => self.sender.request_progress().await,
                    None => {}
                },
                Ok(None) => return std::future::pending().await,
                Err(status) => return status,
            }
        }
    }

    /// Checks whether the caller may watch these keys, and returns the caller. The hub checks
    /// again, now and after every change of users or roles.
    async fn permit(&self, keys: &KeyRange) -> Result<Option<Caller>, ProtocolError> {
        let caller = self.admitted.again()?.caller();
        // The token may come from a member that is ahead of this one. Wait until this member knows
        // those accounts, because clients treat a refusal as final.
        let known = self.handle.accounts().revision();
        if matches!(&caller, Some(Caller::User { revision, .. }) if *revision > known) {
            let barrier = self.handle.read_barrier(GroupId::KEYSPACE, REQUEST_TIME_BASE).await;
            barrier.map_err(|_| INVALID_AUTH_TOKEN)?;
        }
        self.handle.accounts().standing(caller.as_ref())?.may_read(keys)?;
        Ok(caller)
    }
}

/// Returns when a client that requires a leader has had none for three election timeouts.
pub(super) async fn leaderless(handle: &NodeHandle, requires_leader: bool) {
    if !requires_leader {
        std::future::pending::<()>().await;
    }
    let mut ticks = 0;
    while ticks < LEADERLESS_TICKS {
        tokio::time::sleep(handle.timings().election_timeout).await;
        let leaderless = handle.leader(GroupId::KEYSPACE).is_none();
        ticks = if leaderless { ticks + 1 } else { 0 };
    }
}

/// The replies of a stream.
pub(super) struct WatchReplies {
    answerer: Answerer,
    handle: NodeHandle,
    receiver: WatchReceiver,
    /// Receives the reason for the end of the stream; `None` once it was taken.
    ended: Option<oneshot::Receiver<Status>>,
    reading: AbortHandle,
}

impl Stream for WatchReplies {
    type Item = Result<pb::WatchResponse, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let Some(ended) = &mut self.ended else { return Poll::Ready(None) };
        if let Poll::Ready(status) = Pin::new(ended).poll(context) {
            self.ended = None;
            let status = status.unwrap_or_else(|_| refusal::status(STOPPED));
            return Poll::Ready(Some(Err(status)));
        }
        match self.receiver.poll_next(context) {
            Poll::Ready(Some(delivery)) => {
                // The transport polls only when it has room, so this response counts as sent.
                let term = self.handle.term(GroupId::KEYSPACE);
                Poll::Ready(Some(Ok(self.answerer.watch(term, &delivery.response))))
            }
            Poll::Ready(None) => {
                self.ended = None;
                Poll::Ready(Some(Err(refusal::status(STOPPED))))
            }
            Poll::Pending => Poll::Pending,
        }
    }
}

impl Drop for WatchReplies {
    fn drop(&mut self) {
        self.reading.abort();
    }
}
