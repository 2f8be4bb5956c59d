//! The log machine's part in changes of membership.
//!
//! - The leader of the consistent core checks each requested change before it proposes it.
//! - The leader of each group changes the group's membership until it is equal to the member table.
//! - The node that received a request answers it once every group has adopted the change.
//! - A removed member notices its removal and stops.

use super::{LogMachine, seed_of};
use crate::follower_reads::{Reader, WaitingRead};
use crate::group_log::GroupLog;
use crate::hosted_groups::HostedGroup;
use crate::membership_reconciler::{
    Adopted, Adoption, HandOver, OwnRead, RemovalRead, SyncReport, WAITING_MAX, adopts, equals,
    is_active, is_caught_up, is_in_sync, possible_step, shows,
};
use crate::{ApplierEvent, LogEffect, PeerMessage, Reply, RequestError, RequestId};
use bytes::Bytes;
use clocks::{GroupId, LogIndex, Monotonic, NodeId, Term};
use cluster::{Command, GroupTable, MemberTable, MembershipCommand, MembershipRefusal, Outcome};
use consensus::{PeerProgress, ProposeError, Recovered, Role};
use mutants::{Bug, planted};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use store::{Envelope, Parcel};

const CORE: GroupId = GroupId::CONSISTENT_CORE;
const NEVER: Monotonic = Monotonic(u64::MAX);

/// The result of checking a command before it is proposed.
enum Review {
    Propose(Bytes),
    /// Propose the command later, after the change in progress.
    Later {
        sequence: u64,
    },
}

/// At the leader of the consistent core: checks of requested changes.
impl LogMachine {
    /// Proposes the commands of one member. Returns the sequence numbers of those that must wait.
    pub(super) fn propose(
        &mut self,
        group: GroupId,
        commands: Vec<Bytes>,
        now: Monotonic,
    ) -> Result<Vec<u64>, ProposeError> {
        if group != CORE {
            let log = self.log(group);
            let accepted = log.accept_undecided(&commands);
            let done = accepted.unwrap_or_else(|| log.propose(now, commands));
            return done.map(|()| Vec::new());
        }
        let before = self.reconciler.proposed;
        let (mut reviewed, mut later) = (Vec::with_capacity(commands.len()), Vec::new());
        for command in commands {
            match self.review(command, now) {
                Review::Propose(command) => reviewed.push(command),
                Review::Later { sequence } => later.push(sequence),
            }
        }
        if reviewed.is_empty() {
            return Ok(later);
        }
        let result = self.log(CORE).propose(now, reviewed);
        if self.reconciler.proposed != before {
            let raft = &self.log(CORE).raft;
            let proposed = (raft.term(), raft.last_position().index);
            self.reconciler.proposed = if result.is_ok() { Some(proposed) } else { before };
        }
        result.map(|()| later)
    }

    fn review(&mut self, bytes: Bytes, now: Monotonic) -> Review {
        let Ok(envelope) = Envelope::decode(bytes.clone()) else { return Review::Propose(bytes) };
        let (change, waits_for_groups) = match Command::decode(envelope.command.clone()) {
            Ok(Command::Membership(
                MembershipCommand::Found { .. } | MembershipCommand::Refuse { .. },
            )) => return Review::Propose(bytes),
            Ok(Command::Membership(change)) => (Some(change), true),
            Ok(Command::FoundGroup { .. }) => (None, true),
            // A group may still count a removed member, which stops at what it does not understand.
            Ok(Command::RaiseFeatureLevel { .. }) if self.reconciler.table.is_some() => {
                (None, true)
            }
            Ok(
                Command::PlaceGroup { .. }
                | Command::DrainMember { .. }
                | Command::SetReplicationFactor(_),
            ) => (None, false),
            _ => return Review::Propose(bytes),
        };
        let later = Review::Later { sequence: envelope.sequence };
        let leads = self.log(CORE).raft.role() == Role::Leader;
        let may = leads && if waits_for_groups { self.is_settled() } else { self.knows_changes() };
        let may = may && change.as_ref().is_none_or(|one| self.reconciler.allows_available(one));
        if !may {
            return later;
        }
        let term = self.log(CORE).raft.term();
        let objection = change.map_or(Some(None), |change| self.objection(&change, now));
        match objection {
            Some(Some(refusal)) => {
                // The refusal gets the request's own number. If an earlier leader has logged the
                // request, that entry counts, and the refusal is ignored as a duplicate.
                let command = Command::Membership(MembershipCommand::Refuse { refusal });
                let envelope = Envelope { command: Bytes::new(), ..envelope };
                Review::Propose(envelope.encode_around(&command))
            }
            Some(None) => {
                // The index is filled in once the command is in the log.
                self.reconciler.proposed = Some((term, LogIndex::MAX));
                Review::Propose(bytes)
            }
            None => later,
        }
    }

