//! `cargo xtask bench redis`: keys of Quorate and of Debian's Redis in turns on this machine, under
//! redis-benchmark. Reads from the clients' own caches are those of Go's `rueidis`.
//!
//! Redis syncs each write before it answers (`appendfsync always`), as Quorate does. One node
//! stands beside a single server, and three nodes beside a primary with two replicas. Redis answers
//! before a replica has a write, so there each write is followed by WAIT for one of them: a
//! majority, as in Quorate. redis-benchmark cannot send that, so those loads have their own client.
//! Round robin stands beside a primary behind the same proxy.
//!
//! All keys exist before the first load, and lie in the tables of Quorate's engine.

pub(super) mod bullmq;
pub(super) mod recipes;

use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use super::load_balancer::LoadBalancer;
use super::other_server::{self, OtherServer, wait_until};
use super::quorate_cluster::{
    AT_FOLLOWER, AT_LEADER, ONE_NODE, Protocol, QuorateCluster, ROUND_ROBIN, USED_NODE, at_one_port,
};
use super::redis_client::RedisClient;
use super::turns::{self, Cell, Cells, Options, Turns, fresh_directory};
use crate::suites::shell::{ensure_installed, from_conda_forge, output};

/// Of the primary, without the offset. The replicas have the next ones.
const PORT: u16 = 6_397;
const CLIENTS: u32 = 50;
const KEYS: u32 = 100_000;
/// `--quick` has so many times fewer keys and requests.
const QUICK_PART: u32 = 50;
/// It is available in Quorate.
const AVAILABLE_DATABASE: &str = "8";

const REDIS: &str = "Redis, always synced";
/// Like Quorate, it keeps the keys in a tree on disk.
const KVROCKS: &str = "Kvrocks, always synced";
const REPLICATED: &str = "Redis, two synced replicas";
const PROXIED: &str = "Redis, two synced replicas, behind a proxy";
const PROXIED_SINGLE: &str = "Redis, always synced, behind a proxy";

fn has_replicas(name: &str) -> bool {
    [REPLICATED, PROXIED].contains(&name)
}

pub(super) const TURNS: Turns = Turns {
    name: "redis",
    servers: &[
        ONE_NODE,
        USED_NODE,
        REDIS,
        KVROCKS,
        AT_LEADER,
        AT_FOLLOWER,
        REPLICATED,
        ROUND_ROBIN,
        PROXIED,
    ],
    brief_servers: &[AT_LEADER, REPLICATED, ROUND_ROBIN, PROXIED],
    has_long_run: true,
    measure,
};

struct Load {
    name: &'static str,
    command: Sent,
    requests: u32,
    pipeline: &'static str,
    /// Without WAIT, it says nothing of Redis with replicas.
    writes: bool,
}

