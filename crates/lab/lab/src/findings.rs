//! What a user gets when a promise breaks: a sentence, a short `.run` file and its picture.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use runner::promises::NO_PANIC;
use runner::{Detail, Outcome, Script, Subject};

use crate::failure::Failure;
use crate::panics;
use crate::table::{counted, grouped};

/// A program's steps take a hundred times as long as those of a protocol in Rust.
const SHRINK_TIME: Duration = Duration::from_secs(20);

/// Says what broke and saves the run at once. Then it shrinks the run, and writes `STEM.run` and
/// `STEM.html`. `origin` says where the run came from, such as `seed 7`.
pub(crate) fn report(
    subject: &Subject,
    outcome: &Outcome,
    origin: &str,
    stem: &Path,
) -> Result<(), Failure> {
    let whole = with_extension(stem, "run");
    write(&whole, &commented(&outcome.script(), outcome))?;
    let (file, limit) = (whole.display(), SHRINK_TIME.as_secs());
    say!("{}\nsaved the whole run as {file}; shrinking it for at most {limit} s", outcome.verdict);
    let give_up = Instant::now() + SHRINK_TIME;
    let script = runner::shrink_while(subject, outcome, &|| Instant::now() < give_up);
    let shrunk = runner::replay(subject, &script, Detail::Trace)?;
    if shrunk.verdict.violation().is_none() {
        say!("{origin}; a replay of its steps did not break the promise");
        say!("{NOT_DETERMINISTIC}");
        return Ok(());
    }
    if shrunk.verdict != outcome.verdict {
        say!("{}", shrunk.verdict);
    }
    if let Some(place) = panics::last_place().filter(|_| shrunk.verdict.breaks(NO_PANIC)) {
        say!("at {place}");
    }
    let (before, after) = (outcome.steps.len(), script.lines.len());
    say!("{origin}; {} shrunk to {}", counted(before, "steps"), grouped(after));
    save(&commented(&script, &shrunk), shrunk, stem)
}

/// Why two runs with equal steps may differ.
pub(crate) const NOT_DETERMINISTIC: &str = "The protocol is not deterministic. Does it iterate \
    over a HashMap, or use a real clock or its own random numbers?";

/// Writes a script to `STEM.run`, and the page of its traced run to `STEM.html`.
pub(crate) fn save(script: &str, traced: Outcome, stem: &Path) -> Result<(), Failure> {
    let (run, html) = (with_extension(stem, "run"), with_extension(stem, "html"));
    write(&run, script)?;
    let program = crate::maelstrom::program_words();
    write_page(traced, &html, &format!("quorate lab replay {}{program}", run.display()))?;
    say!("wrote {}, {}", run.display(), html.display());
    Ok(())
}

/// Writes the page of a run with [`Detail::Trace`]. `command` repeats the run.
pub(crate) fn write_page(traced: Outcome, path: &Path, command: &str) -> Result<(), Failure> {
    let mut trace = traced.trace.expect("the run was traced");
    if let Some(violation) = &mut trace.violation {
        command.clone_into(&mut violation.replay);
    }
    write(path, &viewer::page(&trace))
}

/// Writes a file, and makes its directory if need be.
pub(crate) fn write(path: &Path, text: &str) -> Result<(), Failure> {
    let written =
        path.parent().map_or(Ok(()), fs::create_dir_all).and_then(|()| fs::write(path, text));
    written.map_err(|error| Failure::Io { action: format!("write {}", path.display()), error })
}

/// `412 operations, 3 view changes, 2 recoveries`.
pub(crate) fn summary(outcome: &Outcome) -> String {
    let counts = outcome.counts().into_iter().map(|(name, count)| counted(count, name));
    let all: Vec<_> =
        [counted(outcome.answers(), "operations")].into_iter().chain(counts).collect();
    all.join(", ")
}

pub(crate) fn with_extension(stem: &Path, extension: &str) -> PathBuf {
    PathBuf::from(format!("{}.{extension}", stem.display()))
}

fn commented(script: &Script, outcome: &Outcome) -> String {
    let verdict = outcome.verdict.to_string();
    verdict.lines().map(|line| format!("# {line}\n")).chain([script.to_string()]).collect()
}
