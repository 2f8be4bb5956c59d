//! Idle Cleanup: the work that no write starts.
//!
//! Only written bytes start flushes and merges, and deletions have few. So the engine also merges
//! when it is idle and would free space, and when scans have wasted as much time on deleted keys as
//! a merge takes. An engine that is hardly read either gives up the memory of its caches.
//!
//! Invariant: an idle engine with nothing to gain writes nothing. Not here: freeing space on a
//! short disk (`merges`).

use super::memtable::Memtable;
use super::merges::REWRITE_FACTOR_MAX;
use super::{Shared, lock};
use lsm_tree::AbstractTree;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};
use store::has_long_value;

/// An engine without a flush in this time is idle.
pub(super) const IDLE_TIME: Duration = Duration::from_secs(120);
/// Fewer deletions start no merge, since an idle node deletes some records of its own.
pub(super) const DELETIONS_MIN: u64 = 500;

/// An idle engine with fewer reads in that time empties its caches. Background tasks make a few.
pub(super) const RESTING_READS_MAX: u64 = 20_000;
/// An idle engine flushes a larger memtable.
const RESTING_MEMTABLE_BYTES_MAX: u64 = 4 << 20;
/// A merge of one record takes about as long as so many steps over deleted keys.
pub(super) const STEPS_PER_MERGED_RECORD: u64 = 10;
/// Fewer wasted steps start no merge, since each one syncs files.
pub(super) const WASTED_STEPS_MIN: u64 = 200_000;

/// What readers tell the background thread.
#[derive(Default)]
pub(super) struct ReadCounts {
    /// Stops at [`RESTING_READS_MAX`], so that the readers of a busy engine share no written word.
    reads: AtomicU64,
    /// Deleted keys that scans have passed in ranges that were mostly deleted.
    wasted_steps: AtomicU64,
}

impl ReadCounts {
    #[inline]
    pub(super) fn note(&self, wasted_steps: u64) {
        if self.reads.load(Relaxed) < RESTING_READS_MAX {
            self.reads.fetch_add(1, Relaxed);
        }
        if wasted_steps > 0 {
            self.wasted_steps.fetch_add(wasted_steps, Relaxed);
        }
    }
}

/// The engine's last look at itself.
pub(super) struct IdleCleanup {
    at: Instant,
    flushes: u64,
}

impl IdleCleanup {
    pub(super) fn since(at: Instant, shared: &Shared) -> IdleCleanup {
        IdleCleanup { at, flushes: shared.memtable().flushes() }
    }

    /// Asks for a flush and for merges, if they would free space or speed up scans.
    pub(super) fn check(&mut self, now: Instant, shared: &Shared) {
        if is_worth_sinking(shared) {
            ask_for_merges(shared, true);
        }
        if now < self.at + IDLE_TIME {
            return;
        }
        let before = std::mem::replace(self, IdleCleanup::since(now, shared));
        let reads = shared.reads.reads.swap(0, Relaxed);
        if before.flushes != self.flushes {
            return;
        }
        if reads < RESTING_READS_MAX {
            shared.blocks.clear();
            shared.records.clear();
        }
        let (mut deletions, mut frees_long_values) = (unmerged_deletions(shared), false);
        for (key, value) in shared.memtable().lend_newest() {
            deletions += u64::from(value.is_none());
            frees_long_values |= value.is_none() && has_long_value(key);
        }
        let records = shared.tree.approximate_len() as u64;
        let sinks = deletions >= DELETIONS_MIN.max(records / REWRITE_FACTOR_MAX);
        if sinks || frees_long_values || shared.memtable().bytes() > RESTING_MEMTABLE_BYTES_MAX {
            ask_for_merges(shared, sinks);
        }
    }
}

/// Whether scans have wasted the time of a merge of all records since the last such merge.
fn is_worth_sinking(shared: &Shared) -> bool {
    let wasted = shared.reads.wasted_steps.load(Relaxed);
    let is_due = wasted >= WASTED_STEPS_MIN
        && wasted / STEPS_PER_MERGED_RECORD >= shared.tree.approximate_len() as u64;
    if is_due {
        shared.reads.wasted_steps.store(0, Relaxed);
    }
    is_due
}

/// Tables that sink rewrite only the ranges below them, and lose their deletions there.
fn ask_for_merges(shared: &Shared, sinks: bool) {
    shared.change_memtable(Memtable::seal);
    let mut chores = lock(&shared.chores);
    (chores.wanted, chores.sinks) = (true, chores.sinks || sinks);
}

/// The deletions in tables above the last level.
fn unmerged_deletions(shared: &Shared) -> u64 {
    let version = shared.tree.current_version();
    let last = version.level(version.level_count() - 1).map(|level| level.list_ids());
    let last = last.unwrap_or_default();
    let above = version.iter_tables().filter(|table| !last.contains(&table.id()));
    above.map(|table| table.tombstone_count()).sum()
}
