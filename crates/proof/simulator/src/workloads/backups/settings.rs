//! What a seed draws for its archive, and the worlds in which planted bugs of backups show.

use crate::cluster::network::NetworkKind;
use crate::faults::coup::Plot;
use crate::faults::fault_kind::FaultKind;
use crate::faults::mutant_worlds::{coups, often};
use crate::swarm::{KEYSPACES, Swarm};
use archive::{Keys, Limits};
use determinism::{Chance, MICROSECOND, MILLISECOND, Rng, SECOND};
use mutants::Bug;
use std::time::Duration;

/// A limit of the log that no run reaches.
pub(super) const AMPLE_LOG_BYTES: u64 = 4 << 30;

#[derive(Clone, Debug)]
pub(crate) struct ArchiveProfile {
    pub(super) keys: Keys,
    pub(super) keep: Option<Duration>,
    pub(super) limits: Limits,
    /// See `ReplicaLimits::archive_log_bytes`.
    pub(crate) log_bytes: u64,
    /// Mean nanoseconds to the store, one way.
    pub(super) latency: u64,
    /// How often an operation fails, before or after its effect.
    pub(super) failure: Chance,
    /// Mean nanoseconds between two outages of the store.
    pub(super) outage_interval: Option<u64>,
    /// Mean nanoseconds between two cuts of a client.
    pub(super) cut_pause: u64,
    /// How often a call between members takes longer than a hold.
    pub(crate) late_call: Chance,
}

impl ArchiveProfile {
    pub(super) fn draw(rng: &mut Rng) -> ArchiveProfile {
        let limits = Limits {
            keyspaces: KEYSPACES.len() as u32,
            cut_interval: Duration::from_millis(rng.pick(&[250, 500, 1_000])),
            idle_interval: Duration::from_secs(rng.pick(&[2, 4])),
            queued_cuts: rng.pick(&[2, 6, 3_600]),
            manifest_cuts: rng.pick(&[2, 4, 128]),
            upload_time: Duration::from_millis(rng.pick(&[100, 1_000, 10_000])),
            piece_bytes: rng.pick(&[4, 32, 4_096]) << 10,
            inline_bytes: rng.pick(&[0, 1, 256]) << 10,
            rebase_bytes: rng.pick(&[64, 512, 256 << 10]) << 10,
            rebase_age: Duration::from_secs(rng.pick(&[8, 3_600])),
            inspection_interval: None,
            rebase_manifests: Limits::default().rebase_manifests,
            grace: Duration::from_secs(rng.pick(&[0, 2])),
        };
        let secret = Keys::parse(&Keys::file_with([7; 32])).expect("it is a key file");
        ArchiveProfile {
            keys: if rng.chance(Chance::percent(25)) { secret } else { Keys::none() },
            keep: rng.pick(&[None, Some(4), Some(12)]).map(Duration::from_secs),
            limits,
            log_bytes: rng.pick(&[64 << 10, AMPLE_LOG_BYTES, AMPLE_LOG_BYTES, AMPLE_LOG_BYTES]),
            latency: rng.pick(&[200, 3_000, 20_000]) * MICROSECOND,
            failure: Chance::percent(rng.pick(&[0, 1, 5])),
            outage_interval: rng.pick(&[None, Some(10 * SECOND), Some(25 * SECOND)]),
            cut_pause: 4 * SECOND,
            late_call: Chance::percent(rng.pick(&[0, 2, 10])),
        }
    }

    /// Neither the store nor calls fail.
    pub(crate) fn calm(&mut self) {
        (self.failure, self.outage_interval) = (Chance(0), None);
        self.late_call = Chance(0);
    }
}

/// The planted bugs of backups that whole clusters show.
pub(crate) const BUGS: [Bug; 9] = [
    Bug::CutReleasedEarly,
    Bug::CutPastHold,
    Bug::CutLeaderUnconfirmed,
    Bug::CutGroupsUnchecked,
    Bug::UncommittedArchived,
    Bug::ManifestBeforePieces,
    Bug::UnarchivedLogReleased,
    Bug::RefoundBeforeReplay,
    Bug::NeededBaseExpired,
];

/// The small world in which one of them shows.
pub(crate) fn shape_for(bug: Bug, swarm: &mut Swarm) {
    let Some(mut archive) = swarm.archive.take() else { return };
    archive.calm();
    (archive.log_bytes, archive.latency) = (AMPLE_LOG_BYTES, 200 * MICROSECOND);
    (swarm.nodes, swarm.network.kind) = (3, NetworkKind::Stream);
    swarm.faults.clear();
    often(swarm, &[(FaultKind::ConnectionReset, 3_000)]);
    match bug {
        Bug::CutReleasedEarly | Bug::CutPastHold | Bug::CutGroupsUnchecked => {
            archive.late_call = Chance::percent(20);
            archive.cut_pause = 30 * MILLISECOND;
            swarm.scheduling.stall = Chance(5_000);
            swarm.scheduling.mean_stall = 30 * MILLISECOND;
            often(swarm, &[(FaultKind::Pause, 3_000)]);
        }
        Bug::CutLeaderUnconfirmed => {
            // The others elect a leader before the old one notices that it is cut off.
            archive.cut_pause = 30 * MILLISECOND;
            coups(swarm, Plot::Isolation);
            swarm.timing.lease = 0;
            swarm.network.keep_alive = (5 * MILLISECOND, 40 * MILLISECOND);
            swarm.clients.clients_per_node = 4;
            often(swarm, &[(FaultKind::Partition, 1_000)]);
        }
        Bug::UncommittedArchived => {
            // Uploads go on during elections, and are faster than commits.
            archive.limits.cut_interval = Duration::from_millis(100);
            swarm.disk.mean_latency = 10 * MILLISECOND;
            often(swarm, &[(FaultKind::Partition, 1_500)]);
        }
        Bug::ManifestBeforePieces => {
            (archive.failure, archive.limits.inline_bytes) = (Chance::percent(10), 0);
        }
        Bug::UnarchivedLogReleased => {
            (swarm.sizes.retained_entries, swarm.sizes.flush_bytes) = (5, 4 << 10);
        }
        Bug::NeededBaseExpired => {
            (archive.keep, archive.limits.rebase_bytes) = (Some(Duration::from_secs(3)), 0);
            archive.limits.grace = Duration::ZERO;
        }
        _ => {}
    }
    swarm.archive = Some(archive);
}
