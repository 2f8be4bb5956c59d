//! `NodeHandle`: the interface between faces and the node.
//!
//! Writes and read barriers wait in the bounded queue of the log machine; a full queue refuses them
//! at once as overloaded. Reads run on the calling thread, on snapshots of the engine.
//!
//! Invariant: no call waits for a lock that a thread of the core holds while it works. A handle is
//! cheap to clone and works on any runtime.

mod erased;

pub(crate) use erased::Erased;

use crate::budgets::Budgets;
use crate::clients::applied_lease_clock::AppliedLeaseClock;
use crate::clients::flow::current_flow;
use crate::clients::leased_reads::LeasedReads;
use crate::clients::mailbox::Mailbox;
use crate::clients::pending_replies::{Answer, PendingReplies};
use crate::clients::tls::CertificateRotation;
use crate::clients::waiters::Waiters;
use crate::clients::watch_streams::{WatchReceiver, WatchSender, WatchStreams, Wording};
use crate::console::report_queue::ReportQueue;
use crate::freeze::Freeze;
use crate::leaderless_state::leaderless;
use crate::metrics::call_traces::{self, CallTraces};
use crate::metrics::meters::Meters;
use crate::metrics::request_trace::{Course, RequestTrace, Subject};
use crate::metrics::slow_requests::SlowRequests;
use crate::metrics::stage_marks::StageMarks;
use crate::peers::member_list::MemberList;
use crate::peers::remote_reads::RemoteCopies;
use crate::runtime::applier_queues::ApplierQueues;
use crate::runtime::direct_writes::DirectWrites;
use crate::runtime::update_queue::UpdateQueue;
use crate::service::Service;
use crate::storage::state_quota::StateQuota;
use crate::storage::temporary_files::TemporaryFiles;
use crate::task_host::{Answering, LastWork};
use crate::{LogInput, monotonic_now, processor_time};
use clocks::{GroupId, LogIndex, Monotonic, NodeId, Term, WallTime};
use cluster::MemberTable;
use keyspace::range::Revision;
use keyspace::{Accounts, EventKind, KeyspaceEvent, RevisionEvents};
use memory::Pool;
use replica::{Ask, GroupRevival, NodeStatus, Reply, Request, RequestError, RequestId};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, PoisonError, RwLock};
use std::time::Duration;
use store::{Caller, Engine, Parcel, Proposal, StoreFailure, TypedCommand};
use structures::frame::Budget;
use tokio::sync::{Notify, watch};

/// The core answers by the deadline. A caller waits this much longer for that answer to arrive.
const ANSWER_GRACE: Duration = Duration::from_millis(250);
/// Slightly longer than the interval at which members report their condition to each other.
const CONDITION_TOLD: Duration = Duration::from_millis(1200);
/// Pause before a command is tried again that the cluster cannot take yet.
const CAPABLE_INTERVAL: Duration = Duration::from_millis(20);

/// Access to a running node; clones share it.
#[derive(Clone)]
pub struct NodeHandle {
    pub(crate) shared: Erased<Shared>,
    /// The mailbox of the runtime that holds this handle, if it has one.
    mailbox: Option<Mailbox>,
}

/// How this node is known to clients and members; fixed while it runs.
#[derive(Clone, Debug)]
pub struct Identity {
    pub node: NodeId,
    /// The cluster's id.
    pub cluster: u64,
    /// The member's name, for people.
    pub name: String,
    /// URLs at which clients reach this member.
    pub client_urls: Vec<String>,
    /// `host:port` at which other members reach this one.
    pub peer_address: String,
    /// Scheme of peer URLs: `http` or `https`.
    pub peer_scheme: &'static str,
    /// The cluster's first members (id and peer address), as far as the settings list them.
    pub founders: Vec<(NodeId, String)>,
}

/// The intervals from which faces derive their own timeouts.
#[derive(Clone, Copy, Debug)]
pub struct Timings {
    pub heartbeat_interval: Duration,
    /// Time without a heartbeat before a follower starts an election.
    pub election_timeout: Duration,
}

