//! Runs the samples of the manual as a reader would: each saved as a file, in their order, next to
//! a new `quorate dev` for each page.
//!
//! A sample fails if one of its commands does. What they print is not compared. Not here: the
//! `console` blocks (`readme_session`), and the reader's terminal (`sample_terminal`).

use std::path::Path;

use super::sample_terminal::{SampleTerminal, needs_packages};
use crate::code_samples::{self, Kind, Sample};
use crate::suites::Context;
use crate::suites::tally::Tally;

/// The pages whose samples the gate runs.
const GATE_PAGES: [&str; 4] =
    ["docs/use/kafka.md", "docs/use/postgresql.md", "docs/use/redis.md", "docs/use/recipes.md"];

/// All samples of all pages.
pub(in crate::suites) fn all(context: &Context, tally: &mut Tally) {
    let mut pages = vec!["README.md".to_owned()];
    tally.check("the pages can be listed", || list(&context.root, "docs", &mut pages));
    pages.sort();
    for page in &pages {
        run_page(context, tally, page, |_| true);
    }
}

/// Those of the pages about clients that need no packages of Python or Java.
pub(in crate::suites) fn quick(context: &Context, tally: &mut Tally) {
    for page in GATE_PAGES {
        run_page(context, tally, page, |sample| !needs_packages(sample));
    }
}

fn list(root: &Path, folder: &str, pages: &mut Vec<String>) -> Result<(), String> {
    let unreadable = |error| format!("{folder}: {error}");
    for entry in std::fs::read_dir(root.join(folder)).map_err(unreadable)? {
        let path = format!("{folder}/{}", entry.map_err(unreadable)?.file_name().display());
        if root.join(&path).is_dir() {
            list(root, &path, pages)?;
        } else if code_samples::is_page(&path) {
            pages.push(path);
        }
    }
    Ok(())
}

fn run_page(context: &Context, tally: &mut Tally, page: &str, is_wanted: fn(&Sample) -> bool) {
    let mut run = || {
        let text = std::fs::read_to_string(context.root.join(page));
        let mut samples = Vec::new();
        for block in code_samples::of_page(page, &text.map_err(|error| error.to_string())?) {
            match block {
                Ok(Sample { kind: Kind::Shown | Kind::Console, .. }) => {}
                Ok(sample) => samples.extend(Some(sample).filter(is_wanted)),
                Err(block) => tally.fail(&format!("{page}:{}", block.line), &block.message),
            }
        }
        if samples.is_empty() {
            return Ok(());
        }
        let terminal = SampleTerminal::open(context, &samples)?;
        for sample in &samples {
            let does = if sample.kind == Kind::Long { "is well formed" } else { "runs" };
            tally.check(&format!("{page}:{} {does}", sample.line), || terminal.run(sample));
        }
        terminal.close()
    };
    if let Err(why) = run() {
        tally.fail(&format!("{page}: its samples can be run"), &why);
    }
}
