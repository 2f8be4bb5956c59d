//! Workloads: each service brings its kinds of groups, its features, its clients and its judge.
//!
//! The cluster knows a service only through [`Workload`]. A workload keeps its state by type: what
//! clients were told in `Judges::of`, what is lost with a process in `Process::workloads`, and
//! anything else in `World::workloads`. `redis` is a short example.

mod available;
pub(crate) mod backups;
pub(crate) mod files;
mod jobs;
mod keys;
mod members;
pub(crate) mod redis;
pub(crate) mod roster;
mod slots;
pub(crate) mod sql;
mod tables;
mod tallies;
pub(crate) mod topics;
mod workflows;

pub(crate) use tallies::CODE as TALLY_KIND;

use crate::cluster::front_end::Origin;
use crate::cluster::judges::Judges;
use crate::cluster::network::{Packet, Slot};
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::faults::mutant::Mutant;
use crate::feature::Feature;
use crate::run::Options;
use crate::swarm::Swarm;
use crate::workloads::roster::Roster;
use bytes::Bytes;
use clocks::{GroupId, NodeId, Term};
use consensus::{Entry, Payload};
use determinism::{Instant, Rng, Seed};
use replica::LogEvent;
use std::collections::BTreeSet;
use store::{Envelope, FrameCommand, Kind, Parcel};

/// All workloads. A new one comes last, so that recorded seeds keep their clients.
///
/// Tests that reach this list belong in `tests`: as unit tests, they would have the whole simulator
/// compiled a second time.
pub(crate) const WORKLOADS: &[&dyn Workload] = &[
    &keys::Keys,
    &members::Members,
    &tallies::Tallies,
    &topics::Topics,
    &tables::Tables,
    &redis::Redis,
    &workflows::Workflows,
    &sql::Sql,
    &available::Available,
    &jobs::Jobs,
    &slots::Slots,
    &files::Files,
    &backups::Backups,
];

/// A service in the simulator. Most need only the first four methods and `check_final`.
pub(crate) trait Workload {
    /// The features that a seed may draw for it.
    fn features(&self) -> &'static [Feature];

    /// The kinds of groups that it founds. A kind without clients is left out, since each has an
    /// applier that takes its turn. `bug` is the one that is planted in this build.
    fn kinds(&self, _features: &BTreeSet<Feature>, _bug: Option<Mutant>) -> Vec<Kind> {
        Vec::new()
    }

    /// Adds its clients.
    fn clients(&self, roster: &mut Roster<'_>);

    /// Entries are committed. Each is shown once, when the first member applies it.
    fn on_committed(&self, _: &mut Judges, _: &Committed<'_>) -> Result<(), Violation> {
        Ok(())
    }

    /// Judges the run. All members are up and have applied the same entries.
    fn check_final(&self, _: &mut World) -> Result<(), Violation> {
        Ok(())
    }

    /// Adds or removes drawn features that depend on each other.
    fn reconcile(&self, _drawn: &mut BTreeSet<Feature>) {}

    /// Changes the world for a feature that was drawn.
    fn shape(&self, _: Feature, _: &mut Swarm, _: &mut Rng) {}

    /// The world is created, and no process has started.
    fn on_created(&self, _: &mut World, _: Seed) {}

    /// May run the world for a while and replace it, before the run that is judged.
    fn before_run(&self, _: &mut World, _: Seed, _: &Options) {}

    /// A process has started. The tasks of its leaders begin here.
    fn on_started(&self, _: &mut World, _: Slot) {}

    /// A process has ended.
    fn on_crashed(&self, _: &mut World, _: Slot) {}

    /// A member has become the leader of a group.
    fn on_elected(&self, _: &mut World, _: GroupId, _: Term) {}

    /// A log machine has published its marks (`Process::leased_reads`). Its effects come next.
    fn on_log_marks(&self, _: &mut World, _: Slot) {}

    /// The groups are restored to this cut and converted for a new cluster, which has not started.
    fn on_refounded(&self, _: &mut World, _: &archive::Cut) {}

    /// A request is about to reach a member's core. A planted bug may change it.
    fn on_request(&self, _: &mut World, _: Origin, _: &mut replica::Request) {}

    /// An applier reports to its log machine. A planted bug may change the report.
    fn on_applier_report(&self, _: &mut World, _: Slot, _: &mut LogEvent) {}

    /// A state machine tells its member of a change.
    fn on_event(&self, _: &mut World, _: Slot, _: GroupId, _: &Parcel) {}

    /// A packet of `World::send_for_workload` has reached a process.
    fn on_packet(&self, _: &mut World, _: &Packet) {}

    /// Whether the member in a slot may propose the removal of another one. Asked until it may.
    fn may_remove(&self, _: &mut World, _via: Slot, _: NodeId) -> bool {
        true
    }

    /// Checks what should have happened by now, after each response to a client.
    fn check_deadlines(&self, _: &mut Judges, _now: Instant) -> Result<(), Violation> {
        Ok(())
    }

    /// A quorum is healed.
    fn on_healed(&self, _: &mut World) {}

    /// Checks that the healed quorum has made progress.
    fn check_progress(&self, _: &mut World) -> Result<(), Violation> {
        Ok(())
    }

    /// Whether nothing of it is under way. Asked at the end of a run until it is so.
    fn is_settled(&self, _: &mut World) -> bool {
        true
    }

    /// The same, for a workload that can name the promise that is broken if it never settles.
    fn check_settled(&self, _: &mut World) -> Result<(), Violation> {
        Ok(())
    }
}

/// Entries of one group that no member had applied before.
pub(crate) struct Committed<'a> {
    pub(crate) group: GroupId,
    /// The code of the group's kind.
    pub(crate) kind: u8,
    pub(crate) entries: &'a [Entry],
    pub(crate) now: Instant,
}

impl Committed<'_> {
    /// The envelopes of all commands.
    pub(crate) fn envelopes(&self) -> impl Iterator<Item = Envelope> {
        self.entries.iter().filter_map(|entry| match &entry.payload {
            Payload::Command(command) => Envelope::decode(command.clone()).ok(),
            Payload::Barrier | Payload::Membership(_) => None,
        })
    }

    /// The commands for the state machine, if the group is of this kind.
    pub(crate) fn commands(&self, kind: u8) -> impl Iterator<Item = Bytes> {
        let envelopes = (self.kind == kind).then(|| self.envelopes()).into_iter().flatten();
        let commands = envelopes.map(|envelope| envelope.command);
        commands.filter(|command| matches!(FrameCommand::decode(command), Ok(None)))
    }
}

/// The kinds of groups that a build can found.
pub(crate) fn kinds(features: &BTreeSet<Feature>, bug: Option<Mutant>) -> Vec<Kind> {
    WORKLOADS.iter().flat_map(|workload| workload.kinds(features, bug)).collect()
}
