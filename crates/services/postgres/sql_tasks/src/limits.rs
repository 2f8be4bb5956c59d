//! All limits of running a session.

use std::time::Duration;

/// Largest transaction that the server can repeat by itself, in bytes of requests …
pub(crate) const HISTORY_BYTES_MAX: usize = 256 << 10;
/// … and in their number.
pub(crate) const HISTORY_REQUESTS_MAX: usize = 1_000;
/// Room for so many requests stays for the next transaction.
pub(crate) const HISTORY_REQUESTS_KEPT: usize = 32;
/// How often a transaction is retried.
pub(crate) const RETRIES_MAX: usize = 100;

/// After so many refusals a request keeps table locks away, in case these are the reason.
pub(crate) const REFUSALS_UNSHARED: u32 = 4;
/// How often a commit is sent again whose wait for a table would be a deadlock …
pub(crate) const DEADLOCK_LOOKS: u32 = 10;
/// … and after how long each time.
pub(crate) const DEADLOCK_PAUSE: Duration = Duration::from_millis(100);

/// How long a session waits until others can have the locks that it has freed.
pub(crate) const FREED_LOCKS: Duration = Duration::from_millis(500);
/// How often a session asks the leader for the locks of one request. Then it gets a newer snapshot.
pub(crate) const ASKS_IN_A_ROW: usize = 16;
/// How long a session waits for a lock before it looks again.
pub(crate) const LOCK_WAIT: Duration = Duration::from_millis(sql::limits::LOCK_WAIT_MILLIS);
/// After so long, a session that waits at one of several keepers looks for a deadlock among them.
pub(crate) const DEADLOCK_SEARCH: Duration = Duration::from_millis(50);

/// Bytes by which a transaction may lengthen an existing row although its budget is used up: enough
/// to mark a job as done.
pub(crate) const BOOKKEEPING_BYTES: i64 = 64;
/// It may do so for this many rows, since workers claim jobs in batches.
pub(crate) const BOOKKEEPING_ROWS: i64 = 1000;

/// How often the leader looks for new changefeeds.
pub(crate) const COPY_POLL: Duration = Duration::from_millis(250);
/// The copier pauses while so many rows with records of changefeeds wait, or so many bytes …
pub(crate) const COPY_WAITING_ROWS: u64 = 4_000;
pub(crate) const COPY_WAITING_BYTES: u64 = 4 << 20;
/// … for this long at a time.
pub(crate) const FULL_LANE_PAUSE: Duration = Duration::from_millis(10);
/// How long a step waits for a lock. The first step keeps new writers waiting meanwhile.
pub(crate) const COPY_LOCK_TIMEOUT: Duration = Duration::from_millis(500);
/// The pause after a step that has failed.
pub(crate) const FAILED_COPY_PAUSE: Duration = Duration::from_secs(2);
/// The pause after a row that is too large for a record.
pub(crate) const BLOCKED_COPY_PAUSE: Duration = Duration::from_secs(60);

/// How long a gateway waits for an answer before it asks whether the session's node is there, and
/// for the answer to that.
pub const PROBE_INTERVAL: Duration = Duration::from_millis(500);
/// A node that answers no such question for so long is given up, even if it still leads.
pub(crate) const UNREACHABLE: Duration = Duration::from_secs(10);
/// A session ends once its gateway has failed so many probes, one a second. That is before the
/// gateway gives up a node that still leads.
pub(crate) const GATEWAY_PROBES: u32 = 5;

/// If one group of a spread database has had this many of a session's commits …
pub(crate) const FOLLOWED_COMMITS: usize = 12;
/// … among the last so many, the session moves to its leader.
pub(crate) const COUNTED_COMMITS: usize = 16;
/// A dormant session that has missed the changes of more prepared statements is opened again.
pub(crate) const MISSED_STATEMENTS_MAX: usize = 256;
