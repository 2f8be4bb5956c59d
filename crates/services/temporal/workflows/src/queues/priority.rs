//! Priority: a line has one range of places for each of Temporal's five priority keys.
//!
//! The range is in the high bits of a place. The default priority has none set, so tasks of earlier
//! feature levels keep their places.

use crate::records::RunRecord;
use std::ops::Range;

const PLACE_BITS: u32 = 61;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Priority {
    Default = 0,
    Highest = 1,
    High = 2,
    Low = 3,
    Lowest = 4,
}

impl Priority {
    /// In the order of their keys, in which workers get tasks.
    pub(crate) const ALL: [Priority; 5] =
        [Priority::Highest, Priority::High, Priority::Default, Priority::Low, Priority::Lowest];

    pub(crate) fn of_run(run: &RunRecord) -> Priority {
        let key = run.priority.as_ref().map_or(0, |priority| priority.priority_key);
        Priority::of_key(key).unwrap_or(Priority::Default)
    }

    /// `None` if the key is not set. One above 5 counts as 5.
    pub(crate) fn of_key(key: i32) -> Option<Priority> {
        let rank = usize::try_from(key).ok()?.checked_sub(1)?;
        Some(Priority::ALL.get(rank).copied().unwrap_or(Priority::Lowest))
    }

    pub(crate) fn places(self) -> Range<u64> {
        (self as u64) << PLACE_BITS..(self as u64 + 1) << PLACE_BITS
    }
}
