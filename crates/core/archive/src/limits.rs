//! All limits of cuts and of the archive.

use std::time::Duration;

/// From this feature level on, members take part in cuts.
pub const FEATURE_LEVEL: u32 = 6;

/// A hold lasts this long plus two round trips. That doubles after a hold that was too short …
pub(crate) const HOLD_MIN: Duration = Duration::from_millis(10);
/// … up to this, or to four round trips.
pub(crate) const HOLD_MAX: Duration = Duration::from_millis(200);
/// The round trip is the shortest of so many measurements.
pub(crate) const ROUND_TRIPS_KEPT: usize = 8;
/// For calls that a member answers from memory.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(2);
/// For calls that wait for an applier or for the log's disk.
pub(crate) const DISK_TIMEOUT: Duration = Duration::from_secs(5);
/// For calls that wait for the store.
pub(crate) const UPLOAD_TIMEOUT: Duration = Duration::from_secs(120);
/// A member answers a question about an unfinished base after this long.
pub(crate) const BASE_POLL: Duration = Duration::from_secs(1);
/// It gives up a base that no coordinator has asked about for this long.
pub(crate) const BASE_ABANDONED: Duration = Duration::from_secs(30);
/// Time between two checks that the store still has the bases.
pub(crate) const FOUNDATIONS_INTERVAL: Duration = Duration::from_mins(15);
/// Time between two looks for a promotion, while the coordinator has nothing to publish.
pub(crate) const PROMOTION_INTERVAL: Duration = Duration::from_secs(9);
/// A planned promotion is canceled if it has no last cut after this long.
pub(crate) const HANDOVER_TIMEOUT: Duration = Duration::from_secs(20);
/// A longer time between two manifests was an outage, which must not expire cuts.
pub(crate) const UPTIME_STEP_MAX: Duration = Duration::from_secs(70);
/// Pause between two looks at something that is about to happen.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(25);
/// A clock that falls by more was wrong before. Times of cuts do not follow smaller falls.
pub(crate) const CLOCK_RESET_MS: u64 = 60_000;

/// A write that no cut has followed for this long makes a gap.
pub(crate) const UNCUT_WRITE_MAX: Duration = Duration::from_secs(5);

/// Bytes of entries in one read of the log.
pub(crate) const READ_BYTES: usize = 1 << 20;
/// Pieces of one group that are uploaded at once.
pub(crate) const UPLOAD_LANES: usize = 4;
/// Groups whose logs are uploaded at once, in the whole cluster.
pub(crate) const UPLOADING_GROUPS: usize = 8;
/// Bases that are written at once, in the whole cluster.
pub(crate) const BASE_WRITERS: usize = 2;
/// Pieces that a reader fetches ahead.
pub(crate) const PIECES_AHEAD: usize = 8;
/// Small objects that are fetched ahead, or deleted at once.
pub(crate) const SMALL_OBJECTS_AHEAD: usize = 32;
/// Each span counts for this much more towards a new base, since a restore has to fetch it.
pub(crate) const SPAN_WEIGHT: u64 = 4 << 10;
/// A restore searches for the spans of a group that has less than one in so many manifests.
pub(crate) const SPARSE_MANIFESTS: u64 = 32;
/// Objects that `verify` keeps in memory, since it reads the first ones more than once.
pub(crate) const CACHED_BYTES: usize = 32 << 20;
/// Every so many inspections list the objects that the newest cut needs …
pub(crate) const INSPECTIONS_PER_SEARCH: u32 = 15;
/// … in at most so many folders of manifests …
pub(crate) const INSPECTED_FOLDERS: u64 = 32;
/// … and read the newest manifests, up to so many or about so many bytes.
pub(crate) const INSPECTED_MANIFESTS: usize = 64;
pub(crate) const INSPECTED_BYTES: usize = 4 << 20;
/// Gaps that a manifest lists. Older ones are only marked at their cuts.
pub(crate) const GAPS_KEPT: usize = 8;
/// Events that wait for their upload. Further ones are only counted.
pub(crate) const WAITING_EVENTS_MAX: usize = 1000;
/// Characters in the name of a mark or the text of an event.
pub(crate) const NOTE_CHARS_MAX: usize = 500;
/// Bytes that are compressed and authenticated together.
pub(crate) const FRAME_BYTES: usize = 1 << 20;

/// Sizes and intervals. The defaults are for production; simulations draw smaller ones.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Groups of keys that the cluster has from its beginning, numbered from 1.
    pub keyspaces: u32,
    /// Time between two cuts, and between two attempts after a failure.
    pub cut_interval: Duration,
    /// Time between two published cuts while no request changes anything.
    pub idle_interval: Duration,
    /// Cuts that wait for the store. Beyond that, every second one is dropped.
    pub queued_cuts: usize,
    pub manifest_cuts: usize,
    /// Uploads that take longer are published in several manifests.
    pub upload_time: Duration,
    /// A piece of a log or a base ends at about this size.
    pub piece_bytes: usize,
    /// New entries of a group go into the manifest's own object if they take no more.
    pub inline_bytes: usize,
    /// A group gets a new base once its log since the last one outgrows both that and this …
    pub rebase_bytes: u64,
    /// … or reaches back further than this, or than the retention time …
    pub rebase_age: Duration,
    /// … or over more manifests than this, if they also outweigh the base. A restore reads them.
    pub rebase_manifests: u64,
    /// Time between two looks for recorded damage. `None`: the coordinator never looks.
    pub inspection_interval: Option<Duration>,
    /// Expired objects stay this long for restores under way, at most for the retention time.
    pub grace: Duration,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            keyspaces: 1,
            cut_interval: Duration::from_secs(1),
            idle_interval: Duration::from_secs(60),
            queued_cuts: 3600,
            manifest_cuts: 128,
            upload_time: Duration::from_secs(10),
            piece_bytes: 4 << 20,
            inline_bytes: 256 << 10,
            rebase_bytes: 256 << 20,
            rebase_age: Duration::from_hours(7 * 24),
            rebase_manifests: 16_000,
            inspection_interval: Some(Duration::from_secs(60)),
            grace: Duration::from_hours(24),
        }
    }
}

pub(crate) fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
