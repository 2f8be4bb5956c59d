//! Available databases: each member changes its own copy, and gossip merges the copies.
//!
//! A process runs the shipped keeper (`keeper_host`) and the shipped tasks around it
//! (`gossip_host`), which reach other members over the cluster's links (`questions`). The judge
//! follows each batch that a keeper syncs.
//!
//! Not here: damaged journals and their salvage, and backup files. Tests with real processes have
//! them.

pub(super) mod archived_copy;
pub(super) mod archiving;
mod clients;
mod documents;
mod gossip_host;
mod history;
mod judge;
mod keeper_host;
mod member;
mod questions;

use crate::cluster::network::{Packet, Slot};
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::feature::Feature;
use crate::workloads::Workload;
use crate::workloads::available::clients::{
    AvailableClient, DocumentDatabases, Mixed, Registers, Sessions,
};
use crate::workloads::available::judge::AvailableJudge;
use crate::workloads::roster::Roster;
use clocks::{GroupId, NodeId};
use determinism::Seed;
use replica::LogEvent;
use std::collections::BTreeSet;

impl Feature {
    /// Members change the keys of available databases alone, and merge their changes.
    pub const AVAILABLE: Feature = Feature::new(60, "Available", 15);
    /// Strings are read and written through a quorum view.
    pub const QUORUM_VIEWS: Feature = Feature::new(61, "QuorumViews", 50);
    /// Members keep little for those that are away, which then compare whole states.
    pub const SHORT_LOGS: Feature = Feature::new(62, "ShortLogs", 50);
    /// A member may start on an older copy of its available databases.
    pub const OLDER_DISKS: Feature = Feature::new(63, "OlderDisks", 30);
    /// Editors share Yjs documents, which lie in available databases.
    pub const DOCUMENTS: Feature = Feature::new(64, "Documents", 50);
    /// A member that starts again waits for the others, and may go on in its last origin.
    pub const RESUMPTION: Feature = Feature::new(65, "Resumption", 80);
}

const MIXED_CLIENTS: usize = 5;
const SESSION_CLIENTS: usize = 3;
const REGISTER_CLIENTS: usize = 6;

pub(super) struct Available;

impl Workload for Available {
    fn features(&self) -> &'static [Feature] {
        &[
            Feature::AVAILABLE,
            Feature::QUORUM_VIEWS,
            Feature::SHORT_LOGS,
            Feature::OLDER_DISKS,
            Feature::DOCUMENTS,
            Feature::RESUMPTION,
        ]
    }

    fn clients(&self, roster: &mut Roster<'_>) {
        roster.add(Feature::AVAILABLE, MIXED_CLIENTS, |_, rng| AvailableClient::new(Mixed, rng));
        roster.add(Feature::AVAILABLE, SESSION_CLIENTS, |_, rng| {
            AvailableClient::new(Sessions::default(), rng)
        });
        roster.add(Feature::QUORUM_VIEWS, REGISTER_CLIENTS, |number, rng| {
            AvailableClient::new(Registers::new(number), rng)
        });
        roster.add(Feature::DOCUMENTS, 1, |_, rng| AvailableClient::new(DocumentDatabases, rng));
    }

    fn check_final(&self, world: &mut World) -> Result<(), Violation> {
        let copies = member::copies(world);
        judge(world).check_final(&copies)?;
        documents::check_final(world, &copies)
    }

    fn reconcile(&self, drawn: &mut BTreeSet<Feature>) {
        if !drawn.contains(&Feature::AVAILABLE) {
            drawn.retain(|feature| !self.features().contains(feature));
        }
        // Quorums and changes of members rely on what a member has acknowledged.
        let depend_on_disks = [Feature::QUORUM_VIEWS, Feature::MEMBERSHIP, Feature::OPERATOR];
        if depend_on_disks.iter().any(|feature| drawn.contains(feature)) {
            drawn.remove(&Feature::OLDER_DISKS);
        }
        // So do editors that close a saved document. And a member would give the numbers of changes
        // again that no disk has any more, which the judge keeps.
        if drawn.contains(&Feature::OLDER_DISKS) {
            drawn.remove(&Feature::DOCUMENTS);
            drawn.remove(&Feature::RESUMPTION);
        }
    }

    fn on_created(&self, world: &mut World, seed: Seed) {
        if is_on(world) {
            questions::plan_outage(world);
        }
        if world.swarm.features.contains(&Feature::DOCUMENTS) {
            documents::begin(world, seed);
        }
    }

    fn on_started(&self, world: &mut World, slot: Slot) {
        if is_on(world) {
            member::follow_core(world, slot);
        }
    }

    fn on_applier_report(&self, world: &mut World, slot: Slot, event: &mut LogEvent) {
        let is_of_core = matches!(
            event,
            LogEvent::Applied { group: GroupId::CONSISTENT_CORE, .. } | LogEvent::MemberTable(_)
        );
        if is_of_core && is_on(world) {
            world.in_process(slot, 0, move |world| member::follow_core(world, slot));
        }
    }

    fn on_packet(&self, world: &mut World, packet: &Packet) {
        questions::receive(world, packet);
    }

    fn may_remove(&self, world: &mut World, via: Slot, member: NodeId) -> bool {
        member::is_released(world, via, member)
    }

    fn check_settled(&self, world: &mut World) -> Result<(), Violation> {
        if is_on(world) {
            member::check_settled(world)?;
        }
        documents::check_settled(world)
    }
}

fn is_on(world: &World) -> bool {
    world.swarm.features.contains(&Feature::AVAILABLE)
}

fn judge(world: &mut World) -> &mut AvailableJudge {
    world.judges.of()
}
