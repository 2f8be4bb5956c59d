//! `course`: stages in which a learner writes a protocol, and the lab checks it.
//!
//! A stage is a workload with its promises, and a list of named scenarios (`stages`). The learner's
//! program is a stepped one, so failing runs shrink and replay. Not here: the pages with the tasks
//! (docs/learn/course), and the solutions (crates/lab/lab/course).

mod check;
mod progress;
mod raft_scenarios;
mod scenarios;
mod skeleton;
pub(crate) mod stages;

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};

use crate::failure::{Failure, Status};
use crate::maelstrom::ProgramOptions;
use crate::protocols::Protocols;
use crate::table::Table;
use progress::Progress;
use skeleton::Language;
use stages::{STAGES, Stage};

#[derive(Args)]
pub(crate) struct CourseOptions {
    #[command(subcommand)]
    task: Option<Task>,
}

#[derive(Subcommand)]
enum Task {
    /// List the stages, and which of them have passed in this directory
    List,
    /// Print a stage's page: the task, its messages and its scenarios
    Show {
        /// A stage from `list`
        stage: String,
    },
    /// Write the skeleton of a stage's program into this directory
    New {
        /// A stage from `list`
        stage: String,
        /// The language of the skeleton [default: python]
        #[arg(long, value_enum)]
        language: Option<Language>,
    },
    /// Check a stage, or all stages whose programs are in this directory
    Check(CheckOptions),
}

#[derive(Args)]
struct CheckOptions {
    /// A stage from `list`
    stage: Option<String>,
    /// Run only this scenario
    #[arg(long, requires = "stage")]
    scenario: Option<String>,
    /// Run only this seed of the scenario
    #[arg(long, requires = "scenario")]
    seed: Option<u64>,
    /// Report a failure without shrinking or drawing its run
    #[arg(long)]
    no_shrink: bool,
    /// Your program [default: the skeleton's file in this directory]
    #[arg(long, value_name = "PROGRAM", requires = "stage")]
    bin: Option<PathBuf>,
    /// The program's arguments
    #[arg(last = true, requires = "bin")]
    arguments: Vec<OsString>,
}

impl CourseOptions {
    pub(crate) fn run(self, protocols: &Protocols) -> Result<Status, Failure> {
        match self.task.unwrap_or(Task::List) {
            Task::List => list(&Progress::read()),
            Task::Show { stage } => say!("{}", stages::find(&stage)?.page.trim_end()),
            Task::New { stage, language } => skeleton::write(stages::find(&stage)?, language)?,
            Task::Check(options) => return options.run(protocols),
        }
        Ok(Status::Held)
    }
}

fn list(progress: &Progress) {
    let mut table = Table::default();
    table.row(["STAGE", "RESULT", "PROGRAM", "TASK"]);
    for stage in STAGES {
        table.row([stage.name(), progress.of(stage), stage.program.name, stage.about.summary]);
    }
    say!("{table}");
    let last = STAGES.iter().rposition(|stage| progress.has_passed(stage)).unwrap_or(0);
    let failed = STAGES.iter().find(|stage| progress.has_failed(stage));
    let mut onward = STAGES[last..].iter().chain(STAGES);
    if let Some(next) = failed.or(onward.find(|stage| !progress.has_passed(stage))) {
        let name = next.name();
        say!("\nNext: quorate lab course show {name}, then new {name}, then check {name}");
    }
}

impl CheckOptions {
    fn run(self, protocols: &Protocols) -> Result<Status, Failure> {
        let Some(name) = &self.stage else { return self.check_all(protocols) };
        self.check(stages::find(name)?, protocols)
    }

    /// Skips the stages that build on one which has failed.
    fn check_all(&self, protocols: &Protocols) -> Result<Status, Failure> {
        let begun = STAGES.iter().filter(|stage| skeleton::language_of(stage.program).is_some());
        let (mut failed, mut checked) = (Vec::new(), 0);
        for stage in begun {
            checked += 1;
            if !failed.contains(&stage.program.name)
                && self.check(stage, protocols)? == Status::Failed
            {
                failed.push(stage.program.name);
            }
        }
        if checked == 0 {
            let why = "this directory has no program of the course: quorate lab course new STAGE";
            return Err(Failure::Usage(why.to_owned()));
        }
        say!("");
        list(&Progress::read());
        Ok(if failed.is_empty() { Status::Held } else { Status::Failed })
    }

    fn check(&self, stage: &'static Stage, protocols: &Protocols) -> Result<Status, Failure> {
        let (bin, arguments) = match &self.bin {
            Some(bin) => (bin.clone(), self.arguments.clone()),
            None => skeleton::command(stage)?,
        };
        let subject =
            ProgramOptions::of_stage(stage, bin, arguments).subject(protocols, None, None)?;
        let selection = check::Selection {
            scenario: self.scenario.as_deref(),
            seed: self.seed,
            names_program: self.bin.is_some(),
            shrinks: !self.no_shrink,
            build: self
                .bin
                .as_ref()
                .map_or_else(|| skeleton::build_words(stage.program), |_| String::new()),
        };
        let status = check::check(stage, &subject, &selection, Path::new("failures"))?;
        if self.scenario.is_none() || status == Status::Failed {
            Progress::read().record(stage, status)?;
        }
        Ok(status)
    }
}
