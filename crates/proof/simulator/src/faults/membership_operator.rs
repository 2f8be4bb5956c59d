//! The operator: adds members, promotes learners, removes members, replaces machines whose disks
//! are lost, and moves leadership, whatever else goes wrong meanwhile.
//!
//! A machine is a slot; its tenant is a member, whose id is never used again. A tenant that was
//! removed runs on until it stops by itself. Invariants: a disk is lost only if every group can do
//! without it; the operator asks for one change at a time. Not here: judging
//! (`checkers::membership`).

use crate::client::{Action, Client, Request, Response, Span};
use crate::cluster::disk::Crash;
use crate::cluster::judges::{Judges, membership_violation};
use crate::cluster::network::Slot;
use crate::cluster::process::Process;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::faults::fault_kind::FaultKind;
use crate::faults::membership_nemesis::{is_founded, placed_groups};
use crate::faults::mutant::Mutant;
use crate::faults::rolling_upgrade::LEVEL;
use crate::feature::Feature;
use crate::mark::Mark;
use clocks::{GroupId, LogIndex, NodeId};
use cluster::{Command, ListedMember, MemberTable, MembershipCommand, Outcome};
use consensus::{Entry, Membership, Payload};
use determinism::{Chance, Instant, MILLISECOND, Rng, SECOND};
use std::collections::{BTreeMap, BTreeSet};

/// Machines that have no member at first.
pub(crate) const SPARES: usize = 2;

/// Which member lives in which machine, and what the operator wants done to machines.
#[derive(Default)]
pub(crate) struct Tenants {
    /// By slot.
    pub(crate) members: Vec<Option<NodeId>>,
    /// Members that were added, or may be, and where they are to live.
    planned: BTreeMap<NodeId, Slot>,
    /// Members to start now, and their machines.
    starting: Vec<(NodeId, Slot)>,
    /// A disk that is to be lost now.
    losing: Option<Slot>,
    next_id: u64,
    /// Of each founded group: the last index that changed its members, and how many vote since.
    copies: BTreeMap<GroupId, (LogIndex, usize)>,
    /// Machines whose members changed since the core was healed.
    pub(crate) moved: BTreeSet<Slot>,
}

impl Tenants {
    /// The founders in the first machines, and spare ones.
    pub(crate) fn new(founders: usize, machines: usize) -> Tenants {
        Tenants::of(&(1..=founders as u64).map(NodeId).collect::<Vec<_>>(), machines)
    }

    /// The same for founders with these consecutive ids.
    pub(crate) fn of(founders: &[NodeId], machines: usize) -> Tenants {
        let members = (0..machines).map(|slot| founders.get(slot).copied()).collect();
        Tenants { members, next_id: founders[0].0 + machines as u64, ..Tenants::default() }
    }

    /// An id that no member has had.
    pub(crate) fn draw_id(&mut self) -> NodeId {
        self.next_id += 1;
        NodeId(self.next_id - 1)
    }

    fn slot_of(&self, id: NodeId) -> Option<Slot> {
        self.members.iter().position(|member| *member == Some(id))
    }

    fn vacancies(&self) -> Vec<Slot> {
        let is_planned = |slot: &Slot| self.planned.values().any(|planned| planned == slot);
        let vacant = |slot: &Slot| self.members[*slot].is_none() && !is_planned(slot);
        (0..self.members.len()).filter(vacant).collect()
    }
}

/// The operator's mind.
pub(crate) struct Operator {
    rng: Rng,
    /// The members, as the last answer showed them; none if that may have changed.
    list: Option<Vec<ListedMember>>,
    asking: Option<MembershipCommand>,
    /// After a member was removed, the next one is at once.
    is_removing: bool,
}

impl Operator {
    /// An operator that knows the founders only.
    pub(crate) fn new(rng: Rng) -> Operator {
        Operator { rng, list: None, asking: None, is_removing: false }
    }

    /// A change that changes nothing, and is answered with the list.
    fn look(&mut self, tenants: &Tenants) -> MembershipCommand {
        let known: Vec<NodeId> = tenants.members.iter().flatten().copied().collect();
        let id = known[self.rng.index(known.len())];
        MembershipCommand::Update { id, peer_addresses: addresses(id) }
    }

