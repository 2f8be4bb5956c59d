//! `cargo xtask bench startup`: time and memory until the first write in six protocols, for
//! `quorate dev` and for the six servers. The program is `xtask/clients/test_clusters/bench.py`.

use std::path::PathBuf;
use std::process::ExitCode;

use serde_json::Value;

use super::{kept_figures, machine, postgres};
use crate::suites::client_suites::test_clusters::program;
use crate::suites::shell::{ensure_installed, from_conda_forge, run_to_end};
use crate::suites::{Context, java_programs};

const ROUNDS: &str = "5";

/// Runs it; words are those after `startup`.
pub(super) fn run(context: &Context, words: &[&str]) -> ExitCode {
    let mut words = words.to_vec();
    let binary = crate::take_option(&mut words, "--quorate-binary").map(PathBuf::from);
    if !matches!(words[..], [] | ["--quick"]) {
        eprintln!("usage: cargo xtask bench startup [--quick] [--quorate-binary PATH]");
        return ExitCode::from(2);
    }
    match measure(context, binary, if words.is_empty() { ROUNDS } else { "1" }) {
        Ok(()) => ExitCode::SUCCESS,
        Err(sentence) => {
            eprintln!("{sentence}");
            ExitCode::FAILURE
        }
    }
}

/// Only a whole run replaces the kept figures.
fn measure(context: &Context, binary: Option<PathBuf>, rounds: &str) -> Result<(), String> {
    ensure_installed(&format!("{}/initdb", postgres::PROGRAMS), "postgresql-15")?;
    ensure_installed("redis-server", "redis-server")?;
    let install = |package, program| from_conda_forge(&context.target.join("ci"), package, program);
    let (etcd, minio) = (install("etcd", "etcd")?, install("minio-server", "minio")?);
    let temporal = install("temporalio-cli", "temporal")?;
    let kafka = java_programs::class_path(context, "kafka")?;
    let binary = super::given_or_built(context, binary)?;
    let (mut bench, directory) = (program(context, "bench.py")?, context.target.join("ci/startup"));
    let load_before = machine::load()?;
    bench.arg(&binary).arg(&directory).arg(rounds).args([etcd, minio, temporal]).arg(kafka);
    run_to_end(&mut bench)?;
    println!("load average before: {load_before}");
    if rounds != ROUNDS {
        return Ok(());
    }
    let text = super::read(&directory.join("figures.json"))?;
    let mut figures: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
    figures["load_before"] = load_before.into();
    kept_figures::keep(&context.root, "startup", &binary, figures)
}
