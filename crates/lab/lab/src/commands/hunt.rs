//! `hunt`: the adversary searches for a run that breaks any promise.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use runner::limits::ANSWERS_MIN;
use runner::{Detail, Plan, Traffic};

use crate::failure::{Failure, Status};
use crate::findings;
use crate::maelstrom::ProgramOptions;
use crate::options::{FAULTS_HELP, Faults, PlanOptions, TWINS_HELP};
use crate::protocols::Protocols;
use crate::search::{self, Bounds};
use crate::table::counted;

#[derive(Args)]
pub(crate) struct Hunt {
    /// A protocol from `list`
    #[arg(required_unless_present = "bin", conflicts_with_all = ProgramOptions::NAMES)]
    protocol: Option<String>,
    #[command(flatten)]
    plan: PlanOptions,
    #[arg(long, value_name = "N", help = TWINS_HELP, conflicts_with = "bin")]
    twins: Option<u32>,
    #[arg(long, help = FAULTS_HELP)]
    faults: Option<Faults>,
    /// The first seed to try
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Give up after this time
    #[arg(long, default_value_t = 60)]
    seconds: u64,
    /// Give up after this many runs
    #[arg(long)]
    runs: Option<u64>,
    /// Directory for a failing run and its diagram [default: the current directory]
    #[arg(long, value_name = "DIRECTORY")]
    out: Option<PathBuf>,
    #[command(flatten)]
    program: ProgramOptions,
}

impl Hunt {
    pub(super) fn run(self, protocols: &Protocols) -> Result<Status, Failure> {
        let subject = self.program.subject(
            protocols,
            self.protocol.as_deref(),
            self.plan.workload.as_deref(),
        )?;
        let faults = self.faults.map(|faults| faults.0);
        let mut plan = Plan { faults, seed: self.seed, ..self.plan.plan(subject.about)? };
        plan.set_twins(self.twins.unwrap_or(plan.twins))?;
        let first = runner::run(&subject, &plan.with_seed(self.seed), Detail::Hashes)?;
        if !search::repeats(&subject, &first, Traffic::default())? {
            return Ok(Status::Failed);
        }
        let bounds =
            Bounds { time: Duration::from_secs(self.seconds), runs: self.runs.unwrap_or(u64::MAX) };
        let search = search::search(&subject, &plan, None, &bounds)?;
        if let Some(outcome) = &search.found {
            let seed = outcome.plan.seed;
            let stem = self.out.unwrap_or_default().join(format!("{}-{seed}", subject.about.name));
            findings::report(&subject, outcome, &format!("seed {seed}"), &stem)?;
            return Ok(Status::Failed);
        }
        say!("{}, {}", counted(search.runs, "runs"), counted(search.answers, "operations"));
        if search.answers < ANSWERS_MIN {
            say!("undecided: too few operations were answered");
            return Ok(Status::Failed);
        }
        say!("{}", runner::Verdict::Held(plan.promises()));
        Ok(Status::Held)
    }
}
