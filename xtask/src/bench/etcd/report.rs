//! The report of a run: Markdown tables, and JSON for the file of results.

use std::fmt::Write;

use serde_json::{Value, json};

use super::contestant::Contestant;
use super::figures::Figures;
use super::measurement::{Measurement, command_line};
use super::results::{Place, Results};
use super::rows::State;
use crate::bench::arguments::{Options, Scale};
use crate::bench::machine::Machine;
use crate::bench::statistics::{Summary, ratio};

/// The size of clusters that the targets apply to.
const TARGET_NODES: usize = 3;

/// A column: its title, its value in a measurement, and its decimal places.
type Column = (&'static str, fn(&Measurement) -> f64, usize);

const COLUMNS: [Column; 5] = [
    ("A second", |cell| cell.per_second, 0),
    ("p50, ms", |cell| cell.p50_ms, 2),
    ("p99, ms", |cell| cell.p99_ms, 2),
    ("Per server-CPU-second", |cell| cell.per_cpu_second, 0),
    ("Memory, MiB", |cell| cell.memory_mib, 0),
];

/// The whole report as Markdown.
pub(in crate::bench) fn tables(
    results: &Results,
    figures: &Figures,
    machine: &Machine,
    options: &Options,
) -> String {
    let mut text = preamble(machine, options);
    if !options.rows.is_empty() {
        for &nodes in options.clusters() {
            let title = if nodes == 1 { "One node".to_owned() } else { format!("{nodes} nodes") };
            text.push_str(&format!("\n### {title}\n\n"));
            text.push_str(&table(results, options, nodes));
        }
        text.push_str("\n### Targets, on 3 nodes\n\n");
        text.push_str(&targets(results, options));
    }
    if !options.comparisons.is_empty() {
        text.push_str("\n### Targets of one figure\n\n");
        if options.scale == Scale::Trial {
            text.push_str("A trial: with fewer keys, watchers and strikes than are named.\n\n");
        }
        text.push_str(&figures.table(&options.comparisons));
    }
    text.push_str("\n### Commands\n\n");
    for row in &options.rows {
        text.push_str(&format!(
            "- {}{}: `{}`\n",
            row.name,
            said_of(row.state),
            command_line(row, options)
        ));
    }
    for comparison in &options.comparisons {
        let name = comparison.name;
        text.push_str(&format!("- {name}: `cargo xtask bench etcd --only {name}`\n"));
    }
    text.push_str("\n### What went wrong\n\n");
    if results.failures().is_empty() {
        text.push_str("Nothing: every cell was measured in every round, and no request failed.\n");
    }
    for failure in results.failures() {
        text.push_str(&format!("- {}\n", failure.replace('\n', " ")));
    }
    text
}

/// Median, minimum and maximum of all measurements as JSON.
pub(in crate::bench) fn figures(
    results: &Results,
    figures: &Figures,
    machine: &Machine,
    options: &Options,
) -> Value {
    let mut cells = Vec::new();
    for row in &options.rows {
        let servers = options.clusters().iter().flat_map(|nodes| {
            [Contestant::Quorate, Contestant::Etcd].map(|server| Place::of(row, server, *nodes))
        });
        for place in servers.chain(results.null(row)) {
            let mut cell = json!({
                "row": row.name, "server": place.contestant.name(), "nodes": place.nodes,
                "rounds": results.rounds(place), "command": command_line(row, options),
            });
            for (title, value, _) in COLUMNS {
                if let Some(summary) = results.summary(place, value) {
                    cell[title] = summary.to_json();
                }
            }
            cells.push(cell);
        }
    }
    json!({
        "machine": machine.to_json(), "cells": cells,
        "comparisons": figures.to_json(&options.comparisons), "failures": results.failures(),
    })
}

fn preamble(machine: &Machine, options: &Options) -> String {
    let rounds = if options.rounds == 1 { "round" } else { "rounds" };
    let size = match options.scale {
        Scale::Brief => "--brief".to_owned(),
        Scale::Whole | Scale::Trial => {
            format!("--rounds {} --seconds {}", options.rounds, options.seconds)
        }
    };
    format!(
        "`cargo xtask bench etcd {size}`\n\
         \n\
         {}, commit {}. {}. {}; {}. Defaults on both sides, but for etcd's quota of 8 GiB; plain \
         text; clients on the same machine. {} {rounds} in turns, {} s a cell after {} s of \
         warm-up; load average before it {}.\n\
         \n\
         A cell says the median of its rounds and, in brackets, the least and the most. Ratios are \
         of medians. *Null* answers the same messages and does nothing else: the better of two \
         runtimes, always one process. Memory is that of the largest server, without pages of \
         files that it maps, as etcd does its database.\n",
        machine.day,
        machine.commit,
        machine.hardware,
        machine.quorate,
        machine.etcd,
        options.rounds,
        options.seconds,
        options.warm_up_seconds,
        machine.load_before
    )
}

fn said_of(state: State) -> &'static str {
    match state {
        State::Any => "",
        State::Written => " (after a burst of writes)",
        State::Restarted => " (after a restart)",
    }
}

