//! All limits of this crate.

use std::time::Duration;

/// Most bytes of ids, types and names, as in Temporal.
pub const NAME_BYTES: usize = 1000;
/// Most events of a run. Then it is terminated.
pub const HISTORY_EVENTS: i64 = 51_200;
/// Most bytes of a run's history. Then it is terminated.
pub const HISTORY_BYTES: u64 = 50 << 20;
/// From so many events on, workers are told to continue as new (a namespace can say otherwise) …
pub const EVENTS_SUGGESTED: i64 = 4096;
/// … and from so many bytes.
pub const BYTES_SUGGESTED: u64 = 4 << 20;
/// Most activities, timers, children and so on of one run that are open at once, of each kind.
pub const PENDING_MAX: u32 = 2000;
/// Events of one record, and their bytes if there are several. Reading one decodes all of them.
pub(crate) const RECORD_EVENTS_MAX: usize = 32;
pub(crate) const RECORD_EVENT_BYTES: usize = 32 << 10;
/// Events from outside that wait while a workflow task is under way, and their bytes.
pub const BUFFERED_EVENTS: u32 = 100;
pub const BUFFERED_BYTES: u32 = 2 << 20;
/// Causes of a failure that are kept. Messages are read only up to a depth of 100, and records hold
/// failures a little deeper than the calls that bring them.
pub const CAUSES: usize = 80;
/// Most bytes of one payload, and of the commands of a workflow task.
pub const PAYLOAD_BYTES: usize = 2 << 20;

/// How long a worker has for a workflow task, if nothing is said, and at most.
pub const TASK_TIMEOUT: Duration = Duration::from_secs(10);
pub const TASK_TIMEOUT_MAX: Duration = Duration::from_secs(120);
/// From the third attempt of a workflow task on, each has more time by twice as much.
pub const EXTRA_TASK_TIME: Duration = Duration::from_secs(5);
pub const EXTRA_TASK_TIME_MAX: Duration = Duration::from_secs(600);
/// After so many failed workflow tasks in a row, searches report a problem, as in Temporal.
pub(crate) const PROBLEM_FAILURES: u32 = 5;

/// The runs of a workflow begin at least so far apart, so that a loop by mistake stays cheap.
pub(crate) const RUN_INTERVAL_MS: u64 = 1000;

/// How long closed runs are kept, unless their namespace says otherwise.
pub const RETENTION: Duration = Duration::from_secs(3 * 24 * 3600);

/// Request ids that the record of a run or a schedule holds. Older ones are records of their own.
pub(crate) const REQUEST_IDS: usize = 100;
/// How long those are kept at least.
pub(crate) const REQUEST_RETENTION_MS: u64 = 3 * 24 * 3_600_000;

/// Deadlines that one decision handles; the next one goes on.
pub(crate) const DEADLINES_AT_ONCE: usize = 200;
/// Bytes of changes after which a decision leaves the rest to the next one.
pub(crate) const DECISION_BYTES: usize = 8 << 20;
/// Fuel that a decision keeps for its last step, when it leaves the rest to the next one.
pub(crate) const SPARE_FUEL: usize = structures::limits::DECISION_FUEL / 2;
/// Activities that a worker gets with the answer to one workflow task. SDKs ask for three.
pub(crate) const EAGER_ACTIVITIES: usize = 16;
/// Effects of one run on others that one decision carries out; the next ones go on.
pub(crate) const EFFECTS_AT_ONCE: usize = 500;

/// Notices that are kept for members that are behind, and their bytes.
pub const NOTICES_KEPT: usize = 4096;
pub const NOTICES_BYTES: usize = 16 << 20;
/// How long the tasks of a deleted notice wait for a member that had not heard it.
pub(crate) const UNHEARD_MS: u64 = 3_600_000;

/// A member with waiting workers that was silent for so long is given no tasks.
pub const MEMBER_SILENCE: Duration = Duration::from_secs(6);

/// How long the last heartbeat of a worker is kept, and its bytes. SDKs send one each minute.
pub(crate) const WORKER_RETENTION_MS: u64 = 5 * 60_000;
pub(crate) const HEARTBEAT_BYTES: usize = 64 << 10;
/// How long polls of a worker that has ended are answered at once.
pub(crate) const ENDED_WORKER_MS: u64 = 60_000;

/// Open runs that one step of a census reads.
pub const CENSUS_STEP_RUNS: usize = 500;
/// Stuck workflows, and task queues, that the census of a namespace names.
pub const CENSUS_STUCK_NAMED: usize = 100;
pub const CENSUS_QUEUES: usize = 200;

/// Bytes of a text that the search index holds.
pub(crate) const INDEXED_TEXT_BYTES: usize = 256;
/// A run with more values and words in its search attributes, or with more bytes, is a candidate of
/// every search by a search attribute.
pub(crate) const INDEXED_VALUES: usize = 128;
pub(crate) const INDEXED_ATTRIBUTE_BYTES: usize = 40 << 10;
/// Terms that one search looks up, and entries that it sorts for its ranges and prefixes.
pub(crate) const SEARCH_TERMS: usize = 4000;
pub(crate) const SEARCH_RANGE_ENTRIES: usize = 10_000;

/// Records that one step of a backfill, a purge or a batch's search reads, and the pause after it.
pub(crate) const BACKGROUND_STEP_RECORDS: usize = 500;
pub(crate) const BACKGROUND_PAUSE_MS: u64 = 20;
/// Fuel after which a step of a batch's search ends, since all namespaces wait for it.
pub(crate) const BATCH_SEARCH_FUEL: usize = 1 << 20;

/// Batch operations that run at a time in one namespace.
pub const BATCHES_RUNNING: usize = 10;
/// Executions that a batch operation can name.
pub const BATCH_EXECUTIONS: usize = 1000;
/// Runs that a batch operation changes in a second at most, and in how many decisions.
pub(crate) const BATCH_RATE: f64 = 1000.0;
pub(crate) const BATCH_STEPS_A_SECOND: f64 = 10.0;
