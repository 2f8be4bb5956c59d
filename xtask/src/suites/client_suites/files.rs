//! S3's clients, and files through kills, rot, full disks and jobs.
//!
//! The programs are in `xtask/clients/files`. They start the nodes themselves.

use std::path::PathBuf;
use std::process::Command;

use super::{python_environment, shared_modules, told};
use crate::suites::Context;
use crate::suites::shell::{ensure_installed, output};
use crate::suites::tally::Tally;

/// Each node takes ten ports, below those that the system hands out.
const FIRST_PORT: &str = "4100";

/// A program that hangs fails.
const TIMEOUT_SECONDS: &str = "7200";

/// From conda-forge. Garage is the peer of the benchmark.
const PROGRAMS: [&str; 3] = ["awscli", "rclone", "garage"];

/// boto3 and the traps of the protocol, at one node.
pub(crate) fn boto3(context: &Context, tally: &mut Tally) {
    run(tally, "checks.py", || program(context, "checks.py", Clients::Boto3));
}

/// Files at full size. `FILES_MIB` and `FILES_COUNT` scale them down.
pub(crate) fn troubles(context: &Context, tally: &mut Tally) {
    run(tally, "troubles.py", || program(context, "troubles.py", Clients::Boto3));
}

/// All other clients, and the recipes.
pub(crate) fn clients(context: &Context, tally: &mut Tally) {
    run(tally, "clients.py", || {
        let mut checks = program(context, "clients.py", Clients::All)?;
        checks.env("HADOOP_JARS", hadoop_jars(context)?);
        Ok(checks)
    });
}

/// What a program needs installed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Clients {
    Boto3,
    All,
}

/// A program of the folder, with the binary, an empty directory and a port as its arguments.
fn program(context: &Context, name: &str, clients: Clients) -> Result<Command, String> {
    let (mut program, directory) = interpreter(context, name, clients)?;
    program.arg(context.binary()).arg(directory).arg(FIRST_PORT);
    Ok(program)
}

/// The same without arguments, and the directory.
pub(crate) fn interpreter(
    context: &Context,
    name: &str,
    clients: Clients,
) -> Result<(Command, PathBuf), String> {
    let sources = context.root.join("xtask/clients/files");
    let python = match clients {
        Clients::Boto3 => {
            python_environment(context, "files-client", &sources.join("requirements.txt"))
        }
        Clients::All => {
            python_environment(context, "files-clients", &sources.join("all_clients.txt"))
        }
    };
    let mut program = Command::new("timeout");
    program.arg(TIMEOUT_SECONDS).arg(python?).arg(sources.join(name));
    program.env("PYTHONPATH", shared_modules(context));
    if clients == Clients::All {
        program.env("FILES_PROGRAMS", programs(context)?);
    }
    Ok((program, context.scratch("files-data")?))
}

fn run(tally: &mut Tally, name: &str, checks: impl FnOnce() -> Result<Command, String>) {
    if let Err(why) = checks().and_then(|mut checks| told(tally, "files", &mut checks)) {
        tally.fail(&format!("files: {name} runs to its end"), &why);
    }
}

/// The folder with [`PROGRAMS`].
fn programs(context: &Context) -> Result<PathBuf, String> {
    let prefix = context.target.join("ci/files-programs");
    if !prefix.join("bin/rclone").exists() {
        let mut install = Command::new("micromamba");
        install.args(["create", "--yes", "--channel", "conda-forge"]).args(PROGRAMS);
        output(install.arg("--prefix").arg(&prefix))?;
    }
    Ok(prefix.join("bin"))
}

/// The folder with Hadoop's connector for S3.
fn hadoop_jars(context: &Context) -> Result<PathBuf, String> {
    ensure_installed("java", "default-jdk-headless")?;
    ensure_installed("mvn", "maven")?;
    let packages = context.target.join("ci/files-java");
    let mut copy = Command::new("mvn");
    copy.args(["--batch-mode", "--quiet", "dependency:copy-dependencies", "--file"]);
    copy.arg(context.root.join("xtask/clients/files/java/pom.xml"));
    output(copy.arg(format!("-DoutputDirectory={}", packages.display())))?;
    Ok(packages)
}
