//! `cargo xtask bench sql`: standard workloads and those of applications on one node, beside
//! PostgreSQL 15: sysbench, a load like TPC-C, the queries of TPC-H, an object mapper's
//! statements, and some on skewed data. They are no official results of the TPC.
//!
//! The figure that counts is that per second of the server's CPU time. Not here: pgbench's own
//! scripts, and replication (`postgres`).

pub(super) mod object_mapper;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use super::postgres::{POSTGRES, PROGRAMS, Server, client, pgbench, query};
use super::quorate_cluster::ONE_NODE;
use super::turns::{Cell, Cells, Options, Turns, figure, fresh_directory};
use crate::suites::client_suites::python_environment_in;
use crate::suites::shell::{ensure_installed, output};

pub(super) const TURNS: Turns = Turns {
    name: "sql",
    servers: &[ONE_NODE, POSTGRES],
    brief_servers: &[],
    has_long_run: false,
    measure,
};

const CLIENTS: &str = "4";
const SYSBENCH_SCRIPTS: [&str; 10] = [
    "oltp_point_select",
    "oltp_read_only",
    "select_random_points",
    "select_random_ranges",
    "oltp_update_index",
    "oltp_update_non_index",
    "oltp_write_only",
    "oltp_read_write",
    "oltp_insert",
    "oltp_delete",
];
const TPCH_QUERIES: u32 = 22;
/// Three of TPC-C's consistency conditions.
const ORDERS_ARE_CONSISTENT: &str = "select
    (select ytd from warehouse) = (select sum(ytd) from district)
    and (select sum(next_order - 1) from district) = (select count(*) from sale)
    and (select sum(lines) from sale) = (select count(*) from sale_line)";

struct Size {
    /// Of sysbench's table, of the items for sale, and of the object mapper's largest table.
    rows: u32,
    /// In each of ten districts.
    customers: u32,
    /// Of the larger partitioned table.
    days: u32,
    /// With fewer suppliers than at 0.01, the generator may repeat keys of `partsupp`.
    tpch_scale: &'static str,
    /// Of one load.
    time: Duration,
}

const WHOLE: Size = Size {
    rows: 50_000,
    customers: 3_000,
    days: 730,
    tpch_scale: "0.02",
    time: Duration::from_secs(2),
};
const QUICK: Size =
    Size { rows: 500, customers: 30, days: 20, tpch_scale: "0.01", time: Duration::from_secs(1) };

struct Bench<'a> {
    server: &'a Server,
    size: Size,
    /// For scripts and generated rows.
    directory: PathBuf,
}

fn measure(name: &'static str, options: &Options) -> Result<Cells, String> {
    ensure_installed("pgbench", "postgresql-contrib")?;
    ensure_installed("sysbench", "sysbench")?;
    let (server, size) =
        (Server::start(name, options)?, if options.is_quick { QUICK } else { WHOLE });
    if matches!(server, Server::Postgres(..)) {
        // These would trade CPU time for latency.
        query(server.any_port(), "alter database postgres set jit = off")?;
        query(
            server.any_port(),
            "alter database postgres set max_parallel_workers_per_gather = 0",
        )?;
    }
    let bench = Bench { server: &server, size, directory: fresh_directory("sql")? };
    let cells = [
        bench.sysbench()?,
        bench.orders()?,
        bench.tpch(options)?,
        bench.object_mapper()?,
        bench.skew()?,
    ];
    std::fs::remove_dir_all(&bench.directory).map_err(|error| error.to_string())?;
    server.stop()?;
    Ok(cells.concat())
}

