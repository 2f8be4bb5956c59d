//! `cargo xtask bench files`: uploads and downloads beside three synced nodes of Garage, and etcd's
//! puts beside an upload. The program is `xtask/clients/files/bench.py`.

use std::path::PathBuf;
use std::process::ExitCode;

use serde_json::Value;

use super::{kept_figures, machine};
use crate::suites::Context;
use crate::suites::client_suites::files::{Clients, interpreter};
use crate::suites::shell::{ensure_installed, run_to_end};

/// Runs it; words are those after `files`.
pub(super) fn run(context: &Context, words: &[&str]) -> ExitCode {
    let mut words = words.to_vec();
    let binary = crate::take_option(&mut words, "--quorate-binary").map(PathBuf::from);
    if !matches!(words[..], [] | ["--quick"]) {
        eprintln!("usage: cargo xtask bench files [--quick] [--quorate-binary PATH]");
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
    ensure_installed("kcat", "kcat")?;
    let load_before = machine::load()?;
    let binary = super::given_or_built(context, binary)?;
    let (mut program, directory) = interpreter(context, "bench.py", Clients::All)?;
    run_to_end(program.arg(&binary).arg(&directory).args(options))?;
    println!("load average before: {load_before}");
    if !options.is_empty() {
        return Ok(());
    }
    let text = super::read(&directory.join("figures.json"))?;
    let mut figures: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
    figures["load_before"] = load_before.into();
    kept_figures::keep(&context.root, "files", &binary, figures)
}
