//! Timeline: the clock readings and sleeps of a statement, which restarts after each wait.
//!
//! Sleeps divide a run into segments. A restarted run repeats the readings of each segment and
//! skips the sleeps that are over, so it computes the same deadlines and keys. After a wait for
//! another transaction, the last segment reads the clock again, as if it had begun later.
//!
//! Invariant: a reading under a lock is not older than the wait for that lock.

use std::collections::VecDeque;

use super::{Context, Isolation};
use crate::limits::CLOCK_READINGS;
use crate::outcome::Result;
use crate::session::UNIX_EPOCH_MICROS;
use crate::step::Need;

/// What a statement uses in a microsecond, at most.
const UNITS_PER_MICRO: usize = 16;
/// A run that sleeps for each of its rows counts as a poll after so many sleeps for one row.
const SLEEPS_PER_ROW: usize = 4;

/// The host's wall clock, in microseconds since 1970-01-01 UTC.
pub type Clock = Box<dyn Fn() -> i64 + Send + Sync>;

/// Times are in microseconds since 2000-01-01 UTC.
#[derive(Default)]
pub(crate) struct Timeline {
    past: Vec<Segment>,
    /// The readings since the last sleep.
    latest: VecDeque<i64>,
    /// They are from before a wait.
    is_stale: bool,
    /// How many readings `past` has.
    past_readings: usize,
    /// The run's segment, and its next reading there.
    segment: usize,
    reading: usize,
    /// The segment in which the run has last gone on to another row after a sleep; 0 if never.
    row_segment: usize,
}

struct Segment {
    readings: VecDeque<i64>,
    /// When its sleep began.
    end: i64,
    slept_micros: u64,
}

impl Timeline {
    /// The run is undone.
    pub(crate) fn rewind(&mut self) {
        (self.segment, self.reading, self.row_segment) = (0, 0, 0);
    }

    /// A loop or a plan goes on to a row. `last` keeps the segment of its previous one.
    pub(crate) fn note_row(&mut self, last: &mut Option<usize>) {
        if last.replace(self.segment).is_some_and(|last| last < self.segment) {
            self.row_segment = self.segment;
        }
    }

    /// A run that sleeps for each row keeps its snapshot, or new rows would keep it from ending.
    fn may_poll(&self) -> bool {
        self.row_segment == 0 || self.segment >= self.row_segment + SLEEPS_PER_ROW
    }

    /// A row of a COPY is written. Later runs begin here.
    pub(crate) fn keep(&mut self) {
        let passed = self.past.drain(..self.segment);
        self.past_readings -= passed.map(|segment| segment.readings.len()).sum::<usize>();
        if self.past.is_empty() {
            self.latest.drain(..self.reading.min(self.latest.len()));
        }
        self.rewind();
    }

    fn read(&mut self, now: i64) -> i64 {
        let place = self.reading;
        self.reading += 1;
        if let Some(segment) = self.past.get(self.segment) {
            return segment.readings.get(place).copied().unwrap_or(segment.end);
        }
        if std::mem::take(&mut self.is_stale) {
            self.latest.clear();
        }
        if place == self.latest.len() && self.past_readings + place < CLOCK_READINGS {
            self.latest.push_back(now);
        }
        self.latest.get(place).copied().unwrap_or(now)
    }

    /// Later runs repeat all readings so far.
    pub(super) fn end_segment(&mut self, end: i64) {
        let readings = std::mem::take(&mut self.latest);
        self.past_readings += readings.len();
        self.past.push(Segment { readings, end, slept_micros: 0 });
    }

    /// The run skips a wait that is over.
    pub(super) fn pass_segment(&mut self) {
        if self.segment < self.past.len() {
            (self.segment, self.reading) = (self.segment + 1, 0);
        }
    }
}

impl Context {
    /// What `clock_timestamp()` returns.
    pub(crate) fn read_clock(&mut self) -> i64 {
        let now = self.host_time();
        self.statement.timeline.read(now)
    }

    pub(super) fn host_time(&self) -> i64 {
        match &self.clock {
            Some(clock) => self.now.max(clock() - UNIX_EPOCH_MICROS),
            None => self.now + i64::try_from(self.work.charged() / UNITS_PER_MICRO).unwrap_or(0),
        }
    }

    /// The running plan calls a function that may sleep.
    pub(crate) fn note_call(&mut self) {
        self.statement.timeline.note_row(&mut self.statement.run.call_segment);
    }

    pub(crate) fn sleep(&mut self, micros: u64) -> Result<()> {
        if micros == 0 {
            return Ok(());
        }
        self.claim_assumed()?;
        self.note_call();
        let (now, timeline) = (self.host_time(), &mut self.statement.timeline);
        if timeline.segment == timeline.past.len() {
            timeline.end_segment(now);
        }
        let slept = &mut timeline.past[timeline.segment].slept_micros;
        if micros <= *slept {
            timeline.pass_segment();
            return Ok(());
        }
        let micros = micros - std::mem::replace(slept, micros);
        self.statement.activity = None;
        // A plain query keeps its snapshot. A program may poll for rows or locks.
        if self.statement.waiting.runs_volatile_program && self.can_unwind() {
            self.forget_refusals();
            if self.transaction.isolation == Isolation::ReadCommitted
                && self.statement.timeline.may_poll()
            {
                self.renew_snapshot();
                self.note_wait();
            }
        }
        Err(Need::Sleep { micros }.into())
    }

    /// Another transaction has come first. The times and sequence numbers that the statement uses
    /// from here on must follow those of that transaction.
    pub(crate) fn note_wait(&mut self) {
        self.statement.timeline.is_stale = true;
        self.sequences.note_wait();
    }

    /// Whether the run has left no lock for later.
    pub(crate) fn has_all_locks(&self) -> bool {
        !self.has_assumed_rows() && !self.postpones()
    }

    /// Must follow a run that has succeeded. With newer rows, it may have needed fewer sleeps than
    /// the one before. Its last readings are then older than these rows, so it runs again.
    pub(crate) fn check_readings(&mut self) -> Result<()> {
        let timeline = &mut self.statement.timeline;
        if timeline.segment == timeline.past.len() || timeline.reading == 0 {
            return Ok(());
        }
        let unused = timeline.past.drain(timeline.segment..);
        timeline.past_readings -= unused.map(|segment| segment.readings.len()).sum::<usize>();
        timeline.latest.clear();
        Err(Need::Sleep { micros: 0 }.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readings_beyond_the_limit_are_not_repeated() {
        let mut timeline = Timeline::default();
        assert!((0..=CLOCK_READINGS).all(|_| timeline.read(1) == 1));
        timeline.rewind();
        assert!((0..CLOCK_READINGS).all(|_| timeline.read(2) == 1));
        assert_eq!(timeline.read(2), 2);
    }
}
