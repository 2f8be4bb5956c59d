//! Applications with one address for three nodes, behind the HAProxy of `deploy`, while a node is
//! killed and another goes silent.
//!
//! The programs are in `xtask/clients/one_address`. Each has a network of its own, which takes
//! root.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;

use super::{python_program_within, shared_modules, told};
use crate::suites::shell::{ensure_installed, is_installed, output};
use crate::suites::tally::Tally;
use crate::suites::{Context, Step, deep};

/// For one application, without its installation.
const TIMEOUT_SECONDS: &str = "1200";

/// The oldest that n8n runs on.
const NODE_VERSION: u32 = 24;

pub(in crate::suites) const DEEP: &[Step] = &[
    ("build", deep::build),
    ("protocols", |context, tally| run(context, tally, "all_protocols", |_| Ok(()))),
    ("pgbench", |context, tally| run(context, tally, "pgbench", |_| Ok(()))),
    ("one-sql-node", |context, tally| at_leader(context, tally, "pgbench", "ONE_SQL_NODE")),
    ("one-redis-node", |context, tally| {
        at_leader(context, tally, "all_protocols", "ONE_REDIS_NODE");
    }),
    ("mlflow", |context, tally| run(context, tally, "mlflow", |_| Ok(()))),
    ("n8n", |context, tally| run(context, tally, "n8n", |checks| add_n8n(context, checks))),
];

/// Runs a program with the proxy's variable that sends its protocol to the leader.
fn at_leader(context: &Context, tally: &mut Tally, name: &str, variable: &str) {
    run(context, tally, name, |checks| {
        checks.env(variable, "1");
        Ok(())
    });
}

fn run(
    context: &Context,
    tally: &mut Tally,
    name: &str,
    prepare: impl FnOnce(&mut Command) -> Result<(), String>,
) {
    let result = checks(context, name).and_then(|mut checks| {
        prepare(&mut checks)?;
        told(tally, name, &mut checks)
    });
    if let Err(why) = result {
        tally.fail(&format!("{name}: the checks run to their end"), &why);
    }
}

fn checks(context: &Context, name: &str) -> Result<Command, String> {
    ensure_installed("ip", "iproute2")?;
    ensure_installed("/usr/sbin/haproxy", "haproxy")?;
    ensure_installed("/usr/lib/postgresql/15/bin/pgbench", "postgresql-15")?;
    let program = format!("with_{name}.py");
    let mut checks = python_program_within(context, "one_address", &program, TIMEOUT_SECONDS)?;
    let modules = [shared_modules(context), context.root.join("xtask/clients/operations")];
    checks.env("PYTHONPATH", std::env::join_paths(modules).map_err(|error| error.to_string())?);
    checks.arg(context.binary()).arg(context.scratch(&format!("one-address-{name}"))?);
    Ok(checks)
}

/// Installs n8n, and keeps it for later runs.
fn add_n8n(context: &Context, checks: &mut Command) -> Result<(), String> {
    let path = path_with_newer_node(context)?;
    let folder = context.target.join("ci/n8n");
    let failed = |error| format!("{}: {error}", folder.display());
    std::fs::create_dir_all(&folder).map_err(failed)?;
    let packages = context.root.join("xtask/clients/one_address/package.json");
    std::fs::copy(packages, folder.join("package.json")).map_err(failed)?;
    let install = ["install", "--silent", "--no-audit", "--ignore-scripts"];
    output(Command::new("npm").args(install).env("PATH", &path).current_dir(&folder))?;
    checks.arg(folder.join("node_modules/.bin/n8n")).env("PATH", path);
    Ok(())
}

/// A `PATH` on which Node.js is new enough for n8n and pg-boss.
pub(in crate::suites) fn path_with_newer_node(context: &Context) -> Result<OsString, String> {
    let inherited = std::env::var_os("PATH").unwrap_or_default();
    let folders = newer_node(context)?.into_iter().chain(std::env::split_paths(&inherited));
    std::env::join_paths(folders).map_err(|error| error.to_string())
}

/// The folder of a Node.js from conda-forge, unless the one on the path will do.
fn newer_node(context: &Context) -> Result<Option<PathBuf>, String> {
    let said = output(Command::new("node").arg("--version")).unwrap_or_default();
    let major = said.trim_start_matches('v').split('.').next().and_then(|it| it.parse().ok());
    if major >= Some(NODE_VERSION) {
        return Ok(None);
    }
    let folder = context.target.join("ci/nodejs");
    if !folder.join("bin/node").exists() {
        if !is_installed("micromamba") {
            return Err(format!("it takes Node.js {NODE_VERSION}, or micromamba to install it"));
        }
        let mut create = Command::new("micromamba");
        create.args(["create", "--yes", "--channel", "conda-forge", "--prefix"]).arg(&folder);
        output(create.arg(format!("nodejs={NODE_VERSION}")))?;
    }
    Ok(Some(folder.join("bin")))
}