    /// Whether the last change of members or groups is applied here and adopted by every group that
    /// can adopt one.
    fn is_settled(&mut self) -> bool {
        if !self.knows_changes() {
            return false;
        }
        let groups = self.groups.iter().filter(|(group, _)| !self.is_lost(**group));
        let mut adopted = groups.map(|(group, log)| {
            let table = self.reconciler.table_for(*group);
            // A removed member can still be in the core for the sake of a lost group.
            let wanted = table.map(|table| self.wanted(*group, table));
            let known = log.settled_membership().zip(wanted);
            known.is_some_and(|(membership, wanted)| adopts(&wanted, membership))
        });
        let mut founded = self.reconciler.groups.keys();
        adopted.all(|adopted| adopted)
            && founded.all(|group| self.has_begun(*group) || self.is_lost(*group))
    }

    /// Whether a group has had no leader for long. Then it adopts no change.
    fn is_lost(&self, group: GroupId) -> bool {
        self.reconciler.lost.contains(&group)
    }

    /// Whether the last change of members or groups is applied here.
    pub(super) fn knows_changes(&mut self) -> bool {
        if !self.knows_table(CORE) {
            return false;
        }
        if self.reconciler.table.is_none() {
            self.found();
            return false;
        }
        let core = &self.groups[&CORE];
        match self.reconciler.proposed {
            Some((term, index)) => term != core.raft.term() || index <= core.applied,
            None => true,
        }
    }

    /// Whether a new group has committed an entry.
    fn has_begun(&self, group: GroupId) -> bool {
        self.groups.get(&group).is_some_and(|log| log.known_committed() > 0)
    }

    /// Proposes to create the member table, once for each term.
    fn found(&mut self) {
        let raft = &self.groups[&CORE].raft;
        let (term, voters) = (raft.term(), &raft.membership().voters);
        if self.reconciler.founding == Some(term) {
            return;
        }
        self.reconciler.founding = Some(term);
        let founders = self.config.founders.iter().filter(|founder| voters.contains(&founder.id));
        let command = MembershipCommand::Found { founders: founders.cloned().collect() };
        // If the waiting list is full, the next requested change tries again.
        let command = Command::Membership(command).into();
        if self.write_to_core(command, NEVER).is_err() {
            self.reconciler.founding = None;
        }
    }

    /// The leader's objection to a change, if it has one. The outer `None` means that it does not
    /// know enough yet.
    fn objection(
        &self,
        change: &MembershipCommand,
        now: Monotonic,
    ) -> Option<Option<MembershipRefusal>> {
        let table = self.reconciler.table.as_ref()?;
        match change {
            MembershipCommand::Promote { id } if table.learners.contains(id) => {
                Some((!self.is_ready(*id, now)?).then_some(MembershipRefusal::LearnerNotReady))
            }
            MembershipCommand::Remove { id } if table.voters.contains(id) => {
                let active = self.active_voters(now);
                let remaining = || table.voters.iter().filter(|voter| *voter != id);
                let is_majority = |of: &BTreeSet<NodeId>| {
                    remaining().filter(|voter| of.contains(voter)).count() > remaining().count() / 2
                };
                // Removing a member that is down does not weaken the active majority. If too few of
                // the remaining voters have ever started, the state machine refuses the change.
                let safe = !active.contains(id) || is_majority(&active);
                let objects = !safe && is_majority(&table.started)
                    || self.leaves_one_copy(*id, table)?
                    || self.leaves_no_majority(*id, &active);
                Some(objects.then_some(MembershipRefusal::Unhealthy))
            }
            // A voter votes only once it has caught up, so adding one endangers no majority.
            _ => Some(None),
        }
    }

