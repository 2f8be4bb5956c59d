//! The web port, which serves the console and shared documents.
//!
//! ```text
//! front_end ─▶ guard ─▶ routes (table of rights) ─▶ files
//!                         ├─▶ login
//!                         ├─▶ documents
//!                         └─▶ shared_answers ─▶ node ─▶ Face::report ─▶ visibility
//! ```
//! Services declare their pages, scripts and questions (`node::ConsolePart`). The folder `page` has
//! the frame, the components for all pages, and the scripts of Cluster, Metrics and Storage.
//! Not here: the answers and the history behind those three (`operator`).
//!
//! Invariants: only the edits of documents change data, and no route needs a majority. Every answer
//! of the console passes the filter for its viewer.
#![forbid(unsafe_code)]

mod documents;
mod files;
mod front_end;
mod guard;
mod limits;
mod login;
mod query;
mod refusal;
mod reply_memory;
mod routes;
mod service;
mod shared_answers;
mod visibility;

pub use documents::job_process::run_jobs;
pub use service::{PROTOCOLS, has_console, service};
