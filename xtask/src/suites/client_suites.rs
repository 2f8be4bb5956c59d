//! Runs stock client libraries for Rust, Go and Python against a local cluster.
//!
//! Each is a program in `xtask/clients` with dependencies of its own, outside the workspace, since
//! the build of `etcd-client` needs `protoc`. It gets the endpoints and prints a line for each
//! check: `ok <name>` or `FAIL <name>: <why>`. With `--etcd-binary`, it runs against etcd.

pub(super) mod archive;
pub(super) mod changefeeds;
pub(super) mod console;
pub(super) mod documents;
pub(crate) mod files;
pub(super) mod frameworks;
pub(super) mod import;
pub(super) mod kubernetes;
pub(super) mod one_address;
pub(super) mod oracle;
pub(super) mod rehearsal;
pub(crate) mod test_clusters;
pub(super) mod upgrade;

use std::path::{Path, PathBuf};
use std::process::Command;

use super::Context;
use super::client_cluster::ClientCluster;
use super::shell::{ensure_installed, is_installed, listen, output, packages, run_to_end};
use super::stock_etcd;
use super::tally::Tally;

/// How long the checks of one client may take.
const SUITE_TIMEOUT_SECONDS: &str = "600";

/// How much of a program's standard error is shown after a failed check.
const ERROR_LINES: usize = 60;

/// The crate `etcd-client`.
pub(super) fn rust(context: &Context, tally: &mut Tally) {
    run(context, tally, "etcd-client", rust_checks(context));
    run_secured(context, tally, "etcd-client", rust_checks(context));
}

fn rust_checks(context: &Context) -> Result<Command, String> {
    ensure_installed("protoc", "protobuf-compiler")?;
    // The messages that every schema may import come apart from the compiler.
    let known = ["--descriptor_set_out=/dev/null", "google/protobuf/descriptor.proto"];
    if output(Command::new("protoc").args(known)).is_err() {
        packages(&["install", "--no-install-recommends", "libprotobuf-dev"])?;
    }
    let target = context.target.join("ci").join("rust-client");
    let mut build = context.cargo(&["build", "--quiet", "--locked"]);
    build.current_dir(context.root.join("xtask/clients/rust"));
    run_to_end(build.arg("--target-dir").arg(&target))?;
    Ok(bounded(&target.join("debug").join("etcd-client-checks")))
}

/// The Go package `clientv3`, with its `concurrency`.
pub(super) fn go(context: &Context, tally: &mut Tally) {
    if !is_installed("go") {
        return println!("skip  clientv3: there is no Go to build it with");
    }
    let binary = context.target.join("ci").join("clientv3-checks");
    let built = stock_etcd::build(context, &binary, "./clientv3");
    run(context, tally, "clientv3", built.clone().map(|()| bounded(&binary)));
    run_secured(context, tally, "clientv3", built.map(|()| bounded(&binary)));
}

/// The Python package `etcd3`.
pub(super) fn python(context: &Context, tally: &mut Tally) {
    run(context, tally, "python etcd3", python_checks(context));
    run_secured(context, tally, "python etcd3", python_checks(context));
}

fn python_checks(context: &Context) -> Result<Command, String> {
    python_program(context, "python", "checks.py")
}

/// A program of a folder of `xtask/clients`, with the packages that it names.
pub(super) fn python_program(
    context: &Context,
    folder: &str,
    program: &str,
) -> Result<Command, String> {
    python_program_within(context, folder, program, SUITE_TIMEOUT_SECONDS)
}

/// The same with another time limit.
pub(super) fn python_program_within(
    context: &Context,
    folder: &str,
    program: &str,
    seconds: &str,
) -> Result<Command, String> {
    let sources: PathBuf = context.root.join("xtask/clients").join(folder);
    let (name, requirements) = (format!("{folder}-client"), sources.join("requirements.txt"));
    let mut checks = Command::new("timeout");
    checks.arg(seconds).arg(python_environment(context, &name, &requirements)?);
    checks.arg(sources.join(program)).env("PYTHONPATH", shared_modules(context));
    Ok(checks)
}

/// The folder of the Python modules that start nodes and print results, for all programs.
pub(super) fn shared_modules(context: &Context) -> PathBuf {
    context.root.join("xtask/clients/shared")
}

