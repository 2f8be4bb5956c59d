//! Leaderless replication: members write alone, and ask each other for what they lack.
//!
//! ```text
//! Exchange ─Question─▶ another member ─Answer─▶ Exchange ─Step─▶ merging
//! ```
//! Each member keeps the changes in the order in which it merged them, and sends them in this
//! order. So causes arrive before their effects. Invariant: a question or an answer tells only what
//! is synced at the member that sends it.
//!
//! Not here: what changes do (`crdt_merging`), sockets and threads (`node`).
#![forbid(unsafe_code)]

mod exchange;
mod failure_detector;
mod messages;
mod quorum;
mod vector;

pub use exchange::{Exchange, Step};
pub use failure_detector::Arrivals;
pub use messages::{Answer, Question, ReadUpTo};
pub use quorum::{QuorumCall, QuorumCalls, Scope};
pub use vector::{Dot, Origin, Vector};
