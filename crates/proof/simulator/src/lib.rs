//! Whole clusters on one thread from a seed: the production core in a simulated world.
//!
//! May not use a real clock, runtime, socket or file, nor `node`. One seed decides everything; the
//! rolling trace hash shows it. [`run_seed`] is the way in.
#![forbid(unsafe_code)]

mod client;
mod cluster;
mod faults;
mod feature;
mod mark;
mod profile;
mod report;
mod round_trips;
mod run;
mod shrink;
mod swarm;
mod thresholds;
mod type_map;
mod workloads;

pub use crate::cluster::world::Plan;
pub use determinism::Instant;
pub use faults::fault_kind::FaultKind;
pub use faults::fault_schedule::{FaultSchedule, ScheduledFault};
pub use faults::mutant::Mutant;
pub use feature::{Feature, FeatureDraw};
pub use mark::{Mark, Marks, UNREACHED};
pub use mutants::{Assertions, Bug, Crossings, Threshold, Thresholds};
pub use profile::Profile;
pub use report::failure_page::page as failure_page;
pub use report::seed_report::{Failure, Least, SeedReport, Totals};
pub use report::trace_stream::{Listener, Recording, TRACE_VERSION, TraceEvent, to_json};
pub use round_trips::{Place, RoundTrips, round_trip_counts};
pub use run::{
    ACKNOWLEDGED_MIN, OPERATIONS_PER_SECOND_MIN, Options, Witnesses, run_seed, run_seed_heard,
    run_seeds,
};
pub use shrink::{Shrunk, shrink};
pub use thresholds::ThresholdChoice;
