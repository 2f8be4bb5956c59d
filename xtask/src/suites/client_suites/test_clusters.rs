//! `quorate dev -- COMMAND` with the samples of `examples/tests`, and 160 commands, eight at once.
//!
//! The programs are in `xtask/clients/test_clusters`.

use std::process::Command;

use super::{python_program_within, shared_modules, told};
use crate::suites::Context;
use crate::suites::shell::ensure_installed;
use crate::suites::tally::Tally;

const TIMEOUT_SECONDS: &str = "1200";

pub(in crate::suites) fn run(context: &Context, tally: &mut Tally, step: &str) {
    let mut check = || {
        let programs = [("psql", "postgresql-client"), ("npm", "npm"), ("go", "golang-go")];
        programs.into_iter().try_for_each(|(name, package)| ensure_installed(name, package))?;
        let mut checks = program(context, "checks.py")?;
        checks.arg(context.binary()).arg(context.scratch("test-clusters-data")?).arg(step);
        told(tally, "test clusters", &mut checks)
    };
    if let Err(why) = check() {
        tally.fail(&format!("test clusters: {step} runs to its end"), &why);
    }
}

/// One of the programs, without arguments.
pub(crate) fn program(context: &Context, file: &str) -> Result<Command, String> {
    let mut program = python_program_within(context, "test_clusters", file, TIMEOUT_SECONDS)?;
    program.env("PYTHONPATH", shared_modules(context)).env("AWS_EC2_METADATA_DISABLED", "true");
    Ok(program)
}
