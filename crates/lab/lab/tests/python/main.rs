//! The lab with programs in another language.

mod course;
mod programs;
#[path = "../hosts/running.rs"]
mod running;
mod workloads;
