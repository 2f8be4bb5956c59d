//! Worlds in which a planted bug of the core shows soon, if the checks are worth anything: the
//! timing that it needs, and the faults that bring it about.
//!
//! Invariant: without the bug such a world breaks nothing (`Options::control`). Not here: the bugs
//! (`mutants`).

use crate::cluster::network::NetworkKind;
use crate::faults::ambush::{Blow, CRASHES, Step};
use crate::faults::coup::Plot;
use crate::faults::fault_kind::FaultKind;
use crate::faults::latent_faults::RotPlace;
use crate::swarm::Swarm;
use determinism::{Chance, MICROSECOND, MILLISECOND, SECOND};
use mutants::{Bug, Threshold};

/// A world that shows a bug of the core, if anything can.
pub(crate) fn shape_for(bug: Bug, swarm: &mut Swarm) {
    match bug {
        Bug::VoteBeforeSync => {
            elections(swarm);
            // A vote takes long to write, and without leases a restarted member may vote at once.
            swarm.disk.mean_latency = 30 * MILLISECOND;
            swarm.timing.lease = 0;
            swarm.nodes = 3;
            swarm.ambushes.blows = CRASHES.to_vec();
            often(swarm, &[(FaultKind::Ambush, 150), (FaultKind::Tangle, 800)]);
        }
        Bug::OlderTermCounts => older_terms(swarm),
        Bug::StaleWriteCounts => superseded_writes(swarm),
        Bug::LeaseFromReply => coups(swarm, Plot::LateAnswers),
        Bug::LeaseTooLong => {
            long_leases(swarm, &[(FaultKind::Partition, 1_000)]);
            impatient(swarm);
        }
        Bug::PromiseForgotten => coups(swarm, Plot::FewPromises),
        Bug::LeaseKeptInTransfer => {
            long_leases(swarm, &[(FaultKind::Partition, 4_000)]);
            apart(swarm);
        }
        Bug::VoteKeepsTimer => {
            // The winner of an election is cut off before it can announce itself.
            elections(swarm);
            swarm.network.min_delay = 5 * MILLISECOND;
            swarm.ambushes.steps = vec![Step::Elected];
            swarm.ambushes.blows = vec![Blow::CutOff];
            often(swarm, &[(FaultKind::Ambush, 200)]);
        }
        Bug::ReadBeforeOwnTerm => {
            elections(swarm);
            swarm.disk.mean_latency = 10 * MILLISECOND;
            swarm.clients.mix = READS;
        }
        other => shape_for_state(other, swarm),
    }
}

/// Logs of many terms meet (Raft, figure 8): a new leader is cut off at once, or as soon as it
/// reports a committed entry, and every message carries a single entry.
fn older_terms(swarm: &mut Swarm) {
    elections(swarm);
    swarm.nodes = 3;
    swarm.timing.lease = 0;
    swarm.network.min_delay = 5 * MILLISECOND;
    swarm.sizes.append_entries = 1;
    swarm.sizes.inflight_messages = 1;
    swarm.faults.clear();
    swarm.ambushes.steps = vec![Step::Elected, Step::CommittedFirst];
    swarm.ambushes.blows = vec![Blow::CutOff];
    often(swarm, &[(FaultKind::Ambush, 100), (FaultKind::Kill, 1_500)]);
}

/// Disks stall, so that what a leader had written is still on its way when the next replaces it;
/// many writes are under way at once, and the power fails when the first of them is acknowledged.
fn superseded_writes(swarm: &mut Swarm) {
    elections(swarm);
    swarm.nodes = 5;
    swarm.timing.lease = 0;
    swarm.timing.election_timeout = 150 * MILLISECOND;
    swarm.disk.mean_latency = 2 * MILLISECOND;
    swarm.disk.stall = Chance::percent(20);
    swarm.disk.mean_stall = 300 * MILLISECOND;
    swarm.sizes.log_writes_in_flight = 4;
    swarm.sizes.append_entries = 4;
    swarm.ambushes.steps = vec![Step::AcknowledgedAgain];
    swarm.ambushes.blows = CRASHES.to_vec();
    often(swarm, &[(FaultKind::Ambush, 100), (FaultKind::Partition, 800)]);
}

