//! Backups: every process runs the shipped archiver, clients take cuts of their own, and the
//! cluster is replaced by one that is restored to a random cut.
//!
//! Cuts are checked against their definition (`timeline`), manifests when they are created
//! (`judge`), and the whole archive by restores (`audits`). The judges of all other workloads check
//! the restored cluster (`point_in_time`), or the promoted standby (`promotion`).

mod audits;
mod cut_client;
mod judge;
mod object_store;
mod point_in_time;
mod promotion;
mod relay_client;
mod repairs;
pub(super) mod restored_member;
pub(crate) mod settings;
mod standby_node;
mod timeline;

use crate::cluster::front_end::Origin;
use crate::cluster::judges::Judges;
use crate::cluster::network::Slot;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::faults::rolling_upgrade::LEVEL;
use crate::feature::Feature;
use crate::run::Options;
use crate::swarm::Swarm;
use crate::workloads::available::archived_copy::ArchivedCopy;
use crate::workloads::roster::Roster;
use crate::workloads::{Committed, Workload, available};
use archive::{Archive, Archiver, Gather, Leaderless, Settings};
use clocks::GroupId;
use cut_client::CutClient;
use determinism::{Rng, Seed};
use judge::{ArchiveJudge, Take};
use object_store::RemoteStore;
use relay_client::RelayClient;
use replica::{Ask, CutAsk, FlowId, LogEvent};
use settings::ArchiveProfile;
use std::collections::BTreeSet;
use std::sync::Arc;
use store::Kind;
use timeline::{Moment, Timeline};

impl Feature {
    /// The cluster writes a continuous backup to a store that fails.
    pub const ARCHIVE: Feature = Feature::new(90, "Archive", 30).late();
    /// It is restored to a random cut of that backup, and all clients go on.
    pub const POINT_IN_TIME: Feature = Feature::new(91, "PointInTime", 75).late();
    /// A standby follows that backup and is promoted, in place of the restore.
    pub const STANDBY: Feature = Feature::new(140, "Standby", 50).late();
    /// That backup is repaired now and then, and its logs soon get new bases.
    pub const ARCHIVE_REPAIRS: Feature = Feature::new(195, "ArchiveRepairs", 40).late();
}

const RELAY_CLIENTS: usize = 2;
const CUT_CLIENTS: usize = 3;
const CORE: GroupId = GroupId::CONSISTENT_CORE;
const SOUND: &str = "memory does not fail";

/// The archiver's task in a process.
#[derive(Default)]
struct ArchiverTask {
    flow: Option<FlowId>,
    /// When its last attempt at a cut began.
    cut_begun: Moment,
}

pub(super) struct Backups;

