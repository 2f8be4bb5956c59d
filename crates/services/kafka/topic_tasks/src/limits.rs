//! The intervals and sizes of this crate.

use std::time::Duration;

/// How exactly sessions and rebalances are timed.
pub(crate) const TICK: Duration = Duration::from_millis(100);
/// How often abandoned transactions are looked for.
pub(crate) const ABANDONED_INTERVAL: Duration = Duration::from_secs(1);
/// The pause before a record of unknown fate is written again.
pub(crate) const RECORD_PAUSE: Duration = Duration::from_millis(100);
/// How often a member looks for partitions to move.
pub(crate) const MOVE_INTERVAL: Duration = Duration::from_millis(500);
/// How long a move waits for the end of a transaction, or after a failure.
pub(crate) const MOVE_PAUSE: Duration = Duration::from_millis(50);
/// How long the old records of a partition stay after its move. A backup, and a cluster that begins
/// with the data of a single member, can know the new group from before it had all records.
pub const MOVED_RECORDS_KEPT: Duration = Duration::from_secs(60);
/// How often the balancer looks for new members, unless a setting says otherwise.
pub const BALANCE_INTERVAL: Duration = Duration::from_secs(60);
/// Partitions that one command deletes.
pub(crate) const DROPPED_AT_ONCE: usize = 1000;
/// Replication groups that hold partitions, for each member.
pub(crate) const GROUPS_PER_MEMBER: usize = 1;
/// How long the cluster may take to create a topic, or a group for topics.
pub(crate) const CREATION_TIMEOUT: Duration = Duration::from_secs(10);
