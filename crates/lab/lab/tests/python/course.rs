//! The course, as a learner meets it. `cargo xtask deep lab` has all stages and mistakes.

use std::fs;
use std::path::Path;

use tempfile::tempdir;

use crate::running::lab;

const RAFT: &str = include_str!("../../course/python/raft.py");

/// Starts the stage, and replaces its skeleton by this program.
fn begin(directory: &Path, program: &str) {
    lab(directory, "course new election").is(0, "wrote node.py");
    fs::write(directory.join("raft.py"), program).unwrap();
}

#[test]
fn a_skeleton_fails_and_the_solution_passes() {
    let directory = tempdir().unwrap();
    let lab = |line| lab(directory.path(), line);
    lab("course check counter").is(2, "course new counter");
    lab("course new counter").is(0, "wrote counter.py");
    lab("course check counter --no-shrink").is(1, "NotImplementedError");
    let solution = include_str!("../../course/python/counter.py");
    fs::write(directory.path().join("counter.py"), solution).unwrap();
    lab("course new counter").is(0, "counter.py is there already");
    lab("course check").is(0, "The stage counter has passed");
    let list = lab("course").text;
    assert!(list.lines().any(|it| it.starts_with("counter") && it.contains("passed")), "{list}");
}

#[test]
fn heartbeats_must_reset_the_election_timer() {
    let directory = tempdir().unwrap();
    let reset = "message[\"src\"]\n        self.reset_election_timer()";
    begin(directory.path(), &RAFT.replace(reset, "message[\"src\"]"));
    lab(directory.path(), "course check election").is(1, "broken: stable-leader");
    assert!(directory.path().join("failures/election-stable-leader.html").is_file());
}

#[test]
fn the_commands_that_a_failure_prints_repeat_it() {
    let directory = tempdir().unwrap();
    begin(directory.path(), &RAFT.replace(" and self.term_at(stored) == self.term", ""));
    let said = lab(directory.path(), "course check replication --scenario figure-8");
    let commands = said.is(1, "broken: agreement").text.lines();
    let commands: Vec<_> = commands.filter_map(|it| it.split_once(": quorate lab ")).collect();
    assert_eq!(commands.len(), 2, "{}", said.text);
    for (_, command) in commands {
        lab(directory.path(), command).is(1, "broken: agreement");
        fs::rename(directory.path().join("raft.py"), directory.path().join("wrong.py")).unwrap();
        fs::write(directory.path().join("raft.py"), RAFT).unwrap();
        assert_eq!(lab(directory.path(), command).code, Some(0), "{command}");
        fs::rename(directory.path().join("wrong.py"), directory.path().join("raft.py")).unwrap();
    }
}
