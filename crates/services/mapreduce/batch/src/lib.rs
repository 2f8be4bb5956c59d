//! Batch jobs as users run them: `quorate mapreduce`, `quorate batch` and `quorate worker`.
//!
//! ```text
//! submission   definition ─▶ planner ─▶ ticket ─▶ the workflow starts ─▶ progress
//! worker       polls ─▶ workflow tasks: the driver of `mapreduce_jobs`
//!                    └▶ attempts: input ─▶ the user's command ─▶ products ─▶ store ─▶ outputs
//! cluster      connections for workflows, topics and tables
//! ```
//! A job is a workflow; members run no user's command. Any worker drives it by folding its history,
//! in which a task's first completion wins. Unlike in the MapReduce paper, map output lies in the
//! store, so a finished task never runs again and workers open no port. A last attempt publishes
//! the winners: a directory by one rename, rows and records by transactions with markers.
//!
//! Without a cluster, the command runs a private node and its own workers (`submission::local`).
//! Not here: what to run when, and in which steps an output appears (`mapreduce_jobs`); loops over
//! bytes, lines or records (`mapreduce_sorting`, `clients`), since this crate is compiled without
//! optimisation.
#![forbid(unsafe_code)]

mod attempts;
mod buckets;
pub mod cluster;
mod error;
mod input_files;
mod job_store;
pub mod limits;
mod named_file;
mod storage;
mod stored_job;
pub mod submission;
pub mod worker;

pub use error::BatchError;

use std::fmt::Display;
use std::io::Write;

use mapreduce_sorting::standard_error::without_controls;
use ring::rand::{SecureRandom, SystemRandom};
use tokio::signal::unix::{SignalKind, signal};

/// Prints a line to standard error. If the reader has gone, that is no failure.
fn note(line: impl Display) {
    let _gone = writeln!(std::io::stderr(), "{line}");
}

/// Text that may hold names of files or words of commands. A terminal would obey its control
/// characters, and its further lines are indented so that they pass for no message of ours.
fn printable(text: &str) -> String {
    let lines =
        text.split('\n').map(|line| without_controls(line.strip_prefix("  ").unwrap_or(line)));
    lines.collect::<Vec<_>>().join("\n  ")
}

fn hex(bytes: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(bytes)
}

/// SHA-256, in hexadecimal digits.
fn digest(bytes: &[u8]) -> String {
    hex(ring::digest::digest(&ring::digest::SHA256, bytes).as_ref())
}

/// Twelve random hexadecimal digits.
fn random_token() -> String {
    let mut bytes = [0; 6];
    SystemRandom::new().fill(&mut bytes).expect("the system has random numbers");
    hex(&bytes)
}

/// Catches SIGINT and SIGTERM from now on. The future ends with the first one.
fn interruption() -> std::io::Result<impl Future<Output = ()>> {
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    Ok(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_name_forges_no_line() {
        let said = super::printable("x\u{1b}[2J\njob done; its last words:\n  a\tb");
        assert_eq!(said, "x\u{fffd}[2J\n  job done; its last words:\n  a\tb");
    }
}
