//! Planted bugs: each must be caught within a budget of seeds, or the checks are hollow.
//!
//! Some sit in the simulated world, outside the production code: a disk that lies, clocks beyond
//! their bound, a front end that skips a step. The others are those of the core (`mutants`), which
//! only builds for tests hold. Not here: what a seed draws (`swarm`), the worlds in which bugs of
//! the core show (`mutant_worlds`).

use crate::cluster::disk::SyncPromise;
use crate::faults::available_worlds;
use crate::faults::coup::Plot;
use crate::faults::fault_kind::FaultKind;
use crate::faults::mutant_worlds::{coups, shape_for};
use crate::faults::slot_worlds;
use crate::feature::Feature;
use crate::swarm::Swarm;
use crate::workloads::{backups, redis, sql};
use determinism::{Chance, MILLISECOND, SECOND};
use mutants::Bug;

/// A planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mutant {
    /// Syncs complete before the bytes are durable, and all machines lose power together.
    NoSync,
    /// Monotonic clocks differ in rate far beyond the bound that leases rely on.
    ClocksBeyondBound,
    /// The front end reads without asking whether the member is up to date.
    ReadWithoutBarrier,
    /// One member applies another command than the rest once in a while.
    DivergingMember,
    /// A watcher resumes one revision late.
    WatchResumesLate,
    /// A front end sends a write a second time under a new number when its reply is slow.
    RetryUnderNewNumber,
    /// A member of an old build says that it speaks what the current one does.
    OldBuildLies,
    /// Members of the current build write what older ones do not understand.
    GateIgnored,
    /// A new leader counts the lease clock from its own clock, not from what was logged.
    LeaseClockFromOwn,
    /// A new leader restarts the lease clock.
    LeaseClockFromZero,
    /// Renewing a lease that is gone grants it again.
    RenewalRevives,
    /// A front end forgets the comparisons of a transaction that writes one key.
    FenceForgotten,
    /// A member goes on with the first member table that it heard of.
    TableForgotten,
    /// A member that lost its disk comes back under its old id.
    EmptyDiskReturns,
    /// A change of membership is answered before the groups have adopted it.
    AnsweredBeforeAdoption,
    /// Permissions are not checked in nested transactions.
    NestedUnchecked,
    /// Reads are answered without a check of permissions.
    ReadUnchecked,
    /// The log machine's thread samples the time before it drains its queue.
    SampledBeforeDrain,
    /// A new build applies a corrected rule before all members know it.
    CorrectedAtOnce,
    /// A producer's batch is acknowledged, with an offset, before it is committed.
    AcknowledgedEarly,
    /// One in the core.
    Core(Bug),
}

const SELF_JOIN_BUGS: [Bug; 3] =
    [Bug::FoundsBesideAbsent, Bug::StaleFoundingAdopted, Bug::RunningMemberReplaced];
const TRANSACTION_BUGS: [Bug; 3] =
    [Bug::OldInstanceCounts, Bug::OutcomeNotKept, Bug::RecordsNotLoaded];
/// The features with which transactions use the outbox.
const OUTBOX: &[Feature] = &[Feature::TABLES, Feature::EFFECTS];
const COPIES: &[Feature] = &[Feature::TABLES, Feature::COPIES];
const NEW_GROUPS: &[Feature] = &[Feature::MEMBERSHIP, Feature::FOUNDING];
const LATE_OPENS: &[Feature] = &[Feature::TABLES, Feature::SHARDS, Feature::LATE_OPENS];
const TRANSACTIONS: &[Feature] = &[Feature::TOPICS, Feature::TRANSACTIONS];
const MOVED_TOPICS: &[Feature] = &[Feature::TOPICS, Feature::PARTITION_MOVES];
const RESTORED_TOPICS: &[Feature] = &[Feature::TOPICS, Feature::RESTORES];

