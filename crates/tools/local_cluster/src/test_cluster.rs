//! `quorate dev -- COMMAND`: a cluster that exists while one command runs.
//!
//! ```text
//! launcher ── supervisor ─┬─ nodes
//!                         └─ COMMAND ── whatever it starts
//! ```
//!
//! The user starts the [`launcher`], which only passes signals on. This module is the supervisor.
//! Invariant: when either of the two ends, for whatever reason, the other one kills all processes
//! below it and removes the directory. Not here: the variables (`client_environment`).

pub mod launcher;

mod descendants;
mod leader_kills;
mod reserved_ports;
mod signal_relay;
mod stable_addresses;

use std::ffi::OsString;
use std::io::ErrorKind;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::{Instant, sleep, sleep_until};

use self::leader_kills::LeaderKills;
use self::reserved_ports::ReservedPorts;
use self::signal_relay::SignalRelay;
use crate::client_environment::ClientEnvironment;
use crate::dev_cluster::complain;
use crate::init_script;
use crate::local_cluster::LocalCluster;
use crate::member_process::{MemberSpec, Output, Server};
use crate::port_plan::MemberAddresses;

/// Time limit for the start of a node.
const READY_TIMEOUT: Duration = Duration::from_secs(60);
/// Pause before a node that has ended by itself is started again.
const RESTART_DELAY: Duration = Duration::from_secs(1);
/// The data is disposable, so a small temporary file system need not keep a gigabyte free.
const NODE_OPTIONS: [&str; 2] = ["--auto-finalize=true", "--reserve-mib=16"];
/// Services create their Raft groups one after the other, and each waits for a heartbeat.
const SINGLE_NODE_OPTION: &str = "--heartbeat-ms=20";

/// What happens once the nodes run.
#[derive(Debug, Clone)]
pub struct TestPlan {
    /// The program and its arguments; not empty.
    pub command: Vec<OsString>,
    pub init: Vec<OsString>,
    /// The time between the return of a killed leader and the next kill.
    pub kill_interval: Option<Duration>,
    /// Whether the nodes have the data of a backup. Its passwords are not known here.
    pub is_restored: bool,
}

/// Nodes that have their ports. Dropping it kills them and all other descendants of this process.
pub struct TestCluster {
    cluster: LocalCluster,
    directory: PathBuf,
    relay: SignalRelay,
    _ports: ReservedPorts,
}

impl TestCluster {
    /// Starts no node yet. `options` are for each node, and `directory` is the launcher's.
    ///
    /// # Errors
    /// One sentence: the launcher has gone, or the system has no ports or threads left.
    pub fn prepare(
        binary: PathBuf,
        mut options: Vec<String>,
        directory: &Path,
        nodes: usize,
    ) -> Result<TestCluster, String> {
        descendants::adopt_orphans()?;
        let relay = SignalRelay::start(directory)?;
        let mut ports = ReservedPorts::default();
        let members = (1..=nodes).map(|number| Ok((format!("n{number}"), ports.for_member()?)));
        let members: Vec<(String, MemberAddresses)> = members.collect::<Result<_, String>>()?;
        let peers = members.iter().map(|(name, addresses)| (name.clone(), addresses.peer.clone()));
        let initial_cluster: Vec<(String, String)> = peers.collect();
        let specs = members.into_iter().map(|(name, addresses)| MemberSpec {
            data_dir: directory.join(&name),
            name,
            addresses,
            initial_cluster: initial_cluster.clone(),
            certificates: None,
        });
        let own = NODE_OPTIONS.into_iter().chain((nodes == 1).then_some(SINGLE_NODE_OPTION));
        options.extend(own.map(str::to_owned));
        let server = Server::Quorate { binary, options };
        let cluster = LocalCluster::of(server, specs.collect(), Output::LogFile);
        Ok(TestCluster { cluster, directory: directory.to_owned(), relay, _ports: ports })
    }

    pub fn members(&self) -> &[MemberSpec] {
        self.cluster.specs()
    }

