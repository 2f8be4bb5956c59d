//! Which seed finds which planted bug, by which check, with the core's own assertions off.
//!
//! `cargo run --release -p simulator --example hunt [BUG] [SEEDS] [MODE] [FIRST]`: for every mutant
//! whose name holds BUG, the seeds from FIRST (0) to below SEEDS that find it. Mode `first` stops
//! at the first; `control` leaves the bugs out, so that nothing may be found; `clients` believes
//! clients alone. The median is that of how many seeds it takes from each seed on to one that finds
//! the bug; the first seed follows the last.

use simulator::{Assertions, Mutant, Options, Plan, Witnesses, run_seed};
use std::collections::BTreeMap;

const SECOND: u64 = 1_000_000_000;

fn main() {
    let mut arguments = std::env::args().skip(1);
    let wanted = arguments.next().unwrap_or_default();
    let seeds: u64 = arguments.next().and_then(|text| text.parse().ok()).unwrap_or(12);
    let mode = arguments.next().unwrap_or_default();
    let first: u64 = arguments.next().and_then(|text| text.parse().ok()).unwrap_or(0);
    let (first_only, control) = (mode == "first", mode == "control");
    let witnesses = if mode == "clients" { Witnesses::Clients } else { Witnesses::All };
    let plan = Plan { safety: 30 * SECOND, liveness: 15 * SECOND, settle: 30 * SECOND };
    for mutant in Mutant::all().filter(|mutant| format!("{mutant:?}").contains(&wanted)) {
        let mut found: Vec<u64> = Vec::new();
        let mut by: BTreeMap<String, Vec<u64>> = BTreeMap::new();
        for seed in first..seeds {
            let assertions = Assertions::Off;
            let bug = Some(mutant);
            let planted = Options { plan, mutant: bug, control, ..Options::default() };
            let options = Options { assertions, witnesses, ..planted };
            let report = run_seed(seed, &options);
            if control {
                println!("{mutant:?} seed {seed}: {report}");
            }
            let Some(violation) = report.violation else { continue };
            if first_only {
                println!("{mutant:?} seed {seed}: {violation}");
            }
            by.entry(violation.invariant).or_default().push(seed);
            found.push(seed);
            if first_only {
                break;
            }
        }
        let median = median_tries(&found, seeds);
        println!("{mutant:?}: {} of {seeds}, median {median}, {by:?}", found.len());
    }
}

fn median_tries(found: &[u64], seeds: u64) -> String {
    let next = |from: u64| found.iter().find(|seed| **seed >= from).or(found.first());
    let tries = |from: u64| next(from).map(|seed| (seed + seeds - from) % seeds + 1);
    let mut tries: Vec<u64> = (0..seeds).filter_map(tries).collect();
    tries.sort_unstable();
    tries.get(tries.len() / 2).map_or("none".to_owned(), u64::to_string)
}
