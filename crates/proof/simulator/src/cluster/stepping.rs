//! Runs the machines of a process, one step at a time and in any order, and routes their effects.
//!
//! The log machine is interrupted now and then between taking its events, sampling the clock and
//! handing out effects, as a thread may be. Not here: what the machines do (`replica`, `store`).

use crate::cluster::disk::Crash;
use crate::cluster::front_end::FrontWork;
use crate::cluster::judges::membership_violation;
use crate::cluster::network::Slot;
use crate::cluster::process::{Machine, Stage};
use crate::cluster::world::{Event, World};
use crate::faults::ambush;
use crate::faults::mutant::Mutant;
use crate::feature::Feature;
use crate::mark::Mark;
use crate::report::coverage;
use crate::report::trace_stream::{TraceEvent, role_name};
use crate::workloads::{Committed, WORKLOADS};
use clocks::GroupId;
use consensus::{Membership, Payload, Role};
use determinism::{Chance, Instant, MICROSECOND, MILLISECOND};
use replica::{ApplierEffect, ApplierEvent, LogEffect, LogEvent, Reply, Request};
use store::Engine;

/// Events that the applier takes in one step, at most.
const APPLIER_BATCH: usize = 64;

impl World {
    /// Schedules a step of the machine unless one is.
    pub(crate) fn wake(&mut self, slot: Slot, machine: Machine) {
        let Some(process) = &mut self.nodes[slot].process else { return };
        if std::mem::replace(&mut process.scheduled[machine as usize], true) {
            return;
        }
        if machine == Machine::Log {
            process.woken = self.heap.now();
        }
        let delay = self.scheduling_delay();
        self.heap.after(delay, Event::Step { slot, life: self.nodes[slot].life, machine });
    }

    /// Nanoseconds until a thread runs that was woken.
    pub(crate) fn scheduling_delay(&mut self) -> u64 {
        let scheduling = &self.swarm.scheduling;
        let mut delay = self.rng.exponential(scheduling.mean_delay);
        if self.rng.chance(scheduling.stall) {
            delay += self.rng.exponential(scheduling.mean_stall);
        }
        delay
    }

    pub(crate) fn on_step(&mut self, slot: Slot, machine: Machine) {
        self.detail(|| format!("node {slot} steps {machine:?}"));
        self.process(slot).scheduled[machine as usize] = false;
        match machine {
            Machine::Log => self.step_log(slot),
            Machine::Applier => self.step_applier(slot),

            Machine::Front => self.step_front(slot),
        }
    }

    pub(crate) fn on_wake(&mut self, slot: Slot, at: Instant) {
        let process = self.nodes[slot].process.as_mut().expect("events of a past life are dropped");
        if process.wake_at == Some(at) {
            process.wake_at = None;
            self.detail(|| format!("node {slot} has a deadline"));
            self.wake(slot, Machine::Log);
        }
    }

    fn step_log(&mut self, slot: Slot) {
        let split = self.swarm.scheduling.split;
        let mut now = self.heap.now();
        if self.mutant == Some(Mutant::SampledBeforeDrain) {
            now = self.process(slot).woken.max(self.nodes[slot].clock.since());
        }
        loop {
            let node = &mut self.nodes[slot];
            let process = node.process.as_mut().expect("it steps");
            match process.stage {
                Stage::Drain => {
                    let mut taken = process.log_queue.len();
                    if taken > 1 && self.rng.chance(self.swarm.scheduling.partial) {
                        taken = 1 + self.rng.index(taken);
                    }
                    for event in process.log_queue.drain(..taken) {
                        process.log.handle(event, node.clock.monotonic(now), &mut node.disk);
                    }
                    process.stage = Stage::Flush;
                }
                Stage::Flush => {
                    let monotonic = node.clock.monotonic(now);
                    process.log.flush(monotonic, node.clock.wall(now), &mut node.disk);
                    process.stage = Stage::Emit;
                }
                Stage::Emit => break,
            }
            self.schedule_disk(slot);
            if self.rng.chance(split) {
                return self.wake(slot, Machine::Log);
            }
        }
        self.emit_log(slot);
    }

