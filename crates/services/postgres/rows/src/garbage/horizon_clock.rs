//! Horizon Clock: the leader measures how old commits are, and gives up replaced versions after the
//! retention time.
//!
//! The state has no clock. The leader remembers which commit was the last one at regular moments.
//! Once such a moment is old enough, it proposes that commit as the new horizon. A new leader
//! begins to measure again, so versions are kept longer after a change of leader, never shorter.
//! While disk space is short, the retention time is short, too.
//!
//! The same clock tells when deletions are old enough to be set aside (`aside`).

use crate::command::Command;
use crate::commit::Timestamp;
use crate::limits::{ASIDE_DELAY, ASIDE_ROWS_MIN, HORIZON_MOVES, SHORT_RETENTION};
use bytes::Bytes;
use clocks::{LogIndex, Monotonic, Term};
use mutants::Threshold;
use std::collections::VecDeque;
use std::time::Duration;
use store::{LeaderSide, Parcel, Proposable};

/// What the machine tells after it has applied entries.
#[derive(Debug)]
pub(crate) struct Progress {
    pub(crate) clock: Timestamp,
    /// The rows that these entries have deleted, and that can be set aside.
    pub(crate) deleted_rows: usize,
}

pub(crate) struct HorizonClock {
    retention: Duration,
    clock: Timestamp,
    /// When to look at the clock again. `None` while this member does not lead.
    next: Option<Monotonic>,
    /// The last commit at past moments, the oldest first. Holds only moments with new commits.
    seen: VecDeque<(Monotonic, Timestamp)>,
    is_space_short: bool,
    /// Deletions that no proposal covers yet.
    deleted_rows: usize,
    /// When to set the deletions up to a commit aside.
    aside: Option<(Monotonic, Timestamp)>,
}

impl HorizonClock {
    pub(crate) fn new(retention: Duration) -> HorizonClock {
        let (clock, seen) = (Timestamp::default(), VecDeque::new());
        HorizonClock {
            retention,
            clock,
            next: None,
            seen,
            is_space_short: false,
            deleted_rows: 0,
            aside: None,
        }
    }

    fn retention(&self) -> Duration {
        if self.is_space_short { self.retention.min(SHORT_RETENTION) } else { self.retention }
    }

    /// Begins to wait for the deletions so far to age, if there are enough.
    fn plan_aside(&mut self, now: Monotonic) {
        if self.next.is_some()
            && self.aside.is_none()
            && self.deleted_rows >= Threshold::DeletedRunRows.of(ASIDE_ROWS_MIN)
        {
            let delay = ASIDE_DELAY.min(self.retention / HORIZON_MOVES);
            (self.aside, self.deleted_rows) = (Some((now.after(delay), self.clock)), 0);
        }
    }
}

impl LeaderSide for HorizonClock {
    fn on_lead(&mut self, _: Term, _: LogIndex, now: Monotonic) {
        self.next = Some(now);
        self.seen.clear();
    }

    fn on_deposed(&mut self) {
        (self.next, self.aside) = (None, None);
    }

    fn on_applied(&mut self, _: LogIndex, told: Option<&Parcel>, now: Monotonic) {
        if let Some(progress) = told.and_then(Parcel::open::<Progress>) {
            self.clock = progress.clock;
            self.deleted_rows = self.deleted_rows.saturating_add(progress.deleted_rows);
            self.plan_aside(now);
        }
    }

    fn on_shortage(&mut self, refuses: bool) {
        if refuses && !self.is_space_short {
            self.next = self.next.map(|_| Monotonic(0));
        }
        self.is_space_short = refuses;
    }

    fn deadline(&self) -> Option<Monotonic> {
        self.next.into_iter().chain(self.aside.map(|(due, _)| due)).min()
    }

    fn on_time(&mut self, now: Monotonic) -> Option<Bytes> {
        if let Some((_, until)) = self.aside.take_if(|(due, _)| *due <= now) {
            self.plan_aside(now);
            return Some(Command::SetAside(until).to_bytes());
        }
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

    fn progress(clock: u64, deleted_rows: usize) -> Parcel {
        Parcel::new(Progress { clock: Timestamp(clock), deleted_rows })
    }

    #[test]
    fn enough_deletions_are_set_aside_after_a_delay() {
        let mut clock = HorizonClock::new(RETENTION);
        let at = |seconds: u64| Monotonic(seconds * 1_000_000_000);
        let aside = |until| Some(Command::SetAside(Timestamp(until)).to_bytes());
        clock.on_lead(Term(1), 1, at(100));
        assert_eq!(clock.on_time(at(100)), None);
        clock.on_applied(2, Some(&progress(7, ASIDE_ROWS_MIN - 1)), at(100));
        assert_eq!(clock.deadline(), Some(at(120)));
        clock.on_applied(3, Some(&progress(8, 1)), at(101));
        clock.on_applied(4, Some(&progress(9, ASIDE_ROWS_MIN)), at(102));
        assert_eq!(clock.deadline(), Some(at(106)));
        let proposed = [105, 106, 110, 111, 119].map(|second| clock.on_time(at(second)));
        assert_eq!(proposed, [None, aside(8), None, aside(9), None]);
        clock.on_applied(5, Some(&progress(10, ASIDE_ROWS_MIN)), at(119));
        clock.on_deposed();
        assert_eq!(clock.deadline(), None);
    }

    #[test]
    fn a_commit_is_given_up_after_the_retention_time_and_only_by_the_leader() {
        let mut clock = HorizonClock::new(RETENTION);
        let at = |seconds: u64| Monotonic(seconds * 1_000_000_000);
        let retention = RETENTION.as_secs();
        let commit = |timestamp| progress(timestamp, 0);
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
        clock.on_applied(2, Some(&progress(7, 0)), at(100));
        assert_eq!(clock.on_time(at(100)), None);
        clock.on_shortage(true);
        assert!(clock.deadline() < Some(at(101)), "it need not wait for the next usual moment");
        assert_eq!(clock.on_time(at(101)), None);
        let moved = clock.on_time(at(116)).expect("fifteen seconds are enough");
        assert_eq!(Command::decode(moved), Ok(Command::MoveHorizon(Timestamp(7))));
    }
}
