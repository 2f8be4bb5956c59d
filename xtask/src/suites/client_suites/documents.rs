//! Shared documents with stock clients: a short run in the gate, and the deep suite.
//!
//! The programs are in `xtask/clients/documents`, and start their nodes themselves. Chromium leaves
//! its pictures of `examples/editor` in `target/ci/documents-browser`.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::{python_program, shared_modules, told};
use crate::suites::shell::{ensure_installed, output};
use crate::suites::tally::Tally;
use crate::suites::{Context, Step, deep};

pub(in crate::suites) const DEEP: &[Step] = &[
    ("build", deep::build),
    ("bad-input", quick),
    ("faults", |context, tally| check(context, tally, "faults")),
    ("cursors", |context, tally| check(context, tally, "cursors")),
    ("copies", |context, tally| check(context, tally, "copies")),
    ("tickets", |context, tally| check(context, tally, "tickets")),
    ("keystrokes", |context, tally| check(context, tally, "keystrokes")),
    ("content", |context, tally| check(context, tally, "content")),
    ("full", |context, tally| check(context, tally, "full")),
    ("browser", browser),
    ("django", django),
];

const PROGRAMS: &str = "xtask/clients/documents";
/// Each node takes ten ports, below those that the system hands out.
const FIRST_PORT: &str = "5500";
/// Of `quorate dev`, away from the other suites' clusters.
const OFFSET: &str = "3200";

/// pycrdt at one node.
pub(in crate::suites) fn quick(context: &Context, tally: &mut Tally) {
    run(tally, "quick", || {
        let mut checks = python_program(context, "documents", "quick.py")?;
        checks.arg(context.binary()).arg(context.scratch("documents-quick")?).arg(FIRST_PORT);
        Ok(checks)
    });
}

/// One check of `checks.py`, with the clients for JavaScript too.
fn check(context: &Context, tally: &mut Tally, name: &str) {
    run(tally, name, || {
        let script = with_packages(context, PROGRAMS, "documents-javascript")?;
        let mut checks = python_program(context, "documents", "checks.py")?;
        checks.arg(context.binary()).arg(context.scratch(&format!("documents-{name}"))?);
        checks.arg(FIRST_PORT).arg(script).arg(name);
        Ok(checks)
    });
}

fn browser(context: &Context, tally: &mut Tally) {
    run(tally, "browser", || {
        ensure_installed("chromium", "chromium")?;
        let editor = with_packages(context, "examples/editor", "documents-editor")?;
        let mut checks = application(context, "browser.py")?;
        checks.arg(context.scratch("documents-browser")?).arg(OFFSET).arg(editor);
        Ok(checks)
    });
}

fn django(context: &Context, tally: &mut Tally) {
    run(tally, "django", || {
        let mut checks = application(context, "django_site.py")?;
        checks.arg(context.scratch("documents-django")?).arg(FIRST_PORT);
        Ok(checks)
    });
}

fn run(tally: &mut Tally, name: &str, checks: impl FnOnce() -> Result<Command, String>) {
    if let Err(why) = checks().and_then(|mut checks| told(tally, "documents", &mut checks)) {
        tally.fail(&format!("documents: {name} runs to its end"), &why);
    }
}

/// A program with larger packages than the gate should install. Its first argument is the binary.
fn application(context: &Context, program: &str) -> Result<Command, String> {
    let mut checks = python_program(context, "documents/applications", program)?;
    let modules = std::env::join_paths([shared_modules(context), context.root.join(PROGRAMS)]);
    checks.env("PYTHONPATH", modules.map_err(|error| error.to_string())?).arg(context.binary());
    Ok(checks)
}

/// A copy of the files in a folder, with the packages that they name.
pub(super) fn with_packages(
    context: &Context,
    folder: &str,
    name: &str,
) -> Result<PathBuf, String> {
    ensure_installed("npm", "npm")?;
    let copy = context.scratch(name)?;
    copy_files(&context.root.join(folder), &copy).map_err(|error| format!("{folder}: {error}"))?;
    output(Command::new("npm").args(["install", "--silent", "--no-audit"]).current_dir(&copy))?;
    Ok(copy)
}

fn copy_files(from: &Path, to: &Path) -> std::io::Result<()> {
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            std::fs::copy(entry.path(), to.join(entry.file_name()))?;
        }
    }
    Ok(())
}
