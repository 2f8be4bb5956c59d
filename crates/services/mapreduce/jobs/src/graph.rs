//! The stages of a job and what each needs: a directed acyclic graph.
//!
//! Invariant of a [`Graph`]: a stage comes after all that it needs, and its lines are used.

use crate::limits::{NAME_BYTES_MAX, PARTITIONS_MAX, STAGES_MAX, TASKS_MAX};
use crate::location::{Location, Place, is_name};
pub use mapreduce_sorting::line_filter::TextOptions;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// One stage. `Need` is a name as the user wrote it, or an index into the graph.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stage<Need = usize> {
    pub name: String,
    pub inputs: Vec<Location>,
    pub needs: Vec<Need>,
    /// Whether its lines arrive by partition, and sorted by key.
    pub is_grouped: bool,
    /// Of a grouped stage; by default one for each slot.
    pub partitions: Option<u32>,
    /// Without one, lines pass unchanged.
    pub command: Option<String>,
    /// Runs on its sorted lines, before a grouped stage gets them.
    pub combiner: Option<String>,
    pub output: Option<Location>,
    #[serde(default, skip_serializing_if = "TextOptions::is_plain")]
    pub text: TextOptions,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Graph {
    stages: Vec<Stage>,
}

/// What the user has to correct.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GraphError {
    Location { given: String, expected: &'static str },
    Stage { name: String, problem: &'static str },
    UnknownNeed { stage: String, need: String },
    Cycle(Vec<String>),
    OutputTwice(Location),
    StageCount(usize),
    TaskCount(usize),
}

impl Graph {
    /// Checks and orders the stages. The inputs of a grouped stage get a stage of their own, which
    /// sorts them.
    pub fn new(stages: Vec<Stage<String>>) -> Result<Graph, GraphError> {
        if !(1..=STAGES_MAX).contains(&stages.len()) {
            return Err(GraphError::StageCount(stages.len()));
        }
        let mut outputs: Vec<&Place> = Vec::new();
        for stage in &stages {
            check(stage, &stages)?;
            let Some(Location::Files(output)) = &stage.output else { continue };
            if let Some(outer) = outputs.iter().find_map(|other| outer(output, other)) {
                return Err(GraphError::OutputTwice(Location::Files(outer.clone())));
            }
            outputs.push(output);
        }
        let (mut waiting, mut graph) = (stages, Graph { stages: Vec::new() });
        let mut indexes = BTreeMap::new();
        while !waiting.is_empty() {
            let is_ready =
                |stage: &Stage<String>| stage.needs.iter().all(|need| indexes.contains_key(need));
            let Some(ready) = waiting.iter().position(is_ready) else {
                return Err(GraphError::Cycle(cycle(&waiting)));
            };
            let stage = waiting.remove(ready);
            let needs = stage.needs.iter().map(|need| indexes[need]).collect();
            let name = stage.name.clone();
            graph.add(stage, needs);
            indexes.insert(name, graph.stages.len() - 1);
        }
        Ok(graph)
    }

    pub fn stages(&self) -> &[Stage] {
        &self.stages
    }

    fn add(&mut self, stage: Stage<String>, mut needs: Vec<usize>) {
        let Stage { name, mut inputs, is_grouped, partitions, command, combiner, output, .. } =
            stage;
        let mut text = stage.text;
        if is_grouped && !inputs.is_empty() {
            needs.push(self.stages.len());
            let (name, inputs) = (format!("{name}/read"), std::mem::take(&mut inputs));
            self.stages.push(Stage {
                name,
                inputs,
                text: std::mem::take(&mut text),
                ..Stage::default()
            });
        }
        let stage =
            Stage { name, inputs, needs, is_grouped, partitions, command, combiner, output, text };
        self.stages.push(stage);
    }
}

/// Of two places, the one that is or contains the other.
fn outer<'a>(one: &'a Place, other: &'a Place) -> Option<&'a Place> {
    let contains = |outer: &Place, inner: &Place| {
        let rest = inner.path.0.strip_prefix(&outer.path.0[..]);
        outer.machine == inner.machine && matches!(rest, Some([] | [b'/', ..]))
    };
    if contains(one, other) { Some(one) } else { contains(other, one).then_some(other) }
}

fn check(stage: &Stage<String>, all: &[Stage<String>]) -> Result<(), GraphError> {
    let named = |name: &String| all.iter().filter(|other| other.name == *name).count();
    if let Some(need) = stage.needs.iter().find(|need| named(need) == 0) {
        return Err(GraphError::UnknownNeed { stage: stage.name.clone(), need: need.clone() });
    }
    let readers = || all.iter().filter(|other| other.needs.contains(&stage.name));
    let is_files = |input: &Location| matches!(input, Location::Files(_));
    const _: () = assert!(NAME_BYTES_MAX == 64 && PARTITIONS_MAX == 256, "the texts name them");
    let problem = if !is_name(&stage.name) || stage.name.len() > NAME_BYTES_MAX {
        "needs a name of at most 64 letters, digits, dots, dashes and underscores"
    } else if named(&stage.name) > 1 {
        "is there twice"
    } else if stage.inputs.is_empty() && stage.needs.is_empty() {
        "reads nothing: give it inputs or needs"
    } else if stage.needs.iter().collect::<BTreeSet<_>>().len() < stage.needs.len() {
        "needs a stage twice"
    } else if stage.output.is_none() && readers().next().is_none() {
        "has no output, and no stage needs it"
    } else if stage.partitions.is_some() && !stage.is_grouped {
        "has partitions, but is not grouped"
    } else if stage.partitions.is_some_and(|count| !(1..=PARTITIONS_MAX).contains(&count)) {
        "can have 1 to 256 partitions"
    } else if stage.combiner.is_some() && !readers().any(|reader| reader.is_grouped) {
        "has a combiner, but no grouped stage needs it"
    } else if !stage.text.is_plain() && !stage.inputs.iter().any(is_files) {
        "is to skip headers or normalize text, but reads no files"
    } else if stage.command.iter().chain(&stage.combiner).any(|text| text.trim().is_empty()) {
        "has an empty command"
    } else {
        return Ok(());
    };
    Err(GraphError::Stage { name: stage.name.clone(), problem })
}

/// Each of these stages needs another one of them.
fn cycle(waiting: &[Stage<String>]) -> Vec<String> {
    let (mut path, mut stage) = (Vec::new(), &waiting[0]);
    loop {
        let seen = path.iter().position(|name| *name == stage.name);
        path.push(stage.name.clone());
        if let Some(start) = seen {
            return path.split_off(start);
        }
        let next = waiting.iter().find(|other| stage.needs.contains(&other.name));
        stage = next.expect("otherwise it would be ready");
    }
}

impl fmt::Display for GraphError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GraphError::Location { given, expected } => write!(f, "{given:?} should be {expected}"),
            GraphError::Stage { name, problem } => write!(f, "stage {name:?} {problem}"),
            GraphError::UnknownNeed { stage, need } => {
                write!(f, "stage {stage:?} needs {need:?}, and there is no such stage")
            }
            GraphError::Cycle(names) => {
                write!(f, "the stages form a cycle: {}", names.join(" needs "))
            }
            GraphError::OutputTwice(output) => write!(f, "two stages write to {output}"),
            GraphError::StageCount(count) => {
                write!(f, "a job has 1 to {STAGES_MAX} stages, not {count}")
            }
            GraphError::TaskCount(count) => {
                write!(f, "a job has at most {TASKS_MAX} tasks, and this one needs {count}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stage(name: &str, needs: &[&str], output: Option<&str>) -> Stage<String> {
        let location = |text: &str| Location::parse(text.as_bytes()).unwrap();
        Stage {
            name: name.to_owned(),
            inputs: if needs.is_empty() { vec![location("in")] } else { Vec::new() },
            needs: needs.iter().map(|need| (*need).to_owned()).collect(),
            output: output.map(location),
            ..Stage::default()
        }
    }

    #[test]
    fn stages_follow_what_they_need_and_grouped_inputs_get_a_stage() {
        let mut join = stage("join", &["users"], Some("out"));
        (join.is_grouped, join.inputs) = (true, vec![Location::Topic("clicks".to_owned())]);
        let graph = Graph::new(vec![join, stage("users", &[], None)]).unwrap();
        let names: Vec<&str> = graph.stages.iter().map(|stage| stage.name.as_str()).collect();
        assert_eq!(names, ["users", "join/read", "join"]);
        assert_eq!((&graph.stages[2].needs[..], graph.stages[2].inputs.len()), (&[0, 1][..], 0));
    }

    #[test]
    fn mistakes_are_refused_by_name() {
        let refused = |stages: &[Stage<String>], words: &str| {
            let sentence = Graph::new(stages.to_vec()).unwrap_err().to_string();
            assert!(sentence.contains(words), "{sentence}");
        };
        let (a, b) = (stage("a", &["b"], None), stage("b", &["a"], None));
        refused(&[stage("c", &["a"], Some("out")), a, b], "cycle: a needs b needs a");
        refused(&[stage("a", &["x"], Some("out"))], "no such stage");
        refused(&[stage("a", &[], None)], "has no output");
        refused(&[stage("a", &[], Some("out")), stage("b", &[], Some("out"))], "write to out");
        refused(&[stage("a", &[], Some("r/sub")), stage("b", &[], Some("r"))], "write to r");
        Graph::new(vec![stage("a", &[], Some("r2")), stage("b", &[], Some("r"))]).unwrap();
        refused(&[stage("$(a)", &[], Some("out"))], "needs a name");
        refused(&[stage("a", &[], None), stage("b", &["a", "a"], Some("out"))], "a stage twice");
        let (text, inputs) = (
            TextOptions { normalizes: false, skips_header: true },
            vec![Location::Topic("t".into())],
        );
        refused(&[Stage { text, inputs, ..stage("a", &[], Some("out")) }], "reads no files");
        refused(&[Stage { partitions: Some(2), ..stage("a", &[], Some("out")) }], "not grouped");
        refused(
            &[Stage { combiner: Some("cat".into()), ..stage("a", &[], Some("o")) }],
            "combiner",
        );
        refused(&vec![stage("a", &[], Some("out")); STAGES_MAX + 1], "1 to 100 stages");
    }
}
