//! Idle Cleanup: frees the space of deleted data when no writes follow the deletions.
//!
//! Only written bytes start flushes and merges, and deletions have few. Invariant: an idle engine
//! with nothing to gain writes nothing. Not here: freeing space on a short disk (`merges`).

use super::memtable::Memtable;
use super::merges::REWRITE_FACTOR_MAX;
use super::{Shared, lock};
use lsm_tree::AbstractTree;
use std::time::{Duration, Instant};
use store::has_long_value;

/// An engine without a flush in this time is idle.
pub(super) const IDLE_TIME: Duration = Duration::from_secs(120);
/// Fewer deletions start no merge, since an idle node deletes some records of its own.
pub(super) const DELETIONS_MIN: u64 = 500;

/// The engine's last look at itself.
pub(super) struct IdleCleanup {
    at: Instant,
    flushes: u64,
}

impl IdleCleanup {
    pub(super) fn since(at: Instant, shared: &Shared) -> IdleCleanup {
        IdleCleanup { at, flushes: shared.memtable().flushes() }
    }

    /// Asks for a flush and for merges, if the engine is idle and they would free space.
    pub(super) fn check(&mut self, now: Instant, shared: &Shared) {
        if now < self.at + IDLE_TIME {
            return;
        }
        let before = std::mem::replace(self, IdleCleanup::since(now, shared));
        if before.flushes != self.flushes {
            return;
        }
        let (mut deletions, mut frees_long_values) = (unmerged_deletions(shared), false);
        for (key, value) in shared.memtable().lend_newest() {
            deletions += u64::from(value.is_none());
            frees_long_values |= value.is_none() && has_long_value(key);
        }
        let records = shared.tree.approximate_len() as u64;
        let sinks = deletions >= DELETIONS_MIN.max(records / REWRITE_FACTOR_MAX);
        if sinks || frees_long_values {
            shared.change_memtable(Memtable::seal);
            let mut chores = lock(&shared.chores);
            (chores.wanted, chores.sinks) = (true, sinks);
        }
    }
}

/// The deletions in tables above the last level.
fn unmerged_deletions(shared: &Shared) -> u64 {
    let version = shared.tree.current_version();
    let last = version.level(version.level_count() - 1).map(|level| level.list_ids());
    let last = last.unwrap_or_default();
    let above = version.iter_tables().filter(|table| !last.contains(&table.id()));
    above.map(|table| table.tombstone_count()).sum()
}
