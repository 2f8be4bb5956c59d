//! All limits and format versions of the common state machine.

/// Format version of the state in the engine.
pub const STATE_FORMAT: u16 = 1;
/// Version of the envelope that carries a command (docs/internals/formats.md, Commands).
pub const ENVELOPE_VERSION: u8 = 1;
/// Version of the envelope that also names a caller.
pub const ENVELOPE_VERSION_WITH_CALLER: u8 = 2;
/// Version of the chunks of a snapshot (docs/internals/formats.md, State).
pub const SNAPSHOT_VERSION: u8 = 1;
/// Voters compare their chain hashes at every multiple of this index.
pub const HASH_INTERVAL: u64 = 1024;

/// Limits of one state machine. Those in the first block affect the result of applying an entry. So
/// they must be equal on every member with the same feature level.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoreLimits {
    /// Most open sessions. If there are more, the one used longest ago expires.
    pub sessions_max: usize,
    /// Most ranges of applied requests in one session. A session that needs more expires.
    pub session_gaps_max: usize,
    /// Most members whose highest incarnation is remembered.
    pub incarnations_max: usize,

    /// The highest feature level that this build supports. It applies no entries above it.
    pub feature_level: u32,
    /// A batch of entries ends once its changes take this many bytes in memory.
    pub batch_bytes: usize,
    /// A chunk of a snapshot ends at about this many bytes.
    pub snapshot_chunk_bytes: usize,
}

impl Default for StoreLimits {
    fn default() -> StoreLimits {
        StoreLimits {
            sessions_max: 1024,
            session_gaps_max: 1024,
            incarnations_max: 4096,
            feature_level: u32::MAX,
            batch_bytes: 64 << 20,
            snapshot_chunk_bytes: 256 * 1024,
        }
    }
}

/// A leader that decides requests goes on to log them once their decisions have so many bytes.
pub(crate) const DECIDED_BYTES: usize = 16 << 20;

/// Subjects that one batch names for waiting clients. With more, all of them are woken.
pub(crate) const CHANGED_SUBJECTS_MAX: usize = 1 << 16;

/// One of so many deleted keys becomes a mark (`gaps`). To pass twice as many tombstones takes
/// about as long as to restart a scan.
pub(crate) const MARK_RATE: u64 = 32;
/// Bytes of all marks, of all gaps, and of the keys of the last puts.
pub(crate) const MARK_BYTES: usize = 4 << 20;
pub(crate) const GAP_BYTES: usize = 4 << 20;
pub(crate) const RECENT_PUT_BYTES: usize = 1 << 20;
/// What each of them takes beside its keys.
pub(crate) const GAP_ENTRY_BYTES: usize = 96;

const _: () = core::assert!(HASH_INTERVAL.is_power_of_two());
