//! Which nodes the log machine talks to, and which it tells that they were removed.
//!
//! Invariant: a removed member is told to stop only by a node that has read every group since it
//! learned of the removal. Older knowledge may lack a voter that a group cannot do without.

use super::LogMachine;
use crate::group_log::GroupLog;
use crate::membership_reconciler::{OwnRead, RemovalRead};
use crate::{LogEffect, PeerMessage};
use clocks::{GroupId, Monotonic, NodeId};
use consensus::Membership;
use std::collections::BTreeSet;
use store::Shortage;

impl LogMachine {
    pub(super) fn on_connected(&mut self, peer: NodeId, now: Monotonic) {
        self.absent.remove(&peer);
        self.present.insert(peer);
        self.tell_latest_start(peer);
        for log in self.groups.values_mut() {
            log.raft.handle_peer_connected(now, peer);
            if log.raft.leader() == Some(peer) {
                // Requests that were sent over the old connection may be lost.
                log.waiting.resend_all();
                log.reads.abandon_round();
            }
        }
    }

    pub(super) fn on_disconnected(&mut self, peer: NodeId, now: Monotonic) {
        for log in self.groups.values_mut() {
            log.raft.handle_peer_disconnected(now, peer);
        }
        self.absent.insert(peer);
        self.present.remove(&peer);
        // A full disk at a member that is down must not block writes.
        self.on_condition(peer, Shortage::None);
    }

    /// Tells the host which peers to connect to: the members of every group. While a membership is
    /// not committed, the earlier peers stay, since the group may fall back to them.
    pub(super) fn connect_peers(&mut self) {
        self.read_after_removals();
        let groups = self.groups.values();
        let mut peers: BTreeSet<NodeId> =
            groups.flat_map(|log| log.raft.membership().members()).collect();
        // Without a copy, only the leader's update names them. A removed member that is no peer is
        // told to stop.
        let named = self.groups.values().filter_map(GroupLog::settled_membership);
        peers.extend(named.flat_map(Membership::members));
        let has_no_known_voters =
            |log: &GroupLog| !log.is_founded && log.raft.membership().voters.is_empty();
        if self.groups.values().any(has_no_known_voters) {
            peers.extend(&self.config.contacts);
        }
        let settled = self.knows_all_members();
        if !settled {
            peers.extend(&self.peers);
        }
        peers.remove(&self.config.node);
        if peers != self.peers || self.peers_told != Some(settled) {
            let members = peers.iter().copied().collect();
            self.effects.push_back(LogEffect::Peers { members, settled });
            let us = self.config.node;
            self.shortages.retain(|member, _| *member == us || peers.contains(member));
            self.absent.retain(|member| peers.contains(member));
            for log in self.groups.values_mut().filter(|log| log.is_founded) {
                log.raft.set_listeners(peers.clone());
            }
            self.peers = peers;
        }
        self.peers_told = Some(settled);
    }

    /// Whether the members of every group are known and committed, as of the last removal.
    fn knows_all_members(&self) -> bool {
        self.groups.values().all(shows_all_members) && self.unread_groups().next().is_none()
    }

    /// The groups of which this node may know only what held before the last removal. The
    /// consistent core is none of them, since the removal is in its log.
    pub(super) fn unread_groups(&self) -> impl Iterator<Item = GroupId> {
        let reads = &self.reconciler.removal_reads;
        self.groups.keys().copied().filter(move |group| {
            self.reconciler.removed_count() > 0
                && *group != GroupId::CONSISTENT_CORE
                && reads.get(group) != Some(&RemovalRead::Done)
        })
    }

    /// Begins or completes a linearizable read of each unread group.
    fn read_after_removals(&mut self) {
        for group in self.unread_groups().collect::<Vec<_>>() {
            let log = &self.groups[&group];
            let read = self.reconciler.removal_reads.get(&group);
            let next = read.and_then(|read| read.advanced(log.known_committed(), log.raft.term()));
            let next = next.unwrap_or_else(|| {
                let removed = self.reconciler.removed_count();
                self.read_own(group, OwnRead::Removals { group, removed });
                RemovalRead::Asked
            });
            self.reconciler.removal_reads.insert(group, next);
        }
    }

    /// Whether to ignore a message because its sender was removed and no group needs it. Tells the
    /// sender so.
    pub(super) fn turn_away(&mut self, from: NodeId) -> bool {
        let removed = self.reconciler.is_removed(from)
            && !self.peers.contains(&from)
            && self.knows_all_members();
        if removed {
            self.effects.push_back(LogEffect::Send { to: from, message: PeerMessage::Removed });
        }
        removed
    }
}

fn shows_all_members(log: &GroupLog) -> bool {
    log.settled_membership().is_some_and(|membership| !membership.voters.is_empty())
}
