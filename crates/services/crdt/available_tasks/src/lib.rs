//! The tasks around a member's keeper (`crdt_available`): they ask the other members for changes,
//! answer their questions, find out which of them are down, and have a member hand over its writes
//! before it is removed.
//!
//! ```text
//! keeper ◀─ gossip ─question─▶ another member: answering ◀─ its engine
//! ```
//! They wait only through a [`Host`]. Redis' face and the simulator both are one.
//!
//! Not here: what an answer changes (`crdt_available`); threads, files and sockets (Redis' face).
#![forbid(unsafe_code)]

mod answering;
mod archiving;
mod databases;
mod electorate;
mod gossip;
mod host;
mod reach;
mod release;

pub use answering::{HELD, answer};
pub use archiving::Archiving;
pub use databases::{Databases, Notice, Words, check_answers};
pub use electorate::electorate;
pub use gossip::{ask_at_once, gossip};
pub use host::{Clock, Host, Watched};
pub use reach::{Reach, Reached};
pub use release::{Release, keep_member, release_member};
pub use tasks::Pending;
