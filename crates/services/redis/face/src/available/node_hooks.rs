//! What the node asks of the available databases: their thread, answers to other members, and their
//! part in backups, repairs, reports and the removal of members.

use super::gossip_host::GossipHost;
use super::{Available, Message, backup_part, keeper_thread, salvage};
use bytes::Bytes;
use clocks::{NodeId, WallTime};
use crdt_merging::salvage::may_be_batch;
use diagnosis::AvailableReport;
use node::{
    ANSWER_BYTES_MAX, Accounting, BackupPart, Journals, LeaderlessState, MemberList, NodeHandle,
    Pending, Release, StatePlace, monotonic_now, wall_now,
};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use store::{Engine, StoreFailure, WriteBatch};
use tokio::sync::mpsc::error::TrySendError;

/// Their name in reports and budgets.
pub(super) const SERVICE: &str = "available";

/// How often the node tries to stop a keeper with many inputs.
const STOP_INTERVAL: Duration = Duration::from_millis(1);

impl LeaderlessState for Available {
    fn place(&self) -> StatePlace {
        StatePlace { name: SERVICE, group: crdt_merging::GROUP, code: crdt_merging::CODE }
    }

    fn accounting(&self) -> Accounting {
        Accounting::rejecting(Some("database:"), || {
            let mut sizes = crdt_merging::DatabaseSizes::default();
            Box::new(move |node, _| sizes.step(&*node.own_engine().snapshot()))
        })
    }

    fn on_members(&self, list: &MemberList) {
        self.declare(&list.available);
        self.is_fenced.store(list.is_fenced, Ordering::SeqCst);
    }

    fn run(self: Arc<Self>, node: NodeHandle, journals: Journals) -> Result<(), String> {
        // For a clone, no time has passed since the backup.
        let now = if node.is_frozen() { WallTime(0) } else { wall_now() };
        let advanced = crdt_merging::advance_restored_clock(&**node.own_engine(), now);
        advanced.map_err(|failure| failure.to_string())?;
        keeper_thread::run(self, node, journals)
    }

    /// Ends the keeper after what it has begun.
    fn stop(&self) {
        while let Err(TrySendError::Full(_)) = self.inputs.try_send(Message::Stop) {
            std::thread::sleep(STOP_INTERVAL);
        }
    }

    fn answer(self: Arc<Self>, node: NodeHandle, question: Bytes) -> Pending<Option<Bytes>> {
        Box::pin(async move {
            let host = GossipHost { available: self, node };
            let answer = crdt_available_tasks::answer(&host, question).await?.encode();
            let bytes = answer.len();
            if bytes > ANSWER_BYTES_MAX {
                tracing::warn!("a node cannot get {bytes} bytes of an active-active database");
                return None;
            }
            Some(answer)
        })
    }

    fn has_copy(&self, node: &NodeHandle) -> bool {
        let declared = node.cluster().and_then(|core| core.available_databases());
        let copy = || crdt_merging::Reader::open(node.own_engine(), monotonic_now());
        declared.is_ok_and(|all| all.is_empty() || copy().is_ok_and(|copy| copy.is_ready))
    }

    fn report(
        self: Arc<Self>,
        node: NodeHandle,
        within: Duration,
    ) -> Pending<Option<AvailableReport>> {
        Box::pin(async move { self.report_copy(&node, within).await })
    }

    fn release(self: Arc<Self>, node: NodeHandle, member: NodeId) -> Pending<Release> {
        Box::pin(async move {
            if !self.is_any_declared() {
                return Release::HandedOver;
            }
            let host = GossipHost { available: self, node };
            match crdt_available_tasks::release_member(&host, member).await {
                crdt_available_tasks::Release::HandedOver => Release::HandedOver,
                crdt_available_tasks::Release::Down => Release::Down,
                crdt_available_tasks::Release::Unfinished => Release::Unfinished,
            }
        })
    }

    fn keep(self: Arc<Self>, node: NodeHandle, member: NodeId) -> Pending<()> {
        Box::pin(async move {
            if self.is_any_declared() {
                crdt_available_tasks::keep_member(&GossipHost { available: self, node }, member)
                    .await;
            }
        })
    }

    fn gather(
        self: Arc<Self>,
        node: NodeHandle,
        timeout: Duration,
    ) -> Pending<Result<bool, StoreFailure>> {
        Box::pin(async move { self.gather_changes(&node, timeout).await })
    }

    fn snapshot(
        &self,
        engine: &Arc<dyn Engine>,
    ) -> Result<Option<Box<dyn BackupPart>>, StoreFailure> {
        backup_part::open(engine)
    }

    fn restored(&self, number: u64, chunk: &[u8]) -> Result<WriteBatch, String> {
        backup_part::restored(number, chunk)
    }

    fn date_restored(&self, engine: &dyn Engine, date: WallTime) -> Result<(), StoreFailure> {
        crdt_merging::date_restored(engine, date)
    }

    fn archiving(&self) -> Arc<dyn node::archive::Leaderless> {
        self.archiving.clone()
    }

    fn scrub(&self, journals: &Journals) {
        if journals.scrub(may_be_batch) {
            // Otherwise the next start deals with the damage.
            let _ = self.inputs.try_send(Message::ReplaceJournal);
        }
    }

    fn salvage(&self, damaged: &Path, journals: &Journals) -> Result<(), String> {
        salvage::salvage_engine(damaged, journals)
    }
}
