//! Available databases: what a member decides about its copy, which it changes without asking the
//! others (`crdt_merging`).
//!
//! The [`Keeper`] takes [`Input`]s from clients and other members, runs them as one batch, has its
//! [`Host`] sync the batch, and answers. Quorum views ask the other members at once
//! (`quorum_calls`), and tell clients what a quorum has.
//!
//! Invariant: the engine gets a batch only once the host has synced it. What clients and other
//! members see therefore survives a power cut.
//!
//! Not here: asking and answering other members (`crdt_available_tasks`); threads, files and clocks
//! (Redis' face).
#![forbid(unsafe_code)]

mod host;
mod input;
mod keeper;
mod members;
mod quorum_calls;
pub mod refusals;
mod salvage;

pub use host::{Host, KeyChanges, Urgent};
pub use input::{Done, Input, Ran};
pub use keeper::{Keeper, Limits};
pub use members::Electorate;
pub use salvage::{SALVAGED_AT_ONCE, Salvage};
