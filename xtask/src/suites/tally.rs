//! Counts the steps that passed and failed, and prints them during the run and at the end.

use std::process::ExitCode;
use std::time::{Duration, Instant};

/// Counts of one run.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    passed: u64,
    failures: Vec<String>,
    /// How long each step took.
    steps: Vec<(&'static str, Duration)>,
}

impl Tally {
    /// Runs the checks of one step, and notes how long they took. Returns whether all held.
    pub(crate) fn step(&mut self, name: &'static str, checks: impl FnOnce(&mut Tally)) -> bool {
        println!("== {name}");
        let (started, before) = (Instant::now(), self.failures.len());
        checks(self);
        let verdict = if self.failures.len() == before { "ok" } else { "FAILED" };
        println!("== {name}: {verdict} after {} s", started.elapsed().as_secs());
        self.steps.push((name, started.elapsed()));
        self.failures.len() == before
    }

    /// Runs one check and notes how it ended.
    pub(crate) fn check(&mut self, name: &str, check: impl FnOnce() -> Result<(), String>) {
        match check() {
            Ok(()) => self.pass(name),
            Err(why) => self.fail(name, &why),
        }
    }

    /// Notes a check that held.
    pub(crate) fn pass(&mut self, name: &str) {
        println!("ok    {name}");
        self.passed += 1;
    }

    /// Notes a check that did not hold, or could not be made.
    pub(crate) fn fail(&mut self, name: &str, why: &str) {
        println!("FAIL  {name}: {why}");
        self.failures.push(name.to_owned());
    }

    /// Takes in the counts of steps that ran beside these.
    pub(crate) fn add(&mut self, other: Tally) {
        self.passed += other.passed;
        self.failures.extend(other.failures);
        self.steps.extend(other.steps);
    }

    #[cfg(test)]
    pub(crate) fn step_names(&self) -> Vec<&'static str> {
        self.steps.iter().map(|(name, _)| *name).collect()
    }

    /// Prints the time of each step, what failed, and the counts.
    pub(crate) fn conclude(self) -> ExitCode {
        for (name, took) in &self.steps {
            println!("{:>6} s  {name}", took.as_secs());
        }
        let all: Duration = self.steps.iter().map(|(_, took)| *took).sum();
        println!("== all steps took {} s", all.as_secs());
        for failure in &self.failures {
            println!("failed: {failure}");
        }
        println!("{} passed, {} failed", self.passed, self.failures.len());
        if self.failures.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
    }
}
