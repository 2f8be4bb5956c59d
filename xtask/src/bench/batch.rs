//! `cargo xtask bench batch`: word count and a sort without a cluster, beside the shell's pipeline,
//! DuckDB and Spark, and the memory of a worker. The program is `xtask/clients/batch/bench.py`.

use std::path::PathBuf;
use std::process::ExitCode;

use serde_json::Value;

use super::{kept_figures, machine};
use crate::suites::shell::run_to_end;
use crate::suites::{Context, batch_steps};

/// Runs it; words are those after `batch`.
pub(super) fn run(context: &Context, words: &[&str]) -> ExitCode {
    let mut words = words.to_vec();
    let binary = crate::take_option(&mut words, "--quorate-binary").map(PathBuf::from);
    if !matches!(words[..], [] | ["--quick"] | ["--rounds", _]) {
        eprintln!("usage: cargo xtask bench batch [--quick | --rounds N] [--quorate-binary PATH]");
        return ExitCode::from(2);
    }
    match measure(context, binary, &words) {
        Ok(()) => ExitCode::SUCCESS,
        Err(sentence) => {
            eprintln!("{sentence}");
            ExitCode::FAILURE
        }
    }
}

/// Only a whole run replaces the kept figures.
fn measure(context: &Context, binary: Option<PathBuf>, options: &[&str]) -> Result<(), String> {
    let load_before = machine::load()?;
    let binary = super::given_or_built(context, binary)?;
    let (mut program, directory) = batch_steps::program(context, "bench.py")?;
    run_to_end(program.arg(&binary).arg(&directory).args(options))?;
    println!("load average before: {load_before}");
    if options == ["--quick"] {
        return Ok(());
    }
    let text = super::read(&directory.join("figures.json"))?;
    let mut figures: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
    figures["load_before"] = load_before.into();
    kept_figures::keep(&context.root, "batch", &binary, figures)
}
