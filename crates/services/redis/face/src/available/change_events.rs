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
            let has_missed = first.is_none();
            let changes = first.take().unwrap_or_else(|| shared.available.changes());
            async move {
                if has_missed {
                    on_missed_changes(&node, &shared).await;
                }
                watch(node, shared, changes).await;
            }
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
                let messages = messages_of(&changed, notices(&node, &shared).await);
                messages.iter().for_each(|message| shared.subscriptions.tell(message));
            }
            Ok(None) | Err(RecvError::Lagged(_)) => on_missed_changes(&node, &shared).await,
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

async fn on_missed_changes(node: &NodeHandle, shared: &Shared) {
    if notices(node, shared).await.is_any() {
        shared.subscriptions.end_subscribers(Missed::Events);
    }
    shared.subscriptions.distrust_copies();
}

/// Which events clients are told, as far as this node knows.
async fn notices(node: &NodeHandle, shared: &Shared) -> Notices {
    if !shared.subscriptions.has_topics() {
        return Notices::default();
    }
    let Some(group) = shared.group.known(node) else { return Notices::default() };
    let engine = Arc::clone(node.engine());
    let read = move || Ok(notices_now(&Reader::open(&engine, group)?).unwrap_or_default());
    node.read_group(group, read).await.unwrap_or_default()
}
