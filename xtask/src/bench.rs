//! `cargo xtask bench etcd`: Quorate and etcd in turns on this machine, beside the null baseline.
//! `cargo xtask bench raft`: the Raft core alone, beside raft-rs.
//! The other benchmarks, and `cargo xtask bench chart`: see the modules that `run` names.
//!
//! Invariant: every cell of the plan is in the report, with numbers or with why there are none.
//! Not here: the load itself, which is `quorate bench` for both servers.

mod arguments;
mod batch;
pub(crate) mod bounds;
mod bulk;
mod bulk_data;
mod chart;
mod etcd;
mod files;
pub(crate) mod instructions;
mod kafka;
mod kept_figures;
mod load_balancer;
mod machine;
mod other_server;
mod postgres;
mod processor_time;
mod quorate_cluster;
mod raft_cores;
mod redis;
mod redis_client;
mod scale;
mod sql;
mod startup;
mod statistics;
mod turns;
mod workflows;

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Instant;

use self::etcd::{failover, report, resident_memory};
use crate::suites::Context;
use crate::suites::shell::run_to_end;
use crate::suites::stock_etcd;
use arguments::{Options, Peer, Scale};
use etcd::comparisons::{Comparison, Side, Subject};
use etcd::contestant::{Contestant, Programs, Servers};
use etcd::figures::Figures;
use etcd::measurement::Load;
use etcd::results::{Place, Results};
use etcd::rows::{Row, State};
use machine::Machine;

/// The servers that the command line names. The others are built.
struct Binaries {
    quorate: Option<PathBuf>,
    etcd: Option<PathBuf>,
}

impl Binaries {
    /// Takes `--quorate-binary PATH` out of `words`.
    fn take(words: &mut Vec<&str>, etcd: Option<PathBuf>) -> Binaries {
        Binaries { quorate: crate::take_option(words, "--quorate-binary").map(PathBuf::from), etcd }
    }
}

/// Runs it; words are those after `bench`.
pub(crate) fn run(context: &Context, etcd_binary: Option<PathBuf>, words: &[&str]) -> ExitCode {
    match words {
        ["batch", words @ ..] => batch::run(context, words),
        ["bulk", words @ ..] => bulk::TURNS.run(context, words),
        ["bullmq", words @ ..] => redis::bullmq::TURNS.run(context, words),
        ["chart", words @ ..] => chart::run(context, words),
        ["files", words @ ..] => files::run(context, words),
        ["instructions", words @ ..] => instructions::run(context, words),
        ["kafka", words @ ..] => kafka::run(context, words),
        ["postgres", words @ ..] => postgres::TURNS.run(context, words),
        ["recipes", words @ ..] => redis::recipes::TURNS.run(context, words),
        ["redis", words @ ..] => redis::TURNS.run(context, words),
        ["scale", words @ ..] => scale::run(context, words),
        ["sql", words @ ..] => sql::TURNS.run(context, words),
        ["startup", words @ ..] => startup::run(context, words),
        ["workflows", words @ ..] => workflows::TURNS.run(context, words),
        _ => run_etcd_or_raft(context, etcd_binary, words),
    }
}

fn run_etcd_or_raft(context: &Context, etcd_binary: Option<PathBuf>, words: &[&str]) -> ExitCode {
    let mut words = words.to_vec();
    let binaries = Binaries::take(&mut words, etcd_binary);
    let options = match arguments::parse(&words) {
        Ok(options) => options,
        Err(sentence) => {
            eprintln!("{sentence}");
            eprintln!("{}", arguments::usage());
            return ExitCode::from(2);
        }
    };
    let measured = match options.peer {
        Peer::Etcd => measure(context, binaries, &options),
        Peer::RaftRs => measure_raft(context, &options),
    };
    match measured {
        Ok(()) => ExitCode::SUCCESS,
        Err(sentence) => {
            eprintln!("{sentence}");
            ExitCode::FAILURE
        }
    }
}

