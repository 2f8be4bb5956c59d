//! A server under test: real processes that end with the benchmark, even if it crashes.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::suites::client_cluster::ClientCluster;

/// Keeps the ports (9879, 19879, 29879) apart from those of other steps and of a developer's own
/// cluster.
pub(in crate::bench) const OFFSET: u16 = 3_500;
/// It keeps the ports of three nodes below 65,536.
const OFFSET_MAX: u16 = 9_000;

/// Takes `--offset N` out of `words`. `None` if that is no offset.
pub(in crate::bench) fn take_offset(words: &mut Vec<&str>) -> Option<u16> {
    let given = crate::take_option(words, "--offset");
    given.map_or(Some(OFFSET), |given| given.parse().ok().filter(|given| *given <= OFFSET_MAX))
}

/// Quota for everything that a run writes; four times etcd's default.
const ETCD_QUOTA_BYTES: &str = "8589934592";

/// A kind of server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::bench) enum Contestant {
    Quorate,
    Etcd,
    /// The null baseline: the protocol library alone, on one runtime per core.
    NullCurrentThread,
    /// The null baseline on one runtime for all cores.
    NullMultiThread,
}

impl Contestant {
    /// Its name in reports.
    pub(in crate::bench) fn name(self) -> &'static str {
        match self {
            Contestant::Quorate => "Quorate",
            Contestant::Etcd => "etcd",
            Contestant::NullCurrentThread => "null, current-thread",
            Contestant::NullMultiThread => "null, multi-thread",
        }
    }

    pub(in crate::bench) fn is_null(self) -> bool {
        matches!(self, Contestant::NullCurrentThread | Contestant::NullMultiThread)
    }
}

/// The programs.
#[derive(Debug)]
pub(in crate::bench) struct Programs {
    pub(in crate::bench) quorate: PathBuf,
    pub(in crate::bench) etcd: PathBuf,
    /// `crates/services/etcd/face/examples/null_etcd.rs`.
    pub(in crate::bench) null: PathBuf,
    /// `xtask/peers/raft`, if the run measures the Raft core.
    pub(in crate::bench) raft_cores: Option<PathBuf>,
}

/// Running servers of one kind. They end when this is dropped.
pub(in crate::bench) struct Servers {
    contestant: Contestant,
    nodes: usize,
    data: PathBuf,
    running: Running,
}

enum Running {
    Cluster(ClientCluster),
    Null(NullServer),
    /// The servers are stopped.
    Nothing,
}

impl Servers {
    /// Starts them with an empty `data`, and waits until they serve.
    pub(in crate::bench) fn start(
        programs: &Programs,
        contestant: Contestant,
        nodes: usize,
        data: &Path,
    ) -> Result<Servers, String> {
        if data.exists() {
            std::fs::remove_dir_all(data)
                .map_err(|error| format!("{}: {error}", data.display()))?;
        }
        let data = data.to_path_buf();
        let mut servers = Servers { contestant, nodes, data, running: Running::Nothing };
        servers.run(programs)?;
        Ok(servers)
    }

    /// Restarts them with their data.
    pub(in crate::bench) fn restart(&mut self, programs: &Programs) -> Result<(), String> {
        self.end().map_err(|why| format!("the servers did not end well: {why}"))?;
        self.run(programs).map_err(|why| format!("the servers did not start again: {why}"))
    }

    /// Stops them gracefully.
    pub(in crate::bench) fn stop(mut self) -> Result<(), String> {
        self.end()
    }

    pub(in crate::bench) fn contestant(&self) -> Contestant {
        self.contestant
    }

    /// Addresses for clients.
    pub(in crate::bench) fn endpoints(&self) -> Vec<String> {
        match &self.running {
            Running::Cluster(cluster) => {
                cluster.endpoints().into_iter().map(str::to_owned).collect()
            }
            Running::Null(server) => vec![server.address.clone()],
            Running::Nothing => Vec::new(),
        }
    }

    /// Process ids, to measure processor time and memory.
    pub(in crate::bench) fn process_ids(&self) -> Vec<String> {
        match &self.running {
            Running::Cluster(cluster) => {
                cluster.members.iter().map(|member| member.process_id.clone()).collect()
            }
            Running::Null(server) => vec![server.child.id().to_string()],
            Running::Nothing => Vec::new(),
        }
    }

    /// Starts them with their data.
    pub(in crate::bench) fn run(&mut self, programs: &Programs) -> Result<(), String> {
        let runtime = match self.contestant {
            Contestant::NullCurrentThread => "current-thread",
            Contestant::NullMultiThread => "multi-thread",
            Contestant::Quorate | Contestant::Etcd => {
                self.running = Running::Cluster(self.cluster(programs)?);
                return Ok(());
            }
        };
        self.running = Running::Null(NullServer::start(&programs.null, runtime)?);
        Ok(())
    }

    fn cluster(&self, programs: &Programs) -> Result<ClientCluster, String> {
        // It stops its members in order, and theirs is what is measured, not its own time.
        let mut command = crate::bench::bound_to_us("INT", &programs.quorate);
        command.args(["dev", "--json", "--offset", &OFFSET.to_string()]);
        command.args(["--nodes", &self.nodes.to_string()]);
        command.arg("--data-dir").arg(&self.data);
        if self.contestant == Contestant::Etcd {
            command.arg("--etcd-binary").arg(&programs.etcd);
            command.env("ETCD_QUOTA_BACKEND_BYTES", ETCD_QUOTA_BYTES);
        }
        ClientCluster::from_command(&mut command, &self.data)
    }

    /// Stops them gracefully, so that they can be started again.
    pub(in crate::bench) fn end(&mut self) -> Result<(), String> {
        match std::mem::replace(&mut self.running, Running::Nothing) {
            // Its members, stock ones too, end with the one that started them.
            Running::Cluster(cluster) => cluster.stop(),
            Running::Null(server) => server.stop(),
            Running::Nothing => Ok(()),
        }
    }
}

/// The process of the null baseline. It has no data, so it is killed.
struct NullServer {
    child: Child,
    address: String,
}

impl NullServer {
    fn start(program: &Path, runtime: &str) -> Result<NullServer, String> {
        let mut command: Command = crate::bench::bound_to_us("KILL", program);
        let child = command.arg(runtime).stdout(Stdio::piped()).spawn();
        let mut child =
            child.map_err(|error| format!("cannot run {}: {error}", program.display()))?;
        let stdout = child.stdout.take().expect("standard output is a pipe");
        let mut server = NullServer { child, address: String::new() };
        let mut line = String::new();
        let read = BufReader::new(stdout).read_line(&mut line);
        read.map_err(|error| format!("cannot read from {}: {error}", program.display()))?;
        let address = line.trim().strip_prefix("listening on ");
        let silent = || format!("{} did not say where it listens: {line:?}", program.display());
        server.address = address.ok_or_else(silent)?.to_owned();
        Ok(server)
    }

    /// Fails if it has ended already.
    fn stop(mut self) -> Result<(), String> {
        match self.child.try_wait() {
            Ok(None) => Ok(()),
            Ok(Some(status)) => Err(format!("the null baseline ended with {status}")),
            Err(error) => Err(error.to_string()),
        }
    }
}

impl Drop for NullServer {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}