impl Bench<'_> {
    fn sysbench(&self) -> Result<Cells, String> {
        let run = |script: &str, command: &str| {
            let mut sysbench = Command::new("sysbench");
            sysbench.args([script, "--db-driver=pgsql", "--pgsql-host=127.0.0.1", "--rand-seed=1"]);
            sysbench.args(["--pgsql-user=postgres", "--pgsql-db=postgres"]).args([
                format!("--pgsql-port={}", self.server.any_port()),
                format!("--table-size={}", self.size.rows),
                format!("--threads={CLIENTS}"),
                format!("--time={}", self.size.time.as_secs()),
            ]);
            output(sysbench.arg(command))
        };
        run("oltp_common", "prepare")?;
        self.settle()?;
        let cell = |script: &&str| {
            let cell = self.cell(|| figure(&run(script, "run")?, "    total number of events:"))?;
            Ok((named(format!("sysbench {script}")), cell))
        };
        SYSBENCH_SCRIPTS.iter().map(cell).collect()
    }

    fn orders(&self) -> Result<Cells, String> {
        let Size { customers, rows, .. } = self.size;
        let sizes =
            [format!("customers={customers}"), format!("items={rows}"), "warehouses=1".to_owned()];
        self.load(&sources().join("orders_load.sql"), &sizes)?;
        let mut options = vec!["-M", "prepared", "-c", CLIENTS, "--max-tries=10"];
        options.extend(sizes.iter().flat_map(|size| ["-D", size]));
        let cell = self.repeat(&sources().join("orders_run.sql"), &options)?;
        match query(self.server.any_port(), ORDERS_ARE_CONSISTENT)?.as_str() {
            "t\n" => Ok(vec![("like TPC-C", cell)]),
            _ => Err("the orders contradict their districts".to_owned()),
        }
    }

    fn tpch(&self, options: &Options) -> Result<Cells, String> {
        let requirements = sources().join("requirements.txt");
        let python = python_environment_in(&options.programs.join("tpch"), &requirements)?;
        let mut generator = Command::new(python);
        output(
            generator.arg(sources().join("tpch.py")).arg(&self.directory).arg(self.size.tpch_scale),
        )?;
        self.load(&self.directory.join("load.sql"), &[])?;
        let cell = |number: u32| {
            let cell = self.repeat(&self.directory.join(format!("{number}.sql")), &[])?;
            Ok((named(format!("TPC-H query {number:02}")), cell))
        };
        (1..=TPCH_QUERIES).map(cell).collect()
    }

    fn object_mapper(&self) -> Result<Cells, String> {
        self.load(&self.script(&object_mapper::tables(self.size.rows))?, &[])?;
        let cell = |(name, statement): (&str, String)| {
            let cell = self.repeat(&self.script(&statement)?, &["-M", "extended"])?;
            Ok((named(format!("ORM {name}")), cell))
        };
        object_mapper::statements(self.size.rows).into_iter().map(cell).collect()
    }

    /// Each statement is planned whenever it runs.
    fn skew(&self) -> Result<Cells, String> {
        let sizes = [format!("posts={}", 4 * self.size.rows), format!("days={}", self.size.days)];
        self.load(&sources().join("skew_load.sql"), &sizes)?;
        let statements = super::read(&sources().join("skew_statements.sql"))?;
        let cell = |(name, statement): (&str, &str)| {
            let cell = self.repeat(&self.script(statement)?, &["-M", "extended"])?;
            Ok((named(format!("skew: {name}")), cell))
        };
        statements.split("-- ").filter_map(|part| part.split_once('\n')).map(cell).collect()
    }

    fn script(&self, text: &str) -> Result<PathBuf, String> {
        let path = self.directory.join("script.sql");
        std::fs::write(&path, text).map_err(|error| format!("{}: {error}", path.display()))?;
        Ok(path)
    }

    /// Runs a script of psql, with variables as `name=value`.
    fn load(&self, script: &Path, variables: &[String]) -> Result<(), String> {
        let mut psql = client(&format!("{PROGRAMS}/psql"), self.server.any_port());
        psql.args(["-Xq", "-v", "ON_ERROR_STOP=1"]);
        output(psql.args(variables.iter().flat_map(|one| ["-v", one])).arg("-f").arg(script))?;
        self.settle()
    }

    fn settle(&self) -> Result<(), String> {
        query(self.server.any_port(), "vacuum analyze")?;
        self.server.flush()
    }

    /// Runs a script of pgbench for the time of a load.
    fn repeat(&self, script: &Path, options: &[&str]) -> Result<Cell, String> {
        let mut run = client("pgbench", self.server.any_port());
        run.args(options).arg("-f").arg(script);
        self.cell(|| pgbench(&mut run, self.size.time).map(|(transactions, _)| transactions))
    }

    /// `load` returns how much it has done.
    fn cell(&self, load: impl FnOnce() -> Result<f64, String>) -> Result<Cell, String> {
        let (before, begun) = (self.server.processor_seconds()?, Instant::now());
        let done = load()?;
        let per_second = done / begun.elapsed().as_secs_f64();
        let per_server_second = done / (self.server.processor_seconds()? - before);
        Ok(Cell { per_second, per_server_second, per_busiest_second: None, p99_ms: None })
    }
}

fn sources() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/postgres/bench")
}

/// The names of loads live until the figures are kept.
fn named(load: String) -> &'static str {
    load.leak()
}
