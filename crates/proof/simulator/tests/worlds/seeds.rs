//! The seeds of the gate: whole clusters under faults.
//! New ones run in `cargo xtask deep seeds` and by `quorate sim`.

use simulator::{
    Feature, FeatureDraw, Mark, Options, Plan, Profile, Threshold, ThresholdChoice, run_seed,
    run_seeds,
};
use std::collections::BTreeSet;

const SECOND: u64 = 1_000_000_000;

/// This one runs twice.
const REPEATED_SEED: u64 = 1;

fn with_thresholds() -> Options {
    Options { thresholds: ThresholdChoice::Drawn, ..Options::default() }
}

fn run(seeds: std::ops::Range<u64>) {
    let totals = run_seeds(seeds, &with_thresholds(), |report| {
        println!("{report}");
        assert!(report.violation.is_none(), "seed {} failed", report.seed);
        assert!(report.simulated_seconds >= 60, "a run of {} s", report.simulated_seconds);
        assert!(report.acknowledged >= 1_000, "only {} acknowledged", report.acknowledged);
        assert!(report.operations >= 100 * report.simulated_seconds, "too few operations");
        // Nothing but the seed decides: a second run is the same run, event by event.
        if report.seed == REPEATED_SEED {
            assert_eq!(*report, run_seed(report.seed, &with_thresholds()));
        }
    });
    println!("{totals}");
    assert!(totals.failed.is_empty());
    assert!(!totals.crossings.is_empty(), "no shrunk threshold was crossed");
}

#[test]
#[ignore = "slow"]
fn seeds_0_to_4() {
    run(0..5);
}

/// As in `quorate sim`, seeds draw their features from all services.
#[test]
#[ignore = "slow"]
fn seeds_with_all_services() {
    let options = Options { draw: FeatureDraw::All, ..with_thresholds() };
    for seed in 0..4 {
        let report = run_seed(seed, &options);
        assert!(report.violation.is_none(), "quorate sim --seed {seed}: {report}");
    }
}

/// Members are replaced for good, whatever else a seed draws.
#[test]
#[ignore = "slow"]
fn members_are_replaced_under_load() {
    const MEMBERSHIP: &[Feature] = &[Feature::MEMBERSHIP];
    let options =
        Options { features: Some(MEMBERSHIP.iter().copied().collect()), ..Options::default() };
    let totals = run_seeds(100..103, &options, |report| {
        println!("{report}");
        assert!(report.violation.is_none(), "seed {} failed", report.seed);
    });
    assert!(totals.marks.count(Mark::MemberReplaced) > 0, "{totals}");
}

/// Producers, consumers, transactions and consumer groups, whatever else a seed draws.
#[test]
#[ignore = "slow"]
fn topics_keep_their_records() {
    const TOPICS: &[Feature] = &[Feature::TOPICS, Feature::TRANSACTIONS];
    let options =
        Options { features: Some(TOPICS.iter().copied().collect()), ..Options::default() };
    let totals = run_seeds(0..2, &options, |report| {
        println!("{report}");
        assert!(report.violation.is_none(), "seed {} failed", report.seed);
    });
    let marks = [
        Mark::RecordsPolled,
        Mark::BatchOutOfOrder,
        Mark::TransactionCommitted,
        Mark::TransactionAborted,
        Mark::ProducerFenced,
        Mark::PartitionsShared,
        Mark::OffsetCommitted,
    ];
    for mark in marks {
        assert!(totals.marks.count(mark) > 0, "{mark:?}: {totals}");
    }
}

/// Lists, transfers and withdrawals in transactions, whatever else a seed draws.
#[test]
#[ignore = "slow"]
fn transactions_over_rows_are_serializable() {
    let features = Some([Feature::TABLES].into_iter().collect());
    let plan = Plan { safety: 20 * SECOND, liveness: 10 * SECOND, settle: 30 * SECOND };
    let totals = run_seeds(0..1, &Options { features, plan, ..Options::default() }, |report| {
        println!("{report}");
        assert!(report.violation.is_none(), "seed {} failed", report.seed);
    });
    for mark in [Mark::RowsCommitted, Mark::RowsChanged, Mark::CommittedPart] {
        assert!(totals.marks.count(mark) > 0, "{mark:?}: {totals}");
    }
}

