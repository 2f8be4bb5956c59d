//! The worlds of planted bugs without the bugs. They take long, so only `cargo xtask deep core`
//! runs them.

#[macro_use]
mod recorded;

use recorded::world_of;
use simulator::{ACKNOWLEDGED_MIN, Bug, FaultKind, Mark, Mutant, Options, run_seed};

/// Fewest faults of a run that says anything.
const FAULTS_MIN: u64 = 4;

/// What must happen in a world that is made without faults.
fn subject_of(mutant: Mutant) -> Option<Mark> {
    let Mutant::Core(bug) = mutant else { return None };
    match bug {
        Bug::FeedMarkUnchecked
        | Bug::FeedCopyUnchecked
        | Bug::UncopiedRowsSend
        | Bug::FeedMarkCommitsApart => Some(Mark::ChangefeedReplayed),
        Bug::IndexBeforeGrant => Some(Mark::SqlWritten),
        Bug::PlacementNotGrown => Some(Mark::CommittedFactor),
        Bug::MergesUndoSplits => Some(Mark::RangeSplit),
        _ => None,
    }
}

/// What a bug's world finds without the bug would say nothing about the bug, and a world in which
/// little happens finds nothing anyway.
fn must_be_quiet(mutant: Mutant, seed: u64) {
    let report = run_seed(seed, &Options { control: true, ..world_of(mutant) });
    assert!(report.violation.is_none(), "the world of {mutant:?} without it: {report}");
    let faults: u64 = report.faults.values().sum();
    // The clients of SQL stall a migration themselves, for most of the time of faults.
    let has_faults = faults >= FAULTS_MIN || report.marks.count(Mark::MigrationStalled) > 0;
    let has_trouble = subject_of(mutant).map_or(has_faults, |mark| report.marks.count(mark) > 0);
    let is_busy = report.acknowledged >= ACKNOWLEDGED_MIN && has_trouble;
    assert!(is_busy, "little happens in the world of {mutant:?}: {report}");
    // What is plotted comes off.
    let plots: [(FaultKind, &[Mark]); 2] = [
        (FaultKind::Coup, &[Mark::Overthrown]),
        (FaultKind::Ambush, &[Mark::Ambushed, Mark::AmbushedAndCutOff]),
    ];
    for (fault, marks) in plots {
        let comes_off = marks.iter().any(|mark| report.marks.count(*mark) > 0);
        assert!(
            comes_off || !report.faults.contains_key(&fault),
            "{fault:?} does nothing: {report}"
        );
    }
}

macro_rules! quiet {
    ($(fn $name:ident() = $mutant:expr, $seed:expr, $invariant:expr;)*) => {
        $(#[test]
        fn $name() {
            must_be_quiet($mutant, $seed);
        })*
    };
}

recorded!(quiet);
