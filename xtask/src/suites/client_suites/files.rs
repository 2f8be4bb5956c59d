//! S3's clients and browsers, and files through kills, rot, full disks and jobs.
//!
//! The programs are in `xtask/clients/files`. They start the nodes themselves.

use std::path::PathBuf;
use std::process::Command;

use super::documents::with_packages;
use super::{python_environment, python_program, shared_modules, told};
use crate::suites::shell::{ensure_installed, output, run_to_end};
use crate::suites::tally::Tally;
use crate::suites::{Context, java_programs};

/// Each node takes ten ports, below those that the system hands out.
const FIRST_PORT: &str = "4100";

/// Of `quorate dev`, away from the other suites' clusters.
const OFFSET: &str = "3220";

/// A program that hangs fails.
const TIMEOUT_SECONDS: &str = "7200";

/// From conda-forge. Garage is the peer of the benchmark.
const PROGRAMS: [&str; 5] = ["awscli", "rclone", "garage", "minio-server", "minio-client"];

/// boto3 and the traps of the protocol, at one node.
pub(crate) fn boto3(context: &Context, tally: &mut Tally) {
    run(tally, "checks.py", || program(context, "checks.py", Clients::Boto3));
}

/// Files at full size. `FILES_MIB` and `FILES_COUNT` scale them down.
pub(crate) fn troubles(context: &Context, tally: &mut Tally) {
    run(tally, "troubles.py", || program(context, "troubles.py", Clients::Boto3));
}

/// Public objects, forms, CORS, tags and lifecycle rules, at one node.
pub(crate) fn web_calls(context: &Context, tally: &mut Tally) {
    run(tally, "web_calls.py", || program(context, "web_calls.py", Clients::Boto3));
}

/// Pages in Chromium, with AWS's SDK for JavaScript.
pub(crate) fn browser(context: &Context, tally: &mut Tally) {
    run(tally, "browser/checks.py", || {
        ensure_installed("chromium", "chromium")?;
        let page = with_packages(context, "xtask/clients/files/browser", "files-page")?;
        let mut checks = python_program(context, "files/browser", "checks.py")?;
        let modules = [shared_modules(context), context.root.join("xtask/clients/files")];
        checks.env("PYTHONPATH", std::env::join_paths(modules).map_err(|error| error.to_string())?);
        checks.arg(context.binary()).arg(context.scratch("files-data")?);
        checks.args([FIRST_PORT, OFFSET]).arg(page);
        Ok(checks)
    });
}

/// 500 of them at a node with 1 GiB.
pub(crate) fn slow_downloads(context: &Context, tally: &mut Tally) {
    run(tally, "slow_downloads.py", || program(context, "slow_downloads.py", Clients::Boto3));
}

/// The commands of the manual, on a real MinIO.
pub(crate) fn from_minio(context: &Context, tally: &mut Tally) {
    run(tally, "from_minio.py", || {
        ["jq", "unzip"].into_iter().try_for_each(|tool| ensure_installed(tool, tool))?;
        let mut checks = program(context, "from_minio.py", Clients::Boto3)?;
        checks.env("FILES_PROGRAMS", programs(context)?);
        Ok(checks)
    });
}

/// Public buckets and the admin commands of MinIO's client.
pub(crate) fn mc(context: &Context, tally: &mut Tally) {
    run(tally, "mc_commands.py", || {
        let mut checks = program(context, "mc_commands.py", Clients::Boto3)?;
        checks.env("FILES_PROGRAMS", programs(context)?);
        Ok(checks)
    });
}

/// The functional tests in the source package of MinIO's SDK for Python.
pub(crate) fn minio_py(context: &Context, tally: &mut Tally) {
    run(tally, "minio_tests.py", || program(context, "minio_tests.py", Clients::Minio));
}

/// AWS's SDKs and Iceberg's `S3FileIO` with their default settings.
pub(crate) fn sdks(context: &Context, tally: &mut Tally) {
    run(tally, "official_sdks.py", || {
        ensure_installed("go", "golang-go")?;
        let (go, mut build) = (context.target.join("ci/files-sdk-go"), Command::new("go"));
        build.args(["build", "-o"]).arg(&go).arg(".");
        run_to_end(build.current_dir(context.root.join("xtask/clients/files/sdks/go")))?;
        let javascript = "xtask/clients/files/sdks/javascript";
        let mut checks = program(context, "official_sdks.py", Clients::Boto3)?;
        checks.arg(OFFSET).env("SDK_GO", go);
        checks.env("SDK_JAVASCRIPT", with_packages(context, javascript, "files-sdk-javascript")?);
        checks.env("SDK_CLASS_PATH", java_programs::class_path(context, "files/sdks")?);
        Ok(checks)
    });
}

/// 100,000 objects expire while their leader is killed. `EXPIRY_COUNT` scales that down.
pub(crate) fn expiry(context: &Context, tally: &mut Tally) {
    run(tally, "expiry.py", || program(context, "expiry.py", Clients::Boto3));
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
    Minio,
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
    let (environment, requirements) = match clients {
        Clients::Boto3 => ("files-client", "requirements.txt"),
        Clients::Minio => ("files-minio", "minio_requirements.txt"),
        Clients::All => ("files-clients", "all_clients.txt"),
    };
    let python = python_environment(context, environment, &sources.join(requirements));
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
    if !prefix.join("bin/mc").exists() {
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