    /// Whether a group would go on with a single voter, although the cluster has members for two.
    /// After a removal, it takes a while until another member has a copy. `None` if the membership
    /// of a group is not known.
    fn leaves_one_copy(&self, removed: NodeId, table: &MemberTable) -> Option<bool> {
        let enough = (table.voters.len() - 1).min(2);
        for (_, log) in self.groups.iter().filter(|(group, _)| !self.is_lost(**group)) {
            let voters = &log.settled_membership()?.voters;
            let stays = |voter: &&NodeId| **voter != removed && !table.removed.contains(voter);
            let is_last = voters.iter().filter(stays).count() < enough;
            if voters.contains(&removed) && is_last && !planted(Bug::LastCopyLeft) {
                return Some(true);
            }
        }
        Some(false)
    }

    /// Whether a group that is placed on some members needs the vote of this one, since another of
    /// them is down. A further member takes that one's place after a while.
    fn leaves_no_majority(&self, removed: NodeId, active: &BTreeSet<NodeId>) -> bool {
        let placed = self.reconciler.placed.keys().filter(|group| !self.is_lost(**group));
        let memberships = placed.filter_map(|group| self.groups.get(group)?.settled_membership());
        memberships.map(|membership| &membership.voters).any(|voters| {
            let (all, up) = (voters.len(), voters.intersection(active).count());
            voters.contains(&removed)
                && active.contains(&removed)
                && all > 1
                && up - 1 <= (all - 1) / 2
        })
    }

    /// The voters of the consistent core that answer this leader, and the leader itself.
    fn active_voters(&self, now: Monotonic) -> BTreeSet<NodeId> {
        let raft = &self.groups[&CORE].raft;
        let silence_max = self.config.election_timeout;
        let peers = raft.progress().into_iter();
        let active = peers.filter(|peer| is_active(peer, now, silence_max)).map(|peer| peer.node);
        active.chain([self.config.node]).filter(|node| raft.membership().is_voter(*node)).collect()
    }

    /// Whether a learner is in sync in every group. `None` if the report of some group's leader is
    /// missing or old.
    fn is_ready(&self, learner: NodeId, now: Monotonic) -> Option<bool> {
        let fresh = self.config.limits.condition_interval * 3;
        let learns = |group: &GroupId| {
            let table = self.reconciler.table_for(*group);
            table.is_none_or(|table| table.learners.contains(&learner)) && !self.is_lost(*group)
        };
        for (group, log) in self.groups.iter().filter(|(group, _)| learns(group)) {
            let ready = match self.reconciler.reports.get(group) {
                _ if log.leading().is_some() => {
                    self.learners_in_sync(*group, now).contains(&learner)
                }
                Some(report)
                    if Some(report.from) == log.raft.leader()
                        && report.term == log.raft.term()
                        && now.since(report.at) <= fresh =>
                {
                    report.learners.contains(&learner)
                }
                _ => return None,
            };
            if !ready {
                return Some(false);
            }
        }
        Some(true)
    }

    fn learners_in_sync(&self, group: GroupId, now: Monotonic) -> Vec<NodeId> {
        let raft = &self.groups[&group].raft;
        let last = raft.last_position().index;
        let silence_max = self.config.election_timeout;
        let ready =
            |peer: &PeerProgress| is_active(peer, now, silence_max) && is_in_sync(peer, last);
        let peers = raft.progress().into_iter().filter(ready).map(|peer| peer.node);
        peers.filter(|node| raft.membership().learners.contains(node)).collect()
    }

    /// Reports the learners that are in sync to the leader of the consistent core, for each group
    /// that this node leads.
    pub(super) fn tell_learners(&mut self, now: Monotonic) {
        let learns = self.reconciler.table.as_ref().is_some_and(|table| !table.learners.is_empty());
        let core_leader = self.groups.get(&CORE).and_then(|core| core.raft.leader());
        let Some(to) = core_leader.filter(|leader| learns && *leader != self.config.node) else {
            return;
        };
        for (&group, log) in self.groups.iter() {
            let Some(term) = log.leading() else { continue };
            let learners = self.learners_in_sync(group, now);
            let message = PeerMessage::LearnersInSync { group, term, learners };
            self.effects.push_back(LogEffect::Send { to, message });
        }
    }

