//! Pacing: bulk writes wait for a voter that falls behind the majority, unless it is far too slow.
//!
//! A voter *lags* by the age of the oldest bulk write that has ended here and that the voter has
//! not both synced and applied. Lag comes from committed log positions, so a lost message or a new
//! leader leaks nothing. Pacing makes all rates equal, so a voter's speed is judged by the time for
//! which it keeps the majority idle. As in FoundationDB's ratekeeper, one sick member must not stop
//! the others.
//!
//! Invariant: a voter is paced only after it was seen to be current. So writers never wait for one
//! that returns from a long absence, or that gets a snapshot.

use super::progress_reports::{RENEWAL_INTERVAL, ReplicaProgress};
use super::statistics::{Bottleneck, Stage};
use crate::limits::{LAG_TOLERANCE, PACED_STALL_MAX, SLOWDOWN_MAX};
use clocks::{LogIndex, Monotonic, NodeId};
use mutants::{Bug, planted};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// Pacing ends this long after the last bulk write.
const LINGER: Duration = Duration::from_secs(3);
/// A voter with more lag is still catching up, and does not begin to be paced.
const CURRENT_LAG_MAX: Duration = Duration::from_millis(500);
/// A voter that was let go stays unpaced at least this long.
const PROBATION: Duration = Duration::from_secs(5);
/// Writes that end within this time share a mark. With [`MARK_TTL`], it bounds the marks.
const MARK_INTERVAL: Duration = Duration::from_millis(2);
/// Lag is measured up to this age, and no voter with more is paced.
const MARK_TTL: Duration = Duration::from_secs(4);

/// The pacing of one node's bulk writes in one group.
pub(crate) struct Pacing {
    /// Those that have reported, this node included.
    voters: BTreeMap<NodeId, Voter>,
    marks: Marks,
    bottleneck: Option<Bottleneck>,
    /// Whether writes have been queued, with none in flight, since `updated`.
    is_stalled: bool,
    updated: Monotonic,
    last_busy: Monotonic,
    next_renewal: Monotonic,
}

#[derive(Default)]
struct Voter {
    progress: ReplicaProgress,
    /// The shortest one. Later ones include the queues that bulk writes cause.
    round_trip: Option<Duration>,
    is_paced: bool,
    /// A leaky bucket of the time for which it has kept the majority idle.
    stall: Duration,
    /// When it was let go, unless it is paced again.
    let_go: Option<Monotonic>,
}

/// When bulk writes have ended here.
struct Marks {
    /// Log positions with their times, the oldest first.
    recent: VecDeque<(LogIndex, Monotonic)>,
    /// The position before them.
    old: LogIndex,
}

impl Pacing {
    /// `applied` is the position of this node before its first bulk write.
    pub(crate) fn new(applied: LogIndex, now: Monotonic) -> Pacing {
        Pacing {
            voters: BTreeMap::new(),
            marks: Marks { recent: VecDeque::new(), old: applied },
            bottleneck: None,
            is_stalled: false,
            updated: now,
            last_busy: now,
            next_renewal: now,
        }
    }

    /// Bulk writes have ended, with entries up to `index`.
    pub(crate) fn on_written(&mut self, index: LogIndex, now: Monotonic) {
        match self.marks.recent.back_mut() {
            Some((last, at)) if now.since(*at) < MARK_INTERVAL => *last = index,
            _ => self.marks.recent.push_back((index, now)),
        }
    }

    pub(crate) fn on_report(
        &mut self,
        node: NodeId,
        progress: ReplicaProgress,
        round_trip: Option<Duration>,
    ) {
        let voter = self.voters.entry(node).or_default();
        voter.progress = progress;
        voter.round_trip = voter.round_trip.into_iter().chain(round_trip).min();
    }

    /// Finds the voter that bulk writes must wait for. Forgets the nodes that `counts` rejects.
    pub(crate) fn update(&mut self, now: Monotonic, counts: impl Fn(NodeId) -> bool) {
        self.voters.retain(|node, _| counts(*node) || planted(Bug::SickMemberPaced));
        self.marks.expire(now);
        let elapsed = now.since(std::mem::replace(&mut self.updated, now));
        let stalling = self.bottleneck.take().filter(|_| self.is_stalled).map(|last| last.member);
        let mut worst = Duration::ZERO;
        for (&member, voter) in &mut self.voters {
            if stalling == Some(member) {
                voter.stall += elapsed;
            } else if voter.is_paced {
                voter.stall = voter.stall.saturating_sub(elapsed * (SLOWDOWN_MAX - 1));
            }
            let (index, lag) = self.marks.first_after(voter.finished(), now);
            voter.judge(lag, now);
            if voter.is_paced && lag > voter.tolerance().max(worst) {
                worst = lag;
                self.bottleneck = Some(Bottleneck { member, stage: voter.stage_of(index) });
            }
        }
    }

