//! Watching: looks at all groups with slots, for clients that wait for keys or messages.
//!
//! A client that waits stays at its node, which looks for its key in whichever group the map names.
//! Each group has a task of its own, so one that does not answer delays no other.

use super::all_ranges::in_all_groups;
use super::calls::route_of;
use super::{read_apart, unserved};
use crate::change_watch;
use crate::front_end::Shared;
use crate::structure_group::Failed;
use clocks::GroupId;
use node::NodeHandle;
use redis_commands::ranges::{self, range_of};
use redis_commands::{Answer, Call, Found, TRACK, next_message};
use redis_slot_tasks::{Unserved, catch_up, slot_groups};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use store::StoreFailure;
use structures::Reader;
use tasks::join;

const CORE: GroupId = GroupId::CONSISTENT_CORE;

/// Begins to watch, unless another client already has.
pub(crate) fn begin(node: &NodeHandle, shared: &Arc<Shared>) {
    if !shared.is_watching.swap(true, Ordering::Relaxed) {
        tokio::spawn(shared.supervised(node, watch_groups));
    }
    shared.waiting.wake_watches();
}

/// Subscribers hear what is published from now on. Returns whether they heard before.
pub(crate) async fn listen(node: &NodeHandle, shared: &Arc<Shared>) -> Result<bool, Failed> {
    let next = next_messages(node, shared).await.map_err(unserved)?;
    let heard = shared.subscriptions.begin(next);
    begin(node, shared);
    Ok(heard)
}

async fn next_messages(
    node: &NodeHandle,
    shared: &Shared,
) -> Result<BTreeMap<GroupId, u64>, Unserved> {
    shared.slots().router.map(node).await?;
    catch_up(node, CORE).await?;
    let next_in = |group| async move {
        catch_up(node, group).await?;
        let read = move |node: &NodeHandle| next_message(&Reader::open(node.engine(), group)?);
        Ok((group, read_apart(node, read).await?))
    };
    join::all(slot_groups(node)?.into_iter().map(next_in).collect::<Vec<_>>())
        .await
        .into_iter()
        .collect()
}

/// Has all leaders name changed keys for some time.
pub(crate) async fn track(node: &NodeHandle, shared: &Shared) -> Result<(), Failed> {
    match in_all_groups(node, &shared.slots().router, false, &[TRACK.name.into()]).await {
        Ok(Answer::Error(why)) => Err(why),
        asked => asked.map(drop).map_err(unserved),
    }
}

/// Starts a task for each group.
async fn watch_groups(node: NodeHandle, shared: Arc<Shared>) {
    let mut watched = BTreeSet::new();
    while !node.is_stopping() {
        let seen = node.applied(CORE);
        for group in slot_groups(&node).unwrap_or_default() {
            if watched.insert(group) {
                let task = change_watch::watch(node.clone(), Arc::clone(&shared), group);
                tasks::Host::spawn(&node, Box::pin(task));
            }
        }
        tokio::select! {
            () = node.applied_beyond(CORE, seen) => {}
            () = node.stopping() => {}
        }
    }
}

/// What a look finds in a group: nothing, unless the map names the group for its key.
pub(crate) fn found(
    node: &NodeHandle,
    shared: &Shared,
    group: GroupId,
    reader: &Reader,
    look: &Call,
) -> Result<Found, StoreFailure> {
    let Some(map) = shared.slots().router.known(node)? else { return Ok(Found::default()) };
    let may_be_here = |slot: &u16| {
        let place = map.place(range_of(*slot));
        place.owner == group || place.moving().is_some_and(|moving| moving.to == group)
    };
    match route_of(look).slot().filter(may_be_here) {
        Some(slot) => ranges::found(reader, slot, look),
        None => Ok(Found::default()),
    }
}
