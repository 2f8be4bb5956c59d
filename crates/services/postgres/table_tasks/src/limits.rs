//! All limits of the work on tables, and how they relate.

use std::time::Duration;
pub(crate) use tasks::limits::{CLUSTER_TIMEOUT, OPENING_INTERVAL};

/// Most bytes of keys and values that a transaction does not stage: its definitions and sequences,
/// or all of it below feature level 6.
pub const TRANSACTION_BYTES_MAX: usize = 64 << 20;
/// Larger transactions are logged in parts of about this size.
pub(crate) const PART_BYTES: usize = 1 << 20;
/// Parts of one transaction that are under way at once.
pub(crate) const PARTS_UNDER_WAY: usize = 4;
/// Transactions whose participants are being told how they have ended. Of further ones, they learn
/// it from recovery.
pub(crate) const TELLING_MAX: usize = 1_024;

/// How long a statement waits for a group whose rows it may not need.
pub(crate) const SILENCE: Duration = Duration::from_secs(2);
/// Pause before a silent group is asked again.
pub(crate) const LISTENING_INTERVAL: Duration = Duration::from_secs(1);
/// How long a transaction that is prepared may keep others waiting before they have it decided.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(1);
/// Pause before a transaction looks again whether rows have arrived in their new group.
pub(crate) const SHARD_INTERVAL: Duration = Duration::from_millis(2);
/// How long the records of finished transactions are collected before they are removed.
pub(crate) const FORGET_INTERVAL: Duration = Duration::from_millis(50);
/// Pause before something is tried again that has failed half-way.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// A move is finished by another member when it was found half-way this often.
pub(crate) const MOVE_SIGHTINGS: u32 = 5;
/// A copy for a move that did not grow is given up when it was found this often: after five
/// minutes.
pub(crate) const COPY_SIGHTINGS: u32 = 150;
/// How often a member looks for transactions and moves that were left unfinished.
pub(crate) const CLEANUP_INTERVAL: Duration = Duration::from_secs(2);
/// How long a statement looks for a member whose copy of a group it can use, if this one has none.
pub(crate) const COPY_TIMEOUT: Duration = Duration::from_secs(5);
/// Pause before a member without a copy looks again whether a transaction has ended.
pub(crate) const REMOTE_INTERVAL: Duration = Duration::from_millis(5);
/// The same for a pledge, which may stay for hours.
pub(crate) const PLEDGE_INTERVAL: Duration = Duration::from_millis(20);
/// How long a member waits for the clock of a remote group, before it makes a read barrier itself.
pub(crate) const HEAD_CALL: Duration = Duration::from_secs(1);
/// How long the counter may take to give a stamp. The member then asks again.
pub(crate) const STAMP_CALL: Duration = Duration::from_millis(500);
/// Snapshots share a timestamp only when no commit has taken a stamp for twice the time of the
/// last commit: at least for so long …
pub(crate) const COMMIT_TIME_MIN: Duration = Duration::from_millis(2);
/// … and a slower commit counts as one of this time.
pub(crate) const COMMIT_TIME_MAX: Duration = Duration::from_secs(2);
/// A scan that announces so many rows also asks the groups of the ranges that follow …
pub(crate) const LONG_SCAN_ROWS: usize = 256;
/// … up to so many ranges.
pub(crate) const PREFETCHED_RANGES: usize = 8;
/// Announcements that a snapshot keeps, to repeat them in its next engine snapshots.
pub(crate) const KEPT_ANNOUNCEMENTS: usize = 4;
/// The planner uses an old count of a remote storage with so many rows, though its group went on.
pub(crate) const STEADY_ROWS: u64 = 1_000;
/// How long a transaction reads from one snapshot of the engine. A longer one opens another.
pub const SNAPSHOT_LIFE: Duration = Duration::from_secs(1);
/// After so many rows, what a snapshot's reads leave in the engine's caches does not count as
/// memory of its session. That costs a copy of each row.
pub(crate) const COUNTED_ROWS: usize = 1_000;
/// How often a statement that has reserved rows says that it is still there …
pub(crate) const SIGN_INTERVAL: Duration = Duration::from_secs(1);
/// … after how long without a sign others end its reservation …
pub(crate) const SIGN_TIMEOUT: Duration = Duration::from_secs(5);
/// … and how long it keeps others waiting. They give up after [`CLUSTER_TIMEOUT`]. Locked tables
/// have no such limit: their writers wait at the leader of the locks.
pub(crate) const RESERVED_MAX: Duration = Duration::from_secs(20);
/// How long a statement waits for the reservations of others before it runs without its own.
pub(crate) const RESERVING_TIMEOUT: Duration = Duration::from_secs(10);

