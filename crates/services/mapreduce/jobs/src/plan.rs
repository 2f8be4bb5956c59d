//! The plan of a job: its stages, and what each task reads. It is fixed at the start and lies in
//! the store, since it can be larger than a payload.

use crate::attempt::AttemptId;
use crate::graph::{Graph, GraphError, Stage};
use crate::limits::{PARTITIONS_MAX, TASKS_MAX};
use crate::location::Location;
use crate::outline::{Outline, StageOutline, TaskKind};
use crate::splits::{self, Compression, Extent, Records, Sizes, Split};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Plan {
    pub stages: Vec<Stage>,
    /// Stage by stage.
    pub tasks: Vec<Task>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    pub stage: usize,
    /// Its number within the stage.
    pub index: u32,
    pub source: Source,
    /// The members that have a copy of its input, if that is in a bucket.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub near: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Source {
    /// Each split gets a process of its own.
    Splits {
        machine: Option<String>,
        splits: Vec<Split>,
    },
    Records(Records),
    /// The lines of this task of an earlier stage.
    Task(usize),
    /// The partition with the task's index, of all tasks of the needed stages.
    Partition,
}

/// The files that each attempt of a stage writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Products {
    /// Its lines as they come.
    pub has_lines: bool,
    /// A sorted run for each of these numbers of partitions.
    pub runs: BTreeSet<u32>,
}

impl Products {
    /// The names of an attempt's runs, and then that of its lines.
    pub fn files(&self, attempt: AttemptId) -> Vec<String> {
        let runs = self.runs.iter().map(|partitions| attempt.run_file(*partitions));
        runs.chain(self.has_lines.then(|| attempt.lines_file())).collect()
    }
}

impl Plan {
    /// `extents` has the inputs of each stage. Splits fill `slots`, or have `split_bytes`.
    pub fn new(
        graph: &Graph,
        extents: &[Vec<Extent>],
        slots: u32,
        split_bytes: Option<u64>,
    ) -> Result<Plan, GraphError> {
        assert_eq!(extents.len(), graph.stages().len(), "each stage has its inputs");
        let mut stages = graph.stages().to_vec();
        for stage in stages.iter_mut().filter(|stage| stage.is_grouped) {
            stage.partitions.get_or_insert(slots.clamp(1, PARTITIONS_MAX));
        }
        let total = extents.iter().flatten().map(splits::weight).fold(0, u64::saturating_add);
        let mut bytes_min = total / (2 * TASKS_MAX as u64);
        loop {
            let sizes = |extents: &[Extent]| match split_bytes {
                Some(bytes) => Sizes { split_bytes: bytes, pack_bytes: bytes }.at_least(bytes_min),
                None => Sizes::filling(extents, slots).at_least(bytes_min),
            };
            let sources = extents.iter().map(|extents| splits::cut(extents, sizes(extents)));
            match tasks(&stages, sources) {
                Ok(tasks) => return Ok(Plan { stages, tasks }),
                Err(error) if bytes_min >= total => return Err(error),
                Err(_) => bytes_min = bytes_min.saturating_mul(2).max(1),
            }
        }
    }

    /// Whether workers of feature level 5 know all its options and compressions.
    pub fn suits_level_5(&self) -> bool {
        let is_known = |split: &Split| {
            matches!(split.file.compression, None | Some(Compression::Gzip | Compression::Zstd))
        };
        self.stages.iter().all(|stage| stage.text.is_plain())
            && self.tasks.iter().all(|task| match &task.source {
                Source::Splits { splits, .. } => splits.iter().all(is_known),
                _ => true,
            })
    }

    pub fn products(&self, stage: usize) -> Products {
        let readers = || self.stages.iter().filter(|reader| reader.needs.contains(&stage));
        let has_output = self.stages[stage].output.is_some();
        let has_lines = has_output || readers().any(|reader| !reader.is_grouped);
        Products { has_lines, runs: readers().filter_map(|reader| reader.partitions).collect() }
    }

