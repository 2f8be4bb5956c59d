//! The tiny values that seeds draw for thresholds (`mutants::Threshold`).
//!
//! Invariant: each threshold has a random stream of its own, so a run without shrunk thresholds is
//! the same whichever exist. Not here: sizes that the core takes as settings (`swarm`).

use determinism::{Chance, Seed};
use mutants::{Threshold, Thresholds};
use std::ops::RangeInclusive;

/// How many seeds shrink any threshold, and how many thresholds such a seed shrinks.
const SEEDS: Chance = Chance::percent(80);
const EACH: Chance = Chance::percent(50);

/// Which thresholds a run shrinks. The world of a planted bug may add one that it needs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum ThresholdChoice {
    /// None. Seeds that were recorded so keep their runs when a threshold is added.
    #[default]
    Production,
    /// Those that the seed draws, as in `quorate sim`.
    Drawn,
    /// These.
    Given(Thresholds),
}

impl ThresholdChoice {
    pub(crate) fn values(&self, seed: Seed) -> Thresholds {
        match self {
            ThresholdChoice::Drawn if seed.stream("thresholds", 0).chance(SEEDS) => {
                Threshold::ALL.iter().filter_map(|one| Some((*one, draw(*one, seed)?))).collect()
            }
            ThresholdChoice::Production | ThresholdChoice::Drawn => Thresholds::new(),
            ThresholdChoice::Given(thresholds) => thresholds.clone(),
        }
    }
}

fn draw(threshold: Threshold, seed: Seed) -> Option<usize> {
    let mut rng = seed.stream(&format!("threshold {threshold:?}"), 0);
    let (least, most) = tiny_values(threshold).into_inner();
    rng.chance(EACH).then(|| least + rng.index(most - least + 1))
}

/// Small enough for a minute of the workloads to cross. Where each part costs a round trip, large
/// enough for remote members to keep up with the clients.
fn tiny_values(threshold: Threshold) -> RangeInclusive<usize> {
    match threshold {
        Threshold::FewChanges | Threshold::RemovedAtApply => 0..=3,
        Threshold::Backlogs => 0..=1,
        Threshold::ExpiredAvailableKeys => 1..=2,
        Threshold::AnswersInMessage
        | Threshold::DeletedKeys
        | Threshold::ChangesPerPart
        | Threshold::ChunksPerLook
        | Threshold::BatchedReadKeys
        | Threshold::NamedFields
        | Threshold::NamedKeys
        | Threshold::RowsPerTurn
        | Threshold::JoinedParts => 1..=3,
        Threshold::ScanChunk
        | Threshold::ReservedRows
        | Threshold::SequenceLookahead
        | Threshold::CachedStatements => 1..=8,
        Threshold::StagedKeys | Threshold::FoldedKeys | Threshold::MergedRuns => 2..=4,
        Threshold::DeletedElements | Threshold::SweptRecords | Threshold::ShiftedElements => 1..=4,
        Threshold::SpanElements | Threshold::NodeParts => 4..=8,
        Threshold::IndexedRows => 4..=16,
        Threshold::InlineBytes => 2..=6,
        Threshold::StagedBlockBytes | Threshold::SpillBlockBytes => 1..=200,
        Threshold::SpilledWriteBytes | Threshold::SpooledBytes | Threshold::WorkMemory => 1..=800,
        Threshold::MergedUpdates | Threshold::BatchedUpdates => 2..=4,
        // The judge expects a session's key to go in one step. It has up to three elements.
        Threshold::RemovedElements => 3..=5,
        Threshold::StampStep => 4..=6,
        Threshold::NarrowRows => 1..=4,
        Threshold::DeletedRunRows => 2..=3,
        Threshold::CatalogChunk
        | Threshold::IntroducedProducers
        | Threshold::KnownDeadlines
        | Threshold::ExpiredKeys
        | Threshold::WorkflowDeadlines => 2..=6,
        Threshold::RecentChanges | Threshold::KnownDeletions | Threshold::MigrationChunk => 1..=30,
        Threshold::BackgroundStep
        | Threshold::ReadSpans
        | Threshold::RoundEffects
        | Threshold::TrimmedEntries
        | Threshold::CollectedContents
        | Threshold::SweptChunks => 6..=24,
        Threshold::LightFlowBytes => 150..=600,
        Threshold::WindowBaseBytes => 300..=3_000,
        Threshold::ClearedVersions => 32..=128,
        Threshold::DecidedBytes
        | Threshold::CompactedKeyBytes
        | Threshold::CheckedBytes
        | Threshold::ShipmentBytes
        | Threshold::SyncedProgramBytes => 1..=400,
        Threshold::CleanedBytes | Threshold::SegmentBytes => 100..=3_000,
        Threshold::CatchUpBytes | Threshold::SentNameBytes => 500..=3_000,
        Threshold::FeedBytes | Threshold::RoundBytes => 1_500..=4_000,
        Threshold::MovedRowBytes
        | Threshold::CopiedRecordBytes
        | Threshold::GossipBytes
        | Threshold::ScannedLogBytes => 3_000..=16_000,
    }
}
