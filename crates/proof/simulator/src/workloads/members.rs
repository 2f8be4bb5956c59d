//! Members: an operator adds and removes members and changes the replication factor, empty
//! nodes join by themselves, and leaders hand their groups over.
//!
//! Not here: the judge. The cluster checks every change of membership, whatever caused it.

mod applicants;
mod factor_client;
mod founding;
mod handover_client;

use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::faults::membership_operator::{Operator, SPARES};
use crate::feature::Feature;
use crate::swarm::{KEYSPACES, Swarm};
use crate::workloads::Workload;
use crate::workloads::members::factor_client::FactorClient;
use crate::workloads::members::handover_client::HandoverClient;
use crate::workloads::roster::{Roster, Round};
use cluster::ReplicationFactor;
use determinism::{Rng, SECOND, Seed};
use std::collections::BTreeSet;

impl Feature {
    /// Members come and go, and the cluster grows and shrinks.
    pub const OPERATOR: Feature = Feature::new(5, "Operator", 20).busy();
    /// Leaders hand their groups over.
    pub const HANDOVERS: Feature = Feature::new(6, "Handovers", 20);
    /// The replication factor changes between three and five, given five machines.
    pub const FIVE_REPLICAS: Feature = Feature::new(139, "FiveReplicas", 70).late();
    /// With `OPERATOR`: empty nodes found, join and replace themselves, in the operator's place.
    pub const SELF_JOINS: Feature = Feature::new(205, "SelfJoins", 40).late();
}

pub(super) struct Members;

impl Workload for Members {
    fn features(&self) -> &'static [Feature] {
        &[Feature::OPERATOR, Feature::HANDOVERS, Feature::FIVE_REPLICAS, Feature::SELF_JOINS]
    }

    fn clients(&self, roster: &mut Roster<'_>) {
        roster.round = Round::First;
        if !roster.features.contains(&Feature::SELF_JOINS) {
            roster.add(Feature::OPERATOR, 1, |_, rng| Operator::new(rng));
        }
        roster.round = Round::Second;
        for group in KEYSPACES {
            roster.add(Feature::HANDOVERS, 1, move |_, rng| HandoverClient::new(group, rng));
        }
        roster.round = Round::Last;
        roster.add(Feature::FIVE_REPLICAS, 1, |_, rng| FactorClient::new(rng));
    }

    fn on_created(&self, world: &mut World, seed: Seed) {
        if world.swarm.features.contains(&Feature::SELF_JOINS) {
            world.check_told(founding::check(seed));
            world.after(2 * SECOND, World::disturb_by_applicants);
        }
    }

    fn on_refounded(&self, world: &mut World, _: &archive::Cut) {
        applicants::on_refounded(world);
    }

    fn check_settled(&self, world: &mut World) -> Result<(), Violation> {
        applicants::check_settled(world)
    }

    fn reconcile(&self, drawn: &mut BTreeSet<Feature>) {
        if drawn.contains(&Feature::OPERATOR) {
            // One of them at a time.
            drawn.remove(&Feature::MEMBERSHIP);
        } else {
            drawn.remove(&Feature::SELF_JOINS);
        }
        if drawn.contains(&Feature::OPERATOR) || drawn.contains(&Feature::MEMBERSHIP) {
            // A member that lost its disk or that joins already weakens the quorum: no other may
            // rot.
            drawn.remove(&Feature::ROT);
        }
        let loses_members = [Feature::OPERATOR, Feature::MEMBERSHIP, Feature::ROT];
        if loses_members.iter().any(|feature| drawn.contains(feature)) {
            // A member that has given up its copy weakens the quorum as well.
            drawn.remove(&Feature::TIGHT_DISKS);
        }
    }

    fn shape(&self, feature: Feature, swarm: &mut Swarm, _: &mut Rng) {
        if feature == Feature::OPERATOR || feature == Feature::SELF_JOINS {
            swarm.features.insert(Feature::OPERATOR);
            swarm.spares = SPARES;
        }
        let is_small = swarm.nodes + swarm.spares < ReplicationFactor::Five.voters();
        if feature == Feature::FIVE_REPLICAS && is_small {
            swarm.features.remove(&feature);
        }
    }
}
