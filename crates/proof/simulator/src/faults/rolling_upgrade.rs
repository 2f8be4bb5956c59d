//! Rolling upgrade: members of an old build are replaced one by one under load, and now and then
//! the old build is started again by mistake.
//!
//! An old build is the same code that speaks a lower feature level: it offers nothing of the new
//! levels, and stops at an entry of the new level as a decoder that does not know it would. Checked
//! here: no entry is beyond the cluster's level, none reaches a member that never spoke its level,
//! a build that speaks less than the cluster does not run, and once all speak a level it is used.
//! Not here: that the level never falls (`witness`).

use crate::cluster::disk::Crash;
use crate::cluster::network::Slot;
use crate::cluster::process::Process;
use crate::cluster::world::{Phase, World};
use crate::mark::Mark;
use crate::workloads;
use bytes::Bytes;
use clocks::GroupId;
use consensus::{Entry, Payload};
use determinism::Chance;
use peer::{Hello, LocalMember, PROTOCOL_VERSION};
use replica::{FIRST_FEATURE_LEVEL, LogEvent};
use store::{Envelope, FrameCommand, Kind};

/// What the current build speaks: one more than is released. It also corrects a rule of simulated
/// tallies.
pub(crate) const LEVEL: u32 = 8;
/// What old builds may speak.
pub(crate) const OLD_LEVELS: [u32; 3] = [FIRST_FEATURE_LEVEL, 4, 3];

/// The cluster's id in handshakes.
const CLUSTER: u64 = 0xc1;

impl World {
    /// The next step of the upgrade; when it is done, or by mistake, one back.
    pub(crate) fn upgrade_member(&mut self) {
        let old: Vec<Slot> = (0..self.nodes.len()).filter(|slot| self.is_old(*slot)).collect();
        let by_mistake = self.fault_rng.chance(Chance::percent(25));
        if old.is_empty() || by_mistake {
            let slot = self.fault_rng.index(self.nodes.len());
            self.replace_build(slot, self.swarm.old_level);
        } else {
            let slot = old[self.fault_rng.index(old.len())];
            self.replace_build(slot, LEVEL);
        }
    }

    /// The kinds of groups that a build has.
    pub(crate) fn kinds(&self, level: u32) -> Vec<Kind> {
        workloads::kinds(&self.swarm.features, self.mutant.filter(|_| level >= LEVEL))
    }

    fn is_old(&self, slot: Slot) -> bool {
        self.nodes[slot].config.feature_level < LEVEL
    }

    fn replace_build(&mut self, slot: Slot, level: u32) {
        self.crash_and_restart(slot, Crash::Kill);
        let kinds = self.kinds(level);
        self.nodes[slot].install_build(level, kinds);
    }

    /// Replaces every old build that is left.
    pub(crate) fn finish_upgrade(&mut self) {
        for slot in 0..self.nodes.len() {
            if self.is_old(slot) {
                self.install_current(slot);
            }
        }
    }

    /// A build that was put there by mistake, and that the others may not talk to, is replaced.
    pub(crate) fn undo_rollback(&mut self, slot: Slot) {
        if self.nodes[slot].rolled_back {
            self.install_current(slot);
        }
    }

    fn install_current(&mut self, slot: Slot) {
        if self.nodes[slot].is_up() {
            self.crash(slot, Crash::Kill);
        }
        let kinds = self.kinds(LEVEL);
        self.nodes[slot].install_build(LEVEL, kinds);
    }

    /// Whether the cluster uses all that its members speak.
    pub(crate) fn is_level_used(&self) -> bool {
        let follows = |group: &GroupId, process: &Process| {
            let machine = process.appliers.machine(*group);
            process.copies.lacks(*group)
                || machine.is_none_or(|machine| machine.feature_level() == LEVEL)
        };
        let processes = || self.nodes.iter().filter_map(|node| node.process.as_ref());
        self.witness.level() == LEVEL
            && processes().all(|process| self.groups.iter().all(|group| follows(group, process)))
    }

    /// Whether any member has applied a feature level above this build's.
    fn is_too_old(&self, slot: Slot) -> bool {
        let node = &self.nodes[slot];
        let applied = node.process.as_ref().map_or(0, |process| process.core().feature_level());
        node.config.feature_level < applied.max(self.witness.level())
    }

    /// Whether the cluster has raised its level without knowing what this member speaks.
    fn was_unknown(&self, slot: Slot) -> bool {
        let node = &self.nodes[slot];
        let has_registered = |core: &cluster::Reader| {
            let members = core.members().expect("memory works");
            members.iter().any(|member| member.id == node.id && member.feature_level > 0)
        };
        let mut cores = self.nodes.iter().filter_map(|node| Some(node.process.as_ref()?.core()));
        cores.any(|core| core.feature_level() > node.config.feature_level && !has_registered(&core))
    }

