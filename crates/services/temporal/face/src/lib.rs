//! Temporal's protocol: workflows for its stock SDKs, on any node.
//!
//! ```text
//! front_end ─▶ dispatch (by path) ─┬─▶ group ─▶ leader: what changes a workflow
//!                                  ├─▶ polls: workers that wait for tasks
//!                                  └─▶ histories, descriptions: what this node knows itself
//! ```
//! Not here: what a call does (`workflows`).
#![forbid(unsafe_code)]

mod batches;
mod calls;
mod census;
mod console;
mod counted_bodies;
mod deployments;
mod descriptions;
mod dispatch;
mod events;
mod front_end;
mod histories;
mod initial_setup;
mod limits;
mod login;
mod long_polls;
mod long_reads;
mod operator;
mod polls;
mod raw_codec;
mod refusals;
mod service;
mod shared;
mod updates;
mod workers;
mod workflow_metrics;

pub use front_end::TemporalFace;
pub use initial_setup::InitialSetup;
pub use long_polls::LONG_POLLS;
pub use service::{PROTOCOLS, service};
