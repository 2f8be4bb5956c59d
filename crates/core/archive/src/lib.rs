//! Consistent cuts, and the archive: a continuous backup from which all groups are restored to one
//! instant (point-in-time recovery).
//!
//! ```text
//! coordinator ─ cut ─▶ leaders ─ log pieces ─▶ ┌───────┐
//!  (leader of  ─ order ─▶ followers ─ bases ─▶ │ store │ ─▶ restore: base, then log up to a cut
//!   group 0)   ─────────────────── manifest ─▶ └───────┘
//! ```
//! As in FoundationDB, copies from different moments become consistent through the log. As in TiDB,
//! each member uploads its part, and a coordinator without durable state publishes what all have
//! reached. As in Litestream, objects are numbered and immutable, and a gap leads to a new base.
//!
//! Invariant: only what a manifest names exists, and it is durable before that manifest.
//!
//! A `standby` is a restore that does not end, until a `promotion` seals the archive.
//!
//! Not here: directories and S3 (`archive_store`), and what a restore changes for the new cluster.
#![forbid(unsafe_code)]

mod archive;
mod archiver;
mod caching_store;
mod calls;
mod coordinator;
mod cut;
mod damage;
mod downloads;
pub mod entries;
mod error;
mod keys;
mod layout;
mod leaderless;
mod limits;
mod manifest;
mod memory_store;
mod notes;
mod object_store;
mod points;
mod promotion;
mod restore;
mod retention;
mod sealing;
mod sparse_log;
mod standby;
mod uploads;
mod verify;

pub use archive::Archive;
pub use archiver::{Archiver, Gather, Health, Settings};
pub use calls::{CALL, answer};
pub use cut::{Cutter, TakenCut};
pub use damage::Damage;
pub use error::Error;
pub use keys::Keys;
pub use leaderless::{ChangePage, Chunks, Leaderless};
pub use limits::{FEATURE_LEVEL, Limits};
pub use manifest::{Base, Cut, CutName, Gap, GroupAtCut, Manifest, Position, Span, Stream};
pub use memory_store::MemoryStore;
pub use notes::Note;
pub use object_store::{Creation, ObjectStore};
pub use points::{Extent, Point, Target, format_time};
pub use promotion::{Promotion, Stage};
pub use restore::{Progress, Restore, placements};
pub use sealing::{SEALED_MAGIC, Sealer, Unsealer};
pub use standby::{Standby, StandbySettings, Step, Takeover};
pub use verify::{Rehearsal, Verdict, Verified, Workspace};
