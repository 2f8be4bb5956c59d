//! The tiers of tests. `cargo test --workspace` runs the quick one, and the gate the other two.
//!
//! A test names its tier as the reason of its `ignore` attribute. The lists come from the test
//! programs themselves, so each test is in exactly one tier. A tier fails if a reason is unknown,
//! or if a listed test has not passed.

use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use super::test_programs::TestProgram;
use crate::suites::Context;
use crate::suites::shell::{listen, output};
use crate::suites::tally::Tally;

/// Programs that run at the same time. Each also runs a test on every core.
const PROGRAMS_AT_ONCE: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::suites) enum Tier {
    Quick,
    /// Takes seconds, mostly waiting. Runs in the quick tier's build.
    Processes,
    /// Computes for long. Runs in the profile `slow`.
    Slow,
}

/// The tests that one program has in a tier; never none.
struct Selection {
    program: TestProgram,
    tests: Vec<String>,
}

impl Tier {
    pub(in crate::suites) const ALL: [Tier; 3] = [Tier::Quick, Tier::Processes, Tier::Slow];

    /// The name of its step, and the reason with which its tests are ignored.
    pub(in crate::suites) const fn name(self) -> &'static str {
        match self {
            Tier::Quick => "quick",
            Tier::Processes => "processes",
            Tier::Slow => "slow",
        }
    }

    /// Runs this tier in the crates whose folder is wanted.
    pub(in crate::suites) fn run(
        self,
        context: &Context,
        tally: &mut Tally,
        is_wanted: &dyn Fn(&Path) -> bool,
    ) {
        let selections = match self.select(context, is_wanted) {
            Ok(selections) => selections,
            Err(why) => return tally.fail(&format!("the tier {} is built", self.name()), &why),
        };
        let (queue, tally) = (Mutex::new(selections.iter()), Mutex::new(tally));
        let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).next();
        let work = || {
            while let Some(selection) = next() {
                let started = Instant::now();
                let result = selection.run(context);
                let (count, seconds) = (selection.tests.len(), started.elapsed().as_secs());
                let name = selection.program.name(context);
                let name = format!("{}: {count} tests of {name} in {seconds} s", self.name());
                tally.lock().unwrap_or_else(PoisonError::into_inner).check(&name, || result);
            }
        };
        std::thread::scope(|scope| (0..PROGRAMS_AT_ONCE).for_each(|_| drop(scope.spawn(work))));
    }

    /// The programs with the most tests come first, so that no long one starts last.
    fn select(
        self,
        context: &Context,
        is_wanted: &dyn Fn(&Path) -> bool,
    ) -> Result<Vec<Selection>, String> {
        let programs = TestProgram::build(context, &["--workspace"])?;
        let mut selections = Vec::new();
        for program in programs.into_iter().filter(|program| is_wanted(&program.folder)) {
            let tests = self.tests_of(context, &program)?;
            if !tests.is_empty() {
                selections.push(Selection { program, tests });
            }
        }
        if self == Tier::Slow && !selections.is_empty() {
            optimise(context, &mut selections)?;
        }
        selections.sort_by_key(|selection| std::cmp::Reverse(selection.tests.len()));
        Ok(selections)
    }

    fn tests_of(self, context: &Context, program: &TestProgram) -> Result<Vec<String>, String> {
        // An example has no harness and no tier: it runs whatever its arguments are.
        if program.kind == "example" && self != Tier::Quick {
            return Ok(Vec::new());
        }
        let list = |options: &[&str]| -> Result<Vec<String>, String> {
            let listed = output(program.command(context).arg("--list").args(options))?;
            let names = listed.lines().filter_map(|line| line.strip_suffix(": test"));
            Ok(names.map(str::to_owned).collect())
        };
        let ignored = list(&["--ignored"])?;
        if self == Tier::Quick {
            return Ok(list(&[])?.into_iter().filter(|name| !ignored.contains(name)).collect());
        }
        if ignored.is_empty() {
            return Ok(ignored);
        }
        // A list has no reasons. A run of only the ignored tests prints them, and runs nothing.
        let report = output(program.command(context).arg("--exact").args(&ignored))?;
        self.among(ignored, &report)
    }

    /// Those of the ignored tests for which the report gives this tier as the reason.
    fn among(self, ignored: Vec<String>, report: &str) -> Result<Vec<String>, String> {
        let is_in = |tier: Tier, test: &str| {
            report.contains(&format!("\ntest {test} ... ignored, {}\n", tier.name()))
        };
        match ignored.iter().find(|it| !is_in(Tier::Processes, it) && !is_in(Tier::Slow, it)) {
            Some(test) => Err(format!("{test} is ignored, and names no tier")),
            None => Ok(ignored.into_iter().filter(|test| is_in(self, test)).collect()),
        }
    }
}

/// Replaces each program by its optimised build.
fn optimise(context: &Context, selections: &mut [Selection]) -> Result<(), String> {
    let mut options = vec!["--profile", "slow", "--package", "unify"];
    for Selection { program, tests } in &*selections {
        if program.kind != "test" {
            return Err(format!("{} is a slow unit test: its crate would build twice", tests[0]));
        }
        options.extend(["--package", &program.package, "--test", &program.target]);
    }
    let mut optimised = TestProgram::build(context, &options)?;
    for Selection { program, .. } in selections {
        let name = program.name(context);
        let at = optimised.iter().position(|other| other.name(context) == name);
        *program = optimised.swap_remove(at.ok_or(format!("{name} was not built"))?);
    }
    Ok(())
}

impl Selection {
    fn run(&self, context: &Context) -> Result<(), String> {
        let mut command = self.program.command(context);
        command.args(["--quiet", "--include-ignored", "--exact"]).args(&self.tests);
        let said = listen(&mut command, "")?;
        // A test that passes may still ask for a change, such as a planted bug's new seed.
        said.stderr
            .lines()
            .filter(|line| line.starts_with("note: record "))
            .for_each(|it| println!("{it}"));
        let has_passed = said.success && have_all_passed(&said.stdout, self.tests.len());
        if has_passed { Ok(()) } else { Err(said.stdout + &said.stderr) }
    }
}

/// Only the last result counts: a test may start its own program.
fn have_all_passed(report: &str, count: usize) -> bool {
    let result = report.lines().rfind(|line| line.starts_with("test result: "));
    result.is_some_and(|line| line.contains(&format!(" {count} passed; 0 failed; 0 ignored;")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ignored_test_is_in_one_tier_or_fails_both() {
        let report = "\ntest a ... ignored, slow\ntest m::a ... ignored, processes\n\
                      test b ... ignored\ntest c ... ignored, slower\n";
        let names = |list: &str| list.split(' ').map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(Tier::Slow.among(names("a m::a"), report), Ok(names("a")));
        assert_eq!(Tier::Processes.among(names("a m::a"), report), Ok(names("m::a")));
        for tier in [Tier::Processes, Tier::Slow] {
            assert!(["a b", "c", "d"].iter().all(|list| tier.among(names(list), report).is_err()));
        }
    }

    #[test]
    fn a_test_that_did_not_run_fails_its_tier() {
        let report = "test result: ok. 12 passed; 0 failed; 0 ignored; 0 measured\n";
        assert!(have_all_passed(report, 12));
        assert!(!have_all_passed(report, 2) && !have_all_passed(report, 13));
        assert!(!have_all_passed("", 1));
    }
}
