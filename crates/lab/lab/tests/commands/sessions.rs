//! Commands in the order in which a user would type them.

use std::fs;

use crate::{lab, lab_with_input};

#[test]
#[ignore = "processes"]
fn a_bug_is_found_shrunk_replayed_and_switched_off() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let said = lab(here, 1, "break raft vote-before-sync --seconds 600");
    assert!(said.contains("broken: agreement.") && said.contains("shrunk to"), "{said}");
    assert!(fs::read_to_string(here.join("vote-before-sync.html")).unwrap().contains("VoteReply"));
    // The first such line is about the run before it was shrunk.
    let verdict = said.lines().rfind(|line| line.starts_with("broken: ")).unwrap();
    assert!(lab(here, 1, "replay vote-before-sync.run").contains(verdict));
    assert!(lab(here, 0, "replay vote-before-sync.run --without-bug").contains("held: agreement"));
}

#[test]
fn a_search_that_finds_nothing_says_that_the_run_is_recorded() {
    let directory = tempfile::tempdir().unwrap();
    let said = lab(directory.path(), 1, "break paxos promise-not-raised --seconds 0");
    assert!(
        said.starts_with("the search found nothing in 0 runs; this is the recorded run"),
        "{said}"
    );
}

#[test]
fn stepping_goes_on_along_the_file_or_leaves_it() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    lab(here, 1, "break paxos --recorded");
    let said =
        lab_with_input(here, 1, "step promise-not-raised.run --from 30", &"next\n".repeat(20));
    assert!(said.contains("1) deliver") && said.contains("broken: agreement"), "{said}");

    let input = "kill n9\nsync n3\n1\nback\nkill n1\nheal\nsave mine\n";
    let said = lab_with_input(here, 0, "step promise-not-raised.run --from 2", input);
    assert!(said.contains("found `n9`") && said.contains("no sync is in progress"), "{said}");
    let saved = fs::read_to_string(here.join("mine.run")).unwrap();
    assert!(saved.ends_with("call c1 n1 propose 1\nsync n1\nkill n1\nheal\n"), "{saved}");
}

#[test]
#[ignore = "processes"]
fn paxos_holds_in_all_states_of_two_ballots_even_with_its_bug() {
    let directory = tempfile::tempdir().unwrap();
    for case in ["", " --case promise-not-raised"] {
        let said = lab(directory.path(), 0, &format!("explore paxos --ballots 2{case}"));
        assert!(said.starts_with("held in all"), "{said}");
    }
}

#[test]
fn a_disk_that_the_protocol_needs_is_missed() {
    let directory = tempfile::tempdir().unwrap();
    let said =
        lab(directory.path(), 1, "hunt paxos --faults wipe,partition --runs 500 --seconds 600");
    assert!(said.contains("broken: agreement"), "{said}");
}

#[test]
fn a_comparison_gives_figures_and_a_plot() {
    let directory = tempfile::tempdir().unwrap();
    let arguments = "compare raft --regions world --seeds 0..1 --for 2s --json --plot plot.svg";
    let rows: serde_json::Value =
        serde_json::from_str(&lab(directory.path(), 0, arguments)).unwrap();
    let figure = |name: &str| rows[0][name].as_f64().unwrap();
    // At least one round trip between regions, and at most two of the longest.
    assert!((60.0..260.0).contains(&figure("p50_ms")), "{rows}");
    assert!((500.0..3000.0).contains(&figure("outage_ms")), "{rows}");
    let plot = fs::read_to_string(directory.path().join("plot.svg")).unwrap();
    assert_eq!(plot.matches("<polyline").count(), 2);
}

#[test]
fn a_wrong_argument_is_refused_with_what_would_be_right() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("bad.run"), "protocol raft\n\njump n1\n").unwrap();
    fs::write(directory.path().join("typo.run"), "protocol raft\ndrop n1 n2 Voet\n").unwrap();
    for (arguments, expected) in [
        ("run rafts", "there is no protocol `rafts`; choose from raft, paxos"),
        ("run raft --nodes 0", "expected 1 to"),
        ("run raft --faults fire", "one of loss,"),
        ("run raft --seeds 5..5", "such as 0..200"),
        ("run raft --set lease-ms=9999", "from 0 to 500"),
        ("run raft --promise echo", "cannot be used with '--promise"),
        ("run raft --for 1s", "cannot be used with '--for"),
        ("run --all --for 1s", "cannot be used with '--for"),
        ("run raft -- fast", "cannot be used with '[ARGUMENTS]"),
        ("hunt raft --promise echo", "cannot be used with '--promise"),
        ("replay typo.run", "typo.run: there is no message `Voet`; choose from "),
        ("break raft figure-9", "choose from older-term-commit"),
        ("replay bad.run", "bad.run: line 3: expected a step"),
        ("replay absent.run", "absent.run: "),
        ("explore raft", "its nodes cannot be copied"),
        ("explore paxos --ballots 17", "up to 16"),
        ("compare paxos", "offers the workload lin-kv"),
        ("compare raft --regions bad.run", "bad.run: "),
        ("compare raft --rate 1000000 --for 1s", "at most 200000"),
        ("reproduce nothing", "choose from raft"),
    ] {
        let said = lab(directory.path(), 2, arguments);
        assert!(said.contains(expected), "{arguments}: {said}");
    }
}

#[test]
fn break_passes_over_runs_that_need_no_bug() {
    let directory = tempfile::tempdir().unwrap();
    assert!(lab(directory.path(), 1, "break swim slow-member").contains("shrunk"));
    let said = lab(directory.path(), 0, "replay slow-member.run --without-bug");
    assert!(said.contains("accuracy"), "{said}");
}
