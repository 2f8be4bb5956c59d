//! Progress: how far a session's long statement is, for other threads to read.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};

/// What a long statement is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    Loading,
    Writing,
    Rewriting,
    Indexing,
    Sorting,
    Staging,
}

impl Phase {
    /// As `quorate_progress` shows it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Phase::Loading => "loading rows",
            Phase::Writing => "writing rows",
            Phase::Rewriting => "rewriting table",
            Phase::Indexing => "building index",
            Phase::Sorting => "sorting",
            Phase::Staging => "committing",
        }
    }
}

#[derive(Debug, Default)]
pub struct Progress {
    phase: Mutex<Option<Phase>>,
    rows: AtomicU64,
    /// In the session's temporary files.
    pub(crate) temporary_bytes: AtomicU64,
}

impl Progress {
    /// Begins a phase with no rows done. `None` ends the last one.
    pub fn begin(&self, phase: Option<Phase>) {
        *self.phase.lock().unwrap_or_else(PoisonError::into_inner) = phase;
        self.rows.store(0, Relaxed);
    }

    pub fn add_rows(&self, rows: usize) {
        self.rows.fetch_add(rows as u64, Relaxed);
    }

    pub fn phase(&self) -> Option<Phase> {
        *self.phase.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Since the phase began.
    pub fn rows(&self) -> u64 {
        self.rows.load(Relaxed)
    }

    pub fn temporary_bytes(&self) -> u64 {
        self.temporary_bytes.load(Relaxed)
    }
}
