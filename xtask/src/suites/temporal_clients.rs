//! Temporal's stock SDKs against a local cluster: a short run in the gate, and killed leaders in
//! the deep suite.
//!
//! The programs are in `xtask/clients/temporal`.

use super::Context;
use super::client_cluster::{AnnouncedMember, ClientCluster};
use super::client_suites::{bounded, python_program, suite};
use super::java_programs;
use super::shell::{ensure_installed, installed, is_installed, output, run_to_end};
use super::tally::Tally;
use std::path::{Path, PathBuf};
use std::process::Command;

/// It has the server 1.31.
const TEMPORAL_PACKAGE: &str = "temporalio-cli=1.7.0";

/// The Python SDK.
pub(super) fn python(context: &Context, tally: &mut Tally) {
    run(context, tally, &["--runs", "20"]);
}

/// The same with many workflows, and the leader is killed again and again.
pub(super) fn kills(context: &Context, tally: &mut Tally) {
    run(context, tally, &["--runs", "200", "--kill", "5"]);
}

/// Sagas and schedules while leaders are killed, and a service that is down.
pub(super) fn under_load(context: &Context, tally: &mut Tally) {
    let binary = context.binary();
    let binary = binary.to_str().unwrap_or("quorate");
    // Each program may take ten minutes in all.
    for load in
        [["sagas"].as_slice(), &["schedules", "--seconds", "480"], &["breaker"], &["newcomers"]]
    {
        run_program(context, tally, "under_load.py", &[load, &[binary]].concat());
    }
}

/// Steady orders behind a breaker, whose service is slow for a minute.
pub(super) fn slow_service(context: &Context, tally: &mut Tally) {
    let binary = context.binary();
    let binary = binary.to_str().unwrap_or("quorate");
    run_program(context, tally, "under_load.py", &["slowness", binary]);
}

/// Batches, namespaces, priority and jitter, with Temporal's command line.
pub(super) fn operations(context: &Context, tally: &mut Tally) {
    match temporal_binary(context) {
        Ok(temporal) => {
            let binaries = [context.binary(), temporal].map(|path| path.display().to_string());
            run_program(context, tally, "operations.py", &[&binaries[0], &binaries[1]]);
        }
        Err(why) => tally.fail("temporal: its command line is installed", &why),
    }
}

/// The Go SDK.
pub(super) fn go(context: &Context, tally: &mut Tally) {
    run_sdk(context, tally, "temporal, Go", || go_program(context, ".", "temporal-go-checks"));
}

/// Generated workflows have the same histories here as at Temporal's own server.
pub(super) fn generated(context: &Context, tally: &mut Tally) {
    run_sdk(context, tally, "temporal, beside its own server", || {
        let mut comparison = go_program(context, "./generated", "temporal-generated")?;
        comparison.arg("-temporal").arg(temporal_binary(context)?);
        Ok(comparison)
    });
}

fn go_program(context: &Context, package: &str, name: &str) -> Result<Command, String> {
    ensure_installed("go", "golang-go")?;
    let binary = context.target.join("ci").join(name);
    let mut build = Command::new("go");
    build.args(["build", "-o"]).arg(&binary).arg(package);
    run_to_end(build.current_dir(context.root.join("xtask/clients/temporal/go")))?;
    Ok(bounded(&binary))
}

/// Temporal's command line, which has its server. Debian has none, so it comes from conda-forge.
fn temporal_binary(context: &Context) -> Result<PathBuf, String> {
    let prefix = context.target.join("ci").join("temporal-cli");
    let binary = installed("temporal").unwrap_or_else(|| prefix.join("bin/temporal"));
    if binary.exists() {
        return Ok(binary);
    }
    if !is_installed("micromamba") {
        return Err("neither temporal nor micromamba, which would install it, is on PATH".into());
    }
    let mut install = Command::new("micromamba");
    install.args(["create", "--yes", "--channel", "conda-forge", TEMPORAL_PACKAGE, "--prefix"]);
    output(install.arg(&prefix)).map(|_| binary)
}

/// The TypeScript SDK, from JavaScript.
pub(super) fn javascript(context: &Context, tally: &mut Tally) {
    run_sdk(context, tally, "temporal, JavaScript", || {
        ensure_installed("npm", "npm")?;
        let sources = context.root.join("xtask/clients/temporal/javascript");
        let directory = context.scratch("temporal-javascript")?;
        // Node looks for packages beside the program.
        for file in ["package.json", "checks.js", "workflows.js"] {
            let copied = std::fs::copy(sources.join(file), directory.join(file));
            copied.map_err(|error| format!("{file}: {error}"))?;
        }
        let mut install = Command::new("npm");
        output(install.args(["install", "--silent", "--no-audit"]).current_dir(&directory))?;
        let mut checks = bounded(Path::new("node"));
        checks.arg(directory.join("checks.js"));
        Ok(checks)
    });
}

/// The Java SDK.
pub(super) fn java(context: &Context, tally: &mut Tally) {
    run_sdk(context, tally, "temporal, Java", || {
        let class_path = java_programs::class_path(context, "temporal")?;
        let mut java = bounded(Path::new("java"));
        java.args(["-Xmx400m", "-cp", &class_path, "Checks"]);
        Ok(java)
    });
}

/// Runs a program that gets the addresses of a fresh cluster.
fn run_sdk(
    context: &Context,
    tally: &mut Tally,
    client: &str,
    prepare: impl Fn() -> Result<Command, String>,
) {
    let mut run = || {
        let mut checks = prepare()?;
        let cluster = ClientCluster::start(context, "temporal-data")?;
        checks.args(cluster.members.iter().filter_map(|member| member.temporal.as_ref()));
        suite(tally, client, cluster, &mut checks)
    };
    if let Err(why) = run() {
        tally.fail(&format!("{client}: the suite runs to its end"), &why);
    }
}

fn run(context: &Context, tally: &mut Tally, options: &[&str]) {
    run_program(context, tally, "checks.py", options);
}

fn run_program(context: &Context, tally: &mut Tally, program: &str, options: &[&str]) {
    let mut run = || {
        let mut checks = python_program(context, "temporal", program)?;
        let cluster = ClientCluster::start(context, "temporal-data")?;
        let node = |member: &AnnouncedMember| {
            let (address, admin) = (member.temporal.as_ref()?, member.admin.as_ref()?);
            Some(format!("{address}={}={admin}", member.process_id))
        };
        let nodes: Vec<String> = cluster.members.iter().filter_map(node).collect();
        checks.args(options).args(nodes);
        suite(tally, "temporal", cluster, &mut checks)
    };
    if let Err(why) = run() {
        tally.fail("temporal: the suite runs to its end", &why);
    }
}
