//! Build settings: no manifest builds what is unused, skips a test, or ships slow code.

use toml::{Table, Value};

use super::Violation;
use super::manifests::{self, Manifest};
use super::source_tree::SourceTree;

const WORKSPACE: &str = "Cargo.toml";

/// All that `dev` may optimise. They are small, and rarely change.
const OPTIMISED_IN_DEV: [&str; 9] =
    ["bcrypt", "blowfish", "bytes", "crc", "crc32c", "libmimalloc-sys", "md-5", "memory", "sha2"];

/// Checks the manifests of the crates, and the profiles of the workspace.
pub(crate) fn check(tree: &SourceTree) -> Vec<Violation> {
    let mut violations = Vec::new();
    for manifest in manifests::all(tree) {
        if manifest.get("lints.workspace") != Some(&Value::Boolean(true)) {
            let message = "[lints] workspace = true is missing".to_owned();
            violations.push(manifest.violation("lints", "-", message));
        }
        violations.extend(dead_dependencies(tree, &manifest));
        violations.extend(skipped_tests(tree, &manifest));
    }
    if let Some(table) = tree.get(WORKSPACE).and_then(|file| file.text.parse().ok()) {
        let workspace = Manifest { path: WORKSPACE, folder: "", table };
        violations.extend(unoptimised_packages(&workspace));
        violations.extend(optimised_packages(&workspace));
    }
    violations
}

fn dead_dependencies(tree: &SourceTree, manifest: &Manifest<'_>) -> Vec<Violation> {
    let all = manifest.dependencies(&["dependencies", "dev-dependencies", "build-dependencies"]);
    let dead = all.into_iter().filter(|name| !is_named(tree, manifest.folder, name));
    let message = |name| format!("no file of {} names {name}", manifest.name());
    dead.map(|name| manifest.violation("dead-dependency", name, message(name))).collect()
}

/// Generated messages name `prost` without any file of ours doing so.
fn is_named(tree: &SourceTree, folder: &str, dependency: &str) -> bool {
    // Its library has another name than its package.
    let word = dependency.replace("md-5", "md5").replace('-', "_");
    let generated = matches!(word.as_str(), "prost" | "prost_types" | "tonic_prost" | "tonic");
    tree.rust_files().filter(|(path, _)| path.starts_with(folder)).any(|(_, file)| {
        file.masked.contains(&word) || (generated && file.masked.contains("include!"))
    })
}

/// Unit tests and doctests in a library whose manifest turns them off.
fn skipped_tests(tree: &SourceTree, manifest: &Manifest<'_>) -> Vec<Violation> {
    let is_off = |key| manifest.get(key) == Some(&Value::Boolean(false));
    let sources = format!("{}src/", manifest.folder);
    let mut violations = Vec::new();
    for (path, file) in tree.rust_files().filter(|(path, _)| path.starts_with(&sources)) {
        let has_test = file.masked.contains("#[test]") || file.masked.contains("::test]");
        for (key, is_there) in [("lib.test", has_test), ("lib.doctest", has_doctest(&file.text))] {
            if is_there && is_off(key) {
                let message = format!("{key} = false skips a test in {path}");
                violations.push(manifest.violation("skipped-test", key, message));
            }
        }
    }
    violations
}

fn has_doctest(source: &str) -> bool {
    let lines = source.lines().map(str::trim_start);
    let docs = lines.filter_map(|line| line.strip_prefix("///").or(line.strip_prefix("//!")));
    let fences = docs.filter_map(|line| line.trim_start().strip_prefix("```"));
    fences.step_by(2).any(|words| !["text", "ignore"].contains(&words))
}

/// `dist` inherits each exception of `release`, unless it has one of its own.
fn unoptimised_packages(workspace: &Manifest<'_>) -> Vec<Violation> {
    let exceptions = workspace.get("profile.release.package").and_then(Value::as_table);
    let is_reset = |name: &&String| {
        workspace.get(&format!("profile.dist.package.{name}.opt-level")) == Some(&Value::Integer(3))
    };
    let left = exceptions.into_iter().flat_map(Table::keys).filter(|name| !is_reset(name));
    let message = |name| format!("packages ship {name} unoptimised: reset it in profile.dist");
    left.map(|name| workspace.violation("unoptimised-package", name, message(name))).collect()
}

/// The first build waits for each of them.
fn optimised_packages(workspace: &Manifest<'_>) -> Vec<Violation> {
    let exceptions = workspace.get("profile.dev.package").and_then(Value::as_table);
    let added = exceptions.into_iter().flatten().filter(|(name, settings)| {
        settings.get("opt-level").is_some() && !OPTIMISED_IN_DEV.contains(&name.as_str())
    });
    let message = |name| format!("dev may not optimise {name}: move its tests to the slow tier");
    added.map(|(name, _)| workspace.violation("optimised-package", name, message(name))).collect()
}