    /// A build that is too old stopped or was refused: right if it was put there by mistake, since
    /// the level waits for members that have not been upgraded yet. It does not wait for those that
    /// have reached no leader since the cluster began. False if there is no excuse.
    pub(crate) fn excuse_old_build(&mut self, slot: Slot, mark: Mark) -> bool {
        let has_excuse = self.nodes[slot].rolled_back || self.was_unknown(slot);
        if !self.is_too_old(slot) || !has_excuse {
            return false;
        }
        self.marks.reach(mark);
        self.install_current(slot);
        self.restart_later(slot);
        true
    }

    /// What a member is handed must be spoken by the cluster and by its build; false if its build
    /// stopped at it.
    pub(crate) fn check_spoken(&mut self, slot: Slot, group: GroupId, entries: &[Entry]) -> bool {
        if self.witness.level() >= LEVEL && !self.is_old(slot) {
            return true;
        }
        let kind = self.process(slot).appliers.kind(group);
        let Some((index, needed)) = highest_level(&kind, entries) else { return true };
        if needed > self.witness.level().max(FIRST_FEATURE_LEVEL) {
            let level = self.witness.level();
            let detail = format!("{group} entry {index} is of level {needed}, the cluster {level}");
            self.violate("nothing is written before all understand it", detail);
        } else if needed > self.nodes[slot].config.feature_level
            && !self.excuse_old_build(slot, Mark::OldBuildStopped)
        {
            let detail = format!("node {} {group} entry {index} is of level {needed}", slot + 1);
            self.violate("a member is handed nothing beyond its build", detail);
        }
        !self.is_over() && self.nodes[slot].is_up()
    }

    /// A member stands at this index of the consistent core.
    pub(crate) fn witness_level(&mut self, slot: Slot) {
        let Some(process) = &self.nodes[slot].process else { return };
        let level = process.core().feature_level();
        let before = self.witness.level();
        let position = process.appliers.chain_hash(GroupId::CONSISTENT_CORE);
        let index = position.map_or(0, |(position, _)| position.index);
        let checked = self.witness.level_at(slot, index, level);
        self.check(checked);
        if before < level && level > 1 && self.phase == Phase::Safety {
            self.marks.reach(Mark::LevelRaisedUnderLoad);
        }
        if level > self.nodes[slot].config.feature_level {
            let detail = format!("node {} runs on although the level is {level}", slot + 1);
            self.violate("a build that speaks less than the cluster stops", detail);
        }
    }

    /// The handshake of two that want to connect: whether both let the other in.
    pub(crate) fn shake_hands(&mut self, a: Slot, b: Slot) -> bool {
        let refused = [(a, b), (b, a)].into_iter().any(|(caller, called)| {
            let (caller, called) = (&self.nodes[caller], &self.nodes[called]);
            let Some(process) = &called.process else { return false };
            let core = process.core();
            let cluster_feature_level = core.feature_level();
            let local = LocalMember { cluster_id: CLUSTER, id: called.id, cluster_feature_level };
            let hello = Hello {
                protocol_version: PROTOCOL_VERSION,
                cluster_id: CLUSTER,
                sender: caller.id,
                receiver: called.id,
                feature_level: caller.config.feature_level,
                directory_id: caller.config.member.directory_id,
            };
            local.check(&hello).is_err()
        });
        if refused {
            self.marks.reach(Mark::OldBuildNotConnected);
        }
        !refused
    }

    /// The planted bug: the log machine is told that every member speaks the new level.
    pub(crate) fn ignore_gate(&mut self, slot: Slot) {
        if !self.is_old(slot) {
            self.tell(slot, LogEvent::FeatureLevel { level: LEVEL, possible: LEVEL });
        }
    }
}

/// The entry that needs the highest level.
fn highest_level(kind: &Kind, entries: &[Entry]) -> Option<(u64, u32)> {
    let level = |entry: &Entry| match &entry.payload {
        Payload::Command(command) => Some((entry.position.index, level_of(kind, command)?)),
        Payload::Barrier | Payload::Membership(_) => None,
    };
    entries.iter().filter_map(level).max_by_key(|(_, level)| *level)
}

/// The feature level from which members understand a logged command.
fn level_of(kind: &Kind, logged: &Bytes) -> Option<u32> {
    let command = Envelope::decode(logged.clone()).ok()?.command;
    let needs = match FrameCommand::decode(&command).ok()? {
        Some(of_frame) => of_frame.needs(),
        None => kind.needs(&command).ok()?,
    };
    Some(needs.feature_level)
}
