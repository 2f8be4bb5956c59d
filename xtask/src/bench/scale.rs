//! `cargo xtask bench scale`: the CPU time of the busiest node on 3, 6 and 9 nodes, and its chart
//! for the manual. The program is `xtask/clients/operations/bench_scale.py`.

use std::path::PathBuf;
use std::process::{Command, ExitCode};

use serde_json::Value;

use super::{chart, kept_figures, machine};
use crate::suites::Context;
use crate::suites::client_suites::python_environment_in;
use crate::suites::shell::{ensure_installed, run_to_end};

const FIRST_PORT: &str = "28600";

/// Runs it; words are those after `scale`.
pub(super) fn run(context: &Context, words: &[&str]) -> ExitCode {
    let mut words = words.to_vec();
    let binary = crate::take_option(&mut words, "--quorate-binary").map(PathBuf::from);
    if !matches!(words[..], [] | ["--quick"]) {
        eprintln!("usage: cargo xtask bench scale [--quick] [--quorate-binary PATH]");
        return ExitCode::from(2);
    }
    match measure(context, binary, !words.is_empty()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(sentence) => {
            eprintln!("{sentence}");
            ExitCode::FAILURE
        }
    }
}

/// Only a whole run replaces the kept figures and the chart.
fn measure(context: &Context, binary: Option<PathBuf>, is_quick: bool) -> Result<(), String> {
    let load_before = machine::load()?;
    let binary = super::given_or_built(context, binary)?;
    ensure_installed("pgbench", "postgresql")?;
    ensure_installed("redis-benchmark", "redis-tools")?;
    let sources = context.root.join("xtask/clients/operations");
    let environment = context.target.join("ci/operations-client");
    let python = python_environment_in(&environment, &sources.join("requirements.txt"))?;
    let directory = super::turns::fresh_directory("scale")?;
    let mut program = Command::new(python);
    program.arg(sources.join("bench_scale.py")).arg(&binary).arg(&directory).arg(FIRST_PORT);
    program.arg(if is_quick { "0.05" } else { "1" });
    run_to_end(program.env("PYTHONPATH", context.root.join("xtask/clients/shared")))?;
    println!("load average before: {load_before}");
    if is_quick {
        return Ok(());
    }
    let text = super::read(&directory.join("figures.json"))?;
    let mut figures: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
    figures["load_before"] = load_before.into();
    kept_figures::keep(&context.root, "scale", &binary, figures)?;
    chart::draw_all(context)
}
