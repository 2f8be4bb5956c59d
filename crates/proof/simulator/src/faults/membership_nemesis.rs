//! Membership nemesis: members are removed for good, and others added in their place, under load
//! and while everything else goes wrong.
//!
//! One machine at a time: its member is removed, the machine emptied, and a member with a new id
//! added, as a voter or as a learner that is promoted, and started there. What happened is read off
//! the member table of some member; answers are only checked. A change whose outcome is unknown is
//! asked for again until it has happened, so that no old request can come into effect afterwards.
//! Checked here: a change that was acknowledged is in force in every group; only a removed member
//! stops; in the end the members of every group are exactly those that were decided.

use crate::cluster::disk::Crash;
use crate::cluster::network::Slot;
use crate::cluster::process::Process;
use crate::cluster::world::{Event, Phase, World};
use crate::faults::mutant::Mutant;
use crate::faults::rolling_upgrade::LEVEL;
use crate::feature::Feature;
use crate::mark::Mark;
use crate::workloads::WORKLOADS;
use clocks::{GroupId, NodeId};
use cluster::{ClusterError, Command, MemberTable, MembershipCommand, MembershipRefusal};
use consensus::{Membership, Role};
use determinism::{Instant, MILLISECOND, Rng, Seed};
use replica::{Ask, GroupStatus, LogEvent, Reply, Request, RequestError, RequestId};
use std::collections::BTreeSet;
use std::time::Duration;
use store::MemEngine;

/// Groups below are there from the beginning.
pub(crate) const FIRST_FOUNDED: GroupId = GroupId(16);

/// Nanoseconds between two looks.
const PACE: u64 = 150 * MILLISECOND;

/// How far the replacement of a member has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Idle,
    /// The member of this machine is to leave.
    Removing(Slot),
    /// The machine is empty; a new member is to be added for it.
    Adding(Slot),
    /// It runs, and is to vote in every group.
    Joining(Slot),
}

struct Asked {
    request: RequestId,
    at: Slot,
    until: Instant,
    change: MembershipCommand,
}

/// Whether a cluster with more members than vote in a group chooses them.
pub(crate) fn is_founded(group: GroupId) -> bool {
    group >= FIRST_FOUNDED
}

/// The groups whose members were chosen, as a process knows it. All members are in the others.
pub(crate) fn placed_groups(process: &Process) -> BTreeSet<GroupId> {
    let groups = process.core().groups().expect("memory does not fail").into_values();
    groups.filter(|group| !group.placement.is_empty()).map(|group| group.id).collect()
}

/// The replacement under way.
pub(crate) struct MembershipNemesis {
    rng: Rng,
    stage: Stage,
    asked: Option<Asked>,
    learner: bool,
    looks: bool,
    /// The planted bug: what the forgetful member heard first.
    heard: Option<MemberTable>,
}

impl MembershipNemesis {
    pub(crate) fn new(seed: Seed) -> MembershipNemesis {
        MembershipNemesis {
            rng: seed.stream("membership", 0),
            stage: Stage::Idle,
            asked: None,
            learner: false,
            looks: false,
            heard: None,
        }
    }

    /// The machine whose member is being replaced.
    pub(crate) fn slot(&self) -> Option<Slot> {
        match self.stage {
            Stage::Idle => None,
            Stage::Removing(slot) | Stage::Adding(slot) | Stage::Joining(slot) => Some(slot),
        }
    }

    /// Whether the machine must stay down because no member has been added for it yet.
    pub(crate) fn keeps_down(&self, slot: Slot) -> bool {
        self.stage == Stage::Adding(slot)
    }
}

impl World {
    /// Begins to replace a member, unless one is being replaced.
    pub(crate) fn replace_member(&mut self) {
        if self.nemesis.stage == Stage::Idle {
            let slot = self.nemesis.rng.index(self.nodes.len());
            self.nemesis.learner = self.nemesis.rng.flip();
            self.nemesis.stage = Stage::Removing(slot);
        }
        if !std::mem::replace(&mut self.nemesis.looks, true) {
            self.heap.after(PACE, Event::Nemesis);
        }
    }