/// Leases as long as they may be, and leaders that are overthrown.
pub(crate) fn coups(swarm: &mut Swarm, plot: Plot) {
    long_leases(swarm, &[(FaultKind::Coup, 1_000)]);
    swarm.downtime_max = 10 * MILLISECOND;
    swarm.disk.mean_latency = 200 * MICROSECOND;
    swarm.disk.stall = Chance(0);
    swarm.network.min_delay = 200 * MICROSECOND;
    swarm.network.mean_jitter = 200 * MICROSECOND;
    swarm.plots = vec![plot];
    wide_windows(swarm);
}

/// The same for bugs of the state machines and of the code that drives them.
fn shape_for_state(bug: Bug, swarm: &mut Swarm) {
    match bug {
        Bug::DeposedTick => {
            elections(swarm);
            swarm.faults.insert(FaultKind::Kill, 8 * SECOND);
            swarm.faults.insert(FaultKind::Partition, SECOND);
        }
        Bug::LeasesNotInSnapshot => {
            elections(swarm);
            swarm.sizes.retained_entries = 5;
            swarm.sizes.flush_bytes = 4 << 10;
        }
        Bug::AppliedApart => {
            swarm.faults.insert(FaultKind::Kill, 2 * SECOND);
            swarm.sizes.flush_bytes = 256 << 10;
        }
        Bug::DuplicatesForgotten => {
            elections(swarm);
            swarm.network.kind = NetworkKind::Datagram;
            swarm.network.duplication = Chance::percent(50);
            swarm.faults.insert(FaultKind::ConnectionReset, 500 * MILLISECOND);
        }
        Bug::OutcomeNotKept => {
            // Coordinators stop, or are cut off, between the partitions that they tell.
            elections(swarm);
            often(swarm, &[(FaultKind::Partition, 1_000), (FaultKind::Pause, 1_500)]);
            // Another instance takes over before the producer asks again.
            swarm.clients.timeout = 3 * SECOND;
        }
        Bug::FoundersVote => {
            // Most founders are gone before the last group is founded.
            swarm.nodes = 3;
            swarm.faults.clear();
            often(swarm, &[(FaultKind::Replacement, 1_500)]);
        }
        Bug::PlacementNotGrown => five_replicas(swarm),
        Bug::VotesGivenUp => {
            // Votes move all the time, to members that come back or have just joined.
            swarm.nodes = 5;
            swarm.faults.clear();
            let faults = [(FaultKind::Replacement, 3_000), (FaultKind::Kill, 1_500)];
            often(swarm, &faults);
            often(swarm, &[(FaultKind::Pause, 1_000), (FaultKind::Partition, 1_000)]);
        }
        Bug::LeaverVotes => {
            // Members leave groups and come back, and elections take place meanwhile.
            elections(swarm);
            swarm.nodes = 5;
            swarm.faults.clear();
            let faults = [(FaultKind::Kill, 700), (FaultKind::Partition, 700)];
            often(swarm, &faults);
            often(swarm, &[(FaultKind::Replacement, 3_000), (FaultKind::Pause, 1_000)]);
        }
        Bug::DamageUnmarked => {
            // Much is in the log and nowhere else.
            swarm.nodes = 3;
            swarm.disk.rot = RotPlace::Beginning;
            swarm.sizes.flush_bytes = 1 << 20;
            swarm.faults.clear();
            often(swarm, &[(FaultKind::Corruption, 700), (FaultKind::Kill, 4_000)]);
        }
        other => shape_for_space(other, swarm),
    }
}