    /// The stages as the driver sees them. Those that publish and clear follow the plan's own.
    ///
    /// Nothing is published before all commands have succeeded. Directories come last, so their
    /// `_SUCCESS` also says that the rows and records have arrived.
    pub fn outline(&self) -> Outline {
        let outline = |stage: &Stage| StageOutline {
            name: stage.name.clone(),
            needs: stage.needs.clone(),
            tasks: Vec::new(),
        };
        let mut stages: Vec<StageOutline> = self.stages.iter().map(outline).collect();
        for task in &self.tasks {
            stages[task.stage].tasks.push(match &task.source {
                Source::Splits { machine, .. } => TaskKind::Read(machine.clone()),
                Source::Records(_) => TaskKind::Read(None),
                Source::Task(earlier) => TaskKind::Follow(*earlier),
                Source::Partition => TaskKind::Merge,
            });
        }
        let outputs = self.stages.iter().enumerate();
        let mut outputs: Vec<_> =
            outputs.filter_map(|(index, stage)| Some((index, stage.output.as_ref()?))).collect();
        outputs.sort_by_key(|(_, output)| matches!(output, Location::Files(_)));
        for (stage, output) in outputs {
            let machine = if let Location::Files(at) = output { at.machine.clone() } else { None };
            let (name, needs) = (format!("output {output}"), (0..stages.len()).collect());
            let tasks = vec![TaskKind::Publish { stage, machine }];
            stages.push(StageOutline { name, needs, tasks });
        }
        let (name, needs) = ("clearing".to_owned(), (0..stages.len()).collect());
        stages.push(StageOutline { name, needs, tasks: vec![TaskKind::Clear] });
        let near = self.tasks.iter().map(|task| task.near.clone()).enumerate();
        Outline {
            near: near.filter(|(_, members)| !members.is_empty()).collect(),
            ..Outline::new(stages)
        }
    }
}

fn tasks(
    stages: &[Stage],
    inputs: impl Iterator<Item = Vec<Source>>,
) -> Result<Vec<Task>, GraphError> {
    let mut tasks: Vec<Task> = Vec::new();
    for (stage, mut sources) in inputs.enumerate() {
        if let Some(partitions) = stages[stage].partitions {
            sources.extend((0..partitions).map(|_| Source::Partition));
        } else {
            for need in &stages[stage].needs {
                let earlier = (0..tasks.len()).filter(|task| tasks[*task].stage == *need);
                sources.extend(earlier.map(Source::Task));
            }
        }
        tasks.extend((0..).zip(sources).map(|(index, source)| Task {
            stage,
            index,
            source,
            near: Vec::new(),
        }));
        if tasks.len() > TASKS_MAX {
            return Err(GraphError::TaskCount(tasks.len()));
        }
    }
    Ok(tasks)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::splits::tests::file;

    fn copy() -> Graph {
        let (inputs, output) = (vec![Location::parse(b"in").unwrap()], Location::parse(b"o").ok());
        Graph::new(vec![Stage { name: "map".into(), inputs, output, ..Stage::default() }]).unwrap()
    }

    #[test]
    fn splits_grow_until_the_tasks_fit() {
        for extents in [vec![file(1 << 40, None)], vec![file(5, None); 30_000]] {
            let plan = Plan::new(&copy(), &[extents], 4, Some(1)).unwrap();
            assert!(
                (TASKS_MAX / 4..=TASKS_MAX).contains(&plan.tasks.len()),
                "{}",
                plan.tasks.len()
            );
        }
    }

    #[test]
    fn more_partitions_of_topics_than_tasks_are_refused() {
        let records = |partition| Records {
            topic: "t".into(),
            partition,
            offsets: 0..1,
            is_compacted: false,
        };
        let extents = (0..=TASKS_MAX as u32).map(records).map(Extent::Records).collect();
        let refused = Plan::new(&copy(), &[extents], 4, None);
        assert_eq!(refused, Err(GraphError::TaskCount(TASKS_MAX + 1)));
    }
}
