//! Ambush: a process crashes, or its machine is cut off, right after a step at which a mistake
//! would cost most: a vote given, entries acknowledged, an election won, an entry applied, or a
//! part of a snapshot written.
//!
//! Whatever the process said in such a step must already be durable. Not here: crashes at any
//! moment (`faults`).

use crate::cluster::disk::Crash;
use crate::cluster::network::Slot;
use crate::cluster::world::{Event, World};
use crate::mark::Mark;
use clocks::{GroupId, Term};
use consensus::{Body, Role};
use determinism::Rng;
use replica::{ApplierEffect, ApplierEvent, LogEffect, LogEvent, PeerMessage};
use std::collections::{BTreeMap, BTreeSet};

/// A step of the core.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    /// A vote was given.
    Voted,
    /// Entries were acknowledged.
    Acknowledged,
    /// Entries were acknowledged, for the first time in a term.
    AcknowledgedAgain,
    /// An election was won.
    Elected,
    /// A leader handed over the first entry that it knows to be committed.
    CommittedFirst,
    /// Entries were applied.
    Applied,
    /// Part of a snapshot was written, the last one perhaps.
    SnapshotWritten,
}

/// What happens there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Blow {
    /// The process crashes.
    Crash(Crash),
    /// The machine is cut off for a while.
    CutOff,
}

/// Which ambushes are laid.
#[derive(Clone, Debug)]
pub(crate) struct AmbushProfile {
    /// Where.
    pub(crate) steps: Vec<Step>,
    /// What for.
    pub(crate) blows: Vec<Blow>,
}

/// The process crashes, and its machine perhaps with it.
pub(crate) const CRASHES: [Blow; 2] = [Blow::Crash(Crash::Kill), Blow::Crash(Crash::PowerLoss)];

impl Default for AmbushProfile {
    fn default() -> AmbushProfile {
        let steps =
            [Step::Voted, Step::Acknowledged, Step::Elected, Step::Applied, Step::SnapshotWritten];
        let blows = [&CRASHES[..], &[Blow::CutOff]].concat();
        AmbushProfile { steps: steps.to_vec(), blows }
    }
}

/// Where a process is waited for, and what happens to it.
pub(crate) type Ambush = (Step, Blow);

/// What tells a first step from a later one.
#[derive(Default)]
pub(crate) struct Footprints {
    acknowledged: BTreeMap<GroupId, Term>,
    /// Groups that it leads without having handed over anything yet.
    elected: BTreeSet<GroupId>,
}

impl Footprints {
    /// The step that an effect of the log machine ends.
    pub(crate) fn of_log(&mut self, effect: &LogEffect) -> Option<Step> {
        match effect {
            LogEffect::Send { message: PeerMessage::Consensus(message), .. } => {
                match message.body {
                    Body::VoteReply { granted: true } => Some(Step::Voted),
                    Body::AppendOk { .. } => {
                        let before = self.acknowledged.insert(message.group, message.term);
                        let again = before == Some(message.term);
                        Some(if again { Step::Acknowledged } else { Step::AcknowledgedAgain })
                    }
                    _ => None,
                }
            }
            LogEffect::RoleChanged { role: Role::Leader, group, .. } => {
                self.elected.insert(*group).then_some(Step::Elected)
            }
            LogEffect::RoleChanged { group, .. } => {
                self.elected.remove(group);
                None
            }
            LogEffect::Applier(ApplierEvent::Apply { group, .. }) => {
                self.elected.remove(group).then_some(Step::CommittedFirst)
            }
            _ => None,
        }
    }
}

/// The step that an effect of the applier ends.
pub(crate) fn of_applier(effect: &ApplierEffect) -> Option<Step> {
    match effect {
        ApplierEffect::Log(LogEvent::Applied { .. }) => Some(Step::Applied),
        ApplierEffect::Log(LogEvent::SnapshotWritten { .. }) => Some(Step::SnapshotWritten),
        _ => None,
    }
}

/// Whether the step is one that is waited for.
fn is_at(waited: Step, step: Step) -> bool {
    waited == step || (waited, step) == (Step::Acknowledged, Step::AcknowledgedAgain)
}

fn draw(rng: &mut Rng, profile: &AmbushProfile) -> Ambush {
    (rng.pick(&profile.steps), rng.pick(&profile.blows))
}

impl World {
    /// Lays an ambush for a member.
    pub(crate) fn lay_ambush(&mut self, slot: Slot) {
        let ambush = draw(&mut self.fault_rng, &self.swarm.ambushes);
        if let Some(process) = &mut self.nodes[slot].process {
            process.ambush = Some(ambush);
        }
    }

    /// The step is done: strikes if that is where the process is waited for.
    pub(crate) fn spring_ambush(&mut self, slot: Slot, step: Option<Step>) {
        let (Some(process), Some(step)) = (&mut self.nodes[slot].process, step) else { return };
        let sprung = process.ambush.take_if(|(waited, _)| is_at(*waited, step));
        let Some((_, blow)) = sprung else { return };
        match blow {
            Blow::Crash(crash) => {
                self.marks.reach(Mark::Ambushed);
                self.crash_and_restart(slot, crash);
            }
            Blow::CutOff => {
                self.marks.reach(Mark::AmbushedAndCutOff);
                self.isolate(slot);
            }
        }
    }

    /// Cuts the machine off for a few election timeouts.
    fn isolate(&mut self, slot: Slot) {
        let others = (0..self.nodes.len()).filter(|other| *other != slot);
        let links = others.flat_map(|other| [(slot, other), (other, slot)]).collect();
        let mean = 4 * self.swarm.timing.election_timeout;
        let length = self.fault_rng.exponential(mean).min(3 * mean);
        let number = self.begin_partition(links);
        self.heap.after(length, Event::EndPartition(number));
    }
}
