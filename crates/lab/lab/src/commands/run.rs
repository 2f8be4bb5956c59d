//! `run`: timed runs under faults, for one seed or a sweep of them.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use runner::{Detail, Outcome, Plan, Subject, Traffic, Verdict};

use crate::failure::{Failure, Status};
use crate::maelstrom::{self, ProgramOptions, topology};
use crate::options::{
    FAULTS_HELP, Faults, PlanOptions, Seeds, Setting, TWINS_HELP, TrafficOptions,
};
use crate::protocols::Protocols;
use crate::table::counted;
use crate::{findings, search};

/// A sweep of this many seeds with default settings must deliver every kind of message.
const THOROUGH_SEEDS: u64 = 100;

#[derive(Args)]
pub(crate) struct Run {
    /// A protocol from `list`
    #[arg(required_unless_present_any = ["all", "bin"], conflicts_with = "duration")]
    #[arg(conflicts_with_all = ProgramOptions::NAMES)]
    pub(crate) protocol: Option<String>,
    /// Run every protocol
    #[arg(long, conflicts_with = "duration", conflicts_with_all = ProgramOptions::NAMES)]
    #[arg(conflicts_with_all = ["protocol", "case", "set", "workload", "html", "save"])]
    all: bool,
    #[command(flatten)]
    pub(crate) plan: PlanOptions,
    /// The seed that determines delays, load and faults
    #[arg(long, default_value_t = 0)]
    pub(crate) seed: u64,
    /// Run this range of seeds; the end is exclusive
    #[arg(long, value_name = "FROM..TO", conflicts_with_all = ["seed", "html", "save"])]
    pub(crate) seeds: Option<Seeds>,
    #[arg(long, value_name = "N", help = TWINS_HELP, conflicts_with = "bin")]
    twins: Option<u32>,
    #[arg(long, help = FAULTS_HELP)]
    pub(crate) faults: Option<Faults>,
    /// Write a diagram of the whole run
    #[arg(long, value_name = "FILE")]
    pub(crate) html: Option<PathBuf>,
    /// Write the steps of the whole run, as a .run file
    #[arg(long, value_name = "FILE")]
    pub(crate) save: Option<PathBuf>,
    /// Directory for a failing run and its diagram [default: the current directory]
    #[arg(long, value_name = "DIRECTORY")]
    pub(crate) out: Option<PathBuf>,
    /// How long a program that is not stepped gets load and faults [default: 24s]
    #[arg(long = "for", alias = "time-limit", value_name = "TIME", requires = "bin")]
    #[arg(value_parser = parse_time)]
    pub(crate) duration: Option<Duration>,
    #[command(flatten)]
    pub(crate) traffic: TrafficOptions,
    /// The neighbours that the nodes of a broadcast program are told [default: grid]
    #[arg(long, requires = "bin", conflicts_with_all = ["protocol", "all"])]
    #[arg(value_parser = topology::TOPOLOGIES)]
    topology: Option<String>,
    #[command(flatten)]
    pub(crate) program: ProgramOptions,
}

/// A bare number is in seconds, as in Maelstrom.
fn parse_time(text: &str) -> Result<Duration, protocol::SyntaxError> {
    runner::parse_duration(text)
        .or_else(|error| runner::parse_duration(&format!("{text}s")).or(Err(error)))
}

impl Run {
    pub(super) fn run(mut self, protocols: &Protocols) -> Result<Status, Failure> {
        if self.program.bin.is_some() {
            let name = topology::PARAMETER.name.to_owned();
            self.plan.set.extend(self.topology.take().map(|value| Setting { name, value }));
            return maelstrom::run(&self);
        }
        let mut status = Status::Held;
        for implementation in protocols.select(self.protocol.as_deref())? {
            let kinds = (implementation.message_kinds)();
            status = status.max(self.simulate(&implementation.into(), kinds)?);
        }
        Ok(status)
    }

