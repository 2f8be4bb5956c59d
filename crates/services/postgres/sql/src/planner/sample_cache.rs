//! Sample Cache: the samples that the sessions of one node share, and the passes that draw new
//! ones.
//!
//! Samples are hints. They are never logged, and those that were not used for longest are dropped.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::samples::Sample;
use super::sampling::Pass;
use crate::context::Context;

/// The memory of all samples on a small machine, and on a large one.
const LEAST_BYTES: usize = 4 << 20;
const MOST_BYTES: usize = 64 << 20;
/// What an entry takes besides its rows.
const ENTRY_BYTES: usize = 512;

#[derive(Default)]
pub(crate) struct SampleCache {
    tables: Mutex<Tables>,
    analyses: AtomicU64,
}

#[derive(Default)]
struct Tables {
    by_storage: BTreeMap<u32, Entry>,
    /// Of all entries.
    bytes: usize,
    uses: u64,
}

#[derive(Default)]
struct Entry {
    sample: Option<Arc<Sample>>,
    /// It is not here while a session works on it.
    pass: Option<Pass>,
    /// What the statements that lacked a current sample have cost.
    credit: f64,
    bytes: usize,
    /// The value of `uses` at its last use.
    used_at: u64,
}

impl Context {
    pub(super) fn samples(&self) -> &SampleCache {
        self.catalog_cache.shared.samples.get_or_default()
    }
}

impl SampleCache {
    /// How often ANALYZE has run at this node.
    pub(super) fn analyses(&self) -> u64 {
        self.analyses.load(Ordering::Relaxed)
    }

    pub(super) fn note_analysis(&self) {
        self.analyses.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn get(&self, storage: u32) -> Option<Arc<Sample>> {
        let tables = &mut *self.tables();
        let entry = tables.by_storage.get_mut(&storage)?;
        tables.uses += 1;
        entry.used_at = tables.uses;
        entry.sample.clone()
    }

    /// Returns the credit of the table so far.
    pub(super) fn add_credit(&self, storage: u32, cost: f64) -> f64 {
        let mut credit = 0.0;
        self.tables().change(storage, |entry| {
            entry.credit += cost;
            credit = entry.credit;
        });
        credit
    }

    pub(super) fn take_pass(&self, storage: u32) -> Option<Pass> {
        self.tables().by_storage.get_mut(&storage)?.pass.take()
    }

    /// Another session may have begun a pass meanwhile. The one that has come further stays.
    pub(super) fn put_pass(&self, storage: u32, pass: Pass) {
        self.tables().change(storage, |entry| {
            if entry.pass.as_ref().is_none_or(|other| other.passed() < pass.passed()) {
                entry.pass = Some(pass);
            }
        });
    }

    pub(super) fn put(&self, storage: u32, sample: Sample) {
        let sample = Some(Arc::new(sample));
        self.tables().change(storage, |entry| {
            (entry.sample, entry.pass, entry.credit) = (sample, None, 0.0)
        });
    }

    fn tables(&self) -> MutexGuard<'_, Tables> {
        self.tables.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Tables {
    fn change(&mut self, storage: u32, change: impl FnOnce(&mut Entry)) {
        let entry = self.by_storage.entry(storage).or_default();
        change(entry);
        let bytes = ENTRY_BYTES
            + entry.sample.as_ref().map_or(0, |sample| sample.bytes)
            + entry.pass.as_ref().map_or(0, Pass::bytes);
        self.uses += 1;
        self.bytes = self.bytes - entry.bytes + bytes;
        (entry.bytes, entry.used_at) = (bytes, self.uses);
        while self.bytes > memory::buffer_bytes(LEAST_BYTES, MOST_BYTES) {
            let oldest = self.by_storage.iter().min_by_key(|(_, entry)| entry.used_at);
            let oldest = *oldest.expect("the bytes belong to entries").0;
            self.bytes -= self.by_storage.remove(&oldest).map_or(0, |entry| entry.bytes);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sample_that_was_not_used_for_longest_makes_room() {
        let cache = SampleCache::default();
        let bytes = memory::buffer_bytes(LEAST_BYTES, MOST_BYTES) / 3;
        for storage in 1..=3 {
            cache.put(storage, Sample { bytes, ..Sample::default() });
            assert!(cache.get(1).is_some());
        }
        assert!(cache.get(2).is_none() && cache.get(3).is_some());
    }
}
