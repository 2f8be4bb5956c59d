//! Horizon Clock: the leader measures how old commits are, and gives up replaced versions after the
//! retention time.
//!
//! The state has no clock. The leader remembers which commit was the last one at regular moments.
//! Once such a moment is old enough, it proposes that commit as the new horizon. A new leader
//! begins to measure again, so versions are kept longer after a change of leader, never shorter.
//! While disk space is short, the retention time is short, too.

use crate::command::Command;
use crate::commit::Timestamp;
use crate::limits::{HORIZON_MOVES, SHORT_RETENTION};
use bytes::Bytes;
use clocks::{LogIndex, Monotonic, Term};
use std::collections::VecDeque;
use std::time::Duration;
use store::{LeaderSide, Parcel, Proposable};

pub(crate) struct HorizonClock {
    retention: Duration,
    clock: Timestamp,
    /// When to look at the clock again. `None` while this member does not lead.
    next: Option<Monotonic>,
    /// The last commit at past moments, the oldest first. Holds only moments with new commits.
    seen: VecDeque<(Monotonic, Timestamp)>,
    is_space_short: bool,
}

impl HorizonClock {
    pub(crate) fn new(retention: Duration) -> HorizonClock {
        let (clock, seen) = (Timestamp::default(), VecDeque::new());
        HorizonClock { retention, clock, next: None, seen, is_space_short: false }
    }

    fn retention(&self) -> Duration {
        if self.is_space_short { self.retention.min(SHORT_RETENTION) } else { self.retention }
    }
}

impl LeaderSide for HorizonClock {
    fn on_lead(&mut self, _: Term, _: LogIndex, now: Monotonic) {
        self.next = Some(now);
        self.seen.clear();
    }

    fn on_deposed(&mut self) {
        self.next = None;
    }

    fn on_applied(&mut self, _: LogIndex, told: Option<&Parcel>, _: Monotonic) {
        if let Some(clock) = told.and_then(Parcel::open::<Timestamp>) {
            self.clock = *clock;
        }
    }

    fn on_shortage(&mut self, refuses: bool) {
        if refuses && !self.is_space_short {
            self.next = self.next.map(|_| Monotonic(0));
        }
        self.is_space_short = refuses;
    }

    fn deadline(&self) -> Option<Monotonic> {
        self.next
    }

    fn on_time(&mut self, now: Monotonic) -> Option<Bytes> {
        self.next.filter(|next| *next <= now)?;
        self.next = Some(now.after(self.retention() / HORIZON_MOVES));
        if self.seen.back().is_none_or(|(_, last)| *last < self.clock) {
            self.seen.push_back((now, self.clock));
        }
        let mut horizon = None;
        while let Some((at, clock)) = self.seen.front()
            && now.since(*at) >= self.retention()
        {
            horizon = Some(*clock);
            self.seen.pop_front();
        }
        Some(Command::MoveHorizon(horizon?).to_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::RETENTION;

    #[test]
    fn a_commit_is_given_up_after_the_retention_time_and_only_by_the_leader() {
        let mut clock = HorizonClock::new(RETENTION);
        let at = |seconds: u64| Monotonic(seconds * 1_000_000_000);
        let retention = RETENTION.as_secs();
        let commit = |timestamp| Parcel::new(Timestamp(timestamp));
        clock.on_applied(1, Some(&commit(7)), at(0));
        assert_eq!(clock.deadline(), None);

        clock.on_lead(Term(1), 1, at(100));
        assert_eq!(clock.on_time(at(100)), None);
        clock.on_applied(2, Some(&commit(9)), at(110));
        assert_eq!(clock.on_time(at(120)), None);
        assert_eq!(clock.on_time(at(99 + retention)), None);
        let moved = clock.on_time(at(119 + retention)).expect("the first moment is old enough");
        assert_eq!(Command::decode(moved), Ok(Command::MoveHorizon(Timestamp(7))));
        let moved = clock.on_time(at(300 + retention)).expect("and the second one");
        assert_eq!(Command::decode(moved), Ok(Command::MoveHorizon(Timestamp(9))));
        assert_eq!(clock.on_time(at(9000)), None, "there is nothing new to give up");
        clock.on_deposed();
        assert_eq!(clock.deadline(), None);
    }

    #[test]
    fn while_disk_space_is_short_commits_are_given_up_sooner() {
        let mut clock = HorizonClock::new(RETENTION);
        let at = |seconds: u64| Monotonic(seconds * 1_000_000_000);
        clock.on_lead(Term(1), 1, at(100));
        clock.on_applied(2, Some(&Parcel::new(Timestamp(7))), at(100));
        assert_eq!(clock.on_time(at(100)), None);
        clock.on_shortage(true);
        assert!(clock.deadline() < Some(at(101)), "it need not wait for the next usual moment");
        assert_eq!(clock.on_time(at(101)), None);
        let moved = clock.on_time(at(116)).expect("fifteen seconds are enough");
        assert_eq!(Command::decode(moved), Ok(Command::MoveHorizon(Timestamp(7))));
    }
}
