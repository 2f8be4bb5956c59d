//! Runs the unmodified API server of Kubernetes on a local cluster while members are killed.
//!
//! The API server is built from Go's modules (`xtask/clients/kubernetes`), which takes about 15
//! minutes the first time.

use std::path::PathBuf;
use std::process::Command;

use super::{shared_modules, told};
use crate::suites::Context;
use crate::suites::client_cluster::ClientCluster;
use crate::suites::shell::{ensure_installed, run_to_end};
use crate::suites::tally::Tally;

pub(in crate::suites) fn run(context: &Context, tally: &mut Tally) {
    if let Err(why) = check(context, tally) {
        tally.fail("kubernetes: the suite runs to its end", &why);
    }
}

/// Builds the API server, and returns its path.
pub(in crate::suites) fn api_server(context: &Context) -> Result<PathBuf, String> {
    ensure_installed("openssl", "openssl")?;
    let sources = context.root.join("xtask/clients/kubernetes");
    let server = context.target.join("ci").join("kube-apiserver");
    let mut build = Command::new("go");
    build.args(["build", "-trimpath", "-ldflags", "-s -w", "-o"]).arg(&server).arg(".");
    run_to_end(build.current_dir(&sources))?;
    Ok(server)
}

fn check(context: &Context, tally: &mut Tally) -> Result<(), String> {
    let (sources, server) = (context.root.join("xtask/clients/kubernetes"), api_server(context)?);
    let cluster = ClientCluster::start(context, "kubernetes-data")?;
    let mut checks = Command::new("python3");
    checks.env("PYTHONPATH", shared_modules(context));
    checks.arg(sources.join("checks.py")).arg(&server).arg(context.scratch("kubernetes")?);
    for member in &cluster.members {
        checks.arg(format!("{}={}", member.etcd, member.process_id));
    }
    told(tally, "kubernetes", &mut checks)?;
    cluster.stop()
}