    pub(super) fn on_learners_in_sync(
        &mut self,
        from: NodeId,
        group: GroupId,
        term: Term,
        learners: Vec<NodeId>,
        at: Monotonic,
    ) {
        if self.groups.contains_key(&group) {
            let learners = learners.into_iter().collect();
            self.reconciler.reports.insert(group, SyncReport { from, term, at, learners });
        }
    }
}

/// At the leader of each group: following the member table.
impl LogMachine {
    /// Proposes the next membership of a group that this node leads, if it differs from the table.
    pub(super) fn reconcile(&mut self, group: GroupId, now: Monotonic) {
        let Some(table) = self.reconciler.table_for(group) else { return };
        let raft = &self.groups[&group].raft;
        let steady = raft.role() == Role::Leader && raft.membership_is_committed();
        if !steady || raft.membership().is_joint() || equals(table, raft.membership()) {
            return;
        }
        // This function runs at every flush, so the copy is made only if a step may be due.
        let table = &self.wanted(group, table);
        if equals(table, raft.membership()) {
            return;
        }
        let last = raft.last_position().index;
        let silence_max = self.config.election_timeout;
        let progress = raft.progress();
        let us = self.config.node;
        let is_up = |node: NodeId| {
            let mut peers = progress.iter();
            node == us || peers.any(|peer| peer.node == node && is_active(peer, now, silence_max))
        };
        let caught_up = |node: NodeId| {
            let mut peers = progress.iter();
            let has_log =
                node == us || peers.any(|peer| peer.node == node && is_caught_up(peer, last));
            has_log && is_up(node)
        };
        let Some(change) = possible_step(table, raft.membership(), caught_up) else { return };
        if !self.knows_table(group) {
            // A node that left the consistent core can never confirm its table. But a removed
            // member stays removed, so it may hand over its groups all the same.
            if group != CORE && self.reconciler.is_removed(self.config.node) {
                self.resign(group, now);
            }
            return;
        }
        if !change.voters.contains(&self.config.node) && self.resign_first(group, now) {
            return;
        }
        // If the proposal fails, the next flush tries again.
        let _ = self.log(group).raft.propose_membership(now, change);
    }

    /// The members that a group must have now. A removed member stays in the consistent core until
    /// it has left all other groups, since it learns of its removal there. Otherwise it could
    /// continue to lead another group without knowing, or stop while a group needs its vote.
    fn wanted(&self, group: GroupId, table: &MemberTable) -> MemberTable {
        let mut wanted = table.clone();
        if group != CORE {
            return wanted;
        }
        let others = self.groups.iter().filter(|(other, _)| **other != CORE);
        let members = |log: &GroupLog| match log.settled_membership() {
            Some(membership) => membership.members(),
            None => log.raft.membership().members(),
        };
        let busy: BTreeSet<NodeId> = others.flat_map(|(_, log)| members(log)).collect();
        let core = self.groups[&CORE].raft.membership();
        // This node may no longer receive updates of groups that it has left. But it knows whether
        // it leads one.
        let leads = self.groups.iter().any(|(other, log)| *other != CORE && is_leader(log));
        // An old update of a group may lack one of its voters. A member that is down does not stay
        // for that reason, since it would only weaken the majority here.
        let has_old_update = self.unread_groups().next().is_some();
        let waits = |id: &NodeId| match *id == self.config.node {
            true => leads,
            false => busy.contains(id) || has_old_update && self.present.contains(id),
        };
        let leaving = |id: &&NodeId| wanted.removed.contains(id) && waits(id);
        let voters: Vec<NodeId> = core.voters.iter().filter(leaving).copied().collect();
        let learners: Vec<NodeId> = core.learners.iter().filter(leaving).copied().collect();
        wanted.voters.extend(voters);
        wanted.learners.extend(learners);
        wanted
    }

