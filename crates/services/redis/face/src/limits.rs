//! All limits of the Redis face, and how they relate.

use std::time::Duration;

/// Largest request. It travels to the leader in one piece.
pub(crate) const REQUEST_BYTES_MAX: usize = 15 << 20;
/// Most arguments of a request.
pub(crate) const ARGUMENTS_MAX: usize = 1 << 20;
/// Largest request, and most arguments, before the client has logged in.
pub(crate) const STRANGER_BYTES_MAX: usize = 16 << 10;
pub(crate) const STRANGER_ARGUMENTS_MAX: usize = 10;
/// A short request has at most so many arguments, whose lengths have at most so many digits.
pub(crate) const SHORT_ARGUMENTS: usize = 16;
pub(crate) const SHORT_LENGTH_DIGITS: usize = 4;
/// Longest line: a length, or a request typed by hand.
pub(crate) const LINE_BYTES_MAX: usize = 64 << 10;
/// Requests that are answered together, if a client sends them without waiting …
pub(crate) const PIPELINED_MAX: usize = 1000;
/// … and about how many bytes of them.
pub(crate) const PIPELINED_BYTES: usize = 1 << 20;
/// With fewer bytes, the socket is not asked for more of them.
pub(crate) const PIPELINED_BYTES_MIN: usize = 1 << 10;
/// Nor is it after a request with more arguments.
pub(crate) const CHEAP_ARGUMENTS_MAX: usize = 16;
/// Nor after a script, once it has so many requests.
pub(crate) const PIPELINED_SCRIPTS_MAX: usize = 32;
/// More reads than these between two writes are worth an entry of the log, and stay at this node.
pub(crate) const JOINED_READS_MAX: usize = 200;
/// A connection keeps room for so many requests while it is idle.
pub(crate) const PIPELINED_KEPT: usize = 64;
/// Writes of a connection up to this size share a program with those of others …
pub(crate) const SHARED_CALLS_BYTES: usize = 16 << 10;
/// … which has at most this size, so that admission control takes it for a light write.
pub(crate) const SHARED_PROGRAM_BYTES: usize = 48 << 10;
/// How long such a program, or a shared read barrier, waits for the one before it.
pub(crate) const GATHERING_TIME: Duration = Duration::from_millis(4);
/// A front end measures its load over this time. Loads are percentages of it.
pub(crate) const LOAD_WINDOW: Duration = Duration::from_millis(100);
/// Below this load, a front end takes new connections and those of a busy one.
pub(crate) const OPEN_LOAD: u32 = 50;
/// From this load on, it passes connections on.
pub(crate) const BUSY_LOAD: u32 = 85;
/// Two front ends become one while their loads together stay below this.
pub(crate) const JOINED_LOAD: u32 = 70;
const _: () = assert!(OPEN_LOAD < JOINED_LOAD && JOINED_LOAD < BUSY_LOAD);
/// How long a front end keeps a reader that no entry has ended.
pub(crate) const READER_KEPT: Duration = Duration::from_millis(50);
/// Most requests and bytes between MULTI and EXEC.
pub(crate) const QUEUED_MAX: usize = 100_000;
pub(crate) const QUEUED_BYTES_MAX: usize = REQUEST_BYTES_MAX;
/// Keys that a client waits for, and bytes of its whole request. They stay in memory meanwhile.
pub(crate) const AWAITED_MAX: usize = 1_000;
pub(crate) const AWAITED_BYTES_MAX: usize = 128 << 10;
/// From so many keys on, looking at them is left to another thread.
pub(crate) const AWAITED_QUICKLY: usize = 100;
/// How long a client that has timed out waits for the leader to know that …
pub(crate) const LEAVING_TIME: Duration = Duration::from_secs(1);
/// … and how often its node tries to tell it, with a pause between the tries.
pub(crate) const LEAVING_TRIES: usize = 3;
pub(crate) const LEAVING_RETRY: Duration = Duration::from_millis(100);
/// How often the leader's node looks for blocked clients of nodes that are down.
pub(crate) const DISMISSAL_INTERVAL: Duration = Duration::from_millis(500);
/// From this feature level on, nodes ask each other about their clients.
pub(crate) const PEER_CALLS_FEATURE_LEVEL: u32 = 8;
/// How long a node may take to answer, and after how long a silent one is probed again.
pub(crate) const PEER_ANSWER_TIME: Duration = Duration::from_secs(1);
pub(crate) const PEER_PROBE_TIME: Duration = Duration::from_secs(5);
/// Largest question or answer. Questions up to the smaller size are answered on the calling thread.
pub(crate) const PEER_CALL_BYTES_MAX: usize = 15 << 20;
pub(crate) const QUICK_PEER_CALL_BYTES: usize = 4 << 10;
/// Bytes of the channels whose subscribers one question counts, about.
pub(crate) const COUNTED_AT_ONCE: usize = 4 << 20;
/// Bytes of the redirected keys that wait for one client. Beyond that, it is told to drop all.
pub(crate) const INVALIDATED_BYTES_MAX: usize = 1 << 20;
/// Between two tries to reach the node of a redirect's target.
pub(crate) const REDIRECT_RETRY: Duration = Duration::from_millis(500);
/// Names of clients and their libraries.
pub(crate) const CLIENT_NAME_BYTES_MAX: usize = 1 << 10;
/// Bytes of what the commands of a transaction answer that are not about keys.
pub(crate) const OWN_ANSWER_BYTES_MAX: usize = 64 << 20;
/// Commands that one call asks about. Each may be named again and again.
pub(crate) const NAMED_COMMANDS_MAX: usize = 10_000;
/// Most keys that a connection watches, and bytes of them.
pub(crate) const WATCHED_MAX: usize = 10_000;
pub(crate) const WATCHED_BYTES_MAX: usize = 1 << 20;

