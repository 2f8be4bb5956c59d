//! `quorate dev -- COMMAND`: turns the options into the launcher or the supervisor of a cluster
//! that lasts as long as the command.

use std::path::{Path, PathBuf};
use std::process::Command;

use local_cluster::init_script;
use local_cluster::port_plan::MEMBERS_MAX;
use local_cluster::test_cluster::{TestCluster, TestPlan, launcher};

use crate::Binary;
use crate::arguments::DevOptions;
use crate::commands::{Failure, clone, on_one_thread};

/// Nodes of which a majority survives a kill.
const FAILOVER_NODES: usize = 3;

pub(super) fn run(binary: &dyn Binary, options: &DevOptions) -> Result<(), Failure> {
    let nodes = nodes(options).map_err(Failure::Usage)?;
    let program = std::env::current_exe();
    let program = program.map_err(|error| Failure::Failed(format!("where am I? {error}")))?;
    let code = match &options.supervise {
        None => on_one_thread(launcher::run(|directory| supervisor(&program, directory)))?,
        Some(directory) => supervise(binary, options, program, directory, nodes)?,
    };
    if code == 0 { Ok(()) } else { Err(Failure::OfCommand(code)) }
}

fn nodes(options: &DevOptions) -> Result<usize, String> {
    let least = if options.kill_leaders.is_some() { FAILOVER_NODES } else { 1 };
    match options.nodes.unwrap_or(least) {
        nodes if !(1..=MEMBERS_MAX).contains(&nodes) => {
            Err(format!("a local cluster has 1 to {MEMBERS_MAX} nodes, not {nodes}"))
        }
        nodes if nodes < least => {
            Err(format!("--kill-leaders needs at least {least} nodes, not {nodes}"))
        }
        nodes => Ok(nodes),
    }
}

/// This command line once more, with the directory.
fn supervisor(program: &Path, directory: &Path) -> Command {
    let (mut command, mut arguments) = (Command::new(program), std::env::args_os().skip(1));
    command.args(arguments.next()).arg("--supervise").arg(directory).args(arguments);
    command
}

fn supervise(
    binary: &dyn Binary,
    options: &DevOptions,
    program: PathBuf,
    directory: &Path,
    nodes: usize,
) -> Result<u8, Failure> {
    let node_options = Vec::from_iter(super::version_option(options));
    let cluster = TestCluster::prepare(program, node_options, directory, nodes);
    let mut cluster = cluster.map_err(Failure::Failed)?;
    if let Some(from) = &options.from {
        clone::restore_thawed(binary, from, options, cluster.members())?;
    }
    let plan = TestPlan {
        command: options.command.clone(),
        init: init_script::steps(&options.init).map_err(Failure::Usage)?,
        kill_interval: options.kill_leaders,
        is_restored: options.from.is_some(),
    };
    on_one_thread(cluster.run(&plan))
}
