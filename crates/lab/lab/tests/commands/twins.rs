//! Byzantine logs tolerate f twins and no more; a log for crashes tolerates none.

use runner::{Detail, Plan, Subject, Verdict};

use crate::lab;

#[test]
#[ignore = "processes"]
fn one_twin_among_four_breaks_nothing_and_two_break_agreement() {
    let byzantine = catalogue::all().into_iter().filter(|it| it.about.family == "Byzantine logs");
    let subjects: Vec<_> = byzantine.map(Subject::from).collect();
    assert_eq!(subjects.len(), 3);
    for subject in subjects {
        let (name, plan) = (subject.about.name, Plan::new(subject.about));
        let attack = |twins, seed| {
            let plan = Plan { twins, ..plan.with_seed(seed) };
            runner::attack(&subject, &plan, Detail::Verdict).unwrap().verdict
        };
        let seed = (0..100).find(|seed| attack(2, *seed).breaks("agreement")).expect(name);
        for seed in seed..seed + 4 {
            let verdict = attack(1, seed);
            assert!(matches!(verdict, Verdict::Held(_)), "{name} {seed}: {verdict}");
        }
    }
}

#[test]
fn a_run_with_twins_is_written_and_replayed() {
    let directory = tempfile::tempdir().unwrap();
    let said = lab(directory.path(), 1, "hunt paxos --twins 1");
    let file = said.split([' ', ',']).find(|word| word.ends_with(".run")).unwrap();
    assert!(std::fs::read_to_string(directory.path().join(file)).unwrap().contains("twins 1"));
    assert!(lab(directory.path(), 1, &format!("replay {file}")).contains("broken: "));
    lab(directory.path(), 2, "hunt paxos --twins 3");
}
