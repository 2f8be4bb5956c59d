//! Bounds the median of all voters' clocks by the readings of some of them.
//!
//! A reading is an interval, since the clock was read at some moment of a round trip (Cristian's
//! algorithm). Voters that did not answer may have any time. So a slow network or a missing member
//! widens the bounds, and never moves a clock that is right.

/// One clock, as the wall time in milliseconds at which our monotonic clock was zero.
#[derive(Clone, Copy, Debug)]
pub(super) struct Reading {
    pub(super) earliest: i64,
    pub(super) latest: i64,
}

impl Reading {
    /// The clock showed `wall_ms` between two monotonic times. All three are rounded down.
    pub(super) fn of(wall_ms: i64, sent_ms: i64, received_ms: i64) -> Reading {
        let earliest = wall_ms.saturating_sub(received_ms + 1);
        Reading { earliest, latest: wall_ms.saturating_sub(sent_ms - 1).max(earliest) }
    }
}

/// What a majority of clocks proves.
#[derive(Clone, Copy, Debug)]
pub(super) struct Majority {
    /// Of the last clock that a majority is not behind.
    lower: Reading,
    /// Of the first clock that a majority is not ahead of.
    upper: Reading,
}

impl Majority {
    /// `None` if the readings are not those of a majority.
    pub(super) fn of(readings: &[Reading], voters: usize) -> Option<Majority> {
        let majority = voters / 2 + 1;
        let spare = readings.len().checked_sub(majority)?;
        let sorted = |end: fn(&Reading) -> i64| {
            let mut ends: Vec<i64> = readings.iter().map(end).collect();
            ends.sort_unstable();
            ends
        };
        let (earliest, latest) = (sorted(|it| it.earliest), sorted(|it| it.latest));
        let at = |place: usize| Reading { earliest: earliest[place], latest: latest[place] };
        Some(Majority { lower: at(spare), upper: at(majority - 1) })
    }

    /// Moves an estimate as little as the readings demand.
    pub(super) fn nearest_to(&self, estimate: i64) -> i64 {
        estimate.max(self.lower.earliest).min(self.upper.latest)
    }

    /// A majority of clocks have come so far.
    pub(super) fn reached(&self) -> i64 {
        self.lower.earliest
    }

    /// How far apart the clocks that may be the median are at least.
    pub(super) fn disagreement_ms(&self) -> i64 {
        self.upper.earliest.saturating_sub(self.lower.latest).max(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const HOUR: i64 = 3_600_000;

    fn of(clocks: &[i64], voters: usize) -> Option<Majority> {
        let exact = |clock: &i64| Reading { earliest: *clock, latest: *clock };
        Majority::of(&Vec::from_iter(clocks.iter().map(exact)), voters)
    }

    #[test]
    fn a_wrong_clock_follows_the_others() {
        for wrong in [HOUR, -HOUR] {
            let majority = of(&[0, wrong, 0], 3).expect("all have answered");
            assert_eq!((majority.nearest_to(wrong), majority.nearest_to(0)), (0, 0));
            assert_eq!((majority.reached(), majority.disagreement_ms()), (0, 0));
        }
        assert!(of(&[HOUR], 3).is_none() && of(&[0, 0], 4).is_none() && of(&[], 0).is_none());
    }

    #[test]
    fn two_clocks_that_disagree_keep_their_estimates_and_expire_by_the_earlier_one() {
        let majority = of(&[0, HOUR], 3).expect("two of three");
        assert_eq!((majority.nearest_to(0), majority.nearest_to(HOUR)), (0, HOUR));
        assert_eq!((majority.reached(), majority.disagreement_ms()), (0, HOUR));
    }

    proptest! {
        /// The right time is 0. Each voter has a clock, two delays, and may be silent.
        #[test]
        fn a_minority_moves_no_right_estimate_and_expires_nothing_early(
            voters in prop::collection::vec((any::<i64>(), 0..900_i64, 0..900_i64, 0..4), 1..8),
        ) {
            let wrong = (voters.len() - 1) / 2;
            let heard = voters.iter().enumerate().filter(|(_, voter)| voter.3 > 0);
            let read = heard.map(|(place, &(clock, there, back, _))| {
                Reading::of(if place < wrong { clock } else { there }, 0, there + back)
            });
            if let Some(majority) = Majority::of(&Vec::from_iter(read), voters.len()) {
                prop_assert_eq!(majority.nearest_to(0), 0);
                prop_assert!(majority.reached() <= 0);
            }
        }
    }
}
