//! Servers in turns on this machine, under the load tool of the system that Quorate is compared
//! with: options, rounds, and the figures of each load.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Duration;

use serde_json::{Value, json};

use super::etcd::contestant;
use super::statistics::{Summary, summarize};
use super::{kept_figures, machine, processor_time};
use crate::suites::Context;
use crate::suites::client_cluster::ClientCluster;
use crate::suites::shell::{ensure_installed, run_to_end};

/// Quorate looks at each changed row again when its old version is ten minutes old. A long run
/// measures only once that work has begun.
const LONG_RUN: LongRun =
    LongRun { warm_up: Duration::from_secs(11 * 60), measured: Duration::from_secs(4 * 60) };
const QUICK_LONG_RUN: LongRun =
    LongRun { warm_up: Duration::from_secs(1), measured: Duration::from_secs(1) };

/// What the command line asks of each turn.
pub(super) struct Options {
    pub(super) binary: PathBuf,
    /// Where other servers are installed.
    pub(super) programs: PathBuf,
    /// It is added to all ports.
    pub(super) offset: u16,
    /// Loads are only tried.
    pub(super) is_quick: bool,
    /// Only the loads of the manual run.
    pub(super) is_brief: bool,
    is_long: bool,
}

/// One load that writes, for so long that collection and merges take their share.
#[derive(Clone, Copy)]
pub(super) struct LongRun {
    pub(super) warm_up: Duration,
    pub(super) measured: Duration,
}

impl Options {
    pub(super) fn long_run(&self) -> Option<LongRun> {
        self.is_long.then_some(if self.is_quick { QUICK_LONG_RUN } else { LONG_RUN })
    }
}

/// What one run of a load found.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cell {
    pub(super) per_second: f64,
    /// The same for each second of processor time of all servers.
    pub(super) per_server_second: f64,
    /// The same for the busiest server alone, which limits throughput if each has a machine.
    pub(super) per_busiest_second: Option<f64>,
    /// How long the slowest hundredth waited at least, where that matters.
    pub(super) p99_ms: Option<f64>,
}

impl Cell {
    /// `before` and `after` are the processor seconds of each server, in the same order.
    pub(super) fn of_servers(
        requests: f64,
        per_second: f64,
        before: &[f64],
        after: &[f64],
    ) -> Cell {
        assert_eq!(before.len(), after.len(), "the same servers are read twice");
        let spent = || after.iter().zip(before).map(|(after, before)| after - before);
        Cell {
            per_second,
            per_server_second: requests / spent().sum::<f64>(),
            per_busiest_second: spent().reduce(f64::max).map(|seconds| requests / seconds),
            p99_ms: None,
        }
    }
}

/// What a server did under each load.
pub(super) type Cells = Vec<(&'static str, Cell)>;

/// The figures of each load, by server.
type Results = BTreeMap<(&'static str, &'static str), Vec<Cell>>;

/// A benchmark beside another system.
pub(super) struct Turns {
    /// As on the command line.
    pub(super) name: &'static str,
    /// One after the other; the next round begins with the next one.
    pub(super) servers: &'static [&'static str],
    /// Those of the manual, which `--brief` measures. Empty if the manual has all.
    pub(super) brief_servers: &'static [&'static str],
    /// Whether it takes `--long`.
    pub(super) has_long_run: bool,
    /// Starts a server without data, and measures all loads on it.
    pub(super) measure: fn(&'static str, &Options) -> Result<Cells, String>,
}

impl Turns {
    /// Runs it; words are those after the name.
    pub(super) fn run(&self, context: &Context, words: &[&str]) -> ExitCode {
        let mut words = words.to_vec();
        let binary = crate::take_option(&mut words, "--quorate-binary").map(PathBuf::from);
        let offset = contestant::take_offset(&mut words);
        let rounds = crate::take_option(&mut words, "--rounds").map(str::parse).transpose();
        let is_quick = take_flag(&mut words, "--quick");
        let is_long = self.has_long_run && take_flag(&mut words, "--long");
        let has_brief_run = !self.brief_servers.is_empty();
        let is_brief = has_brief_run && !is_long && take_flag(&mut words, "--brief");
        let (Some(offset), Ok(rounds), []) = (offset, rounds, &words[..]) else {
            let (name, long) = (self.name, if self.has_long_run { " [--long]" } else { "" });
            let brief = if has_brief_run { " [--brief]" } else { "" };
            let options = "[--rounds N] [--offset N] [--quorate-binary PATH]";
            eprintln!("usage: cargo xtask bench {name} [--quick]{brief}{long} {options}");
            return ExitCode::from(2);
        };
        let rounds = rounds.unwrap_or(if is_quick || is_long { 1 } else { 3 });
        let measured = machine::load().and_then(|load_before| {
            let binary = super::given_or_built(context, binary)?;
            let programs = context.target.join("ci");
            let options = Options { binary, programs, offset, is_quick, is_brief, is_long };
            self.rounds(context, &options, rounds, &load_before)
        });
        match measured {
            Ok(()) => ExitCode::SUCCESS,
            Err(sentence) => {
                eprintln!("{sentence}");
                ExitCode::FAILURE
            }
        }
    }

