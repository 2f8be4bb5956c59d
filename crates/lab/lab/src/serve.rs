//! `serve`: a protocol as real processes, with TCP between them, journals on disk, and a port for
//! `redis-cli`.
//!
//! The command starts itself once for each node; `quorate chaos --lab` starts those nodes directly.
//! All ports are on the loopback interface, because none has a login.

mod calls;
mod journal_file;
mod links;
mod resp;
mod server;

use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{fmt, io, thread};

use protocol::{About, Implementation, NodeId};
use runner::Plan;

use crate::failure::{Failure, Status};
use crate::options::PlanOptions;
use server::Place;

const WORKLOAD: &str = "lin-kv";

const NODES_MAX: u32 = 9;

/// The distance from a node's port for clients to its port for peers.
const PEER_PORTS: u16 = 100;

/// How long a node stays down after it was killed.
const RESTART_AFTER: Duration = Duration::from_secs(5);

#[derive(Debug, clap::Args)]
pub(crate) struct ServeOptions {
    /// The protocol; it must offer the workload lin-kv
    pub(crate) protocol: String,
    #[command(flatten)]
    plan: PlanOptions,
    /// The first node's port for clients. The others follow, and peers use the ports 100 above
    #[arg(long, default_value_t = 8601, value_parser = clap::value_parser!(u16).range(1..=65_400))]
    port: u16,
    /// Directory for the journals. A later start resumes from them [default: PROTOCOL-data]
    #[arg(long)]
    data_dir: Option<PathBuf>,
    /// Only check the options
    #[arg(long, hide = true)]
    check: bool,
    /// Run only this node
    #[arg(long, hide = true, requires_all = ["redis", "peer", "peers", "data_dir"])]
    name: Option<NodeId>,
    #[arg(long, hide = true, requires = "name", value_parser = loopback)]
    redis: Option<SocketAddr>,
    #[arg(long, hide = true, requires = "name", value_parser = loopback)]
    peer: Option<SocketAddr>,
    /// Where each node is reached, in order
    #[arg(long, hide = true, requires = "name", value_parser = loopback, value_delimiter = ',')]
    peers: Vec<SocketAddr>,
    /// Exit when standard input closes, so that no node outlives its parent
    #[arg(long, hide = true, requires = "name")]
    stop_with_stdin: bool,
}

/// Why a node, or the cluster, cannot go on.
#[derive(Debug)]
enum ServeError {
    Listen {
        at: SocketAddr,
        error: io::Error,
    },
    File {
        path: PathBuf,
        error: io::Error,
    },
    /// A message or record of the protocol does not fit JSON, or the journal does not fit its type.
    Json(serde_json::Error),
    Process(io::Error),
    /// The node has said why.
    Ended(NodeId),
}

/// Serves until it is killed, or a node fails.
pub(crate) fn run(protocol: Implementation, options: &ServeOptions) -> Result<Status, Failure> {
    let plan = plan(protocol, options)?;
    let served = match options {
        ServeOptions { check: true, .. } => Ok(()),
        ServeOptions { name: Some(me), redis: Some(redis), peer: Some(peer), .. } => {
            if !plan.servers().any(|server| server == *me) {
                return Err(Failure::Usage(format!("--peers has no address for {me}")));
            }
            if options.stop_with_stdin {
                thread::spawn(|| {
                    let _ended = io::copy(&mut io::stdin(), &mut io::sink());
                    std::process::exit(0)
                });
            }
            let (directory, peers) = (options.directory(), options.peers.clone());
            let place = Place { directory, redis: *redis, peer: *peer, peers };
            server::run(protocol, plan.setup(*me), &place)
        }
        _ => supervise(&plan, options),
    };
    let failed = |error| Failure::Io { action: "serve".to_owned(), error: io::Error::other(error) };
    served.map(|()| Status::Held).map_err(failed)
}

fn plan(protocol: Implementation, options: &ServeOptions) -> Result<Plan, Failure> {
    let About { name, workloads, .. } = protocol.about;
    if !workloads.contains(&WORKLOAD)
        || options.plan.workload.as_ref().is_some_and(|it| it != WORKLOAD)
    {
        return Err(Failure::Usage(format!(
            "only the workload {WORKLOAD} is served; {name} has {}",
            workloads.join(", ")
        )));
    }
    let listed = u32::try_from(options.peers.len()).ok().filter(|count| *count > 0);
    let (nodes, workload) = (listed.or(options.plan.nodes), Some(WORKLOAD.to_owned()));
    let plan = PlanOptions { nodes, workload, ..options.plan.clone() }.plan(protocol.about)?;
    match plan.nodes {
        ..=NODES_MAX => Ok(plan),
        nodes => Err(Failure::Usage(format!("at most {NODES_MAX} nodes are served, not {nodes}"))),
    }
}

