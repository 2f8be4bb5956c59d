//! The records that the host appends to the log. The byte layout is in docs/internals/formats.md.

use bytes::Bytes;
use clocks::{GroupId, LogIndex, LogPosition};

/// The state of a group (term, vote, members) as opaque bytes. It is written completely whenever it
/// changes. Every segment repeats it at its start, so that old segments can be deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupState(pub Bytes);

/// One log entry of one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EntryRecord {
    /// Indexes count within one group.
    pub position: LogPosition,
    /// The type of the entry, opaque to the log.
    pub kind: u8,
    /// Opaque to the log.
    pub payload: Bytes,
}

/// A record to append.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record {
    /// Replaces the group's state.
    State {
        /// Its first record makes a group known to the log.
        group: GroupId,
        /// The whole new state.
        state: GroupState,
    },
    /// Appends an entry. It replaces all entries of the group with this or a higher index.
    Entry {
        /// Each group has indexes of its own.
        group: GroupId,
        /// Follows the group's last entry, or replaces one.
        entry: EntryRecord,
    },
    /// Drops the group's whole log, because a snapshot replaced it. The new log begins after
    /// `start`.
    Reset {
        /// Other groups keep their entries.
        group: GroupId,
        /// The last index that the snapshot includes.
        start: LogIndex,
    },
}