    fn rounds(
        &self,
        context: &Context,
        options: &Options,
        rounds: usize,
        load_before: &str,
    ) -> Result<(), String> {
        let mut results = Results::new();
        for round in 0..rounds {
            println!("round {} of {rounds}", round + 1);
            let all = if options.is_brief { self.brief_servers } else { self.servers };
            let mut servers = all.to_vec();
            servers.rotate_left(round % all.len());
            for server in servers {
                for (load, cell) in (self.measure)(server, options)? {
                    println!("  {load}, {server}: {}", told(cell));
                    results.entry((load, server)).or_default().push(cell);
                }
            }
        }
        for ((load, server), cells) in &results {
            let [per_second, per_server_second] = medians(cells).map(|summary| summary.median);
            let p99_ms = p99(cells).map(|summary| summary.median);
            let per_busiest_second = busiest(cells).map(|summary| summary.median);
            let cell = Cell { per_second, per_server_second, per_busiest_second, p99_ms };
            println!("{load:<24} {server:<42} {}", told(cell));
        }
        println!("load average before: {load_before}");
        if !options.is_quick {
            let figures = json!({
                "load_before": load_before, "rounds": rounds, "loads": kept(&results),
            });
            let long = if options.is_long { "-long" } else { "" };
            let brief = if options.is_brief { "-brief" } else { "" };
            let name = format!("{}{brief}{long}", self.name);
            kept_figures::keep(&context.root, &name, &options.binary, figures)?;
        }
        Ok(())
    }
}

/// Takes a flag out of `words`, and tells whether it was there.
pub(super) fn take_flag(words: &mut Vec<&str>, flag: &str) -> bool {
    let before = words.len();
    words.retain(|word| *word != flag);
    words.len() < before
}

fn told(cell: Cell) -> String {
    let waits = cell.p99_ms.map_or_else(String::new, |waits| match waits < 10.0 {
        true => format!(", p99 {:.0} µs", waits * 1000.0),
        false => format!(", p99 {waits:.0} ms"),
    });
    let busiest = cell.per_busiest_second.map(|rate| format!(", {rate:.0} for the busiest node"));
    let busiest = busiest.unwrap_or_default();
    format!("{:.0}/s, {:.0} per CPU s{busiest}{waits}", cell.per_second, cell.per_server_second)
}

fn busiest(cells: &[Cell]) -> Option<Summary> {
    summarize(cells.iter().filter_map(|cell| cell.per_busiest_second))
}

fn p99(cells: &[Cell]) -> Option<Summary> {
    summarize(cells.iter().filter_map(|cell| cell.p99_ms))
}

fn medians(cells: &[Cell]) -> [Summary; 2] {
    let of = |figure: fn(&Cell) -> f64| {
        summarize(cells.iter().map(figure)).expect("each round has a figure")
    };
    [of(|cell| cell.per_second), of(|cell| cell.per_server_second)]
}

fn kept(results: &Results) -> Value {
    let cell = |((load, server), cells): (&(&str, &str), &Vec<Cell>)| {
        let [per_second, per_server_second] = medians(cells).map(Summary::to_json);
        let mut figures =
            json!({ "per_second": per_second, "per_server_second": per_server_second });
        if let Some(busiest) = busiest(cells) {
            figures["per_busiest_second"] = busiest.to_json();
        }
        if let Some(p99) = p99(cells) {
            figures["p99_ms"] = p99.to_json();
        }
        json!({ "load": load, "server": server, "figures": figures })
    };
    results.iter().map(cell).collect()
}

/// Starts Quorate without data, with so many nodes.
pub(super) fn start_quorate(
    options: &Options,
    nodes: &str,
    directory: &Path,
) -> Result<ClientCluster, String> {
    let mut command = super::bound_to_us("INT", &options.binary);
    command.args(["dev", "--json", "--nodes", nodes, "--offset", &options.offset.to_string()]);
    command.arg("--data-dir").arg(directory.join("nodes"));
    ClientCluster::from_command(&mut command, directory)
}

/// Builds a load in Go from a package, whose path begins at `xtask/clients`.
pub(super) fn go_load(directory: &str, package: &str) -> Result<PathBuf, String> {
    ensure_installed("go", "golang-go")?;
    let name = directory.replace("../", "").replace('/', "-");
    let binary = std::env::temp_dir().join(format!("quorate-bench-{name}"));
    let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients").join(directory);
    let mut build = Command::new("go");
    run_to_end(build.args(["build", "-o"]).arg(&binary).arg(package).current_dir(sources))?;
    Ok(binary)
}

/// A figure that a load has printed behind its name.
pub(super) fn figure(said: &str, name: &str) -> Result<f64, String> {
    let value = said.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok());
    value.ok_or_else(|| format!("no {name}: {said}"))
}

/// The processor time of each node.
pub(super) fn quorate_seconds(cluster: &ClientCluster) -> Result<Vec<f64>, String> {
    cluster.members.iter().map(|member| processor_time::of_process(&member.process_id)).collect()
}

/// The port of an address that a node has announced.
pub(super) fn port_of(address: Option<&str>) -> &str {
    let address = address.unwrap_or_default();
    address.rsplit_once(':').map_or(address, |(_, port)| port)
}

/// An empty directory, where another user than root can get.
pub(super) fn fresh_directory(name: &str) -> Result<PathBuf, String> {
    let directory = std::env::temp_dir().join(format!("quorate-bench-{name}"));
    let failed = |error: std::io::Error| format!("{}: {error}", directory.display());
    if directory.exists() {
        std::fs::remove_dir_all(&directory).map_err(failed)?;
    }
    std::fs::create_dir(&directory).map_err(failed)?;
    Ok(directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_busiest_server_is_the_one_that_spent_most_under_the_load() {
        let cell = Cell::of_servers(800.0, 50.0, &[90.0, 1.0, 2.0], &[91.0, 5.0, 5.0]);
        let kept = kept(&Results::from([(("load", "server"), vec![cell])]));
        let median = |name: &str| kept[0]["figures"][name]["median"].as_f64();
        assert_eq!(median("per_server_second"), Some(100.0));
        assert_eq!(median("per_busiest_second"), Some(200.0));
    }
}
