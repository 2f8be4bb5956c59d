//! From a seed that fails to a short way of failing, and to a page about it.

use simulator::{
    FaultKind, Mutant, Options, Plan, Recording, failure_page, run_seed, run_seed_heard, shrink,
};

const SECOND: u64 = 1_000_000_000;

fn failing() -> (Options, simulator::SeedReport) {
    let plan = Plan { safety: 30 * SECOND, liveness: 15 * SECOND, settle: 30 * SECOND };
    let options = Options { plan, mutant: Some(Mutant::NoSync), ..Options::default() };
    let found = (0..12).map(|seed| run_seed(seed, &options)).find(|run| run.violation.is_some());
    (options, found.expect("the planted bug is found"))
}

#[test]
#[ignore = "slow"]
fn few_faults_are_left_and_break_the_same_promise() {
    let (options, report) = failing();
    let shrunk = shrink(&options, &report, 60);
    let invariant = |report: &simulator::SeedReport| report.violation.clone().map(|v| v.invariant);
    assert_eq!(invariant(&shrunk.report), invariant(&report));
    assert!(shrunk.tries <= 60);
    let (before, after) = (report.schedule.len(), shrunk.report.schedule.len());
    assert!(after <= before.div_ceil(2), "{after} of {before} faults are left");
    // Disks that lie are found out by power losses only.
    let is_loss = |kind| matches!(kind, FaultKind::PowerLoss | FaultKind::PowerLossOfAll);
    assert!(shrunk.report.schedule.iter().any(|fault| is_loss(fault.kind)));
    // A listener changes nothing in the run, and what it records makes a page.
    let recording = Recording::default();
    let again = run_seed_heard(report.seed, &shrunk.options, recording.listener());
    assert_eq!(again, shrunk.report);
    let page = failure_page("quorate sim", &report, &shrunk, &recording.into_events());
    assert!(page.contains(r#""replay":"quorate sim""#) && page.contains(r#""kind":"deliver""#));
    // Machines have the numbers that the text gives them.
    let name = |number| format!(r#""from":"n{number}""#);
    assert!(page.contains(&name(1)) && !page.contains(&name(0)));
    let long = page.len();
    assert!(long < 6 << 20, "{long} bytes");
}