enum Member {
    Running(Child),
    StartsAt(Instant),
}

/// Starts every node, and starts again those that a signal ends. Nodes end with this process.
fn supervise(plan: &Plan, options: &ServeOptions) -> Result<(), ServeError> {
    let mut members: Vec<Member> =
        plan.servers().map(|_| Member::StartsAt(Instant::now())).collect();
    let ports: Vec<_> =
        plan.servers().map(|it| options.address(it, 0).port().to_string()).collect();
    // Better now than after some nodes have counted a start.
    for at in plan.servers().flat_map(|it| [0, PEER_PORTS].map(|by| options.address(it, by))) {
        std::net::TcpListener::bind(at).map_err(|error| ServeError::Listen { at, error })?;
    }
    say!("redis-cli -p {}", ports.join(" | "));
    say!("journals are in {}; Ctrl-C ends all nodes", options.directory().display());
    loop {
        for (name, member) in plan.servers().zip(&mut members) {
            match member {
                Member::StartsAt(time) if *time <= Instant::now() => {
                    let child = start(name, plan, options).map_err(ServeError::Process)?;
                    say!("{name} is process {}", child.id());
                    *member = Member::Running(child);
                }
                Member::StartsAt(_) => {}
                Member::Running(child) => match child.try_wait().map_err(ServeError::Process)? {
                    None => {}
                    Some(status) if status.signal().is_none() => {
                        return Err(ServeError::Ended(name));
                    }
                    Some(_) => {
                        say!("{name} was killed, and starts again in {RESTART_AFTER:?}");
                        *member = Member::StartsAt(Instant::now() + RESTART_AFTER);
                    }
                },
            }
        }
        thread::sleep(Duration::from_millis(50));
    }
}

fn start(name: NodeId, plan: &Plan, options: &ServeOptions) -> io::Result<Child> {
    let mut command = Command::new(std::env::current_exe()?);
    command.args(["serve", plan.about.name, "--stop-with-stdin", "--name", &name.to_string()]);
    command.arg("--data-dir").arg(options.directory().join(name.to_string()));
    command.arg(format!("--redis={}", options.address(name, 0)));
    command.arg(format!("--peer={}", options.address(name, PEER_PORTS)));
    command.args(plan.servers().map(|it| format!("--peers={}", options.address(it, PEER_PORTS))));
    command.args(options.plan.case.iter().map(|case| format!("--case={case}")));
    command.args(options.plan.set.iter().map(|it| format!("--set={}={}", it.name, it.value)));
    command.stdin(Stdio::piped()).spawn()
}

impl ServeOptions {
    fn directory(&self) -> PathBuf {
        self.data_dir.clone().unwrap_or_else(|| format!("{}-data", self.protocol).into())
    }

    fn address(&self, node: NodeId, distance: u16) -> SocketAddr {
        let index = u16::try_from(node.index()).expect("few nodes are served");
        (Ipv4Addr::LOCALHOST, self.port + index + distance).into()
    }
}

fn loopback(text: &str) -> Result<SocketAddr, &'static str> {
    let address = text.parse().ok().filter(|address: &SocketAddr| address.ip().is_loopback());
    address.ok_or("expected an address on the loopback interface, such as 127.0.0.1:8601")
}

impl From<serde_json::Error> for ServeError {
    fn from(error: serde_json::Error) -> ServeError {
        ServeError::Json(error)
    }
}

impl std::error::Error for ServeError {}

impl fmt::Display for ServeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ServeError::Listen { at, error } => {
                write!(f, "{at}: {error}; name another --port")
            }
            ServeError::File { path, error } => write!(f, "{}: {error}", path.display()),
            ServeError::Json(error) => {
                write!(f, "a record or message does not convert between its type and JSON: {error}")
            }
            ServeError::Process(error) => write!(f, "a node does not start: {error}"),
            ServeError::Ended(name) => write!(f, "{name} has failed, so all nodes end"),
        }
    }
}