fn shape_for_space(bug: Bug, swarm: &mut Swarm) {
    match bug {
        Bug::DeletionsRefused | Bug::ShortageKept => {
            swarm.faults.clear();
            often(swarm, &[(FaultKind::DiskFull, 3_000), (FaultKind::Kill, 5_000)]);
        }
        Bug::FullUnflushed => {
            // The log fills its disk before enough was written for a flush.
            swarm.sizes.segment_bytes = 32 << 10;
            swarm.sizes.recycled_segments = 0;
            swarm.sizes.flush_bytes = 16 << 20;
            swarm.disk.files_max = Some(256);
            swarm.faults.clear();
            often(swarm, &[(FaultKind::Pause, 4_000)]);
        }
        Bug::LackingDropped => {
            // Copies take longer than the log keeps entries.
            swarm.sizes.retained_entries = 5;
            swarm.sizes.flush_bytes = 4 << 10;
            swarm.sizes.snapshot_chunk_bytes = 1 << 10;
            swarm.network.min_delay = 10 * MILLISECOND;
            swarm.clients.value_bytes = 1 << 10;
            swarm.clients.timeout = 700 * MILLISECOND;
            swarm.faults.clear();
            often(swarm, &[(FaultKind::Replacement, 1_500), (FaultKind::Kill, 3_000)]);
        }
        Bug::CopyTooLarge => {
            swarm.sizes.retained_entries = 5;
            swarm.sizes.flush_bytes = 4 << 10;
            swarm.sizes.snapshot_chunk_bytes = 1 << 10;
            swarm.faults.clear();
            let faults = [(FaultKind::Kill, 1_500), (FaultKind::Partition, 1_000)];
            often(swarm, &faults);
        }
        Bug::MergesUndoSplits => {
            // Ranges move only while leaders and placements stay.
            swarm.nodes = 5;
            swarm.faults.clear();
        }
        Bug::LastCopyLeft => {
            // More members than vote in a group.
            swarm.nodes = 5;
            swarm.faults.clear();
            often(swarm, &[(FaultKind::Pause, 2_000)]);
        }
        other => shape_for_tasks(other, swarm),
    }
}

fn shape_for_tasks(bug: Bug, swarm: &mut Swarm) {
    match bug {
        _ if crate::workloads::files::has(bug) => crate::workloads::files::shape_for(bug, swarm),
        Bug::CommitRepeated => {
            // Many commits take longer than their clients wait.
            swarm.clients.timeout = 100 * MILLISECOND;
            swarm.disk.stall = Chance::percent(3);
            swarm.disk.mean_stall = 200 * MILLISECOND;
        }
        Bug::DecisionForgotten => {
            swarm.clients.timeout = 200 * MILLISECOND;
            often(swarm, &[(FaultKind::Partition, 1_000), (FaultKind::Pause, 1_000)]);
        }
        Bug::FetchedRowOutlivesView => {
            swarm.nodes = 5;
            swarm.faults.clear();
            often(swarm, &[(FaultKind::Pause, 2_000)]);
        }
        Bug::CopyReadOld => {
            // Copies lag behind, and readers go from one to another.
            swarm.nodes = 5;
            swarm.disk.stall = Chance::percent(3);
            swarm.disk.mean_stall = 200 * MILLISECOND;
            swarm.faults.clear();
            often(swarm, &[(FaultKind::Pause, 600), (FaultKind::Tangle, 600)]);
        }
        Bug::CopyCountsForQuorum | Bug::CopyAnswersEarly => copies(bug, swarm),
        Bug::AbortForgotten => {
            // A transaction reaches the deciding group after others have given it up.
            swarm.nodes = 5;
            swarm.clients.timeout = 4 * SECOND;
            swarm.faults.clear();
            often(swarm, &[(FaultKind::Tangle, 700), (FaultKind::Pause, 1_500)]);
        }
        Bug::FeedSkipsRows => {
            // New leaders find more effects waiting than a part of the feed holds.
            swarm.thresholds.insert(Threshold::FeedBytes, 800);
            elections(swarm);
            swarm.nodes = 3;
            swarm.disk.mean_latency = 5 * MILLISECOND;
        }
        Bug::FeedMarkUnchecked
        | Bug::FeedCopyUnchecked
        | Bug::UncopiedRowsSend
        | Bug::FeedMarkCommitsApart => {
            // A copy takes many steps, which meet many writers.
            swarm.thresholds.insert(Threshold::IndexedRows, 2);
            swarm.faults.clear();
            swarm.nodes = 3;
        }
        Bug::CommitNotRechecked | Bug::EarlierHolderMissed => swarm.faults.clear(),
        Bug::IndexBeforeGrant => late_appliers(swarm),
        other => shape_for_sql(other, swarm),
    }
}

