//! Batch jobs: MapReduce (Dean and Ghemawat, 2004) and graphs of such stages, as durable workflows.
//!
//! ```text
//! graph ─▶ splits ─▶ plan ─▶ outline ─▶ history ─▶ job_state ─▶ driver, assignment ─▶ attempts
//!                     └─▶ the store ◀── files of attempts ──▶ commit ─▶ outputs
//! ```
//! Each attempt of a task is an activity on one worker's queue, and writes files under its own
//! name. The first completion in the history wins, and only the winners' files are ever read.
//! Unlike in the paper, these files lie in a store that all workers reach, so a task that has
//! finished never runs again.
//!
//! Not here: processes, files and connections (`mapreduce_batch`), and the sort
//! (`mapreduce_sorting`).
#![forbid(unsafe_code)]

pub mod assignment;
pub mod attempt;
pub mod commit;
pub mod driver;
pub mod graph;
pub mod job_state;
pub mod limits;
pub mod location;
pub mod outline;
pub mod payload;
pub mod plan;
pub mod splits;