    /// Runs the command, and returns its exit code as a shell would.
    ///
    /// # Errors
    /// One sentence: a node does not start, or the init script has failed.
    pub async fn run(&mut self, plan: &TestPlan) -> Result<u8, String> {
        (0..self.cluster.len()).try_for_each(|member| start(&mut self.cluster, member))?;
        for member in 0..self.cluster.len() {
            await_member(&mut self.cluster, member).await?;
        }
        if !plan.is_restored {
            self.cluster.await_all_capable(READY_TIMEOUT).await?;
        }
        let members: Vec<_> = self.members().iter().map(|spec| spec.addresses.clone()).collect();
        let mut kills = match plan.kill_interval {
            Some(interval) => Some(LeaderKills::open(&self.cluster, interval).await?),
            None => None,
        };
        let first = kills.as_ref().map_or(&members[0], LeaderKills::addresses);
        let environment = ClientEnvironment::new(first, &members);
        init_script::run(&plan.init, &environment).await?;
        let mut child = match self.relay.run_command(|| spawn(&plan.command, &environment)) {
            Ok(child) => child,
            Err(code) => return Ok(code),
        };
        let id = child.id();
        let ended = tokio::select! {
            status = child.wait() => status.map_err(|error| format!("lost the command: {error}")),
            why = supervise(&mut self.cluster, kills.as_mut(), id) => Err(why),
        };
        self.relay.end_command();
        kills.iter().flat_map(LeaderKills::report).for_each(|line| complain(&line));
        ended.map(exit_code)
    }
}

impl Drop for TestCluster {
    fn drop(&mut self) {
        clean_up(&self.directory, &[]);
    }
}

/// Whether this is the directory of a test cluster.
pub(crate) fn is_temporary(directory: &Path) -> bool {
    directory.join(signal_relay::PIPE).exists()
}

/// Kills the descendants of this process, apart from those at and below `spared`.
fn clean_up(directory: &Path, spared: &[u32]) {
    descendants::kill_all(spared);
    // If this fails, a later launcher removes it.
    drop(std::fs::remove_dir_all(directory));
}

/// A process that a signal has ended has 128 plus the signal's number.
fn exit_code(status: ExitStatus) -> u8 {
    let code = status.code().or(status.signal().map(|number| 128 + number));
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1)
}

/// The command stays in this process group, so the terminal and job control reach it. An error is
/// the exit code of a shell that cannot run it.
fn spawn(command: &[OsString], environment: &ClientEnvironment) -> Result<Child, u8> {
    let (program, arguments) = command.split_first().expect("a plan has a command");
    let mut command = Command::new(program);
    environment.apply(&mut command);
    command.args(arguments).spawn().map_err(|error| {
        complain(&format!("quorate: cannot run {}: {error}", program.display()));
        if error.kind() == ErrorKind::NotFound { 127 } else { 126 }
    })
}

/// Restarts nodes, collects orphans and kills leaders. Returns only if a node does not come back.
async fn supervise(
    cluster: &mut LocalCluster,
    mut kills: Option<&mut LeaderKills>,
    command: Option<u32>,
) -> String {
    let mut children = match signal(SignalKind::child()) {
        Ok(children) => children,
        Err(error) => return format!("cannot listen for signals: {error}"),
    };
    let mut due = kills.as_mut().map(|kills| kills.begin());
    loop {
        let awaited: Vec<u32> =
            cluster.process_ids().into_iter().chain([command]).flatten().collect();
        descendants::reap_orphans(&awaited);
        if let Err(why) = restart_ended(cluster).await {
            return why;
        }
        tokio::select! {
            _ = children.recv() => {}
            () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                let Some(kills) = &mut kills else { continue };
                match kills.strike(cluster).await {
                    Ok(next) => due = Some(next),
                    Err(why) => return why,
                }
            }
        }
    }
}

async fn restart_ended(cluster: &mut LocalCluster) -> Result<(), String> {
    for (member, how) in cluster.reap() {
        let end = format!("quorate: {} ended with {how}", cluster.spec(member).name);
        complain(&if how.starts_with("signal") { end } else { cluster.with_log(member, end) });
    }
    // Also those that have ended while another one was waited for.
    let is_down =
        |member: &usize| !cluster.is_running(*member) && !cluster.spec(*member).is_removed();
    let down: Vec<usize> = (0..cluster.len()).filter(is_down).collect();
    if !down.is_empty() {
        sleep(RESTART_DELAY).await;
    }
    down.into_iter().try_for_each(|member| start(cluster, member))
}

/// A directory that was restored or has run lists the members itself.
fn start(cluster: &mut LocalCluster, member: usize) -> Result<(), String> {
    cluster.spec_mut(member).forget_founders_if_known();
    cluster.start(member)
}

async fn await_member(cluster: &mut LocalCluster, member: usize) -> Result<(), String> {
    let ready = cluster.await_ready(member, READY_TIMEOUT).await;
    ready.map_err(|why| cluster.with_log(member, why))
}
