//! Values, catalogs and schedules of transactions, with Debian's PostgreSQL as the oracle.
//!
//! The seeds are fixed, so that the lists of known differences can be complete.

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
    ("catalogs", catalogs),
    ("builtins", builtins),
    ("schedules", schedules),
    ("split-schedules", split_schedules),
    ("stamp-model", stamp_model),
    ("function-schedules", function_schedules),
    ("planted-schedules", planted_schedules),
];

const EXPRESSIONS: &str = "1000000";
const VECTOR_EXPRESSIONS: &str = "3000";
/// Planted bugs must show within so many.
const FIRST_EXPRESSIONS: &str = "20000";
/// Debian 12 lacks pgvector, and conda-forge builds this version only for PostgreSQL 18.
const PGVECTOR: [&str; 2] = ["pgvector=0.8.1", "postgresql=18"];
const SCHEDULES: &str = "5000";
const SPLIT_SCHEDULES: &str = "2000";
const MODEL_RUNS: &str = "20000";
/// `Bug::OF_SCHEDULES`. Each must show within so many schedules.
const PLANTED_BUGS: [&str; 3] = ["CommitNotRechecked", "RowSetsNotLocked", "OpenChangeIgnored"];
/// The same for schedules with functions.
const PLANTED_IN_FUNCTIONS: [&str; 2] = ["EarlierHolderMissed", "FunctionRestarts"];
const FIRST_SCHEDULES: &str = "500";
const FUNCTION_SCHEDULES: &str = "3000";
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
    let mut checks = comparison(context, "with_values.py")?;
    checks.env("COUNT", expressions);
    Ok(checks)
}

fn catalogs(context: &Context, tally: &mut Tally) {
    postgres_clients::run(context, tally, "catalogs", || comparison(context, "with_catalogs.py"));
}

fn builtins(context: &Context, tally: &mut Tally) {
    postgres_clients::run(context, tally, "builtins", || comparison(context, "with_builtins.py"));
}

fn comparison(context: &Context, program: &str) -> Result<Command, String> {
    install_postgres()?;
    python_program_within(context, "postgres", program, TIMEOUT_SECONDS)
}

fn schedules(context: &Context, tally: &mut Tally) {
    let checks = schedule_checks(context, &context.binary(), SCHEDULES);
    if let Err(why) = checks.and_then(|mut checks| told(tally, "schedules", &mut checks)) {
        tally.fail("schedules: the suite runs to its end", &why);
    }
}

fn split_schedules(context: &Context, tally: &mut Tally) {
    let checks = schedule_checks(context, &context.binary(), SPLIT_SCHEDULES);
    let run = |mut checks: Command| told(tally, "split tables", checks.env("SPLIT", "1"));
    if let Err(why) = checks.and_then(run) {
        tally.fail("split tables: the suite runs to its end", &why);
    }
}

fn stamp_model(context: &Context, tally: &mut Tally) {
    let model = python_program_within(context, "schedules", "stamp_model.py", TIMEOUT_SECONDS);
    if let Err(why) = model.and_then(|mut model| told(tally, "stamps", model.arg(MODEL_RUNS))) {
        tally.fail("stamps: the model runs to its end", &why);
    }
}

/// A single node grants all locks itself, which a node of a cluster does only at times.
fn function_schedules(context: &Context, tally: &mut Tally) {
    for (nodes, name) in [("1", "one node"), ("3", "three nodes")] {
        let checks = function_checks(context, &context.binary(), nodes, FUNCTION_SCHEDULES);
        if let Err(why) = checks.and_then(|mut checks| told(tally, name, &mut checks)) {
            tally.fail(&format!("{name}: the suite runs to its end"), &why);
        }
    }
}

fn function_checks(
    context: &Context,
    binary: &Path,
    nodes: &str,
    count: &str,
) -> Result<Command, String> {
    install_postgres()?;
    let program = "function_checks.py";
    let mut checks = python_program_within(context, "schedules", program, TIMEOUT_SECONDS)?;
    let directory = context.scratch(&format!("function-schedules-{nodes}"))?;
    checks.arg(binary).arg(directory).args([FIRST_PORT, "1", count]);
    checks.env("NODES", nodes);
    Ok(checks)
}

/// Only the unoptimised server holds planted bugs.
fn planted_schedules(context: &Context, tally: &mut Tally) {
    let mut debug = context.cargo(&["build", "--quiet"]);
    tally.check("the debug binary builds", || run_to_end(&mut debug));
    let binary = context.target.join("debug/quorate");
    for bug in PLANTED_BUGS.into_iter().chain(PLANTED_IN_FUNCTIONS) {
        let checks = match PLANTED_IN_FUNCTIONS.contains(&bug) {
            true => function_checks(context, &binary, "1", FIRST_SCHEDULES),
            false => schedule_checks(context, &binary, FIRST_SCHEDULES),
        };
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
