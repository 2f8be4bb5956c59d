//! Sequence Counter: gives the numbers of a sequence from memory, below a logged mark.
//!
//! The sequence's row holds the *mark*, as PostgreSQL's log does: a state that the sequence has not
//! passed. Any other writer of the row goes on behind the mark, and thereby voids the counter.
//!
//! Invariant: a number is given only up to a committed mark that this counter wrote. The caller
//! checks that the row still has the counter's [version](SequenceCounter::version).

use std::time::Duration;

use clocks::Monotonic;
use mutants::{Bug, Threshold, planted};
use sql_rows::Timestamp;

use crate::sequence_row::{NumberBlock, SequenceRow, SequenceState, SequenceSteps, UnusedNumbers};

/// The feature level from which sequences count in memory.
pub const COUNTERS_LEVEL: u32 = 7;

/// How far a mark lies ahead of the numbers that are wanted …
const LOOKAHEAD_MIN: usize = 32;
/// … and up to which distance that doubles …
const LOOKAHEAD_MAX: usize = 1_024;
/// … while marks follow each other sooner than this.
const MARK_LIFE: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub struct SequenceCounter {
    steps: SequenceSteps,
    /// What the sequence has reached.
    exact: SequenceRow,
    /// What the row says.
    mark: SequenceState,
    /// How many numbers lead from `exact` to `mark`.
    left: u64,
    version: Timestamp,
    /// When its last mark was committed; `None` before the first one.
    marked_at: Option<Monotonic>,
    lookahead: usize,
    /// Numbers that callers have waited for since the last mark was proposed.
    demand: u64,
}

/// A mark that is to be committed. A counter has one at a time.
#[derive(Clone, Copy, Debug)]
pub struct NextMark {
    pub row: SequenceRow,
    /// How many numbers lie between the last mark and this one.
    added: u64,
}

impl SequenceCounter {
    /// Begins at a row that was last written at `version`. It has no numbers before its first mark.
    #[must_use]
    pub fn new(steps: SequenceSteps, row: SequenceRow, version: Timestamp) -> SequenceCounter {
        SequenceCounter {
            steps,
            exact: row,
            mark: row.state,
            left: 0,
            version,
            marked_at: None,
            lookahead: LOOKAHEAD_MIN,
            demand: 0,
        }
    }

    /// When the row got its mark.
    #[must_use]
    pub fn version(&self) -> Timestamp {
        self.version
    }

    #[must_use]
    pub fn exact(&self) -> SequenceRow {
        self.exact
    }

    /// Whether the row is beyond the exact value.
    #[must_use]
    pub fn has_numbers(&self) -> bool {
        self.left > 0
    }

    /// Whether it is time for the next mark, so that no caller has to wait for it.
    #[must_use]
    pub fn is_low(&self) -> bool {
        self.left <= Threshold::SequenceLookahead.of(self.lookahead) as u64 / 2
    }

    /// So many numbers, or the last ones of the sequence. `None`: they lie beyond the mark, or the
    /// sequence has reached its limit.
    pub fn take(&mut self, wanted: u32) -> Option<NumberBlock> {
        let block = NumberBlock::after(self.exact, self.steps, wanted)?;
        let Some(left) = self.left.checked_sub(block.count.into()) else {
            self.demand = self.demand.saturating_add(wanted.into());
            return None;
        };
        self.demand = self.demand.saturating_sub(wanted.into());
        (self.exact, self.left) = (block.end(), left);
        Some(block)
    }

    /// Takes numbers back, unless greater ones were given.
    pub fn give_back(&mut self, unused: UnusedNumbers) {
        let is_run = self.steps.skip(unused.before.state, unused.count.into()) == self.exact.state;
        if self.marked_at.is_some() && unused.are_last_of(self.exact) && is_run {
            (self.exact, self.left) = (unused.before, self.left + u64::from(unused.count));
        }
    }

