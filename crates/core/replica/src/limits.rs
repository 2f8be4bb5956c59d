//! All limits of the node core.

use std::time::Duration;

/// Largest command that may be proposed, in encoded bytes. An entry with such a command fits into
/// one frame between members (`peer`). The limit does not depend on settings, because every member
/// must accept the commands that any other member let in.
pub const COMMAND_BYTES: usize = (16 << 20) - (64 << 10);

/// Leaders that run builds below feature level 3 do not answer larger commands from other members.
pub(crate) const OLD_COMMAND_BYTES: usize = 3 << 20;
/// From this feature level on, all members accept larger commands.
pub(crate) const LARGE_COMMANDS_LEVEL: u32 = 3;
/// Bytes that an envelope adds to its command, without the caller's name.
pub(crate) const ENVELOPE_BYTES: usize = 64;

/// A request that leaders decide is not sent on once so many of them have ended while they had it.
pub(crate) const ENDED_LEADERS_MAX: u8 = 2;

/// A flow with more bytes queued or in flight is heavy.
pub(crate) const LIGHT_FLOW_BYTES: usize = 64 << 10;
/// The allowance for light writes in one group, in multiples of that.
pub(crate) const LIGHT_FLOWS: usize = 4;
/// Bytes of bulk writes that may be in flight however slow they are: one batch of the log.
pub(crate) const WINDOW_BASE_BYTES: usize = 1 << 20;
/// The largest window, in multiples of that.
pub(crate) const WINDOW_GROWTH_MAX: usize = 32;
/// The delay that bulk writes may cause beyond that base.
pub(crate) const QUEUEING_TARGET: Duration = Duration::from_millis(20);
/// Bulk writes wait for a voter that lags by more than its round trip and this.
pub(crate) const LAG_TOLERANCE: Duration = Duration::from_millis(50);
/// A voter is let go if it is more than so many times slower than the majority …
pub(crate) const SLOWDOWN_MAX: u32 = 4;
/// … once that has cost this much time.
pub(crate) const PACED_STALL_MAX: Duration = Duration::from_secs(2);
/// From this feature level on, members report their progress.
pub(crate) const PACING_LEVEL: u32 = 6;
/// Each group may queue one of so many parts of `queued_bytes`, even if others have filled them.
pub(crate) const QUEUE_SHARES: usize = 16;

/// Non-voting copies fill a group up to so many members. Its leader sends each entry to all others.
pub(crate) const COPIED_MEMBERS_MAX: usize = 9;
/// A node adds a copy only if that takes less than one of so many parts of its free space.
pub(crate) const COPY_SPACE_SHARE: u64 = 4;

/// Holds and unanswered requests of backups in one group.
pub(crate) const CUT_REQUESTS_MAX: usize = 256;
/// No hold lasts longer, whatever its coordinator asks for.
pub(crate) const HOLD_MAX: Duration = Duration::from_secs(2);

/// Limits of one node core. The defaults are for production; simulation uses smaller ones to reach
/// them.
#[derive(Clone, Debug)]
pub struct ReplicaLimits {
    /// Requests of one group that may wait for their outcome at the same time.
    pub waiting_requests: usize,
    /// Bytes of writes that wait for admission, in all groups.
    pub queued_bytes: usize,
    /// Bytes of entries handed to the applier and not yet applied, per group.
    pub unapplied_bytes: usize,
    /// Bytes of committed entries in one batch for the applier.
    pub apply_batch_bytes: usize,
    /// Entries kept in the log although the engine has flushed them, so that a member that was away
    /// for a moment does not need a snapshot. The consistent core keeps none: its snapshots are
    /// small, and its rare entries would keep old files of the shared log alive.
    pub retained_entries: u64,
    /// An entry is dropped once all groups together have written this many bytes after it, even if
    /// its group has few entries. Otherwise a quiet group would keep old files of the log alive.
    pub retained_bytes: u64,
    /// If the log's files take more bytes than this, no entry is kept for members that were away.
    /// They get a snapshot.
    pub retained_log_bytes: u64,
    /// While a member is away, leaders keep all entries that it may need, until the log's files
    /// take this many bytes. The member then needs a snapshot.
    pub away_log_bytes: u64,
    /// Every replica keeps the entries that the archive lacks, until the log takes this many bytes.
    /// Zero without an archive.
    pub archive_log_bytes: u64,
    /// The engine is flushed after this many applied bytes, so that the log can be cut.
    pub flush_bytes: u64,
    /// Time after which an unanswered forwarded request is sent again.
    pub forward_retry: Duration,
    /// How often a member reports its disk space to the others.
    pub condition_interval: Duration,
    /// How long a member must be silent before others vote in its place, and how long the member
    /// that is to lead a group must be ready before it gets the leadership.
    pub placement_timeout: Duration,
    /// Open snapshots for lagging members, per group. If the group has more members, that number
    /// counts instead.
    pub open_snapshots: usize,
    /// A snapshot of fewer bytes is taken without a look at the free disk space. A larger one
    /// leaves as much free, so that it does not cause a shortage.
    pub small_snapshot_bytes: u64,
    /// Number of indexes whose state hashes are kept for comparison.
    pub compared_hashes: usize,
}

impl Default for ReplicaLimits {
    fn default() -> ReplicaLimits {
        ReplicaLimits {
            waiting_requests: 16 << 10,
            queued_bytes: 256 << 20,
            unapplied_bytes: 16 << 20,
            apply_batch_bytes: 1 << 20,
            retained_entries: 10_000,
            retained_bytes: 128 << 20,
            retained_log_bytes: 512 << 20,
            away_log_bytes: 0,
            archive_log_bytes: 0,
            flush_bytes: 64 << 20,
            forward_retry: Duration::from_millis(500),
            condition_interval: Duration::from_secs(1),
            placement_timeout: Duration::from_secs(30),
            open_snapshots: 4,
            small_snapshot_bytes: 16 << 20,
            compared_hashes: 64,
        }
    }
}

const _: () = core::assert!(OLD_COMMAND_BYTES < COMMAND_BYTES);