    pub(crate) fn on_nemesis(&mut self) {
        let now = self.heap.now();
        self.nemesis.asked.take_if(|asked| asked.until <= now);
        // What is broken while the core is healed stays so.
        if self.phase != Phase::Liveness && self.nemesis.asked.is_none() {
            self.go_on();
        }
        self.nemesis.looks = self.nemesis.stage != Stage::Idle;
        if self.nemesis.looks {
            self.heap.after(PACE, Event::Nemesis);
        }
    }

    fn go_on(&mut self) {
        let Some(slot) = self.nemesis.slot() else { return };
        let others = (0..self.nodes.len()).filter(|other| {
            let node = &self.nodes[*other];
            *other != slot && node.is_up() && !node.paused && !node.abandoned
        });
        let others: Vec<Slot> = others.collect();
        if others.is_empty() {
            return;
        }
        let via = others[self.nemesis.rng.index(others.len())];
        let core = self.process(via).core();
        let table = core.member_table().expect("memory does not fail").unwrap_or_default();
        let id = self.nodes[slot].id;
        match self.nemesis.stage {
            Stage::Idle => {}
            Stage::Removing(_) if table.removed.contains(&id) => {
                if self.is_dispensable(slot, via) {
                    self.empty_machine(slot);
                }
            }
            Stage::Removing(_) => {
                if WORKLOADS.iter().all(|workload| workload.may_remove(self, via, id)) {
                    self.ask_for(via, MembershipCommand::Remove { id });
                }
            }
            Stage::Adding(_) if table.voters.contains(&id) || table.learners.contains(&id) => {
                self.nemesis.stage = Stage::Joining(slot);
                self.start(slot);
            }
            Stage::Adding(_) => {
                let peer_addresses = self.nodes[slot].config.member.peer_addresses.clone();
                let learner = self.nemesis.learner;
                self.ask_for(via, MembershipCommand::Add { id, peer_addresses, learner });
            }
            Stage::Joining(_) if table.learners.contains(&id) => {
                self.ask_for(via, MembershipCommand::Promote { id });
            }
            Stage::Joining(_) => {
                if self.votes_everywhere(slot) {
                    self.marks.reach(Mark::MemberReplaced);
                    self.nemesis.stage = Stage::Idle;
                }
            }
        }
    }

    /// Whether every group has a majority without this machine. After the last replacement, a group
    /// can have two voters until a third one is chosen.
    fn is_dispensable(&mut self, slot: Slot, via: Slot) -> bool {
        let founded = self.process(via).core().groups().expect("memory does not fail");
        let id = self.nodes[slot].id;
        let others = (0..self.nodes.len()).filter(|other| *other != slot);
        let ids: Vec<NodeId> = others.map(|other| self.nodes[other].id).collect();
        let processes = self.nodes.iter().filter_map(|node| node.process.as_ref());
        let groups = processes.flat_map(|process| process.log.status().groups);
        let led: Vec<GroupStatus> = groups.filter(|group| group.role == Role::Leader).collect();
        let has_majority = |voters: &BTreeSet<NodeId>| {
            let left = voters.iter().filter(|voter| ids.contains(voter)).count();
            !voters.contains(&id) || 2 * left > voters.len()
        };
        let is_safe = |group: &GroupStatus| {
            has_majority(&group.membership.voters) && has_majority(&group.membership.outgoing)
        };
        founded.keys().all(|id| led.iter().any(|group| group.group == *id))
            && led.iter().all(is_safe)
    }

