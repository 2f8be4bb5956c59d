//! All limits of this crate.

pub use mapreduce_sorting::limits::{COUNTER_NAME_BYTES_MAX, COUNTERS_MAX, PARTITIONS_MAX};

/// Most stages of a graph.
pub const STAGES_MAX: usize = 100;
/// Most tasks of a job. Splits grow to fit.
pub const TASKS_MAX: usize = 5_000;
/// Longest name of a stage.
pub const NAME_BYTES_MAX: usize = 64;

/// Files are split at most and at least at these sizes, unless the job says otherwise.
pub const SPLIT_BYTES_MAX: u64 = 64 << 20;
pub const SPLIT_BYTES_MIN: u64 = 1 << 20;

/// Failures of its command, and lost workers, with which one task ends its job.
pub const FAILURES_MAX: u32 = 4;
pub const LOSSES_MAX: u32 = 10;

/// How long an attempt may wait for its start, may be silent, and runs before it gets a backup.
pub const TIMEOUT_MS: u64 = 10_000;
/// How often the timeout for a task's start doubles.
pub(crate) const DOUBLINGS_MAX: u32 = 6;
/// The longest pause between two looks for new workers, in units of the timeout.
pub(crate) const LOOK_PAUSE_MAX: u64 = 30;

/// A job fails at these sizes of its history, while there is room left to clear its store. The
/// server ends it at 51,200 events or 50 MiB.
pub(crate) const HISTORY_EVENTS_MAX: i64 = 45_000;
pub(crate) const HISTORY_BYTES_MAX: i64 = 44 << 20;
/// Most open attempts of a job. The server allows 2,000 activities.
pub(crate) const OPEN_ATTEMPTS_MAX: usize = 1_000;
/// A workflow task starts no further attempt once its orders have so many bytes.
pub(crate) const ORDER_BYTES_MAX: usize = 1 << 20;
/// Most jobs whose state one driver keeps.
pub(crate) const CACHED_JOBS_MAX: usize = 64;

// A task takes three events, and at most three for the workflow task after it.
const _: () = assert!(6 * TASKS_MAX < HISTORY_EVENTS_MAX as usize);