/// The interpreter of a virtual environment that has the packages of `requirements`.
pub(super) fn python_environment(
    context: &Context,
    name: &str,
    requirements: &Path,
) -> Result<PathBuf, String> {
    python_environment_in(&context.target.join("ci").join(name), requirements)
}

/// As [`python_environment`], in this directory.
pub(crate) fn python_environment_in(
    directory: &Path,
    requirements: &Path,
) -> Result<PathBuf, String> {
    ensure_installed("python3", "python3")?;
    if output(Command::new("python3").args(["-c", "import ensurepip, venv"])).is_err() {
        packages(&["install", "--no-install-recommends", "python3-venv"])?;
    }
    let python = directory.join("bin/python3");
    // What was interrupted when it was made has no pip.
    if output(Command::new(&python).args(["-m", "pip", "--version"])).is_err() {
        output(Command::new("python3").args(["-m", "venv", "--clear"]).arg(directory))?;
    }
    let mut install = Command::new(&python);
    // Python compiles a module when it is first imported, and most never are.
    install.args(["-m", "pip", "install", "--quiet", "--no-compile", "--requirement"]);
    output(install.arg(requirements))?;
    Ok(python)
}

/// A program that hangs fails.
pub(super) fn bounded(program: &Path) -> Command {
    let mut command = Command::new("timeout");
    command.arg(SUITE_TIMEOUT_SECONDS).arg(program);
    command
}

fn run(context: &Context, tally: &mut Tally, client: &str, checks: Result<Command, String>) {
    let cluster = || ClientCluster::start(context, &format!("{}-data", client.replace(' ', "-")));
    let run = checks.and_then(|mut checks| {
        let cluster = cluster()?;
        checks.args(cluster.endpoints());
        suite(tally, client, cluster, &mut checks)
    });
    if let Err(why) = run {
        tally.fail(&format!("{client}: the suite runs to its end"), &why);
    }
}

/// The same checks, and those of users, under TLS with authentication on.
fn run_secured(
    context: &Context,
    tally: &mut Tally,
    client: &str,
    checks: Result<Command, String>,
) {
    if context.etcd_binary.is_some() {
        return println!("skip  {client} with TLS and users: stock servers are started plain");
    }
    let title = format!("{client}, TLS and users");
    let run = checks.and_then(|mut checks| {
        let name = format!("{}-secured", client.replace(' ', "-"));
        let cluster = ClientCluster::start_secured(context, &name)?;
        let directory = context.target.join("ci").join(name);
        let password = std::fs::read_to_string(directory.join("root-password"));
        let password = password.map_err(|error| format!("the root user's password: {error}"))?;
        checks.env("ETCDCTL_CACERT", directory.join("tls/ca.pem"));
        checks.env("ETCDCTL_USER", format!("root:{}", password.trim()));
        checks.args(cluster.endpoints());
        suite(tally, &title, cluster, &mut checks)
    });
    if let Err(why) = run {
        tally.fail(&format!("{title}: the suite runs to its end"), &why);
    }
}

pub(super) fn suite(
    tally: &mut Tally,
    client: &str,
    cluster: ClientCluster,
    checks: &mut Command,
) -> Result<(), String> {
    told(tally, client, checks)?;
    cluster.stop()
}

/// Counts what a program says of its checks.
pub(super) fn told(tally: &mut Tally, client: &str, checks: &mut Command) -> Result<(), String> {
    let said = listen(checks, "")?;
    let mut failed = false;
    for line in said.stdout.lines() {
        match (line.strip_prefix("ok "), line.strip_prefix("FAIL ")) {
            (Some(name), _) => tally.pass(&format!("{client}: {name}")),
            (_, Some(failure)) => {
                let (name, why) = failure.split_once(": ").unwrap_or((failure, ""));
                tally.fail(&format!("{client}: {name}"), why);
                failed = true;
            }
            _ => println!("{line}"),
        }
    }
    if !said.success && !failed {
        return Err(format!("it ended early: {}", said.stderr));
    }
    if failed {
        // The threads and children of a check tell their errors there.
        let lines: Vec<&str> = said.stderr.lines().collect();
        lines[lines.len().saturating_sub(ERROR_LINES)..].iter().for_each(|line| println!("{line}"));
    }
    Ok(())
}
