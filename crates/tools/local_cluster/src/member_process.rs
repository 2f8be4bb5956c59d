//! One member as a child process: starts it, watches it, kills it or asks it to stop.
//!
//! Invariant: the child never outlives this object or this process ([`Orphan`]). Its standard input
//! is a pipe, and the child stops when that ends. Not here: the list of members (`local_cluster`).

use std::ffi::OsStr;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use clients::local_certificates::LocalCertificates;
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use tokio::process::{Child, Command};

use crate::clone_directory::is_clone;
use crate::directory_owner::Owner;
use crate::port_plan::MemberAddresses;
use crate::test_cluster::is_temporary;

/// How long a member may take to stop before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// The option that makes a member stop when its standard input ends.
pub(crate) const STOP_WITH_STDIN: &str = "--stop-with-stdin";

/// Begins the variables that stand for options of `quorate dev`. They are no settings of a node.
pub const DEV_VARIABLES: &str = "QUORATE_DEV_";

/// The program of a member.
#[derive(Debug, Clone)]
pub enum Server {
    /// A Quorate binary, with additional options for every member.
    Quorate {
        /// Path of the binary.
        binary: PathBuf,
        /// For example a hidden fault option.
        options: Vec<String>,
    },
    /// A stock etcd server, to validate the harness itself.
    Etcd {
        /// Path of the binary.
        binary: PathBuf,
    },
    /// A protocol of the lab. Its clients' address speaks Redis' protocol.
    Lab {
        /// Path of the lab's binary.
        binary: PathBuf,
        /// The protocol's name, then further arguments of `serve`.
        protocol: Vec<String>,
    },
}

impl Server {
    /// Whether the program ends by SIGTERM itself after a proper stop.
    pub(crate) fn ends_by_signal(&self) -> bool {
        !matches!(self, Server::Quorate { .. })
    }
}

/// Everything that is needed to start a member, possibly more than once.
#[derive(Debug, Clone)]
pub struct MemberSpec {
    /// Its name, unique in the cluster.
    pub name: String,
    pub addresses: MemberAddresses,
    /// Directory of its data.
    pub data_dir: PathBuf,
    /// Name and peer address of every member, itself included. Empty if its data directory lists
    /// them.
    pub initial_cluster: Vec<(String, String)>,
    /// If set, the member uses TLS.
    pub certificates: Option<LocalCertificates>,
}

impl MemberSpec {
    /// Whether it stopped because it was removed from its cluster. Its directory records that.
    pub fn is_removed(&self) -> bool {
        self.data_dir.join("removed").exists()
    }

    /// Whether `quorate dev --from` has made its cluster.
    pub(crate) fn is_clone(&self) -> bool {
        self.data_dir.parent().is_some_and(|cluster| is_clone(cluster) == Ok(true))
    }

    /// Whether it is a clone or serves one command. It then takes no settings from the environment,
    /// and may have passwords that are not known here.
    pub(crate) fn is_isolated(&self) -> bool {
        self.is_clone() || self.data_dir.parent().is_some_and(is_temporary)
    }

    /// After a member's first run, its directory lists the members.
    pub(crate) fn forget_founders_if_known(&mut self) {
        if Owner::read(&self.data_dir).is_some_and(|owner| owner.knows_the_members()) {
            self.initial_cluster.clear();
        }
    }

    /// The program and its arguments.
    pub fn command_line(&self, server: &Server) -> (PathBuf, Vec<String>) {
        match server {
            Server::Quorate { binary, options } => {
                let mut arguments = self.quorate_arguments();
                arguments.extend(options.iter().cloned());
                (binary.clone(), arguments)
            }
            Server::Etcd { binary } => (binary.clone(), self.etcd_arguments()),
            Server::Lab { binary, protocol } => (binary.clone(), self.lab_arguments(protocol)),
        }
    }

    /// Where other members reach it.
    fn own_peer_address(&self) -> &str {
        let own = self.initial_cluster.iter().find(|(name, _)| *name == self.name);
        own.map_or(&self.addresses.peer, |(_, address)| address)
    }

    fn quorate_arguments(&self) -> Vec<String> {
        let mut arguments = vec!["start".to_owned()];
        let mut say = |name: &str, value: &str| {
            arguments.extend([format!("--{name}"), value.to_owned()]);
        };
        say("name", &self.name);
        say("data-dir", &self.data_dir.display().to_string());
        self.addresses.by_name().for_each(|(name, address)| say(name, address));
        if !self.initial_cluster.is_empty() {
            let members = self.initial_cluster.iter();
            let members: Vec<String> =
                members.map(|(name, peer)| format!("{name}={peer}")).collect();
            say("initial-cluster", &members.join(","));
        }
        arguments.extend(self.certificates.iter().flat_map(LocalCertificates::arguments));
        arguments
    }

    fn lab_arguments(&self, protocol: &[String]) -> Vec<String> {
        let peers: Vec<&str> = self.initial_cluster.iter().map(|(_, peer)| peer.as_str()).collect();
        let options = [
            format!("--name={}", self.name),
            format!("--data-dir={}", self.data_dir.display()),
            format!("--redis={}", self.addresses.clients[0]),
            format!("--peer={}", self.addresses.peer),
            format!("--peers={}", peers.join(",")),
        ];
        [&["serve".to_owned()], protocol, &options].concat()
    }