impl Workload for Backups {
    fn features(&self) -> &'static [Feature] {
        &[Feature::ARCHIVE, Feature::POINT_IN_TIME, Feature::STANDBY, Feature::ARCHIVE_REPAIRS]
    }

    fn clients(&self, roster: &mut Roster<'_>) {
        roster.add(Feature::ARCHIVE, RELAY_CLIENTS, RelayClient::new);
        roster.add(Feature::ARCHIVE, CUT_CLIENTS, |_, rng| CutClient::new(rng));
    }

    fn on_committed(
        &self,
        judges: &mut Judges,
        committed: &Committed<'_>,
    ) -> Result<(), Violation> {
        if judges.workloads.get::<Timeline>().is_some() {
            judges.of::<Timeline>().on_entries(committed);
        }
        Ok(())
    }

    fn check_final(&self, world: &mut World) -> Result<(), Violation> {
        if is_on(world) { audits::audit(world) } else { Ok(()) }
    }

    fn reconcile(&self, drawn: &mut BTreeSet<Feature>) {
        if !drawn.contains(&Feature::ARCHIVE) {
            drawn.remove(&Feature::POINT_IN_TIME);
        }
    }

    fn shape(&self, feature: Feature, swarm: &mut Swarm, rng: &mut Rng) {
        match feature {
            Feature::ARCHIVE => swarm.archive = Some(ArchiveProfile::draw(rng)),
            Feature::POINT_IN_TIME | Feature::STANDBY => point_in_time::shape(swarm),
            Feature::ARCHIVE_REPAIRS => repairs::shape(swarm, rng),
            _ => {}
        }
    }

    fn on_created(&self, world: &mut World, _: Seed) {
        if is_on(world) {
            *world.judges.of() = Timeline::default();
            object_store::plan_outage(world);
            audits::plan_audit(world);
            repairs::plan(world);
        }
    }

    fn before_run(&self, world: &mut World, seed: Seed, options: &Options) {
        let has = |feature| world.swarm.features.contains(&feature);
        if !is_on(world) || has(Feature::RESTORES) {
            return;
        }
        if has(Feature::STANDBY) {
            promotion::promote_standby(world, seed, options);
        } else if has(Feature::POINT_IN_TIME) {
            point_in_time::restore_at_random_cut(world, seed, options);
        }
    }

    fn on_started(&self, world: &mut World, slot: Slot) {
        if is_on(world) && world.nodes[slot].config.feature_level >= archive::FEATURE_LEVEL {
            begin_archiver(world, slot);
        }
    }

    fn on_log_marks(&self, world: &mut World, slot: Slot) {
        if is_on(world) {
            let now = Moment::now(world);
            let process = world.nodes[slot].process.as_ref().expect("it steps");
            let timeline = world.judges.of::<Timeline>();
            for (group, marks) in &process.leased_reads {
                timeline.on_marks(*group, marks, process.tasks.led.get(group).copied(), now);
            }
        }
    }

    fn on_request(&self, world: &mut World, origin: Origin, request: &mut replica::Request) {
        let (Origin::Background(slot), Ask::Cut(ask)) = (origin, &request.ask) else { return };
        let now = Moment::now(world);
        let task = world.process(slot).workloads.of::<ArchiverTask>();
        if matches!(**ask, CutAsk::Hold { .. }) && task.flow == Some(request.flow) {
            task.cut_begun = now;
        }
    }

    fn on_applier_report(&self, world: &mut World, slot: Slot, event: &mut LogEvent) {
        match *event {
            _ if !is_on(world) => {}
            LogEvent::Applied { group: CORE, .. } => {
                let core = world.process(slot).core();
                world.judges.of::<Timeline>().on_core(&core);
            }
            LogEvent::SnapshotWritten { group, position, .. } => {
                world.judges.of::<ArchiveJudge>().on_log_replaced(group, position.index);
            }
            _ => {}
        }
    }

    fn check_settled(&self, world: &mut World) -> Result<(), Violation> {
        if is_on(world) { judge::check_caught_up(world) } else { Ok(()) }
    }
}

fn is_on(world: &World) -> bool {
    world.swarm.archive.is_some()
}

fn profile(world: &World) -> &ArchiveProfile {
    world.swarm.archive.as_ref().expect("the seed has an archive")
}

/// The kinds of all groups.
fn all_kinds(world: &World) -> Vec<Kind> {
    [vec![cluster::kind(), keyspace::kind()], world.kinds(LEVEL)].concat()
}

fn begin_archiver(world: &mut World, slot: Slot) {
    let ArchiveProfile { keys, keep, limits, .. } = profile(world).clone();
    let link = world.process(slot).tasks.link.clone();
    let archiving = Arc::clone(world.process(slot).workloads.of::<Arc<ArchivedCopy>>());
    let store = RemoteStore { link: link.clone(), objects: object_store::objects(world) };
    let settings = Settings {
        archive: Archive::new(Arc::new(store), keys, world.cluster),
        keep,
        kinds: all_kinds(world),
        leaderless: Some(archiving as Arc<dyn Leaderless>),
        limits,
        store_limits: world.nodes[slot].config.store,
    };
    let (id, now) = (world.nodes[slot].id, world.nodes[slot].clock.monotonic(world.heap.now()));
    let archiver = Archiver::new(settings, now);
    // The coordinator calls it right after each cut.
    let gather: Gather = Box::new(move || {
        link.begin(|world, responder| {
            let begun = world.process(responder.slot).workloads.of::<ArchiverTask>().cut_begun;
            let gathered = available::archiving::gather(world, responder);
            let take = Take { begun, ended: Moment::now(world), gathered };
            world.judges.of::<ArchiveJudge>().takes.push(take);
        })
    });
    let (process, called) = (world.process(slot), Some(Arc::clone(&archiver)));
    process.workloads.of::<Option<Arc<Archiver>>>().clone_from(&called);
    process.tasks.answer_backups(id, move |host, call| archive::answer(host, called.clone(), call));
    let host = process.tasks.backup_host();
    world.begin_background(slot, archiver.run(host, gather));
    let process = world.process(slot);
    process.workloads.of::<ArchiverTask>().flow = Some(process.tasks.newest_flow());
}
