//! The groups that this node reads at other members, and what their readers have to see.

use super::line::{Asked, RemoteReads};
use super::replica_choice::ReplicaChoice;
use bytes::Bytes;
use clocks::{GroupId, LogIndex, NodeId};
use peer::{Awaited, Holders, Read, RemoteCopy};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use store::{Engine, RoutedEngine, StateView};
use tasks::Pending;
use tokio::runtime::Handle;
use tokio::sync::mpsc::UnboundedReceiver;

/// The groups that this node reads elsewhere.
pub(crate) struct RemoteCopies {
    reads: RemoteReads,
    routed: Arc<RoutedEngine>,
    choice: Arc<ReplicaChoice>,
    seen: Mutex<BTreeMap<GroupId, Arc<Seen>>>,
    groups: Mutex<BTreeSet<GroupId>>,
    /// The runtime for answers to calls that may read these groups.
    calls: OnceLock<Handle>,
}

impl RemoteCopies {
    /// Without any. Also returns the requests that `remote_reads::run` carries out.
    pub(crate) fn new(
        member: NodeId,
        own: Arc<dyn Engine>,
    ) -> (RemoteCopies, UnboundedReceiver<Asked>) {
        let (reads, asked) = RemoteReads::new();
        let choice = Arc::new(ReplicaChoice::new(member, Arc::clone(&own)));
        let routed = Arc::new(RoutedEngine::new(own));
        let (seen, groups, calls) = Default::default();
        (RemoteCopies { reads, routed, choice, seen, groups, calls }, asked)
    }

    /// Appends the counters of remote reads as Prometheus text.
    pub(crate) fn render(&self, text: &mut String) {
        self.reads.render(text);
    }

    /// The engine for readers of all groups.
    pub(crate) fn engine(&self) -> Arc<dyn Engine> {
        Arc::clone(&self.routed) as _
    }

    /// See `tasks::Host::call`.
    pub(crate) async fn call(&self, member: NodeId, content: Bytes) -> Option<Bytes> {
        self.reads.call(member, Read::Call { content }).await
    }

    /// Makes the current runtime the one for [`RemoteCopies::answer_aside`].
    pub(crate) fn answer_calls_here(&self) {
        self.calls.get_or_init(Handle::current);
    }

    /// Calls arrive on the thread that carries remote reads, so an answer that reads a remote
    /// group would wait for itself there. It runs on another thread if there is such a group.
    pub(crate) fn answer_aside(&self, answer: Pending<Option<Bytes>>) -> Pending<Option<Bytes>> {
        let has_all = self.groups.lock().unwrap_or_else(PoisonError::into_inner).is_empty();
        let Some(calls) = self.calls.get().filter(|_| !has_all) else { return answer };
        let answering = calls.spawn(answer);
        Box::pin(async move { answering.await.ok().flatten() })
    }

    /// Asks a member's leaderless state. `None`: it was not reached.
    pub(crate) async fn ask(&self, member: NodeId, question: Bytes) -> Option<Bytes> {
        self.reads.call(member, Read::Ask { question }).await
    }

    /// See `LogEffect::ReadAt`.
    pub(crate) fn read_at(&self, group: GroupId, members: Option<Vec<NodeId>>) {
        let mut groups = self.groups.lock().unwrap_or_else(PoisonError::into_inner);
        match members {
            Some(_) => groups.insert(group),
            None => groups.remove(&group),
        };
        let copy = members.map(|members| self.copy(group, members, self.seen(group)));
        self.routed.route(group, copy);
    }

    fn copy(&self, group: GroupId, members: Vec<NodeId>, seen: Arc<Seen>) -> Arc<dyn Engine> {
        let (reads, choice) = (self.reads.clone(), Arc::clone(&self.choice));
        Arc::new(RemoteCopy::new(group, Arc::new(Replicas { members, reads, choice, seen })))
    }

    /// A member's replica of a group, however far it has come.
    pub(crate) fn at(&self, member: NodeId, group: GroupId) -> Arc<dyn Engine> {
        self.copy(group, vec![member], Arc::default())
    }

    /// The value that a member has for a key of this member's engine. Blocks the thread.
    pub(crate) fn value_at(&self, member: NodeId, key: &[u8]) -> Option<Bytes> {
        let group = GroupId(u32::from_be_bytes(*key.first_chunk()?));
        let view = StateView::open(&self.at(member, group), group).ok()?;
        // Each member counts the generations of a group by itself.
        let (space, name) = key.get(store::PREFIX_LENGTH - 1..)?.split_first()?;
        view.snapshot().get(&view.layout().key(*space, name)).ok()?
    }

    /// See `LogEffect::ReadFrom`.
    pub(crate) fn read_from(&self, group: GroupId, index: LogIndex) {
        self.seen(group).told.fetch_max(index, Ordering::AcqRel);
    }

    /// See `LogEffect::Reread`.
    pub(crate) fn reread(&self, group: GroupId) {
        let seen = self.seen(group);
        seen.told.store(0, Ordering::Release);
        seen.opened.store(0, Ordering::Release);
    }

    pub(crate) fn told_index(&self, group: GroupId) -> LogIndex {
        self.seen(group).told.load(Ordering::Acquire)
    }

    fn seen(&self, group: GroupId) -> Arc<Seen> {
        let mut seen = self.seen.lock().unwrap_or_else(PoisonError::into_inner);
        Arc::clone(seen.entry(group).or_default())
    }
}

/// The entries of a group that its next view has to see.
#[derive(Default)]
struct Seen {
    /// What this node has told its clients.
    told: AtomicU64,
    /// What an earlier view has shown, so that a task never goes back with another replica.
    opened: AtomicU64,
}

/// The members that have a group's state.
struct Replicas {
    /// The leader first.
    members: Vec<NodeId>,
    reads: RemoteReads,
    choice: Arc<ReplicaChoice>,
    seen: Arc<Seen>,
}

impl Holders for Replicas {
    fn members(&self) -> Vec<NodeId> {
        self.choice.order(&self.members)
    }

    fn least_index(&self) -> LogIndex {
        self.seen.told.load(Ordering::Acquire).max(self.seen.opened.load(Ordering::Acquire))
    }

    fn take_batches(&self) -> bool {
        self.choice.take_batches()
    }

    fn new_view(&self) -> u64 {
        self.reads.new_number()
    }

    fn send(&self, member: NodeId, view: u64, read: Read) -> Awaited {
        let opens = read.opens().is_some();
        let answer = self.reads.ask(member, view, read);
        if !opens {
            return answer;
        }
        let choice = Arc::clone(&self.choice);
        Box::new(move || choice.watch(member, answer))
    }

    fn close(&self, member: NodeId, view: u64) {
        self.reads.close(member, view);
    }

    fn on_opened(&self, applied: Option<LogIndex>) {
        match applied {
            Some(applied) => _ = self.seen.opened.fetch_max(applied, Ordering::AcqRel),
            // The group may have gone on with an older copy.
            None => self.seen.opened.store(0, Ordering::Release),
        }
    }
}
