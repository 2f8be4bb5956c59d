//! Workflows: Temporal's requests in, changed records and an answer out.
//!
//! ```text
//! face ─Ask─▶ decider (at the group's leader) ─▶ starts, signals, commands, activities, timers
//!                                                  └─▶ run (its history) ─▶ work ─▶ records
//! ```
//! The leader decides what a request does and logs the changed records, so a corrected rule needs
//! no agreement between members. What only reads runs on any member ([`reading`]).
//!
//! A worker that waits for a task is a record too. Whoever makes a task available gives it to the
//! worker in the same decision, and the member that the worker talks to finds a notice of it
//! ([`notices`]).
//!
//! Not here: the protocol and what belongs to one call (`temporal`), and the records in the engine
//! (`structures`).
#![forbid(unsafe_code)]

mod activities;
mod batches;
mod counted_input;
mod dates;
mod decider;
mod events;
mod exchange;
mod failure;
pub mod limits;
mod names;
mod namespaces;
pub mod notices;
mod queries;
mod queues;
mod reads;
mod records;
mod request_ids;
mod retry;
mod runs;
mod schedules;
mod search;
mod timers;
mod versioning;
mod work;
mod workers;

pub use decider::{CODE, FEATURE_LEVEL, decider, decider_with_clock, kind, kind_with};
pub use exchange::{
    Answer, Ask, Call, Given, GivenKind, Notice, QueueFlow, QueueFlows, QueueLimits, Served, Token,
};
pub use failure::{Code, Refusal};
pub use namespaces::{CLUSTER_NAME, PAYLOAD_LIMIT, SUGGESTED_EVENTS};
pub use reads::history_sizes::HistorySizes;
pub use reads::{
    batch_reading, census, deployment_reading, finished_runs, operator_reading, queue_reading,
    reading, schedule_reading, worker_reading,
};
pub use runs::sql_starts;
