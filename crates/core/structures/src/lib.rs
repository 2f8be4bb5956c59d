//! Structures: a state machine for records that the group's leader changes, one decision after the
//! other. They hold Redis' data types, and workflows in groups of another kind.
//!
//! Members send a [`Request`]. The leader's decider runs it, and logs a [`Decision`]: the changed
//! records and the answer. So this crate knows neither commands nor data types, and stays as it is
//! when these are corrected. It knows only what has to happen without a request: expired keys need
//! one, and the elements of a deleted key are removed in the background.
//!
//! Each decision and each read runs in a [`frame`], which counts its work and its memory.
//!
//! This crate does not know consensus, the log, a clock, a specific engine or other state machines.
#![forbid(unsafe_code)]

mod background_deletion;
mod command;
mod deadline_watch;
mod decisions;
mod deletions;
mod draft;
mod first_deadlines;
pub mod frame;
mod joined_name;
pub mod limits;
mod pending;
mod progress;
mod reader;
mod restored_clock;
mod snapshot;
mod space;
mod structure_machine;
mod subjects;

pub use command::{Change, Command, Decision, Outcome, Request};
pub use decisions::{Decisions, Input};
pub use deletions::Deletions;
pub use draft::Draft;
pub use joined_name::with_joined;
pub use pending::Pending;
pub use progress::Progress;
pub use reader::Reader;
pub use restored_clock::{OtherClocks, RestoredClock, RestoredFrom};
pub use space::Space;
pub use structure_machine::{CODE, NewDecider, kind, kind_with, watched_kind};
pub use subjects::subject_of;
