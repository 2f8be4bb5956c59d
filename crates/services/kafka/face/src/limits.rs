//! Every bound of the Kafka front end, and how they relate.

use std::time::Duration;

/// Largest request, as Kafka's `socket.request.max.bytes`.
pub(crate) const REQUEST_BYTES_MAX: usize = 100 << 20;
/// Of requests that carry no records.
pub(crate) const PLAIN_REQUEST_BYTES_MAX: usize = 8 << 20;
/// Items of all lists of one request together.
pub(crate) const LISTED_MAX: usize = 500_000;
/// Largest request before the login, where one is needed.
pub(crate) const STRANGER_REQUEST_BYTES_MAX: usize = 64 << 10;
/// Requests up to this size are free. Larger ones take memory in units of the next size …
pub(crate) const FREE_REQUEST_BYTES: usize = 64 << 10;
pub(crate) const BUDGET_UNIT_BYTES: usize = 1 << 10;
/// … and all connections together at most so much; further requests wait.
pub(crate) const REQUEST_BUDGET_BYTES: usize = 256 << 20;
/// Requests up to this size …
pub(crate) const SMALL_REQUEST_BYTES: usize = node::RequestBudget::SMALL_REQUEST_BYTES;
/// … have memory of their own.
pub(crate) const SMALL_BUDGET_BYTES: usize = 32 << 20;
/// Of that memory, so many buffers of the largest such request are kept for reuse.
pub(crate) const KEPT_BUFFERS: usize = 6;
/// Records that one answer carries, whatever the client allows.
pub(crate) const FETCH_BYTES_MAX: usize = 8 << 20;
/// Records on their way to all clients together.
pub(crate) const FETCH_BUDGET_BYTES: usize = 256 << 20;
/// Partitions that the fetch session of one connection remembers, and all sessions together.
pub(crate) const SESSION_PARTITIONS_MAX: usize = 20_000;
pub(crate) const SESSIONS_PARTITIONS_MAX: usize = 200_000;
/// Partitions whose offsets all connections remember between their fetches.
pub(crate) const WATCHED_PARTITIONS_MAX: usize = 200_000;
/// Requests, or bursts of them, that one connection has under way: producers send ahead.
pub(crate) const PIPELINED_MAX: usize = 16;
/// Small requests that have arrived together form a burst of up to this size, which is free.
pub(crate) const BURST_BYTES: usize = FREE_REQUEST_BYTES;
/// Room for what arrives behind such a request, and the least of it that is still used.
pub(crate) const READ_AHEAD_BYTES: usize = 8 << 10;
pub(crate) const READ_AHEAD_BYTES_MIN: usize = 512;
/// How long a producer is asked to pause after admission control has rejected its batch.
pub(crate) const OVERLOAD_THROTTLE_MS: i32 = 500;
/// Producers of one partition that are listed for an operator.
pub(crate) const LISTED_PRODUCERS_MAX: usize = 10_000;

/// How long an answer may take to be taken, and a request to arrive once it has begun; large ones
/// take longer, at this many bytes a second.
pub(crate) const STALLED_CLIENT: Duration = Duration::from_secs(60);
pub(crate) const SLOWEST_CLIENT: usize = 256 << 10;
/// An answer with records keeps its memory this long. Then it is read again as the client takes it,
/// in pieces of this size.
pub(crate) const SLOW_CLIENT: Duration = Duration::from_secs(1);
pub(crate) const SLOW_CLIENT_BYTES: usize = 64 << 10;
/// How long a client may be connected without a login, where one is needed.
pub(crate) const LOGIN_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a client may say nothing, as Kafka's `connections.max.idle.ms`.
pub(crate) const IDLE_CLIENT: Duration = Duration::from_secs(600);
/// How long requests under way may go on once the node stops.
pub(crate) const SHUTDOWN_GRACE: Duration = Duration::from_secs(1);
/// What has no time limit of its own.
pub(crate) const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the records of one request may take to be decompressed and read.
pub(crate) const RECORD_CHECK: Duration = Duration::from_secs(10);
/// How long the names of topics may take to be compared with a consumer's pattern.
pub(crate) const PATTERN_SEARCH: Duration = Duration::from_secs(5);
/// Client quotas that are kept.
pub(crate) const QUOTAS_MAX: usize = 10_000;
/// Longest time that a fetch waits for records.
pub(crate) const FETCH_WAIT_MAX: Duration = Duration::from_secs(300);

/// Batches of one request travel to the log in commands of about this size.
pub(crate) const APPEND_BYTES: usize = 1 << 20;
/// Largest batch, whatever a topic allows (`max.message.bytes`).
pub(crate) const BATCH_BYTES_MAX: usize = replica::COMMAND_BYTES - (64 << 10);

const _: () = assert!(SESSION_PARTITIONS_MAX <= SESSIONS_PARTITIONS_MAX);
const _: () = assert!(APPEND_BYTES < BATCH_BYTES_MAX);
// A coordinator's record fits into a command.
const _: () = assert!(kafka_coordinators::RECORD_BYTES_MAX <= BATCH_BYTES_MAX);
const _: () = assert!(REQUEST_BYTES_MAX <= REQUEST_BUDGET_BYTES);
const _: () = assert!((KEPT_BUFFERS + 1) * SMALL_REQUEST_BYTES <= SMALL_BUDGET_BYTES);
const _: () = assert!(FETCH_BYTES_MAX <= FETCH_BUDGET_BYTES);

/// What the console lists: topics, the largest of them, moves, and the bytes of one list as JSON.
pub(crate) const LISTED_TOPICS: usize = 1000;
pub(crate) const LISTED_LARGEST: usize = 100;
pub(crate) const LISTED_FINDINGS: usize = 10;
/// A consumer group whose oldest unread record is this old counts as behind.
pub(crate) const BEHIND_MS: u64 = 30_000;
pub(crate) const LISTED_BYTES: usize = 512 << 10;
/// Bytes of batches that the console reads at once.
pub(crate) const SHOWN_FETCH_BYTES: usize = 256 << 10;
/// Headers that it shows of a record, and the bytes of each name and value.
pub(crate) const SHOWN_HEADERS: usize = 20;
pub(crate) const SHOWN_HEADER_BYTES: usize = 256;