    /// The next change; `None` to move leadership.
    fn decide(&mut self, tenants: &mut Tenants) -> Option<MembershipCommand> {
        let Some(list) = self.list.clone() else { return Some(self.look(tenants)) };
        let ids = || list.iter().map(|listed| listed.member.id);
        let is_ghost =
            |id: &NodeId| tenants.slot_of(*id).is_none() && !tenants.planned.contains_key(id);
        if let Some(id) = ids().find(is_ghost) {
            return Some(MembershipCommand::Remove { id });
        }
        if std::mem::take(&mut self.is_removing) {
            return Some(MembershipCommand::Remove { id: self.any_of(&list) });
        }
        if self.rng.chance(Chance::percent(15)) {
            return None;
        }
        if let Some(learner) = list.iter().find(|listed| listed.learner) {
            let id = learner.member.id;
            return Some(match self.rng.chance(Chance::percent(90)) {
                true => MembershipCommand::Promote { id },
                false => MembershipCommand::Remove { id },
            });
        }
        let vacancies = tenants.vacancies();
        let grow = list.len() < 4 || self.rng.flip();
        if let Some(slot) = vacancies.first().filter(|_| grow) {
            let id = tenants.draw_id();
            tenants.planned.insert(id, *slot);
            let learner = self.rng.chance(Chance::percent(70));
            return Some(MembershipCommand::Add { id, peer_addresses: addresses(id), learner });
        }
        let chosen = self.any_of(&list);
        if list.len() > 3 && self.rng.flip() {
            return Some(MembershipCommand::Remove { id: chosen });
        }
        tenants.losing = tenants.slot_of(chosen).filter(|_| list.len() >= 3);
        self.list = None;
        Some(self.look(tenants))
    }

    fn any_of(&mut self, list: &[ListedMember]) -> NodeId {
        list[self.rng.index(list.len())].member.id
    }

    fn hear_list(&mut self, list: Vec<ListedMember>, judges: &mut Judges) -> Result<(), Violation> {
        let memberships = &mut judges.memberships;
        match self.asking.take() {
            Some(MembershipCommand::Add { id, .. }) => {
                judges.marks.reach(Mark::MemberAdded);
                memberships.added(id.0);
            }
            Some(MembershipCommand::Promote { id }) => {
                judges.marks.reach(Mark::LearnerPromoted);
                memberships.promoted(id.0);
            }
            Some(MembershipCommand::Remove { id }) => {
                judges.marks.reach(Mark::MemberRemoved);
                memberships.removed(id.0);
                self.is_removing = list.len() > 3 && self.rng.flip();
            }
            _ => {}
        }
        let shown = list.iter().map(|listed| (listed.member.id.0, listed.learner)).collect();
        let checked = membership_violation(memberships.shown("the list of members", &shown));
        let tenants = &mut judges.tenants;
        let listed = |id: &NodeId| list.iter().any(|listed| listed.member.id == *id);
        let planned = std::mem::take(&mut tenants.planned);
        tenants.starting.extend(planned.into_iter().filter(|(id, _)| listed(id)));
        self.list = Some(list);
        checked
    }
}

impl Client for Operator {
    fn request(&mut self, _: Instant, judges: &mut Judges) -> Request {
        let group = GroupId::CONSISTENT_CORE;
        let Some(change) = self.decide(&mut judges.tenants) else {
            self.asking = None;
            return Request { group, caller: None, action: Action::MoveLeader };
        };
        if let MembershipCommand::Remove { id } = &change {
            judges.memberships.removing(id.0);
        }
        self.asking = Some(change.clone());
        Request { group, caller: None, action: Action::Propose(Command::Membership(change).into()) }
    }

    fn on_response(
        &mut self,
        response: Response,
        _: Span,
        judges: &mut Judges,
    ) -> Result<(), Violation> {
        match response {
            Response::Answered(_, answer) => match answer.unpack() {
                Some(Outcome::Members(list)) => self.hear_list(list, judges),
                other => unreachable!("a change of members is answered with {other:?}"),
            },
            Response::LeaderMoved => {
                judges.marks.reach(Mark::LeaderMoved);
                Ok(())
            }
            _ => {
                // The change may have been made all the same: the operator asks for the list again.
                self.list = None;
                Ok(())
            }
        }
    }

    fn pause(&mut self, _: Instant) -> u64 {
        let mean = match self.list {
            _ if self.is_removing => 10 * MILLISECOND,
            None => 200 * MILLISECOND,
            Some(_) => SECOND,
        };
        self.rng.exponential(mean)
    }
}

