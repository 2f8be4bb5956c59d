//! What operators get beside the binary: alert rules, the dashboard and the files in `deploy`; and
//! the page that breaks a local cluster.
//!
//! The programs are in `xtask/clients/operations` and `xtask/clients/secure`. Only the step
//! `image` needs a container engine.

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::process::Command;

use super::client_suites::{kubernetes, python_program, python_program_within, told};
use super::shell::{ensure_installed, from_conda_forge, installed, output, packages, run_to_end};
use super::tally::Tally;
use super::{Context, Step, deep};

/// Each node takes ten ports, below those that the system hands out.
const FIRST_PORT: &str = "4900";
/// The offset of `quorate dev`.
const OFFSET: &str = "2570";
/// The time limit of each program for `deploy`. The chart's release changes about ten times.
const DEPLOY_SECONDS: &str = "1800";

pub(super) const BREAK_IT: &[Step] = &[("build", deep::build), ("break-it", break_it)];

pub(super) const ALERTS: &[Step] = &[("alerts", alerts)];

pub(super) const DEPLOY: &[Step] = &[
    ("build", deep::build),
    ("compose", compose),
    ("two-networks", two_networks),
    ("kustomize", kustomize),
    ("chart-objects", chart_objects),
    ("chart-scaling", chart_scaling),
    ("small-nodes", small_nodes),
];

pub(super) const SECURE: &[Step] = &[("build", deep::build), ("install", secure_install)];

pub(super) const IMAGE: &[Step] = &[("build", deep::build), ("image", image)];

/// Follows the page on security, on hosts that are network namespaces.
fn secure_install(context: &Context, tally: &mut Tally) {
    let programs = [
        ("ip", "iproute2"),
        ("chromium", "chromium"),
        ("certutil", "libnss3-tools"),
        ("etcdctl", "etcd-client"),
        ("kcat", "kcat"),
        ("psql", "postgresql-client"),
        ("redis-cli", "redis-tools"),
    ];
    let installed = programs.iter().try_for_each(|(name, package)| ensure_installed(name, package));
    let result = installed.and_then(|()| {
        let mut checks = python_program(context, "secure", "checks.py")?;
        told(tally, "secure", checks.arg(context.binary()).arg(context.scratch("secure")?))
    });
    if let Err(why) = result {
        tally.fail("secure: the checks run to their end", &why);
    }
}

fn image(context: &Context, tally: &mut Tally) {
    tally.check("the image is built on a new base, and serves", || {
        // Debian's crun does not start on hosts with both versions of cgroups.
        ensure_installed("/usr/sbin/runc", "runc")?;
        ensure_installed("buildah", "buildah")?;
        ensure_installed("/usr/sbin/debootstrap", "debootstrap")?;
        let mut script = Command::new("sh");
        script.arg(context.root.join("xtask/clients/operations/image.sh"));
        run_to_end(script.arg(context.binary()).arg(context.scratch("image")?))
    });
}

fn break_it(context: &Context, tally: &mut Tally) {
    let result = ensure_installed("chromium", "chromium")
        .and_then(|()| ensure_installed("node", "nodejs"))
        .and_then(|()| ensure_installed("redis-cli", "redis-tools"))
        .and_then(|()| {
            let mut checks = Command::new("node");
            checks.arg(context.root.join("xtask/clients/operations/break_it.mjs"));
            checks.arg(context.binary()).arg(context.scratch("break-it")?).arg(OFFSET);
            told(tally, "break it", &mut checks)
        });
    if let Err(why) = result {
        tally.fail("break it: the checks run to their end", &why);
    }
}

fn alerts(context: &Context, tally: &mut Tally) {
    tally.check("each alert fires and stays quiet as its tests say", || {
        let folder = context.root.join("packaging/prometheus/tests");
        let files = std::fs::read_dir(&folder).map_err(|error| format!("{error}"))?;
        let mut promtool = Command::new(prometheus_program(context, "promtool")?);
        run_to_end(promtool.args(["test", "rules"]).args(files.flatten().map(|file| file.path())))
    });
}

