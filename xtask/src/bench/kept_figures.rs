//! The file with the results of complete runs (JSON), which is committed.
//!
//! Each benchmark has one entry, which a new run replaces. Not here: docs/reference/benchmarks.md,
//! which is written by hand from these results, and its charts (`chart`).

use std::io::ErrorKind;
use std::path::Path;
use std::process::Command;

use serde_json::{Map, Value, json};

use crate::suites::shell::output;

/// Path of the file, relative to the repository's root.
pub(super) const FILE: &str = "xtask/benchmarks.json";

/// Replaces the entry of one benchmark, and records which binary it has measured.
///
/// # Errors
/// One sentence that names the file, if it holds no JSON object or cannot be written.
pub(super) fn keep(
    root: &Path,
    benchmark: &str,
    binary: &Path,
    mut run: Value,
) -> Result<(), String> {
    let version = output(Command::new(binary).arg("--version"))?;
    let sum = output(Command::new("sha256sum").arg(binary))?;
    run["build"] = json!({ "version": version.trim(), "sha256": sum.split(' ').next() });
    replace(root, benchmark, run)
}

fn replace(root: &Path, benchmark: &str, run: Value) -> Result<(), String> {
    let path = root.join(FILE);
    let failed = |why: &dyn std::fmt::Display| format!("{}: {why}", path.display());
    let mut runs: Map<String, Value> = match std::fs::read_to_string(&path) {
        Ok(text) => serde_json::from_str(&text).map_err(|error| failed(&error))?,
        Err(error) if error.kind() == ErrorKind::NotFound => Map::new(),
        Err(error) => return Err(failed(&error)),
    };
    runs.insert(benchmark.to_owned(), run);
    let text = serde_json::to_string_pretty(&runs).expect("JSON values can be written");
    std::fs::write(&path, text + "\n").map_err(|error| failed(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_replaces_its_own_entry_only() {
        let root = std::env::temp_dir().join(format!("quorate-figures-{}", std::process::id()));
        std::fs::create_dir_all(root.join("xtask")).expect("the temporary directory is writable");
        replace(&root, "one", json!(1)).expect("the file need not be there");
        replace(&root, "other", json!(2)).expect("it is an object");
        replace(&root, "one", json!(3)).expect("it is an object");
        let text = std::fs::read_to_string(root.join(FILE)).expect("it was written");
        let runs: Value = serde_json::from_str(&text).expect("it is JSON");
        assert_eq!(runs, json!({ "one": 3, "other": 2 }));
        std::fs::write(root.join(FILE), "no JSON").expect("the test's own file");
        let refusal = replace(&root, "one", json!(4)).expect_err("it is not read as empty");
        assert!(refusal.contains("benchmarks.json: "), "{refusal}");
        std::fs::remove_dir_all(root).expect("the test's own directory");
    }
}
