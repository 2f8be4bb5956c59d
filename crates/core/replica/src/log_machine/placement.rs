//! The log machine's part in placing groups: the leader of the consistent core chooses their voters
//! (`crate::placement`), and each group's leader gives way to the member that is to lead.

use super::LogMachine;
use crate::group_log::GroupLog;
use crate::membership_reconciler::{Successor, adopts_but_for_removed, is_active, is_caught_up};
use crate::placement::{Health, WRITERS_LEVEL, next_placement, wanted_leader};
use clocks::{GroupId, Monotonic, NodeId};
use cluster::{Command, MemberTable};

const CORE: GroupId = GroupId::CONSISTENT_CORE;
/// The feature level from which on all members know placements.
const PLACEMENT_LEVEL: u32 = 3;
/// Election timeouts after which a leadership is offered again. A group accepts no writes while the
/// other member does not answer an offer.
const OFFER_INTERVAL: u32 = 10;

impl LogMachine {
    /// Called about once a second.
    pub(super) fn place_groups(&mut self, now: Monotonic) {
        if self.feature_level >= PLACEMENT_LEVEL {
            self.note_lost_groups(now);
            self.choose_placement(now);
            self.place_own_copies(now);
            let us = self.config.node;
            self.groups.values_mut().for_each(|log| log.writers.on_time(us, log.leading(), now));
            self.give_way(now);
        }
    }

    /// Finds the groups that have had no leader for a while, since too many of their voters are
    /// gone. They adopt no change, and must not keep the others from it.
    fn note_lost_groups(&mut self, now: Monotonic) {
        let timeout = self.config.limits.placement_timeout;
        let before = std::mem::take(&mut self.reconciler.leaderless);
        let leaderless = self.groups.iter().filter(|(_, log)| log.raft.leader().is_none());
        let since = |group: &GroupId| before.get(group).copied().unwrap_or(now);
        self.reconciler.leaderless = leaderless.map(|(group, _)| (*group, since(group))).collect();
        let lost = self.reconciler.leaderless.iter();
        let lost = lost.filter(|(group, since)| **group != CORE && now.since(**since) >= timeout);
        self.reconciler.lost = lost.map(|(group, _)| *group).collect();
    }

    fn choose_placement(&mut self, now: Monotonic) {
        let leads_core = self.groups.get(&CORE).is_some_and(|core| core.leading().is_some());
        if !leads_core || self.reconciler.groups.is_empty() || !self.knows_changes() {
            return;
        }
        let core = &self.groups[&CORE].raft;
        let (peers, last) = (core.progress(), core.last_position().index);
        let limits = &self.config.limits;
        let health = |member: NodeId| {
            // A further copy would fill its disk.
            let is_short = self.shortages.contains_key(&member);
            if member == self.config.node {
                return if is_short { Health::Unclear } else { Health::Up };
            }
            // A new leader takes silent members for live ones at first.
            match peers.iter().find(|peer| peer.node == member) {
                Some(peer)
                    if is_active(peer, now, self.config.election_timeout)
                        && is_caught_up(peer, last)
                        && !is_short =>
                {
                    Health::Up
                }
                Some(peer) if is_active(peer, now, limits.placement_timeout) => Health::Unclear,
                _ => Health::Lost,
            }
        };
        // One change of a group at a time, and none of a group that could not make it.
        let is_steady = |group: GroupId| {
            let wanted = self.reconciler.table_for(group);
            self.groups.get(&group).zip(wanted).is_some_and(|(log, wanted)| {
                let Some(membership) = log.settled_membership() else { return false };
                let mut missing = wanted.voters.difference(&membership.voters);
                log.raft.leader().is_some()
                    && adopts_but_for_removed(wanted, membership)
                    // A member that was lost before it could vote will not.
                    && missing.all(|member| health(*member) == Health::Lost)
            })
        };
        let groups = &self.reconciler.groups;
        let next = self.reconciler.kinds().find_map(|(kind, table)| {
            let is_of_kind = |id| groups.get(&id).is_some_and(|group| group.kind == kind);
            next_placement(table, groups, health, |group| is_of_kind(group) && is_steady(group))
        });
        if let Some((id, placement)) = next {
            // It must not come later, when others are up. If the list is full, the next call tries.
            let deadline = now.after(limits.condition_interval);
            self.keep_leavers(id, &placement, now);
            let _ = self.write_to_core(Command::PlaceGroup { id, placement }.into(), deadline);
        }
    }

