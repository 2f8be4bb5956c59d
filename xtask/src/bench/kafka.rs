//! `cargo xtask bench kafka`: three nodes of Quorate and of Apache Kafka in turns on this machine,
//! under Kafka's own load tools.
//!
//! Kafka is measured twice: as installed, where a record is acknowledged before it is on a disk,
//! and with `flush.messages=1`, which promises what Quorate promises.
//! Not here: starting the servers (`brokers`), and what is measured (`loads`).

mod brokers;
mod idle_consumers;
mod loads;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

use serde_json::{Value, json};

use super::machine;
use super::statistics::{Summary, summarize};
use super::turns::take_flag;
use crate::suites::Context;
use crate::suites::java_programs;
use brokers::{Brokers, Server};
use idle_consumers::IdleConsumers;
use loads::{Figure, LOADS, Load, Tools};

/// Rounds of a run whose figures are kept.
const ROUNDS: usize = 3;

/// The loads of the manual, which `--brief` measures.
const BRIEF: [&str; 4] = ["small", "steady", "idle-consumers", "catch-up"];

/// A column of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Column {
    Quorate,
    Kafka,
    /// Kafka with a sync before each acknowledgement.
    SyncedKafka,
}

impl Column {
    fn name(self) -> &'static str {
        match self {
            Column::Quorate => "Quorate",
            Column::Kafka => "Kafka",
            Column::SyncedKafka => "Kafka, flush.messages=1",
        }
    }

    /// It gets so many times fewer records, so that a round takes minutes. A paced load stays
    /// whole: its producer would still make up for its start after the warm-up.
    fn is_slower_by(self, load: &Load) -> u32 {
        if self == Column::SyncedKafka && !load.is_paced() { 4 } else { 1 }
    }

    /// Settings of its topics.
    fn topic_settings(self) -> &'static [&'static str] {
        match self {
            Column::Quorate | Column::Kafka => &[],
            Column::SyncedKafka => &["--config", "flush.messages=1"],
        }
    }
}

/// What one turn found.
type Cell = Vec<(Figure, f64)>;
/// Of each load and column, what every round found.
type Results = BTreeMap<(usize, Column), Vec<Cell>>;

/// Runs it; words are those after `kafka`.
pub(super) fn run(context: &Context, words: &[&str]) -> ExitCode {
    let mut words = words.to_vec();
    let binary = crate::take_option(&mut words, "--quorate-binary").map(PathBuf::from);
    let rounds = crate::take_option(&mut words, "--rounds").map(|rounds| rounds.parse());
    let Ok(rounds) = rounds.unwrap_or(Ok(ROUNDS)) else {
        eprintln!("--rounds needs a number");
        return ExitCode::from(2);
    };
    if take_flag(&mut words, "--brief") {
        words.extend(BRIEF);
    }
    let is_quick = words.contains(&"--quick");
    let names: Vec<&&str> = words.iter().filter(|word| **word != "--quick").collect();
    let find = |name: &&&str| LOADS.iter().position(|load| load.name == **name);
    let Some(mut wanted) = names.iter().map(find).collect::<Option<Vec<usize>>>() else {
        let known: Vec<&str> = LOADS.iter().map(|load| load.name).collect();
        let options = "[--quick] [--brief] [--rounds N] [--quorate-binary PATH]";
        eprintln!("usage: cargo xtask bench kafka {options} [LOAD…]");
        eprintln!("loads: {}", known.join(", "));
        return ExitCode::from(2);
    };
    if wanted.is_empty() {
        wanted.extend(0..LOADS.len());
    }
    match measure(context, binary, if is_quick { None } else { Some(rounds) }, &wanted) {
        Ok(()) => ExitCode::SUCCESS,
        Err(sentence) => {
            eprintln!("{sentence}");
            ExitCode::FAILURE
        }
    }
}

