//! Generated values and schedules of transactions, with Debian's PostgreSQL as the oracle.
//!
//! Their seeds are fixed, so that the lists of known differences can be complete.

use std::path::Path;
use std::process::Command;

use super::{python_program_within, told};
use crate::suites::shell::{ensure_installed, output, run_to_end};
use crate::suites::simulation_steps::some_pass;
use crate::suites::tally::Tally;
use crate::suites::{Context, Step, deep, postgres_clients};

pub(in crate::suites) const DEEP: &[Step] = &[
    ("build", deep::build),
    ("values", values),
    ("vectors", vectors),
    ("planted-values", planted_values),
    ("schedules", schedules),
    ("planted-schedules", planted_schedules),
];

const EXPRESSIONS: &str = "1000000";
const VECTOR_EXPRESSIONS: &str = "3000";
/// Planted bugs must show within so many.
const FIRST_EXPRESSIONS: &str = "20000";
/// Debian 12 lacks pgvector, and conda-forge builds this version only for PostgreSQL 18.
const PGVECTOR: [&str; 2] = ["pgvector=0.8.1", "postgresql=18"];
const SCHEDULES: &str = "5000";
/// `Bug::OF_SCHEDULES`. Each must show within so many schedules.
const PLANTED_BUGS: [&str; 3] = ["CommitNotRechecked", "RowSetsNotLocked", "OpenChangeIgnored"];
const FIRST_SCHEDULES: &str = "500";
const FIRST_PORT: &str = "2100";
const TIMEOUT_SECONDS: &str = "3600";

fn values(context: &Context, tally: &mut Tally) {
    postgres_clients::run(context, tally, "values", || generator(context, EXPRESSIONS));
}

fn vectors(context: &Context, tally: &mut Tally) {
    postgres_clients::run(context, tally, "vectors", || {
        let prefix = context.target.join("ci").join("pgvector");
        if !prefix.join("bin/initdb").exists() {
            let mut install = Command::new("micromamba");
            install.args(["create", "--yes", "--override-channels", "--channel", "conda-forge"]);
            output(install.args(PGVECTOR).arg("--prefix").arg(&prefix))?;
        }
        let mut checks = generator(context, VECTOR_EXPRESSIONS)?;
        checks.env("PGVECTOR", prefix.join("bin"));
        Ok(checks)
    });
}

/// No server plants bugs, so a test evaluates the generator's conditions.
fn planted_values(context: &Context, tally: &mut Tally) {
    let conditions = context.target.join("ci").join("generated-conditions");
    postgres_clients::run(context, tally, "conditions", || {
        let mut checks = generator(context, FIRST_EXPRESSIONS)?;
        checks.env("CONDITIONS", &conditions);
        Ok(checks)
    });
    let mut tests = context.cargo(&["test", "--release", "--package", "sql", "--test", "session"]);
    tests.args(["--", "data_types::planted_bugs", &format!("conditions={}", conditions.display())]);
    tally.check("generated conditions find the planted bugs", || some_pass(&mut tests));
}

fn generator(context: &Context, expressions: &str) -> Result<Command, String> {
    install_postgres()?;
    let mut checks = python_program_within(context, "postgres", "with_values.py", TIMEOUT_SECONDS)?;
    checks.env("COUNT", expressions);
    Ok(checks)
}

fn schedules(context: &Context, tally: &mut Tally) {
    let checks = schedule_checks(context, &context.binary(), SCHEDULES);
    if let Err(why) = checks.and_then(|mut checks| told(tally, "schedules", &mut checks)) {
        tally.fail("schedules: the suite runs to its end", &why);
    }
}

/// Only the unoptimised server holds planted bugs.
fn planted_schedules(context: &Context, tally: &mut Tally) {
    let mut debug = context.cargo(&["build", "--quiet"]);
    tally.check("the debug binary builds", || run_to_end(&mut debug));
    for bug in PLANTED_BUGS {
        let checks =
            schedule_checks(context, &context.target.join("debug/quorate"), FIRST_SCHEDULES);
        let run = |mut checks: Command| told(tally, "planted", checks.env("PLANTED_BUG", bug));
        if let Err(why) = checks.and_then(run) {
            tally.fail(&format!("{bug}: the suite runs to its end"), &why);
        }
    }
}

fn schedule_checks(context: &Context, binary: &Path, count: &str) -> Result<Command, String> {
    install_postgres()?;
    let mut checks = python_program_within(context, "schedules", "checks.py", TIMEOUT_SECONDS)?;
    checks.arg(binary).arg(context.scratch("schedules")?).args([FIRST_PORT, "1", count]);
    Ok(checks)
}

pub(in crate::suites) fn install_postgres() -> Result<(), String> {
    ensure_installed("/usr/lib/postgresql/15/bin/initdb", "postgresql-15")
}
