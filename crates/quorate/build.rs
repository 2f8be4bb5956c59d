//! Puts the commit into the version that `quorate --version` shows: `0.6.0 (3ec8a33)`.
//!
//! Without git or outside a git checkout, the version has no commit. Also tells the code its
//! profile.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rustc-check-cfg=cfg(optimised, release_profile)");
    if std::env::var("OPT_LEVEL").is_ok_and(|level| level != "0") {
        println!("cargo::rustc-cfg=optimised");
    }
    // `dist` inherits from `release`, and counts as it.
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "release") {
        println!("cargo::rustc-cfg=release_profile");
    }
    let version = env!("CARGO_PKG_VERSION");
    // Check that these sources belong to the checkout, and do not just lie in a directory of
    // another one.
    let is_ours = git(&["ls-files", "--error-unmatch", "build.rs"]).is_some();
    let commit = is_ours.then(|| git(&["rev-parse", "--short=7", "HEAD"])).flatten();
    let version = commit.map_or(version.to_owned(), |commit| format!("{version} ({commit})"));
    // Cargo sets this variable for `cargo run` and `cargo test` too, where a name that begins with
    // `QUORATE_` would be taken for a setting.
    println!("cargo::rustc-env=VERSION_WITH_COMMIT={version}");
    println!("cargo::rerun-if-changed=build.rs");
    // Git changes this file with every commit and checkout.
    let log = ["rev-parse", "--path-format=absolute", "--git-path", "logs/HEAD"];
    let log = is_ours.then(|| git(&log)).flatten();
    // Cargo would count a missing file as changed each time.
    if let Some(log) = log.filter(|log| Path::new(log).exists()) {
        println!("cargo::rerun-if-changed={log}");
    }
}

/// The output of git, or `None` if it fails.
fn git(words: &[&str]) -> Option<String> {
    let output = Command::new("git").args(words).output().ok()?;
    let said = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| said.trim().to_owned())
}
