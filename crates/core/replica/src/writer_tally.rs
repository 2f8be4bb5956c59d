//! Writer Tally: finds the member whose clients send most of a group's writes.
//!
//! A write takes fewest round trips at the leader, so that member should lead. CockroachDB calls
//! this follow-the-workload. The leader counts in periods, and changes its verdict only after
//! several periods in a row agree. An idle period changes no verdict.
//!
//! Invariant: a member that was writing when it became the leader names no other member for a
//! minute, so two applications that take turns cannot move the leadership more often.

use clocks::{Monotonic, NodeId, Term};
use std::collections::BTreeMap;
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(5);
/// So many periods in a row make a verdict.
const PERIODS: u32 = 4;
/// With fewer writes, a period is idle.
const WRITES_MIN: u64 = 5;
/// The main writer sends at least so many quarters of the writes.
const QUARTERS: u64 = 3;
const TENURE_MIN: Duration = Duration::from_secs(60);

/// Belongs to one group at one member. A follower counts only its own writes.
#[derive(Default)]
pub(crate) struct WriterTally {
    /// The writes of the current period, by the member that has sent them.
    writes: BTreeMap<NodeId, u64>,
    period_ends: Monotonic,
    /// Whether this member has written in the last period.
    was_writing: bool,
    /// `None` at a follower.
    tenure: Option<Tenure>,
}

/// What the leader of one term has found.
struct Tenure {
    term: Term,
    /// Before this, no other member becomes the main writer.
    stays_until: Monotonic,
    /// The main writer of the last periods if they had one, and how many in a row agree on that.
    streak: (Option<NodeId>, u32),
    main_writer: Option<NodeId>,
}

impl WriterTally {
    pub(crate) fn count(&mut self, member: NodeId, writes: usize) {
        *self.writes.entry(member).or_default() += writes as u64;
    }

    /// `None` if the writes come from several members, or there were too few so far.
    pub(crate) fn main_writer(&self) -> Option<NodeId> {
        self.tenure.as_ref()?.main_writer
    }

    /// Call it about once a second. `leading` is the term in which `us` leads.
    pub(crate) fn on_time(&mut self, us: NodeId, leading: Option<Term>, now: Monotonic) {
        if leading != self.tenure.as_ref().map(|tenure| tenure.term) {
            let stays_until = if self.was_writing { now.after(TENURE_MIN) } else { now };
            self.tenure = leading.map(|term| Tenure {
                term,
                stays_until,
                streak: (None, 0),
                main_writer: None,
            });
            self.writes.clear();
            self.period_ends = now.after(PERIOD);
        }
        if now >= self.period_ends {
            let writes = std::mem::take(&mut self.writes);
            self.period_ends = now.after(PERIOD);
            self.was_writing = writes.get(&us).is_some_and(|own| *own >= WRITES_MIN);
            self.tenure.iter_mut().for_each(|tenure| tenure.judge(&writes, us, now));
        }
    }
}

impl Tenure {
    fn judge(&mut self, writes: &BTreeMap<NodeId, u64>, us: NodeId, now: Monotonic) {
        let all: u64 = writes.values().sum();
        if all < WRITES_MIN {
            self.streak = (None, 0);
            return;
        }
        let main = writes.iter().find(|(_, own)| 4 * **own >= QUARTERS * all).map(|(id, _)| *id);
        let before = if self.streak.0 == main { self.streak.1 } else { 0 };
        self.streak = (main, before.saturating_add(1));
        if self.streak.1 >= PERIODS && (main == Some(us) || now >= self.stays_until) {
            self.main_writer = main;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const US: NodeId = NodeId(1);
    const OTHER: NodeId = NodeId(2);

    #[derive(Default)]
    struct Member {
        tally: WriterTally,
        leading: Option<Term>,
        now: Monotonic,
    }

    impl Member {
        /// Both members write so often in each second. Returns the main writer afterwards.
        fn run(&mut self, seconds: u32, [own, others]: [usize; 2]) -> Option<NodeId> {
            for _ in 0..seconds {
                self.tally.on_time(US, self.leading, self.now);
                self.tally.count(US, own);
                self.tally.count(OTHER, others);
                self.now = self.now.after(Duration::from_secs(1));
            }
            self.tally.main_writer()
        }
    }

    #[test]
    fn a_verdict_takes_twenty_seconds_and_outlasts_an_idle_time() {
        let mut leader = Member { leading: Some(Term(1)), ..Member::default() };
        assert_eq!(leader.run(15, [0, 1000]), None);
        assert_eq!(leader.run(60, [0, 0]), None, "a burst is not enough");
        assert_eq!(leader.run(60, [2, 5]), None, "nor is less than three quarters");
        assert_eq!(leader.run(20, [1, 3]), None);
        assert_eq!(leader.run(1, [1, 3]), Some(OTHER));
        assert_eq!(leader.run(600, [0, 0]), Some(OTHER));
        assert_eq!(leader.run(25, [3, 3]), None);
    }

    #[test]
    fn a_writer_that_becomes_the_leader_stays_for_a_minute() {
        let mut member = Member::default();
        assert_eq!(member.run(30, [5, 0]), None);
        member.leading = Some(Term(2));
        assert_eq!(member.run(25, [5, 0]), Some(US));
        assert_eq!(member.run(35, [0, 5]), Some(US));
        assert_eq!(member.run(1, [0, 5]), Some(OTHER));
        member.leading = None;
        assert_eq!(member.run(1, [0, 0]), None);
    }
}