fn addresses(id: NodeId) -> Vec<String> {
    vec![format!("n{}:2380", id.0)]
}

impl World {
    /// Does to the machines what the operator wants.
    pub(crate) fn serve_operator(&mut self) {
        for (id, slot) in std::mem::take(&mut self.judges.tenants.starting) {
            self.move_in(slot, id);
        }
        if let Some(slot) = self.judges.tenants.losing.take()
            && self.can_do_without(slot)
        {
            self.lose_disk(slot);
        }
    }

    /// A new member starts on an empty disk.
    pub(crate) fn move_in(&mut self, slot: Slot, id: NodeId) {
        let contacts = self.judges.tenants.members.iter().flatten().copied().collect();
        self.judges.tenants.members[slot] = Some(id);
        self.judges.tenants.moved.insert(slot);
        self.detail(|| format!("member {id} moves into node {slot}"));
        let member = cluster::Member {
            id,
            name: format!("n{id}"),
            peer_addresses: addresses(id),
            client_urls: vec![format!("http://n{id}:2379")],
            directory_id: u128::from(id.0),
            ..self.nodes[slot].config.member.clone()
        };
        let node = &mut self.nodes[slot];
        node.id = id;
        node.config.node = id;
        node.config.member = member;
        node.config.initial_voters.clear();
        node.config.founders.clear();
        node.config.contacts = contacts;
        node.vacant = false;
        self.restart_later(slot);
    }

    /// Whether every group keeps a quorum of tenants without this one, in every membership that a
    /// member knows.
    pub(crate) fn can_do_without(&self, slot: Slot) -> bool {
        let tenants = &self.judges.tenants;
        let stays = |id: &&NodeId| tenants.slot_of(**id).is_some_and(|other| other != slot);
        let is_quorum = |membership: &Membership| {
            [&membership.voters, &membership.outgoing].into_iter().all(|voters| {
                voters.is_empty() || voters.iter().filter(stays).count() > voters.len() / 2
            })
        };
        let processes = self.nodes.iter().filter_map(|node| node.process.as_ref());
        processes
            .flat_map(|process| process.log.status().groups)
            .all(|group| group.membership.voters.is_empty() || is_quorum(&group.membership))
    }

    pub(crate) fn lose_disk(&mut self, slot: Slot) {
        if self.nodes[slot].is_up() {
            self.crash(slot, Crash::PowerLoss);
        }
        self.marks.reach(Mark::DiskLost);
        self.detail(|| format!("node {slot} loses its disk"));
        self.nodes[slot].wipe();
        if self.mutant == Some(Mutant::EmptyDiskReturns) {
            return self.restart_later(slot);
        }
        self.vacate(slot);
    }

    /// Leaves the machine without a member, and its disk empty.
    fn vacate(&mut self, slot: Slot) {
        let node = &mut self.nodes[slot];
        node.vacant = true;
        // A start that was planned must not happen.
        node.life += 1;
        node.wipe();
        self.judges.tenants.members[slot] = None;
        self.judges.tenants.moved.insert(slot);
        self.witness.left(slot, &self.groups);
    }

    /// A member stops as removed: right if the operator asked for its removal.
    pub(crate) fn excuse_departed(&mut self, slot: Slot) -> bool {
        let id = self.nodes[slot].id;
        let has_operator = self.swarm.features.contains(&Feature::OPERATOR);
        if !has_operator || !self.judges.memberships.may_be_removed(id.0) {
            return false;
        }
        self.marks.reach(Mark::RemovedMemberStopped);
        if self.nodes[slot].is_up() {
            self.crash(slot, Crash::Kill);
        }
        self.vacate(slot);
        true
    }

    /// What the operator still has to do after the clients have ended.
    pub(crate) fn finish_operations(&mut self) {
        if self.swarm.features.contains(&Feature::OPERATOR) {
            self.switch_off_strays();
            self.remove_lost_old_builds();
        }
    }

    /// A member that lost its disk before it was upgraded keeps the feature level down.
    fn remove_lost_old_builds(&mut self) {
        let Some(table) = self.newest_table() else { return };
        let votes =
            |slot: &Slot| self.nodes[*slot].is_up() && table.voters.contains(&self.nodes[*slot].id);
        let Some(via) = (0..self.nodes.len()).find(votes) else { return };
        let members = self.process(via).core().members().expect("memory does not fail");
        let is_in_the_way = |member: &&cluster::Member| {
            (1..LEVEL).contains(&member.feature_level)
                && !table.removed.contains(&member.id)
                && self.judges.tenants.slot_of(member.id).is_none()
        };
        if let Some(lost) = members.iter().find(is_in_the_way) {
            self.insist_on_removal(via, lost.id);
        }
    }