    /// Whether this node's member table is new enough to change `group`. A linearizable read of the
    /// consistent core in the current leadership must confirm this; the first call begins it.
    fn knows_table(&mut self, group: GroupId) -> bool {
        let Some(term) = self.groups[&group].leading() else { return false };
        let applied = self.groups[&CORE].applied;
        match self.reconciler.table_known.get(&group) {
            Some(&(known, Some(index))) if known == term => index <= applied,
            Some(&(known, None)) if known == term => false,
            _ => {
                self.reconciler.table_known.insert(group, (term, None));
                self.read_own(CORE, OwnRead::Table { group, term });
                false
            }
        }
    }

    /// As [`LogMachine::resign`], once for each term.
    fn resign_first(&mut self, group: GroupId, now: Monotonic) -> bool {
        let term = self.log(group).raft.term();
        self.reconciler.resigning.insert(group, term) != Some(term) && self.resign(group, now)
    }

    /// Begins to transfer the group to a voter that stays and is not drained.
    fn resign(&mut self, group: GroupId, now: Monotonic) -> bool {
        let table = self.reconciler.table_for(group);
        let stays = |node: NodeId| {
            table
                .is_some_and(|table| table.voters.contains(&node) && !table.drained.contains(&node))
        };
        let Some(to) = self.best_successor(group, now, stays) else { return false };
        self.log(group).raft.transfer_leadership(now, to).is_ok()
    }

    /// The eligible active voter with the longest log.
    fn best_successor(
        &self,
        group: GroupId,
        now: Monotonic,
        eligible: impl Fn(NodeId) -> bool,
    ) -> Option<NodeId> {
        let raft = &self.groups[&group].raft;
        let silence_max = self.config.election_timeout;
        let candidates = raft.progress().into_iter().filter(|peer| {
            raft.membership().voters.contains(&peer.node)
                && eligible(peer.node)
                && is_active(peer, now, silence_max)
        });
        candidates.max_by_key(|peer| peer.matched).map(|peer| peer.node)
    }

    pub(super) fn read_own(&mut self, group: GroupId, read: OwnRead) {
        let read = WaitingRead { reader: Reader::Own(read), deadline: NEVER };
        self.log(group).reads.admit_own(read);
    }

    /// A read of the core itself was confirmed: the state is current once `index` is applied.
    pub(super) fn on_own_read(&mut self, read: OwnRead, index: LogIndex) {
        match read {
            OwnRead::Table { group, term } => {
                let known = self.reconciler.table_known.get_mut(&group);
                if let Some((_, known)) = known.filter(|(known, _)| *known == term) {
                    *known = Some(index);
                }
            }
            OwnRead::Removals { group, removed } if removed == self.reconciler.removed_count() => {
                let term = self.groups[&group].raft.term();
                self.reconciler.removal_reads.insert(group, RemovalRead::Awaits { index, term });
            }
            OwnRead::Removals { .. } => {}
            OwnRead::Adoption { request, group } => {
                let mut adoptions = self.reconciler.adoptions.iter_mut();
                if let Some(adoption) = adoptions.find(|adoption| adoption.request == request) {
                    adoption.known_at.insert(group, index);
                }
            }
        }
    }
}

fn is_leader(log: &GroupLog) -> bool {
    log.raft.role() == Role::Leader
}

/// At every member: following the tables, and answering requests.
impl LogMachine {
    pub(super) fn on_member_table(&mut self, table: MemberTable) {
        if table.removed.len() != self.reconciler.removed_count() {
            self.reconciler.removal_reads.clear();
        }
        self.reconciler.table = Some(table);
        self.reconciler.place();
        // Addresses may have changed.
        self.peers_told = None;
        self.connect_peers();
    }

    /// The group table changed. Every member hosts all groups, so this node opens the new ones.
    pub(super) fn on_group_table(&mut self, table: GroupTable, durable: bool, now: Monotonic) {
        for group in table.values().filter(|_| durable) {
            if self.groups.contains_key(&group.id) {
                continue;
            }
            match self.config.founded(group) {
                Ok(hosted) => self.host(hosted, now),
                Err(sentence) => return self.fatal(sentence),
            }
        }
        self.reconciler.groups = table;
        self.reconciler.place();
        self.connect_peers();
    }

