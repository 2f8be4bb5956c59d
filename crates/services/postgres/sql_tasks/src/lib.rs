//! Runs SQL sessions at a member: gives them snapshots, locks and commits, and repeats
//! transactions.
//!
//! ```text
//! Client ◀─ steps ─ sql::Session ─ needs ─▶ SessionRunner ─▶ table_tasks ─▶ tasks::Host
//! ```
//! A session does no I/O (`sql`). Its [`SessionRunner`] supplies what it waits for, through a
//! host. PostgreSQL's face and the simulator each implement [`Client`], so a seed runs what ships.
//!
//! Not here: sockets, the wire protocol, logins and threads.
#![forbid(unsafe_code)]

mod catalog;
mod client;
mod feed_copier;
mod gateway;
mod history;
mod limits;
mod own_session;
mod runner;
mod shared_locks;
mod table_answers;

pub use catalog::DATABASES;
pub use client::{Apart, Certainty, Client, Length, Right, Turn};
pub use feed_copier::{BudgetCheck, FeedCopier};
pub use gateway::{Gateway, Loss, LostAnswer, Redirect, Report, gateway_loss, is_lost};
pub use limits::PROBE_INTERVAL;
pub use own_session::OwnSession;
pub use runner::{Answered, SessionRunner, passed, slot_error};
pub use shared_locks::{SessionList, SharedLocks};