fn shape_for_sql(bug: Bug, swarm: &mut Swarm) {
    match bug {
        Bug::EndedIdCommits => {
            // A process stands still until the ids of its transactions have expired.
            swarm.faults.clear();
            often(swarm, &[(FaultKind::Pause, 1_500)]);
        }
        Bug::ClaimsForgotten => {
            // A migration ingests its rows in many entries, and members restart between them.
            swarm.thresholds.insert(Threshold::StagedKeys, 2);
            (swarm.nodes, swarm.downtime_max) = (3, 100 * MILLISECOND);
            swarm.faults.clear();
            often(swarm, &[(FaultKind::Kill, 1_500)]);
        }
        Bug::MigrationUnchecked | Bug::SharedLocksUnmarked => {
            // A process outlives its stall, and then commits.
            swarm.faults.clear();
            often(swarm, &[(FaultKind::Pause, 20_000)]);
        }
        other => shape_for_homes(other, swarm),
    }
}

fn shape_for_homes(bug: Bug, swarm: &mut Swarm) {
    match bug {
        Bug::FirstGroupDecides
        | Bug::PreparedDefinitionIgnored
        | Bug::WholeDatabaseSplit
        | Bug::OldHomeCounts
        | Bug::CheckpointLacksRole
        | Bug::PinnedSessionMoves => {
            swarm.faults.clear();
            swarm.nodes = 3;
        }
        Bug::CommitUnstamped
        | Bug::StampBeforeCommit
        | Bug::CounterRepeatsStamps
        | Bug::WideSnapshotNotAdvanced
        | Bug::NarrowIgnoresPrepared
        | Bug::NarrowKeepsTimestamp
        | Bug::NarrowReadsTwoGroups
        | Bug::DormantSessionMissesChanges => {
            swarm.thresholds.insert(Threshold::StampStep, 4);
            swarm.faults.clear();
            swarm.nodes = 3;
        }
        Bug::CommitPassesStamp => {
            // Two commits with one stamp reach the next, and so does one that a snapshot overtakes.
            swarm.thresholds.insert(Threshold::StampStep, 2);
            swarm.scheduling.stall = Chance::percent(1);
            swarm.scheduling.mean_stall = 50 * MILLISECOND;
            swarm.faults.clear();
            swarm.nodes = 3;
        }
        Bug::CommitResent | Bug::FailedBlockAutocommits => {
            swarm.faults.clear();
            often(swarm, &[(FaultKind::Kill, 2_500)]);
        }
        _ => {
            swarm.faults.insert(FaultKind::Kill, 5 * SECOND);
        }
    }
}

/// Two of five members have non-voting copies. They lag behind, or are cut off with the leader.
fn copies(bug: Bug, swarm: &mut Swarm) {
    swarm.nodes = 5;
    swarm.faults.clear();
    if bug == Bug::CopyAnswersEarly {
        swarm.scheduling.stall = Chance::percent(1);
        swarm.scheduling.mean_stall = 50 * MILLISECOND;
    } else {
        often(swarm, &[(FaultKind::Partition, 1_500)]);
    }
}

/// Mostly reads, of few keys.
const READS: [u32; 10] = [25, 60, 5, 2, 2, 2, 2, 0, 1, 1];

