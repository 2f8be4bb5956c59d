//! The command line: one file in `commands/` for each command.

mod break_case;
mod compare;
mod explore;
mod hunt;
mod list;
mod replay;
mod reproduce;
pub(crate) mod run;
mod step;

use clap::{Parser, Subcommand};

use crate::failure::{Failure, Status};
use crate::maelstrom::node_command::NodeCommand;
use crate::protocols::Protocols;
use crate::{course, new_crate, serve};

/// Run, break, explore, measure and serve distributed protocols
#[derive(Parser)]
#[command(name = "quorate-lab", version, after_help = EXIT_CODES)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Command,
}

const EXIT_CODES: &str = "Exit code 0: every guarantee held. 1: a guarantee was violated, or the \
    run is inconclusive. 2: an argument was wrong.";

#[derive(Subcommand)]
pub(crate) enum Command {
    /// Build Raft, a sharded store, MapReduce and more yourself, in stages that the lab checks
    Course(course::CourseOptions),
    /// List the protocols and their cases (known bugs)
    List,
    /// Show a protocol's source, guarantees, parameters and cases
    Show(list::Show),
    /// Simulate a protocol under load and faults, and check its guarantees
    Run(run::Run),
    /// Enable a known bug, and find a short run that violates a guarantee
    Break(break_case::Break),
    /// Search for a run that violates a guarantee
    Hunt(hunt::Hunt),
    /// Replay a .run file
    Replay(replay::Replay),
    /// Continue a .run file interactively from one of its steps
    Step(step::Stepping),
    /// Try every order of steps within bounds
    Explore(explore::Explore),
    /// Measure protocols side by side: latency, messages, fsyncs and outage
    Compare(compare::Compare),
    /// Check what a protocol's paper says about it
    Reproduce(reproduce::Reproduce),
    /// Run a protocol as real processes, for redis-cli
    Serve(serve::ServeOptions),
    /// Create a crate for a protocol of your own
    New(new_crate::NewOptions),
    /// Run one node of a protocol as a stepped program, for `run --bin`
    Node(NodeCommand),
}

impl Command {
    pub(crate) fn run(self, protocols: &Protocols) -> Result<Status, Failure> {
        match self {
            Command::Course(options) => options.run(protocols),
            Command::List => Ok(list::list(protocols)),
            Command::Show(command) => command.run(protocols),
            Command::Run(command) => command.run(protocols),
            Command::Break(command) => command.run(protocols),
            Command::Hunt(command) => command.run(protocols),
            Command::Replay(command) => command.run(protocols),
            Command::Step(command) => command.run(protocols),
            Command::Explore(command) => command.run(protocols),
            Command::Compare(command) => command.run(protocols),
            Command::Reproduce(command) => command.run(protocols),
            Command::Serve(options) => serve::run(protocols.find(&options.protocol)?, &options),
            Command::New(options) => new_crate::run(&options),
            Command::Node(command) => command.run(protocols),
        }
    }
}
