//! The page about a seed that broke a promise: the end of its shrunk run, in the viewer.
//!
//! Not here: what happened (`trace_stream`), finding a short way to the violation (`shrink`),
//! drawing (crate `viewer`).

use crate::report::seed_report::SeedReport;
use crate::report::trace_stream::{TraceEvent, to_json};
use crate::shrink::Shrunk;
use determinism::{Instant, MILLISECOND, SECOND};
use viewer::{Field, Operation, Section, Violation};

/// One HTML file. `events` are those of the run in `shrunk`, and `command` repeats the first run.
#[must_use]
pub fn page(
    command: &str,
    first: &SeedReport,
    shrunk: &Shrunk,
    events: &[(Instant, TraceEvent)],
) -> String {
    let lines = events.iter().map(|(at, event)| to_json(*at, event));
    let mut trace = viewer::read_version_1(lines).expect("the viewer reads every event");
    trace.title = format!("Seed {}", first.seed);
    let fact = |name: &str, value| Field { name: name.to_owned(), value };
    let (before, after) = (first.schedule.len(), shrunk.report.schedule.len());
    trace.facts = vec![
        fact("nodes", shrunk.report.nodes.to_string()),
        fact("faults needed", format!("{after} of {before}")),
    ];
    if let Some(failure) = &shrunk.report.violation {
        trace.violation = Some(Violation {
            promise: "a guarantee is".to_owned(),
            sentence: failure.detail.clone(),
            source: format!("Violated invariant: {}.", failure.invariant),
            replay: command.to_owned(),
            witnesses: named_nodes(&failure.detail, shrunk.report.nodes),
        });
        let bars = failure.window.iter().map(|operation| Operation {
            text: operation.to_string(),
            call: operation.call,
            returned: operation.returned(),
        });
        trace.contradiction = bars.collect();
    }
    trace.sections = vec![
        Section { heading: "The minimized run".to_owned(), text: shortest_way(shrunk) },
        Section { heading: "The original run".to_owned(), text: first.to_string() },
    ];
    viewer::page(&trace)
}

/// The lanes of the members that a sentence calls `node 3`. Those that joined later have none.
fn named_nodes(sentence: &str, nodes: usize) -> Vec<String> {
    let numbers = sentence.split("node ").skip(1).filter_map(|rest| {
        rest.split(|letter: char| !letter.is_ascii_digit()).next()?.parse::<usize>().ok()
    });
    numbers.filter(|number| (1..=nodes).contains(number)).map(|it| format!("n{it}")).collect()
}

fn shortest_way(Shrunk { report, options, tries, .. }: &Shrunk) -> String {
    let clients =
        options.clients.map_or("chosen by the seed".to_owned(), |count| count.to_string());
    let mut lines = vec![format!(
        "Found in {tries} runs: {} s of faults; clients per node: {clients}; features: {:?}",
        options.plan.safety / SECOND,
        report.features
    )];
    if !report.thresholds.is_empty() {
        lines.push(format!("shrunk thresholds: {:?}", report.thresholds));
    }
    let faults = report.schedule.iter().enumerate();
    lines.extend(faults.map(|(number, fault)| {
        format!("fault {number} at {} ms: {:?}", fault.at.0 / MILLISECOND, fault.kind)
    }));
    lines.join("\n")
}
