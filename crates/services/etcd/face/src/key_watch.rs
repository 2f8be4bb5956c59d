//! Watches a few keys from within the face, as a client would.

use crate::wire::watch::refused_watch;
use keyspace::range::{KeyRange, Revision};
use keyspace::{Event, WatchRequest};
use node::NodeHandle;
use node::{WatchDelivery, WatchReceiver, WatchSender};
use store::Caller;

/// A watch stream of the face itself. Dropping it closes the stream.
pub(super) struct KeyWatch {
    _sender: WatchSender,
    receiver: WatchReceiver,
    /// The response that is being read, and the index of its next event.
    delivery: Option<(WatchDelivery, usize)>,
}

impl KeyWatch {
    /// Watches `keys` from the revision `start` on, as long as `watcher` may read them. A watch on
    /// behalf of the cluster sees all keys. Its events must not be shown to a client without a
    /// check of that client's permission.
    pub(super) async fn open(
        handle: &NodeHandle,
        watcher: Option<Caller>,
        keys: impl IntoIterator<Item = KeyRange>,
        start: Revision,
    ) -> KeyWatch {
        let (sender, receiver) = handle.open_watch_stream(refused_watch);
        for keys in keys {
            let watch = WatchRequest {
                watch_id: None,
                keys,
                start_revision: start,
                no_put: false,
                no_delete: false,
                prev_kv: false,
                progress_notify: false,
                fragment: false,
            };
            sender.create(watcher.clone(), watch).await;
        }
        KeyWatch { _sender: sender, receiver, delivery: None }
    }

    /// The next event, and the revision up to which all events were returned. `None` if the watch
    /// has ended: the history was compacted, the watcher lost its permission, or the node is
    /// stopping. The caller must then read the keys again.
    pub(super) async fn next(&mut self) -> Option<(Event, Revision)> {
        loop {
            if let Some((delivery, place)) = &mut self.delivery
                && let Some(event) = delivery.response.events.get(*place)
            {
                *place += 1;
                return Some((event.clone(), delivery.response.revision));
            }
            self.delivery = None;
            let delivery = self.receiver.next().await?;
            if delivery.response.canceled {
                return None;
            }
            self.delivery = Some((delivery, 0));
        }
    }
}
