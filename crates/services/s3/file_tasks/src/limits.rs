//! All limits of this crate.

use s3_files::Shape;
use std::time::Duration;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(60 * 60);
const DAY: Duration = Duration::from_secs(24 * 60 * 60);

/// Sizes and times. The simulator makes them small, so that its runs meet all of them.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    pub shape: Shape,
    /// Bytes of blocks that all writes of a node may have under way.
    pub window_bytes: u32,
    /// Blocks that a reader fetches at once.
    pub read_blocks: u8,
    /// The least length of all parts of an upload but the last.
    pub part_bytes_min: u64,
    /// An open content expires so long after its last renewal.
    pub open_lifetime: Duration,
    /// An upload ends if it gets no part for so long.
    pub upload_lifetime: Duration,
    /// A repeated completion gets the same answer for so long.
    pub completion_memory: Duration,
    /// Garbage stays for readers that have begun, and less long while disk space is short.
    pub garbage_delay: Duration,
    pub garbage_delay_in_shortage: Duration,
    pub collection_interval: Duration,
    /// From the start of a node to its first sweep, and between sweeps.
    pub first_sweep: Duration,
    pub sweep_interval: Duration,
    /// What lifecycle rules count in.
    pub day: Duration,
    /// The least pause between two scans of a bucket for expired files.
    pub expiry_interval: Duration,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            shape: Shape { block_bytes: 256 << 10, chunk_blocks: 256 },
            window_bytes: 2 << 20,
            read_blocks: 4,
            part_bytes_min: 5 << 20,
            open_lifetime: HOUR,
            upload_lifetime: 7 * DAY,
            completion_memory: HOUR,
            garbage_delay: 15 * MINUTE,
            garbage_delay_in_shortage: MINUTE,
            collection_interval: Duration::from_secs(10),
            first_sweep: HOUR,
            sweep_interval: DAY,
            day: DAY,
            expiry_interval: Duration::from_secs(10),
        }
    }
}

/// A writer renews its content this many times in a lifetime.
pub(crate) const RENEWALS: u32 = 4;

/// How long a node relies on its list of the groups of chunks.
pub(crate) const GROUPS_KNOWN: Duration = Duration::from_secs(5);

/// How long a group may take to answer a reader, a collector or a founder.
pub(crate) const GROUP_TIMEOUT: Duration = Duration::from_secs(10);

/// Pause before a block is sent again that a group has not taken.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// Chunks in one command that drops them, and in one step of a sweep.
pub(crate) const DROPPED_AT_ONCE: usize = 64;
pub(crate) const SWEPT_AT_ONCE: usize = 1000;

/// Files or uploads in one step of a scan for expired ones.
pub(crate) const SCANNED_AT_ONCE: usize = 500;

/// The pause after such a scan grows by one interval for so many entries that it has left, up to so
/// many intervals.
pub(crate) const SCANNED_PER_INTERVAL: u64 = 1000;
pub(crate) const EXPIRY_INTERVALS_MAX: u64 = 360;

/// Parts of a joined content that a reader looks up at once.
pub(crate) const PARTS_AT_ONCE: usize = 16;

/// One step of a check reads about so many bytes, of at most so many files.
pub(crate) const CHECKED_BYTES: u64 = 64 << 20;
pub(crate) const CHECKED_FILES: usize = 200;

/// A block without an answer leaves the window after so long, so that a group without a majority
/// does not stop the writes to others. Its request ends within fifteen times that.
pub(crate) const WINDOW_HELD: Duration = Duration::from_secs(2);

/// For so long, a node allots nothing to a group that has not taken a block.
pub(crate) const GROUP_AVOIDED: Duration = MINUTE;