    /// Hands over the groups that another member is to lead, once that one has been able to for a
    /// while. A member that is drained, or does not serve their clients, hands them over at once.
    /// The main writer of a group has proved itself by its writes, and need not wait either.
    fn give_way(&mut self, now: Monotonic) {
        let us = self.config.node;
        let (timeout, silence_max) =
            (self.config.limits.placement_timeout, self.config.election_timeout);
        let before = std::mem::take(&mut self.reconciler.successors);
        let mut offers = Vec::new();
        for (id, log) in self.groups.iter().filter(|(_, log)| log.leading().is_some()) {
            let Some(table) = self.reconciler.leaders_of(*id) else { return };
            let ready = successors(log, now, silence_max);
            let is_urgent = table.drained.contains(&us);
            let writer = self.main_writer(log, table);
            let successor = if is_urgent {
                let wanted = self.reconciler.table_for(*id);
                let stays = |member: &&NodeId| {
                    wanted.is_some_and(|wanted| wanted.voters.contains(member))
                        && !table.drained.contains(member)
                };
                ready.iter().find(stays).copied()
            } else {
                let (groups, level) = (&self.reconciler.groups, self.feature_level);
                let wanted =
                    writer.or_else(|| wanted_leader(groups.get(id)?, groups, table, level));
                wanted.filter(|member| *member != us && ready.contains(member))
            };
            let Some(member) = successor else { continue };
            // What was planned before the member was drained does not delay that.
            let is_same =
                |planned: &&Successor| planned.member == member && planned.is_urgent == is_urgent;
            let at_first = if is_urgent || writer.is_some() { now } else { now.after(timeout) };
            let due = before.get(id).filter(is_same).map_or(at_first, |planned| planned.offer_at);
            let offer_at = if due <= now { now.after(silence_max * OFFER_INTERVAL) } else { due };
            let planned = Successor { member, is_urgent, offer_at };
            self.reconciler.successors.insert(*id, planned);
            if due <= now {
                offers.push((*id, planned));
            }
        }
        for (group, planned) in offers {
            // An error means that the group changes just now. The next look offers it again.
            if self.log(group).raft.transfer_leadership(now, planned.member).is_err() {
                let planned = Successor { offer_at: now, ..planned };
                self.reconciler.successors.insert(group, planned);
            }
        }
    }

    /// The voter that is to lead a group because its clients send most of the writes.
    fn main_writer(&self, log: &GroupLog, table: &MemberTable) -> Option<NodeId> {
        let follows = self.feature_level >= WRITERS_LEVEL && log.kind.follows_writers();
        let writer = log.writers.main_writer().filter(|_| follows)?;
        let first = self.reconciler.groups.values().find(|one| one.kind == log.kind.code())?;
        let votes = self.reconciler.table_for(log.group)?.voters.contains(&writer);
        (first.id == log.group && votes && !table.drained.contains(&writer)).then_some(writer)
    }
}

/// The other voters that could lead at once, those with the longest log first.
fn successors(log: &GroupLog, now: Monotonic, silence_max: std::time::Duration) -> Vec<NodeId> {
    let last = log.raft.last_position().index;
    let mut ready = log.raft.progress();
    ready.retain(|peer| {
        log.raft.membership().voters.contains(&peer.node)
            && is_active(peer, now, silence_max)
            && is_caught_up(peer, last)
    });
    ready.sort_by_key(|peer| std::cmp::Reverse(peer.matched));
    ready.into_iter().map(|peer| peer.node).collect()
}