    fn etcd_arguments(&self) -> Vec<String> {
        let scheme = if self.certificates.is_some() { "https" } else { "http" };
        let url = |address: &str| format!("{scheme}://{address}");
        let members = self.initial_cluster.iter();
        let members: Vec<String> =
            members.map(|(name, peer)| format!("{name}={}", url(peer))).collect();
        let options = [
            ("--name", self.name.clone()),
            ("--data-dir", self.data_dir.display().to_string()),
            ("--listen-client-urls", url(self.addresses.etcd())),
            ("--advertise-client-urls", url(self.addresses.etcd())),
            ("--listen-peer-urls", url(&self.addresses.peer)),
            ("--initial-advertise-peer-urls", url(self.own_peer_address())),
            ("--initial-cluster", members.join(",")),
        ];
        let options = options.into_iter().flat_map(|(flag, value)| [flag.to_owned(), value]);
        let certificates = self.certificates.iter().flat_map(LocalCertificates::arguments);
        options.chain(certificates).collect()
    }
}

/// Destination of the child's output.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Output {
    /// Appended to a log file beside the data directory.
    LogFile,
    /// The output of this process.
    Inherited,
}

/// What happens to a child if this process dies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Orphan {
    /// It notices and stops in good order. Stock etcd does not notice.
    StopsByItself,
    /// The system kills it, if the program `setpriv` is available.
    IsKilled,
}

/// A child process, running or ended.
#[derive(Debug)]
pub struct MemberProcess {
    child: Child,
    /// Kept for messages after the child has ended.
    process_id: u32,
}

impl MemberProcess {
    /// Starts the member. It is not ready yet when this returns.
    pub fn start(
        spec: &MemberSpec,
        server: &Server,
        output: Output,
        orphan: Orphan,
    ) -> io::Result<MemberProcess> {
        std::fs::create_dir_all(&spec.data_dir)?;
        let (mut program, mut arguments) = spec.command_line(server);
        if !matches!(server, Server::Etcd { .. }) {
            arguments.push(STOP_WITH_STDIN.to_owned());
        }
        if orphan == Orphan::IsKilled
            && let Some(setpriv) = on_path("setpriv")
        {
            let asks = ["--pdeathsig", "KILL", "--"].map(str::to_owned);
            arguments = [&asks[..], &[program.display().to_string()], &arguments].concat();
            program = setpriv;
        }
        let mut command = Command::new(program);
        // Give the child its own process group. Ctrl-C in the terminal then reaches only this
        // process, which stops the members in good order.
        command.args(arguments).stdin(Stdio::piped()).kill_on_drop(true).process_group(0);
        let is_isolated = spec.is_isolated();
        for (name, _) in std::env::vars_os() {
            // The variables may be production's, with its archive and its advertised addresses.
            if (is_isolated && is_setting(&name))
                || name.to_string_lossy().starts_with(DEV_VARIABLES)
            {
                command.env_remove(name);
            }
        }
        if output == Output::LogFile {
            let log = log_file(&spec.data_dir)?;
            command.stdout(log.try_clone()?).stderr(log);
        }
        let child = command.spawn()?;
        let process_id = child.id().expect("a child that was not waited for has an id");
        Ok(MemberProcess { child, process_id })
    }

    /// The process id, also after the end.
    pub fn id(&self) -> u32 {
        self.process_id
    }

    /// Waits until it ends.
    pub async fn wait(&mut self) -> io::Result<ExitStatus> {
        // `Child::wait` would close the pipe, and so ask the member to stop.
        let stdin = self.child.stdin.take();
        let status = self.child.wait().await;
        drop(stdin);
        status
    }

    /// How it ended; `None` while it runs.
    pub fn ended(&mut self) -> io::Result<Option<ExitStatus>> {
        self.child.try_wait()
    }

    /// Kills it (SIGKILL), and waits until it has ended.
    pub async fn kill(&mut self) -> io::Result<()> {
        self.child.kill().await
    }

    /// Kills it (SIGKILL) without waiting, so that several members can be killed at the same time.
    pub fn kill_at_once(&mut self) -> io::Result<()> {
        self.child.start_kill()
    }

    /// Asks it to stop, and kills it after a timeout. Returns how it ended.
    pub async fn stop(&mut self) -> io::Result<ExitStatus> {
        if let Some(status) = self.ended()? {
            return Ok(status);
        }
        self.signal(Signal::TERM)?;
        match tokio::time::timeout(STOP_TIMEOUT, self.wait()).await {
            Ok(status) => status,
            Err(_) => {
                self.kill().await?;
                self.wait().await
            }
        }
    }

    /// Sends it a signal, if it still runs. After `STOP`, returns once all its threads have
    /// stopped: until then, they may still answer.
    pub fn signal(&self, signal: Signal) -> io::Result<()> {
        // `Child::id` is `None` once the child was reaped, so a reused id never gets the signal.
        let id = self.child.id().and_then(|id| i32::try_from(id).ok()).and_then(Pid::from_raw);
        let Some(id) = id else { return Ok(()) };
        kill_process(id, signal)?;
        if signal == Signal::STOP {
            let until = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            rustix::io::retry_on_intr(|| waitid(WaitId::Pid(id), until))?;
        }
        Ok(())
    }
}

/// Finds a program in PATH.
pub fn on_path(program: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH")?;
    { std::env::split_paths(&path) }.map(|place| place.join(program)).find(|file| file.is_file())
}

fn is_setting(variable: &OsStr) -> bool {
    let name = variable.to_string_lossy();
    name != "QUORATE_LOG" && (name.starts_with("QUORATE_") || name.starts_with("ETCD_"))
}

fn log_file(data_dir: &Path) -> io::Result<File> {
    let path = data_dir.with_extension("log");
    File::options().create(true).append(true).open(path)
}