fn table(results: &Results, options: &Options, nodes: usize) -> String {
    let mut text = String::from("| Row | Server |");
    COLUMNS.iter().for_each(|(title, ..)| text.push_str(&format!(" {title} |")));
    text.push_str("\n|---|---|");
    text.push_str(&"---|".repeat(COLUMNS.len()));
    text.push('\n');
    for row in &options.rows {
        let servers = [Contestant::Quorate, Contestant::Etcd];
        let [ours, theirs] = servers.map(|contestant| Place::of(row, contestant, nodes));
        let null = results.null(row);
        line(&mut text, row.name, "Quorate", &measured(results, ours, options.rounds));
        line(&mut text, "", "etcd", &measured(results, theirs, options.rounds));
        if let Some(null) = null {
            line(&mut text, "", null.contestant.name(), &measured(results, null, options.rounds));
        } else if row.null.is_some() && options.scale != Scale::Brief {
            line(&mut text, "", "null", &failed_throughout());
        }
        line(&mut text, "", "*Quorate / etcd*", &ratios(results, ours, theirs));
        if let Some(null) = null {
            line(&mut text, "", "*Quorate / null*", &ratios(results, ours, null));
        }
    }
    text
}

fn line(text: &mut String, row: &str, server: &str, cells: &[String]) {
    writeln!(text, "| {row} | {server} | {} |", cells.join(" | ")).expect("a string has room");
}

/// One text for each column, with a note if some rounds have no result.
fn measured(results: &Results, place: Place, rounds: usize) -> Vec<String> {
    let measured = results.rounds(place);
    if measured == 0 {
        return failed_throughout();
    }
    let mut cells: Vec<String> = COLUMNS
        .iter()
        .map(|(_, value, digits)| {
            results.summary(place, value).map_or_else(String::new, |sum| spread(sum, *digits))
        })
        .collect();
    if measured < rounds {
        cells[0].push_str(&format!(", FAILED in {} of {rounds} rounds", rounds - measured));
    }
    cells
}

fn failed_throughout() -> Vec<String> {
    let mut cells = vec![String::new(); COLUMNS.len()];
    cells[0] = "FAILED in every round".to_owned();
    cells
}

fn spread(Summary { median, min, max }: Summary, digits: usize) -> String {
    format!("{median:.digits$} ({min:.digits$}–{max:.digits$})")
}

fn ratios(results: &Results, of: Place, to: Place) -> Vec<String> {
    COLUMNS
        .iter()
        .map(|(_, value, _)| {
            let ratio = ratio(results.summary(of, value), results.summary(to, value));
            ratio.map_or_else(|| "–".to_owned(), |ratio| format!("*{ratio:.2}*"))
        })
        .collect()
}

