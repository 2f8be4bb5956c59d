//! All limits of logical replication.

use std::time::Duration;

/// The feature level from which databases have publications and slots.
pub const REPLICATION_LEVEL: u32 = 8;
/// A pack is closed at this size, and cut into rows of at most twice as much.
pub const PACK_BYTES: usize = 64 << 10;
/// Most slots of a database.
pub const SLOTS_MAX: usize = 100;
/// Longest name of a slot, as in PostgreSQL.
pub const SLOT_NAME_BYTES: usize = 63;
/// What a slot may retain, unless `max_slot_wal_keep_size` says otherwise.
pub const RETAINED_BYTES: u64 = 4 << 30;
/// The same for a slot without a reader, while disk space is short.
pub const SHORT_DISK_BYTES: u64 = 64 << 20;
/// A slot is free again so long after its reader's node has last renewed the lease.
pub const SLOT_LEASE: Duration = Duration::from_secs(15);
/// Most descriptions of tables that a stream keeps decoded.
pub(crate) const DESCRIPTIONS_MAX: usize = 10_000;