    /// Returns the request unless the log machine takes it between two turns.
    pub(crate) fn offer_to_decider(&mut self, slot: Slot, request: Request) -> Option<Request> {
        let (now, node) = (self.heap.now(), &mut self.nodes[slot]);
        let is_on = self.swarm.features.contains(&Feature::DIRECT_WRITES) && !node.paused;
        let Some(process) = node.process.as_mut().filter(|_| is_on) else { return Some(request) };
        // The event of applied entries wakes no log thread, so a write may overtake it.
        let can_wait = |event: &LogEvent| matches!(event, LogEvent::Applied { .. });
        if !matches!(process.stage, Stage::Drain) || !process.log_queue.iter().all(can_wait) {
            return Some(request);
        }
        let (monotonic, wall) = (node.clock.monotonic(now), node.clock.wall(now));
        if let Some(request) = process.log.offer_to_decider(request, monotonic, wall) {
            return Some(request);
        }
        self.detail(|| format!("node {slot} takes a direct write"));
        while let Some(effect) = self.process(slot).log.poll() {
            assert!(
                matches!(effect, LogEffect::Applier(_)),
                "a direct write has caused {effect:?}"
            );
            self.on_log_effect(slot, effect);
        }
        None
    }

    fn emit_log(&mut self, slot: Slot) {
        let process = self.process(slot);
        process.stage = Stage::Drain;
        process.leased_reads = process.log.marks().collect();
        WORKLOADS.iter().for_each(|workload| workload.on_log_marks(self, slot));
        while let Some(effect) = self.process(slot).log.poll() {
            let step = self.process(slot).footprints.of_log(&effect);
            self.on_log_effect(slot, effect);
            self.spring_ambush(slot, step);
            if self.must_stop(slot) {
                return;
            }
        }
        if !self.process(slot).log_queue.is_empty() {
            self.wake(slot, Machine::Log);
        }
        self.arm_deadline(slot);
    }

    /// Whether the process may not go on: the run is over, or it crashes in the middle of a step.
    fn must_stop(&mut self, slot: Slot) -> bool {
        let Some(process) = &mut self.nodes[slot].process else { return true };
        if let Some((left, crash)) = &mut process.doom {
            let crash = *crash;
            *left -= 1;
            if *left == 0 {
                self.crash_and_restart(slot, crash);
                return true;
            }
        }
        self.is_over()
    }

    /// A node stops by itself: right if its disk failed.
    fn on_fatal(&mut self, slot: Slot, sentence: &str) {
        if self.nodes[slot].disk.is_broken() {
            self.crash_and_restart(slot, Crash::Kill);
        } else if !self.excuse_old_build(slot, Mark::OldBuildStopped)
            && !self.excuse_rotten(slot, sentence, Mark::RottenReadStopped)
        {
            self.violate("no node stops by itself", format!("node {}: {sentence}", slot + 1));
        }
    }

    /// A member stops because it was removed: right if its removal was requested.
    fn on_removed(&mut self, slot: Slot, sentence: &str) {
        if !self.excuse_removed(slot) && !self.excuse_departed(slot) {
            let detail = format!("node {}: {sentence}", slot + 1);
            self.violate("only removed members stop as such", detail);
        }
    }

    /// Wakes the log machine when its clock reads its deadline.
    pub(crate) fn arm_deadline(&mut self, slot: Slot) {
        let now = self.heap.now();
        let node = &mut self.nodes[slot];
        let Some(process) = &mut node.process else { return };
        let Some(deadline) = process.log.deadline() else { return };
        let at = node.clock.when(now, deadline);
        if process.wake_at.is_none_or(|armed| at < armed) {
            process.wake_at = Some(at);
            self.heap.at(at, Event::Wake { slot, life: node.life, at });
        }
    }

    fn schedule_disk(&mut self, slot: Slot) {
        for started in self.nodes[slot].disk.take_started() {
            let event = Event::DiskDone { slot, ticket: started.ticket };
            self.heap.after(started.latency, event);
        }
    }

