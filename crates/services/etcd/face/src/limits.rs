//! Limits of the etcd face. Those of single requests are in `crate::wire::limits`, those of
//! connections in `grpc`.

use std::time::Duration;

/// How long the first clients may wait until the cluster lists this member (etcd's
/// `wait-cluster-ready-timeout`). Afterwards they are served in any case.
pub(super) const LISTING_TIMEOUT: Duration = Duration::from_secs(5);

/// The part of a request's timeout that does not depend on elections (etcd's `ReqTimeout`).
pub(super) const REQUEST_TIME_BASE: Duration = Duration::from_secs(5);

/// Ranges of at most about this size are read on the runtime's thread.
pub(super) const INLINE_BYTES: usize = 64 * 1024;

/// Transactions with more operations than this are read on other threads.
pub(super) const INLINE_OPERATIONS: usize = 16;

/// Most larger ranges that each runtime reads at a time, on other threads (bulkhead).
pub(super) const LARGE_READS: usize = 4;

/// Replies of at least this size are encoded on other threads, and take memory of the share that
/// all clients' work has, until the client has received them.
pub(super) const LARGE_REPLY_BYTES: usize = 256 * 1024;
/// Approximate size of a part of such a reply; a single pair may be larger.
pub(super) const REPLY_PART_BYTES: usize = 1024 * 1024;
/// Most parts that are encoded or translated at a time, in all runtimes.
pub(super) const ENCODINGS: usize = 4;

/// Approximate size of a part of a RangeStream; a single pair may be larger (etcd aims at 1.5 MiB).
pub(super) const RANGE_PART_BYTES: usize = 1024 * 1024;

/// Most RangeStreams at a time for each runtime; others wait. Each one pins a snapshot of the
/// engine and holds a few parts.
pub(super) const RANGE_STREAMS: usize = 64;

/// Most parts of a streamed reply that wait for the client.
pub(super) const STREAMED_PARTS: usize = 2;

/// How long the client of a streamed reply may receive nothing before it is disconnected. Its
/// snapshot of the engine keeps deleted data on disk.
pub(super) const STALLED_READER: Duration = Duration::from_secs(60);

/// Lowest average rate of such a client (2 Mbit/s). Data received at a lower rate does not restore
/// its full time.
pub(super) const SLOW_READER_BYTES_PER_SECOND: u32 = 256 * 1024;

/// Most backups that each runtime reads at a time. Each one reads the whole keyspace.
pub(super) const BACKUPS: usize = 2;

/// Most renewals of leases that wait for the log, for each runtime.
pub(super) const RENEWALS_WAITING_MAX: usize = 1 << 16;
/// Most unanswered renewals on one stream.
pub(super) const STREAM_RENEWALS_MAX: usize = 1024;
/// Election timeouts that a renewal waits, in addition to `REQUEST_TIME_BASE`.
pub(super) const RENEWAL_TIMEOUT_ELECTIONS: u32 = 2;
/// Pause before renewals are proposed again to an overloaded log.
pub(super) const RENEWAL_OVERLOAD_PAUSE: Duration = Duration::from_millis(20);

/// Most passwords that are hashed or checked at a time, in all runtimes. Machines with few cores
/// use fewer.
pub(super) const PASSWORDS_RUNNING_MAX: usize = 8;

/// Most passwords that wait or are being hashed or checked.
pub(super) const PASSWORDS_WAITING: usize = 1024;

/// Longest password that is accepted at login. Like etcd's, bcrypt uses only the first 72 bytes.
pub(super) const LOGIN_PASSWORD_BYTES_MAX: usize = 1024;

/// Recently correct passwords of which a digest is kept.
pub(super) const PASSWORDS_REMEMBERED: usize = 1 << 13;

/// Consecutive election timeouts without a leader after which streams that require one end, as in
/// etcd.
pub(super) const LEADERLESS_TICKS: u32 = 3;

// Reads in parts must always find a free thread.
const _: () =
    assert!(LARGE_READS + ENCODINGS + BACKUPS + PASSWORDS_RUNNING_MAX + 1 < node::BLOCKING_THREADS);
const _: () = assert!(STREAM_RENEWALS_MAX <= RENEWALS_WAITING_MAX);
const _: () =
    assert!(crate::wire::limits::MESSAGE_BYTES_MAX <= grpc::limits::STREAM_WINDOW_BYTES as usize);