    /// Notes what is left after all writes that had room were admitted.
    pub(crate) fn on_admitted(&mut self, queued: usize, in_flight_bytes: usize, now: Monotonic) {
        self.is_stalled = queued > 0 && in_flight_bytes == 0;
        if queued + in_flight_bytes > 0 {
            self.last_busy = now;
        }
    }

    pub(crate) fn is_over(&self, now: Monotonic) -> bool {
        now.since(self.last_busy) >= LINGER
    }

    /// Whether to subscribe to the voters' progress now.
    pub(crate) fn take_renewal(&mut self, now: Monotonic) -> bool {
        let is_due = self.next_renewal <= now;
        if is_due {
            self.next_renewal = now.after(RENEWAL_INTERVAL);
        }
        is_due
    }

    /// The time that a write spends in the network: to the leader, to a majority, and back. The
    /// leader's round trips are estimated by this node's. `None` until enough voters have answered.
    pub(crate) fn delay(&self, leader: NodeId, voters: &BTreeSet<NodeId>) -> Option<Duration> {
        let round_trip = |node: &NodeId| self.voters.get(node)?.round_trip;
        let mut all: Vec<Duration> = voters.iter().filter_map(round_trip).collect();
        all.sort_unstable();
        let (to_leader, to_majority) = (round_trip(&leader)?, *all.get(voters.len() / 2)?);
        Some(to_leader + to_majority.max(to_leader))
    }

    pub(super) fn bottleneck(&self) -> Option<Bottleneck> {
        self.bottleneck
    }

    /// The voters that were let go.
    pub(super) fn unpaced(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.voters.iter().filter(|(_, voter)| voter.let_go.is_some()).map(|(node, _)| *node)
    }
}

impl Voter {
    fn finished(&self) -> LogIndex {
        let ReplicaProgress { synced, applied, .. } = self.progress;
        if planted(Bug::PacedBySync) { synced } else { synced.min(applied) }
    }

    /// Entries and reports of a remote voter take up to a round trip longer.
    fn tolerance(&self) -> Duration {
        (self.round_trip.unwrap_or_default() + LAG_TOLERANCE).min(PACED_STALL_MAX)
    }

    /// Lets it go, or paces it again.
    fn judge(&mut self, lag: Duration, now: Monotonic) {
        let is_sick = self.stall >= PACED_STALL_MAX || lag >= MARK_TTL;
        if self.is_paced && is_sick && !planted(Bug::SickMemberPaced) {
            // If it is still sick after its probation, that shows sooner.
            (self.is_paced, self.let_go, self.stall) = (false, Some(now), PACED_STALL_MAX * 3 / 4);
        }
        if lag <= CURRENT_LAG_MAX && self.let_go.is_none_or(|at| now.since(at) >= PROBATION) {
            (self.is_paced, self.let_go) = (true, None);
        }
    }

    /// The stage that an entry has not passed.
    fn stage_of(&self, index: LogIndex) -> Stage {
        if self.progress.received < index {
            Stage::Link
        } else if self.progress.synced < index {
            Stage::Disk
        } else {
            Stage::Apply
        }
    }
}

impl Marks {
    fn expire(&mut self, now: Monotonic) {
        while let Some((index, _)) = self.recent.pop_front_if(|(_, at)| now.since(*at) > MARK_TTL) {
            self.old = index;
        }
    }

    /// The first mark after a position, and its age. Without one, the age is zero.
    fn first_after(&self, finished: LogIndex, now: Monotonic) -> (LogIndex, Duration) {
        if finished < self.old {
            return (self.old, MARK_TTL);
        }
        let first = self.recent.get(self.recent.partition_point(|(index, _)| *index <= finished));
        first.map_or((finished, Duration::ZERO), |(index, at)| (*index, now.since(*at)))
    }
}
