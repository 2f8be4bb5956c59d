//! `cargo xtask bench bounds`: loads that exhaust a server without limits, on three nodes of
//! Quorate and then of etcd.
//!
//! Each scenario starts with new servers, and its figures are saved once both servers were
//! measured. So scenarios can be run one by one, on different days. Not here: the load itself
//! (`quorate bench`).

mod scenarios;
mod section;

use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};
use std::time::Instant;

use serde_json::{Value, json};

use super::etcd::contestant::{Contestant, Programs, Servers};
use super::machine::{self, Machine};
use super::{Binaries, bound_to_us, kept_figures, programs};
use crate::suites::Context;
use crate::suites::shell::{listen, run_to_end};
use scenarios::{After, SCENARIOS, Scenario, Size};

const NODES: usize = 3;

/// Runs the scenarios named in `words` (the arguments after `bounds`), or all.
pub(crate) fn run(context: &Context, etcd_binary: Option<PathBuf>, words: &[&str]) -> ExitCode {
    let mut words = words.to_vec();
    let binaries = Binaries::take(&mut words, etcd_binary);
    let Some((size, wanted)) = parse(&words) else {
        let names: Vec<&str> = SCENARIOS.iter().map(|scenario| scenario.name).collect();
        let binaries = "[--etcd-binary PATH] [--quorate-binary PATH]";
        eprintln!("usage: cargo xtask bench bounds [--quick] [SCENARIO…] {binaries}");
        eprintln!("scenarios: {}", names.join(", "));
        return ExitCode::from(2);
    };
    match measure(context, binaries, size, &wanted) {
        Ok(()) => ExitCode::SUCCESS,
        Err(sentence) => {
            eprintln!("{sentence}");
            ExitCode::FAILURE
        }
    }
}

fn parse(words: &[&str]) -> Option<(Size, Vec<&'static Scenario>)> {
    let is_quick = words.contains(&"--quick");
    let names: Vec<&&str> = words.iter().filter(|word| **word != "--quick").collect();
    let named = |name: &&&str| SCENARIOS.iter().find(|scenario| scenario.name == **name);
    let mut wanted = names.iter().map(named).collect::<Option<Vec<_>>>()?;
    if wanted.is_empty() {
        wanted.extend(&SCENARIOS);
    }
    Some((if is_quick { Size::Quick } else { Size::Whole }, wanted))
}

fn measure(
    context: &Context,
    binaries: Binaries,
    size: Size,
    wanted: &[&'static Scenario],
) -> Result<(), String> {
    let load_before = machine::load()?;
    let programs = programs(context, binaries)?;
    let directory = context.target.join("bench-bounds");
    std::fs::create_dir_all(&directory)
        .map_err(|error| format!("{}: {error}", directory.display()))?;
    let machine = Machine::look(context, &programs, &directory, load_before)?;
    // The files that the build wrote must not be synced during a measurement.
    run_to_end(&mut Command::new("sync"))?;
    let mut failures = Vec::new();
    for scenario in wanted {
        let reports = [Contestant::Quorate, Contestant::Etcd].map(|contestant| {
            println!("{}, {}", scenario.name, contestant.name());
            let data = directory.join(format!("{}-{}", scenario.name, contestant.name()));
            let report = turn(&programs, contestant, scenario, size, &data);
            let report = report.unwrap_or_else(|why| json!({ "error": why }));
            if let Some(why) = section::what_went_wrong(&report) {
                failures.push(format!("{}, {}: {why}", scenario.name, contestant.name()));
            }
            (contestant.name(), report)
        });
        println!("\n{}", section::of(scenario, size, &machine, &reports));
        let is_measured = reports.iter().all(|(_, report)| report.get("error").is_none());
        if size == Size::Whole && is_measured {
            let name = format!("bounds {}", scenario.name);
            let figures = section::figures(scenario, &machine, &reports);
            kept_figures::keep(&context.root, &name, &programs.quorate, figures)?;
            println!("the figures are in {}\n", kept_figures::FILE);
        }
    }
    if failures.is_empty() { Ok(()) } else { Err(failures.join("\n")) }
}

/// Runs one scenario on new servers. After an error, their logs and data stay in `data`.
fn turn(
    programs: &Programs,
    contestant: Contestant,
    scenario: &Scenario,
    size: Size,
    data: &Path,
) -> Result<Value, String> {
    let mut servers = Servers::start(programs, contestant, NODES, data)
        .map_err(|why| format!("the servers did not start: {why}"))?;
    let mut command = bound_to_us("TERM", Path::new("timeout"));
    command.args(["--kill-after=5", scenario.timeout_seconds(size)]);
    command.arg(&programs.quorate).args(scenario.words(size)).arg("--json");
    command.args(["--endpoints", &servers.endpoints().join(",")]);
    command.args(["--pids", &servers.process_ids().join(",")]).arg("--data-dirs").arg(data);
    let said = listen(&mut command, "")?;
    if !said.success {
        let last = said.stderr.lines().last().unwrap_or("it said nothing, or hung");
        return Err(format!("quorate bench failed: {last}"));
    }
    let mut report: Value = serde_json::from_str(&said.stdout)
        .map_err(|error| format!("quorate bench printed no JSON: {error}: {}", said.stdout))?;
    if scenario.after == After::Restart {
        servers.end().map_err(|why| format!("the servers did not end well: {why}"))?;
        let began = Instant::now();
        // A server has a minute to stop. If it needs more, its results still count.
        match servers.run(programs) {
            Ok(()) => {
                report["figures"]["seconds from a restart until it served"] =
                    began.elapsed().as_secs_f64().into();
            }
            Err(why) => {
                eprintln!("{why}");
                report["failures"]["no service within a minute of a restart"] = 1.into();
            }
        }
    }
    servers.stop().map_err(|why| format!("the servers did not end well: {why}"))?;
    std::fs::remove_dir_all(data).map_err(|error| format!("{}: {error}", data.display()))?;
    Ok(report)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_scenarios_are_run_unless_some_are_named() {
        let names = |words: &[&str]| {
            let (size, wanted) = parse(words)?;
            Some((size, wanted.iter().map(|scenario| scenario.name).collect::<Vec<_>>()))
        };
        assert_eq!(names(&[]).expect("sound").1.len(), SCENARIOS.len());
        let some = names(&["maintenance", "--quick", "keyspace"]);
        assert_eq!(some, Some((Size::Quick, vec!["maintenance", "keyspace"])));
        assert_eq!(names(&["everything"]), None);
    }
}