/// State that the handles share with the node's threads.
pub(crate) struct Shared {
    pub(crate) identity: Identity,
    pub(crate) timings: Timings,
    /// The highest feature level of this build.
    pub(crate) supported_level: u32,
    /// Without their faces, which may hold a handle.
    pub(crate) services: Arc<[Service]>,
    pub(crate) log: UpdateQueue<LogInput>,
    pub(crate) direct_writes: DirectWrites,
    pub(crate) appliers: ApplierQueues,
    /// See [`replica::LogMachine::awaits_appliers`].
    pub(crate) awaits_appliers: AtomicBool,
    pub(crate) replies: PendingReplies,
    /// The state of this node.
    pub(crate) state: Arc<dyn Engine>,
    /// The same, and for groups without a copy here that of other members.
    pub(crate) engine: Arc<dyn Engine>,
    pub(crate) copies: RemoteCopies,
    pub(crate) streams: crate::peers::streams::Streams,
    /// Answers the calls of other members' tasks.
    pub(crate) answering: OnceLock<Answering>,
    /// See [`NodeHandle::before_stop`].
    pub(crate) last_work: OnceLock<LastWork>,
    pub(crate) archiver: Option<Arc<archive::Archiver>>,
    pub(crate) reports: ReportQueue,
    pub(crate) started: WallTime,
    pub(crate) freeze: Option<Arc<Freeze>>,
    /// Those of the ports with TLS.
    pub(crate) certificates: Vec<Arc<CertificateRotation>>,
    pub(crate) progress: ProgressTable,
    pub(crate) watches: WatchStreams,
    pub(crate) meters: Arc<Meters>,
    pub(crate) slow: SlowRequests,
    /// `None` if no trace collector is set.
    pub(crate) traces: Option<CallTraces>,
    /// Size of the log on disk, updated about once a second.
    pub(crate) log_bytes: AtomicU64,
    /// Limit on the size of etcd keys.
    pub(crate) quota: Arc<StateQuota>,
    pub(crate) budgets: Budgets,
    /// `None` without a data directory.
    pub(crate) temporary: Option<Arc<TemporaryFiles>>,
    /// What the work for clients may take.
    pub(crate) memory: Arc<Pool>,
    /// Users and roles, as of the last batch that was applied.
    pub(crate) accounts: watch::Sender<Arc<Accounts>>,
    /// Whether those have authentication on. Each request asks, on every port.
    pub(crate) is_guarded: AtomicBool,
    /// Whether the client ports wait for those (`authentication_gate`).
    pub(crate) is_gated: watch::Sender<bool>,
    /// What the gate waits for, as clients are told.
    pub(crate) gate_reason: watch::Sender<String>,
    /// Compaction has removed every version that was superseded at or before this revision.
    pub(crate) compacted: watch::Sender<Revision>,
    /// True once the node is stopping.
    pub(crate) stopping: watch::Sender<bool>,
    /// True once the connections to other members must end: after clients have their answers, or at
    /// once if the node failed.
    pub(crate) disconnecting: watch::Sender<bool>,
    pub(crate) member_list: watch::Sender<MemberList>,
    /// See [`NodeHandle::is_learner`].
    pub(crate) learner: AtomicBool,
}

/// The progress of each group. Groups are added while the node runs; none is removed.
#[derive(Debug, Default)]
pub(crate) struct ProgressTable {
    groups: RwLock<BTreeMap<GroupId, Arc<Progress>>>,
}

impl ProgressTable {
    fn of(&self, group: GroupId) -> Arc<Progress> {
        let groups = self.groups.read().unwrap_or_else(PoisonError::into_inner);
        if let Some(progress) = groups.get(&group) {
            return Arc::clone(progress);
        }
        drop(groups);
        let mut groups = self.groups.write().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(groups.entry(group).or_default())
    }
}