    /// Switches off removed members that have no membership yet, and whose contacts are removed
    /// too. Such a member cannot learn of its removal.
    fn switch_off_strays(&mut self) {
        let removed = self.newest_table().unwrap_or_default().removed;
        for slot in 0..self.nodes.len() {
            let node = &self.nodes[slot];
            let has_no_membership = |process: &Process| {
                process.log.status().groups.iter().all(|group| group.membership.voters.is_empty())
            };
            if removed.contains(&node.id)
                && node.config.contacts.iter().all(|contact| removed.contains(contact))
                && node.process.as_ref().is_some_and(has_no_membership)
            {
                self.crash(slot, Crash::Kill);
                self.vacate(slot);
            }
        }
    }

    /// Whether the member is not one of those that were there when the core was healed, or does
    /// not vote: it may lack much.
    pub(crate) fn is_newcomer(&self, slot: Slot) -> bool {
        let node = &self.nodes[slot];
        let listens = |process: &Process| {
            let groups = process.log.status().groups;
            let placed = placed_groups(process);
            let mut groups = groups.iter().filter(|group| !placed.contains(&group.group));
            groups.any(|group| !group.membership.voters.contains(&node.id))
        };
        let tenants = &self.judges.tenants;
        node.vacant || tenants.moved.contains(&slot) || node.process.as_ref().is_some_and(listens)
    }

    /// A removal leaves a group on two members at least, if the cluster has them. Groups that are
    /// out of reach for long are not waited for, so only pauses may go wrong meanwhile.
    pub(crate) fn check_last_copy(&mut self, group: GroupId, entries: &[Entry]) {
        let is_short = |kind: &FaultKind| *kind == FaultKind::Pause || !kind.is_outage();
        let is_in_reach = is_founded(group) && self.swarm.faults.keys().all(is_short);
        for entry in entries.iter().filter(|_| is_in_reach) {
            let Payload::Membership(membership) = &entry.payload else { continue };
            let (index, voters) = (entry.position.index, membership.voters.len());
            let known = self.judges.tenants.copies.entry(group).or_default();
            if membership.is_joint() || index <= known.0 {
                continue;
            }
            let (_, before) = std::mem::replace(known, (index, voters));
            let members = self.newest_table().map_or(0, |table| table.voters.len());
            if voters < 2 && before >= 2 && members >= 2 {
                let detail = format!("{group} is left on {membership:?} of {members} members");
                let invariant = "a removal leaves a group two copies";
                return self.check(Err(Violation { invariant, detail }));
            }
        }
    }

    /// The member table as the member knows it that has applied most of the consistent core.
    fn newest_table(&self) -> Option<MemberTable> {
        let processes = self.nodes.iter().filter_map(|node| node.process.as_ref());
        let applied = |process: &&Process| {
            process.appliers.chain_hash(GroupId::CONSISTENT_CORE).map(|(position, _)| position)
        };
        let newest = processes.max_by_key(applied)?;
        newest.core().member_table().expect("memory does not fail")
    }

    /// What is acknowledged about the members is adopted by every group, where it is acknowledged.
    pub(crate) fn check_adopted(&mut self, slot: Slot) {
        let groups = self.process(slot).log.status().groups;
        let placed = placed_groups(self.process(slot));
        let was_large =
            self.judges.memberships.most_voters() > cluster::ReplicationFactor::Three.voters();
        for group in groups {
            let Membership { voters, learners, .. } = &group.membership;
            let voters = voters.iter().map(|id| (id.0, false));
            // An added voter is a learner at first: only promoted members must have a vote.
            let members = voters.chain(learners.iter().map(|id| (id.0, true)));
            let (by, memberships) = (format!("{}", group.group), &self.judges.memberships);
            let is_partial = placed.contains(&group.group) || was_large && is_founded(group.group);
            let checked = match is_partial {
                true => memberships.left(&by, &members.map(|(id, _)| id).collect()),
                false => memberships.shown(&by, &members.collect()),
            };
            self.check(membership_violation(checked));
        }
    }
}
