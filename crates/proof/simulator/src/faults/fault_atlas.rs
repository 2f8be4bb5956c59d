//! Fault atlas: the members that may have lost data, kept so few that any quorum can do without
//! them (the atlas of TigerBeetle's storage faults).
//!
//! A member is afflicted from the moment its disk reads wrong until it has recovered everything
//! that it may have lost. A member marked as damaged does not vote, and counts as afflicted too.
//! All other members have lost nothing, so together they hold everything that was acknowledged.

use crate::cluster::disk::Crash;
use crate::cluster::network::Slot;
use crate::cluster::world::World;
use crate::feature::Feature;
use crate::mark::Mark;
use cluster::ReplicationFactor;
use std::collections::BTreeSet;
use wal::FileId;

/// The members that have lost something.
#[derive(Default)]
pub(crate) struct FaultAtlas {
    afflicted: BTreeSet<Slot>,
}

impl World {
    /// Lets synced sectors of a disk rot, if a minority is afflicted then.
    pub(crate) fn corrupt(&mut self, slot: Slot) {
        self.review_atlas();
        let mut afflicted = self.faults.atlas.afflicted.clone();
        afflicted.insert(slot);
        // A founded group may lose one of its three, however many members there are.
        let founding = [
            Feature::FOUNDING,
            Feature::TOPICS,
            Feature::TABLES,
            Feature::STRUCTURES,
            Feature::WORKFLOWS,
            Feature::SQL,
            Feature::JOBS,
            Feature::SLOTS,
            Feature::FILES,
            Feature::ARCHIVE,
        ];
        let founds = founding.iter().any(|feature| self.swarm.features.contains(feature));
        let members = self.nodes.len() - self.swarm.spares;
        let voters = if founds { members.min(ReplicationFactor::Three.voters()) } else { members };
        let is_minority = afflicted.len() <= (voters - 1) / 2;
        if is_minority && self.nodes[slot].disk.rot() {
            self.faults.atlas.afflicted = afflicted;
            self.marks.reach(Mark::SyncedSectorRotten);
            self.detail(|| format!("synced sectors of node {slot} rot"));
            if self.fault_rng.flip() {
                // Before what rotted is cut away unread.
                self.crash_and_restart(slot, Crash::Kill);
            }
        }
    }

    /// Removes the members that have recovered everything.
    fn review_atlas(&mut self) {
        let nodes = &self.nodes;
        let before = self.faults.atlas.afflicted.len();
        self.faults.atlas.afflicted.retain(|slot| {
            let node = &nodes[*slot];
            let process = node.process.as_ref();
            let is_whole = process.is_some_and(|p| p.log.status().damaged.is_empty());
            node.disk.is_rotten() || !is_whole
        });
        if self.faults.atlas.afflicted.len() < before {
            self.marks.reach(Mark::DamageHealed);
        }
    }

    /// The members that may be unable to vote.
    pub(crate) fn afflicted(&mut self) -> BTreeSet<Slot> {
        self.review_atlas();
        self.faults.atlas.afflicted.clone()
    }

    /// A member stops, or does not start, with this sentence: right if it names a place that reads
    /// wrong. One that may have lost a vote would have to be replaced; here its disk is repaired
    /// before it has said anything.
    pub(crate) fn excuse_rotten(&mut self, slot: Slot, sentence: &str, mark: Mark) -> bool {
        let disk = &self.nodes[slot].disk;
        let reads_wrong = |(file, offset)| {
            // A file is missing, too, if what gave it up reads wrong, and was written last.
            disk.is_rotten_at(file, offset) || disk.is_rotten() && !disk.has(file)
        };
        if !place_named(sentence).is_some_and(reads_wrong) {
            return false;
        }
        self.marks.reach(mark);
        if self.nodes[slot].is_up() {
            self.crash(slot, Crash::Kill);
        } else {
            self.nodes[slot].disk.heal_rot();
        }
        self.restart_later(slot);
        true
    }
}

/// The file and the byte that a sentence of the log calls corrupt (`wal::WalError`).
fn place_named(sentence: &str) -> Option<(FileId, usize)> {
    let (_, rest) = sentence.split_once("log file ")?;
    let (file, rest) = rest.split_once(" is corrupt at byte ")?;
    let offset = rest.split(|c: char| !c.is_ascii_digit()).next()?;
    Some((FileId(file.parse().ok()?), offset.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use wal::{Damage, WalError};

    #[test]
    fn a_sentence_of_the_log_names_its_place() {
        let damage = Damage { file: FileId(7), offset: 4_096 };
        let detail = "batch 3 is not there".to_string();
        let lost = WalError::StateLost { damage: damage.clone(), detail: detail.clone() };
        let corrupt = WalError::Corrupt { damage, detail };
        for sentence in [lost.to_string(), format!("cannot start: {corrupt}")] {
            assert_eq!(place_named(&sentence), Some((FileId(7), 4_096)), "{sentence}");
        }
        assert_eq!(place_named("g1 contradicts what others committed at index 7"), None);
    }
}
