//! Applicants: machines with empty disks find their place in the running cluster by themselves.
//!
//! Spare machines start, members lose their disks, several at once, and *twins* start beside
//! members that keep theirs, as after a volume was not mounted. All run the production `Applicant`,
//! and the members reply from their real state. Checked: no applicant founds a cluster, none has a
//! running member removed, and all that must join have joined in the end.
//!
//! The last founder always keeps its disk, since a cluster may be founded once all are empty.

use crate::cluster::network::Slot;
use crate::cluster::witness::{Violation, violation};
use crate::cluster::world::{Phase, World};
use crate::faults::rolling_upgrade::LEVEL;
use crate::mark::Mark;
use crate::workloads::WORKLOADS;
use clocks::{GroupId, Monotonic, NodeId};
use cluster::{Command, ListedMember, MembershipCommand};
use determinism::{Chance, MILLISECOND, SECOND};
use peer::{Answer, Applicant, ApplicantSettings, DiscoveredMember, GroupHealth, HealthReport};
use peer::{JoinAction, JoinReplies, JoinReply, JoinRequest, MemberView, Step};
use replica::{Ask, FlowId, LogEvent, Request};
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) const ONE_CLUSTER: &str = "no second cluster is founded";
const KEEPS_RUNNING: &str = "a running member is not replaced";
const JOINS: &str = "an empty node joins once faults end";

const DISTURBANCE_INTERVAL: u64 = 4 * SECOND;
const ROUND_TIME: u64 = 3 * SECOND;
const PAUSE: u64 = 400 * MILLISECOND;
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a twin is switched off after a round.
const TWIN_ENDS: Chance = Chance::percent(10);

#[derive(Default)]
pub(super) struct Applicants {
    by_slot: BTreeMap<Slot, Applying>,
    /// Numbers all rounds, so that late events are dropped.
    rounds: u64,
    /// The peer addresses of a restored cluster's founders, which their machines keep.
    restored: BTreeMap<Slot, String>,
}

struct Applying {
    applicant: Applicant,
    /// A member had this machine when it started, and it has changed nothing yet.
    is_twin: bool,
    round: u64,
    awaited: usize,
    replies: JoinReplies,
    /// The numbers of the machine's connections when the round began.
    connections: BTreeMap<Slot, u64>,
    last_step: String,
}

pub(super) fn address(slot: Slot) -> String {
    format!("n{:x}:2380", slot + 1)
}

pub(super) fn settings(
    slot: Slot,
    founders: usize,
    address: impl Fn(Slot) -> String,
) -> ApplicantSettings {
    let listed = (0..founders).chain((slot >= founders).then_some(slot));
    ApplicantSettings {
        name: format!("n{slot}"),
        address: address(slot),
        listed: listed.map(|slot| (format!("n{slot}"), address(slot))).collect(),
        hash: if slot < founders { 0 } else { slot as u64 },
        feature_level: LEVEL,
        founders_max: founders,
    }
}

/// A restore takes all machines, so the applicants on them end.
pub(super) fn on_refounded(world: &mut World) {
    let founders = world.nodes.iter().enumerate().filter(|(_, node)| !node.vacant);
    let restored = founders.map(|(slot, it)| (slot, it.config.member.peer_addresses[0].clone()));
    world.applicants().restored = restored.collect();
    world.applicants().by_slot.clear();
}

impl Applicants {
    fn address(&self, slot: Slot) -> String {
        self.restored.get(&slot).cloned().unwrap_or_else(|| address(slot))
    }
}

pub(super) fn check_settled(world: &mut World) -> Result<(), Violation> {
    match world.applicants().by_slot.first_key_value() {
        Some((slot, left)) => violation(JOINS, format!("node {}: {}", slot + 1, left.last_step)),
        None => Ok(()),
    }
}

impl World {
    fn applicants(&mut self) -> &mut Applicants {
        self.workloads.of()
    }

    /// Empties some machines, or starts twins or spare machines, and does so again later.
    pub(super) fn disturb_by_applicants(&mut self) {
        if self.phase != Phase::Safety {
            return;
        }
        for _ in 0..self.rng.between(1, 3) {
            let slot = self.rng.index(self.nodes.len());
            if slot + 1 == self.swarm.nodes || self.applicants().by_slot.contains_key(&slot) {
                continue;
            }
            // Only running members tell which groups need this one.
            let runs = self.nodes.iter().any(|node| node.is_up());
            if !self.nodes[slot].vacant && self.rng.flip() && runs && self.can_do_without(slot) {
                self.lose_disk(slot);
            }
            self.start_applicant(slot);
        }
        let delay = self.rng.exponential(DISTURBANCE_INTERVAL);
        self.after(delay, World::disturb_by_applicants);
    }