/// After how long without a sign of life others discard a stage. An election takes less.
pub(crate) const STAGE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a transaction waits for a reservation before it gives up its stages.
pub(crate) const STAGED_WAIT: Duration = Duration::from_secs(2);
/// Pause before a transaction asks again whether a group has room for its stage.
pub(crate) const CROWDED_INTERVAL: Duration = Duration::from_millis(20);
/// Longest pause between two entries of a stage or of its folding.
pub(crate) const REST_MAX: Duration = Duration::from_millis(50);
/// How often an entry of a stage is sent again that got no answer.
pub(crate) const STAGE_RESENDS: u32 = 1;

/// How often the balancer compares the groups, unless a setting says otherwise: one round.
pub(crate) const SPREAD_INTERVAL: Duration = Duration::from_secs(60);
/// Rounds without moves by size after placements have changed or a move has failed, and before a
/// new group gets rows.
pub(crate) const SETTLING_ROUNDS: u64 = 6;
/// Moves by size in one round.
pub(crate) const STEPS_PER_ROUND: u32 = 16;
/// Entries of a group's shard table at which splits end. The rest is for merges and operators.
pub(crate) const SIZE_SHARDS_MAX: usize = sql_rows::limits::SHARDS_MAX / 4 * 3;
/// Bytes of rows that one read measures.
pub(crate) const MEASURED_BYTES: u64 = 1 << 20;
/// Rounds after which a range of a storage that is being written is measured again: a day.
pub(crate) const MEASUREMENT_ROUNDS: u64 = 1440;

/// Work per second from which the balancer moves databases away from a node: that of about 3,000
/// point reads.
pub(crate) const BUSY_NODE: u64 = 3_000 * sql_transactions::Work::UNIT;
/// The feature level from which members ask leaders for the clocks of their groups.
pub(crate) const HEADS_LEVEL: u32 = 7;
/// A statement that needs more requests to get its locks in order tries to get them by keeper.
pub(crate) const UNSORTED_ASKS: usize = 4;
/// Rows whose changes the balancer looks at.
pub(crate) const SAMPLED_CHANGES: usize = 10_000;
/// A split by tenant is undone after so many rounds without a gain …
pub(crate) const TRIAL_ROUNDS: u32 = 3;
/// … and not tried again for so many.
pub(crate) const REFUSED_SPLIT_ROUNDS: u32 = 24 * 60;
/// Least time between two looks for databases that need a home or a move.
pub(crate) const HOME_INTERVAL: Duration = Duration::from_millis(100);
/// Databases that move at once.
pub(crate) const DATABASE_MOVES_MAX: usize = 4;
/// A move of a database is given up after so many attempts that were refused.
pub(crate) const REFUSED_MOVES: u32 = 20;
/// Databases that get their homes in one commit.
pub(crate) const HOMES_PER_COMMIT: usize = 64;
/// A member forgets a database that has not been used for so long, and ends its keeper of locks.
pub(crate) const DATABASE_IDLE: Duration = Duration::from_secs(600);
/// How often a member renews its holds during the retention time …
pub(crate) const HOLD_RENEWALS: u32 = 10;
/// … and how many of these intervals a snapshot is in use before it is held.
pub(crate) const RENEWALS_UNHELD: u32 = 4;
/// How long a snapshot is held, unless a setting says otherwise.
pub(crate) const LONGEST_HOLD: Duration = Duration::from_secs(24 * 3600);

/// The feature level from which members call each other about locks.
pub(crate) const LOCKS_LEVEL: u32 = 4;
/// The feature level from which writers ask for their locks too, unless these are delegated.
pub(crate) const DELEGATIONS_LEVEL: u32 = 6;
/// The feature level from which grants have read indexes, and unlocks travel with commits.
pub(crate) const READ_INDEX_LEVEL: u32 = 7;
/// How long a request waits at the leader for a recall. The member then asks again.
pub(crate) const RECALL_WAIT: Duration = Duration::from_millis(500);
/// A member whose connection is refused so often in a row has stopped, and loses its row locks.
pub(crate) const REFUSED_CALLS: u32 = 3;
/// A writer that gets no answer for so long goes on with the locks of its node.
pub(crate) const WRITER_TIMEOUT: Duration = Duration::from_secs(8);
/// How long a member may take to answer a call about locks …
pub const LOCK_CALL: Duration = Duration::from_secs(1);
/// … and after how long a silent one loses the locks of its sessions.
pub(crate) const LOCK_SILENCE: Duration = Duration::from_secs(5);
/// Pause before the leader is asked again for locks, if it is new or not known.
pub(crate) const LOCK_INTERVAL: Duration = Duration::from_millis(30);
/// Keys of the locks that a member's sessions have, in bytes: they fit into one report.
pub(crate) const LOCK_BYTES_MAX: usize = 8 << 20;
/// Keys of one call, in bytes. A session asks for the others later.
pub(crate) const ASKED_BYTES_MAX: usize = 1 << 20;

