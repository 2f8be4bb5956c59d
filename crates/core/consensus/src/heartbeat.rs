//! Heartbeat: the leader shows that it is alive, and learns whether a quorum still follows it.
//!
//! Used by Raft, Chubby, ZooKeeper and Kafka. The leader sends numbered rounds to every member. A
//! round serves four purposes:
//!
//! - It restarts the followers' election timers.
//! - Its replies show the leader that it still has a quorum (check-quorum; thesis, section 6.2).
//! - Its replies renew the leader's lease.
//! - Its replies confirm reads (`read_index`).
//!
//! Rounds are sent at multiples of the interval on the node's clock. So the heartbeats of all
//! groups of a node coincide, and `heartbeat_coalescer` can merge them into one message.
//! Invariant: round numbers grow within a leadership.

use crate::config::ROUNDS_REMEMBERED;
use crate::raft::Raft;
use crate::role_state::{Follower, RoleState};
use crate::timers::Timer;
use crate::{Body, Effect};
use alloc::collections::VecDeque;
use alloc::vec::Vec;
use clocks::{LogIndex, Monotonic, NodeId};
use core::time::Duration;
use mutants::{Bug, planted};

/// The round in heartbeats to nodes that are no members.
const NO_ROUND: u64 = 0;

/// The rounds of one leadership.
#[derive(Debug, Default)]
pub(crate) struct HeartbeatRounds {
    latest: u64,
    /// Send times of the latest rounds, the oldest first.
    sent: VecDeque<Monotonic>,
}

impl HeartbeatRounds {
    /// Number of the latest round, or 0 before the first.
    pub(crate) fn latest(&self) -> u64 {
        self.latest
    }

    fn begin(&mut self, now: Monotonic) -> u64 {
        self.latest += 1;
        self.sent.push_back(now);
        if self.sent.len() > ROUNDS_REMEMBERED {
            self.sent.pop_front();
        }
        self.latest
    }

    /// When `round` was sent. `None` if it is too old to be remembered.
    fn sent_at(&self, round: u64) -> Option<Monotonic> {
        let age = usize::try_from(self.latest.checked_sub(round)?).ok()?;
        self.sent.get(self.sent.len().checked_sub(age + 1)?).copied()
    }
}

/// The first multiple of `interval` after `now`.
fn next_on_grid(now: Monotonic, interval: Duration) -> Monotonic {
    let interval = u64::try_from(interval.as_nanos()).unwrap_or(u64::MAX);
    Monotonic((now.0 / interval).saturating_add(1).saturating_mul(interval))
}

impl Raft {
    /// Sends the next round to every member.
    pub(crate) fn begin_round(&mut self, now: Monotonic) {
        let committed = self.mark.committed();
        let reads_allowed = self.has_committed_own_term();
        let RoleState::Leader(leader) = &mut self.role else { return };
        let round = leader.rounds.begin(now);
        if reads_allowed {
            leader.reads.begin_round(round, committed);
        }
        let lease = leader.lease.promise_asked();
        for (node, peer) in &leader.peers {
            let committed = committed.min(peer.matched);
            self.outbox.send(*node, Body::Heartbeat { round, committed, lease });
        }
        let us = self.config.node;
        let is_member = |node: &NodeId| *node == us || leader.peers.contains_key(node);
        for node in self.listeners.iter().filter(|node| !is_member(node)) {
            let body = Body::Heartbeat { round: NO_ROUND, committed: 0, lease: Duration::ZERO };
            self.outbox.send(*node, body);
        }
        self.timers.set(Timer::Heartbeat, next_on_grid(now, self.config.heartbeat_interval));
    }

    /// Sends the latest round again to one member that may have missed it.
    pub(crate) fn repeat_round(&mut self, to: NodeId) {
        let RoleState::Leader(leader) = &mut self.role else { return };
        let Some(peer) = leader.peers.get(&to) else { return };
        let (round, lease) = (leader.rounds.latest(), leader.lease.promise_asked());
        let committed = self.mark.committed().min(peer.matched);
        self.outbox.send(to, Body::Heartbeat { round, committed, lease });
    }

    /// Tells followers that have appends in flight what is committed, in a repeated heartbeat. They
    /// would otherwise learn it only behind those appends. It costs a message and its reply, so
    /// call it after [`Raft::flush`] only while appends are large.
    pub fn announce_commits(&mut self) {
        let RoleState::Leader(leader) = &mut self.role else { return };
        let mut behind = Vec::new();
        for (node, peer) in &mut leader.peers {
            let committed = self.mark.committed().min(peer.matched);
            if core::mem::replace(&mut peer.announced, committed) < committed && !peer.is_idle() {
                behind.push(*node);
            }
        }
        behind.into_iter().for_each(|node| self.repeat_round(node));
    }

    /// Accepts `from` as the leader of the current term. False if another member leads this term.
    pub(crate) fn hear_leader(&mut self, now: Monotonic, from: NodeId) -> bool {
        let heard = Follower { leader: Some(from), heard: Some(now), yielded: false };
        match &mut self.role {
            RoleState::Leader(_) => return false,
            RoleState::Follower(follower) => {
                if follower.leader.is_some_and(|leader| leader != from) {
                    return false;
                }
                *follower = heard;
                self.restart_election_timer(now);
            }
            RoleState::PreCandidate(_) | RoleState::Candidate(_) => {
                self.become_follower(now, heard);
            }
        }
        true
    }