    fn start_applicant(&mut self, slot: Slot) {
        let (id, now) = (self.judges.tenants.draw_id(), Monotonic(self.heap.now().0));
        let (founders, applicants) = (self.swarm.nodes, self.applicants());
        let settings = settings(slot, founders, |slot| applicants.address(slot));
        let applying = Applying {
            applicant: Applicant::new(id, settings, now),
            is_twin: !self.nodes[slot].vacant,
            round: 0,
            awaited: 0,
            replies: JoinReplies::new(),
            connections: BTreeMap::new(),
            last_step: String::new(),
        };
        self.applicants().by_slot.insert(slot, applying);
        if self.applicants().by_slot.len() > 1 {
            self.marks.reach(Mark::SeveralDisksEmpty);
        }
        self.begin_probes(slot);
    }

    fn begin_probes(&mut self, slot: Slot) {
        let connections = self.connections_to(slot);
        let Applicants { by_slot, rounds, .. } = self.applicants();
        let applying = by_slot.get_mut(&slot).expect("it waits for this round");
        *rounds += 1;
        let (round, addresses) = (*rounds, applying.applicant.begin_round());
        let probe = applying.applicant.request(JoinAction::Probe);
        (applying.round, applying.awaited) = (round, addresses.len());
        applying.replies = addresses.iter().map(|it| (it.clone(), Err("silent".into()))).collect();
        applying.connections = connections;
        self.after(ROUND_TIME, move |world| world.end_probes(slot, round));
        for to in 0..self.nodes.len() {
            if addresses.contains(&self.applicants().address(to)) {
                let probe = probe.clone();
                self.transmit(slot, to, move |world| world.on_probe((slot, round), to, &probe));
            }
        }
    }

    /// The connections that other members have with the one in this machine, by their numbers.
    fn connections_to(&mut self, slot: Slot) -> BTreeMap<Slot, u64> {
        let up = |other: &Slot| *other != slot && self.nodes[*other].is_up();
        let others: Vec<Slot> = (0..self.nodes.len()).filter(up).collect();
        let is_up = self.nodes[slot].is_up();
        let number = |other| Some((other, self.network.connection_number(slot, other)?));
        others.into_iter().filter(|_| is_up).filter_map(number).collect()
    }

    fn transmit(&mut self, from: Slot, to: Slot, arrive: impl FnOnce(&mut World) + 'static) {
        if self.network.is_open(from, to) {
            let delay = self.network.delay(from, to);
            self.after_unless_restored(delay, arrive);
        }
    }

    fn after_unless_restored(&mut self, delay: u64, action: impl FnOnce(&mut World) + 'static) {
        let cluster = self.cluster;
        self.after(delay, move |world| {
            if world.cluster == cluster {
                action(world);
            }
        });
    }

    fn on_probe(&mut self, (from, round): (Slot, u64), at: Slot, probe: &JoinRequest) {
        let reply = move |world: &mut World, reply| {
            world.transmit(at, from, move |world| world.on_join_reply((from, round), at, reply));
        };
        if self.nodes[at].is_up() {
            self.ask_core(at, Ask::ReadBarrier, BARRIER_TIMEOUT, move |world, is_current| {
                let view = world.member_view(at, is_current);
                reply(world, Ok(JoinReply::Member(view)));
            });
            return;
        }
        let now = Monotonic(self.heap.now().0);
        let empty = self.applicants().by_slot.get_mut(&at);
        let empty = empty.map(|empty| empty.applicant.on_request(probe, now));
        reply(self, empty.ok_or_else(|| "refused".to_owned()));
    }

    fn ask_core(
        &mut self,
        at: Slot,
        ask: Ask,
        timeout: Duration,
        on_reply: impl FnOnce(&mut World, bool) + 'static,
    ) {
        self.in_process(at, 0, move |world| {
            let (id, group) = (world.next_request(), GroupId::CONSISTENT_CORE);
            let deadline = world.nodes[at].clock.monotonic(world.heap.now()).after(timeout);
            world.expect_reply(at, id, move |world, result| on_reply(world, result.is_ok()));
            let request = Request { id, flow: FlowId(id.0), group, deadline, caller: None, ask };
            world.tell(at, LogEvent::Request(request));
        });
    }

