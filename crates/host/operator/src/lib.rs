//! What only operators call: the services for members, users, shards, topics, buckets and budgets,
//! which share etcd's port (`routes.rs`), and the console's own pages (`console.rs`).
//!
//! Release builds do not optimise this crate. Invariant: it exports nothing generic or `async`,
//! because callers would compile such code themselves.
//!
//! Not here: admission, permission guards, metrics and the JSON gateway. etcd's face applies them
//! to every call of its port.
#![forbid(unsafe_code)]

mod access_key_service;
mod archive_service;
mod auth_requests;
mod auth_service;
mod bucket_service;
mod budget_service;
mod cluster_service;
mod console;
mod grant_service;
mod history;
mod limits;
mod machine;
mod membership;
mod pages;
mod replication;
mod routes;
mod shard_service;
mod strict_reconfiguration;
mod topic_service;

pub use console::{Recording, console};
pub use routes::routes;
pub use strict_reconfiguration::check_reconfigurations_strictly;
