//! Progress: how far a session's long statement is, for other threads to read.

use std::sync::atomic::{AtomicU8, AtomicU64, Ordering::Relaxed};

/// What a long statement is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    Loading = 1,
    Writing,
    Rewriting,
    Indexing,
    Sorting,
    Staging,
}

impl Phase {
    const ALL: [Phase; 6] = [
        Phase::Loading,
        Phase::Writing,
        Phase::Rewriting,
        Phase::Indexing,
        Phase::Sorting,
        Phase::Staging,
    ];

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
    /// Zero for none.
    phase: AtomicU8,
    rows: AtomicU64,
    /// In the session's temporary files.
    pub(crate) temporary_bytes: AtomicU64,
}

impl Progress {
    /// Begins a phase with no rows done. `None` ends the last one.
    pub fn begin(&self, phase: Option<Phase>) {
        self.phase.store(phase.map_or(0, |phase| phase as u8), Relaxed);
        self.rows.store(0, Relaxed);
    }

    pub fn add_rows(&self, rows: usize) {
        self.rows.fetch_add(rows as u64, Relaxed);
    }

    pub fn phase(&self) -> Option<Phase> {
        let now = self.phase.load(Relaxed);
        Phase::ALL.into_iter().find(|phase| *phase as u8 == now)
    }

    /// Since the phase began.
    pub fn rows(&self) -> u64 {
        self.rows.load(Relaxed)
    }

    pub fn temporary_bytes(&self) -> u64 {
        self.temporary_bytes.load(Relaxed)
    }
}