    fn member_view(&mut self, at: Slot, is_current: bool) -> MemberView {
        let connected = self.connections_to(at).into_keys().map(|it| self.nodes[it].id).collect();
        let (member, cluster_id) = (self.nodes[at].id, self.cluster);
        let process = self.process(at);
        let discovered = |ListedMember { member, learner }| DiscoveredMember {
            id: member.id,
            has_started: member.directory_id != 0,
            is_learner: learner,
            name: member.name,
            addresses: member.peer_addresses,
        };
        let core = process.core();
        let members = core.listed_members().expect("memory does not fail");
        let members = members.into_iter().map(discovered).collect();
        let groups = process.log.status().groups.into_iter();
        let groups = groups.map(|group| GroupHealth::of(member, group)).collect();
        MemberView {
            cluster: Answer { cluster_id, cluster_feature_level: core.feature_level(), members },
            is_current,
            accepts_joins: true,
            // No applicant has a founder's id.
            founders: Vec::new(),
            connected,
            health: HealthReport { member, is_sound: true, groups },
        }
    }

    fn on_join_reply(
        &mut self,
        (slot, round): (Slot, u64),
        from: Slot,
        reply: Result<JoinReply, String>,
    ) {
        let from = self.applicants().address(from);
        let applying = self.applicants().by_slot.get_mut(&slot);
        let Some(applying) = applying.filter(|applying| applying.round == round) else { return };
        applying.replies.insert(from, reply);
        applying.awaited -= 1;
        if applying.awaited == 0 {
            self.end_probes(slot, round);
        }
    }

    fn end_probes(&mut self, slot: Slot, round: u64) {
        let (now, is_vacant) = (Monotonic(self.heap.now().0), self.nodes[slot].vacant);
        let twin_ends = self.phase != Phase::Safety || self.rng.chance(TWIN_ENDS);
        let applying = self.applicants().by_slot.get_mut(&slot);
        let Some(applying) = applying.filter(|applying| applying.round == round) else { return };
        let step = applying.applicant.end_round(&applying.replies, now);
        (applying.round, applying.last_step) = (0, format!("{step:?}"));
        applying.is_twin &= !is_vacant && !matches!(step, Step::Send { .. });
        let gives_up = applying.is_twin && twin_ends;
        match step {
            Step::Found { founders, .. } => {
                return self.violate(ONE_CLUSTER, format!("node {} founds {founders:?}", slot + 1));
            }
            // A twin needs the machine, which the removed member leaves by itself.
            Step::Join { own, .. } if is_vacant => return self.join(slot, own.id),
            Step::Send { to, request } => self.send_change(slot, &to, request),
            Step::Join { .. } | Step::Wait(_) if gives_up => {
                return drop(self.applicants().by_slot.remove(&slot));
            }
            Step::Join { .. } | Step::Wait(_) => {}
        }
        self.after_unless_restored(PAUSE, move |world| world.begin_probes(slot));
    }

    fn join(&mut self, slot: Slot, id: NodeId) {
        self.applicants().by_slot.remove(&slot);
        self.marks.reach(Mark::JoinedByItself);
        self.move_in(slot, id);
        let address = self.applicants().address(slot);
        let member = &mut self.nodes[slot].config.member;
        (member.name, member.peer_addresses) = (format!("n{slot}"), vec![address]);
    }

    fn send_change(&mut self, slot: Slot, to: &str, request: JoinRequest) {
        let to = (0..self.nodes.len()).find(|it| self.applicants().address(*it) == to);
        let to = to.expect("it has replied");
        let change = match request.action {
            JoinAction::Remove(id) => {
                self.check_not_running(slot, id);
                self.judges.memberships.removing(id.0);
                MembershipCommand::Remove { id }
            }
            JoinAction::Add { learner } => {
                let peer_addresses = vec![request.address];
                MembershipCommand::Add { id: request.id, peer_addresses, learner }
            }
            JoinAction::Probe => unreachable!("a round sends the probes"),
        };
        self.transmit(slot, to, move |world| {
            let is_ready = |world: &mut World| match change {
                MembershipCommand::Remove { id } => {
                    WORKLOADS.iter().all(|workload| workload.may_remove(world, to, id))
                }
                _ => true,
            };
            if world.nodes[to].is_up() && is_ready(world) {
                let ask = Ask::Write(Command::Membership(change).into());
                world.ask_core(to, ask, CHANGE_TIMEOUT, |_, _| {});
            }
        });
    }

    /// A member that was connected to a replying one during the whole round was running.
    fn check_not_running(&mut self, slot: Slot, removed: NodeId) {
        let (now, is_here) = (self.connections_to(slot), self.slot_of(removed) == Some(slot));
        let applicants = &*self.applicants();
        let Applying { connections, replies, .. } = &applicants.by_slot[&slot];
        let has_replied = |other| matches!(replies.get(&applicants.address(other)), Some(Ok(_)));
        let lasted = |it: &(&Slot, &u64)| now.get(it.0) == Some(it.1) && has_replied(*it.0);
        if let Some((other, _)) = connections.iter().find(lasted).filter(|_| is_here) {
            let detail = format!("{removed} is connected to node {}", other + 1);
            self.violate(KEEPS_RUNNING, detail);
        }
    }
}