/// Leases as long as they may be, and clients that go on reading at a leader which cannot write.
fn long_leases(swarm: &mut Swarm, faults: &[(FaultKind, u64)]) {
    swarm.timing.heartbeat_interval = 100 * MILLISECOND;
    swarm.timing.election_timeout = 600 * MILLISECOND;
    swarm.timing.lease = 500 * MILLISECOND;
    swarm.timing.drift_ppm = 200;
    swarm.timing.rate_error_max = 200;
    swarm.nodes = 3;
    swarm.faults = faults.iter().map(|(kind, ms)| (*kind, ms * MILLISECOND)).collect();
    swarm.clients.timeout = 150 * MILLISECOND;
    swarm.clients.clients_per_node = 10;
    swarm.clients.keys = 10;
    swarm.clients.mix = READS;
    swarm.network.kind = NetworkKind::Stream;
}

/// Connections whose end is noticed at once, so that elections wait for promises alone.
fn impatient(swarm: &mut Swarm) {
    swarm.timing.election_timeout = 1_500 * MILLISECOND;
    swarm.network.keep_alive = (5 * MILLISECOND, 40 * MILLISECOND);
    swarm.downtime_max = 30 * MILLISECOND;
    swarm.clients.timeout = 400 * MILLISECOND;
}

/// The first machine is far from the others, which are close to each other.
fn apart(swarm: &mut Swarm) {
    swarm.network.regions = vec![0, 1, 1, 1, 1];
    let far = 100 * MILLISECOND;
    swarm.network.distances = [[0, far, 0], [far, 0, 0], [0; 3]];
    swarm.clients.timeout = 1_200 * MILLISECOND;
    swarm.network.min_delay = MILLISECOND;
    swarm.network.mean_jitter = MILLISECOND;
    wide_windows(swarm);
}

/// Much may be on its way at once, so that distance costs time and no throughput.
fn wide_windows(swarm: &mut Swarm) {
    swarm.sizes.append_entries = 1_024;
    swarm.sizes.append_bytes = 1 << 20;
    swarm.sizes.inflight_messages = 256;
    swarm.network.capacity = 16_384;
    swarm.sizes.snapshot_chunk_bytes = 64 << 10;
    swarm.sizes.retained_entries = 500;
}

pub(crate) fn often(swarm: &mut Swarm, faults: &[(FaultKind, u64)]) {
    swarm.faults.extend(faults.iter().map(|(kind, ms)| (*kind, ms * MILLISECOND)));
}

/// Calls between members overtake the appliers.
fn late_appliers(swarm: &mut Swarm) {
    swarm.faults.clear();
    swarm.nodes = 3;
    swarm.network.kind = NetworkKind::Stream;
    (swarm.network.min_delay, swarm.network.mean_jitter) = (MILLISECOND / 50, MILLISECOND / 50);
    swarm.scheduling.stall = Chance::percent(20);
    swarm.scheduling.mean_stall = 3 * MILLISECOND;
    swarm.clients.mean_think = 400 * MILLISECOND;
}

/// Leaders that come and go.
fn elections(swarm: &mut Swarm) {
    swarm.timing.heartbeat_interval = 50 * MILLISECOND;
    swarm.timing.election_timeout = 300 * MILLISECOND;
    swarm.timing.lease = swarm.timing.lease.min(200 * MILLISECOND);
    swarm.downtime_max = 300 * MILLISECOND;
    let crashes = [(FaultKind::Kill, 1_000), (FaultKind::PowerLoss, 2_000)];
    swarm.faults = crashes.into_iter().map(|(kind, ms)| (kind, ms * MILLISECOND)).collect();
}

/// A seed that drew fewer machines has dropped the feature.
fn five_replicas(swarm: &mut Swarm) {
    swarm.nodes = 5;
    swarm.features.insert(crate::Feature::FIVE_REPLICAS);
    swarm.faults.clear();
}
