//! The changes that a keyspace reports to its host, in order, after a batch is in the engine.

use crate::auth::Accounts;
use crate::event::RevisionEvents;
use crate::range::Revision;
use std::sync::Arc;

#[derive(Clone, Debug)]
pub enum KeyspaceEvent {
    /// Users or roles changed. The host must apply this to its permission checks before it sends
    /// replies or the events of the same batch.
    Accounts(Arc<Accounts>),
    /// Keys changed. For the watch hub.
    Changed {
        /// The current revision.
        revision: Revision,
        /// The events of each revision since the last report of this kind.
        events: Arc<[RevisionEvents]>,
    },
    /// A snapshot replaced the keyspace, or there were too many events to keep in memory. Watchers
    /// must continue from the history.
    Replaced {
        /// The current revision.
        revision: Revision,
    },
    /// All versions that were superseded at or before this revision are deleted from the engine.
    Compacted {
        /// The compacted revision.
        revision: Revision,
    },
}
