//! The console's deep suite: Chromium looks at every page of a cluster with troubles.
//!
//! The programs are in `xtask/clients/console`. They leave their pictures in
//! `target/ci/console/pictures`. Not here: guard and rights, which the gate tests.

use std::path::PathBuf;
use std::process::Command;

use super::{python_program, told};
use crate::suites::shell::{ensure_installed, output};
use crate::suites::tally::Tally;
use crate::suites::{Context, Step, deep};

pub(in crate::suites) const DEEP: &[Step] = &[("build", deep::build), ("pages", pages)];

/// Away from the other suites' clusters.
const OFFSET: &str = "2340";

fn pages(context: &Context, tally: &mut Tally) {
    if let Err(why) = run(context, tally) {
        tally.fail("console: the suite runs to its end", &why);
    }
}

fn run(context: &Context, tally: &mut Tally) -> Result<(), String> {
    ensure_installed("chromium", "chromium")?;
    let mut checks = python_program(context, "console", "checks.py")?;
    checks.arg(context.binary()).arg(context.scratch("console")?).arg(OFFSET).arg(axe(context)?);
    told(tally, "console", &mut checks)
}

/// Installs the checker of accessibility, and returns its script.
fn axe(context: &Context) -> Result<PathBuf, String> {
    ensure_installed("npm", "npm")?;
    let folder = context.scratch("console-axe")?;
    let packages = context.root.join("xtask/clients/console/package.json");
    std::fs::copy(packages, folder.join("package.json")).map_err(|error| error.to_string())?;
    output(Command::new("npm").args(["install", "--silent", "--no-audit"]).current_dir(&folder))?;
    Ok(folder.join("node_modules/axe-core/axe.min.js"))
}