/// The progress of one group, published by the log thread and the applier thread.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// Node id of the leader; zero if none is known.
    pub(crate) leader: AtomicU64,
    pub(crate) term: AtomicU64,
    /// The term in which this node leads; zero if it does not. One value, since two that are read
    /// one after the other could be those of a leader and its successor.
    pub(crate) led: AtomicU64,
    pub(crate) committed: AtomicU64,
    pub(crate) applied: AtomicU64,
    /// The last entry that this node has synced. It may apply committed entries before that.
    pub(crate) durable: AtomicU64,
    pub(crate) leased_reads: LeasedReads,
    pub(crate) lease_clock: AppliedLeaseClock,
    pub(crate) leases: AtomicU64,
    /// Set if damage has stopped the applier of a cluster's only member, and the state has all that
    /// was acknowledged: the last change of members at that time.
    pub(crate) final_since: OnceLock<LogIndex>,
    pub(crate) marks: StageMarks,
    /// Notified each time `applied` grows.
    pub(crate) changes: Notify,
    pub(crate) waiters: Waiters,
}

impl Progress {
    /// Whether reads that arrived at `now` may use this node's state as it is.
    fn is_caught_up(&self, now: Monotonic) -> bool {
        let mark = self.leased_reads.mark(now);
        mark.is_some_and(|mark| self.applied.load(Ordering::Acquire) >= mark)
    }
}

impl NodeHandle {
    pub(crate) fn new(shared: Erased<Shared>) -> NodeHandle {
        NodeHandle { shared, mailbox: None }
    }

    /// Returns a handle for the tasks of one runtime, and the delivery task of its mailbox. That
    /// runtime must run the delivery task: replies arrive through it.
    pub fn with_mailbox(&self) -> (NodeHandle, impl Future<Output = ()> + Send + use<>) {
        let mailbox = Mailbox::default();
        let delivering = mailbox.clone().deliver();
        (NodeHandle { shared: self.shared.clone(), mailbox: Some(mailbox) }, delivering)
    }

    /// Replicates `command` and waits until this member has applied it. A later read of this member
    /// sees its effect.
    ///
    /// # Errors
    /// See [`RequestError`]. After `TimedOut`, `OutcomeUnknown` and `Stopping` the command may
    /// still have been applied.
    pub async fn write<C: TypedCommand>(
        &self,
        group: GroupId,
        command: C,
        timeout: Duration,
    ) -> Result<C::Answer, RequestError> {
        self.write_as(None, group, command, timeout).await
    }

    /// Like [`NodeHandle::write`], on behalf of `caller`. While authentication is on, the keyspace
    /// refuses commands without a caller.
    ///
    /// # Errors
    /// See [`NodeHandle::write`].
    pub async fn write_as<C: TypedCommand>(
        &self,
        caller: Option<Caller>,
        group: GroupId,
        command: C,
        timeout: Duration,
    ) -> Result<C::Answer, RequestError> {
        let answer = self.propose(caller, group, command.into(), monotonic_now().after(timeout));
        Ok(answer.await?.unpack().expect("its state machine answers it"))
    }

    /// Like [`NodeHandle::write_as`], for a command of any type.
    pub(crate) async fn propose(
        &self,
        caller: Option<Caller>,
        group: GroupId,
        command: Proposal,
        deadline: Monotonic,
    ) -> Result<Parcel, RequestError> {
        let weight = command.weight() + caller.as_ref().map_or(0, Caller::weight);
        loop {
            let left = deadline.since(monotonic_now());
            let ask = Ask::Write(command.clone());
            match self.ask(caller.clone(), group, ask, weight, left).await {
                Ok(Reply::Written(answer)) => return Ok(answer),
                Ok(_) => unreachable!("a write is answered as one"),
                Err(RequestError::NotCapable)
                    if left > CAPABLE_INTERVAL && self.becomes_capable(&command) => {}
                Err(error) => return Err(error),
            }
            tokio::time::sleep(CAPABLE_INTERVAL).await;
        }
    }

