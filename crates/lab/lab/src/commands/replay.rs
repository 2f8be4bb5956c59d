//! `replay`: runs a `.run` file.

use std::path::PathBuf;

use clap::Args;
use runner::{Bug, Detail, Outcome};

use crate::failure::{Failure, Status};
use crate::findings;
use crate::maelstrom::ProgramOptions;
use crate::protocols::{Loaded, Protocols};
use crate::table::counted;

/// The skipped steps that are named without `--verbose`.
const SKIPPED_SHOWN: usize = 5;

#[derive(Args)]
pub(crate) struct Replay {
    /// A .run file
    file: PathBuf,
    /// Switch the file's case off
    #[arg(long)]
    without_bug: bool,
    /// Write a diagram of the run
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Print each single step, and each step that was skipped
    #[arg(long, short)]
    verbose: bool,
    /// If a guarantee is violated, shrink the run and write NAME.run and NAME.html
    #[arg(long, value_name = "NAME")]
    shrink: Option<PathBuf>,
    #[command(flatten)]
    program: ProgramOptions,
}

impl Replay {
    pub(super) fn run(self, protocols: &Protocols) -> Result<Status, Failure> {
        let Loaded { subject, mut script } = self.program.load(protocols, &self.file)?;
        if self.without_bug {
            script.plan.bug = Bug::Off;
        }
        let detail = if self.html.is_some() { Detail::Trace } else { Detail::Steps };
        let outcome = runner::replay(&subject, &script, detail)?;
        if self.program.bin.is_none() {
            // Only an enum lists its kinds.
            let kinds = (protocols.find(subject.about.name)?.message_kinds)();
            if !kinds.is_empty() {
                outcome.check_messages(kinds).map_err(|error| Failure::input(&self.file, error))?;
            }
        }
        self.tell_steps(&outcome);
        match self.shrink.as_ref().filter(|_| outcome.verdict.violation().is_some()) {
            Some(stem) => findings::report(&subject, &outcome, &self.file.to_string_lossy(), stem)?,
            None => say!("{}", outcome.verdict),
        }
        let status = Status::from(&outcome.verdict);
        if let Some(path) = &self.html {
            let switch = if self.without_bug { " --without-bug" } else { "" };
            let program = crate::maelstrom::program_words();
            let command = format!("quorate lab replay {}{switch}{program}", self.file.display());
            findings::write_page(outcome, path, &command)?;
        }
        Ok(status)
    }

    fn tell_steps(&self, outcome: &Outcome) {
        for (number, line) in (1..).zip(&outcome.steps).filter(|_| self.verbose) {
            say!("{number:4} {line}");
        }
        // Without its bug a protocol acts differently, so skipped steps are expected.
        let shown = match (self.verbose, outcome.plan.bug) {
            (true, _) => usize::MAX,
            (false, Bug::On) => SKIPPED_SHOWN,
            (false, Bug::Off) => 0,
        };
        for skipped in outcome.skipped.iter().take(shown) {
            say!("skipped step {}, `{}`: {}", skipped.number, skipped.step, skipped.reason);
        }
        let skipped = match outcome.skipped.len() {
            0 => String::new(),
            count => format!(", {count} skipped"),
        };
        say!("{}{skipped}; {}", counted(outcome.steps.len(), "steps"), findings::summary(outcome));
    }
}
