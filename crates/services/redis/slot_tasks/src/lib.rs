//! Slot tasks: a sharded key-value store, made of groups with ranges of Redis Cluster's slots.
//!
//! ```text
//! client ─▶ router ─▶ the group that the map names ─"moved"─▶ the group that has the range now
//!
//! controller (leader of group 0) ─ plan, repair ─▶ map ─▶ mover (leader of the source) ─▶ target
//! ```
//! The map in group 0 is a hint; a range's record in its group decides. Any task can end at any
//! wait, and the next leader goes on from what is logged.
//!
//! Not here: what a step does in a group (`redis_commands::ranges`), the map's record (`cluster`),
//! and the protocol (`redis`).

#![forbid(unsafe_code)]

mod controller;
mod groups;
pub mod limits;
mod mover;
mod plan;
mod repair;
mod router;
mod script_cache;

pub use controller::{acknowledge_losses, control, want};
pub use groups::{FACE, Unserved, answers, catch_up, decide, kind, slot_groups};
pub use mover::{PartSizes, move_range, move_ranges};
pub use repair::without_copy;
pub use router::{Router, Served};
pub use script_cache::ScriptCache;