/// The same over several groups, between which the rows move.
#[test]
#[ignore = "slow"]
fn transactions_over_groups_are_serializable() {
    let features = Some([Feature::TABLES, Feature::SHARDS].into_iter().collect());
    let plan = Plan { safety: 20 * SECOND, liveness: 10 * SECOND, settle: 30 * SECOND };
    let totals = run_seeds(4..5, &Options { features, plan, ..Options::default() }, |report| {
        println!("{report}");
        assert!(report.violation.is_none(), "seed {} failed", report.seed);
    });
    let marks = [
        Mark::GroupBehind,
        Mark::RowsHeld,
        Mark::RowsMoving,
        Mark::RowsMoved,
        Mark::ClientDied,
        Mark::MoverDied,
        Mark::LeftoverFinished,
    ];
    for mark in marks {
        assert!(totals.marks.count(mark) > 0, "{mark:?}: {totals}");
    }
}

/// Transactions stay open while the rows that they have read move to another group.
#[test]
#[ignore = "slow"]
fn hot_rows_that_move_lose_no_update() {
    let features =
        Some([Feature::TABLES, Feature::SHARDS, Feature::HOT_ROWS].into_iter().collect());
    let plan = Plan { safety: 20 * SECOND, liveness: 10 * SECOND, settle: 30 * SECOND };
    let totals = run_seeds(0..1, &Options { features, plan, ..Options::default() }, |report| {
        println!("{report}");
        assert!(report.violation.is_none(), "seed {} failed", report.seed);
    });
    assert!(totals.marks.count(Mark::RowsMoved) > 0, "{totals}");
}

/// Writers and migrations as SQL, over several groups. A second run is the same run.
#[test]
#[ignore = "slow"]
fn migrations_lose_no_write() {
    let features = Some([Feature::SQL, Feature::SQL_SHARDS, Feature::CONCURRENT_MIGRATIONS].into());
    let plan = Plan { safety: 15 * SECOND, liveness: 10 * SECOND, settle: 30 * SECOND };
    let options = Options { features, plan, ..Options::default() };
    let report = run_seed(0, &options);
    assert!(report.violation.is_none(), "{report}");
    let marks = [
        Mark::SqlWritten,
        Mark::SqlMigrated,
        Mark::SqlAudited,
        Mark::SqlConstraintViolated,
        Mark::CommittedReservation,
        Mark::CommittedPreparation,
        Mark::RowsMoved,
    ];
    for mark in marks {
        assert!(report.marks.count(mark) > 0, "{mark:?}: {report}");
    }
    assert_eq!(report, run_seed(0, &options));
}

/// The same with tiny entries, so that index builds, rewrites and copies ingest their rows.
#[test]
#[ignore = "slow"]
fn migrations_that_ingest_their_rows_lose_none() {
    let features = Some([Feature::SQL, Feature::SQL_SHARDS, Feature::CONCURRENT_MIGRATIONS].into());
    let plan = Plan { safety: 15 * SECOND, liveness: 10 * SECOND, settle: 30 * SECOND };
    let tiny = [(Threshold::StagedKeys, 3), (Threshold::SpilledWriteBytes, 400)];
    let thresholds = ThresholdChoice::Given(tiny.into());
    let report = run_seed(0, &Options { features, plan, thresholds, ..Options::default() });
    assert!(report.violation.is_none(), "{report}");
    for mark in [Mark::CommittedIngestion, Mark::SqlMigrated, Mark::SqlAudited, Mark::RowsMoved] {
        assert!(report.marks.count(mark) > 0, "{mark:?}: {report}");
    }
}

/// Available databases, with a quorum view and short logs, while members are replaced.
#[test]
#[ignore = "slow"]
fn copies_of_available_databases_merge() {
    let features =
        [Feature::AVAILABLE, Feature::QUORUM_VIEWS, Feature::SHORT_LOGS, Feature::MEMBERSHIP];
    let features = Some(features.into_iter().collect());
    let report = run_seed(2, &Options { features, clients: Some(2), ..Options::default() });
    assert!(report.violation.is_none(), "{report}");
    let marks =
        [Mark::WrittenAlone, Mark::ViewAnswered, Mark::StatesCompared, Mark::WritesHandedOver];
    for mark in marks {
        assert!(report.marks.count(mark) > 0, "{mark:?}: {report}");
    }
}

/// Editors go offline and change their members, which compare their states. Twice the same.
#[test]
#[ignore = "slow"]
fn editors_of_a_document_end_with_the_same_text() {
    let features = Some(
        [Feature::AVAILABLE, Feature::SHORT_LOGS, Feature::RESUMPTION, Feature::DOCUMENTS].into(),
    );
    let plan = Plan { safety: 12 * SECOND, liveness: 15 * SECOND, settle: 30 * SECOND };
    let options = Options { features, plan, clients: Some(2), ..Options::default() };
    let report = run_seed(0, &options);
    assert!(report.violation.is_none(), "{report}");
    for mark in [Mark::DocumentSaved, Mark::DocumentCompacted, Mark::OfflineEditsMerged] {
        assert!(report.marks.count(mark) > 0, "{mark:?}: {report}");
    }
    assert_eq!(report, run_seed(0, &options));
}

