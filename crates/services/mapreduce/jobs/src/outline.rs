//! The input of a job's workflow: what the driver has to know of the plan.
//!
//! Tasks are numbered through all stages, so those of the plan have the same numbers here.

use crate::limits::TIMEOUT_MS;
use crate::location::Place;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outline {
    /// Workers obey only the plan with this digest, so a writer of the store can run no command.
    pub plan_digest: String,
    pub stages: Vec<StageOutline>,
    /// Whether slow attempts get backups.
    pub has_backups: bool,
    #[serde(rename = "patience_ms")]
    pub timeout_ms: u64,
    /// By task: the members that have a copy of its input.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub near: BTreeMap<usize, Vec<String>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StageOutline {
    pub name: String,
    /// Earlier stages.
    pub needs: Vec<usize>,
    pub tasks: Vec<TaskKind>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TaskKind {
    /// Reads inputs of the job, on this machine or on any.
    Read(Option<String>),
    /// Reads the lines of this task.
    Follow(usize),
    /// Reads a partition of all tasks of the needed stages.
    Merge,
    /// Commits the output of a stage.
    Publish { stage: usize, machine: Option<String> },
    /// Clears the store. It also runs after a failure.
    Clear,
    /// Lists the files that a pattern matches, before there is a plan.
    List(Place),
    /// Checks that an output can be made, before there is a plan. The job's own output passes,
    /// and is listed in the report's files.
    Vacant(Place),
}

impl Outline {
    pub fn new(stages: Vec<StageOutline>) -> Outline {
        Outline {
            plan_digest: String::new(),
            stages,
            has_backups: true,
            timeout_ms: TIMEOUT_MS,
            near: BTreeMap::new(),
        }
    }

    /// Whether it refers only to earlier stages and tasks. Any client may have written it.
    pub(crate) fn is_sound(&self) -> bool {
        let mut earlier_tasks = 0;
        for (index, stage) in self.stages.iter().enumerate() {
            let is_sound = |task: &TaskKind| match task {
                TaskKind::Follow(task) => *task < earlier_tasks,
                TaskKind::Publish { stage, .. } => *stage < index,
                _ => true,
            };
            if stage.needs.iter().any(|need| *need >= index) || !stage.tasks.iter().all(is_sound) {
                return false;
            }
            earlier_tasks += stage.tasks.len();
        }
        (10..=100 * TIMEOUT_MS).contains(&self.timeout_ms)
    }
}

impl TaskKind {
    /// The machine on which it must run.
    pub fn machine(&self) -> Option<&str> {
        match self {
            TaskKind::Read(machine) | TaskKind::Publish { machine, .. } => machine.as_deref(),
            TaskKind::List(place) | TaskKind::Vacant(place) => place.machine.as_deref(),
            TaskKind::Follow(_) | TaskKind::Merge | TaskKind::Clear => None,
        }
    }

    /// Whether it runs the user's command.
    pub fn is_command(&self) -> bool {
        matches!(self, TaskKind::Read(_) | TaskKind::Follow(_) | TaskKind::Merge)
    }
}