    /// Whether the cluster will soon take a command that it refuses now. This happens just after a
    /// cluster starts: every started member can read the command, but the leader does not know so
    /// yet.
    fn becomes_capable(&self, command: &Proposal) -> bool {
        let needed = command.needs().feature_level;
        let member_list = self.shared.member_list.borrow();
        let mut levels = member_list.members.iter().map(|listed| listed.member.feature_level);
        levels.all(|spoken| spoken == 0 || spoken >= needed)
    }

    /// Makes later reads linearizable: a snapshot of the engine that is taken after this returns
    /// holds every write to `group` that was acknowledged before the call.
    ///
    /// # Errors
    /// See [`RequestError`].
    pub async fn read_barrier(
        &self,
        group: GroupId,
        timeout: Duration,
    ) -> Result<(), RequestError> {
        self.ask(None, group, Ask::ReadBarrier, 0, timeout).await.map(|_| ())
    }

    /// Waits until this member has deleted every version that was superseded at or before
    /// `revision`. That revision must have been compacted already.
    ///
    /// # Errors
    /// `TimedOut`, or `Stopping`.
    pub async fn physically_compacted(
        &self,
        revision: Revision,
        timeout: Duration,
    ) -> Result<(), RequestError> {
        let mut compacted = self.shared.compacted.subscribe();
        let done = compacted.wait_for(|&compacted| compacted >= revision);
        match tokio::time::timeout(timeout, done).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) => Err(RequestError::Stopping),
            Err(_) => Err(RequestError::TimedOut),
        }
    }

    /// The status of every group on this node.
    ///
    /// # Errors
    /// See [`RequestError`].
    pub async fn status(&self, timeout: Duration) -> Result<NodeStatus, RequestError> {
        match self.ask(None, GroupId::CONSISTENT_CORE, Ask::Status, 0, timeout).await? {
            Reply::Status(status) => Ok(status),
            _ => unreachable!("a status is answered as one"),
        }
    }

    /// Transfers the leadership of every group that this member leads. Without `to`, each group
    /// goes to the member whose log is most complete. This member must lead the keyspace.
    ///
    /// # Errors
    /// `NotLeader`, `BadLeaderTransferee`, or `TimedOut`.
    pub async fn transfer_leadership(
        &self,
        to: Option<NodeId>,
        timeout: Duration,
    ) -> Result<(), RequestError> {
        let ask = Ask::TransferLeadership { to };
        self.ask(None, GroupId::KEYSPACE, ask, 0, timeout).await.map(|_| ())
    }

    /// Makes this member the only voter of a group whose other voters are lost for good.
    ///
    /// # Errors
    /// See [`RequestError`].
    pub async fn revive_group(
        &self,
        group: GroupId,
        timeout: Duration,
    ) -> Result<GroupRevival, RequestError> {
        match self.ask(None, group, Ask::UnsafeRecovery, 0, timeout).await? {
            Reply::Revival(revival) => Ok(revival),
            _ => unreachable!("it is answered as one"),
        }
    }

    /// Transfers every leadership before this member stops, so that clients need not wait for an
    /// election. A failed transfer is logged and is no error.
    pub(crate) async fn hand_over(&self, timeout: Duration) {
        let ask = Ask::TransferLeadership { to: None };
        match self.ask(None, GroupId::KEYSPACE, ask, 0, timeout).await {
            Ok(_) => tracing::info!("leadership handed over"),
            Err(RequestError::NotLeader) => {}
            Err(error) => tracing::info!("leadership not handed over: {error}"),
        }
    }

    pub(crate) async fn ask(
        &self,
        caller: Option<Caller>,
        group: GroupId,
        ask: Ask,
        weight: usize,
        timeout: Duration,
    ) -> Result<Reply, RequestError> {
        if self.is_ready(group, &ask) {
            return Ok(Reply::ReadReady);
        }
        let shared = &*self.shared;
        // Status requests and backups are not counted as client requests.
        let is_counted = !matches!(ask, Ask::Status | Ask::Cut(_));
        shared.meters.requests.add(u64::from(is_counted));
        self.reject_if_parked(group, &ask).await?;
        shared.reject_if_sealed(&ask)?;
        let (received, subject) = (monotonic_now(), Subject::of(&ask));
        let is_barrier = matches!(ask, Ask::ReadBarrier);
        let mut pending = shared.replies.register(self.mailbox.as_ref());
        let (id, deadline) = (pending.request(), received.after(timeout));
        let request = Request { id, flow: current_flow(), group, deadline, caller, ask };
        let Answer { result, passage } = match shared.submit(request, weight, self.mailbox.as_ref())
        {
            Ok(()) => tokio::time::timeout(timeout.saturating_add(ANSWER_GRACE), pending.answer())
                .await
                .unwrap_or_else(|_| Err(RequestError::TimedOut).into()),
            Err(error) => Err(error).into(),
        };
        if matches!(result, Err(RequestError::Overloaded)) {
            shared.meters.overloaded.increment();
        }
        if let Some(subject) = subject {
            let course = passage.map_or(Course::Unknown, Course::Applied);
            let failure = result.as_ref().err();
            self.look_back(group, (Some(id), subject), (received, course), failure);
        } else if is_barrier && group != GroupId::KEYSPACE && call_traces::is_traced() {
            // Reads of keys record their barrier themselves, with the read.
            let failure = result.as_ref().err().map(ToString::to_string);
            call_traces::record(RequestTrace::of_barrier(id, group, received, failure));
        }
        shared.meters.failed_requests.add(u64::from(is_counted && result.is_err()));
        result
    }

    /// Whether the request is a read barrier that the leader's lease answers now. It is counted
    /// then.
    pub(crate) fn is_ready(&self, group: GroupId, ask: &Ask) -> bool {
        let is_ready =
            matches!(ask, Ask::ReadBarrier) && self.shared.is_current(group, monotonic_now());
        if is_ready {
            self.shared.meters.requests.increment();
        }
        is_ready
    }

    /// Records a request that has ended: in the log if it was slow, and in the trace of its call.
    pub fn look_back(
        &self,
        group: GroupId,
        (request, subject): (Option<RequestId>, Subject),
        (received, course): (Monotonic, Course),
        failure: Option<&impl ToString>,
    ) {
        let shared = &*self.shared;
        let ended = monotonic_now();
        let is_slow = shared.slow.is_slow(ended.since(received));
        let is_traced = shared.traces.is_some() && call_traces::is_traced();
        if !is_slow && !is_traced {
            return;
        }
        let failure = failure.map(ToString::to_string);
        let journey = RequestTrace { request, group, subject, received, ended, course, failure };
        if is_slow {
            shared.meters.slow_requests.increment();
            let stages = || journey.stages(&shared.progress_of(group).marks);
            shared.slow.tell(&journey, stages);
        }
        if is_traced {
            call_traces::record(journey);
        }
    }

    /// Opens a stream of watches on the keyspace.
    ///
    /// The sender takes requests, and waits while too many are unanswered. The receiver yields
    /// responses. Each response occupies room in the stream until it is dropped, so drop it once it
    /// is sent. Dropping the receiver closes the stream. `wording` turns a refusal into the text
    /// that the client gets.
    #[must_use]
    pub fn open_watch_stream(&self, wording: Wording) -> (WatchSender, WatchReceiver) {
        self.shared.watches.open(self.mailbox.clone(), wording)
    }

    #[must_use]
    pub fn member_id(&self) -> NodeId {
        self.shared.identity.node
    }

    #[must_use]
    pub fn cluster_id(&self) -> u64 {
        self.shared.identity.cluster
    }

    #[must_use]
    pub fn identity(&self) -> &Identity {
        &self.shared.identity
    }

    /// How long the connection to `member` has been up; `None` if there is none.
    #[must_use]
    pub fn connected_for(&self, member: NodeId) -> Option<Duration> {
        self.shared.meters.peer(&member.to_string()).connected_for()
    }

    /// Whether this member is a learner: it receives the log, has no vote, and serves only requests
    /// that need no other member.
    #[must_use]
    pub fn is_learner(&self) -> bool {
        self.shared.learner.load(Ordering::Acquire)
    }

    #[must_use]
    pub fn timings(&self) -> Timings {
        self.shared.timings
    }

    /// The leader of `group` that this node knows; it may be this node.
    #[must_use]
    pub fn leader(&self, group: GroupId) -> Option<NodeId> {
        let leader = self.progress(group).leader.load(Ordering::Acquire);
        (leader != 0).then_some(NodeId(leader))
    }

    /// The current term of `group` on this node.
    #[must_use]
    pub fn term(&self, group: GroupId) -> Term {
        Term(self.progress(group).term.load(Ordering::Acquire))
    }

    /// The term in which this node leads `group`, as far as it knows.
    #[must_use]
    pub fn led_term(&self, group: GroupId) -> Option<Term> {
        let led = self.progress(group).led.load(Ordering::Acquire);
        (led != 0).then_some(Term(led))
    }

    /// The last entry of `group` that this node applied.
    #[must_use]
    pub fn applied(&self, group: GroupId) -> LogIndex {
        self.progress(group).applied.load(Ordering::Acquire)
    }

    /// How long ago this node applied the last entry of `group` up to `index`. `None` if it has not
    /// since it started.
    #[must_use]
    pub fn since_applied(&self, group: GroupId, index: LogIndex) -> Option<Duration> {
        let applied = self.shared.progress_of(group).marks.applied.reached(index)?;
        Some(self.expiry_now().since(self.expiry_time(applied)))
    }

    /// Waits until this node has applied an entry of `group` after `index`.
    pub async fn applied_beyond(&self, group: GroupId, index: LogIndex) {
        let progress = self.progress(group);
        loop {
            let mut changes = pin!(progress.changes.notified());
            changes.as_mut().enable();
            if progress.applied.load(Ordering::Acquire) > index {
                return;
            }
            changes.await;
        }
    }

    /// The last committed entry of `group` that was handed to the applier.
    #[must_use]
    pub fn committed(&self, group: GroupId) -> LogIndex {
        self.progress(group).committed.load(Ordering::Acquire)
    }

    /// Estimate of the keyspace's lease clock, in milliseconds.
    #[must_use]
    pub fn lease_clock_ms(&self) -> u64 {
        self.progress(GroupId::KEYSPACE).lease_clock.estimate_ms()
    }

    /// Size of the engine on disk.
    #[must_use]
    pub fn engine_bytes(&self) -> u64 {
        self.shared.state.disk_bytes()
    }

    /// Frees the disk space of deleted data. Afterwards [`NodeHandle::engine_bytes`] is smaller,
    /// and writes are accepted again if the quota had stopped them.
    ///
    /// # Errors
    /// One sentence: the disk lacks the room to do it, or the node is stopping.
    pub async fn defragment(&self) -> Result<(), String> {
        let (done, defragmented) = tokio::sync::oneshot::channel();
        // The engine finishes the work even if the caller has gone.
        self.shared.state.defragment(Box::new(move |result| drop(done.send(result))));
        let stops = || Err("the node stops".to_owned());
        tokio::select! {
            result = defragmented => result.unwrap_or_else(|_| stops())?,
            () = self.stopping() => return stops(),
        }
        self.look_at_space(self.has_quota_alarm()).await;
        Ok(())
    }

    /// Accepts writes again although the state exceeds its quota, until the state grows further. A
    /// disk that is short of space still refuses writes.
    pub async fn disarm_quota(&self) {
        let had_alarm = self.has_quota_alarm();
        self.shared.quota.tolerate(self.counted_bytes());
        self.look_at_space(had_alarm).await;
    }

    /// Whether this member reports an alarm for its quota: the state is full, or it was full
    /// recently and no operator has disarmed the alarm. The alarm alone does not stop writes.
    #[must_use]
    pub fn has_quota_alarm(&self) -> bool {
        self.shared.quota.was_full_lately()
    }

    /// Measures the state's size now, because an operator is waiting. Every member refuses writes
    /// while it believes that this one is full. After an alarm this therefore waits until the
    /// others have heard the new condition.
    async fn look_at_space(&self, had_alarm: bool) {
        let looked = async {
            self.shared.quota.look_now().await;
            let has_others = self.shared.member_list.borrow().members.len() > 1;
            if had_alarm && has_others {
                tokio::time::sleep(CONDITION_TOLD).await;
            }
        };
        tokio::select! {
            () = looked => {}
            () = self.stopping() => {}
        }
    }

    /// The quota of the state in bytes; zero if none is set.
    #[must_use]
    pub fn quota_bytes(&self) -> u64 {
        self.shared.quota.bytes()
    }

    /// The state of every group, for readers. Groups without a copy here are read from other
    /// members, which takes longer, blocks the thread and can fail.
    #[must_use]
    pub fn engine(&self) -> &Arc<dyn Engine> {
        &self.shared.engine
    }

    /// The state that this node stores itself.
    #[must_use]
    pub fn own_engine(&self) -> &Arc<dyn Engine> {
        &self.shared.state
    }

    /// For a group without a copy here: the entry that readers see at least. Grows with everything
    /// that this node tells its clients.
    #[must_use]
    pub fn told_index(&self, group: GroupId) -> Option<LogIndex> {
        (!self.shared.engine.holds(group)).then(|| self.shared.copies.told_index(group))
    }

    /// Opens the keyspace for reading on this thread. The reader pins a snapshot of the engine. Its
    /// reads are serializable; after a [`NodeHandle::read_barrier`] they are linearizable.
    ///
    /// # Errors
    /// If the engine fails; the node is stopping then.
    pub fn keyspace(&self) -> Result<keyspace::Reader, StoreFailure> {
        keyspace::Reader::open(&self.shared.state, GroupId::KEYSPACE)
    }

    /// Opens the state of the consistent core for reading; see [`NodeHandle::keyspace`].
    ///
    /// # Errors
    /// See [`NodeHandle::keyspace`].
    pub fn cluster(&self) -> Result<cluster::Reader, StoreFailure> {
        cluster::Reader::open(&self.shared.state)
    }

    /// Users and roles as this member has them now. They do not authorize requests: a read is
    /// checked against the accounts of its own snapshot ([`Reader::accounts`]), a write when it is
    /// applied.
    #[must_use]
    pub fn accounts(&self) -> Arc<Accounts> {
        Arc::clone(&self.shared.accounts.borrow())
    }

    /// Logs what took longer than `slow-request-ms`. `what` names it without values. It may name
    /// tables, so the console shows it only with the right to write every database.
    pub fn tell_if_slow(&self, took: Duration, what: impl FnOnce() -> String) {
        if self.shared.slow.is_slow(took) {
            self.shared.meters.slow_requests.increment();
            self.shared.slow.tell_plain(monotonic_now(), took, what);
        }
    }

    /// The node's metrics; faces count their traffic here.
    #[must_use]
    pub fn meters(&self) -> &Meters {
        &self.shared.meters
    }

    /// The memory that the work for clients may take, over all protocols.
    #[must_use]
    pub fn memory(&self) -> &Arc<Pool> {
        &self.shared.memory
    }

    /// What one read of records may take. Its memory is a share of the pool of all clients.
    #[must_use]
    pub fn read_budget(&self) -> Budget {
        Budget::of_read(Some(Arc::clone(self.memory())), Some(processor_time))
    }

    /// Waits until the node is stopping. Long-lived streams end then.
    pub async fn stopping(&self) {
        let mut stopping = self.shared.stopping.subscribe();
        // The sender lives in `shared`, which we hold.
        let _ = stopping.wait_for(|stopping| *stopping).await;
    }

    #[must_use]
    pub fn is_stopping(&self) -> bool {
        *self.shared.stopping.borrow()
    }

    fn progress(&self, group: GroupId) -> Arc<Progress> {
        self.shared.progress_of(group)
    }
}

