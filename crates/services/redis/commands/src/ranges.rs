//! Ranges: the keys of Redis Cluster's slots, in groups that hand them to each other.
//!
//! The 16,384 slots form 256 ranges. A group stores each of its ranges as one database, so all
//! commands run unchanged, and one marker deletes a range that has left.
//!
//! ```text
//! source  Owned ─Leave─▶ Leaving ───Fence──▶ Fenced ──────────Drop─▶ Absent
//! target  Absent ──Expect─▶ Arriving ─Part, Part, …──Own─▶ Owned
//! ```
//! Each arrow is a [`Step`], which the group's leader decides like a command. A range that is not
//! served answers [`Answer::Moved`](crate::Answer::Moved).
//!
//! Each range has a clock of its own, since times are stored within values and cannot be converted.
//! It stops at the fence and goes on in the new group. So do the stamps for WATCH.
//!
//! Not here: which group has a range (`cluster::SlotMap`), and who takes the steps
//! (`redis_slot_tasks`).

mod deadlines;
mod journal;
mod order;
mod pass;
mod record;
mod route;
mod scope;
mod serving;
mod slot_keys;
mod steps;

pub use crate::scripts::store::{EvaluatedScript, MissingScripts, missing_scripts};
pub use crate::settings::missing_settings;
pub use crate::value::{SLOTS, slot};
pub use order::{Order, SlotCall, SlotProgram, Step};
pub use pass::Pass;
pub use record::{Attempt, Copied, Counts, Handover, Phase, RangeRecord, counts, record, records};
pub use route::{CROSS_SLOT, Route};
pub use serving::{Stamp, found, read};
pub use steps::Stepped;

pub(crate) use deadlines::delete_expired;
pub(crate) use record::{get_group, put_group, range_of_database, served_databases};
pub(crate) use scope::Scope;
pub(crate) use serving::{decide, finish};

use std::ops::RangeInclusive;

/// Slots of a range.
pub const RANGE_SLOTS: u16 = 64;

const _: () = assert!(SLOTS / RANGE_SLOTS == 256, "a u8 names each range");

/// The range of a slot.
#[must_use]
pub fn range_of(slot: u16) -> u8 {
    (slot % SLOTS / RANGE_SLOTS) as u8
}

#[must_use]
pub fn slots_of(range: u8) -> RangeInclusive<u16> {
    let first = u16::from(range) * RANGE_SLOTS;
    first..=first + (RANGE_SLOTS - 1)
}
