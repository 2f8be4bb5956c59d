//! The lab with programs in another language.

mod programs;
#[path = "../hosts/running.rs"]
mod running;
mod workloads;