impl Shared {
    /// Passes on a change of the keyspace, before the requests that caused it are answered.
    pub(crate) fn hear_of_keyspace(&self, event: &KeyspaceEvent) {
        match event {
            KeyspaceEvent::Accounts(accounts) => self.accounts_changed(Arc::clone(accounts)),
            KeyspaceEvent::Changed { revision, events } => {
                self.count_changes(events);
                self.watches.applied(*revision, Arc::clone(events));
            }
            KeyspaceEvent::Replaced { revision } => self.watches.skip(*revision),
            KeyspaceEvent::Compacted { revision } => {
                self.compacted.send_replace(*revision);
            }
        }
    }

    fn count_changes(&self, revisions: &[RevisionEvents]) {
        let events = || revisions.iter().flat_map(|revision| revision.events.iter());
        let puts = events().filter(|event| event.kind == EventKind::Put).count();
        self.meters.puts.add(puts as u64);
        self.meters.deletes.add((events().count() - puts) as u64);
    }

    /// Publishes users and roles. The watch hub gets them first, so that it never checks a request
    /// against older accounts than the face did that sent the request.
    pub(crate) fn accounts_changed(&self, accounts: Arc<Accounts>) {
        self.watches.accounts_changed(Arc::clone(&accounts));
        self.show_accounts(accounts);
    }

