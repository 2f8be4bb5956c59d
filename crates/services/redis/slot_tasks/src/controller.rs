//! Shard Controller: at the leader of group 0, keeps one share of the ranges for each member, and
//! carries out repairs.
//!
//! It plans only when the number of members changes, so manual moves last until then. Not here:
//! which members vote in a group and lead it (`replica::placement`).

use crate::groups::{self, CORE, FACE, KIND, Unserved, change_map, slot_groups};
use crate::limits::{LOOK_INTERVAL, MAP_TIMEOUT, PLANNED_AFTER};
use crate::plan::plan;
use crate::repair::repair;
use clocks::{GroupId, Monotonic, NodeId};
use cluster::{SlotCommand, SlotMap};
use std::ops::RangeInclusive;
use store::StoreFailure;
use tasks::join::first_of;
use tasks::{Host, SharedHost, found_groups};

/// Runs at every member, and never returns.
pub async fn control(host: SharedHost) {
    let (host, mut seen, mut failure) = (&*host, None, None);
    loop {
        wait_for_map(host).await;
        let applied = host.visible(CORE);
        if host.leads(CORE).is_none() {
            seen = None;
        } else {
            let failed = look(host, &mut seen).await.err();
            if let Some(why) = failed.as_ref().filter(|_| failed != failure) {
                tracing::warn!("the map of slots waits: {why}");
            }
            failure = failed;
        }
        match failure {
            Some(_) => host.pause(LOOK_INTERVAL).await,
            None => first_of(host.applied_beyond(CORE, applied), host.pause(LOOK_INTERVAL)).await,
        }
    }
}

/// A cluster that does not use slots has no timer for them.
pub(crate) async fn wait_for_map(host: &dyn Host) {
    loop {
        let applied = host.visible(CORE);
        if groups::map(host).is_ok_and(|map| map.is_some()) {
            return;
        }
        host.applied_beyond(CORE, applied).await;
    }
}

/// `seen` is the number of shares that the members call for, and since when.
async fn look(host: &dyn Host, seen: &mut Option<(u32, Monotonic)>) -> Result<(), Unserved> {
    let Some(map) = groups::map(host)? else { return Ok(()) };
    repair(host, &map).await?;
    let shares = shares(host)?;
    seen.take_if(|(before, _)| *before != shares);
    let (_, since) = *seen.get_or_insert((shares, host.now()));
    if shares != map.shares && host.now().since(since) >= PLANNED_AFTER {
        tracing::info!(shares, "the slots are spread again");
        spread(host, groups::map(host)?.as_ref(), shares).await?;
    }
    Ok(())
}

/// Founds the groups, and creates the map unless there is one.
pub(crate) async fn found(host: &dyn Host) -> Result<(), Unserved> {
    host.barrier_within(CORE, MAP_TIMEOUT).await?;
    if groups::map(host)?.is_some() {
        return Ok(());
    }
    // The first group also makes the member table, from which the shares are counted.
    found_groups(host, KIND, 1, MAP_TIMEOUT).await?;
    spread(host, None, shares(host)?).await
}

async fn spread(host: &dyn Host, map: Option<&SlotMap>, shares: u32) -> Result<(), Unserved> {
    let groups = found_groups(host, KIND, shares, MAP_TIMEOUT).await?;
    // A move that has begun is finished in any case.
    let places = map.into_iter().flat_map(SlotMap::places);
    let owners = places.map(|(_, place)| place.moving().map_or(place.owner, |moving| moving.to));
    let wanted = plan(&owners.collect::<Vec<_>>(), &groups, shares as usize);
    let replaces = map.map_or(0, |map| map.shares);
    Ok(change_map(host, SlotCommand::Plan { replaces, shares, wanted }).await?)
}

/// The voters that can lead a share: they have started, are not drained, and serve the port. If
/// none serves it, that does not count.
fn shares(host: &dyn Host) -> Result<u32, StoreFailure> {
    let Some(table) = host.cluster()?.member_table()? else { return Ok(1) };
    let serves = |id: &NodeId| table.faces.get(id).is_some_and(|faces| faces.contains(FACE));
    let any_serves = table.voters.iter().any(serves);
    let able = table.voters.intersection(&table.started).filter(|id| !table.drained.contains(id));
    Ok(able.filter(|id| !any_serves || serves(id)).count().max(1) as u32)
}

/// Has ranges moved to a group, until the next plan. It does not wait for them.
///
/// # Errors
/// See [`Unserved`].
pub async fn want(
    host: &dyn Host,
    ranges: RangeInclusive<u8>,
    to: GroupId,
) -> Result<(), Unserved> {
    found(host).await?;
    if !slot_groups(host)?.contains(&to) {
        let why = format!("there is no group {} for slots: see quorate slots", to.0);
        return Err(Unserved::Failed(why));
    }
    let (first, last) = ranges.into_inner();
    Ok(change_map(host, SlotCommand::Want { first, last, to }).await?)
}

/// The map no longer names the ranges that were lost.
///
/// # Errors
/// See [`Unserved`].
pub async fn acknowledge_losses(host: &dyn Host) -> Result<(), Unserved> {
    Ok(change_map(host, SlotCommand::Acknowledge).await?)
}
