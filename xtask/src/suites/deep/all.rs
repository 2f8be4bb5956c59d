//! `cargo xtask deep all`: every step of every deep suite, over as many sittings as it takes.
//!
//! A step that has passed is noted with its commit and does not run again, so after a repair only
//! what has failed does. Delete the record to start over.

use crate::suites::shell::output;
use crate::suites::tally::Tally;
use crate::suites::{BUILD, Context, DEEP, Outside};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::{Command, ExitCode};
use std::time::Instant;

/// In Cargo's target directory.
const RECORD: &str = "deep-all.txt";

/// The commit and the seconds of the steps that have passed, by suite and step.
#[derive(Debug, Default, PartialEq, Eq)]
struct Passed(BTreeMap<(String, String), (String, u64)>);

impl Passed {
    /// The step of a line that cannot be read runs again.
    fn parse(text: &str) -> Passed {
        let entry = |line: &str| {
            let [suite, step, commit, seconds] = line.split(' ').collect::<Vec<_>>()[..] else {
                return None;
            };
            Some(((suite.into(), step.into()), (commit.into(), seconds.parse().ok()?)))
        };
        Passed(text.lines().filter_map(entry).collect())
    }

    fn text(&self) -> String {
        let lines = self.0.iter().map(|((suite, step), (commit, seconds))| {
            format!("{suite} {step} {commit} {seconds}\n")
        });
        lines.collect()
    }

    fn get(&self, suite: &str, step: &str) -> Option<&(String, u64)> {
        self.0.get(&(suite.to_owned(), step.to_owned()))
    }

    /// The steps that are still to pass.
    fn open<'a>(&self, suite: &str, steps: &[&'a str]) -> Vec<&'a str> {
        steps.iter().copied().filter(|step| self.get(suite, step).is_none()).collect()
    }

    fn summary(&self, suite: &str, steps: &[&str]) -> String {
        let passed = || steps.iter().filter_map(|step| self.get(suite, step));
        let seconds: u64 = passed().map(|(_, seconds)| seconds).sum();
        let commits: BTreeSet<&str> = passed().map(|(commit, _)| commit.as_str()).collect();
        let commits = Vec::from_iter(commits).join(", ");
        let share = format!("{} of {}", passed().count(), steps.len());
        format!("{suite:<13} {share:>8} steps passed in {seconds:>5} s at {commits}")
    }
}

pub(crate) fn run(root: &Path, outside: &Outside) -> ExitCode {
    let mut tally = Tally::default();
    if let Err(why) = run_open_steps(root, outside, &mut tally) {
        tally.fail("the steps that have passed are noted", &why);
    }
    tally.conclude()
}

fn run_open_steps(root: &Path, outside: &Outside, tally: &mut Tally) -> Result<(), String> {
    let record = Context::new(root, "release", Outside::default()).target.join(RECORD);
    let mut passed = Passed::parse(&std::fs::read_to_string(&record).unwrap_or_default());
    let described = ["describe", "--always", "--dirty", "--exclude=*"];
    let commit = output(Command::new("git").args(described).current_dir(root))?;
    for (name, suite) in &DEEP {
        let context = Context::new(root, suite.profile, outside.clone());
        let open = passed.open(name, &suite.step_names());
        let is_due = |(at, _): &(usize, _)| !open.is_empty() && suite.runs(*at, &open);
        for (_, due @ (step, _)) in suite.steps.iter().enumerate().filter(is_due) {
            println!("==== {name}");
            let started = Instant::now();
            if context.run(due, tally) {
                let run = (commit.trim().to_owned(), started.elapsed().as_secs());
                passed.0.insert(((*name).to_owned(), (*step).to_owned()), run);
                std::fs::write(&record, passed.text()).map_err(|error| error.to_string())?;
            } else if *step == BUILD {
                // The others would check an earlier binary.
                return Ok(());
            }
        }
    }
    DEEP.iter().for_each(|(name, suite)| println!("{}", passed.summary(name, &suite.step_names())));
    println!("To start over, delete {}", record.display());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_steps_without_a_whole_line_run_again() {
        let passed = Passed::parse("redis build abc 1\nredis kills def 60\nredis chaos def");
        assert_eq!(Passed::parse(&passed.text()), passed);
        let steps = ["build", "kills", "chaos"];
        assert_eq!(passed.open("redis", &steps), ["chaos"]);
        assert_eq!(passed.open("slots", &steps), steps);
        assert!(passed.summary("redis", &steps).ends_with("3 steps passed in    61 s at abc, def"));
    }
}
