//! Numbering: each write of a transaction has a number, and a rollback notes a range of dead ones.
//!
//! Invariant: no number is given out twice. So a rollback need not find the writes that it takes
//! back, and a reader can look behind later writes.

use std::ops::Range;
use std::sync::Arc;

/// Numbers that were rolled back, in ascending ranges that do not meet.
#[derive(Clone, Default)]
pub(super) struct Dead(Option<Arc<Vec<Range<u64>>>>);

impl Dead {
    pub(super) fn range_of(&self, number: u64) -> Option<&Range<u64>> {
        let ranges = self.0.as_ref()?;
        let range = ranges.get(ranges.partition_point(|range| range.end <= number))?;
        range.contains(&number).then_some(range)
    }

    pub(super) fn contains(&self, number: u64) -> bool {
        self.range_of(number).is_some()
    }

    /// Adds a range that ends behind all others. Returns how many of its numbers were alive.
    pub(super) fn add(&mut self, mut new: Range<u64>) -> u64 {
        let (ranges, mut known) = (Arc::make_mut(self.0.get_or_insert_default()), 0);
        while let Some(last) = ranges.pop_if(|last| last.end >= new.start) {
            known += last.end - last.start;
            new.start = new.start.min(last.start);
        }
        let added = new.end - new.start - known;
        ranges.push(new);
        added
    }
}

/// The writes that a reader sees.
#[derive(Clone, Copy)]
pub(super) struct Visible<'a> {
    pub(super) below: u64,
    pub(super) dead: &'a Dead,
}

impl Visible<'_> {
    pub(super) fn contains(self, number: u64) -> bool {
        number < self.below && !self.dead.contains(number)
    }
}
