//! Runs the movers (`kafka_coordinators::PartitionMover`) of the partitions whose old group this
//! member leads, tells the consistent core how far they are, and deletes the records that are left
//! behind.

use crate::limits::{DROPPED_AT_ONCE, MOVE_INTERVAL, MOVE_PAUSE};
use clocks::GroupId;
use cluster::{MoveCommand, PartitionMove, PartitionPlace, TopicCommand};
use kafka_coordinators::{MoveAction, PartitionMover, Seat};
use replica::RequestError;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use store::StoreFailure;
use tasks::{Host, SharedHost};
use topics::{Command, Reader};

/// Carries out the moves that the consistent core lists. The old records of a partition stay for
/// `kept_for`, which is [`MOVED_RECORDS_KEPT`](crate::MOVED_RECORDS_KEPT) in production. Never
/// returns.
pub async fn move_partitions(host: SharedHost, kept_for: Duration) {
    let under_way = Arc::new(Mutex::new(BTreeSet::new()));
    loop {
        host.pause(MOVE_INTERVAL).await;
        // An engine that fails stops the member by itself.
        let moves = host.cluster().and_then(|core| core.partition_moves()).unwrap_or_default();
        for known in moves.into_iter().filter(|known| host.leads(known.from.group).is_some()) {
            if !under_way.lock().unwrap_or_else(PoisonError::into_inner).insert(known.from.id) {
                continue;
            }
            let (own_host, under_way) = (Arc::clone(&host), Arc::clone(&under_way));
            host.spawn(Box::pin(async move {
                if let Err(error) = carry(&*own_host, known, kept_for).await {
                    tracing::debug!("a partition moves later: {error}");
                }
                under_way.lock().unwrap_or_else(PoisonError::into_inner).remove(&known.from.id);
            }));
        }
    }
}

/// Deletes the partitions of deleted topics and the old places of moved ones, in the groups that
/// `is_led` names.
///
/// # Errors
/// A group does not answer. The next call goes on.
pub async fn drop_abandoned(
    host: &dyn Host,
    is_led: impl Fn(GroupId) -> bool,
) -> Result<(), RequestError> {
    let abandoned = host.cluster().and_then(|core| core.abandoned_partitions());
    let mut by_group: BTreeMap<GroupId, Vec<u64>> = BTreeMap::new();
    for place in abandoned.unwrap_or_default().into_iter().filter(|place| is_led(place.group)) {
        by_group.entry(place.group).or_default().push(place.id);
    }
    for (group, partitions) in by_group {
        for partitions in partitions.chunks(DROPPED_AT_ONCE) {
            host.write(group, Command::Drop(partitions.to_vec())).await?;
            let forget = TopicCommand::Forget { partitions: partitions.to_vec() };
            host.write(GroupId::CONSISTENT_CORE, cluster::Command::Topics(forget)).await?;
        }
    }
    Ok(())
}

fn seat(place: PartitionPlace) -> Seat {
    Seat { group: place.group, partition: place.id }
}

/// Moves a partition as long as this member leads its old group.
async fn carry(
    host: &dyn Host,
    known: PartitionMove,
    kept_for: Duration,
) -> Result<(), RequestError> {
    let (old, new) = (known.from.group, known.to.group);
    let (partition, copy) = (known.from.id, known.to.id);
    host.barrier(old).await?;
    if !known.is_done {
        tracing::info!(from = %old, to = %new, partition, "a partition moves");
    }
    let mut mover = PartitionMover::new(seat(known.from), seat(known.to));
    while let Some(term) = host.leads(old) {
        let now = (host.now(), host.wall_ms());
        // It may read many records.
        let next = host.read(move |engine| {
            let action = mover.next(&Reader::open(engine, old)?, term, now)?;
            Ok::<_, StoreFailure>((mover, action))
        });
        let action;
        (mover, action) = match next.await.ok_or(RequestError::Stopping)? {
            Ok(next) => next,
            Err(failure) => {
                tracing::debug!("a partition moves later: {failure}");
                return Ok(());
            }
        };
        match action {
            MoveAction::Send(group, command) => {
                let answer = host.write(group, command).await;
                mover.on_answer(answer.as_ref().ok());
                if let Err(error) = answer {
                    tracing::debug!(%group, partition, "a part of a partition waits: {error}");
                    host.pause(MOVE_PAUSE).await;
                }
            }
            MoveAction::Wait => host.pause(MOVE_PAUSE).await,
            MoveAction::Done { epochs_before } if !known.is_done => {
                tell(host, MoveCommand::Switch { partition, copy, epochs_before }).await?;
                tracing::info!(from = %old, to = %new, partition, "a partition has moved");
                return Ok(());
            }
            MoveAction::Outdated if !known.is_done => {
                return tell(host, MoveCommand::Renew { partition, copy }).await;
            }
            MoveAction::Done { .. } | MoveAction::Outdated => {
                host.pause(kept_for).await;
                return tell(host, MoveCommand::End { partition, copy }).await;
            }
            MoveAction::Deleted => return tell(host, MoveCommand::End { partition, copy }).await,
        }
    }
    Ok(())
}

async fn tell(host: &dyn Host, command: MoveCommand) -> Result<(), RequestError> {
    host.write(GroupId::CONSISTENT_CORE, cluster::Command::Moves(command)).await.map(drop)
}
