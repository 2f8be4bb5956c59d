//! All limits of the PostgreSQL face, and how they relate.

use std::time::Duration;

/// Largest startup packet, as in PostgreSQL.
pub(crate) const STARTUP_BYTES_MAX: usize = 10_000;
/// Largest message while the client logs in.
pub(crate) const LOGIN_BYTES_MAX: usize = 64 << 10;
/// Largest message, and so the largest statement and parameter. A `bytea` that fits into a
/// transaction takes twice as much as text. On a small machine, the budget below is the limit.
pub(crate) const MESSAGE_BYTES_MAX: usize = 130 << 20;
/// Largest message on any machine.
pub(crate) const MESSAGE_BYTES_LEAST: usize = 64 << 20;
/// Memory of the large messages of all connections. Further ones wait.
pub(crate) const MESSAGE_BUDGET_BYTES: usize = 256 << 20;
/// Small messages have memory of their own.
pub(crate) const SMALL_BUDGET_BYTES: usize = 32 << 20;
/// Room for what a client sends next.
pub(crate) const READ_BYTES: usize = 16 << 10;
/// Data of a COPY that a session gets at once.
pub(crate) const COPY_BYTES: usize = 256 << 10;
/// The answer goes to the client whenever it has this size.
pub(crate) const OUTPUT_BYTES: usize = 64 << 10;
/// A connection gives larger buffers back once it has used them.
pub(crate) const KEPT_BYTES: usize = 1 << 20;
/// The buffers of an idle connection take at most this part of its allowance of memory.
pub(crate) const KEPT_PART: usize = 2;

/// How long a client may take to log in.
pub(crate) const LOGIN_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the client may take for the end of an answer, and for a message once it has begun …
pub(crate) const STALLED_CLIENT: Duration = Duration::from_secs(60);
/// … with more time for large ones, at this many bytes a second.
pub(crate) const SLOWEST_CLIENT: usize = 256 << 10;
/// How long a statement may go on once its client has left: it may be about to commit.
pub(crate) const LEFT_CLIENT: Duration = Duration::from_secs(1);
/// How long a client may take no answers once its statement was stopped.
pub(crate) const STOPPED_CLIENT: Duration = Duration::from_secs(5);
/// What a client may send ahead while its statement runs, and of a message before it takes memory
/// from the budget.
pub(crate) const AHEAD_BYTES: usize = 256 << 10;
/// The part of the memory for clients that one session may take.
pub(crate) const SESSION_PART: usize = 2;
/// The part that all open transactions together may take for what they have written …
pub(crate) const WRITTEN_PART: usize = 8;
/// … and how much that is at most.
pub(crate) const WRITTEN_BYTES_MAX: usize = 512 << 20;
/// Notifications that wait for a client which does not take them, in bytes.
pub(crate) const INBOX_BYTES_MAX: usize = 8 << 20;
/// How long a session waits for the notifications that it has sent itself.
pub(crate) const OWN_NOTIFICATIONS: Duration = Duration::from_millis(500);
/// How long statements under way may go on once the node stops.
pub(crate) const SHUTDOWN_GRACE: Duration = Duration::from_secs(1);

const _: () = assert!(MESSAGE_BYTES_LEAST <= MESSAGE_BYTES_MAX);
const _: () = assert!(MESSAGE_BYTES_MAX <= MESSAGE_BUDGET_BYTES);
const _: () = assert!(MESSAGE_BYTES_MAX <= sql::limits::QUERY_BYTES);

/// For one change of a user.
pub(crate) const ACCOUNTS_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a login waits to learn of users that were just created at another node.
pub(crate) const NEW_ACCOUNTS_WAIT: Duration = Duration::from_millis(500);
/// Unless `bcrypt-cost` is set.
pub(crate) const BCRYPT_COST: u32 = 10;

/// A gateway reads no more from one side while so much waits for the other.
pub(crate) const RELAY_BYTES: usize = 256 << 10;
/// It keeps so much of the requests that have no answer yet. With more, the loss of the session's
/// node ends the connection.
pub(crate) const UNANSWERED_BYTES_MAX: usize = 1 << 20;
/// How long another node may take to open a session, and to give it back.
pub(crate) const MOVE_TIMEOUT: Duration = Duration::from_secs(1);
/// A session that could not move stays for so long. The pause doubles up to the second value.
pub(crate) const MOVE_PAUSE: Duration = Duration::from_millis(100);
pub(crate) const MOVE_PAUSE_MAX: Duration = Duration::from_secs(30);
/// A gateway wakes no session that has been dormant at another node for longer …
pub(crate) const DORMANT_PEER: Duration = Duration::from_secs(30);
/// … and that node ends it after this time.
pub(crate) const DORMANT_GUEST: Duration = Duration::from_secs(120);
/// A stream of changes ends if its subscriber has neither sent nor taken anything for so long.
pub(crate) const SUBSCRIBER_TIMEOUT: Duration = Duration::from_secs(60);
/// How often an idle stream tells its position. It asks a silent subscriber for a reply.
pub(crate) const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// How often a stream checks that its role may still read slots.
pub(crate) const ATTRIBUTE_INTERVAL: Duration = Duration::from_secs(2);
