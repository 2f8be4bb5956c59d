//! `cargo xtask bench workflows`: workflows of Quorate and of Temporal's own server in turns on
//! this machine, under the Go SDK.
//!
//! Temporal's development server keeps everything in memory and syncs nothing. Quorate has three
//! nodes that sync each step.

use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::processor_time;
use super::turns::{self, Cell, Cells, Options, Turns, fresh_directory};
use crate::suites::client_cluster::{ClientCluster, signal};
use crate::suites::shell::output;

/// Away from other servers.
const ADDRESS: &str = "127.0.0.1:9893";
const COUNT: u32 = 1500;
const START_TIMEOUT: Duration = Duration::from_secs(60);

const THREE_NODES: &str = "Quorate, three nodes";
const TEMPORAL: &str = "Temporal, in memory";

pub(super) const TURNS: Turns = Turns {
    name: "workflows",
    servers: &[THREE_NODES, TEMPORAL],
    brief_servers: &[],
    has_long_run: false,
    measure,
};

fn measure(name: &'static str, options: &Options) -> Result<Cells, String> {
    let load = turns::go_load("temporal/go", "./load")?;
    let server = Server::start(name, options)?;
    let count = if options.is_quick { COUNT / 10 } else { COUNT };
    let run = |count: u32| {
        let mut run = Command::new(&load);
        output(run.arg(count.to_string()).args(server.addresses()))
    };
    // What happens once, such as founding the group of workflows, does not count.
    run(100)?;
    let before = server.processor_seconds()?;
    let said = run(count)?;
    let spent = server.processor_seconds()? - before;
    let cell = Cell {
        per_second: turns::figure(&said, "per_second")?,
        per_server_second: f64::from(count) / spent,
        per_busiest_second: None,
        p99_ms: Some(turns::figure(&said, "first_task_p99_ms")?),
    };
    server.stop()?;
    Ok(vec![("one activity", cell)])
}

enum Server {
    Quorate(ClientCluster),
    Temporal(Temporal),
}

impl Server {
    /// Starts it without data, and waits until it serves.
    fn start(name: &str, options: &Options) -> Result<Server, String> {
        if name == TEMPORAL {
            return Temporal::start().map(Server::Temporal);
        }
        let directory = fresh_directory("workflows")?;
        turns::start_quorate(options, "3", &directory).map(Server::Quorate)
    }

    fn addresses(&self) -> Vec<&str> {
        match self {
            Server::Quorate(cluster) => {
                cluster.members.iter().filter_map(|member| member.temporal.as_deref()).collect()
            }
            Server::Temporal(_) => vec![ADDRESS],
        }
    }

    fn processor_seconds(&self) -> Result<f64, String> {
        match self {
            Server::Quorate(cluster) => Ok(turns::quorate_seconds(cluster)?.iter().sum()),
            Server::Temporal(server) => {
                processor_time::of_process(&server.process.id().to_string())
            }
        }
    }

    fn stop(self) -> Result<(), String> {
        match self {
            Server::Quorate(cluster) => cluster.stop(),
            Server::Temporal(_server) => Ok(()),
        }
    }
}

/// Temporal's development server. It is stopped when this is dropped.
struct Temporal {
    process: Child,
}

impl Temporal {
    fn start() -> Result<Temporal, String> {
        let (host, port) = ADDRESS.split_once(':').unwrap_or_default();
        let mut command = super::bound_to_us("TERM", Path::new("temporal"));
        command.args(["server", "start-dev", "--headless", "--ip", host, "--port", port]);
        // Nothing on this machine calls its maker.
        command.env("TEMPORAL_VERSION_CHECK_DISABLED", "1");
        let process = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn();
        let process = process.map_err(|error| format!("cannot start Temporal: {error}"))?;
        let mut server = Temporal { process };
        let end = Instant::now() + START_TIMEOUT;
        let mut ask = Command::new("temporal");
        ask.args(["operator", "cluster", "health", "--address", ADDRESS]);
        while output(&mut ask).is_err() {
            if Instant::now() > end || !matches!(server.process.try_wait(), Ok(None)) {
                let advice = "is its command line, `temporal`, installed and on the PATH?";
                return Err(format!("Temporal's server does not serve; {advice}"));
            }
            sleep(Duration::from_millis(200));
        }
        Ok(server)
    }
}

impl Drop for Temporal {
    fn drop(&mut self) {
        drop(signal(&self.process.id().to_string(), "-TERM"));
        drop(self.process.wait());
    }
}