    /// The machine gets a new disk, and is to be a member of another name.
    fn empty_machine(&mut self, slot: Slot) {
        if self.nodes[slot].is_up() {
            self.crash(slot, Crash::Kill);
        }
        let contacts =
            self.nodes.iter().map(|node| node.id).filter(|id| *id != self.nodes[slot].id);
        let contacts = contacts.collect();
        let id = NodeId(self.nodes[slot].id.0 + self.nodes.len() as u64);
        self.detail(|| format!("node {slot} is emptied, and will be member {id}"));
        let kinds = self.kinds(LEVEL);
        let node = &mut self.nodes[slot];
        // No start that was planned before may happen.
        node.life += 1;
        node.id = id;
        node.disk.wipe();
        node.engine = MemEngine::new();
        node.install_build(LEVEL, kinds);
        node.rolled_back = false;
        node.config.node = id;
        node.config.initial_voters = Vec::new();
        node.config.contacts = contacts;
        node.config.member.id = id;
        node.config.member.directory_id += 1 << 64;
        self.witness.restarted(slot);
        self.nemesis.stage = Stage::Adding(slot);
    }

    fn votes_everywhere(&self, slot: Slot) -> bool {
        let Some(process) = &self.nodes[slot].process else { return false };
        let id = self.nodes[slot].id;
        let placed = placed_groups(process);
        let votes = |group: &GroupStatus| {
            let votes = group.membership.voters.contains(&id);
            group.membership_settled && (votes || placed.contains(&group.group))
        };
        process.log.status().groups.iter().all(votes)
    }

    /// Asks for a removal, unless an earlier request may still be answered.
    pub(crate) fn insist_on_removal(&mut self, at: Slot, id: NodeId) {
        let now = self.heap.now();
        if self.nemesis.asked.as_ref().is_none_or(|asked| asked.until <= now) {
            self.ask_for(at, MembershipCommand::Remove { id });
        }
    }

    fn ask_for(&mut self, at: Slot, change: MembershipCommand) {
        if let MembershipCommand::Remove { id } = &change {
            self.judges.memberships.removing(id.0);
        }
        let request = self.next_request();
        let timeout = self.swarm.clients.timeout;
        let now = self.heap.now();
        let clock = self.nodes[at].clock.monotonic(now);
        let (group, caller) = (GroupId::CONSISTENT_CORE, None);
        let ask = Ask::Write(Command::Membership(change.clone()).into());
        let deadline = clock.after(Duration::from_nanos(timeout));
        let until = Instant(now.0 + timeout);
        self.nemesis.asked = Some(Asked { request, at, until, change });
        self.expect_reply(at, request, move |world, result| {
            world.on_membership_reply(request, &result)
        });
        let (id, flow) = (request, replica::FlowId(request.0));
        self.tell(at, LogEvent::Request(Request { id, flow, group, deadline, caller, ask }));
    }

    fn on_membership_reply(&mut self, request: RequestId, result: &Result<Reply, RequestError>) {
        let asked = self.nemesis.asked.take_if(|asked| asked.request == request);
        let Some(Asked { at, change, .. }) = asked else { return };
        match result {
            Ok(_) => self.check_in_force(at, &change),
            Err(RequestError::Refused(refusal)) => {
                if let Some(ClusterError::Membership(refusal)) = ClusterError::of(*refusal) {
                    self.check_refusal(&change, refusal);
                }
            }
            // It is asked for again.
            Err(_) => {}
        }
    }

    fn check_in_force(&mut self, at: Slot, change: &MembershipCommand) {
        let placed = placed_groups(self.process(at));
        let in_force = |group: &GroupStatus| match change {
            MembershipCommand::Remove { id } => !group.membership.members().contains(id),
            _ if placed.contains(&group.group) => true,
            MembershipCommand::Add { id, .. } => group.membership.members().contains(id),
            MembershipCommand::Promote { id } => group.membership.voters.contains(id),
            _ => true,
        };
        let groups = self.process(at).log.status().groups;
        if let Some(group) = groups.iter().find(|group| !in_force(group)) {
            let (name, membership) = (group.group, &group.membership);
            let detail = format!("{change:?}: node {} has {membership:?} in {name}", at + 1);
            return self.violate("an acknowledged change of membership is in force", detail);
        }
        if matches!(change, MembershipCommand::Promote { .. }) {
            self.marks.reach(Mark::LearnerPromoted);
        }
    }

