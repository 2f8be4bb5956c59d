//! Profiles: what kind of world a seed draws, from one without faults to ones beyond the promises.
//!
//! A promise has limits (docs/reference/guarantees.md). In the two profiles beyond them a violation
//! is expected, and one that is not found says that the checks are hollow.

use crate::faults::fault_kind::FaultKind;
use crate::faults::mutant::Mutant;
use crate::feature::Feature;
use crate::swarm::Swarm;
use determinism::{MILLISECOND, SECOND};
use std::collections::BTreeSet;

/// A kind of world.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Profile {
    /// Nothing goes wrong.
    Calm,
    /// Every seed draws which faults there are, and how often.
    #[default]
    Swarm,
    /// All faults that any seed may draw, each at its highest rate.
    Hostile,
    /// Members are far apart: tens of milliseconds one way.
    Wan,
    /// Groups are founded in every seed, and members replaced, so that in the end no founder of the
    /// cluster may be left.
    Founding,
    /// Every seed has an archive, and is restored to one of its cuts or replaced by a standby.
    Archive,
    /// Monotonic clocks differ in rate by more than the bound that leases rely on.
    BeyondClockBound,
    /// Disks acknowledge a sync before anything is durable, and all machines lose power together.
    LyingFsync,
}

impl Profile {
    /// All of them, with the names that people give them.
    pub const ALL: [(&'static str, Profile); 8] = [
        ("calm", Profile::Calm),
        ("swarm", Profile::Swarm),
        ("hostile", Profile::Hostile),
        ("wan", Profile::Wan),
        ("founding", Profile::Founding),
        ("archive", Profile::Archive),
        ("beyond-clock-bound", Profile::BeyondClockBound),
        ("lying-fsync", Profile::LyingFsync),
    ];

    /// Whether it goes beyond what is promised, so that a violation must be found.
    #[must_use]
    pub const fn is_beyond_promises(self) -> bool {
        matches!(self, Profile::BeyondClockBound | Profile::LyingFsync)
    }

    /// Adds what every seed exercises in such a world.
    pub(crate) fn add_features(self, features: &mut BTreeSet<Feature>) {
        if self == Profile::Archive {
            features.extend([Feature::ARCHIVE, Feature::POINT_IN_TIME]);
            features.remove(&Feature::RESTORES);
        }
        if !features.contains(&Feature::ARCHIVE) {
            features.remove(&Feature::STANDBY);
        }
        if self != Profile::Founding {
            return;
        }
        features.insert(Feature::FOUNDING);
        if !features.contains(&Feature::OPERATOR) {
            features.insert(Feature::MEMBERSHIP);
            features.remove(&Feature::ROT);
            features.remove(&Feature::TIGHT_DISKS);
        }
    }

    pub(crate) fn shape(self, swarm: &mut Swarm) {
        match self {
            Profile::Swarm | Profile::Founding | Profile::Archive => {}
            Profile::Calm => {
                // What a feature is made of stays.
                let is_planned =
                    |kind: &FaultKind| matches!(kind, FaultKind::Upgrade | FaultKind::Replacement);
                swarm.faults.retain(|kind, _| is_planned(kind));
                swarm.archive.iter_mut().for_each(|archive| archive.calm());
            }
            Profile::Hostile => {
                for kind in FaultKind::ALL {
                    swarm.faults.insert(kind, 2 * kind.mean_interval());
                }
            }
            Profile::Wan => {
                let timing = &mut swarm.timing;
                timing.heartbeat_interval = 500 * MILLISECOND;
                timing.election_timeout = 5 * SECOND;
                timing.lease = timing.lease.min(2 * timing.heartbeat_interval);
                swarm.network.min_delay = 40 * MILLISECOND;
                swarm.network.mean_jitter = swarm.network.mean_jitter.max(2 * MILLISECOND);
                swarm.sizes.inflight_messages = swarm.sizes.inflight_messages.max(16);
                swarm.sizes.append_entries = swarm.sizes.append_entries.max(64);
                swarm.sizes.append_bytes = swarm.sizes.append_bytes.max(64 << 10);
                swarm.clients.timeout = 4 * SECOND;
                swarm.clients.clients_per_node *= 3;
            }
            Profile::BeyondClockBound => {
                Mutant::ClocksBeyondBound.shape(swarm);
                Mutant::ClocksBeyondBound.plant(swarm);
            }
            Profile::LyingFsync => {
                Mutant::NoSync.shape(swarm);
                Mutant::NoSync.plant(swarm);
            }
        }
    }
}
