//! Merging: the keys of available databases. Each member changes them alone, and all members come
//! to the same state once they have the same changes.
//!
//! ```text
//! command ─▶ Merger ─▶ batch ─(synced by the host)─▶ engine ─▶ Reader ─▶ clients, other members
//! ```
//! Invariant: the engine holds only what is synced. So no change, vector or record can leave a
//! member that a power cut takes back there.
//!
//! The rules are those of conflict-free replicated data types (Shapiro et al. 2011): a removal
//! names what it saw, a counter has one sum for each origin, and nothing else is remembered of what
//! is gone (DottedDB, Gonçalves et al. 2017).
//!
//! Not here: whom to ask for changes (`crdt_leaderless`), what commands do (`redis_commands`),
//! files (`node`).
#![forbid(unsafe_code)]

mod answering;
mod archived_changes;
mod backup;
mod change;
mod changed_keys;
mod comparison;
mod database_sizes;
mod element_state;
mod entry_log;
mod heads;
mod housekeeping;
pub mod inspection;
mod key_layout;
mod key_writes;
pub mod limits;
mod merger;
mod quorum_views;
mod reader;
mod records;
mod restored_clock;
mod resumption;
pub mod salvage;
mod steady_clock;
mod time_left;

pub use answering::{answer, answer_within};
pub use archived_changes::{ChangeReader, end_replay, replay_page};
pub use backup::{Backup, CODE, Page, restored};
pub use changed_keys::ChangedKey;
pub use database_sizes::DatabaseSizes;
pub use heads::KeyCount;
pub use key_layout::{GROUP, Kind};
pub use key_writes::{Action, Deadline, KeyWrite, Removal};
pub use merger::{Merger, Start};
pub use reader::{Direction, Keys, Reader, ShownKey};
pub use records::{SyncedBatch, replay};
pub use restored_clock::{advance_restored_clock, clock_unsaved_ms, date_restored};
