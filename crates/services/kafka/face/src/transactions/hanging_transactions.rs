//! Aborts transactions that are open in a partition although their coordinator does not know them.
//!
//! They would hold back readers of committed records for ever. They can only exist in a cluster
//! that was restored from a backup, or forced from one survivor: there, a partition may be a moment
//! ahead of the coordinator or behind it.

use crate::front_end::Shared;
use crate::limits::CALL_TIMEOUT;
use crate::transactions::transaction_service::RECORDS;
use clocks::{GroupId, Term};
use kafka_coordinators::Transaction;
use node::NodeHandle;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::task::JoinSet;
use topic_tasks::Leadership;
use topics::{Command, Marker, OpenTransaction, Reader};

/// Looks for such transactions, if this node is the coordinator. An error is one sentence.
pub(crate) async fn abort_hanging(node: &NodeHandle, shared: &Arc<Shared>) -> Result<(), String> {
    let directory = shared.directories.get(node);
    // Another node is the coordinator.
    let Ok(Leadership { group: coordinating, term }) = shared.coordinator.lead(node).await else {
        return Ok(());
    };
    // A group that cannot be read now is looked at in the next round.
    let opened =
        directory.groups.iter().filter_map(|group| Some((*group, open(node, *group).ok()?)));
    let mut opened: Vec<(GroupId, Vec<OpenTransaction>)> = opened.collect();
    opened.retain(|(_, open)| !open.is_empty());
    if opened.is_empty() {
        return Ok(());
    }
    // The coordinator lists a partition before a transaction begins there, and until it has ended
    // there. So one that was open before this barrier and is not listed has ended, or hangs.
    confirm(node, coordinating).await?;
    let listed = listed(node, coordinating)?;
    let mut aborting = JoinSet::new();
    for (group, mut unlisted) in opened {
        unlisted.retain(|open| !listed.contains(&(open.producer.id, group.0, open.partition)));
        if !unlisted.is_empty() {
            let node = node.clone();
            aborting.spawn(async move { abort(&node, group, unlisted, term).await });
        }
    }
    let aborted = aborting.join_all().await;
    aborted.into_iter().collect()
}

/// Aborts those transactions of one group that are still open.
async fn abort(
    node: &NodeHandle,
    group: GroupId,
    unlisted: Vec<OpenTransaction>,
    term: Term,
) -> Result<(), String> {
    confirm(node, group).await?;
    let still_open = open(node, group)?;
    for open in unlisted.into_iter().filter(|open| still_open.contains(open)) {
        tracing::warn!(
            producer = open.producer.id,
            partition = open.partition,
            "a transaction that its coordinator does not know is aborted"
        );
        let marker = Command::EndTransaction(Marker {
            producer: open.producer,
            is_commit: false,
            coordinator_epoch: i32::try_from(term.0).unwrap_or(i32::MAX),
            term,
            partitions: vec![open.partition],
            groups: Vec::new(),
            at_ms: node::wall_now().0 as i64,
        });
        node.write(group, marker, CALL_TIMEOUT).await.map_err(|error| error.to_string())?;
    }
    Ok(())
}

/// Waits until this node has applied everything that is committed.
async fn confirm(node: &NodeHandle, group: GroupId) -> Result<(), String> {
    node.read_barrier(group, CALL_TIMEOUT).await.map_err(|error| error.to_string())
}

fn open(node: &NodeHandle, group: GroupId) -> Result<Vec<OpenTransaction>, String> {
    let reader = Reader::open(node.engine(), group);
    let open = reader.and_then(|reader| reader.open_transactions());
    open.map_err(|failure| failure.to_string())
}

/// The producers whose transactions the coordinator has under way, with group and partition.
fn listed(node: &NodeHandle, group: GroupId) -> Result<BTreeSet<(i64, u32, u64)>, String> {
    let records = Reader::open(node.engine(), group).and_then(|reader| reader.all_kept(RECORDS));
    let mut listed = BTreeSet::new();
    for (_, record) in records.map_err(|failure| failure.to_string())? {
        let transaction = Transaction::decode(record).map_err(|error| error.to_string())?;
        let id = transaction.producer_id;
        listed.extend(transaction.partitions.into_iter().map(|(group, at)| (id, group, at)));
    }
    Ok(listed)
}