/// How long the leader lets a request wait for the mark of a sequence. The member then asks again.
pub(crate) const COUNTER_WAIT: Duration = Duration::from_millis(500);
/// How long the leader may take to answer a call about sequences.
pub(crate) const COUNTER_CALL: Duration = Duration::from_secs(1);
/// Pause before a request to a counter is sent again …
pub(crate) const COUNTER_INTERVAL: Duration = Duration::from_millis(30);
/// … and after how long the session uses the sequence's row instead.
pub(crate) const COUNTER_TIMEOUT: Duration = Duration::from_secs(8);
/// A counter that has given no number for this long is written back within as long again.
pub(crate) const COUNTER_IDLE: Duration = Duration::from_secs(1);
/// Most counters of a member. Further sequences use their rows.
pub const COUNTERS_MAX: usize = 1_024;
/// Most requests in one call about sequences.
pub(crate) const REQUESTS_PER_CALL: usize = 256;
/// Counters that are written back at once.
pub(crate) const WRITE_BACKS_UNDER_WAY: usize = 256;

/// How long notifications stay for the nodes that have listeners …
pub(crate) const NOTIFICATIONS_KEPT: Duration = Duration::from_secs(60);
/// … and how often old ones are removed.
pub(crate) const REMOVAL_INTERVAL: Duration = Duration::from_secs(10);
/// Bytes of notifications that are read or removed at once.
pub(crate) const NOTIFICATION_BYTES: usize = 1 << 20;

/// How often a member looks whether it leads the group whose effects it would send.
pub(crate) const LEAD_INTERVAL: Duration = Duration::from_millis(100);
/// Effects wait at most this long for others, so that a busy group does not wake the relay with
/// each commit.
pub(crate) const RELAY_REST: Duration = Duration::from_millis(5);
/// Least time between two rounds of changefeeds, unless records pile up. A round costs two commits,
/// however few records it has.
pub(crate) const FEED_REST: Duration = Duration::from_millis(50);
/// How long a group may take for a delivery.
pub(crate) const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

const _: () = assert!(2 * (RENEWALS_UNHELD + 1) <= HOLD_RENEWALS);
const _: () = assert!(
    sql_rows::limits::RETENTION.as_secs() / 2 < SETTLING_ROUNDS * SPREAD_INTERVAL.as_secs()
);
const _: () = assert!(RECALL_WAIT.as_millis() < LOCK_CALL.as_millis());
const _: () = assert!(LOCK_SILENCE.as_secs() + LOCK_CALL.as_secs() < WRITER_TIMEOUT.as_secs());
const _: () = assert!(COUNTER_WAIT.as_millis() < COUNTER_CALL.as_millis());
const _: () = assert!(2 * PART_BYTES < replica::COMMAND_BYTES);
const _: () = assert!(RESERVED_MAX.as_secs() < CLUSTER_TIMEOUT.as_secs());
const _: () = assert!(SIGN_TIMEOUT.as_secs() < RESERVING_TIMEOUT.as_secs());
/// The part of the retention time for which a transaction id lasts without a renewal: 15 seconds.
pub(crate) const ID_LEASE_PART: u32 = 40;
/// Renewals of a transaction id in that time. A shorter transaction logs none.
pub(crate) const ID_RENEWALS: u32 = 5;
/// Least time between two reads of a change log, unless its reader is behind.
pub(crate) const LOG_POLL: Duration = Duration::from_millis(20);
/// How often an idle stream checks its slot.
pub(crate) const STREAM_IDLE: Duration = Duration::from_secs(1);
/// Bytes of the change log in one read of a stream.
pub(crate) const STREAM_BATCH_BYTES: usize = 1 << 20;
/// Most unconfirmed reads of a stream whose positions are kept. Further ones are joined.
pub(crate) const BOUNDARIES_MAX: usize = 10_000;
/// How often a slot is written while its reader confirms changes.
pub(crate) const SLOT_SAVE_INTERVAL: Duration = Duration::from_millis(500);
/// How often the lease of a slot is renewed within its length.
pub(crate) const SLOT_RENEWALS: u32 = 5;
/// How long a request waits for a slot's reader to leave.
pub(crate) const SLOT_GRACE: Duration = Duration::from_secs(2);
/// Rows of a change log that one commit deletes.
pub(crate) const TRIMMED_KEYS: usize = 2_000;
/// How often the leader looks at the slots of an empty change log.
pub(crate) const IDLE_LOG_INTERVAL: Duration = Duration::from_secs(10);