fn targets(results: &Results, options: &Options) -> String {
    let mut text =
        String::from("| Row | What | Wanted | Measured | Met |\n|---|---|---|---|---|\n");
    for row in &options.rows {
        for target in row.targets {
            let verdict = target.judge(results, row, TARGET_NODES);
            let met = match verdict.met {
                Some(true) => "yes",
                Some(false) => "no",
                None => "not known",
            };
            let (name, what) = (row.name, verdict.what);
            let (wanted, measured) = (verdict.wanted, verdict.measured);
            text.push_str(&format!("| {name} | {what} | {wanted} | {measured} | {met} |\n"));
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::super::measurement::tests::json;
    use super::super::rows;
    use super::*;
    use crate::bench::arguments;

    fn machine() -> Machine {
        Machine {
            hardware: "2 × A Core, 8 GiB of memory, Linux 6 x86_64, data on ext4".to_owned(),
            day: "2026-01-02".to_owned(),
            commit: "abc1234".to_owned(),
            quorate: "quorate 0.1.0".to_owned(),
            etcd: "etcd Version: 3.6.1".to_owned(),
            load_before: "0.10".to_owned(),
        }
    }

    /// Two rounds of one row, in which etcd failed once.
    fn results() -> (Results, Options) {
        let only = ["put-1", "watch-1000", "failover-killed"].map(|name| ["--only", name]);
        let words = [&["etcd", "--rounds", "2"], only.as_flattened()].concat();
        let options = arguments::parse(&words).expect("sound");
        let (mut results, mut cells) = (Results::default(), Vec::new());
        let row = rows::named("put-1").expect("it is there");
        let mut add = |contestant, nodes, round, cell| {
            results.add(round, Place::of(row, contestant, nodes), cell, &mut cells);
        };
        for (round, per_second) in [(0, 100.0), (1, 300.0)] {
            add(Contestant::Quorate, 3, round, Ok(json(per_second, "{}")));
        }
        add(Contestant::Etcd, 3, 0, Ok(json(50.0, "{}")));
        add(Contestant::Etcd, 3, 1, Err("it died\nat once".to_owned()));
        (results, options)
    }

    #[test]
    fn a_table_has_medians_spread_and_ratios_and_drops_nothing() {
        let (results, options) = results();
        let table = table(&results, &options, 3);
        let lines: Vec<&str> = table.lines().collect();
        assert_eq!(
            lines[2],
            "| put-1 | Quorate | 200 (100–300) | 0.50 (0.50–0.50) | 2.00 (2.00–2.00) | 40 (40–40) \
             | 10 (10–10) |"
        );
        assert!(lines[3].starts_with("|  | etcd | 50 (50–50), FAILED in 1 of 2 rounds | 0.50 "));
        assert_eq!(lines[4], "|  | null | FAILED in every round |  |  |  |  |");
        assert!(lines[5].starts_with("|  | *Quorate / etcd* | *4.00* | *1.00* | *1.00* |"));
        assert_eq!(lines[6], "| watch-1000 | Quorate | FAILED in every round |  |  |  |  |");
        assert_eq!(lines[8], "|  | *Quorate / etcd* | – | – | – | – | – |");
        assert_eq!(lines.len(), 9, "{table}");
    }

    #[test]
    fn the_tables_name_machine_commands_targets_and_failures() {
        let (results, options) = results();
        let tables = tables(&results, &Figures::default(), &machine(), &options);
        for part in [
            "2026-01-02, commit abc1234. 2 × A Core, 8 GiB",
            "etcd Version: 3.6.1",
            "`quorate bench put --clients 1 --connections 1 --value-size 256 ",
            "| put-1 | p50 | ≤ 0.5× | 1.00× | no |",
            "| watch-1000 | p99 | ≤ 0.5× | not measured | not known |",
            "| failover-killed | ms from ",
            "- failover-killed: `cargo xtask bench etcd --only failover-killed`\n",
            "- round 2, put-1, etcd on 3: FAILED: it died at once\n",
        ] {
            assert!(tables.contains(part), "{part} is missing:\n{tables}");
        }
    }

    #[test]
    fn the_figures_have_every_cell_and_say_which_were_not_measured() {
        let (results, options) = results();
        let kept = figures(&results, &Figures::default(), &machine(), &options);
        let cells = kept["cells"].as_array().expect("a list");
        // Two rows, two servers, two sizes; no null baseline was measured.
        assert_eq!(cells.len(), 8);
        let cell = |server, nodes| {
            let is_it = |cell: &&Value| cell["server"] == server && cell["nodes"] == nodes;
            cells.iter().find(is_it).expect("it is there")
        };
        assert_eq!(cell("Quorate", 3)["A second"]["median"], 200.0);
        assert_eq!(
            (&cell("etcd", 3)["rounds"], &cell("etcd", 1)["rounds"]),
            (&1.into(), &0.into())
        );
        assert_eq!(kept["machine"]["commit"], "abc1234");
        assert_eq!(kept["failures"].as_array().map(Vec::len), Some(1));
    }
}
