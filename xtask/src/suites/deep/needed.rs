//! `cargo xtask deep --changed`: lists the deep suites that the changes since `main` need.
//!
//! `xtask/deep-suites.toml` has the paths that each suite covers. Dependencies between crates do
//! not count here: every suite runs the whole server.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::ExitCode;

use crate::suites::changes::changed_files;

pub(crate) fn list(root: &Path) -> ExitCode {
    let files = match changed_files(root) {
        Ok(files) => files,
        Err(why) => {
            eprintln!("{why}");
            return ExitCode::FAILURE;
        }
    };
    let needed = needed_by(&files);
    if needed.is_empty() {
        eprintln!("the changes since main need no deep suite");
    }
    for (suite, file) in needed {
        println!("cargo xtask deep {suite:<14}  # {file}");
    }
    ExitCode::SUCCESS
}

/// The needed suites, each with the first file that needs it.
fn needed_by(files: &[String]) -> BTreeMap<String, &String> {
    // A crate's own tests and its README change nothing in the server.
    let is_shipped = |file: &&String| {
        !(file.starts_with("crates/") && (file.contains("/tests/") || file.ends_with(".md")))
    };
    let needed = covered_paths().into_iter().filter_map(|(suite, paths)| {
        let is_covered = |file: &&String| paths.iter().any(|path| covers(path, file));
        Some((suite, files.iter().filter(is_shipped).find(is_covered)?))
    });
    needed.collect()
}

fn covers(path: &str, file: &str) -> bool {
    format!("/{file}/").contains(&format!("/{path}/"))
}

fn covered_paths() -> BTreeMap<String, Vec<String>> {
    toml::from_str(include_str!("../../../deep-suites.toml")).expect("lists of paths by suite")
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::suites::DEEP;
    use crate::suites::shell::listen;

    #[test]
    fn every_suite_is_listed_and_no_path_is_stale() {
        let mut suites = DEEP.map(|(name, _)| name);
        suites.sort_unstable();
        assert_eq!(covered_paths().into_keys().collect::<Vec<_>>(), suites);
        let mut find = Command::new("find");
        find.args([".", "-name", "target", "-prune", "-o", "-print"]);
        // Its exit code does not count: a running node may delete files meanwhile.
        let found = listen(find.current_dir(crate::workspace_root()), "").expect("find runs");
        for path in covered_paths().values().flatten() {
            assert!(found.stdout.contains(&format!("/{path}\n")), "{path}");
        }
    }

    #[test]
    fn a_file_needs_the_suites_that_cover_it() {
        let needed = |file: &str| needed_by(&[file.to_owned()]).into_keys().collect::<Vec<_>>();
        assert_eq!(needed("packaging/prometheus/sql.yaml"), ["alerts", "deploy", "package"]);
        let needs_plans = |file| needed(file).contains(&"plans".to_owned());
        assert!(needs_plans("crates/services/postgres/sql/src/lib.rs"));
        assert!(!needs_plans("crates/services/postgres/sql_tasks/src/lib.rs"));
        assert!(needed("crates/core/store/tests/it/main.rs").is_empty());
    }
}
