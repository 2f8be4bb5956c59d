//! The group's date, in milliseconds since 1970. All members log the same one, and no timer fires
//! early because one clock is wrong.
//!
//! It runs with the leader's monotonic clock. It only moves ahead of that as far as the wall clocks
//! of a majority of members have come, which is how it passes the time while no one led. A new
//! leader therefore sets no deadline before it has heard them.
//!
//! It never goes back. If the clocks of a majority were ahead and have been set right, it goes
//! slower until they have caught up with it.

use clocks::Monotonic;
use mutants::{Bug, planted};
use std::collections::BTreeMap;
use std::time::Duration;

/// A date that is so far ahead of the clocks goes slower, …
const AHEAD_MS: u64 = 1000;
/// … by one part in so many.
const SLOWER_BY: u64 = 10;

#[derive(Debug, Default)]
pub(crate) struct DateKeeper {
    /// The last date, and the leader's clock then.
    known: Option<(u64, Monotonic)>,
    /// What members have said of their wall clocks, and the leader's clock then.
    walls: BTreeMap<u64, (u64, Monotonic)>,
    /// How many members vote in the group, as the last one said; 0 until then.
    voters: usize,
    is_known: bool,
}

impl DateKeeper {
    /// A leadership begins, and goes on from the date that was logged last.
    pub(crate) fn begin(&mut self, logged_ms: u64, now: Monotonic) {
        self.known.get_or_insert((logged_ms, now));
    }

    /// A member tells its wall clock, and how many members vote, if it knows them.
    pub(crate) fn hear(&mut self, member: u64, wall_ms: u64, voters: usize, now: Monotonic) {
        if voters != 0 {
            self.voters = voters;
        }
        if wall_ms != 0 {
            self.walls.insert(member, (wall_ms, now));
        }
        self.is_known |= self.voters != 0 && self.walls.len() >= self.majority();
    }

    /// Whether the date has passed the time while no one led. That stays so if more members join.
    pub(crate) fn is_known(&self) -> bool {
        self.is_known
    }

    fn majority(&self) -> usize {
        if planted(Bug::OneClockFollowed) { 1 } else { self.voters / 2 + 1 }
    }

    /// The date now.
    pub(crate) fn date_ms(&mut self, now: Monotonic) -> u64 {
        let (known_ms, then) = self.known.unwrap_or((0, now));
        let passed_ms = now.since(then).as_millis() as u64;
        let wall_ms = self.majority_ms(now).unwrap_or(known_ms + passed_ms);
        if wall_ms > known_ms + passed_ms {
            self.known = Some((wall_ms, now));
            return wall_ms;
        }
        // Whole steps, so that nothing is lost by asking often.
        let is_ahead = wall_ms + AHEAD_MS < known_ms + passed_ms;
        let step_ms = if is_ahead { SLOWER_BY } else { 1 };
        let steps = passed_ms / step_ms;
        let lost_ms = if is_ahead { steps } else { 0 };
        let until = then.after(Duration::from_millis(steps * step_ms));
        self.known = Some((known_ms + steps * step_ms - lost_ms, until));
        (known_ms + passed_ms - lost_ms).max(1)
    }

    /// How far the wall clocks of a majority have come: of the voters, and of all members that have
    /// told theirs, since it is not known who votes.
    fn majority_ms(&self, now: Monotonic) -> Option<u64> {
        let later = |(wall_ms, heard): &(u64, Monotonic)| {
            wall_ms.saturating_add(now.since(*heard).as_millis() as u64)
        };
        let mut walls: Vec<u64> = self.walls.values().map(later).collect();
        walls.sort_unstable_by(|a, b| b.cmp(a));
        let majority = if planted(Bug::OneClockFollowed) { 1 } else { walls.len() / 2 + 1 };
        walls.get(majority.max(self.majority()) - 1).copied()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_wrong_clock_moves_nothing_and_two_right_ones_do() {
        let (mut dates, start) = (DateKeeper::default(), Monotonic(7));
        dates.begin(1_000_000, start);
        dates.hear(1, 99_000_000, 3, start);
        let later = start.after(Duration::from_millis(50));
        assert_eq!((dates.is_known(), dates.date_ms(later)), (false, 1_000_050));
        dates.hear(2, 5_000_000, 3, later);
        assert_eq!((dates.is_known(), dates.date_ms(later)), (true, 5_000_000), "two have come");
        dates.hear(3, 10, 3, later);
        assert_eq!(dates.date_ms(later.after(Duration::from_millis(5))), 5_000_005);
    }
}
