//! Shared documents: many clients edit one sequence CRDT of Yjs, at any member and also offline.
//!
//! ```text
//! client ─▶ Conversation ─▶ room: saving ──▶ hash `doc:NAME` of an available database ◀─ gossip
//!    ▲                            compaction ◀──▶ │
//!    └───── Outbox ◀───────────── delivery ◀─ notices
//! ```
//! A document is a set of updates, each in a field that is named by its hash (`fields`). Yjs merges
//! updates in any order and any number of times (Nicolaescu et al. 2016), and the database merges
//! fields so. A member therefore needs no other one to take an edit.
//!
//! Invariants: clients get only what is synced at their member. Compaction removes an update only
//! together with writing one that contains it. No update is decoded in the member's process: that
//! is a [`Job`], which the [`Host`] runs elsewhere.
//!
//! Not here: sockets, tickets and child processes (the web face).
#![forbid(unsafe_code)]

mod awareness;
mod closing;
mod conversation;
mod encoding;
pub mod fields;
mod host;
mod job;
pub mod limits;
mod outbox;
mod room;
mod rooms;
mod state_vector;
pub mod wire;
mod yjs;

pub use closing::{Closing, Reason};
pub use conversation::{Admission, Conversation, Gate};
pub use host::{Event, Host, StartTask};
pub use job::{Job, JobFailure, JobKind, JobOutput};
pub use outbox::Outbox;
pub use rooms::{DocumentId, Rooms};
