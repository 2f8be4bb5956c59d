//! Deletions that are set aside: they leave the space that scans of the present read.
//!
//! A deleted row keeps a record until the horizon has passed it, so that old snapshots find its
//! replaced versions and commits find the conflict. A few seconds after many deletions, the leader
//! logs a timestamp (`horizon_clock`). Each member then moves the records of the deletions up to
//! that timestamp into a space of their own, in its own time. A reader at that timestamp or later
//! skips this space, since a missing record tells it the same.
//!
//! Invariant: no answer depends on the space in which a deletion lies, or on how far a member has
//! come. Not here: the engine's tombstones, which take the records' place until a merge.

use super::collection::{Change, read_changes};
use crate::commit::{Timestamp, is_table_row};
use crate::key_layout;
use crate::lock_mark::is_lock_mark;
use crate::piece::is_piece;
use crate::reader::Reader;
use crate::row_machine::RowMachine;
use crate::version::Version;
use bytes::Bytes;
use std::ops::Bound;
use store::{Batch, EngineSnapshot, Layout, StoreFailure, WriteBatch, as_slices};

/// Whether a deletion of this key can be set aside. No scan of a table meets the other keys.
pub(crate) fn can_be_aside(key: &[u8]) -> bool {
    is_table_row(key) && !is_piece(key) && !is_lock_mark(key)
}

/// How far this member has come. A restart resets it.
#[derive(Debug, Default)]
pub(crate) struct SettingAside {
    /// The deletions in all lists of changes before this one are set aside or collected.
    next_list: (Timestamp, u32),
}

impl SettingAside {
    /// A list of changes was written, perhaps of an old commit.
    pub(crate) fn on_list(&mut self, at: Timestamp, part: u32) {
        self.next_list = self.next_list.min((at, part));
    }

    pub(crate) fn has_work(&self, until: Timestamp) -> bool {
        until > Timestamp(0) && self.next_list.0 <= until
    }

    /// Moves deletions from after the horizon and up to `until`. It reads about `budget` changes.
    pub(crate) fn step(
        &mut self,
        (state, layout): (&dyn EngineSnapshot, Layout),
        (horizon, until): (Timestamp, Timestamp),
        mut budget: usize,
    ) -> Result<WriteBatch, StoreFailure> {
        let corrupt = |record| StoreFailure::CorruptState { group: layout.group, record };
        let mut moved = WriteBatch::default();
        let first = self.next_list.max((Timestamp(horizon.0 + 1), 0));
        if first.0 <= until {
            let first = Bound::Included(key_layout::changes(layout, first.0, first.1));
            let bounds = (first, key_layout::changes_at(layout, until).1);
            let (from, to) = as_slices(&bounds);
            for pair in state.scan(from, to) {
                if budget == 0 {
                    return Ok(moved);
                }
                let (key, record) = pair?;
                let list = read_changes(&key, record);
                let (at, changes) = list.map_err(|_| corrupt("a list of changes"))?;
                budget = budget.saturating_sub(changes.len().max(1));
                for Change { key, .. } in changes.iter().filter(|change| change.may_go_aside()) {
                    let now = key_layout::now(layout, key);
                    let Some(record) = state.get(&now)? else { continue };
                    let newest = Version::borrowed(key, &record).map_err(|_| corrupt("a row"))?;
                    // A deleted row may have been written again since.
                    if newest.at == at && newest.value.is_none() {
                        moved.put(key_layout::aside(layout, key), Bytes::copy_from_slice(&record));
                        moved.delete(now);
                    }
                }
                let part = key_layout::part_of_changes(&key).unwrap_or_default();
                self.next_list = (at, part.saturating_add(1));
            }
        }
        self.next_list = self.next_list.max((Timestamp(until.0 + 1), 0));
        Ok(moved)
    }
}

impl Change {
    pub(crate) fn may_go_aside(&self) -> bool {
        self.may_be_deleted && can_be_aside(&self.key)
    }
}

impl RowMachine {
    pub(crate) fn set_aside(&mut self, batch: &mut Batch, until: Timestamp) {
        self.main.aside_until = self.main.aside_until.max(until.min(self.main.clock));
        batch.hash.note("aside", &self.main.aside_until.0.to_be_bytes());
    }

    /// Whether this member may still have a deletion that it has set aside.
    pub(crate) fn has_aside(&self) -> bool {
        let until = self.main.aside_until;
        until > Timestamp(0) && !self.collection.has_passed(until)
    }

    /// The newest version of a row whose record would lie at `now`, or its deletion from aside.
    pub(crate) fn newest_version(
        &self,
        batch: &Batch,
        key: &[u8],
        now: &[u8],
    ) -> Result<Option<Version>, StoreFailure> {
        let mut record = batch.overlay.get(now)?;
        if record.is_none() && self.has_aside() && can_be_aside(key) {
            record = batch.overlay.get(&key_layout::aside(batch.layout, key))?;
        }
        let corrupt = |_| StoreFailure::CorruptState { group: batch.layout.group, record: "a row" };
        Version::found(key, record).map_err(corrupt)
    }

    /// Removes a row's newest version from aside, if it may lie there. The caller replaces it.
    pub(crate) fn clear_aside(&self, batch: &mut Batch, key: &[u8], newest: &Version) {
        if newest.value.is_none() && newest.at <= self.main.aside_until && can_be_aside(key) {
            batch.overlay.delete(key_layout::aside(batch.layout, key));
        }
    }
}

impl Reader {
    /// Whether a deletion that was set aside can matter to a reader at `at`: it is later than that
    /// timestamp, or it hides a staged write that is not folded.
    pub(crate) fn needs_aside(&self, at: Timestamp) -> bool {
        let until = self.main.aside_until;
        let hides_stage = || !self.heads().is_ok_and(|stages| stages.collectable(until) == until);
        at < until || (self.has_stages() && hides_stage())
    }

    /// A scan at `at` meets the records of all deletions after this. Rows that were deleted earlier
    /// may have been collected or set aside.
    pub(crate) fn all_deletions_since(&self, at: Timestamp) -> Timestamp {
        let until = self.main.aside_until;
        if at < until { self.horizon() } else { self.horizon().max(until) }
    }
}