    pub(crate) fn handle_heartbeat(
        &mut self,
        now: Monotonic,
        from: NodeId,
        round: u64,
        committed: LogIndex,
        lease: Duration,
    ) {
        if !self.hear_leader(now, from) || round == NO_ROUND {
            return;
        }
        // The leader's mark is at most what this member acknowledged in this term. But corruption
        // may have destroyed those entries and restored older ones that they had replaced.
        let last = self.log.last().index;
        if committed > last && !self.outbox.hard_state().damaged {
            self.forgot(last);
        }
        let damaged = self.outbox.hard_state().damaged;
        let held = if damaged { self.verified_index().min(last) } else { last };
        self.commit_as_follower(committed.min(held));
        if damaged {
            self.outbox.send(from, Body::Returned { nonce: self.nonce });
        } else if lease <= self.config.longest_lease {
            // After a restart this member keeps promises of `longest_lease` at most, so it does not
            // give longer ones.
            self.promise.give(now, self.outbox.term(), lease);
            self.outbox.send(from, Body::HeartbeatReply { round });
        }
    }

    pub(crate) fn handle_heartbeat_reply(&mut self, now: Monotonic, from: NodeId, round: u64) {
        let RoleState::Leader(leader) = &mut self.role else { return };
        let Some(peer) = leader.peers.get_mut(&from) else { return };
        if round > leader.rounds.latest() {
            return;
        }
        peer.heard = now;
        peer.answered_round = peer.answered_round.max(round);
        if let Some(sent) = leader.rounds.sent_at(round) {
            let sent = if planted(Bug::LeaseFromReply) { now } else { sent };
            leader.lease.answered(peer, round, sent);
        }
        self.unpause(now, from, round);
    }

    /// `from` answered heartbeat `round`: an append that was sent before and has no answer may be
    /// lost. Sends an empty append to find out.
    pub(crate) fn unpause(&mut self, now: Monotonic, from: NodeId, round: u64) {
        let timeout = self.config.heartbeat_interval;
        let committed = self.mark.committed();
        let RoleState::Leader(leader) = &mut self.role else { return };
        let Some(peer) = leader.peers.get_mut(&from) else { return };
        if peer.unpause(now, round, timeout)
            && let Some(previous) = self.log.position_at(peer.next - 1)
        {
            let entries = Vec::new();
            peer.told = peer.told.max(committed.min(previous.index));
            self.outbox.send(from, Body::Append { previous, entries, committed });
        }
    }

    /// Answers the reads that a quorum has confirmed and, with a lease, those in no round yet.
    pub(crate) fn answer_reads(&mut self, now: Monotonic) {
        let committed = self.mark.committed();
        let own_term = self.has_committed_own_term();
        let (node, membership) = (self.config.node, self.log.membership());
        let RoleState::Leader(leader) = &mut self.role else { return };
        if leader.reads.is_empty() {
            return;
        }
        let latest = leader.rounds.latest();
        let answered = |voter: NodeId| {
            if voter == node {
                latest
            } else {
                leader.peers.get(&voter).map_or(0, |peer| peer.answered_round)
            }
        };
        let confirmed = membership.quorum_value(answered).unwrap_or(0);
        for (token, index) in leader.reads.confirm(confirmed) {
            self.outbox.emit(Effect::ReadReady { token, index });
        }
        if own_term
            && leader.reads.has_waiting()
            && leader.lease.holds(now, node, membership, &leader.peers)
        {
            for token in leader.reads.take_waiting() {
                self.outbox.emit(Effect::ReadReady { token, index: committed });
            }
        }
    }

    /// Until when reads may see the state at the high-water mark without a question to this leader.
    /// Holds as of the last flush, before its effects are carried out.
    #[must_use]
    pub fn reads_until(&self) -> Option<Monotonic> {
        let RoleState::Leader(leader) = &self.role else { return None };
        let (node, membership) = (self.config.node, self.log.membership());
        let knows_all = self.has_committed_own_term();
        knows_all.then(|| leader.lease.end(node, membership, &leader.peers)).flatten()
    }

    /// Steps down if no quorum has answered for an election timeout. Another leader may exist then,
    /// and clients should look for it.
    pub(crate) fn check_quorum(&mut self, now: Monotonic) {
        let RoleState::Leader(leader) = &self.role else { return };
        let node = self.config.node;
        let heard = |voter: NodeId| {
            let peer = leader.peers.get(&voter);
            if voter == node { now } else { peer.map_or(Monotonic(0), |peer| peer.heard) }
        };
        let heard = self.log.membership().quorum_value(heard).unwrap_or(now);
        let deadline = heard.after(self.config.election_timeout);
        if deadline <= now {
            self.become_follower(now, Follower::default());
        } else {
            self.timers.set(Timer::CheckQuorum, deadline);
        }
    }
}
