//! What must hold for each protocol and each case. A new one is tested without a line here.

use runner::{Bug, Detail, Plan, Script, Subject, Verdict};

use crate::lab;

#[test]
#[ignore = "processes"]
fn each_recorded_run_breaks_its_promise_and_holds_without_the_bug() {
    for implementation in catalogue::all() {
        let (subject, about) = (Subject::from(implementation), implementation.about);
        for case in about.cases {
            let name = format!("{} {}", about.name, case.name);
            let mut script = Script::parse(case.recorded, about).unwrap();
            assert_eq!(script.plan.case.map(|it| it.name), Some(case.name));
            let broken = runner::replay(&subject, &script, Detail::Trace).unwrap();
            assert!(broken.verdict.breaks(case.breaks), "{name}: {}", broken.verdict);

            script.plan.bug = Bug::Off;
            let mended = runner::replay(&subject, &script, Detail::Steps).unwrap();
            assert!(matches!(mended.verdict, Verdict::Held(_)), "{name}: {}", mended.verdict);
            assert_eq!(mended.check_messages((implementation.message_kinds)()), Ok(()), "{name}");
        }
    }
}

#[test]
#[ignore = "processes"]
fn each_protocol_holds_in_time_and_repeats_its_seed() {
    let directory = tempfile::tempdir().unwrap();
    let said = lab(directory.path(), 0, "run --all --seeds 0..4");
    assert_eq!(said.matches("progress after healing").count(), catalogue::all().len(), "{said}");
}

#[test]
#[ignore = "processes"]
fn each_protocol_holds_against_the_adversary() {
    for implementation in catalogue::all() {
        let (subject, plan) = (Subject::from(implementation), Plan::new(implementation.about));
        for seed in 0..30 {
            let verdict =
                runner::attack(&subject, &plan.with_seed(seed), Detail::Verdict).unwrap().verdict;
            assert!(matches!(verdict, Verdict::Held(_)), "{} {seed}: {verdict}", plan.about.name);
        }
    }
}

/// `cargo xtask deep lab` checks all of them.
#[test]
#[ignore = "processes"]
fn the_quick_results_are_reproduced() {
    let directory = tempfile::tempdir().unwrap();
    let quick = "raft paxos flp multi-paxos vsr zab isr epaxos dynamo crdt clocks 2pc 3pc tcc \
                 percolator spanner calvin ramp phi bully emergent retries \
                 sequential-consistency two-generals";
    let said = lab(directory.path(), 0, &format!("reproduce {quick}"));
    assert!(said.contains("1,000 ballots, 0 decisions, 0 faults"), "{said}");
}
