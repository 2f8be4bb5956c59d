//! Change Watch: looks at what this node has applied, for clients that wait for keys or messages.
//!
//! One task does it for all of them, and only while there are any.

use crate::front_end::Shared;
use crate::limits::{AWAITED_QUICKLY, DISTANT_INTERVAL, LOOKS_INTERVAL};
use crate::slots::watching;
use clocks::GroupId;
use node::NodeHandle;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use structures::Reader;
use tokio::time::{Instant, sleep, sleep_until};

/// Subscribers hear what is published from now on. Returns whether they heard before.
pub(crate) async fn listen(node: &NodeHandle, shared: &Arc<Shared>) -> Result<bool, String> {
    if shared.slots.is_some() {
        return watching::listen(node, shared).await;
    }
    let group = shared.group.caught_up(node).await?;
    let engine = Arc::clone(node.engine());
    let read = move || redis_commands::next_message(&Reader::open(&engine, group)?);
    let next = node.read_group(group, read).await.map_err(|error| format!("ERR {error}"))?;
    let heard = shared.subscriptions.begin([(group, next)].into());
    begin(node, shared);
    Ok(heard)
}

/// Begins to watch, unless another client already has. This node must have opened the group.
pub(crate) fn begin(node: &NodeHandle, shared: &Arc<Shared>) {
    if shared.slots.is_some() {
        return watching::begin(node, shared);
    }
    let Some(group) = shared.group.known(node) else { return };
    if !shared.is_watching.swap(true, Ordering::Relaxed) {
        tokio::spawn(shared.supervised(node, move |node, shared| watch(node, shared, group)));
    }
    shared.look_again.notify_one();
}

async fn watch(node: NodeHandle, shared: Arc<Shared>, group: GroupId) {
    let mut next_look = Instant::now();
    while !node.is_stopping() {
        sleep_until(next_look).await;
        next_look = Instant::now() + LOOKS_INTERVAL;
        let (seen, is_here) = (node.applied(group), node.engine().holds(group));
        if shared.waiting.is_empty() && shared.subscriptions.is_empty() {
            shared.look_again.notified().await;
            continue;
        }
        let (looking, engine) = (Arc::clone(&shared), Arc::clone(node.engine()));
        let look = move || {
            let reader = Reader::open(&engine, group)?;
            looking.waiting.call(|look| redis_commands::found(&reader, look))?;
            looking.subscriptions.deliver(group, &reader)
        };
        // Another member's state is waited for, and patterns or many keys can take long.
        let is_quick = is_here
            && !shared.subscriptions.has_patterns()
            && shared.waiting.keys()[0] <= AWAITED_QUICKLY;
        let looked = if is_quick { Ok(look()) } else { tokio::task::spawn_blocking(look).await };
        if let Ok(Err(error)) = looked {
            tracing::warn!("clients that wait for keys or messages were told nothing: {error}");
        }
        tokio::select! {
            () = node.applied_here_beyond(group, seen), if is_here => {}
            () = sleep(DISTANT_INTERVAL), if !is_here => {}
            () = shared.look_again.notified() => {}
            () = node.stopping() => {}
        }
    }
}