    fn on_log_effect(&mut self, slot: Slot, effect: LogEffect) {
        self.detail(|| format!("node {slot} log: {effect:?}"));
        match effect {
            LogEffect::Send { to, message } => {
                self.witness_said(&message);
                // A member that has been replaced has no connections.
                if let Some(to) = self.slot_of(to).filter(|to| *to != slot) {
                    self.send(slot, to, &message);
                }
            }
            LogEffect::Applier(event) => {
                self.marks.reach_some(coverage::of_applier_event(&event));
                if let ApplierEvent::Open { group, membership, .. } = &event {
                    self.witness_founded(*group, membership);
                }
                if let Some(event) = self.witness_applier_event(slot, event) {
                    self.process(slot).appliers.push(event);
                    self.wake(slot, Machine::Applier);
                }
            }
            LogEffect::Reply { request, result } => {
                self.marks.reach_some(coverage::of_ending(&result));
                self.process(slot).front_queue.push_back(FrontWork::Reply(request, result));
                self.wake(slot, Machine::Front);
            }
            LogEffect::RoleChanged { group, role, term, leader } => {
                self.trace.number(term.0);
                self.process(slot).tasks.note_leader(group, leader);
                let led = &mut self.process(slot).tasks.led;
                match role {
                    Role::Leader => _ = led.insert(group, term),
                    _ => _ = led.remove(&group),
                }
                let before = self.mark_role(slot, group, role);
                if role == Role::PreCandidate && before != role {
                    self.witness_campaign(slot, group);
                }
                let (node, term_number, role_name) = (slot, term.0, role_name(role));
                let group_number = group.0;
                self.observe(|| TraceEvent::Role {
                    node,
                    group: group_number,
                    role: role_name,
                    term: term_number,
                });
                if role == Role::Leader {
                    WORKLOADS.iter().for_each(|workload| workload.on_elected(self, group, term));
                    let led =
                        self.judges.memberships.led(self.nodes[slot].id.0, u64::from(group.0));
                    self.check(membership_violation(led));
                    let status = self.process(slot).log.status();
                    let of_group = status.groups.iter().find(|other| other.group == group);
                    let last = of_group.map_or(0, |found| found.last_index);
                    let checked = self.witness.leader(slot, group, term, last);
                    self.check(checked);
                }
            }
            LogEffect::ReadAt { group, members } => {
                self.mark_copy(slot, group, members.is_none());
                self.process(slot).copies.read_at(group, members);
            }
            LogEffect::ReadFrom { group, index } => {
                self.process(slot).copies.read_from(group, index);
            }
            LogEffect::Reread { group } => self.process(slot).copies.reread(group),
            LogEffect::Peers { .. } => {}
            LogEffect::Fatal(sentence) => self.on_fatal(slot, &sentence),
            LogEffect::Removed(sentence) => self.on_removed(slot, &sentence),
        }
    }

    /// A member hosts a group that was founded.
    fn witness_founded(&mut self, group: GroupId, membership: &Membership) {
        if !self.groups.contains(&group) {
            self.groups.push(group);
        }
        // A member that joined later does not know the voters yet.
        if !membership.voters.is_empty() {
            let voters = membership.voters.iter().map(|id| id.0).collect();
            self.judges.memberships.founded(u64::from(group.0), voters);
        }
    }

    /// What is handed to an applier is committed: all members must agree on it.
    /// None if the process ends at it.
    fn witness_applier_event(&mut self, slot: Slot, event: ApplierEvent) -> Option<ApplierEvent> {
        let ApplierEvent::Apply { group, mut entries } = event else { return Some(event) };
        if let (Some(first), Some(last)) = (entries.first(), entries.last()) {
            let (first, last) = (first.position.index, last.position.index);
            self.observe(|| TraceEvent::Commit { node: slot, group: group.0, first, last });
        }
        let checked = self.witness.committed(slot, group, &entries);
        self.check(checked);
        self.check_last_copy(group, &entries);
        let (kind, now) = (self.process(slot).appliers.kind(group).code(), self.heap.now());
        let checked = self.judges.on_handed(&Committed { group, kind, entries: &entries, now });
        self.check(checked);
        if !self.check_spoken(slot, group, &entries) {
            return None;
        }
        if self.mutant == Some(Mutant::DivergingMember) && slot == 0 {
            for entry in &mut entries {
                let is_command = matches!(entry.payload, Payload::Command(_));
                if is_command && self.rng.chance(Chance(3_000)) {
                    entry.payload = Payload::Barrier;
                }
            }
        }
        Some(ApplierEvent::Apply { group, entries })
    }

    fn step_applier(&mut self, slot: Slot) {
        let busy = self.process(slot).appliers.busy();
        if busy.is_empty() {
            return;
        }
        let kind = busy[self.rng.index(busy.len())];
        let taken = 1 + self.rng.index(APPLIER_BATCH);
        for _ in 0..taken {
            let is_event = self.process(slot).appliers.step(kind);
            self.marks.reach_some((!is_event).then_some(Mark::BackgroundWork));
            self.drain_applier(slot, kind);
            if self.is_over() || !self.nodes[slot].is_up() {
                return;
            }
            if !is_event || !self.process(slot).appliers.busy().contains(&kind) {
                break;
            }
        }
        if !self.process(slot).appliers.busy().is_empty() {
            self.wake(slot, Machine::Applier);
        }
        self.witness_state(slot);
        self.tell_tasks_of_events(slot);
    }

