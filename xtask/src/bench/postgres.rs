//! `cargo xtask bench postgres`: tables of Quorate and of PostgreSQL 15 in turns on this machine,
//! under pgbench: its own scripts, and a web request as an object mapper sends it.
//!
//! PostgreSQL runs as installed, which syncs every commit as Quorate does. One node stands beside a
//! single server. Three nodes stand beside a primary with two standbys, whose commits wait until
//! one standby has synced them: a majority, as in Quorate. Round robin stands beside such a primary
//! behind the same proxy, and clients at the leader beside one without a proxy.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use super::load_balancer::LoadBalancer;
use super::other_server::{self, OtherServer, wait_until};
use super::quorate_cluster::{
    AT_FOLLOWER, AT_LEADER, ONE_NODE, Protocol, QuorateCluster, ROUND_ROBIN, USED_NODE, at_one_port,
};
use super::sql::object_mapper;
use super::turns::{self, Cell, Cells, Options, Turns, fresh_directory};
use crate::suites::shell::{ensure_installed, output};

const CLIENTS: &str = "16";
const LOAD_TIME: Duration = Duration::from_secs(15);
const BRIEF_LOAD_TIME: Duration = Duration::from_secs(5);
const QUICK_LOAD_TIME: Duration = Duration::from_secs(1);
/// pgbench's own scripts.
const LOADS: [&str; 3] = ["select-only", LONG_LOAD, "tpcb-like"];
const LONG_LOAD: &str = "simple-update";
const WEB_REQUEST: &str = "ORM request";
/// Of its largest table.
const MAPPED_ROWS: u32 = 20_000;

pub(super) const PROGRAMS: &str = "/usr/lib/postgresql/15/bin";
/// Of the primary, without the offset. The standbys have the next ones.
const PORT: u16 = 6_394;

pub(super) const POSTGRES: &str = "PostgreSQL";
const REPLICATED: &str = "PostgreSQL, two standbys";
const PROXIED: &str = "PostgreSQL, two standbys, behind a proxy";

