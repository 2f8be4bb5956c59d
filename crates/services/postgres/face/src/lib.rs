//! PostgreSQL's protocol, version 3.0: one session for each connection.
//!
//! ```text
//! front_end ─▶ startup (TLS, cancel requests) ─▶ authentication ─▶ connection (order of messages)
//!                                                                      └─▶ sql_tasks ─▶ sql
//! ```
//! Any node serves all tables. A session reads snapshots on its own node, and a commit goes through
//! the log. Not here: what statements mean (`sql`), their snapshots, locks and commits
//! (`sql_tasks`), and the check of a commit (`sql_rows`).
#![forbid(unsafe_code)]

mod accounts;
mod authentication;
mod backup_rules;
mod cancellation;
mod connection;
mod console;
mod database_sizes;
mod fair_queue;
mod front_end;
mod limits;
mod message_reader;
mod notifications;
mod outside;
mod prepared_metrics;
mod repair;
mod scratch;
mod service;
mod session_calls;
mod slot_reports;
mod startup;
mod statement_pool;
mod statistics_call;
mod table_metrics;
mod turn;
mod turn_apart;
mod wire;

pub use front_end::PostgresFace;
pub use service::{PROTOCOLS, service};
pub use sql::PostgresVersion;
pub use table_tasks::{HoldLimits, SpreadLimits};
