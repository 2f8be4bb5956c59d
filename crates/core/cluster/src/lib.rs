//! Consistent Core: a small group that holds the metadata of the cluster: its members, its feature
//! level, its other groups, its topics, its storage budgets and its map of slots.
//!
//! Used by Kafka (KRaft controller), CockroachDB (liveness and gossip of node descriptors), and by
//! HDFS and Kubernetes through ZooKeeper and etcd. This crate is a state machine on top of `store`.
//! It does not depend on consensus, the log, a clock, a specific engine or other state machines.
#![forbid(unsafe_code)]

mod available_databases;
mod budget_table;
mod command;
mod consistent_core;
mod group_table;
mod key_layout;
pub mod limits;
mod member;
mod member_table;
mod partition_moves;
mod partition_spread;
mod reader;
mod refounding;
mod replication_factor;
mod slot_map;
mod snapshot;
mod topic_table;
mod write_fence;

pub use available_databases::{ALL_COPIES, AvailableDatabase, AvailableDatabases, QuorumView};
pub use budget_table::{BUDGET_DOES_NOT_FIT, BUDGETS_LEVEL, BudgetTable};
pub use command::{ClusterError, Command, Outcome};
pub use consistent_core::kind;
pub use group_table::{COPIES_LEVEL, Duty, FoundedGroup, GroupTable};
pub use member::{FaceAddress, Member, RACK, REGION};
pub use member_table::{ListedMember, MemberTable, MembershipCommand, MembershipRefusal};
pub use partition_moves::{MoveCommand, PartitionMove};
pub use partition_spread::SPREAD_LEVEL;
pub use reader::Reader;
pub use refounding::{Placements, refound, refound_placed};
pub use replication_factor::{REPLICATION_LEVEL, ReplicationFactor};
pub use slot_map::{
    RANGES, RangeMove, RangePlace, RangeWork, SLOTS_KIND, SLOTS_LEVEL, Settled, SlotCommand,
    SlotMap,
};
pub use snapshot::is_topic;
pub use topic_table::{PartitionPlace, Topic, TopicCommand, TopicRefusal};
pub use write_fence::{FenceChange, WriteFence};
