//! A [`NodeHandle`] without a running node, for tests of faces. The test answers the requests
//! itself.

use crate::clients::pending_replies::PendingReplies;
use crate::clients::watch_streams::WatchStreams;
use crate::config::DEFAULT_PROGRESS_INTERVAL;
use crate::handle::{Erased, Identity, NodeHandle, ProgressTable, Shared, Timings};
use crate::metrics::slow_requests::SlowRequests;
use crate::peers::remote_reads::RemoteCopies;
use crate::runtime::applier_queues::ApplierQueues;
use crate::runtime::update_queue::{QueueLimits, UpdateQueue};
use crate::service::Service;
use clocks::{GroupId, NodeId, Term};
use keyspace::{Accounts, WatchLimits, WatchStats};
use memory::Pool;
use replica::{LogEvent, Reply, Request, RequestError, RequestId};
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use store::{Engine, Parcel, StoreFailure};
use tokio::sync::watch;

/// Most requests that wait for an answer.
const REQUESTS: QueueLimits = QueueLimits { items: 1024, bytes: 64 << 20 };

/// Memory for the work of clients.
const CLIENTS_BYTES: usize = 256 << 20;

/// The test's end of the handle; clones share it.
#[derive(Clone)]
pub struct DetachedNode {
    handle: NodeHandle,
}

impl DetachedNode {
    /// A node without a leader, on this engine.
    #[must_use]
    pub fn new(identity: Identity, timings: Timings, engine: Arc<dyn Engine>) -> DetachedNode {
        DetachedNode::hosting(Vec::new(), identity, timings, engine)
    }

    /// Like [`DetachedNode::new`], with the kinds and rules of these services.
    #[must_use]
    pub fn hosting(
        services: Vec<Service>,
        identity: Identity,
        timings: Timings,
        engine: Arc<dyn Engine>,
    ) -> DetachedNode {
        let (copies, _) = RemoteCopies::new(identity.node, Arc::clone(&engine));
        let shared = Shared {
            supported_level: crate::config::FEATURE_LEVEL,
            identity,
            timings,
            services: services.into(),
            log: UpdateQueue::new(REQUESTS),
            direct_writes: Default::default(),
            appliers: ApplierQueues::default(),
            replies: PendingReplies::default(),
            state: engine,
            engine: copies.engine(),
            copies,
            archiver: None,
            streams: Default::default(),
            answering: OnceLock::new(),
            last_work: OnceLock::new(),
            reports: OnceLock::new(),
            started: crate::wall_now(),
            freeze: None,
            certificates: Vec::new(),
            progress: ProgressTable::default(),
            watches: WatchStreams::new(),
            meters: Arc::default(),
            slow: SlowRequests::new(None),
            traces: None,
            log_bytes: AtomicU64::new(0),
            quota: Arc::default(),
            budgets: Default::default(),
            temporary: None,
            memory: Arc::new(Pool::new(CLIENTS_BYTES)),
            compacted: watch::Sender::new(0),
            accounts: watch::Sender::default(),
            is_guarded: AtomicBool::new(false),
            is_gated: watch::Sender::new(false),
            gate_reason: watch::Sender::default(),
            stopping: watch::Sender::new(false),
            disconnecting: watch::Sender::new(false),
            member_list: watch::Sender::default(),
            learner: AtomicBool::new(false),
            awaits_appliers: AtomicBool::new(false),
        };
        DetachedNode { handle: NodeHandle::new(Erased::new(shared)) }
    }

    /// The handle to pass to a face.
    #[must_use]
    pub fn handle(&self) -> &NodeHandle {
        &self.handle
    }

    /// Waits for requests; `None` once the node is closed.
    #[must_use]
    pub fn requests(&self) -> Option<Vec<Request>> {
        let mut batch = VecDeque::new();
        if !self.handle.shared.log.take(&mut batch, None) {
            return None;
        }
        let request = |input: crate::LogInput| match input.event {
            LogEvent::Request(request) => Some(request),
            _ => None,
        };
        Some(batch.into_iter().filter_map(request).collect())
    }

    pub fn answer(&self, request: RequestId, result: Result<Reply, RequestError>) {
        self.handle.shared.replies.resolve([(request, result.into())]);
    }

    /// Number of requests without an answer.
    #[must_use]
    pub fn unanswered(&self) -> usize {
        self.handle.shared.replies.len()
    }

    /// Answers all requests that the node is stopping.
    pub fn answer_all_stopping(&self) {
        self.handle.shared.replies.resolve_all_stopping();
    }

    /// Sets the leader and the term of a group.
    pub fn set_leader(&self, group: GroupId, leader: Option<NodeId>, term: Term) {
        let progress = self.handle.shared.progress_of(group);
        progress.leader.store(leader.map_or(0, |leader| leader.0), Ordering::Release);
        progress.term.store(term.0, Ordering::Release);
        let leads = leader == Some(self.handle.member_id());
        progress.led.store(if leads { term.0 } else { 0 }, Ordering::Release);
    }

    /// Sets whether this member is a learner.
    pub fn set_learner(&self, learner: bool) {
        self.handle.shared.learner.store(learner, Ordering::Release);
    }

    /// Reads the members from the state of the consistent core.
    pub fn note_members(&self) {
        self.handle.shared.note_members();
    }

    /// Publishes changed users and roles to faces and watchers.
    pub fn set_accounts(&self, accounts: Arc<Accounts>) {
        self.handle.shared.accounts_changed(accounts);
    }

    /// Publishes users and roles to faces only.
    pub fn show_accounts(&self, accounts: Arc<Accounts>) {
        self.handle.shared.show_accounts(accounts);
    }

    /// Publishes changes of the keyspace.
    pub fn hear(&self, events: &[Parcel]) {
        let events = events.iter().filter_map(|event| event.open());
        events.for_each(|event| self.handle.shared.hear_of_keyspace(event));
    }

    /// Serves watchers on the current thread until the node is closed.
    ///
    /// # Errors
    /// The engine failed.
    pub fn serve_watchers(&self) -> Result<(), StoreFailure> {
        let shared = &self.handle.shared;
        shared.watches.run(
            &shared.state,
            GroupId::KEYSPACE,
            WatchLimits::default(),
            DEFAULT_PROGRESS_INTERVAL,
        )
    }

    #[must_use]
    pub fn watch_stats(&self) -> WatchStats {
        self.handle.shared.watches.stats()
    }

    /// Tells faces that the node is stopping.
    pub fn stop(&self) {
        self.handle.shared.stopping.send_replace(true);
    }

    /// Ends the threads that wait for requests or serve watchers.
    pub fn close(&self) {
        self.handle.shared.log.close();
        self.handle.shared.watches.close();
    }
}