    /// Runs one subject, which has these kinds of messages.
    pub(crate) fn simulate(&self, subject: &Subject, kinds: &[&str]) -> Result<Status, Failure> {
        let faults = self.faults.clone().map(|faults| faults.0);
        let mut plan = Plan { faults, ..self.plan.plan(subject.about)? };
        plan.set_twins(self.twins.unwrap_or(plan.twins))?;
        if self.all {
            say!("{}", subject.about.name);
        }
        match &self.seeds {
            Some(Seeds(seeds)) => self.sweep(subject, &plan, seeds.clone(), kinds),
            None => self.one(subject, &plan.with_seed(self.seed)),
        }
    }

    fn one(&self, subject: &Subject, plan: &Plan) -> Result<Status, Failure> {
        let detail = if self.html.is_some() { Detail::Trace } else { Detail::Hashes };
        let traffic = self.traffic.traffic();
        let outcome = runner::run_with(subject, plan, traffic, detail)?;
        if !search::repeats(subject, &outcome, traffic)? {
            return Ok(Status::Failed);
        }
        let hash = outcome.hashes.last().copied().unwrap_or_default();
        say!("{}; hash {hash:016x}", findings::summary(&outcome));
        if self.program.bin.is_some() || traffic != Traffic::default() {
            say!("{}", outcome.figures());
        }
        let status = self.conclude(subject, &outcome)?;
        if let Some(path) = &self.save {
            findings::write(path, &outcome.script().to_string())?;
        }
        if let Some(path) = &self.html {
            let arguments: Vec<_> = std::env::args().skip(1).collect();
            findings::write_page(outcome, path, &format!("quorate lab {}", arguments.join(" ")))?;
        }
        Ok(status)
    }

    fn sweep(
        &self,
        subject: &Subject,
        plan: &Plan,
        seeds: Range<u64>,
        kinds: &[&str],
    ) -> Result<Status, Failure> {
        let mut unreached: BTreeSet<&str> = kinds.iter().copied().collect();
        let (mut answers, mut verdict) = (0, Verdict::Held(Vec::new()));
        for seed in seeds.clone() {
            let detail = if seed == seeds.start { Detail::Hashes } else { Detail::Steps };
            let traffic = self.traffic.traffic();
            let outcome = runner::run_with(subject, &plan.with_seed(seed), traffic, detail)?;
            if seed == seeds.start && !search::repeats(subject, &outcome, traffic)? {
                return Ok(Status::Failed);
            }
            if Status::from(&outcome.verdict) == Status::Failed {
                say!("seed {seed}: {}", findings::summary(&outcome));
                return self.conclude(subject, &outcome);
            }
            unreached.retain(|kind| !outcome.kinds.contains(*kind));
            answers += outcome.answers();
            verdict = outcome.verdict;
        }
        let count = seeds.end - seeds.start;
        say!("{}, {}", counted(count, "seeds"), counted(answers, "operations"));
        if !unreached.is_empty() {
            let names: Vec<_> = unreached.into_iter().collect();
            let gap = format!("no run delivered {}", names.join(", "));
            let is_default = plan.to_string() == Plan::new(plan.about).to_string();
            if is_default && count >= THOROUGH_SEEDS {
                verdict = Verdict::Undecided(gap);
            } else {
                say!("{gap}");
            }
        }
        say!("{verdict}");
        Ok(Status::from(&verdict))
    }

    fn conclude(&self, subject: &Subject, outcome: &Outcome) -> Result<Status, Failure> {
        let Plan { about, seed, .. } = outcome.plan;
        if outcome.verdict.violation().is_some() {
            let directory = self.out.as_deref().unwrap_or(Path::new(""));
            let stem = directory.join(format!("{}-{seed}", about.name));
            findings::report(subject, outcome, &format!("seed {seed}"), &stem)?;
        } else {
            say!("{}", outcome.verdict);
        }
        Ok(Status::from(&outcome.verdict))
    }
}
