//! Time marks: how far the group had come at a wall time, for reads of the past.
//!
//! Timestamps are logical. So an entry that advances the clock leaves a mark with the time at which
//! it was proposed, and with the clock before it. Entries of the next ten milliseconds share that
//! mark. An idle group writes none, and no mark takes an entry of its own.
//!
//! ```text
//! proposed at   commit   mark                  the clock as of
//! 1,000 ms      7        1,000: before, 6      1,009 ms is 6
//! 1,004 ms      8                              1,010 ms is 8
//! 5,000 ms      9        5,000: before, 8      5,010 ms is the present one
//! ```
//!
//! Invariants: the times of marks rise, whatever the members' clocks do. The answer for a time has
//! no commit that was proposed later.

use crate::commit::Timestamp;
use crate::key_layout::TIME_MARKS;
use crate::limits::{TIME_MARK_MS, TIME_MARKS_LEVEL};
use crate::main_record::MainRecord;
use crate::reader::Reader;
use crate::row_machine::RowMachine;
use bytes::Bytes;
use std::ops::Bound;
use store::codec::get_u64;
use store::{Batch, DecodeError, EngineSnapshot, StoreFailure, as_slices};

/// How far a group has come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TimeMark {
    pub clock: Timestamp,
    /// The greatest stamp that it knows.
    pub stamp: Timestamp,
}

/// What a group knows of a wall time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Past {
    /// It has had no commit since, as far as this member has applied its log.
    Present(TimeMark),
    Earlier(TimeMark),
    /// The group had no marks yet.
    BeforeMarks,
    /// The horizon has passed it.
    Collected,
}

impl TimeMark {
    pub(crate) fn of(main: &MainRecord) -> TimeMark {
        TimeMark { clock: main.clock, stamp: main.stamps.known }
    }

    pub(crate) fn decode(mut record: Bytes) -> Result<TimeMark, DecodeError> {
        let (clock, stamp) = (Timestamp(get_u64(&mut record)?), Timestamp(get_u64(&mut record)?));
        record
            .is_empty()
            .then_some(TimeMark { clock, stamp })
            .ok_or(DecodeError("a mark is too long"))
    }

    fn encode(self) -> Bytes {
        [self.clock.0, self.stamp.0].map(u64::to_be_bytes).concat().into()
    }
}

impl RowMachine {
    /// Must follow each entry. The first mark is empty, since nothing tells when its state began.
    pub(crate) fn mark_time(&mut self, batch: &mut Batch, before: TimeMark) {
        let (now_ms, last_ms) = (batch.proposed_ms, self.main.marked_ms);
        if now_ms < last_ms.saturating_add(TIME_MARK_MS)
            || batch.feature_level < TIME_MARKS_LEVEL
            || before == TimeMark::of(&self.main)
        {
            return;
        }
        let mark = if last_ms == 0 { TimeMark::default() } else { before };
        batch.overlay.put(batch.layout.key(TIME_MARKS, &now_ms.to_be_bytes()), mark.encode());
        self.main.marked_ms = now_ms;
    }

    /// For a group whose clock goes back, so that its timestamps will name other commits.
    pub(crate) fn forget_time_marks(&mut self, batch: &mut Batch) -> Result<(), StoreFailure> {
        let bounds = batch.layout.space_bounds(TIME_MARKS);
        let (from, to) = as_slices(&bounds);
        let marks = batch.overlay.scan(from, to).collect::<Result<Vec<_>, _>>()?;
        marks.into_iter().for_each(|(key, _)| batch.overlay.delete(key));
        self.main.marked_ms = 0;
        Ok(())
    }
}

impl Reader {
    /// How far the group had come at a time, in milliseconds since 1970.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn past(&self, wall_ms: u64) -> Result<Past, StoreFailure> {
        let (layout, first_ms) = (self.view.layout(), wall_ms.saturating_sub(TIME_MARK_MS - 1));
        if self.main.marked_ms == 0 {
            return Ok(Past::BeforeMarks);
        }
        if self.main.marked_ms < first_ms {
            return Ok(Past::Present(TimeMark::of(&self.main)));
        }
        let (first, end) =
            (layout.key(TIME_MARKS, &first_ms.to_be_bytes()), layout.after(TIME_MARKS));
        let next = self.view.snapshot().scan(Bound::Included(&first), Bound::Excluded(&end)).next();
        let mark = next.transpose()?.and_then(|(_, record)| TimeMark::decode(record).ok());
        Ok(match mark.ok_or_else(|| self.corrupt("a mark of time"))? {
            mark if mark == TimeMark::default() => Past::BeforeMarks,
            mark if mark.clock < self.horizon() => Past::Collected,
            mark => Past::Earlier(mark),
        })
    }

    /// Whether this member has applied an entry that was proposed after a time.
    #[must_use]
    pub fn has_passed(&self, wall_ms: u64) -> bool {
        self.main.marked_ms > wall_ms
    }
}