    /// Publishes users and roles to the faces.
    pub(crate) fn show_accounts(&self, accounts: Arc<Accounts>) {
        self.accounts.send_modify(|published| {
            self.is_guarded.store(accounts.is_enabled(), Ordering::Release);
            *published = accounts;
        });
    }

    /// Reads the member table of the consistent core, and whether this member has a vote. A table
    /// from before this member was added does not list it, and changes nothing about its vote.
    pub(crate) fn note_members(&self) {
        // An engine that fails stops the node through the applier.
        let Ok((mut member_list, table)) = MemberList::read(&self.engine) else { return };
        member_list.is_fenced |= self.is_sealed();
        if let Some(learner) = table.and_then(|table| learns_in(&table, self.identity.node)) {
            self.learner.store(learner, Ordering::Release);
        }
        if let Some(state) = leaderless(&self.services) {
            state.on_members(&member_list);
        }
        self.member_list.send_replace(member_list);
    }

    /// Whether reads that arrived at `now` need no barrier.
    fn is_current(&self, group: GroupId, now: Monotonic) -> bool {
        let progress = self.progress_of(group);
        // A member that was added since may have acknowledged more.
        let is_final = |since: &LogIndex| *since == self.member_list.borrow().changed_at;
        progress.is_caught_up(now) || progress.final_since.get().is_some_and(is_final)
    }

    pub(crate) fn progress_of(&self, group: GroupId) -> Arc<Progress> {
        self.progress.of(group)
    }
}

/// Whether `member` is a learner; `None` if the table does not list it.
fn learns_in(table: &MemberTable, member: NodeId) -> Option<bool> {
    let learns = table.learners.contains(&member);
    (learns || table.voters.contains(&member)).then_some(learns)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Trap: while a learner catches up, it applies states from before it was added.
    #[test]
    fn a_table_without_a_member_says_nothing_about_it() {
        let table = MemberTable {
            voters: [NodeId(1)].into(),
            learners: [NodeId(2)].into(),
            ..MemberTable::default()
        };
        assert_eq!(learns_in(&table, NodeId(1)), Some(false));
        assert_eq!(learns_in(&table, NodeId(2)), Some(true));
        assert_eq!(learns_in(&table, NodeId(3)), None);
    }
}
