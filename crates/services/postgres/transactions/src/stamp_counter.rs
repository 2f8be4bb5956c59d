//! Stamp Counter: orders the commits and snapshots of spread databases, as the timestamp oracle of
//! Percolator does (Peng and Dabek 2010, section 2.3).
//!
//! A commit takes a stamp after its COMMIT has arrived, and gets a timestamp between that and the
//! next stamp (`sql_rows`). So a snapshot at a new stamp has every commit that was acknowledged or
//! seen, and none that is sent later.
//!
//! Each group that a snapshot reads has to log that it has reached the snapshot's timestamp. While
//! no commits are under way, snapshots therefore share the last timestamp before the next stamp.
//! A commit that is late for that timestamp is rejected, and takes another stamp.
//!
//! Invariant: a counter gives out stamps only while its block is the last one that the first group
//! has logged. Not here: the calls and read barriers (`table_tasks`).

use clocks::Monotonic;
use mutants::{Bug, planted};
use sql_rows::{Timestamp, stamp_block, stamp_step};
use std::time::Duration;

/// What some commits and snapshots ask for together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StampRequest {
    /// The answer is not below this.
    pub above: Timestamp,
    /// How long the commits may take to reach their groups. `None`: only snapshots ask.
    pub commits_within: Option<Duration>,
}

#[derive(Debug, Default)]
pub struct StampCounter {
    /// Invariant: a multiple of the step, and at least one step below `reserved`.
    last: u64,
    /// Zero until it has a block.
    reserved: u64,
    /// Until then, commits may be under way with earlier stamps.
    busy_until: Monotonic,
}

impl StampRequest {
    /// One stamp serves both requests.
    pub fn join(&mut self, other: StampRequest) {
        self.above = self.above.max(other.above);
        self.commits_within = self.commits_within.max(other.commits_within);
    }
}

impl StampCounter {
    /// `clock` and `reserved` are the first group's, after a read barrier that followed the
    /// request. `None`: the counter needs a [new block](StampCounter::on_reserved).
    pub fn take(
        &mut self,
        request: StampRequest,
        (clock, reserved): (Timestamp, Timestamp),
        now: Monotonic,
    ) -> Option<Timestamp> {
        let (step, floor) = (stamp_step(), request.above.max(clock).0);
        let is_shared = request.commits_within.is_none() && now >= self.busy_until;
        let passed = self.last.max(floor - floor % step);
        let last = if is_shared { passed } else { passed.checked_add(step)? };
        let is_valid = self.reserved == reserved.0 || planted(Bug::CounterRepeatsStamps);
        if !is_valid || last.checked_add(step)? > self.reserved {
            return None;
        }
        self.last = last;
        if let Some(time) = request.commits_within {
            self.busy_until = self.busy_until.max(now.after(time));
        }
        Some(Timestamp(if is_shared { last + step - 1 } else { last }))
    }

    /// The first group has logged a block that begins here.
    pub fn on_reserved(&mut self, start: Timestamp) {
        if !planted(Bug::CounterRepeatsStamps) {
            self.last = start.0;
        }
        self.reserved = start.0.saturating_add(stamp_block());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SNAPSHOT: StampRequest = StampRequest { above: Timestamp(0), commits_within: None };
    const COMMIT: StampRequest =
        StampRequest { commits_within: Some(Duration::from_nanos(10)), ..SNAPSHOT };

    fn take(counter: &mut StampCounter, request: StampRequest, now: u64) -> Option<u64> {
        let first = (Timestamp(0), Timestamp(stamp_block()));
        counter.take(request, first, Monotonic(now)).map(|stamp| stamp.0)
    }

    fn begun() -> StampCounter {
        let mut counter = StampCounter::default();
        assert_eq!(counter.take(SNAPSHOT, Default::default(), Monotonic(0)), None);
        counter.on_reserved(Timestamp(0));
        counter
    }

    #[test]
    fn snapshots_share_a_timestamp_only_while_no_commit_is_under_way() {
        let (mut counter, step) = (begun(), stamp_step());
        assert_eq!(take(&mut counter, COMMIT, 100), Some(step));
        assert_eq!(take(&mut counter, SNAPSHOT, 109), Some(2 * step));
        assert_eq!(take(&mut counter, SNAPSHOT, 110), Some(3 * step - 1));
        assert_eq!(take(&mut counter, SNAPSHOT, 900), Some(3 * step - 1));
        assert_eq!(take(&mut counter, COMMIT, 901), Some(3 * step));
    }

    #[test]
    fn a_stamp_passes_the_first_group_and_what_its_request_names() {
        let (mut counter, step) = (begun(), stamp_step());
        let first = (Timestamp(5 * step), Timestamp(stamp_block()));
        assert_eq!(counter.take(SNAPSHOT, first, Monotonic(0)), Some(Timestamp(6 * step - 1)));
        let request = StampRequest { above: Timestamp(9 * step), ..COMMIT };
        assert_eq!(take(&mut counter, request, 0), Some(10 * step));
    }

    #[test]
    fn a_counter_stops_at_the_end_of_its_block_and_behind_a_later_one() {
        let (mut counter, block) = (begun(), stamp_block());
        let last = StampRequest { above: Timestamp(block - 2 * stamp_step()), ..COMMIT };
        assert_eq!(take(&mut counter, last, 0), Some(block - stamp_step()));
        assert_eq!(take(&mut counter, COMMIT, 0), None);
        let later = (Timestamp(0), Timestamp(2 * block));
        assert_eq!(begun().take(SNAPSHOT, later, Monotonic(0)), None);
    }
}
