//! Kafka's protocol: producers, consumers and their groups, and the calls of its tools.
//!
//! ```text
//! front_end ─▶ connection (frames, order of answers) ─▶ dispatch (version, who may)
//!                                                            └─▶ *_service ─▶ node
//! directory: topics, groups and brokers, as group 0 has them
//! ```
//! Any node answers questions about the cluster. Records and consumer groups are served by the
//! leader of the replication group that holds them; clients are told its address. Not here: what is
//! stored (`topics`), how groups share partitions (`kafka_coordinators`), and the work of their
//! leaders (`topic_tasks`).
#![forbid(unsafe_code)]

mod access_lists;
mod admin_service;
mod api;
mod audit;
mod authorized_operations;
mod backup_rules;
mod connection;
mod console;
mod directory;
mod dispatch;
mod distinct;
mod error_code;
mod front_end;
mod groups;
mod in_sync;
mod limits;
mod live_brokers;
mod long_polls;
mod maintenance;
mod metadata_service;
mod operator_service;
mod records;
mod request_reader;
mod sasl;
mod service;
mod settings;
mod slow_answer;
#[cfg(test)]
mod test_node;
mod topic_metrics;
mod transactions;
mod wire;

pub use long_polls::LONG_POLLS;
pub use service::{PROTOCOLS, configured_service, service};
