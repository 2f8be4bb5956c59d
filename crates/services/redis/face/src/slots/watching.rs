//! Watching: looks at all groups with slots, for clients that wait for keys or messages.
//!
//! A client that waits stays at its node, which looks for its key in whichever group the map names.
//! Each group has a task of its own, so one that does not answer delays no other.

use super::all_ranges::in_all_groups;
use super::calls::route_of;
use super::{read_apart, unserved};
use crate::front_end::Shared;
use crate::limits::{AWAITED_QUICKLY, DISTANT_INTERVAL, LOOKS_INTERVAL, PLACED_INTERVAL};
use crate::structure_group::Failed;
use clocks::GroupId;
use node::NodeHandle;
use redis_commands::ranges::{self, range_of};
use redis_commands::{Answer, TRACK, next_message};
use redis_slot_tasks::{Unserved, catch_up, slot_groups};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use store::StoreFailure;
use structures::Reader;
use tasks::join;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until};

const CORE: GroupId = GroupId::CONSISTENT_CORE;

/// Begins to watch, unless another client already has.
pub(crate) fn begin(node: &NodeHandle, shared: &Arc<Shared>) {
    if !shared.is_watching.swap(true, Ordering::Relaxed) {
        tokio::spawn(shared.supervised(node, watch_groups));
    }
    shared.look_again.notify_one();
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

/// Starts a task for each group, and wakes all of them when a client waits or the map changes.
async fn watch_groups(node: NodeHandle, shared: Arc<Shared>) {
    let mut watched: BTreeMap<GroupId, Arc<Notify>> = BTreeMap::new();
    while !node.is_stopping() {
        let seen = node.applied(CORE);
        for group in slot_groups(&node).unwrap_or_default() {
            let again = watched.entry(group).or_insert_with(|| {
                let again = Arc::<Notify>::default();
                let task = watch(node.clone(), Arc::clone(&shared), group, Arc::clone(&again));
                tasks::Host::spawn(&node, Box::pin(task));
                again
            });
            again.notify_one();
        }
        let wake_all = || watched.values().for_each(|again| again.notify_one());
        loop {
            tokio::select! {
                () = shared.look_again.notified() => wake_all(),
                () = node.applied_beyond(CORE, seen) => break,
                () = node.stopping() => break,
            }
        }
    }
}

async fn watch(node: NodeHandle, shared: Arc<Shared>, group: GroupId, again: Arc<Notify>) {
    let mut next_look = Instant::now();
    while !node.is_stopping() {
        sleep_until(next_look).await;
        next_look = Instant::now() + LOOKS_INTERVAL;
        let (seen, is_here) = (node.applied(group), node.engine().holds(group));
        if shared.waiting.is_empty() && shared.subscriptions.is_empty() {
            again.notified().await;
            continue;
        }
        // Another member's state is waited for, and patterns or many keys can take long.
        let is_quick = is_here
            && !shared.subscriptions.has_patterns()
            && shared.waiting.keys()[0] <= AWAITED_QUICKLY;
        let looking = Arc::clone(&shared);
        let look = move |node: &NodeHandle| look(node, &looking, group);
        let looked = match is_quick {
            true => look(&node).map_err(Unserved::from),
            false => read_apart(&node, look).await,
        };
        if let Err(why) = looked {
            tracing::warn!(%group, "waiting clients were told nothing: {why}");
        }
        tokio::select! {
            () = node.applied_beyond(group, seen), if is_here => {}
            () = sleep(if is_here { PLACED_INTERVAL } else { DISTANT_INTERVAL }) => {}
            () = again.notified() => {}
            () = node.stopping() => {}
        }
    }
}

fn look(node: &NodeHandle, shared: &Shared, group: GroupId) -> Result<(), StoreFailure> {
    let Some(map) = shared.slots().router.known(node)? else { return Ok(()) };
    let reader = Reader::open(node.engine(), group)?;
    let may_be_here = |slot: &u16| {
        let place = map.place(range_of(*slot));
        place.owner == group || place.moving().is_some_and(|moving| moving.to == group)
    };
    shared.waiting.call(|look| match route_of(look).slot().filter(may_be_here) {
        Some(slot) => ranges::found(&reader, slot, look),
        None => Ok(0),
    })?;
    shared.subscriptions.deliver(group, &reader)
}
