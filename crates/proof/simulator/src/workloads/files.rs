//! Files: clients put, copy, delete, list, read ranges and upload parts on a few names, through the
//! tasks that ship. Blocks have 16 bytes and chunks four blocks, and contents expire within
//! seconds, so a run meets every edge. What is checked is in `file_contents`.
//!
//! Other clients work under lifecycle rules, with days of half a second (`expiring_files`).

mod backups;
mod expiring_files;
mod expiry_judge;
mod file_calls;
mod file_contents;
mod file_worker;

use crate::cluster::network::Slot;
use crate::cluster::witness::Violation;
use crate::cluster::world::World;
use crate::faults::fault_kind::FaultKind;
use crate::faults::mutant::Mutant;
use crate::faults::mutant_worlds::often;
use crate::feature::Feature;
use crate::swarm::Swarm;
use crate::workloads::Workload;
use crate::workloads::roster::Roster;
use determinism::{Chance, MILLISECOND, Seed};
use expiring_files::ExpiryWorker;
use expiry_judge::ExpiryJudge;
use file_contents::FileJudge;
use file_worker::FileWorker;
use mutants::Bug;
use s3_file_tasks::{FileStore, Limits, SharedStore};
use s3_files::Shape;
use std::collections::BTreeSet;
use std::time::Duration;
use store::Kind;

impl Feature {
    /// Files are written, read and collected.
    pub const FILES: Feature = Feature::new(38, "Files", 15).busy();
    /// Files and uploads expire by lifecycle rules. It needs [`Feature::FILES`].
    pub const LIFECYCLE: Feature = Feature::new(138, "Lifecycle", 60).late();
}

const WORKERS: usize = 5;
const EXPIRY_WORKERS: usize = 3;
const BUCKET: &str = "lake";

const LIMITS: Limits = Limits {
    shape: Shape { block_bytes: 16, chunk_blocks: 4 },
    window_bytes: 64,
    read_blocks: 3,
    part_bytes_min: 8,
    open_lifetime: Duration::from_secs(2),
    upload_lifetime: Duration::from_secs(4),
    completion_memory: Duration::from_secs(2),
    garbage_delay: Duration::from_secs(1),
    garbage_delay_in_shortage: Duration::from_millis(200),
    collection_interval: Duration::from_millis(400),
    first_sweep: Duration::from_millis(100),
    sweep_interval: Duration::from_millis(400),
    day: Duration::from_millis(500),
    expiry_interval: Duration::from_millis(100),
};

/// What the tasks of a process share.
struct OfProcess(SharedStore);

impl Default for OfProcess {
    fn default() -> OfProcess {
        OfProcess(SharedStore::new(LIMITS))
    }
}

fn store_of(world: &mut World, slot: Slot) -> FileStore {
    let process = world.process(slot);
    let host = process.tasks.host();
    process.workloads.of::<OfProcess>().0.through(host)
}

/// Whether wall clocks can be hours off. Otherwise they all show the true time.
fn clocks_step(world: &World) -> bool {
    world.swarm.faults.contains_key(&FaultKind::WallStep)
}

pub(super) struct Files;

impl Workload for Files {
    fn features(&self) -> &'static [Feature] {
        &[Feature::FILES, Feature::LIFECYCLE]
    }

    fn reconcile(&self, drawn: &mut BTreeSet<Feature>) {
        if !drawn.contains(&Feature::FILES) {
            drawn.remove(&Feature::LIFECYCLE);
        }
    }

    fn kinds(&self, features: &BTreeSet<Feature>, _: Option<Mutant>) -> Vec<Kind> {
        let kinds = || vec![s3_files::kind_with(|| s3_files::decider(None)), s3_chunks::kind()];
        features.contains(&Feature::FILES).then(kinds).unwrap_or_default()
    }

    fn clients(&self, roster: &mut Roster<'_>) {
        roster.add(Feature::FILES, WORKERS, FileWorker::new);
        if roster.features.contains(&Feature::FILES) {
            roster.add(Feature::LIFECYCLE, EXPIRY_WORKERS, ExpiryWorker::new);
        }
    }

    fn on_created(&self, world: &mut World, _: Seed) {
        world.judges.of::<ExpiryJudge>().clocks_step = clocks_step(world);
    }

    fn on_started(&self, world: &mut World, slot: Slot) {
        if world.swarm.features.contains(&Feature::FILES) {
            let store = store_of(world, slot);
            // One member always collects as if it were short of space, beside the leader.
            world
                .begin_background(slot, Box::pin(store.clone().collect_garbage(move || slot == 2)));
            if world.swarm.features.contains(&Feature::LIFECYCLE) {
                world.begin_background(slot, Box::pin(store.clone().expire(|| false, || u64::MAX)));
            }
            world.begin_background(slot, Box::pin(store.sweep_chunks()));
        }
    }

    fn check_settled(&self, world: &mut World) -> Result<(), Violation> {
        if !world.swarm.features.contains(&Feature::FILES) {
            return Ok(());
        }
        let state = world.occupied().into_iter().find_map(|slot| world.state(slot));
        let Some(state) = state else { return Ok(()) };
        world.judges.of::<ExpiryJudge>().check_expired(&state.0)?;
        file_contents::check_collected(&state.0)
    }

    fn check_final(&self, world: &mut World) -> Result<(), Violation> {
        if !world.swarm.features.contains(&Feature::FILES) {
            return Ok(());
        }
        let (now, states) = (world.heap.now(), world.final_states());
        states
            .iter()
            .try_for_each(|state| world.judges.of::<ExpiryJudge>().check_kept(&state.0))?;
        let judge = world.judges.of::<FileJudge>();
        states.iter().try_for_each(|state| judge.check_state(&state.0, now))?;
        judge.check_history()
    }
}

/// Whether a planted bug is one of files.
pub(crate) const fn has(bug: Bug) -> bool {
    matches!(
        bug,
        Bug::ConditionAtOpen
            | Bug::CommitBeforeLastBlock
            | Bug::ExpiredChunkCommitted
            | Bug::CopyUnreferenced
            | Bug::LateAbortDrops
            | Bug::SweepWithoutBarrier
            | Bug::ChunkIdsWithoutTerm
            | Bug::BackupChunksFirst
            | Bug::ExpiryUntested
    )
}

/// The small world in which a planted bug of files shows.
pub(crate) fn shape_for(bug: Bug, swarm: &mut Swarm) {
    swarm.nodes = 3;
    swarm.clients.mean_think = 400 * MILLISECOND;
    swarm.faults.clear();
    often(swarm, &[(FaultKind::Kill, 5_000), (FaultKind::Pause, 4_000)]);
    if matches!(bug, Bug::CommitBeforeLastBlock | Bug::SweepWithoutBarrier) {
        // One group gets ahead of another.
        swarm.disk.stall = Chance::percent(3);
        swarm.disk.mean_stall = 200 * MILLISECOND;
        let faults =
            [(FaultKind::Kill, 3_000), (FaultKind::Tangle, 700), (FaultKind::Partition, 1_500)];
        often(swarm, &faults);
    }
}
