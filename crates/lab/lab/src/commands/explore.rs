//! `explore`: every order of steps within bounds.

use std::path::PathBuf;

use clap::Args;
use protocol::Operation;
use runner::{Bounds, Ending, ExploreError, Subject};

use crate::failure::{Failure, Status};
use crate::findings;
use crate::maelstrom::ProgramOptions;
use crate::options::PlanOptions;
use crate::protocols::Protocols;
use crate::table::counted;

#[derive(Args)]
pub(crate) struct Explore {
    /// A protocol whose nodes can be copied, such as paxos
    #[arg(required_unless_present = "bin", conflicts_with_all = ProgramOptions::NAMES)]
    protocol: Option<String>,
    #[command(flatten)]
    plan: PlanOptions,
    /// The maximum number of requests and timeouts in a run; in Paxos each begins a ballot
    #[arg(long, default_value_t = 2)]
    ballots: u32,
    /// The maximum number of power losses in a run
    #[arg(long, default_value_t = 0)]
    crashes: u32,
    /// The operation of the next client, such as "write x 1"; may be repeated [default: from the
    /// workload]
    #[arg(long = "call", value_name = "OPERATION")]
    calls: Vec<Operation>,
    /// Give up beyond this many states; a million take about 60 MB
    #[arg(long, default_value_t = 20_000_000)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=1_000_000_000))]
    states: u32,
    /// Directory for a failing run and its diagram [default: the current directory]
    #[arg(long, value_name = "DIRECTORY")]
    out: Option<PathBuf>,
    #[command(flatten)]
    program: ProgramOptions,
}

impl Explore {
    pub(super) fn run(self, protocols: &Protocols) -> Result<Status, Failure> {
        let subject = match self.program.explorable(self.plan.workload.as_deref())? {
            Some(program) => program,
            None => Subject::from(protocols.find(self.protocol.as_deref().unwrap_or_default())?),
        };
        let plan = self.plan.plan(subject.about)?;
        let (ballots, crashes, states) = (self.ballots, self.crashes, self.states as usize);
        let bounds = Bounds { ballots, crashes, operations: self.calls, states };
        let exploration = runner::explore(&subject, &plan, &bounds).map_err(|error| {
            let name = subject.about.name;
            match (&error, &self.program.bin) {
                (ExploreError::NotExplorable, Some(_)) => Failure::Usage(format!(
                    "cannot explore {name}: if init has \"explores\": true, each step must send \
                     `lab` a `fingerprint` with the node's whole `state`"
                )),
                _ => Failure::input(format!("cannot explore {name}").as_ref(), error),
            }
        })?;
        let states = counted(exploration.states, "states");
        match exploration.ending {
            Ending::Held(promises) => {
                say!("held in all {states}: {}", promises.join(", "));
                return Ok(Status::Held);
            }
            Ending::Broken(outcome) => {
                let name = plan.case.map_or(subject.about.name, |case| case.name);
                let stem = self.out.unwrap_or_default().join(name);
                findings::report(&subject, &outcome, &states, &stem)?;
            }
            Ending::TooManyStates => {
                say!("undecided: nothing broke in the first {states}, and there are more");
            }
            Ending::Unconfirmed => say!(
                "undecided: some of {states} broke a promise, but not when their steps were \
                 replayed. Does the protocol read a clock, or draw random numbers?"
            ),
        }
        Ok(Status::Failed)
    }
}