    /// Updates the memory limits of all groups after their number changed.
    pub(super) fn share_memory(&mut self) {
        let founded = self.groups.len() - self.config.groups.len();
        for log in self.groups.values_mut() {
            log.take_share(self.config.memory_share(log.group, founded));
        }
    }

    fn host(&mut self, HostedGroup { id, kind, initial }: HostedGroup, now: Monotonic) {
        let (group, membership) = (id, initial.membership.clone());
        let open = ApplierEvent::Open { group, kind: Arc::clone(&kind), membership };
        self.effects.push_back(LogEffect::Applier(open));
        let voters = &initial.membership.voters;
        // A new group has no leader, so one of its voters campaigns early. The group's id selects
        // the voter, which spreads the leaders of new groups over the members.
        let is_first =
            voters.iter().nth(id.0 as usize % voters.len().max(1)) == Some(&self.config.node);
        let (recovered, seed) = (Recovered::first_start(initial), seed_of(id, self.seed));
        let mut log =
            GroupLog::new(&self.config, (id, kind), recovered, self.incarnation, now, seed);
        if is_first {
            // The short delay lets the other members open the group too.
            log.raft.campaign_after(now, self.config.heartbeat_interval);
        }
        log.raft.set_listeners(self.peers.clone());
        self.groups.insert(id, log);
        self.share_memory();
        // The connections to the peers exist already.
        for &peer in self.peers.iter().filter(|peer| !self.absent.contains(peer)) {
            self.groups.get_mut(&id).expect("just inserted").raft.handle_peer_connected(now, peer);
        }
    }

    pub(super) fn on_membership_applied(
        &mut self,
        request: RequestId,
        sequence: u64,
        answer: Parcel,
    ) {
        // If the request is gone, its deadline has passed and it was answered.
        let Some((command, deadline)) = self.log(CORE).waiting.find(sequence) else { return };
        let change = match (command.of::<Command>(), answer.open::<Outcome>()) {
            (Some(Command::Membership(change)), _) => Adopted::Change(change.clone()),
            (_, Some(Outcome::Groups(groups))) => {
                Adopted::Groups(groups.iter().map(|group| group.id).collect())
            }
            _ => return,
        };
        if self.reconciler.adoptions.len() >= WAITING_MAX {
            return self.reply(request, Err(RequestError::TimedOut));
        }
        let (reply, known_at) = (Reply::Written(answer), BTreeMap::new());
        let adoption = Adoption { request, deadline, change, reply, known_at };
        self.reconciler.adoptions.push(adoption);
        let groups: Vec<GroupId> = self.groups.keys().copied().collect();
        for group in groups {
            self.read_own(group, OwnRead::Adoption { request, group });
        }
    }

    /// Answers the changes and transfers that are complete or past their deadline. Stops the node
    /// if it was removed from the cluster and has left every group.
    pub(super) fn check_membership(&mut self, now: Monotonic) {
        self.check_adoptions(now);
        self.check_hand_overs(now);
        if self.peers_told != Some(true) {
            self.connect_peers();
        }
        let us = self.config.node;
        let gone = self.reconciler.is_removed(us)
            && self.groups.values().all(|log| {
                let raft = &log.raft;
                raft.membership_is_committed()
                    && !raft.membership().members().contains(&us)
                    && raft.role() != Role::Leader
            });
        if gone {
            self.on_removed();
        }
    }

    fn check_adoptions(&mut self, now: Monotonic) {
        for adoption in std::mem::take(&mut self.reconciler.adoptions) {
            if self.is_adopted(&adoption) {
                self.reply(adoption.request, Ok(adoption.reply));
            } else if adoption.deadline <= now {
                self.reply(adoption.request, Err(RequestError::TimedOut));
            } else {
                self.reconciler.adoptions.push(adoption);
            }
        }
    }

    fn is_adopted(&self, adoption: &Adoption) -> bool {
        let change = match &adoption.change {
            Adopted::Groups(groups) => return groups.iter().all(|group| self.has_begun(*group)),
            Adopted::Change(change) => change,
        };
        self.groups.iter().all(|(group, log)| {
            let Some(table) = self.reconciler.table_for(*group) else { return false };
            let Some(membership) = log.settled_membership() else { return false };
            let known_at = adoption.known_at.get(group);
            known_at.is_some_and(|known_at| *known_at <= log.known_committed())
                && shows(change, table, membership)
        })
    }

