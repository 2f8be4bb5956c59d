//! Members of each release are replaced one by one, while stock clients go on.
//!
//! The programs are in `xtask/clients/upgrade`. They start the nodes themselves.

use std::path::PathBuf;
use std::process::Command;

use super::{python_program, told};
use crate::suites::shell::{ensure_installed, output, run_to_end};
use crate::suites::tally::Tally;
use crate::suites::{Context, Step, deep};

/// A release is named by its commit.
pub(in crate::suites) const DEEP: &[Step] = &[
    ("build", deep::build),
    ("level-1", |context, tally| run(context, tally, "all_protocols", "ddd843f")),
    ("level-3", |context, tally| run(context, tally, "all_protocols", "853ce32")),
    ("level-4", |context, tally| run(context, tally, "all_protocols", "15caa472")),
    ("shop", |context, tally| run(context, tally, "with_shop", "15caa472")),
    ("level-5", |context, tally| run(context, tally, "rollback", "b1fc0fd3")),
    ("level-6", |context, tally| run(context, tally, "rollback", "2f0e9b57")),
    ("rollback", |context, tally| run(context, tally, "rollback", LAST_RELEASE)),
];

pub(super) const LAST_RELEASE: &str = "4208a728";

/// Each node takes ten ports, below those that the system hands out.
const FIRST_PORT: &str = "5900";

fn run(context: &Context, tally: &mut Tally, program: &str, release: &str) {
    let name = format!("upgrade from {release}");
    let checks = checks(context, program, release);
    if let Err(why) = checks.and_then(|mut checks| told(tally, &name, &mut checks)) {
        tally.fail(&format!("{name}: {program} runs to its end"), &why);
    }
}

fn checks(context: &Context, program: &str, release: &str) -> Result<Command, String> {
    ensure_installed("etcdctl", "etcd-client")?;
    let mut checks = python_program(context, "upgrade", &format!("{program}.py"))?;
    checks.arg(released(context, release)?).arg(context.binary());
    checks.arg(context.scratch("upgrade")?).arg(FIRST_PORT);
    Ok(checks)
}

/// Builds a release from the history of this repository, unless that was done before.
pub(super) fn released(context: &Context, release: &str) -> Result<PathBuf, String> {
    let place = context.target.join("released").join(release);
    let binary = place.join("target/release/quorate");
    if binary.exists() {
        return Ok(binary);
    }
    std::fs::create_dir_all(&place).map_err(|error| format!("{}: {error}", place.display()))?;
    let archive = place.join("source.tar");
    let mut export = Command::new("git");
    export.current_dir(&context.root).args(["archive", "--output"]).arg(&archive);
    output(export.arg(release))?;
    output(Command::new("tar").arg("-xf").arg(&archive).arg("-C").arg(&place))?;
    let mut build = context.cargo(&["build", "--release", "--quiet", "--package", "quorate"]);
    build.current_dir(&place).arg("--target-dir").arg(place.join("target"));
    run_to_end(&mut build)?;
    Ok(binary)
}
