//! Simulates, breaks, explores and measures a protocol.
//!
//! A run is a list of [`Step`]s in a [`World`]: deliver this message, fire this timer, complete
//! this sync, crash this node. The world carries steps out and shows what happens to the
//! [`promises`]. It chooses nothing; five schedulers do:
//!
//! | Function | Chooses the next step |
//! |---|---|
//! | [`run`], [`measure`] | by drawn delays and processor queues |
//! | [`attack`] | freely, and crashes nodes after votes and syncs |
//! | [`replay`] | from a [`Script`] |
//! | [`Director`] | by code that reacts to what the nodes report |
//! | [`explore`] | in every order, within bounds |
//!
//! Invariant: the steps of any run, replayed as a script, repeat that run. [`shrink`] relies on it.
//! Not here: protocols (`catalogue`), files, threads and real time (`lab`).
#![forbid(unsafe_code)]
#![warn(missing_docs)]

mod journal;
pub mod limits;
mod measure;
mod network;
mod outcome;
mod plan;
pub mod promises;
mod regions;
mod schedulers;
mod script;
mod shrink;
mod step;
mod step_text;
mod subject;
mod traffic;
pub mod workloads;
mod world;

pub use determinism::Instant;
pub use measure::{Experiment, Measurement, Sample, measure};
pub use outcome::{Outcome, Reported, Skipped};
pub use plan::{Bug, Plan, PlanError};
pub use promises::{Verdict, Violation};
pub use protocol;
pub use regions::{Regions, RegionsError};
pub use schedulers::directed::{Cast, Director};
pub use schedulers::exhaustive::{BOUND_MAX, Bounds, Ending, Exploration, ExploreError, explore};
pub use schedulers::{Incident, Target, attack, replay, run, run_with};
pub use script::{Script, ScriptError};
pub use shrink::{shows_its_case, shrink, shrink_while};
pub use step::{Crash, Cut, Line, Selector, Step, Travel};
pub use step_text::parse_duration;
pub use subject::Subject;
pub use traffic::{Distribution, Figures, Traffic};
pub use world::{Detail, Impossible, World};

/// A duration in the world's unit of time. It stops at a year, so that sums cannot overflow.
pub(crate) fn nanos(duration: std::time::Duration) -> u64 {
    const YEAR: u64 = 365 * 24 * 3600 * determinism::SECOND;
    u64::try_from(duration.as_nanos()).map_or(YEAR, |nanos| nanos.min(YEAR))
}
