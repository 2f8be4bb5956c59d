//! `break`: switches a case on and searches for a run that breaks its promise. If the search finds
//! none, the case's recorded run stands in, and the command says so.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use protocol::{Case, Implementation, SyntaxError};
use runner::{Bug, Detail, Plan, Subject};

use crate::failure::{Failure, Status};
use crate::findings;
use crate::options::PlanOptions;
use crate::protocols::Protocols;
use crate::search::{self, Bounds};
use crate::table::counted;

#[derive(Args)]
pub(crate) struct Break {
    /// A protocol from `list`
    #[arg(required_unless_present = "all")]
    protocol: Option<String>,
    /// One of its cases [default: each of them]
    case: Option<String>,
    /// Run every case of every protocol
    #[arg(long, conflicts_with = "protocol")]
    all: bool,
    /// Do not search: replay the case's recorded run
    #[arg(long, conflicts_with_all = ["seconds", "seed"])]
    recorded: bool,
    /// Replay the recorded run with the case switched off
    #[arg(long, requires = "recorded")]
    without_bug: bool,
    /// Search for this long
    #[arg(long, default_value_t = 10)]
    seconds: u64,
    /// The first seed to try
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// Directory for the run and its diagram [default: the current directory]
    #[arg(long, value_name = "DIRECTORY")]
    out: Option<PathBuf>,
}

/// How one case ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    FoundBySearch,
    BrokenAsRecorded,
    /// The case's promise did not break.
    Otherwise(Status),
}

impl Break {
    pub(super) fn run(self, protocols: &Protocols) -> Result<Status, Failure> {
        let mut endings = Vec::new();
        for implementation in protocols.select(self.protocol.as_deref())? {
            let about = implementation.about;
            if let Some(name) = &self.case {
                Plan::new(about).set_case(name)?;
            }
            let is_chosen = |case: &&Case| self.case.as_ref().is_none_or(|name| name == case.name);
            for case in about.cases.iter().filter(is_chosen) {
                if self.case.is_none() {
                    say!("{} {}", about.name, case.name);
                }
                endings.push(self.break_one(protocols, implementation, case)?);
            }
        }
        if endings.is_empty() {
            let name = self.protocol.unwrap_or_default();
            return Err(SyntaxError::new("a protocol that has a case", &name).into());
        }
        let count = |ending| endings.iter().filter(|it| **it == ending).count();
        let (found, held) = (count(Ending::FoundBySearch), count(Ending::Otherwise(Status::Held)));
        if self.case.is_none() {
            let broken = found + count(Ending::BrokenAsRecorded);
            let by_search =
                if self.recorded { String::new() } else { format!(", {found} by search") };
            say!(
                "{broken} of {} broke as described{by_search}; {held} held",
                counted(endings.len(), "cases")
            );
        }
        Ok(if held == endings.len() { Status::Held } else { Status::Failed })
    }

    fn break_one(
        &self,
        protocols: &Protocols,
        implementation: Implementation,
        case: &Case,
    ) -> Result<Ending, Failure> {
        let (subject, about) = (Subject::from(implementation), implementation.about);
        let name =
            if self.all { format!("{}-{}", about.name, case.name) } else { case.name.into() };
        let stem = self.out.clone().unwrap_or_default().join(name);
        if !self.recorded {
            let options = PlanOptions { case: Some(case.name.into()), ..PlanOptions::default() };
            let plan = Plan { seed: self.seed, ..options.plan(about)? };
            let bounds = Bounds { time: Duration::from_secs(self.seconds), runs: u64::MAX };
            let search = search::search(&subject, &plan, Some(case.breaks), &bounds)?;
            if let Some(outcome) = search.found {
                findings::report(
                    &subject,
                    &outcome,
                    &format!("seed {}", outcome.plan.seed),
                    &stem,
                )?;
                return Ok(Ending::FoundBySearch);
            }
            let runs = counted(search.runs, "runs");
            if case.recorded.is_empty() {
                say!("the search found nothing in {runs}, and the case has no recorded run");
                return Ok(Ending::Otherwise(Status::Held));
            }
            say!("the search found nothing in {runs}; this is the recorded run");
        }
        let mut script = protocols.parse(case.recorded, Path::new("the recorded run"))?.script;
        if self.without_bug {
            script.plan.bug = Bug::Off;
        }
        let outcome = runner::replay(&subject, &script, Detail::Trace)?;
        say!("{}", outcome.verdict);
        if self.without_bug || !outcome.verdict.breaks(case.breaks) {
            return Ok(Ending::Otherwise(Status::from(&outcome.verdict)));
        }
        findings::save(case.recorded, outcome, &stem)?;
        Ok(Ending::BrokenAsRecorded)
    }
}
