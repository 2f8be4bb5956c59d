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

mod client;
mod feed_copier;
mod history;
mod limits;
mod own_session;
mod runner;
mod shared_locks;
mod table_answers;

pub use client::{Apart, Certainty, Client, Length, Right, Turn};
pub use feed_copier::{BudgetCheck, FeedCopier};
pub use own_session::OwnSession;
pub use runner::{Answered, SessionRunner, passed};
pub use shared_locks::{SessionList, SharedLocks};
