//! Non-voting copies: which members keep them, and what must hold for them.
//!
//! Reads at a copy are judged by the checkers of each service. Not here: reads at a member without
//! a usable copy (`remote_copies`).

use crate::cluster::network::Slot;
use crate::cluster::process::Process;
use crate::cluster::world::World;
use crate::faults::membership_nemesis::FIRST_FOUNDED;
use crate::feature::Feature;
use crate::mark::Mark;
use crate::swarm::Swarm;
use crate::workloads::TALLY_KIND;
use clocks::{GroupId, NodeId};
use cluster::limits::GROUPS_MAX;
use replica::{CopyRoom, CopySettings, GroupStatus, LogEvent};
use std::collections::BTreeSet;

/// Those of production, and tallies.
const KINDS: [u8; 5] =
    [sql_rows::CODE, structures::CODE, workflows::CODE, s3_files::CODE, TALLY_KIND];

pub(crate) fn settings(swarm: &Swarm, slot: Slot) -> CopySettings {
    if !swarm.features.contains(&Feature::COPIES) {
        return CopySettings::default();
    }
    let is_off = swarm.features.contains(&Feature::MIXED_COPIES) && slot + 1 == swarm.nodes;
    CopySettings { kinds: KINDS.into(), keeps: !is_off }
}

impl World {
    /// Every copy seems to fit. Full and tight disks then make members drop theirs.
    pub(crate) fn tell_copy_room(&mut self, slot: Slot) {
        if self.swarm.features.contains(&Feature::COPIES) {
            let groups = (FIRST_FOUNDED.0..).take(GROUPS_MAX).map(|id| (GroupId(id), 0));
            let room = CopyRoom { free_bytes: u64::MAX, group_bytes: groups.collect() };
            self.tell(slot, LogEvent::CopyRoom(room));
        }
    }

    /// The learners that a group must have once all is healed, as a process knows the groups.
    pub(crate) fn copies_due(&self, process: &Process, group: &GroupStatus) -> BTreeSet<NodeId> {
        let groups = process.core().groups().expect("memory does not fail");
        let kind = groups.get(&group.group).map(|founded| founded.kind);
        let first = groups.values().find(|founded| Some(founded.kind) == kind);
        let Some(founded) = first.filter(|first| first.id == group.group) else {
            return BTreeSet::new();
        };
        let keepers = self.nodes.iter().filter(|node| {
            let CopySettings { kinds, keeps } = &node.config.copies;
            *keeps && kinds.contains(&founded.kind) && !group.membership.is_voter(node.id)
        });
        let table = process.core().member_table().expect("memory does not fail");
        let drained = table.map(|table| table.drained).unwrap_or_default();
        keepers.map(|node| node.id).filter(|id| !drained.contains(id)).collect()
    }

    /// Readers of a group are sent to this member's own state, or away from it.
    pub(crate) fn mark_copy(&mut self, slot: Slot, group: GroupId, is_here: bool) {
        if !self.swarm.features.contains(&Feature::COPIES) {
            return;
        }
        let groups = self.process(slot).log.status().groups;
        let id = self.nodes[slot].id;
        let is_copy = |one: &GroupStatus| {
            one.group == group && one.membership.learners.contains(&id) && !one.is_recovering
        };
        if groups.iter().any(is_copy) {
            self.marks.reach(if is_here { Mark::CopyUsed } else { Mark::CopyLagged });
        }
    }
}
