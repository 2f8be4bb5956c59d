//! Features: what a seed exercises beside keys and watches.
//!
//! A seed draws a few, since one that does everything does little of each; none shifts what
//! another draws. Here are those of the cluster itself. Each workload declares its own.

use crate::workloads::WORKLOADS;
use determinism::{Chance, Seed};
use std::collections::BTreeSet;
use std::fmt;

/// Something that a service offers, or that is done to the cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Feature {
    /// Names its random streams. Invariant: unique, and never changed.
    pub number: u64,
    name: &'static str,
    chance: Chance,
    /// Whether it brings requests of its own, many a second.
    pub(crate) is_busy: bool,
    /// The narrowest draw that has it.
    draw: FeatureDraw,
}

/// Which features a seed draws from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FeatureDraw {
    /// Those of recorded seeds, which keep their runs when a feature is added.
    Recorded,
    /// All, as in `quorate sim`.
    All,
}

impl Feature {
    /// Members of an old build are replaced one by one.
    pub const ROLLING_UPGRADE: Feature = Feature::new(0, "RollingUpgrade", 25).busy();
    /// Members are replaced, one machine after the other.
    pub const MEMBERSHIP: Feature = Feature::new(3, "Membership", 25).busy();
    /// Disks read wrong what was synced, and removed files come back.
    pub const ROT: Feature = Feature::new(7, "Rot", 30);
    /// Members are in regions far from each other.
    pub const WAN: Feature = Feature::new(8, "Wan", 10);
    /// Links form rings and bridges, clog, or lose one kind of message.
    pub const TANGLES: Feature = Feature::new(9, "Tangles", 30);
    /// Processes crash or are cut off at chosen steps, and leaders are overthrown.
    pub const AMBUSHES: Feature = Feature::new(10, "Ambushes", 30);
    /// Disks may have no room for a second copy of a group.
    pub const TIGHT_DISKS: Feature = Feature::new(27, "TightDisks", 30);
    /// Writes go straight to the decider while the log machine of their leader sleeps.
    pub const DIRECT_WRITES: Feature = Feature::new(151, "DirectWrites", 80).late();
    /// Members keep non-voting copies of the groups that are not sharded.
    pub const COPIES: Feature = Feature::new(191, "Copies", 65).late();
    /// The last of the first members has turned its copies off.
    pub const MIXED_COPIES: Feature = Feature::new(192, "MixedCopies", 25).late();
}

const OF_THE_CLUSTER: &[Feature] = &[
    Feature::ROLLING_UPGRADE,
    Feature::MEMBERSHIP,
    Feature::ROT,
    Feature::WAN,
    Feature::TANGLES,
    Feature::AMBUSHES,
    Feature::TIGHT_DISKS,
    Feature::DIRECT_WRITES,
    Feature::COPIES,
    Feature::MIXED_COPIES,
];

impl Feature {
    /// A feature that so many seeds in a hundred draw.
    pub(crate) const fn new(number: u64, name: &'static str, percent: u32) -> Feature {
        let (chance, draw) = (Chance::percent(percent), FeatureDraw::Recorded);
        Feature { number, name, chance, is_busy: false, draw }
    }

    /// The same, but recorded seeds do not draw it.
    pub(crate) const fn late(self) -> Feature {
        Feature { draw: FeatureDraw::All, ..self }
    }

    /// The same, with many requests a second.
    pub(crate) const fn busy(self) -> Feature {
        Feature { is_busy: true, ..self }
    }

    /// All of them.
    pub fn all() -> impl Iterator<Item = Feature> {
        let of_workloads = WORKLOADS.iter().flat_map(|workload| workload.features());
        OF_THE_CLUSTER.iter().chain(of_workloads).copied()
    }

    /// Those that a seed exercises.
    pub(crate) fn draw(seed: Seed, among: FeatureDraw) -> BTreeSet<Feature> {
        let is_drawn = |one: &Feature| {
            one.draw <= among && seed.stream("feature", one.number).chance(one.chance)
        };
        let mut drawn: BTreeSet<Feature> = Feature::all().filter(is_drawn).collect();
        WORKLOADS.iter().for_each(|workload| workload.reconcile(&mut drawn));
        drawn
    }
}

impl fmt::Debug for Feature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
