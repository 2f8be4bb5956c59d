//! Leader and Followers: one member decides the order of the log entries, and the others copy them.
//!
//! Used by Raft, ZooKeeper, Kafka and most replicated databases. Each role is a type with the
//! fields that only this role needs, so a member that leaves the role drops them all. This module
//! holds the transitions between roles; `election` decides when they happen.

use crate::heartbeat::HeartbeatRounds;
use crate::leader_lease::LeaderLease;
use crate::leadership_transfer::Transfer;
use crate::raft::Raft;
use crate::read_index::ReadQueue;
use crate::request_pipeline::Peer;
use crate::timers::Timer;
use crate::{Effect, Entry, Payload, Role};
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use clocks::{LogIndex, LogPosition, Monotonic, NodeId, Term};
use core::time::Duration;
use mutants::{Bug, planted};

#[derive(Debug)]
pub(crate) enum RoleState {
    Follower(Follower),
    PreCandidate(PreCandidate),
    Candidate(Candidate),
    Leader(Box<Leader>),
}

#[derive(Debug, Default)]
pub(crate) struct Follower {
    pub(crate) leader: Option<NodeId>,
    /// When the leader's last message arrived. `None` if the leader has probably crashed: this
    /// member then grants pre-votes.
    pub(crate) heard: Option<Monotonic>,
    /// It has already delayed its own candidacy for another member since it last heard a leader.
    pub(crate) yielded: bool,
}

#[derive(Debug, Default)]
pub(crate) struct PreCandidate {
    pub(crate) granted: BTreeSet<NodeId>,
    /// A quorum would vote for it. It starts the election when its own lease promise ends.
    pub(crate) won: bool,
}

#[derive(Debug)]
pub(crate) struct Candidate {
    /// Includes the candidate itself once its own vote is durable.
    pub(crate) granted: BTreeSet<NodeId>,
    pub(crate) answered: BTreeSet<NodeId>,
    /// The old leader requested this election (`leadership_transfer`).
    pub(crate) transfer: bool,
}

#[derive(Debug)]
pub(crate) struct Leader {
    /// Index of the first entry that this leader appended.
    pub(crate) first: LogIndex,
    /// See [`Raft::limit_commits`].
    pub(crate) commit_limit: LogIndex,
    /// Every other member.
    pub(crate) peers: BTreeMap<NodeId, Peer>,
    pub(crate) rounds: HeartbeatRounds,
    pub(crate) lease: LeaderLease,
    pub(crate) reads: ReadQueue,
    pub(crate) transfer: Option<Transfer>,
    /// Proposals that are not committed yet, or not durable on this member: the last index and the
    /// bytes of each batch.
    pub(crate) unsettled: VecDeque<(LogIndex, usize)>,
    pub(crate) unsettled_bytes: usize,
}

impl RoleState {
    pub(crate) fn role(&self) -> Role {
        match self {
            RoleState::Follower(_) => Role::Follower,
            RoleState::PreCandidate(_) => Role::PreCandidate,
            RoleState::Candidate(_) => Role::Candidate,
            RoleState::Leader(_) => Role::Leader,
        }
    }
}

impl Raft {
    /// Whether this member may become leader: it is a voter, or it was one before a membership that
    /// is not committed yet.
    ///
    /// The second case is needed because a removed voter may be the only member that holds the new
    /// membership, and then no other member can win (thesis, section 4.2.2). Its own vote does not
    /// count in that case.
    pub(crate) fn is_promotable(&self) -> bool {
        let node = self.config.node;
        let is_leaving = self.log.membership_since().index > self.mark.committed()
            && self.log.previous_membership().is_voter(node);
        (self.log.membership().is_voter(node) || is_leaving)
            && !self.outbox.hard_state().damaged
            && !self.incoming.is_installing()
    }

    pub(crate) fn is_sole_voter(&self) -> bool {
        let membership = self.log.membership();
        membership.is_quorum(|voter| voter == self.config.node)
    }

