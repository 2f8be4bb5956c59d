//! What the commands for operators and users do: status, members, users, backups, keys, topics,
//! shards, workflows.
//!
//! Each asks a running cluster over the clients' protocols. Not here: options (`cli`) and
//! connections (`clients`).

pub mod accounts;
pub mod advertised;
pub mod archives;
pub mod backups;
pub mod buckets;
pub mod budgets;
pub mod clones;
pub mod cluster_admission;
pub mod command_error;
pub mod grants;
pub mod group_offsets;
pub mod key_history;
pub mod keys;
pub mod line_consumer;
pub mod line_producer;
pub mod members;
pub mod replication;
pub mod revival;
pub mod sequence;
pub mod shard_lists;
pub mod shrinking;
pub mod slot_lists;
pub mod status_report;
pub mod target_cluster;
pub mod topic_changes;
pub mod topic_contact;
pub mod topic_lists;
pub mod topic_reader;
pub mod upgrades;
pub mod workflow_lists;

mod member_names;
mod status_diagnosis;
mod topic_leaders;
mod topic_replicas;