    /// This member was removed. If it is still in a group, the group may not be able to let it go
    /// without its vote. The other members tell it when nobody needs it any more.
    pub(super) fn on_refused_as_removed(&mut self) {
        let mut others = self.groups.iter().filter(|(group, _)| **group != CORE);
        if !others.any(|(_, log)| log.is_member()) {
            self.on_removed();
        }
    }

    /// This member was removed, and no group needs it any more. Stops the machine.
    pub(super) fn on_removed(&mut self) {
        // The other members send this one no more updates. So a request for its own removal
        // succeeds now, and the outcome of all others is unknown.
        for adoption in std::mem::take(&mut self.reconciler.adoptions) {
            let result = match adoption.change {
                Adopted::Change(MembershipCommand::Remove { id }) if id == self.config.node => {
                    Ok(adoption.reply)
                }
                _ => Err(RequestError::TimedOut),
            };
            self.reply(adoption.request, result);
        }
        let node = self.config.node;
        self.stopped = true;
        self.effects.push_back(LogEffect::Removed(format!(
            "node {node} was removed from the cluster and stops; its data is of no more use: to \
             bring this machine back, add it as a new node and start it on an empty directory"
        )));
    }

    pub(super) fn on_transfer_leadership(
        &mut self,
        request: RequestId,
        group: GroupId,
        deadline: Monotonic,
        to: Option<NodeId>,
        now: Monotonic,
    ) {
        let us = self.config.node;
        let leads =
            |group: &GroupId| self.groups.get(group).is_some_and(|log| log.leading().is_some());
        // Without a named successor, the request is about all groups that this node leads.
        let asked =
            if to.is_some() { Some(group) } else { self.groups.keys().copied().find(leads) };
        let Some(group) = asked.filter(leads) else {
            return self.reply(request, Err(RequestError::NotLeader));
        };
        let voters = &self.groups[&group].raft.membership().voters;
        let possible = match to {
            Some(to) => voters.contains(&to),
            None => voters.iter().any(|voter| *voter != us),
        };
        if !possible {
            return self.reply(request, Err(RequestError::BadLeaderTransferee));
        }
        if to == Some(us) {
            return self.reply(request, Ok(Reply::LeadershipTransferred));
        }
        if self.reconciler.hand_overs.len() >= WAITING_MAX {
            return self.reply(request, Err(RequestError::Overloaded));
        }
        let all_led = || self.groups.keys().copied().filter(leads).collect();
        let groups = if to.is_some() { vec![group] } else { all_led() };
        self.reconciler.hand_overs.push(HandOver { request, deadline, to, groups });
        self.check_hand_overs(now);
    }

    fn check_hand_overs(&mut self, now: Monotonic) {
        for hand_over in std::mem::take(&mut self.reconciler.hand_overs) {
            if self.is_handed_over(&hand_over, now) {
                self.reply(hand_over.request, Ok(Reply::LeadershipTransferred));
            } else if hand_over.deadline <= now {
                self.reply(hand_over.request, Err(RequestError::TimedOut));
            } else {
                self.reconciler.hand_overs.push(hand_over);
            }
        }
    }

    /// Continues a transfer of leadership. Returns whether it is complete.
    fn is_handed_over(&mut self, hand_over: &HandOver, now: Monotonic) -> bool {
        let us = self.config.node;
        let mut done = true;
        for &group in &hand_over.groups {
            let leader = self.groups[&group].raft.leader();
            if leader == Some(us) {
                let to =
                    hand_over.to.or_else(|| self.best_successor(group, now, |node| node != us));
                if let Some(to) = to {
                    // An error means that the transfer is in progress or impossible now. The
                    // request waits until its deadline.
                    let _ = self.log(group).raft.transfer_leadership(now, to);
                }
                done = false;
            } else {
                done &= leader.is_some() && (hand_over.to.is_none() || leader == hand_over.to);
            }
        }
        done
    }
}