/// What redis-benchmark sends.
enum Sent {
    /// One of its own tests.
    Test(&'static str),
    /// The same in the available database.
    Available(&'static str),
    /// A decision of a limiter: at most 15 and then 30 a minute for each key.
    Limiter,
}

/// A limiter as clients of Redis write it.
const SCRIPT: &str = "local n = redis.call('incr', KEYS[1]) \
    if n == 1 then redis.call('expire', KEYS[1], 60) end \
    return n <= 30";
const LIMITED: &str = "limited:__rand_int__";

const fn read(name: &'static str, test: &'static str, requests: u32) -> Load {
    Load { name, command: Sent::Test(test), requests, pipeline: "1", writes: false }
}

const fn write(name: &'static str, test: &'static str, requests: u32) -> Load {
    Load { writes: true, ..read(name, test, requests) }
}

/// Reads come first, before writes bring the keys back into the engine's buffer.
const LOADS: [Load; 10] = [
    read("PING", "ping_mbulk", 300_000),
    read("GET", "get", 300_000),
    Load { pipeline: "16", ..read("GET, 16 at once", "get", 2_000_000) },
    Load { command: Sent::Available("get"), ..read("GET, available", "", 300_000) },
    write("SET", "set", 100_000),
    Load { pipeline: "16", ..write("SET, 16 at once", "set", 400_000) },
    write("INCR", "incr", 100_000),
    write("LPUSH", "lpush", 100_000),
    Load { command: Sent::Available("incr"), ..write("INCR, available", "", 100_000) },
    Load { command: Sent::Limiter, ..write("limiter", "", 100_000) },
];

/// The manual has this one, and the majority SETs.
const BRIEF_LOAD: &str = "GET";

/// SETs that a majority has synced, with how many of them a client sends at once.
const MAJORITY_LOADS: [(&str, u32); 2] = [("majority SET", 1), ("majority SET, 16 at once", 16)];
const MAJORITY_TIME: Duration = Duration::from_secs(5);

/// Reads of clients that keep copies, while 100 of 1,000 keys change each second.
const FROM_COPIES: &str = "GET from copies";
const READS_FROM_COPIES: u32 = 8_000_000;

fn measure(name: &'static str, options: &Options) -> Result<Cells, String> {
    let server = Server::start(name, options)?;
    let part = server.part;
    server.fill()?;
    let mut cells = Cells::new();
    if let Some(long) = options.long_run() {
        let (load, at_once) = MAJORITY_LOADS[0];
        server.measure(|port| server.set_on_majority(port, at_once, long.warm_up))?;
        cells.push((
            load,
            server.measure(|port| server.set_on_majority(port, at_once, long.measured))?,
        ));
    } else {
        let loads = LOADS.iter().filter(|load| !has_replicas(name) || !load.writes);
        for load in loads.filter(|load| !options.is_brief || load.name == BRIEF_LOAD) {
            cells.push((load.name, server.measure(|port| server.benchmark(port, load))?));
        }
        for (load, at_once) in MAJORITY_LOADS {
            let time = MAJORITY_TIME / part;
            cells.push((load, server.measure(|port| server.set_on_majority(port, at_once, time))?));
        }
        // Kvrocks has no client tracking.
        if name != KVROCKS && !options.is_brief {
            let program = turns::go_load("redis/near_cache", ".")?;
            cells.push((FROM_COPIES, server.measure(|port| server.read_copies(port, &program))?));
        }
    }
    server.processes.stop()?;
    Ok(cells)
}

struct Server {
    processes: Processes,
    name: &'static str,
    /// Keys and requests are divided by it.
    part: u32,
}

/// What a load has sent.
struct Served {
    requests: u32,
    per_second: f64,
    p99_ms: Option<f64>,
}

impl Served {
    fn within(requests: u32, seconds: f64) -> Served {
        Served { requests, per_second: f64::from(requests) / seconds, p99_ms: None }
    }
}

impl Server {
    fn start(name: &'static str, options: &Options) -> Result<Server, String> {
        ensure_installed("redis-benchmark", "redis-tools")?;
        ensure_installed("redis-server", "redis-server")?;
        let part = if options.is_quick { QUICK_PART } else { 1 };
        Ok(Server { processes: Processes::start(name, options)?, name, part })
    }

    fn fill(&self) -> Result<(), String> {
        let mut client = RedisClient::connect(&self.processes.port()?)?;
        for database in ["0", AVAILABLE_DATABASE] {
            client.queue(&["select", database]);
            client.fill(0..KEYS / self.part)?;
        }
        match &self.processes {
            Processes::Quorate(quorate) => quorate.move_into_tables(),
            Processes::Redis(..) => Ok(()),
        }
    }

    /// Runs a load, which gets the port.
    fn measure(&self, load: impl FnOnce(&str) -> Result<Served, String>) -> Result<Cell, String> {
        let timed = |port: &str| {
            let before = self.processes.seconds_by_server()?;
            let Served { requests, per_second, p99_ms } = load(port)?;
            let after = self.processes.seconds_by_server()?;
            Ok(Cell {
                p99_ms,
                ..Cell::of_servers(f64::from(requests), per_second, &before, &after)
            })
        };
        at_one_port(|| self.processes.port(), timed)
    }

    fn benchmark(&self, port: &str, load: &Load) -> Result<Served, String> {
        let (requests, keys) = (load.requests / self.part, KEYS / self.part);
        let mut run = Command::new("redis-benchmark");
        run.args(["-p", port, "-c", &CLIENTS.to_string(), "-r", &keys.to_string()]);
        run.args(["-P", load.pipeline, "--csv", "-n", &requests.to_string()]);
        match (&load.command, &self.processes) {
            (Sent::Test(test), _) => run.args(["-t", test]),
            (Sent::Available(test), _) => run.args(["--dbnum", AVAILABLE_DATABASE, "-t", test]),
            (Sent::Limiter, Processes::Quorate(_)) => {
                run.args(["cl.throttle", LIMITED, "15", "30", "60"])
            }
            (Sent::Limiter, Processes::Redis(..)) => run.args(["eval", SCRIPT, "1", LIMITED]),
        };
        let said = output(&mut run)?;
        // A line of names, and one of figures: the test, and requests a second.
        let per_second = said.lines().last().and_then(|line| line.split("\",\"").nth(1));
        let per_second = per_second.and_then(|figure| figure.parse().ok());
        let per_second =
            per_second.ok_or_else(|| format!("redis-benchmark gave no figure: {said}"))?;
        Ok(Served { requests, per_second, p99_ms: None })
    }

    /// Each client has a thread, and goes through all keys from a place of its own.
    fn set_on_majority(&self, port: &str, at_once: u32, time: Duration) -> Result<Served, String> {
        let (keys, waits, begun) = (KEYS / self.part, has_replicas(self.name), Instant::now());
        let write = move |first: u32| {
            let (mut client, mut next) = (RedisClient::connect(port)?, first);
            while next == first || begun.elapsed() < time {
                (next..next + at_once).for_each(|key| client.queue_set(key % keys));
                if waits {
                    client.queue(&["wait", "1", "0"]);
                }
                client.send()?;
                next += at_once;
            }
            Ok::<u32, String>(next - first)
        };
        let requests = std::thread::scope(|scope| {
            let start = |client| scope.spawn(move || write(client * keys / CLIENTS));
            let clients: Vec<_> = (0..CLIENTS).map(start).collect();
            let written = clients.into_iter().map(|client| client.join().expect("no panic"));
            written.sum::<Result<u32, String>>()
        })?;
        Ok(Served::within(requests, begun.elapsed().as_secs_f64()))
    }

    fn read_copies(&self, port: &str, program: &Path) -> Result<Served, String> {
        let (address, requests) = (format!("127.0.0.1:{port}"), READS_FROM_COPIES / self.part);
        let said = output(Command::new(program).args([address, requests.to_string()]))?;
        Ok(Served::within(requests, turns::figure(&said, "seconds")?))
    }
}

enum Processes {
    Quorate(QuorateCluster),
    /// The primary's port, all servers, and the proxy that the load passes.
    Redis(String, Vec<OtherServer>, Option<LoadBalancer>),
}

impl Processes {
    /// Starts them without data, and waits until they serve.
    fn start(name: &'static str, options: &Options) -> Result<Processes, String> {
        let directory = fresh_directory("redis")?;
        if QuorateCluster::is_called(name) {
            let quorate = QuorateCluster::start(name, Protocol::Redis, options, &directory)?;
            let port = turns::port_of(quorate.cluster.members[0].redis.as_deref());
            // The first write founds the group that keeps the keys.
            let mut client = RedisClient::connect(port)?;
            client.queue(&[
                "config",
                "set",
                &format!("database-{AVAILABLE_DATABASE}"),
                "available w=1",
            ]);
            client.send()?;
            return Ok(Processes::Quorate(quorate));
        }
        let port = PORT + options.offset;
        let (primary, replicas) = (port.to_string(), if has_replicas(name) { 2 } else { 0 });
        if name == KVROCKS {
            let server = start_kvrocks(options, &directory, &primary)?;
            return Ok(Processes::Redis(primary, vec![server], None));
        }
        let mut servers = vec![start_redis(&directory, &primary, &[])?];
        for own in port + 1..=port + replicas {
            let follows = ["--replicaof", "127.0.0.1", &primary];
            servers.push(start_redis(&directory, &own.to_string(), &follows)?);
        }
        let online = || info(&primary).map(|said| said.matches("state=online").count());
        wait_until("all replicas follow", || online() == Ok(usize::from(replicas)))?;
        let proxy = || LoadBalancer::for_primary(port, options.offset, &directory);
        let proxy = [PROXIED, PROXIED_SINGLE].contains(&name).then(proxy).transpose()?;
        Ok(Processes::Redis(primary, servers, proxy))
    }

    fn port(&self) -> Result<String, String> {
        match self {
            Processes::Quorate(quorate) => quorate.port(),
            Processes::Redis(_, _, Some(proxy)) => Ok(proxy.port.clone()),
            Processes::Redis(port, _, None) => Ok(port.clone()),
        }
    }

    fn seconds_by_server(&self) -> Result<Vec<f64>, String> {
        match self {
            Processes::Quorate(quorate) => turns::quorate_seconds(&quorate.cluster),
            Processes::Redis(_, servers, _) => other_server::processor_seconds(servers),
        }
    }

    fn stop(self) -> Result<(), String> {
        match self {
            Processes::Quorate(quorate) => quorate.cluster.stop(),
            Processes::Redis(..) => Ok(()),
        }
    }
}

fn start_redis(directory: &Path, port: &str, settings: &[&str]) -> Result<OtherServer, String> {
    let data = directory.join(port);
    std::fs::create_dir(&data).map_err(|error| format!("{}: {error}", data.display()))?;
    let mut command = super::bound_to_us("TERM", Path::new("redis-server"));
    command.args(["--bind", "127.0.0.1", "--port", port, "--save", "", "--dir"]).arg(&data);
    command.args(["--appendonly", "yes", "--appendfsync", "always"]);
    command.args(["--repl-diskless-sync-delay", "0"]).args(settings);
    let server = OtherServer::start(command.stdout(Stdio::null()), "-TERM")?;
    wait_until("Redis serves", || info(port).is_ok())?;
    Ok(server)
}

fn start_kvrocks(options: &Options, directory: &Path, port: &str) -> Result<OtherServer, String> {
    let program = from_conda_forge(&options.programs, "kvrocks", "kvrocks")?;
    let mut command = super::bound_to_us("TERM", &program);
    command.args(["--bind", "127.0.0.1", "--port", port, "--rocksdb.write_options.sync", "yes"]);
    command.arg("--dir").arg(directory).stdout(Stdio::null());
    let server = OtherServer::start(&mut command, "-TERM")?;
    wait_until("Kvrocks serves", || info(port).is_ok())?;
    Ok(server)
}

fn info(port: &str) -> Result<String, String> {
    output(Command::new("redis-cli").args(["-p", port, "info", "replication"]))
}
