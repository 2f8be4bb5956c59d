//! The test harness for real processes: runs local clusters, puts load on them, injects faults, and
//! checks that every promise still holds.
//!
//! It uses only the clients' protocol, so that a stock etcd can replace Quorate and validate the
//! harness itself. Not here: anything that runs inside a server.

pub mod bench;
pub mod chaos_plan;
pub mod chaos_run;
pub mod client_access;
pub mod cluster_admission;
pub mod cluster_users;
pub mod dev_cluster;
pub mod dev_directory;
pub mod failover_run;
pub mod grants;
pub mod keys;
pub mod line_consumer;
pub mod line_producer;
pub mod local_certificates;
pub mod local_cluster;
pub mod local_member;
pub mod member_client;
pub mod member_process;
pub mod port_plan;
pub mod sequence;
pub mod shard_lists;
pub mod status_report;
pub mod topic_changes;
pub mod topic_contact;
pub mod topic_lists;
pub mod watch_recorder;
pub mod workflow_lists;

mod available_load;
mod chaos_load;
mod chaos_report;
mod client_load;
mod cluster_observer;
mod cluster_verdict;
mod dev_guide;
mod directory_owner;
mod evidence;
mod fault_effect;
mod fault_endpoint;
mod fault_injector;
mod first_answering;
mod journal;
mod kafka_connection;
mod kafka_routes;
mod latency_chart;
mod lease_holders;
mod lease_verdict;
mod link_proxy;
mod log_corruption;
mod open_loop;
mod partition_reader;
mod record_producer;
mod redis_connection;
mod rolling_upgrade;
mod rot;
mod rot_ballast;
mod running_process;
mod seeded_choice;
mod socket_owner;
mod structure_load;
mod timeline_chart;
mod topic_evidence;
mod topic_leaders;
mod topic_load;
mod topic_records;
mod topic_verdict;
mod transaction_producer;
mod verdict;
