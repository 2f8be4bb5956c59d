//! History Size: the bytes of all stored versions of all keys, counted beside the applier.
//!
//! Versions are stored in the order of their revisions, so a count continues where it has stopped.
//! After a compaction or a snapshot, a second count starts from the first version, and replaces the
//! old one when it has caught up.

use crate::key_layout::{Space, as_slices};
use crate::limits::{COUNTED_BYTES, COUNTED_VERSIONS};
use crate::range::Revision;
use crate::reader::Reader;
use bytes::Bytes;
use std::ops::Bound;
use store::{Layout, StateView, StoreFailure, Usage};

/// Follows the size of one keyspace.
#[derive(Default)]
pub struct HistorySize {
    count: Option<Count>,
    recount: Option<Count>,
}

struct Count {
    layout: Layout,
    /// The compaction that was complete when the count began.
    compacted: Option<Revision>,
    /// The engine key of the last version that was counted.
    last: Option<Bytes>,
    bytes: u64,
}

impl HistorySize {
    /// Counts a bounded number of further versions.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn step(&mut self, state: &StateView) -> Result<Usage, StoreFailure> {
        let (record, layout) = (Reader::record_of(state)?, state.layout());
        let compacted = record.compaction_done().then_some(record.compacted);
        let fresh = || Count { layout, compacted, last: None, bytes: 0 };
        let count = self.count.get_or_insert_with(fresh);
        self.recount.take_if(|recount| recount.layout != layout);
        if count.layout != layout || (compacted.is_some() && count.compacted != compacted) {
            self.recount.get_or_insert_with(fresh);
        }
        if let Some(mut recount) = self.recount.take() {
            match recount.advance(state)? {
                true => *count = recount,
                false => self.recount = Some(recount),
            }
        }
        let has_ended = count.layout == layout && count.advance(state)?;
        let is_exact = has_ended && compacted.is_some() && count.compacted == compacted;
        Ok(Usage { bytes: count.bytes, is_counting: !is_exact, ..Usage::default() })
    }
}

impl Count {
    /// Returns whether it has reached the newest version.
    fn advance(&mut self, state: &StateView) -> Result<bool, StoreFailure> {
        let (first, end) = self.layout.space_bounds(Space::Events as u8);
        let bounds = (self.last.clone().map_or(first, Bound::Excluded), end);
        let ((from, to), before) = (as_slices(&bounds), self.bytes);
        for (counted, pair) in state.snapshot().scan(from, to).enumerate() {
            if counted == COUNTED_VERSIONS || self.bytes - before >= COUNTED_BYTES {
                return Ok(false);
            }
            let (key, record) = pair?;
            self.bytes += record.len() as u64;
            self.last = Some(key);
        }
        Ok(true)
    }
}
