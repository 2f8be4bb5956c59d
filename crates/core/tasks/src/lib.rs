//! Tasks: all work that spans groups of the log, or waits.
//!
//! They are ordinary async functions that can wait only through a [`Host`]. The node and the
//! simulator both are one, so a seed runs what ships. What is decided between two waits is left to
//! synchronous state machines (`sql_transactions`, `outbox`). A task can end at any wait, because
//! its client leaves or its node dies: what it has begun must be finished by others, or be
//! harmless.
//!
//! Not here: the tasks of a service (such as `table_tasks`), protocols, runtimes, clocks.
#![forbid(unsafe_code)]

mod decided_group;
mod found;
mod host;
pub mod join;
pub mod limits;

pub use decided_group::DecidedGroup;
pub use found::{GroupKind, found_groups, known_groups};
pub use host::{Asked, DirectHost, Host, Job, Pending, SharedHost};