    /// A mark that covers so many numbers, those of other waiting callers, and some more. `None`:
    /// the mark is at the sequence's limit.
    pub fn next_mark(&mut self, wanted: u32, now: Monotonic) -> Option<NextMark> {
        self.lookahead = match self.marked_at {
            Some(marked_at) if now.since(marked_at) < MARK_LIFE => 2 * self.lookahead,
            _ => self.lookahead / 2,
        };
        self.lookahead = self.lookahead.clamp(LOOKAHEAD_MIN, LOOKAHEAD_MAX);
        let lookahead = Threshold::SequenceLookahead.of(self.lookahead);
        Threshold::SequenceLookahead.crossed_if(self.marked_at.is_some());
        let needed = self.steps.available(self.mark, u64::from(wanted).saturating_sub(self.left));
        let reached = self.steps.skip(self.mark, needed);
        let covered = std::mem::take(&mut self.demand).max(wanted.into()) + lookahead as u64;
        // A mark that cycled ahead would repeat the last numbers right after a crash.
        let ahead = covered.saturating_sub(self.left + needed).min(self.steps.room(reached));
        let row = SequenceRow { state: self.steps.skip(reached, ahead), ..self.exact };
        let added = needed + ahead;
        if planted(Bug::NumberBeforeMark) {
            (self.mark, self.left) = (row.state, self.left + added);
            return Some(NextMark { row, added: 0 });
        }
        (added > 0).then_some(NextMark { row, added })
    }

    /// The mark was committed at `version`, on the condition that the row had the version before.
    pub fn on_marked(&mut self, mark: NextMark, version: Timestamp, now: Monotonic) {
        assert!(version > self.version, "a commit has a later timestamp than what it replaces");
        (self.mark, self.left) = (mark.row.state, self.left + mark.added);
        (self.version, self.marked_at) = (version, Some(now));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEPS: SequenceSteps =
        SequenceSteps { increment: 1, least: 1, greatest: i64::MAX, cycle: false };

    /// Commits the next mark at this second, and returns its number.
    fn mark(counter: &mut SequenceCounter, wanted: u32, second: u64) -> Option<i64> {
        let now = Monotonic(second * 1_000_000_000);
        let mark = counter.next_mark(wanted, now)?;
        counter.on_marked(mark, Timestamp(counter.version().0 + 1), now);
        Some(mark.row.state.last)
    }

    fn take(counter: &mut SequenceCounter, wanted: u32) -> Vec<i64> {
        counter.take(wanted).into_iter().flat_map(NumberBlock::numbers).collect()
    }

    fn counter(steps: SequenceSteps) -> SequenceCounter {
        SequenceCounter::new(steps, SequenceRow::initial(1), Timestamp(0))
    }

    #[test]
    fn the_lookahead_doubles_to_its_limit_and_shrinks_when_marks_last() {
        let mut counter = counter(STEPS);
        let distances = [0, 0, 0, 0, 0, 0, 0, 1, 2].map(|second| {
            let distance = mark(&mut counter, 1, second).unwrap() - counter.exact.state.last;
            while counter.take(1).is_some() {}
            distance
        });
        assert_eq!(distances, [32, 65, 129, 257, 513, 1025, 1025, 513, 257]);
    }

    #[test]
    fn one_mark_covers_all_callers_that_wait() {
        let mut counter = counter(STEPS);
        (0..3).for_each(|_| assert_eq!(counter.take(1_000), None));
        assert_eq!(mark(&mut counter, 1_000, 0), Some(3_032));
    }

    #[test]
    fn a_mark_ends_at_the_limit_and_cycles_only_for_wanted_numbers() {
        let mut ending = counter(SequenceSteps { greatest: 3, ..STEPS });
        assert_eq!(mark(&mut ending, 1, 0), Some(3));
        assert_eq!((take(&mut ending, 5), mark(&mut ending, 1, 0)), (vec![1, 2, 3], None));
        let mut cycling = counter(SequenceSteps { greatest: 3, cycle: true, ..STEPS });
        assert_eq!(mark(&mut cycling, 1, 0), Some(3));
        assert_eq!((take(&mut cycling, 2), mark(&mut cycling, 0, 0)), (vec![1, 2], None));
        assert_eq!((take(&mut cycling, 5), mark(&mut cycling, 5, 0)), (vec![], Some(3)));
        assert_eq!(take(&mut cycling, 5), [3, 1, 2, 3, 1]);
    }

    #[test]
    fn only_the_last_numbers_of_the_same_epoch_are_taken_back() {
        let mut counter = counter(STEPS);
        mark(&mut counter, 1, 0);
        let unused = |after, last, epoch| UnusedNumbers {
            before: SequenceRow { state: SequenceState { last: after, called: true }, epoch },
            count: u32::try_from(last - after).unwrap(),
            last,
        };
        take(&mut counter, 8);
        counter.give_back(unused(2, 7, 0));
        counter.give_back(unused(2, 8, 9));
        assert_eq!(counter.exact().state.last, 8);
        counter.give_back(unused(5, 8, 0));
        assert_eq!(take(&mut counter, 28), Vec::from_iter(6..=33));
        assert!(!counter.has_numbers());
    }
}
