//! The web port, which serves the console and shared documents.
//!
//! ```text
//! front_end ─▶ guard ─▶ routes (table of rights) ─▶ files
//!                         ├─▶ login
//!                         ├─▶ documents
//!                         └─▶ shared_answers ─▶ node ─▶ Face::report ─▶ visibility
//! ```
//! Services declare their pages, scripts and questions (`node::ConsolePart`). This crate declares
//! Cluster, Time and Space in the same way (`pages`), and keeps the `history` behind them. The
//! frame and the components for all pages are in the folder `page`.
//!
//! Invariants: only the edits of documents change data, and no route needs a majority. Every answer
//! of the console passes the filter for its viewer.
#![forbid(unsafe_code)]

mod documents;
mod files;
mod front_end;
mod guard;
mod history;
mod limits;
mod login;
mod machine;
mod pages;
mod query;
mod refusal;
mod reply_memory;
mod routes;
mod service;
mod shared_answers;
mod visibility;

pub use documents::job_process::run_jobs;
pub use service::{PROTOCOLS, service};
