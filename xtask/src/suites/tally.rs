//! Counts the steps that passed and failed, and prints them during the run and at the end.

use std::process::ExitCode;
use std::time::{Duration, Instant};

/// How much of a failure's cause is repeated at the end, where a reader of a long log looks.
const REPEATED_LINES: usize = 15;

/// Counts of one run.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    passed: u64,
    /// The name of each, and the start of its cause.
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
        let cause = why.lines().filter(|line| !line.is_empty()).take(REPEATED_LINES);
        self.failures.push(cause.fold(name.to_owned(), |text, line| text + "\n  | " + line));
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_keeps_the_start_of_its_cause() {
        let mut tally = Tally::default();
        tally.fail("short", "first\n\nsecond\n");
        tally.fail("long", &"line\n".repeat(1000));
        assert_eq!(tally.failures[0], "short\n  | first\n  | second");
        assert_eq!(tally.failures[1].lines().count(), 1 + REPEATED_LINES);
    }
}