/// Workers die and stand still, and jobs complete all the same.
#[test]
#[ignore = "slow"]
fn jobs_equal_sequential_runs() {
    let features = Some([Feature::JOBS].into_iter().collect());
    let plan = Plan { safety: 30 * SECOND, liveness: 15 * SECOND, settle: 30 * SECOND };
    let totals = run_seeds(0..1, &Options { features, plan, ..Options::default() }, |report| {
        println!("{report}");
        assert!(report.violation.is_none(), "seed {} failed", report.seed);
    });
    for mark in [Mark::JobCompleted, Mark::TaskRanAgain] {
        assert!(totals.marks.count(mark) > 0, "{mark:?}: {totals}");
    }
}

/// Clients and judges go on in a cluster that is restored to a cut of its archive.
#[test]
#[ignore = "slow"]
fn a_restore_is_like_a_loss_of_power() {
    let available =
        [Feature::AVAILABLE, Feature::QUORUM_VIEWS, Feature::RESUMPTION, Feature::OPERATOR];
    let topics = [Feature::TOPICS, Feature::TRANSACTIONS, Feature::PARTITION_MOVES];
    let plan = Plan { safety: 14 * SECOND, liveness: 10 * SECOND, settle: 30 * SECOND };
    let options =
        Options { profile: Profile::Archive, plan, clients: Some(2), ..with_thresholds() };
    for (seed, features) in [(106, available.into()), (109, topics.into())] {
        let report = run_seed(seed, &Options { features: Some(features), ..options.clone() });
        assert!(report.violation.is_none(), "{report}");
        for mark in [Mark::RestoredToCut, Mark::CutTaken, Mark::BaseReplaced, Mark::ArchiveExpired]
        {
            assert!(report.marks.count(mark) > 0, "{mark:?}: {report}");
        }
    }
}

/// They also go on in a standby that is promoted, after a disaster or by plan.
#[test]
#[ignore = "slow"]
fn a_promotion_is_like_a_loss_of_power() {
    let redis = [Feature::STRUCTURES, Feature::CACHES, Feature::HANDOVERS];
    let gaps = [Feature::AVAILABLE, Feature::OLDER_DISKS, Feature::TIGHT_DISKS];
    let plan = Plan { safety: 20 * SECOND, liveness: 10 * SECOND, settle: 30 * SECOND };
    let options =
        Options { profile: Profile::Archive, plan, clients: Some(2), ..with_thresholds() };
    for (seed, others, seal) in
        [(9, redis, Mark::ArchiveSealed), (8, gaps, Mark::ArchiveHandedOver)]
    {
        let features = Some(others.into_iter().chain([Feature::STANDBY]).collect());
        let report = run_seed(seed, &Options { features, ..options.clone() });
        assert!(report.violation.is_none(), "{report}");
        for mark in [seal, Mark::StandbyRestarted, Mark::StandbyPromoted] {
            assert!(report.marks.count(mark) > 0, "{mark:?}: {report}");
        }
    }
}

/// What is beyond the promises is planted, and found.
#[test]
#[ignore = "slow"]
fn profiles_beyond_the_promises_end_in_a_violation() {
    for (name, profile) in Profile::ALL.into_iter().filter(|(_, kind)| kind.is_beyond_promises()) {
        let options = Options { profile, ..Options::default() };
        let found = (0..24).find(|seed| run_seed(*seed, &options).violation.is_some());
        assert!(found.is_some(), "{name}: no seed finds anything");
    }
}

#[test]
fn no_two_features_share_a_number_or_a_name() {
    let numbers: BTreeSet<u64> = Feature::all().map(|feature| feature.number).collect();
    let names: BTreeSet<String> = Feature::all().map(|feature| format!("{feature:?}")).collect();
    assert_eq!([numbers.len(), names.len()], [Feature::all().count(); 2]);
}

/// Writers die and stand still, and files stay whole until they expire.
#[test]
#[ignore = "slow"]
fn files_stay_whole_and_garbage_goes() {
    let features = Some([Feature::FILES, Feature::LIFECYCLE].into_iter().collect());
    let plan = Plan { safety: 10 * SECOND, liveness: 10 * SECOND, settle: 30 * SECOND };
    let options = Options { features, plan, ..Options::default() };
    let totals = run_seeds(0..1, &options, |report| {
        println!("{report}");
        assert!(report.violation.is_none(), "seed {} failed", report.seed);
    });
    for mark in [Mark::UploadCompleted, Mark::FilesBackedUp, Mark::FileExpired] {
        assert!(totals.marks.count(mark) > 0, "{mark:?}: {totals}");
    }
}
