//! `quorate chaos`: the plan of a run, its faults, and its report.
//!
//! Its faults (`chaos_plan`) refute five of the eight fallacies of distributed computing.

pub mod chaos_plan;
pub mod chaos_run;

pub(crate) mod fault_effect;
pub(crate) mod journal;

mod chaos_load;
mod chaos_report;
mod fault_injector;
mod latency_chart;
mod log_corruption;
mod rot;
mod rot_ballast;
mod service_chart;
mod service_effect;
mod service_loads;
mod service_report;
mod timeline_chart;