    fn drain_applier(&mut self, slot: Slot, kind: u8) {
        while let Some(effect) = self.process(slot).appliers.poll(kind) {
            let step = ambush::of_applier(&effect);
            self.marks.reach_some(coverage::of_applier_effect(&effect));
            self.on_applier_effect(slot, kind, effect);
            self.spring_ambush(slot, step);
            if self.must_stop(slot) {
                return;
            }
        }
    }

    fn on_applier_effect(&mut self, slot: Slot, kind: u8, effect: ApplierEffect) {
        self.detail(|| format!("node {slot} applier: {effect:?}"));
        match effect {
            ApplierEffect::Log(mut event) => {
                WORKLOADS.iter().for_each(|one| one.on_applier_report(self, slot, &mut event));
                self.plant_early_answer(slot, &event);
                self.check_room(slot, &event);
                if let LogEvent::SnapshotWritten { group, position, done: true, .. } = &event {
                    self.counts.snapshots += 1;
                    let (node, group_number, index) = (slot, group.0, position.index);
                    self.observe(|| TraceEvent::Snapshot { node, group: group_number, index });
                    self.witness.snapshot_installed(slot, *group, position.index);
                    self.watch_copy(slot, *group);
                }
                if let LogEvent::SnapshotTooLarge { group, .. } = &event {
                    let node = self.nodes[slot].id.0;
                    self.judges.memberships.lacks_room(node, u64::from(group.0));
                }
                if let LogEvent::GivenUp { group } = event {
                    self.witness.left(slot, &[group]);
                    self.process(slot).witnessed.remove(&group);
                }
                if let LogEvent::Applied { group, index, .. } = event {
                    self.process(slot).copies.read_from(group, index);
                }
                let event = self.forget_changes(slot, event);
                self.tell(slot, event);
            }
            ApplierEffect::Reply { request, result, .. } => {
                self.process(slot).front_queue.push_back(FrontWork::Reply(request, result));
                self.wake(slot, Machine::Front);
            }
            ApplierEffect::Told { group, event } => {
                WORKLOADS.iter().for_each(|workload| workload.on_event(self, slot, group, &event));
            }
            ApplierEffect::Flush => self.begin_flush(slot, kind),
            ApplierEffect::WantsIdle => self.process(slot).appliers.wants_idle(kind),
            ApplierEffect::Fatal(sentence) => self.on_fatal(slot, &sentence),
        }
    }

    /// The engine is flushed at the beginning or at the end of the time that it takes.
    fn begin_flush(&mut self, slot: Slot, applier: u8) {
        let at_once = self.rng.flip();
        if at_once {
            self.nodes[slot].engine.flush().expect("memory does not fail");
        }
        let latency = self.rng.exponential(5 * MILLISECOND) + 100 * MICROSECOND;
        let life = self.nodes[slot].life;
        self.heap.after(latency, Event::FlushDone { slot, life, applier, at_once });
    }

    pub(crate) fn on_flush_done(&mut self, slot: Slot, applier: u8, at_once: bool) {
        if !at_once {
            self.nodes[slot].engine.flush().expect("memory does not fail");
        }
        self.marks.reach(Mark::EngineFlushed);
        self.process(slot).appliers.flushed(applier);
        self.wake(slot, Machine::Applier);
    }

    /// The planted bug: a change of membership is answered as soon as it is in the table.
    fn plant_early_answer(&mut self, slot: Slot, event: &LogEvent) {
        let LogEvent::MembershipApplied { request, answer, .. } = event else { return };
        if self.mutant == Some(Mutant::AnsweredBeforeAdoption) {
            let reply = Ok(Reply::Written(answer.clone()));
            self.process(slot).front_queue.push_back(FrontWork::Reply(*request, reply));
            self.wake(slot, Machine::Front);
        }
    }

    /// Members at the same index must have the same state.
    fn witness_state(&mut self, slot: Slot) {
        for number in 0..self.groups.len() {
            let group = self.groups[number];
            let process = self.nodes[slot].process.as_mut().expect("it steps");
            let Some((position, hash)) = process.appliers.chain_hash(group) else { continue };
            if process.witnessed.insert(group, position.index) == Some(position.index) {
                continue;
            }
            self.trace.number(hash);
            if group == GroupId::CONSISTENT_CORE {
                self.witness_level(slot);
            }
            let checked = self.witness.state(slot, group, position.index, hash);
            self.check(checked);
        }
    }
}
