//! All limits of this crate.

use std::time::Duration;

/// Time for a connection with its login.
pub(crate) const CONNECT_TIME: Duration = Duration::from_secs(10);
/// TCP probes a silent connection this often, and gives up after three probes.
pub(crate) const PROBE_INTERVAL: Duration = Duration::from_secs(10);
/// Time for an answer of a server whose machine is up. One statement can delete a whole table.
pub(crate) const SQL_TIMEOUT: Duration = Duration::from_secs(6 * 3600);
pub(crate) const REDIS_TIMEOUT: Duration = Duration::from_secs(120);
/// An import ends if it has made no progress through failures for this long …
pub(crate) const RETRY_TIME: Duration = Duration::from_secs(600);
/// … or after so many in a row that a failover would hardly explain.
pub(crate) const DOUBTFUL_TRIES: u32 = 3;
pub(crate) const RETRY_PAUSE_MIN: Duration = Duration::from_millis(100);
pub(crate) const RETRY_PAUSE_MAX: Duration = Duration::from_secs(3);
/// Time between two lines of progress.
pub(crate) const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// Buffer of a file or socket.
pub(crate) const BUFFER_BYTES: usize = 256 << 10;
/// Differences and unsupported keys that a failed import names.
pub(crate) const NAMED_MAX: usize = 20;

/// Elements of a key that one Redis command carries, and about how many bytes.
pub(crate) const CHUNK_ITEMS: usize = 1000;
pub(crate) const CHUNK_BYTES: usize = 256 << 10;
/// Redis commands that are sent before their replies are read, and about how many bytes.
pub(crate) const PIPELINE_COMMANDS: usize = 1000;
pub(crate) const PIPELINE_BYTES: usize = 512 << 10;
/// Names of keys that are compared at once, which takes about 400 MB.
pub(crate) const NAMES_IN_MEMORY: u64 = 6_000_000;
/// A line, a string and the nested lists of a reply.
pub(crate) const REPLY_LINE_BYTES_MAX: u64 = 64 << 10;
pub(crate) const REPLY_TEXT_BYTES_MAX: u64 = 128 << 20;
pub(crate) const REPLY_DEPTH_MAX: usize = 8;
/// Two dates of expiry count as equal within this. Failovers and moves of slots extend TTLs.
pub(crate) const EXPIRY_TOLERANCE_MS: u64 = 60_000;
/// What the clocks of two nodes may differ by when a key is about to expire.
pub(crate) const CLOCK_TOLERANCE_MS: i64 = 2000;
/// What Quorate stores (docs/reference/redis.md, "Limits").
pub(crate) const DATABASES: u64 = 16;
pub(crate) const NAME_BYTES_MAX: usize = 60_000;
pub(crate) const VALUE_BYTES_MAX: usize = 12 << 20;
pub(crate) const LIBRARY_BYTES_MAX: usize = 256 << 10;

/// Bytes of rows that one transaction copies, about.
pub(crate) const COPY_BYTES: usize = 4 << 20;
/// Large objects that are compared at once, and the bytes of one that a statement reads.
pub(crate) const LARGE_OBJECT_BATCH: usize = 500;
pub(crate) const LARGE_OBJECT_PIECE_BYTES: usize = 1 << 20;
/// Transactions are applied together until they have so many changes, or the first is so old …
pub(crate) const BATCH_CHANGES: usize = 500;
pub(crate) const BATCH_TIME: Duration = Duration::from_millis(250);
/// … or no further one arrives for this long.
pub(crate) const BATCH_PAUSE: Duration = Duration::from_millis(10);
/// Statements that are sent before their results are read. The results fit a socket's buffer.
pub(crate) const PIPELINE_STATEMENTS: usize = 500;
/// Prepared statements of a session. Further ones are parsed each time.
pub(crate) const PREPARED_MAX: usize = 1000;
/// The old server hears of the position at least this often.
pub(crate) const STATUS_INTERVAL: Duration = Duration::from_secs(1);
/// How long an import waits for another one's lock. That of a killed process ends sooner.
pub(crate) const LOCK_TIME: Duration = Duration::from_secs(10);
/// Pause between two looks at what another process does.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Time between two looks for changed tables: so many times what a look takes, within these bounds.
pub(crate) const DRIFT_REST_FACTOR: u32 = 20;
pub(crate) const DRIFT_REST_MIN: Duration = Duration::from_secs(2);
pub(crate) const DRIFT_REST_MAX: Duration = Duration::from_secs(10);
/// How often a table with one definition is copied again because Quorate rejects its changes.
pub(crate) const RECOPIES_MAX: u32 = 2;
/// Rows of each table that the check copies, unless they have more than [`COPY_BYTES`].
pub(crate) const TRIAL_ROWS: usize = 100;
/// Characters of a definition that an error shows.
pub(crate) const SHOWN_DEFINITION_CHARS: usize = 160;
/// Bytes of a row's key that an error shows.
pub(crate) const SHOWN_KEY_BYTES: usize = 200;

const _: () = assert!(CHUNK_BYTES <= PIPELINE_BYTES);

/// Errors of its subscription after which an export stops waiting. Each failover causes a few.
pub(crate) const EXPORT_ERRORS: u64 = 12;
