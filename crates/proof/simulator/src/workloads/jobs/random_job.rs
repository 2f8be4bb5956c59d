//! A job on a random graph, and the functions that stand in for its commands.
//!
//! Each byte of an input is a line with a number. A stage changes the numbers of its lines, and a
//! grouped one sums them by key first. Every attempt stamps the lines that it has handled.

use super::job_output::End;
use super::memory_store::Files;
use determinism::{Chance, Rng};
use mapreduce_jobs::attempt::AttemptId;
use mapreduce_jobs::graph::{Graph, Stage};
use mapreduce_jobs::location::{Location, RawPath};
use mapreduce_jobs::plan::Plan;
use mapreduce_jobs::splits::{Extent, InputFile};
use std::collections::{BTreeMap, BTreeSet};

const KEYS: u64 = 7;
const SPLIT_BYTES: u64 = 4;

pub(super) struct Job {
    pub(super) plan: Plan,
    pub(super) files: Files,
    /// Set once the submitter has seen the workflow close.
    pub(super) end: Option<End>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Line {
    pub(super) number: u64,
    pub(super) stamps: BTreeSet<AttemptId>,
}

impl Job {
    pub(super) fn draw(rng: &mut Rng) -> Job {
        let location = |text: String| Location::parse(text.as_bytes()).expect("it is well formed");
        let (count, mut stages) = (rng.between(2, 4), Vec::<Stage<String>>::new());
        for index in 0..count {
            let needed = stages.iter().filter(|_| rng.chance(Chance::percent(60)));
            let needs: Vec<String> = needed.map(|stage| stage.name.clone()).collect();
            let reads = needs.is_empty() || rng.chance(Chance::percent(20));
            let inputs = reads.then(|| location("input".to_owned())).into_iter().collect();
            let is_grouped = !needs.is_empty() && rng.chance(Chance::percent(75));
            let partitions = is_grouped.then(|| rng.between(1, 3) as u32);
            let name = format!("s{index}");
            stages.push(Stage { name, inputs, needs, is_grouped, partitions, ..Stage::default() });
        }
        let needed: BTreeSet<String> = stages.iter().flat_map(|it| it.needs.clone()).collect();
        for stage in stages.iter_mut() {
            if !needed.contains(&stage.name) || rng.chance(Chance::percent(20)) {
                let kind = rng.pick(&["/", "/", "table:"]);
                stage.output = Some(location(format!("{kind}{}", stage.name)));
            }
        }
        let graph = Graph::new(stages).expect("stages need only earlier ones");
        let mut file = |_| {
            let (path, bytes) = (RawPath(Vec::new()), rng.between(0, 3 * SPLIT_BYTES));
            let name = path.clone();
            let file =
                InputFile { path, name, bytes, compression: None, version: None, object: None };
            Extent::File { machine: None, file }
        };
        let of_stage = |stage: &Stage| (0..stage.inputs.len()).map(&mut file).collect();
        let extents: Vec<Vec<Extent>> = graph.stages().iter().map(of_stage).collect();
        let plan = Plan::new(&graph, &extents, 1, Some(SPLIT_BYTES)).expect("it is small");
        Job { plan, files: Files::default(), end: None }
    }
}

/// The line at this offset of a stage's input.
pub(super) fn input_line(stage: usize, offset: u64) -> Line {
    Line { number: 1_000 * stage as u64 + offset, stamps: BTreeSet::new() }
}

pub(super) fn partition(line: &Line, partitions: u32) -> u32 {
    (line.number % KEYS) as u32 % partitions
}

/// What the command of a stage makes of its lines.
pub(super) fn command(plan: &Plan, stage: usize, mut lines: Vec<Line>) -> Vec<Line> {
    if plan.stages[stage].is_grouped {
        let mut sums: BTreeMap<u64, Line> = BTreeMap::new();
        for line in lines {
            let empty = || Line { number: 0, stamps: BTreeSet::new() };
            let sum = sums.entry(line.number % KEYS).or_insert_with(empty);
            sum.number = sum.number.wrapping_add(line.number);
            sum.stamps.extend(line.stamps);
        }
        lines = sums.into_values().collect();
    }
    for line in &mut lines {
        line.number = line.number.wrapping_mul(1_000_003).wrapping_add(1 + stage as u64);
    }
    lines
}