fn measure(context: &Context, binaries: Binaries, options: &Options) -> Result<(), String> {
    let load_before = machine::load()?;
    let mut programs = programs(context, binaries)?;
    build_baselines(context, options, &mut programs)?;
    let directory = fresh_directory(context)?;
    let machine = Machine::look(context, &programs, &directory, load_before)?;
    // What building wrote is not to be written out during the first round.
    run_to_end(&mut Command::new("sync"))?;
    println!("{} cells, about {} min", options.cells(), options.minutes());
    let mut run = Run::begin(options, programs, directory.clone())?;
    for round in 0..options.rounds {
        run.round(round);
    }
    println!("{}", report::tables(&run.results, &run.figures, &machine, options));
    let kept = kept_figures::FILE;
    if let Some(entry) = options.saved_as() {
        let figures = report::figures(&run.results, &run.figures, &machine, options);
        kept_figures::keep(&context.root, entry, &run.programs.quorate, figures)?;
        println!("the figures are in {kept}");
    } else {
        println!("{kept} is left alone: only --brief or a whole run of 5 rounds replaces it");
    }
    println!("every cell is in {}", directory.join("cells.jsonl").display());
    match run.results.failures().len() {
        0 => Ok(()),
        failed => Err(format!("{failed} cells went wrong; the tables above name each")),
    }
}

/// Without servers; its figures are printed only.
fn measure_raft(context: &Context, options: &Options) -> Result<(), String> {
    let program = raft_cores::build(context)?;
    let (mut figures, mut failures) = (Figures::default(), Vec::new());
    for round in 0..options.rounds {
        println!("round {} of {}", round + 1, options.rounds);
        for comparison in &options.comparisons {
            let measure = |side: Side| match comparison.subject {
                Subject::RaftCore { batch } => {
                    raft_cores::measure(&program, side, batch, options.seconds)
                }
                other => unreachable!("no servers run to measure {other:?}"),
            };
            failures.extend(figures.round(round, comparison, &mut std::io::sink(), measure));
        }
    }
    println!("{}", figures.table(&options.comparisons));
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n")) }
}

/// One run under way.
struct Run<'a> {
    options: &'a Options,
    programs: Programs,
    directory: PathBuf,
    cells: File,
    results: Results,
    figures: Figures,
    begun: Instant,
}

impl<'a> Run<'a> {
    fn begin(
        options: &'a Options,
        programs: Programs,
        directory: PathBuf,
    ) -> Result<Run<'a>, String> {
        let path = directory.join("cells.jsonl");
        let cells = File::create(&path).map_err(|error| format!("{}: {error}", path.display()))?;
        let (results, figures) = (Results::default(), Figures::default());
        let begun = Instant::now();
        Ok(Run { options, programs, directory, cells, results, figures, begun })
    }

    /// The server that is first in one round is last in the next.
    fn round(&mut self, round: usize) {
        let mut servers = [Contestant::Quorate, Contestant::Etcd];
        let mut nulls = [Contestant::NullCurrentThread, Contestant::NullMultiThread];
        if round % 2 == 1 {
            servers.reverse();
            nulls.reverse();
        }
        let minutes = self.begun.elapsed().as_secs() / 60;
        println!("round {} of {}, after {minutes} min", round + 1, self.options.rounds);
        for &nodes in self.options.clusters() {
            for contestant in servers {
                let rows = self.options.rows.clone();
                self.turn(round, contestant, nodes, &rows);
            }
        }
        for contestant in nulls {
            let rows = self.options.null_rows();
            self.turn(round, contestant, 1, &rows);
        }
        for comparison in &self.options.comparisons {
            if round < comparison.rounds {
                self.compare(round, comparison);
            }
        }
    }

    /// All rows of one contestant, whose servers begin with nothing.
    fn turn(&mut self, round: usize, contestant: Contestant, nodes: usize, rows: &[&'static Row]) {
        if rows.is_empty() {
            return;
        }
        let data = self.directory.join("data");
        match Servers::start(&self.programs, contestant, nodes, &data) {
            Err(why) => {
                let why = format!("the servers did not start: {why}");
                for row in rows {
                    self.note(round, Place::of(row, contestant, nodes), Err(why.clone()));
                }
            }
            Ok(mut servers) => {
                let mut state = State::Any;
                for row in rows {
                    let cell = self.cell(&mut servers, &mut state, row);
                    self.note(round, Place::of(row, contestant, nodes), cell);
                }
                if let Err(why) = servers.stop() {
                    self.results.complain(format!(
                        "round {}, {} on {nodes}: its servers did not end well: {why}",
                        round + 1,
                        contestant.name()
                    ));
                }
            }
        }
    }

    /// Brings the servers into the row's state and measures.
    fn cell(
        &self,
        servers: &mut Servers,
        state: &mut State,
        row: &'static Row,
    ) -> Result<String, String> {
        let load = Load { options: self.options, program: &self.programs.quorate };
        let is_null = servers.contestant().is_null();
        if !is_null && row.state != *state {
            match row.state {
                State::Any => {}
                State::Written => load.burst(servers)?,
                State::Restarted => {
                    load.fill(servers)?;
                    servers.restart(&self.programs)?;
                }
            }
        }
        *state = row.state;
        load.measure(servers, row)
    }

    fn compare(&mut self, round: usize, comparison: &'static Comparison) {
        let (programs, data) = (&self.programs, self.directory.join("data"));
        let subject = match self.options.scale {
            Scale::Whole | Scale::Brief => comparison.subject,
            Scale::Trial => comparison.subject.for_trial(),
        };
        let measure = |side: Side| match subject {
            Subject::RaftCore { batch } => {
                let program = programs.raft_cores.as_ref().expect("it is built where it is run");
                raft_cores::measure(program, side, batch, self.options.seconds)
            }
            Subject::Failover(strikes) => failover::measure(programs, &data, side, strikes),
            Subject::Memory(kept) => resident_memory::measure(programs, &data, side, kept),
        };
        let failures = self.figures.round(round, comparison, &mut self.cells, measure);
        failures.into_iter().for_each(|failure| self.results.complain(failure));
    }

    fn note(&mut self, round: usize, place: Place, cell: Result<String, String>) {
        let said = self.results.add(round, place, cell, &mut self.cells);
        println!("  {said}");
    }
}