    /// Enters a later term as a follower that does not know the leader yet.
    pub(crate) fn enter_term(&mut self, now: Monotonic, term: Term) {
        let own = self.timers.get(Timer::Election);
        self.outbox.enter_term(term);
        self.become_follower(now, Follower::default());
        self.keep_election_timer(own);
    }

    /// Restores the old election timer if the bug `VoteKeepsTimer` is planted. Correctly, a vote
    /// and a new term both restart the timer.
    pub(crate) fn keep_election_timer(&mut self, own: Option<Monotonic>) {
        if let Some(own) = own.filter(|_| planted(Bug::VoteKeepsTimer)) {
            self.timers.set(Timer::Election, own);
        }
    }

    /// Leaves the current role. A leader's waiting reads are refused.
    pub(crate) fn become_follower(&mut self, now: Monotonic, follower: Follower) {
        self.leave_leadership();
        self.role = RoleState::Follower(follower);
        self.timers.clear_role();
        self.restart_election_timer(now);
    }

    fn leave_leadership(&mut self) {
        let RoleState::Leader(leader) = &mut self.role else { return };
        for token in leader.reads.take_all() {
            self.outbox.emit(Effect::ReadRefused { token });
        }
    }

    /// Campaigns after `delay` instead of an election timeout, unless a leader is elected before.
    /// For a group that never had a leader.
    pub fn campaign_after(&mut self, now: Monotonic, delay: Duration) {
        self.timers.set(Timer::Election, now.after(delay));
    }

    /// Waits one election timeout plus a random part of it.
    ///
    /// After a split vote, that part is up to a whole timeout, so that candidates do not collide
    /// again (Raft, section 5.2). Followers add up to a quarter: pre-candidates already let one of
    /// them go first, and a longer wait would leave the group without a leader for longer.
    pub(crate) fn restart_election_timer(&mut self, now: Monotonic) {
        let timeout = self.config.election_timeout;
        let spread = match &self.role {
            RoleState::Candidate(_) => timeout,
            _ => timeout / 4,
        };
        let deadline = now.after(timeout + self.jitter.below(spread));
        self.timers.set(Timer::Election, deadline);
    }

    /// A quorum voted for this member.
    pub(crate) fn become_leader(&mut self, now: Monotonic) {
        assert!(matches!(self.role, RoleState::Candidate(_)), "only a candidate wins");
        assert!(self.outbox.vote_is_durable(), "the own vote counts once it is durable");
        let first = self.log.last().index + 1;
        self.role = RoleState::Leader(Box::new(Leader {
            first,
            commit_limit: LogIndex::MAX,
            peers: BTreeMap::new(),
            rounds: HeartbeatRounds::default(),
            lease: LeaderLease::new(&self.config),
            reads: ReadQueue::default(),
            transfer: None,
            unsettled: VecDeque::new(),
            unsettled_bytes: 0,
        }));
        self.timers.clear_role();
        self.timers.set(Timer::CheckQuorum, now.after(self.config.election_timeout));
        self.adopt_peers(now);
        self.append_own(Payload::Barrier);
        self.begin_round(now);
    }

    /// Makes the leader track exactly the other members of the membership in force.
    pub(crate) fn adopt_peers(&mut self, now: Monotonic) {
        let next = self.log.last().index + 1;
        let mut members = self.log.membership().members();
        members.remove(&self.config.node);
        let RoleState::Leader(leader) = &mut self.role else { return };
        leader.peers.retain(|node, _| members.contains(node));
        for node in members {
            leader.peers.entry(node).or_insert_with(|| Peer::new(next, now));
        }
    }

    /// Appends an entry in the current term.
    pub(crate) fn append_own(&mut self, payload: Payload) -> LogPosition {
        assert!(matches!(self.role, RoleState::Leader(_)), "only a leader appends on its own");
        let position = LogPosition::new(self.outbox.term(), self.log.last().index + 1);
        self.log.append(Entry { position, payload });
        position
    }
}
