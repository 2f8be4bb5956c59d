//! Leaderless State: data of a service that each member changes alone, beside the groups.
//!
//! The node gives it a range of the engine, a thread, synced journals (`journal`) and a channel to
//! the other members. In return the state takes part in backups, repairs, reports and the removal
//! of members. The protocol between members has one such channel, so a node hosts one such state.

use crate::service::Service;
use crate::{Accounting, Journals, MemberList, NodeHandle};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, LogPosition, NodeId, WallTime};
use diagnosis::AvailableReport;
use replica::LogEvent;
use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use store::{Engine, SnapshotChunk, StoreFailure, WriteBatch};
use tasks::Pending;

/// Longest answer to another member. Its frame holds a few bytes more.
pub const ANSWER_BYTES_MAX: usize = peer::limits::FRAME_BYTES_MAX - 64;

/// What the node asks of such a state.
pub trait LeaderlessState: Send + Sync {
    fn place(&self) -> StatePlace;

    /// For budgets, it is a service with the name and the group of its place.
    fn accounting(&self) -> Accounting;

    /// The consistent core has applied an entry. Reads rely on it only after this call.
    fn on_members(&self, list: &MemberList);

    /// Runs on a thread of its own, until [`LeaderlessState::stop`].
    ///
    /// # Errors
    /// One sentence: the node must stop.
    fn run(self: Arc<Self>, node: NodeHandle, journals: Journals) -> Result<(), String>;

    fn stop(&self);

    /// Answers another member's [`NodeHandle::ask_member`].
    fn answer(self: Arc<Self>, node: NodeHandle, question: Bytes) -> Pending<Option<Bytes>>;

    /// Whether this member has a whole copy, or needs none.
    fn has_copy(&self, node: &NodeHandle) -> bool;

    /// This member's copy, after it had some time to catch up. `None` if the state is not in use.
    fn report(
        self: Arc<Self>,
        node: NodeHandle,
        within: Duration,
    ) -> Pending<Option<AvailableReport>>;

    /// See [`NodeHandle::release_member`].
    fn release(self: Arc<Self>, node: NodeHandle, member: NodeId) -> Pending<Release>;

    /// See [`NodeHandle::keep_member`].
    fn keep(self: Arc<Self>, node: NodeHandle, member: NodeId) -> Pending<()>;

    /// Before a backup: gets what the other members have acknowledged alone. Those that do not
    /// answer within `timeout` are left out. Returns whether it has got all in time.
    fn gather(
        self: Arc<Self>,
        node: NodeHandle,
        timeout: Duration,
    ) -> Pending<Result<bool, StoreFailure>>;

    /// Its part of a backup; `None` if the state is not in use.
    ///
    /// # Errors
    /// The engine failed.
    fn snapshot(
        &self,
        engine: &Arc<dyn Engine>,
    ) -> Result<Option<Box<dyn BackupPart>>, StoreFailure>;

    /// What a chunk of that part brings into an empty engine.
    ///
    /// # Errors
    /// What is wrong with it, as part of a sentence.
    fn restored(&self, number: u64, chunk: &[u8]) -> Result<WriteBatch, String>;

    /// Ends the restore of a backup with a label: the restored state is that of this date.
    ///
    /// # Errors
    /// The engine failed.
    fn date_restored(&self, engine: &dyn Engine, date: WallTime) -> Result<(), StoreFailure>;

    /// Its part in the continuous backup.
    fn archiving(&self) -> Arc<dyn archive::Leaderless>;

    /// Looks for damage in its journals, which are in use, and gets rid of it.
    fn scrub(&self, journals: &Journals);

    /// Saves what is readable in the directory of a damaged engine (`readable_pairs`), before the
    /// member goes on with an empty one.
    ///
    /// # Errors
    /// One sentence: the journals cannot be used.
    fn salvage(&self, damaged: &Path, journals: &Journals) -> Result<(), String>;
}

/// Where a leaderless state is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StatePlace {
    /// The folder of its journals in the data directory.
    pub name: &'static str,
    /// The prefix of its keys in the engine, which no group has.
    pub group: GroupId,
    /// Its kind in backups.
    pub code: u8,
}

/// A snapshot in a backup. Its chunks are read in their order, any number of times.
pub trait BackupPart: Send {
    fn position(&self) -> LogPosition;

    /// For how long its state had not changed when the snapshot was taken, at least.
    fn idle(&self) -> Duration;

    /// Reads chunk 0 or the next one. `None` for any other.
    ///
    /// # Errors
    /// The engine failed.
    fn chunk(&mut self, number: u64) -> Result<Option<SnapshotChunk>, StoreFailure>;
}

/// What a member has done that is to be removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// Others have all of its changes.
    HandedOver,
    /// No member reaches it, so it can hand nothing over.
    Down,
    /// It still has changes that no other member has.
    Unfinished,
}

pub(crate) fn leaderless(services: &[Service]) -> Option<&Arc<dyn LeaderlessState>> {
    let mut states = services.iter().filter_map(|service| service.leaderless.as_ref());
    let state = states.next();
    assert!(states.next().is_none(), "nodes have one channel for leaderless states");
    state
}

impl NodeHandle {
    /// Asks the leaderless state of another member. `None`: it was not reached, or has no answer.
    pub async fn ask_member(&self, member: NodeId, question: Bytes) -> Option<Bytes> {
        self.shared.copies.ask(member, question).await
    }

    /// Tells the core that a quorum of these voters has caught up with the change of members at
    /// this index. Only then the next change may begin.
    pub fn tell_settled(&self, changed_at: LogIndex, voters: BTreeSet<NodeId>) {
        self.shared.log.push(LogEvent::AvailableSettled { changed_at, voters }.into());
    }

    /// Tells the core that this member's copy is damaged, and cannot show that a quorum has caught
    /// up. Members may change without that.
    pub fn tell_leaderless_damaged(&self) {
        self.shared.log.push(LogEvent::AvailableDamaged.into());
    }

    /// Call it before a member is removed: it takes no more changes that it would make alone, and
    /// others get what only it has.
    pub async fn release_member(&self, member: NodeId) -> Release {
        match self.leaderless() {
            Some(state) => state.release(self.clone(), member).await,
            None => Release::HandedOver,
        }
    }

    /// Call it if the member was not removed after all.
    pub async fn keep_member(&self, member: NodeId) {
        if let Some(state) = self.leaderless() {
            state.keep(self.clone(), member).await;
        }
    }

    pub(crate) fn has_leaderless_copy(&self) -> bool {
        self.leaderless().is_none_or(|state| state.has_copy(self))
    }

    pub(crate) fn leaderless(&self) -> Option<Arc<dyn LeaderlessState>> {
        leaderless(&self.shared.services).cloned()
    }
}
