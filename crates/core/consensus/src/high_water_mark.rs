//! High-Water Mark: the last entry known durable on a quorum.
//!
//! Used by Raft (commit index), Kafka and BookKeeper. Clients may see everything at or below the
//! mark, and nothing above. Invariants: the mark never regresses, and handed over <= committed <=
//! last.
//!
//! A leader commits by counting copies only for entries of its own term. A later leader may still
//! replace an older entry, even if a quorum holds it (Raft, section 5.4.2, figure 8).

use crate::raft::{Committed, Raft};
use crate::role_state::RoleState;
use clocks::{LogIndex, LogPosition, Monotonic, NodeId};
use mutants::{Bug, planted};

#[derive(Debug)]
pub(crate) struct HighWaterMark {
    committed: LogIndex,
    handed_over: LogIndex,
}

impl HighWaterMark {
    /// `applied` is the last index that was applied before the restart.
    pub(crate) fn new(applied: LogIndex) -> HighWaterMark {
        HighWaterMark { committed: applied, handed_over: applied }
    }

    pub(crate) fn committed(&self) -> LogIndex {
        self.committed
    }

    pub(crate) fn handed_over(&self) -> LogIndex {
        self.handed_over
    }

    /// A snapshot up to `index` has replaced the live state.
    pub(crate) fn installed(&mut self, index: LogIndex) {
        assert!(index > self.committed, "a snapshot is never installed over newer state");
        self.committed = index;
        self.handed_over = index;
    }

    pub(crate) fn hand_over(&mut self, index: LogIndex) {
        assert!(index <= self.committed, "only committed entries are handed over");
        assert!(index >= self.handed_over, "entries are handed over once");
        self.handed_over = index;
    }
}

impl Raft {
    /// The position of the mark.
    #[must_use]
    pub fn committed_position(&self) -> LogPosition {
        self.log.position_at(self.mark.committed).expect("the log holds the mark, or begins there")
    }

    /// Whether this leader has committed an entry of its own term. Before that, its mark may be
    /// lower than that of an earlier leader.
    #[must_use]
    pub fn has_committed_own_term(&self) -> bool {
        match &self.role {
            RoleState::Leader(_) if planted(Bug::ReadBeforeOwnTerm) => true,
            RoleState::Leader(leader) => self.mark.committed >= leader.first,
            _ => false,
        }
    }

    /// The last index that the host has taken; see [`Raft::handed_over`].
    #[must_use]
    pub fn last_handed_over(&self) -> LogIndex {
        self.mark.handed_over
    }

    /// Leader: commits nothing beyond `limit`, until the next call or the end of its leadership. It
    /// goes on appending, replicating and serving reads. Leaders of several groups that do so at
    /// the same instant give a backup a consistent cut.
    pub fn limit_commits(&mut self, limit: Option<LogIndex>) {
        if let RoleState::Leader(leader) = &mut self.role {
            leader.commit_limit = limit.unwrap_or(LogIndex::MAX);
        }
    }

    /// Leader: moves the mark to the last entry that a quorum, which may include the leader, holds
    /// durably.
    pub(crate) fn advance_mark(&mut self, now: Monotonic) {
        while self.mark.committed < self.log.last().index
            && let Some(index) = self.committable()
        {
            let of_own_term =
                self.log.position_at(index).is_some_and(|at| at.term == self.outbox.term());
            let counts = of_own_term || planted(Bug::OlderTermCounts);
            if index <= self.mark.committed || !counts {
                return;
            }
            self.mark.committed = index;
            self.follow_up_membership(now);
        }
    }

    fn committable(&self) -> Option<LogIndex> {
        let RoleState::Leader(leader) = &self.role else { return None };
        let durable = |voter: NodeId| {
            if voter == self.config.node {
                self.log.durable()
            } else {
                leader.peers.get(&voter).map_or(0, |peer| peer.vouched)
            }
        };
        let membership = self.log.membership();
        let mut index = membership.quorum_value(durable);
        if planted(Bug::CopyCountsForQuorum) {
            let of_copies = membership.learners.iter().map(|copy| durable(*copy)).max();
            index = index.max(of_copies.min(Some(self.log.durable())));
        }
        index.map(|index| index.min(leader.commit_limit))
    }

    /// Removes the proposals from the leader's budget that are committed and durable here.
    pub(crate) fn settle_proposals(&mut self) {
        let settled = self.mark.committed.min(self.log.durable());
        let RoleState::Leader(leader) = &mut self.role else { return };
        while let Some((_, bytes)) = leader.unsettled.pop_front_if(|b| b.0 <= settled) {
            leader.unsettled_bytes -= bytes;
        }
    }

    /// Whether more than half of the leader's budget is taken by entries that are committed and
    /// wait only for the leader's own disk.
    pub(crate) fn is_outpaced(&self) -> bool {
        let RoleState::Leader(leader) = &self.role else { return false };
        let committed = leader.unsettled.iter().take_while(|b| b.0 <= self.mark.committed);
        let bytes: usize = committed.map(|(_, bytes)| bytes).sum();
        bytes > self.config.max_uncommitted_bytes / 2
    }

    /// Follower: the leader has committed everything up to `index`, and this member's log is equal
    /// to the leader's up to there.
    pub(crate) fn commit_as_follower(&mut self, index: LogIndex) {
        assert!(index <= self.log.last().index, "only what the log holds is committed");
        if !self.incoming.is_installing() {
            self.mark.committed = self.mark.committed.max(index);
        }
        self.recover_standing();
    }

    pub(crate) fn committed_entries(&self, max_bytes: usize) -> Committed {
        if self.incoming.is_installing() {
            return Committed::Nothing;
        }
        self.entries(self.mark.handed_over + 1, self.mark.committed, max_bytes)
    }

    /// The first entries from `from` through `to`, up to `max_bytes`, but at least one. The log
    /// must hold them.
    #[must_use]
    pub fn entries(&self, from: LogIndex, to: LogIndex, max_bytes: usize) -> Committed {
        if from > to {
            return Committed::Nothing;
        }
        match self.log.cached(from, to, max_bytes, usize::MAX) {
            Some(entries) => Committed::Entries(entries),
            None => Committed::OnDisk { from, to: to.min(self.log.cached_from() - 1) },
        }
    }
}
