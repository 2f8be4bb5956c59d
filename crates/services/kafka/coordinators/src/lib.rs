//! Coordinators of consumer groups and of transactions, as Kafka has them.
//!
//! Sans-IO: requests, the time and completed writes come in as arguments; answers and writes come
//! out of [`GroupCoordinator`] and [`TransactionCall`]. They run at the leader of the replication
//! group that keeps their records, and the next leader continues from these. [`PartitionMover`]
//! works in the same way at the leader of a partition that moves to another group. May not know the
//! log, a socket or a clock. Not here: committed offsets (`topics`), and Kafka's bytes.
#![forbid(unsafe_code)]

mod abandoned_transactions;
mod assigned_group;
mod assigned_record;
mod assignments;
mod classic_member;
mod consumer_group;
mod group_coordinator;
mod group_record;
mod migration;
mod partition_assignor;
mod partition_mover;
mod subscription;
mod topic_pattern;
mod transaction;
mod transaction_call;

pub use abandoned_transactions::AbandonedTransactions;
pub use assigned_group::{
    AssignedDescription, AssignedError, AssignedGroups, AssignedMember, Beat, HEARTBEAT_INTERVAL,
    Heard,
};
pub use assignments::assigned_partitions;
pub use consumer_group::{
    Description, GroupError, Join, Joined, MemberDescription, MemberName, Phase,
};
pub use group_coordinator::{Effect, GroupCoordinator, GroupRecord, Ticket};
pub use group_record::RECORD_BYTES_MAX;
pub use migration::MIXED_GROUPS_LEVEL;
pub use partition_assignor::{Assignor, FindTopic, Partitions};
pub use partition_mover::{MoveAction, PartitionMover, Seat};
pub use subscription::subscription_to;
pub use topic_pattern::TopicPattern;
pub use transaction::{Transaction, TransactionError, TransactionPhase};
pub use transaction_call::{NextStep, TransactionCall, TransactionRequest};