fn compose(context: &Context, tally: &mut Tally) {
    let prometheus = ensure_installed("ip", "iproute2")
        .and_then(|()| ensure_installed("/usr/sbin/haproxy", "haproxy"))
        .and_then(|()| prometheus_program(context, "prometheus"));
    run(context, tally, "compose", prometheus);
}

fn kustomize(context: &Context, tally: &mut Tally) {
    let server = ensure_installed("ip", "iproute2")
        .and_then(|()| ensure_installed("/usr/sbin/haproxy", "haproxy"))
        .and_then(|()| ensure_installed("kubectl", "kubernetes-client"))
        .and_then(|()| {
            installed("kube-apiserver").map_or_else(|| kubernetes::api_server(context), Ok)
        });
    run(context, tally, "kustomize", server);
}

fn two_networks(context: &Context, tally: &mut Tally) {
    let programs = [
        ("ip", "iproute2"),
        ("/usr/sbin/haproxy", "haproxy"),
        ("curl", "curl"),
        ("psql", "postgresql-client"),
        ("redis-cli", "redis-tools"),
    ];
    let installed = programs.iter().try_for_each(|(name, package)| ensure_installed(name, package));
    run(context, tally, "two_networks", installed.map(|()| "/usr/sbin/haproxy"));
}

fn chart_objects(context: &Context, tally: &mut Tally) {
    run(context, tally, "chart_objects", chart_programs(context));
}

fn chart_scaling(context: &Context, tally: &mut Tally) {
    run(context, tally, "chart_scaling", chart_programs(context));
}

/// The folders of Helm and of Kubernetes' programs, separated as in `PATH`.
fn chart_programs(context: &Context) -> Result<OsString, String> {
    ensure_installed("ip", "iproute2")?;
    ensure_installed("/usr/sbin/haproxy", "haproxy")?;
    ["curl", "jq", "openssl"].iter().try_for_each(|name| ensure_installed(name, name))?;
    let mut folders = Vec::new();
    for (package, program) in [
        ("kubernetes-helm", "helm"),
        ("kubernetes-client", "kubectl"),
        ("kubernetes-server", "kube-apiserver"),
    ] {
        let mut path = from_conda_forge(&context.target.join("ci"), package, program)?;
        path.pop();
        folders.push(path);
    }
    std::env::join_paths(folders).map_err(|error| format!("{error}"))
}

fn small_nodes(context: &Context, tally: &mut Tally) {
    run(context, tally, "small_nodes", Ok(FIRST_PORT));
}

/// `last` is the program's last argument.
fn run(context: &Context, tally: &mut Tally, name: &str, last: Result<impl AsRef<OsStr>, String>) {
    let result = last.and_then(|last| {
        let program = format!("{name}.py");
        let mut checks = python_program_within(context, "operations", &program, DEPLOY_SECONDS)?;
        checks.arg(context.binary()).arg(context.scratch(&format!("deploy-{name}"))?).arg(last);
        told(tally, name, &mut checks)
    });
    if let Err(why) = result {
        tally.fail(&format!("{name}: the checks run to their end"), &why);
    }
}

/// `prometheus` or `promtool`. Debian's package is only unpacked, since its installation would
/// start a server.
fn prometheus_program(context: &Context, name: &str) -> Result<PathBuf, String> {
    let unpacked = context.target.join("ci").join(name).join("usr/bin").join(name);
    if let Some(program) = installed(name).or_else(|| unpacked.exists().then(|| unpacked.clone())) {
        return Ok(program);
    }
    let folder = context.scratch(name)?;
    // An index that cannot be refreshed may still be good enough.
    drop(packages(&["update"]));
    let download =
        |package| output(Command::new("apt-get").args(["download", package]).current_dir(&folder));
    // Before Debian 13, the server's package has both programs.
    download(name).or_else(|_| download("prometheus"))?;
    output(Command::new("sh").args(["-c", "dpkg-deb --extract *.deb ."]).current_dir(&folder))?;
    Ok(unpacked)
}