/// Requests and transactions up to this size are free. Larger ones take a share of the node's
/// memory for requests: a small one, or the largest.
pub(crate) const FREE_BYTES: usize = 64 << 10;
pub(crate) const SMALL_SHARE_BYTES: usize = 1 << 20;
/// Shares are counted in units of this size …
pub(crate) const BUDGET_UNIT_BYTES: usize = 1 << 20;
/// … and together they are at most so much. Further large requests wait.
pub(crate) const REQUEST_BUDGET_BYTES: usize = 512 << 20;

/// Requests with a small share have these units of their own, so large ones cannot hold them up.
pub(crate) const SMALL_BUDGET_UNITS: usize = 64;
/// While other requests wait for memory, one that holds some must go on arriving. In this time …
pub(crate) const ARRIVAL_CHECK: Duration = Duration::from_secs(3);
/// … at least so much has to come.
pub(crate) const ARRIVAL_BYTES: usize = 64 << 10;

/// The budget of this machine.
pub(crate) fn budget_units() -> usize {
    memory::buffer_bytes(2 * REQUEST_BYTES_MAX, REQUEST_BUDGET_BYTES) / BUDGET_UNIT_BYTES
}

/// An argument takes so much beside its bytes.
pub(crate) const ARGUMENT_BYTES: usize = 32;
/// Room for what a client sends next.
pub(crate) const READ_BYTES: usize = 16 << 10;
/// Requests that are read while their client takes no answers, in units of the budget. They may
/// take half of it; the rest is for requests that are answered.
pub(crate) const READ_AHEAD_UNITS: usize = 64;
/// How long answers wait for a client before its next requests are read.
pub(crate) const READ_AHEAD_DELAY: Duration = Duration::from_millis(20);
/// Answers go to the client whenever they have this size.
pub(crate) const OUTPUT_BYTES: usize = 256 << 10;
/// Larger answers need a share of the node's memory. If there is none for that of a write, the
/// client has so long to take it.
pub(crate) const UNSHARED_ANSWER_BYTES: usize = 1 << 20;
pub(crate) const UNSHARED_ANSWER_TIME: Duration = Duration::from_secs(2);
/// An answer with more room than this gives it back.
pub(crate) const OUTPUT_KEPT_BYTES: usize = 64 << 10;