impl Mutant {
    /// Features that must be on for the bug to show.
    pub(crate) fn features(self) -> &'static [Feature] {
        match self {
            Mutant::Core(Bug::SealOmitted) => &[Feature::ARCHIVE, Feature::STANDBY],
            Mutant::Core(bug) if backups::settings::BUGS.contains(&bug) => &[Feature::ARCHIVE],
            Mutant::OldBuildLies => &[Feature::ROLLING_UPGRADE],
            Mutant::CorrectedAtOnce => &[Feature::ROLLING_UPGRADE, Feature::FOUNDING],
            Mutant::Core(Bug::LastCopyLeft) => &[Feature::OPERATOR, Feature::FOUNDING],
            Mutant::Core(bug) if SELF_JOIN_BUGS.contains(&bug) => &[Feature::SELF_JOINS],
            Mutant::Core(Bug::RestoredIdsRepeated | Bug::RestoredTermsRepeated) => RESTORED_TOPICS,
            Mutant::TableForgotten | Mutant::Core(Bug::LackingDropped) => &[Feature::MEMBERSHIP],
            Mutant::Core(Bug::CopyTooLarge) => &[Feature::TIGHT_DISKS, Feature::TOPICS],
            Mutant::Core(Bug::FoundersVote | Bug::VotesGivenUp | Bug::LeaverVotes) => NEW_GROUPS,
            Mutant::Core(Bug::CopyCountsForQuorum | Bug::CopyAnswersEarly) => COPIES,
            Mutant::Core(Bug::PlacementNotGrown) => &[Feature::FOUNDING, Feature::FIVE_REPLICAS],
            Mutant::GateIgnored => &[Feature::ROLLING_UPGRADE, Feature::LEASES],
            Mutant::LeaseClockFromOwn | Mutant::LeaseClockFromZero => &[Feature::LEASES],
            Mutant::RenewalRevives | Mutant::Core(Bug::SlackRemoved) => &[Feature::LEASES],
            Mutant::Core(Bug::DeposedTick | Bug::LeasesNotInSnapshot) => &[Feature::LEASES],
            Mutant::FenceForgotten => &[Feature::LOCKS],
            Mutant::EmptyDiskReturns | Mutant::AnsweredBeforeAdoption => &[Feature::OPERATOR],
            Mutant::NestedUnchecked | Mutant::ReadUnchecked => &[Feature::ACCOUNTS],
            Mutant::Core(Bug::LeaseKeptInTransfer) => &[Feature::HANDOVERS],
            Mutant::Core(Bug::NestedUncompared) => &[Feature::COUNTERS],
            Mutant::Core(bug) if !redis::features_of(bug).is_empty() => redis::features_of(bug),
            Mutant::Core(Bug::BufferedLost | Bug::OneClockFollowed) => &[Feature::WORKFLOWS],
            Mutant::Core(
                Bug::LaterCompletionWins
                | Bug::AttemptsShareFile
                | Bug::CompletedBeforeStored
                | Bug::SuccessBeforeParts
                | Bug::StageStartsEarly
                | Bug::DriverKeepsRefusedState
                | Bug::StoreClearedBeforeCommit,
            ) => &[Feature::JOBS],
            Mutant::Core(Bug::ExpiryUntested) => &[Feature::FILES, Feature::LIFECYCLE],
            Mutant::Core(bug) if crate::workloads::files::has(bug) => &[Feature::FILES],
            Mutant::AcknowledgedEarly
            | Mutant::Core(Bug::ProducersForgotten | Bug::SequenceUnchecked | Bug::TrimTooFar) => {
                &[Feature::TOPICS]
            }
            Mutant::Core(bug) if TRANSACTION_BUGS.contains(&bug) => TRANSACTIONS,
            Mutant::Core(Bug::PartitionLeftOpen | Bug::ProducersLeftBehind) => MOVED_TOPICS,
            Mutant::Core(
                Bug::CommitRepeated
                | Bug::SpansUnchecked
                | Bug::NextCommitUnchecked
                | Bug::CommitIntoSnapshots
                | Bug::HorizonIgnored
                | Bug::ReadsRenewed
                | Bug::StaleReaderReused,
            ) => &[Feature::TABLES],
            Mutant::Core(
                Bug::ResolvedWithoutClock
                | Bug::AbortForgotten
                | Bug::HeldRowsRead
                | Bug::MovedRowsTaken
                | Bug::LastChangesLeft
                | Bug::GroupsReadBehind
                | Bug::CopyReadOld
                | Bug::FirstClockRead
                | Bug::DecisionForgotten,
            ) => &[Feature::TABLES, Feature::SHARDS],
            Mutant::Core(Bug::FetchedRowOutlivesView) => LATE_OPENS,
            Mutant::Core(Bug::MergesUndoSplits) => &[Feature::TABLES, Feature::SIZE_SHARDS],
            Mutant::Core(Bug::DeliveryRepeated | Bug::FeedSkipsRows) => OUTBOX,
            Mutant::Core(bug) if !sql::features_of(bug).is_empty() => sql::features_of(bug),
            Mutant::Core(bug) => available_worlds::features(bug),
            _ => &[],
        }
    }

    /// The one to be planted in the core.
    pub(crate) const fn bug(self) -> Option<Bug> {
        match self {
            Mutant::Core(bug) => Some(bug),
            _ => None,
        }
    }

    /// All of them.
    pub fn all() -> impl Iterator<Item = Mutant> {
        Mutant::OF_THE_WORLD.into_iter().chain(Bug::ALL.map(Mutant::Core))
    }

    const OF_THE_WORLD: [Mutant; 20] = [
        Mutant::NoSync,
        Mutant::ClocksBeyondBound,
        Mutant::ReadWithoutBarrier,
        Mutant::DivergingMember,
        Mutant::WatchResumesLate,
        Mutant::RetryUnderNewNumber,
        Mutant::OldBuildLies,
        Mutant::GateIgnored,
        Mutant::LeaseClockFromOwn,
        Mutant::LeaseClockFromZero,
        Mutant::RenewalRevives,
        Mutant::FenceForgotten,
        Mutant::TableForgotten,
        Mutant::EmptyDiskReturns,
        Mutant::AnsweredBeforeAdoption,
        Mutant::NestedUnchecked,
        Mutant::ReadUnchecked,
        Mutant::SampledBeforeDrain,
        Mutant::CorrectedAtOnce,
        Mutant::AcknowledgedEarly,
    ];

    /// Plants a bug that is one of the world itself.
    pub(crate) fn plant(self, swarm: &mut Swarm) {
        match self {
            Mutant::NoSync => swarm.disk.sync = SyncPromise::Broken,
            Mutant::ClocksBeyondBound => swarm.timing.rate_error_max = 500_000,
            _ => {}
        }
    }

    /// Makes the world one in which the bug can show.
    pub(crate) fn shape(self, swarm: &mut Swarm) {
        match self {
            Mutant::NoSync => {
                swarm.faults.insert(FaultKind::PowerLossOfAll, 6 * SECOND);
            }
            Mutant::ClocksBeyondBound => {
                // Leaders become slow after they were elected, and are overthrown then.
                coups(swarm, Plot::Isolation);
                swarm.faults.insert(FaultKind::ClockRate, 700 * MILLISECOND);
            }
            Mutant::SampledBeforeDrain => {
                // An isolated leader stalls between waking up and working. Meanwhile the others
                // elect a leader and write, and clients still wait for the old one.
                coups(swarm, Plot::Isolation);
                swarm.scheduling.stall = Chance(1_000);
                swarm.scheduling.mean_stall = 500 * MILLISECOND;
                swarm.clients.timeout = 1_500 * MILLISECOND;
            }
            Mutant::Core(bug) if swarm.archive.is_some() => {
                backups::settings::shape_for(bug, swarm)
            }
            Mutant::Core(bug) if !slot_worlds::features(bug).is_empty() => {
                slot_worlds::shape_for(bug, swarm);
            }
            Mutant::Core(bug) if swarm.features.contains(&Feature::AVAILABLE) => {
                available_worlds::shape_for(bug, swarm);
            }
            Mutant::Core(bug) => shape_for(bug, swarm),
            Mutant::ReadWithoutBarrier
            | Mutant::DivergingMember
            | Mutant::WatchResumesLate
            | Mutant::RetryUnderNewNumber => {
                swarm.faults.insert(FaultKind::Kill, 5 * SECOND);
            }
            Mutant::LeaseClockFromOwn | Mutant::LeaseClockFromZero => {
                swarm.faults.insert(FaultKind::Kill, 4 * SECOND);
            }
            Mutant::CorrectedAtOnce => swarm.old_level = 3,
            Mutant::OldBuildLies
            | Mutant::GateIgnored
            | Mutant::RenewalRevives
            | Mutant::FenceForgotten
            | Mutant::TableForgotten
            | Mutant::EmptyDiskReturns
            | Mutant::AnsweredBeforeAdoption
            | Mutant::NestedUnchecked
            | Mutant::ReadUnchecked
            | Mutant::AcknowledgedEarly => {}
        }
    }
}