/// Finds or builds Quorate and etcd.
fn programs(context: &Context, binaries: Binaries) -> Result<Programs, String> {
    println!("building what is measured");
    let quorate = given_or_built(context, binaries.quorate)?;
    let etcd = match binaries.etcd {
        Some(binary) => binary,
        None => stock_etcd::newest_server(context)
            .unwrap_or_else(|| stock_etcd::debian_server(context))?,
    };
    let null = context.target.join("dist/examples/null_etcd");
    Ok(Programs { quorate, etcd, null, raft_cores: None })
}

/// Builds what else the rows asked for are compared with.
fn build_baselines(
    context: &Context,
    options: &Options,
    programs: &mut Programs,
) -> Result<(), String> {
    if !options.null_rows().is_empty() {
        build(context, &["--package", "etcd", "--example", "null_etcd"])?;
    }
    if options.comparisons.iter().any(|comparison| comparison.group() == "raft") {
        programs.raft_cores = Some(raft_cores::build(context)?);
    }
    Ok(())
}

fn build(context: &Context, words: &[&str]) -> Result<(), String> {
    let arguments = [&["build", "--profile", "dist", "--quiet"], words].concat();
    run_to_end(&mut context.cargo(&arguments))
}

/// On the disk on which everything is built; what an earlier run left is gone.
fn fresh_directory(context: &Context) -> Result<PathBuf, String> {
    let path = context.target.join("bench-etcd");
    let failed = |error: std::io::Error| format!("{}: {error}", path.display());
    if path.exists() {
        std::fs::remove_dir_all(&path).map_err(failed)?;
    }
    std::fs::create_dir_all(&path).map_err(failed)?;
    Ok(path)
}

/// The binary of Quorate to measure: the given one, or a fresh build.
fn given_or_built(context: &Context, binary: Option<PathBuf>) -> Result<PathBuf, String> {
    if let Some(binary) = binary {
        return Ok(binary);
    }
    build(context, &["--package", "quorate"])?;
    Ok(context.binary())
}

/// A program that gets this signal when we are gone, however we ended.
fn bound_to_us(signal: &str, program: &Path) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", signal, "--"]).arg(program);
    command
}

fn read(path: &Path) -> Result<String, String> {
    std::fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))
}