pub(super) const TURNS: Turns = Turns {
    name: "postgres",
    servers: &[
        ONE_NODE,
        USED_NODE,
        POSTGRES,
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

fn measure(name: &'static str, options: &Options) -> Result<Cells, String> {
    ensure_installed("pgbench", "postgresql-contrib")?;
    let server = Server::start(name, options)?;
    server.fill(if options.is_quick { "1" } else { "10" })?;
    let built_in = |load, time| server.measure(&["-M", "prepared", "-b", load], time);
    let mut cells = Cells::new();
    if let Some(long) = options.long_run() {
        built_in(LONG_LOAD, long.warm_up)?;
        cells.push((LONG_LOAD, built_in(LONG_LOAD, long.measured)?));
    } else {
        let time = if options.is_brief { BRIEF_LOAD_TIME } else { LOAD_TIME };
        let time = if options.is_quick { QUICK_LOAD_TIME } else { time };
        for load in LOADS.into_iter().filter(|load| !options.is_brief || *load != LONG_LOAD) {
            cells.push((load, built_in(load, time)?));
        }
        cells.push((WEB_REQUEST, web_requests(&server, time)?));
    }
    server.stop()?;
    Ok(cells)
}

fn web_requests(server: &Server, time: Duration) -> Result<Cell, String> {
    query(server.any_port(), &object_mapper::tables(MAPPED_ROWS))?;
    query(server.any_port(), "vacuum analyze ticket, project, account, team")?;
    server.flush()?;
    let script = fresh_directory("request")?.join("request.sql");
    let written = std::fs::write(&script, object_mapper::web_request(MAPPED_ROWS));
    written.map_err(|error| format!("{}: {error}", script.display()))?;
    server.measure(&["-M", "extended", "-f", &script.to_string_lossy()], time)
}

/// A program of PostgreSQL's, as a client of this port.
pub(super) fn client(program: &str, port: &str) -> Command {
    let mut command = Command::new(program);
    command.env("PGHOST", "127.0.0.1").env("PGPORT", port);
    command.env("PGUSER", "postgres").env("PGDATABASE", "postgres");
    command
}

/// Runs pgbench for some time. Returns its transactions, and those of a second.
pub(super) fn pgbench(run: &mut Command, time: Duration) -> Result<(f64, f64), String> {
    let said = output(run.args(["-n", "-T", &time.as_secs().to_string()]))?;
    let number = |name: &str| {
        let value = said.lines().find_map(|line| line.strip_prefix(name));
        let value = value.and_then(|value| value.split_whitespace().next()?.parse().ok());
        value.ok_or_else(|| format!("pgbench gave no {name:?}: {said}"))
    };
    let failed: f64 = number("number of failed transactions: ")?;
    if failed > 0.0 {
        return Err(format!("{failed} transactions failed"));
    }
    Ok((number("number of transactions actually processed: ")?, number("tps = ")?))
}

pub(super) enum Server {
    Quorate(QuorateCluster),
    /// The primary's port, all servers, and the proxy that the load passes.
    Postgres(String, Vec<OtherServer>, Option<LoadBalancer>),
}

impl Server {
    /// Starts it without data, and waits until it serves.
    pub(super) fn start(name: &'static str, options: &Options) -> Result<Server, String> {
        ensure_installed(&format!("{PROGRAMS}/initdb"), "postgresql-15")?;
        let directory = fresh_directory("postgres")?;
        if QuorateCluster::is_called(name) {
            let quorate = QuorateCluster::start(name, Protocol::Postgres, options, &directory)?;
            return Ok(Server::Quorate(quorate));
        }
        // PostgreSQL refuses to run as root.
        output(Command::new("chown").arg("postgres").arg(&directory))?;
        let (port, data) = (PORT + options.offset, directory.join("primary"));
        output(as_postgres("initdb").args(["-A", "trust", "-D"]).arg(&data))?;
        let mut servers = vec![start_postgres(&data, port)?];
        if [REPLICATED, PROXIED].contains(&name) {
            add_standbys(&directory, port, &mut servers)?;
        }
        let proxy = || LoadBalancer::for_primary(port, options.offset, &directory);
        Ok(Server::Postgres(port.to_string(), servers, (name == PROXIED).then(proxy).transpose()?))
    }

    fn fill(&self, scale: &str) -> Result<(), String> {
        output(client("pgbench", self.any_port()).args(["-q", "-i", "-s", scale]))?;
        self.flush()
    }

    /// It also serves before there are tables, and so a leader.
    pub(super) fn any_port(&self) -> &str {
        match self {
            Server::Quorate(quorate) => {
                turns::port_of(quorate.cluster.members[0].postgres.as_deref())
            }
            Server::Postgres(port, ..) => port,
        }
    }

    /// Writes the buffers to their files.
    pub(super) fn flush(&self) -> Result<(), String> {
        match self {
            Server::Quorate(quorate) => quorate.move_into_tables(),
            Server::Postgres(port, ..) => query(port, "checkpoint").map(drop),
        }
    }

    fn port(&self) -> Result<String, String> {
        match self {
            Server::Quorate(quorate) => quorate.port(),
            Server::Postgres(_, _, Some(proxy)) => Ok(proxy.port.clone()),
            Server::Postgres(port, _, None) => Ok(port.clone()),
        }
    }

    /// `load` are the options of pgbench that name its script.
    fn measure(&self, load: &[&str], time: Duration) -> Result<Cell, String> {
        at_one_port(|| self.port(), |port| self.measure_at(port, load, time))
    }

    fn measure_at(&self, port: &str, load: &[&str], time: Duration) -> Result<Cell, String> {
        let (before, mut run) = (self.seconds_by_server()?, client("pgbench", port));
        run.args(["-c", CLIENTS]).args(load);
        let (transactions, per_second) = pgbench(&mut run, time)?;
        Ok(Cell::of_servers(transactions, per_second, &before, &self.seconds_by_server()?))
    }

    pub(super) fn processor_seconds(&self) -> Result<f64, String> {
        Ok(self.seconds_by_server()?.iter().sum())
    }

    fn seconds_by_server(&self) -> Result<Vec<f64>, String> {
        match self {
            Server::Quorate(quorate) => turns::quorate_seconds(&quorate.cluster),
            Server::Postgres(_, servers, _) => other_server::processor_seconds(servers),
        }
    }

    pub(super) fn stop(self) -> Result<(), String> {
        match self {
            Server::Quorate(quorate) => quorate.cluster.stop(),
            Server::Postgres(..) => Ok(()),
        }
    }
}

/// Copies the primary twice, and has its commits wait for one of the copies.
fn add_standbys(directory: &Path, port: u16, servers: &mut Vec<OtherServer>) -> Result<(), String> {
    let primary = port.to_string();
    for number in 1..=2 {
        let data = directory.join(format!("standby-{number}"));
        let mut copy = as_postgres("pg_basebackup");
        copy.args(["-h", "127.0.0.1", "-p", &primary, "-U", "postgres", "-c", "fast", "-R", "-D"]);
        output(copy.arg(&data))?;
        servers.push(start_postgres(&data, port + number)?);
    }
    query(&primary, "alter system set synchronous_standby_names = 'any 1 (*)'")?;
    query(&primary, "select pg_reload_conf()")?;
    let voters = "select count(*) from pg_stat_replication where sync_state = 'quorum'";
    wait_until("both standbys count", || query(&primary, voters).is_ok_and(|said| said == "2\n"))
}

fn start_postgres(data: &Path, port: u16) -> Result<OtherServer, String> {
    let (port, log) = (port.to_string(), std::fs::File::create(data.with_extension("log")));
    let mut command = as_postgres("postgres");
    command.args(["-p", &port, "-k", "", "-D"]).arg(data);
    // A fast shutdown. Killed, it would leave its children behind.
    let server = OtherServer::start(command.stderr(log.map_err(|why| why.to_string())?), "-INT")?;
    wait_until("PostgreSQL serves", || query(&port, "select").is_ok())?;
    Ok(server)
}

/// A program of the server's. It is stopped when we are gone.
fn as_postgres(program: &str) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--reuid", "postgres", "--regid", "postgres", "--init-groups"]);
    command.args(["--pdeathsig", "INT", "--"]).arg(format!("{PROGRAMS}/{program}"));
    command.current_dir("/");
    command
}

pub(super) fn query(port: &str, statement: &str) -> Result<String, String> {
    output(client(&format!("{PROGRAMS}/psql"), port).args(["-XAtc", statement]))
}