/// Without `full_rounds`, one round with a tenth of the records.
fn measure(
    context: &Context,
    binary: Option<PathBuf>,
    full_rounds: Option<usize>,
    wanted: &[usize],
) -> Result<(), String> {
    let load_before = machine::load()?;
    let binary = super::given_or_built(context, binary)?;
    let tools = Tools { class_path: java_programs::class_path(context, "kafka")? };
    let directory = context.target.join("bench-kafka");
    let (rounds, is_quick) = (full_rounds.unwrap_or(1), full_rounds.is_none());
    let (mut results, mut failures) = (Results::new(), Vec::new());
    for round in 0..rounds {
        println!("round {} of {rounds}", round + 1);
        let mut servers = [Server::Quorate(binary.clone()), Server::Kafka(&tools)];
        if round % 2 == 1 {
            servers.reverse();
        }
        for server in &servers {
            let columns: &[Column] = match server {
                Server::Quorate(_) => &[Column::Quorate],
                Server::Kafka(_) => &[Column::Kafka, Column::SyncedKafka],
            };
            let brokers = Brokers::start(server, &directory)?;
            for &at in wanted {
                for &column in columns {
                    let times = if is_quick { 10 } else { column.is_slower_by(&LOADS[at]) };
                    let load = LOADS[at].shorter(times);
                    // Syncs matter to writers only.
                    if column == Column::SyncedKafka && !load.writes() {
                        continue;
                    }
                    let cell = one(&tools, &brokers, &load, column);
                    println!("  {}, {}: {}", load.name, column.name(), told(&cell));
                    match cell {
                        Ok(figures) => results.entry((at, column)).or_default().push(figures),
                        Err(why) => {
                            failures.push(format!("{}, {}: {why}", load.name, column.name()))
                        }
                    }
                }
            }
            brokers.stop()?;
        }
    }
    println!("{}", table(&results));
    println!("load average before: {load_before}");
    let is_brief = wanted.iter().map(|at| LOADS[*at].name).eq(BRIEF);
    if !is_quick && (is_brief || wanted.len() == LOADS.len()) && failures.is_empty() {
        let figures =
            json!({ "load_before": load_before, "rounds": rounds, "loads": kept(&results) });
        super::kept_figures::keep(
            &context.root,
            if is_brief { "kafka-brief" } else { "kafka" },
            &binary,
            figures,
        )?;
    }
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n")) }
}

fn one(tools: &Tools, brokers: &Brokers, load: &Load, column: Column) -> Result<Cell, String> {
    let topic = format!("{}-{}", load.name, column as u8);
    load.prepare(tools, brokers, &topic, column.topic_settings())?;
    let start = || IdleConsumers::start(tools, brokers, format!("{topic}-quiet"));
    let consumers = load.has_idle_consumers.then(start).transpose()?;
    let figures = load.measure(tools, brokers, &topic);
    consumers.map(|consumers| consumers.stop(tools, brokers)).transpose()?;
    // The partitions of one load are not to burden the next.
    load.clean_up(tools, brokers, &topic)?;
    figures
}

fn told(cell: &Result<Cell, String>) -> String {
    match cell {
        Ok(figures) => {
            figures.iter().map(|(figure, value)| figure.show(*value)).collect::<Vec<_>>().join(", ")
        }
        Err(why) => format!("FAILED: {why}"),
    }
}

/// The median of each figure of a cell.
fn medians(rounds: &[Cell]) -> Vec<(Figure, Summary)> {
    let first = rounds.first().map(Vec::as_slice).unwrap_or_default();
    let values = |wanted: Figure| {
        let all = rounds.iter().flatten().filter(move |(figure, _)| *figure == wanted);
        summarize(all.map(|(_, value)| *value))
    };
    first.iter().filter_map(|(figure, _)| Some((*figure, values(*figure)?))).collect()
}

fn table(results: &Results) -> String {
    let line = |((at, column), rounds): (&(usize, Column), &Vec<Cell>)| {
        let figures = medians(rounds);
        let figures: Vec<String> =
            figures.iter().map(|(figure, summary)| figure.show(summary.median)).collect();
        format!("{:<28} {:<24} {}", LOADS[*at].title, column.name(), figures.join(", "))
    };
    results.iter().map(line).collect::<Vec<_>>().join("\n")
}

fn kept(results: &Results) -> Value {
    let cell = |((at, column), rounds): (&(usize, Column), &Vec<Cell>)| {
        let figures: BTreeMap<&str, Value> = medians(rounds)
            .into_iter()
            .map(|(figure, summary)| (figure.name(), summary.to_json()))
            .collect();
        json!({ "load": LOADS[*at].name, "server": column.name(), "figures": figures })
    };
    results.iter().map(cell).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_paced_load_is_as_long_for_synced_kafka() {
        let times = |name: &str| {
            let load = LOADS.iter().find(|load| load.name == name).expect("it is there");
            Column::SyncedKafka.is_slower_by(load)
        };
        assert_eq!([times("steady"), times("small")], [1, 4]);
    }
}
