//! Backups of one instant, and the archive in real stores.
//!
//! The programs are in `xtask/clients/archive`. They start the nodes and MinIO themselves. Each
//! step has its own 100 ports and its own directory, so steps can run side by side.

use std::path::PathBuf;
use std::process::Command;

use super::{python_program_within, told};
use crate::suites::shell::{ensure_installed, from_conda_forge, installed};
use crate::suites::tally::Tally;
use crate::suites::{Context, Step, deep, simulation_steps};

pub(in crate::suites) const DEEP: &[Step] = &[
    ("build", deep::build),
    ("stores", |context, tally| run(context, tally, "stores", "1100")),
    ("backups", |context, tally| run(context, tally, "backups", "1200")),
    ("shop", |context, tally| run(context, tally, "shop_instants", "1300")),
    ("drop", |context, tally| run(context, tally, "drop", "1400")),
    ("size", |context, tally| run(context, tally, "size", "1500")),
    ("outage", |context, tally| run(context, tally, "outage", "1600")),
    ("cost", |context, tally| run(context, tally, "cost", "1700")),
    ("idle", |context, tally| run(context, tally, "idle", "1800")),
    ("week", week),
];

/// The longest step waits for an hour.
const TIMEOUT_SECONDS: &str = "4500";

/// The folders whose clusters and clients the programs import.
const MODULES: [&str; 5] = [
    "xtask/clients/shared",
    "xtask/clients/files",
    "xtask/clients/neighbours",
    "xtask/clients/operations",
    "examples/shop",
];

pub(in crate::suites) fn run(context: &Context, tally: &mut Tally, name: &str, first_port: &str) {
    let checks = program(context, name);
    if let Err(why) = checks.and_then(|mut checks| told(tally, "archive", checks.arg(first_port))) {
        tally.fail(&format!("archive: {name} runs to its end"), &why);
    }
}

/// The shipped coordinator writes a manifest for each second of a simulated week.
fn week(context: &Context, tally: &mut Tally) {
    let mut test = context.cargo(&["t", "simulator", "--profile", "slow"]);
    test.args(["--test", "archive_scenarios", "a_week", "--", "seconds=604800"]);
    let name = "archive: a week with a quiet group restores in under 20,000 requests";
    tally.check(name, || simulation_steps::some_pass(&mut test));
}

fn program(context: &Context, name: &str) -> Result<Command, String> {
    ensure_installed("openssl", "openssl")?;
    ensure_installed("pg_dump", "postgresql-client")?;
    let modules = std::env::join_paths(MODULES.map(|folder| context.root.join(folder)));
    let file = format!("{name}.py");
    let mut program = python_program_within(context, "archive", &file, TIMEOUT_SECONDS)?;
    program.env("PYTHONPATH", modules.map_err(|error| error.to_string())?);
    program.arg(context.binary()).arg(minio(context)?);
    program.arg(context.scratch(&format!("archive-{name}"))?);
    Ok(program)
}

fn minio(context: &Context) -> Result<PathBuf, String> {
    let install = || from_conda_forge(&context.target.join("ci"), "minio-server", "minio");
    installed("minio").map_or_else(install, Ok)
}
