//! Tells clients of this node what has changed in available databases, here or at other nodes.

use crate::front_end::Shared;
use crate::subscriptions::Missed;
use crdt_available_tasks::Notice;
use node::NodeHandle;
use redis_commands::{Notices, messages_of, notices_now};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use structures::Reader;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;

/// Begins to listen, unless another client already has.
pub(crate) fn begin(node: &NodeHandle, shared: &Arc<Shared>) {
    // Before the client reads anything.
    let changes = shared.available.changes();
    if !shared.hears_available.swap(true, Ordering::Relaxed) {
        let mut first = Some(changes);
        tokio::spawn(shared.supervised(node, move |node, shared| {
            let changes = first.take().unwrap_or_else(|| {
                let changes = shared.available.changes();
                on_missed_changes(&node, &shared);
                changes
            });
            watch(node, shared, changes)
        }));
    }
}

async fn watch(node: NodeHandle, shared: Arc<Shared>, mut changes: Receiver<Notice>) {
    loop {
        let changed = tokio::select! {
            changed = changes.recv() => changed,
            () = node.stopping() => return,
        };
        match changed {
            Ok(Some(changed)) => {
                let messages = messages_of(&changed, notices(&node, &shared));
                messages.iter().for_each(|message| shared.subscriptions.tell(message));
            }
            Ok(None) | Err(RecvError::Lagged(_)) => on_missed_changes(&node, &shared),
            Err(RecvError::Closed) => return,
        }
        if shared.subscriptions.is_empty() {
            shared.hears_available.store(false, Ordering::Relaxed);
            // A client that has come since that look relies on this task.
            if shared.subscriptions.is_empty()
                || shared.hears_available.swap(true, Ordering::Relaxed)
            {
                return;
            }
        }
    }
}

fn on_missed_changes(node: &NodeHandle, shared: &Shared) {
    if notices(node, shared).is_any() {
        shared.subscriptions.end_subscribers(Missed::Events);
    }
    shared.subscriptions.distrust_copies();
}

/// Which events clients are told, as far as this node knows.
fn notices(node: &NodeHandle, shared: &Shared) -> Notices {
    if !shared.subscriptions.has_topics() {
        return Notices::default();
    }
    let group = shared.group.known(node);
    let reader = group.and_then(|group| Reader::open(node.engine(), group).ok());
    reader.and_then(|reader| notices_now(&reader).ok()).unwrap_or_default()
}
