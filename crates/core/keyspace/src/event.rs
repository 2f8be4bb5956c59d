//! Events: the changes of keys, for watchers.

use crate::range::{KeyValue, Revision};
use std::sync::Arc;
use store::DecodeError;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventKind {
    /// The key was set.
    Put,
    /// The key was deleted. The pair contains only the key and the revision of the deletion.
    Delete,
}

impl EventKind {
    pub(crate) fn code(self) -> u8 {
        match self {
            EventKind::Put => 1,
            EventKind::Delete => 2,
        }
    }

    pub(crate) fn from_code(code: u8) -> Result<EventKind, DecodeError> {
        match code {
            1 => Ok(EventKind::Put),
            2 => Ok(EventKind::Delete),
            _ => Err(DecodeError("a kind of event is unknown")),
        }
    }
}

/// A change of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub kind: EventKind,
    /// The new version, or the tombstone.
    pub pair: KeyValue,
    /// The replaced or deleted version, unless it was compacted.
    pub previous: Option<KeyValue>,
}

impl Event {
    /// Whether this event created the key (etcd `IsCreate`).
    #[must_use]
    pub fn is_create(&self) -> bool {
        self.kind == EventKind::Put && self.pair.create_revision == self.pair.mod_revision
    }
}

/// All events of one transaction, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RevisionEvents {
    /// The transaction's revision.
    pub revision: Revision,
    /// At least one. All watchers share them.
    pub events: Arc<[Event]>,
}
