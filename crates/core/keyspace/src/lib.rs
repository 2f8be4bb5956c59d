//! Keyspace: a state machine with etcd's semantics. It holds versioned keys, leases, users and
//! roles, and serves watches.
//!
//! The crate builds on `store`. It does not depend on consensus, the log, a wall clock, a specific
//! engine or other state machines. Not here: etcd's protocol.
#![forbid(unsafe_code)]

#[macro_use]
extern crate mutants;

mod auth;
mod chain_hash;
pub mod command;
mod command_codec;
mod delivery;
mod event;
mod history_size;
mod key_layout;
mod keyspace;
mod keyspace_event;
mod keyspace_view;
mod lease;
mod lease_clock;
pub mod limits;
pub mod range;
mod reader;
mod refounding;
pub mod reply;
mod request_memory;
mod snapshot;
mod state_watch;
mod txn;

pub use auth::{
    AccessKey, Accounts, Grants, KeySecret, RESOURCE_KINDS, ROOT, Role, Standing, User,
    is_resource_name,
};
pub use delivery::Delivery;
pub use event::{Event, EventKind, RevisionEvents};
pub use history_size::HistorySize;
pub use keyspace::{Keyspace, kind, kind_within};
pub use keyspace_event::KeyspaceEvent;
pub use keyspace_view::range_read::{RangeChunk, RangeCursor, RangeEnd, StreamError};
pub use lease::{Lease, LeaseStatus};
pub use limits::{KeyspaceLimits, WatchLimits};
pub use reader::{History, KeyspaceHash, Previous, Reader};
pub use refounding::{Refounding, refound};
pub use snapshot::{SnapshotInspector, SnapshotSummary};
pub use state_watch::{NO_WATCH, StreamId, WatchHub, WatchRequest, WatchResponse, WatchStats};
