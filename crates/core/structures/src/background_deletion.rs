//! Background Deletion: removes the records of deleted databases and structures, a few at a time.
//!
//! Each member does it at its own pace. What was deleted costs readers time until the engine merges
//! it away, so each step goes on where the last one ended. Small structures go as the
//! decision is applied: a busy member has no time for steps, and would gather ever more of them.

use crate::limits::{REMOVED_AT_APPLY, SCAN_RECORDS};
use crate::space::{Space, with_records};
use bytes::Bytes;
use mutants::Threshold;
use std::collections::BTreeSet;
use std::ops::Bound;
use store::{
    Batch, EngineError, EngineSnapshot, Layout, PREFIX_LENGTH, StateView, WriteBatch, after_prefix,
    as_slices,
};

/// Names that are known in memory. Others are found again in the engine.
const KNOWN_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(crate) struct BackgroundDeletion {
    /// Deleted databases and structures, as they are named in [`Space::Deleted`].
    known: BTreeSet<Bytes>,
    /// There may be more in the engine.
    has_more: bool,
    /// The last record that was removed for the first of them.
    removed: Option<Bytes>,
}

/// Removes the records of a deleted structure or database now, if they are few. Returns whether
/// they were.
pub(crate) fn remove_if_small(batch: &mut Batch, deleted: &[u8]) -> Result<bool, EngineError> {
    let mut keys = Vec::new();
    for space in with_records(deleted) {
        let prefix = batch.layout.key(*space as u8, deleted);
        let end = after_prefix(&prefix);
        for pair in batch.overlay.scan(Bound::Included(&prefix), Bound::Excluded(&end)) {
            if Threshold::RemovedAtApply.is_reached(keys.len(), REMOVED_AT_APPLY) {
                return Ok(false);
            }
            keys.push(pair?.0);
        }
    }
    for key in keys {
        batch.bytes += key.len();
        batch.overlay.delete(key);
    }
    Ok(true)
}

impl BackgroundDeletion {
    pub(crate) fn open(view: &StateView) -> Result<BackgroundDeletion, EngineError> {
        let mut deletion = BackgroundDeletion::default();
        deletion.find(view.snapshot(), view.layout())?;
        Ok(deletion)
    }

    pub(crate) fn add(&mut self, name: Bytes) {
        if self.known.len() >= KNOWN_MAX {
            self.has_more = true;
            return;
        }
        let first = self.known.first().cloned();
        // The name would keep the whole command in memory.
        self.known.insert(Bytes::copy_from_slice(&name));
        if first != self.known.first().cloned() {
            self.removed = None;
        }
    }

    fn find(&mut self, state: &dyn EngineSnapshot, layout: Layout) -> Result<(), EngineError> {
        let bounds = layout.space_bounds(Space::Deleted as u8);
        let (from, to) = as_slices(&bounds);
        for pair in state.scan(from, to).take(KNOWN_MAX) {
            self.known.insert(pair?.0.slice(PREFIX_LENGTH..));
        }
        self.has_more = self.known.len() >= KNOWN_MAX;
        Ok(())
    }

    pub(crate) fn is_under_way(&self) -> bool {
        self.has_more || !self.known.is_empty()
    }

    /// Removes up to `budget` records.
    pub(crate) fn step(
        &mut self,
        state: &dyn EngineSnapshot,
        layout: Layout,
        budget: usize,
    ) -> Result<Option<WriteBatch>, EngineError> {
        if self.known.is_empty() && self.has_more {
            self.find(state, layout)?;
        }
        let (mut batch, mut left) = (WriteBatch::default(), budget);
        while left > 0
            && let Some(deleted) = self.known.first().cloned()
        {
            let keys = self.next_keys(state, layout, &deleted, left)?;
            let is_all = keys.len() < left;
            left = left.saturating_sub(keys.len() + SCAN_RECORDS);
            self.removed = keys.last().filter(|_| !is_all).cloned();
            keys.into_iter().for_each(|key| batch.delete(key));
            if is_all {
                batch.delete(layout.key(Space::Deleted as u8, &deleted));
                self.known.remove(&deleted);
            }
        }
        Ok((!batch.changes.is_empty()).then_some(batch))
    }

    /// The keys of up to `most` records of the first one that is known.
    fn next_keys(
        &self,
        state: &dyn EngineSnapshot,
        layout: Layout,
        deleted: &[u8],
        most: usize,
    ) -> Result<Vec<Bytes>, EngineError> {
        let mut keys = Vec::new();
        for space in with_records(deleted) {
            let prefix = layout.key(*space as u8, deleted);
            let from = self.removed.as_ref().map_or(&prefix, |removed| removed.max(&prefix));
            // Others that were deleted lately follow. It would take long to pass them.
            let end = after_prefix(&prefix);
            if *from >= end {
                continue;
            }
            let pairs = state.scan(Bound::Included(from), Bound::Excluded(&end));
            for pair in pairs.take(most - keys.len()) {
                keys.push(pair?.0);
            }
        }
        Ok(keys)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clocks::GroupId;
    use store::{Engine, MemEngine};

    #[test]
    fn everything_below_a_deleted_name_goes_in_steps_and_nothing_else() {
        let layout = Layout { group: GroupId(16), generation: 1 };
        let engine = MemEngine::new();
        let mut batch = WriteBatch::default();
        for database in [7_u32, 8] {
            for number in 0..25_u64 {
                let name = [&database.to_be_bytes()[..], &number.to_be_bytes()].concat();
                for space in [Space::Keys, Space::Elements, Space::Order] {
                    batch.put(layout.key(space as u8, &name), Bytes::new());
                }
            }
        }
        let seven = Bytes::copy_from_slice(&7_u32.to_be_bytes());
        batch.put(layout.key(Space::Deleted as u8, &seven), Bytes::new());
        engine.write(batch).expect("memory does not fail");
        let mut deletion = BackgroundDeletion::default();
        deletion.find(&*engine.snapshot(), layout).expect("memory does not fail");
        let mut steps = 0;
        while deletion.is_under_way() {
            let step = deletion.step(&*engine.snapshot(), layout, 10).expect("it works");
            engine.write(step.expect("it is under way")).expect("it works");
            steps += 1;
        }
        let left = engine.snapshot().scan(Bound::Unbounded, Bound::Unbounded).count();
        assert_eq!((left, steps), (75, 8), "those of the other database stay");
    }
}