    fn check_refusal(&mut self, change: &MembershipCommand, refusal: MembershipRefusal) {
        let sound = match change {
            MembershipCommand::Remove { .. } => matches!(
                refusal,
                MembershipRefusal::Unhealthy
                    | MembershipRefusal::NotEnoughStarted
                    // Asked for before.
                    | MembershipRefusal::MemberRemoved
            ),
            MembershipCommand::Add { .. } => matches!(
                refusal,
                MembershipRefusal::NotEnoughStarted | MembershipRefusal::MemberExists
            ),
            _ => matches!(
                refusal,
                MembershipRefusal::LearnerNotReady
                    | MembershipRefusal::NotEnoughStarted
                    | MembershipRefusal::MemberNotLearner
            ),
        };
        if matches!(refusal, MembershipRefusal::Unhealthy | MembershipRefusal::LearnerNotReady) {
            self.marks.reach(Mark::LeaderObjected);
        }
        if !sound {
            let detail = format!("{change:?} was refused: {refusal:?}");
            self.violate("sound changes of membership are not refused", detail);
        }
    }

    /// A member stops as removed: right if it was.
    pub(crate) fn excuse_removed(&mut self, slot: Slot) -> bool {
        let id = self.nodes[slot].id;
        let knows = |slot: Slot| {
            let process = self.nodes[slot].process.as_ref();
            let core = process.map(|process| process.core());
            core.is_some_and(|core| core.is_removed_member(id).expect("memory does not fail"))
        };
        let removed =
            self.nemesis.stage == Stage::Removing(slot) && (0..self.nodes.len()).any(knows);
        if removed {
            self.marks.reach(Mark::RemovedMemberStopped);
            self.crash(slot, Crash::Kill);
        }
        removed
    }

    /// Whether nothing is under way, and every group has exactly the members that were decided.
    pub(crate) fn is_membership_settled(&self) -> bool {
        if self.swarm.features.contains(&Feature::OPERATOR) {
            return self.votes_are_spread();
        }
        let ids: BTreeSet<NodeId> = self.nodes.iter().map(|node| node.id).collect();
        let as_decided = |process: &Process, group: &GroupStatus, factor: usize| {
            let Membership { voters, learners, .. } = &group.membership;
            let has_voters = match is_founded(group.group) && ids.len() > factor {
                true => voters.len() == factor && voters.is_subset(&ids),
                false => *voters == ids,
            };
            group.membership_settled && has_voters && *learners == self.copies_due(process, group)
        };
        self.nemesis.stage == Stage::Idle
            && self.nodes.iter().all(|node| {
                let Some(process) = &node.process else { return false };
                let factor = process.core().replication_factor().expect("memory does not fail");
                let groups = process.log.status().groups;
                groups.iter().all(|group| as_decided(process, group, factor.voters()))
            })
    }

    /// Whether all members of a small cluster vote in every group, as they must in the end.
    fn votes_are_spread(&self) -> bool {
        let is_so = |process: &Process| {
            let groups = process.log.status().groups;
            let all = &groups[0].membership.voters;
            let lives = |id: &&NodeId| self.slot_of(**id).is_some();
            let has_all = |group: &GroupStatus| {
                all.iter().filter(lives).all(|id| group.membership.voters.contains(id))
            };
            let table = process.core().member_table().expect("memory does not fail");
            let is_large =
                table.is_some_and(|table| table.voters.len() > table.replication_factor.voters());
            is_large || groups.iter().all(has_all)
        };
        let mut up = self.nodes.iter().filter_map(|node| node.process.as_ref());
        up.all(is_so)
    }

    /// The planted bug: one member goes on with the first table that it heard of.
    pub(crate) fn forget_changes(&mut self, slot: Slot, event: LogEvent) -> LogEvent {
        match event {
            LogEvent::MemberTable(table)
                if slot == 0 && self.mutant == Some(Mutant::TableForgotten) =>
            {
                LogEvent::MemberTable(self.nemesis.heard.get_or_insert(table).clone())
            }
            event => event,
        }
    }
}