/// How long a client may take for a whole request, and for each part of an answer …
pub(crate) const STALLED_CLIENT: Duration = Duration::from_secs(60);
/// … with more time for large ones, at this many bytes a second.
pub(crate) const SLOWEST_CLIENT: usize = 256 << 10;
/// How long a client may be connected without a login, where one is needed.
pub(crate) const LOGIN_TIMEOUT: Duration = Duration::from_secs(15);
/// Reads that take long and run at once. Each front end has more threads than that.
pub(crate) const LONG_READS: usize = 16;
/// Fuel of a read on its client's thread. One that needs more restarts on another thread.
pub(crate) const QUICK_READ_FUEL: usize = 2 << 20;
/// Keys of a WATCH that are looked up at once.
pub(crate) const WATCHED_AT_ONCE: usize = 100;
/// How long a read goes on once its client has left.
pub(crate) const LEFT_CLIENT: Duration = Duration::from_secs(1);
/// Shortest time between two looks at what has changed, for clients that wait …
pub(crate) const LOOKS_INTERVAL: Duration = Duration::from_millis(2);
/// … and the time between them for a group that this node has no copy of.
pub(crate) const REMOTE_INTERVAL: Duration = Duration::from_millis(100);
/// Messages that a subscriber has not taken, and their bytes. Its connection ends beyond that.
pub(crate) const UNREAD_MAX: usize = 500_000;
pub(crate) const UNREAD_BYTES_MAX: usize = 32 << 20;
/// Channels and patterns that a client subscribes to, and bytes of their names.
pub(crate) const SUBSCRIBED_MAX: usize = 10_000;
pub(crate) const SUBSCRIBED_BYTES_MAX: usize = 4 << 20;
/// Patterns among them: each message is compared with all of a node. The same holds for the
/// prefixes of tracked keys.
pub(crate) const PATTERNS_MAX: usize = 1_000;
/// What a subscription takes beside its name, about.
pub(crate) const SUBSCRIPTION_BYTES: usize = 256;
/// Steps of comparing a channel with all patterns of a node, where everyone waits for it …
pub(crate) const MATCHING_STEPS: usize = 1 << 22;
/// … and what each pattern may always take of them, and at most.
pub(crate) const PATTERN_STEPS: std::ops::RangeInclusive<usize> = 1 << 10..=1 << 18;
/// How often a node asks to hear of changed keys.
pub(crate) const TRACKING_INTERVAL: Duration = Duration::from_secs(15);
/// Names of the keys that clients keep copies of. If there are more, all are forgotten.
pub(crate) const TRACKED_BYTES_MAX: usize = 64 << 20;
/// How long a node waits for group 0 before it runs a call itself instead of redirecting it.
pub(crate) const REDIRECTED_WITHIN: Duration = Duration::from_millis(250);
/// How long a client may take to repeat a redirected call, before later ones may overtake it.
pub(crate) const REDIRECT_KEPT: Duration = Duration::from_secs(2);
/// How long a report on the slots waits for each group.
pub(crate) const REPORTED_WITHIN: Duration = Duration::from_millis(500);
/// Keys of further ranges that a step of SCAN takes, at most.
pub(crate) const SCANNED_KEYS: i64 = 10_000;
/// A command on all keys, which each range of slots gets a copy of.
pub(crate) const WIDE_ARGUMENTS_MAX: usize = 32;
pub(crate) const WIDE_BYTES_MAX: usize = 8 << 10;

/// How often a Sentinel looks whether another node leads.
pub(crate) const SENTINEL_INTERVAL: Duration = Duration::from_millis(500);
/// Names by which clients ask it for a server, and their longest.
pub(crate) const SENTINEL_NAMES_MAX: usize = 100;
/// A request that takes so long is in the slow log …
pub(crate) const SLOW_REQUEST: Duration = Duration::from_millis(100);
/// … which holds so many of them, with parts of their arguments.
pub(crate) const SLOW_LOGGED: usize = 128;
pub(crate) const SLOW_ARGUMENTS: usize = 32;
pub(crate) const SLOW_ARGUMENT_BYTES: usize = 128;
/// Different codes of errors that INFO tells. Others are counted together.
pub(crate) const ERROR_CODES_MAX: usize = 128;
/// How long requests under way may go on once the node stops.
pub(crate) const SHUTDOWN_GRACE: Duration = Duration::from_secs(1);

const _: () = assert!(SHARED_CALLS_BYTES <= SHARED_PROGRAM_BYTES);
const _: () = assert!(2 * redis_commands::limits::CHANNEL_BYTES_MAX < COUNTED_AT_ONCE);
const _: () = assert!(COUNTED_AT_ONCE < PEER_CALL_BYTES_MAX);
const _: () = assert!(INVALIDATED_BYTES_MAX < PEER_CALL_BYTES_MAX);
const _: () = assert!(LONG_READS < node::BLOCKING_THREADS);
const _: () = assert!(REQUEST_BYTES_MAX < replica::COMMAND_BYTES);
const _: () = assert!(redis_commands::limits::STRING_BYTES_MAX < REQUEST_BYTES_MAX);
const _: () = assert!(REQUEST_BYTES_MAX <= REQUEST_BUDGET_BYTES / 2);
/// How long INFO waits for a majority.
pub(crate) const INFORMED_WITHIN: Duration = Duration::from_secs(1);
/// For LRU and LFU, a node reports its reads this often, and at most so many for each group.
pub(crate) const REPORT_INTERVAL: Duration = Duration::from_millis(100);
pub(crate) const REPORTED_READS_MAX: usize = 15_000;
/// A leader looks this often for keys to count or to evict.
pub(crate) const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(1);
/// How long a node waits for the answer to either, and CONFIG SET for `maxmemory` to hold.
pub(crate) const MAINTENANCE_TIMEOUT: Duration = Duration::from_secs(2);
/// Between two looks at budgets that are changing.
pub(crate) const MAINTENANCE_RETRY: Duration = Duration::from_millis(20);
