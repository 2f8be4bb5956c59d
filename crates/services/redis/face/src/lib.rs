//! Redis' protocol, versions 2 and 3.
//!
//! ```text
//! front_end ─▶ connection (order of answers) ─▶ own_commands: what concerns the connection itself
//!                                            ├─▶ structure_group: what works on keys
//!                                            ├─▶ slots: the same on the port of the cluster
//!                                            └─▶ available::group: the same without a leader
//! ```
//! Any node serves all keys. Not here: what commands do (`redis_commands`).
#![forbid(unsafe_code)]

mod administration;
mod available;
mod blocking;
mod change_watch;
mod client_commands;
mod clients;
mod command_info;
mod connection;
mod console;
mod divided_calls;
mod front_end;
mod group_clock;
mod information;
mod limits;
mod login;
mod monitoring;
mod own_commands;
mod own_table;
mod peer_calls;
mod sentinel;
mod service;
mod slots;
mod structure_group;
mod subscribing;
mod subscriptions;
mod thread_share;
mod tracking;
mod transaction;
mod when_woken;
mod wire;

pub use available::AvailableDatabases;
pub use blocking::long_polls::LONG_POLLS;
pub use service::{PROTOCOLS, service, service_with};
pub use slots::cluster_service;
