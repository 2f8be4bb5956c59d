//! Judges a job by its outputs and its history, without the driver's own fold.
//!
//! An output equals a sequential run. Each task contributes the attempt that completed first, and
//! no other. A directory is whole from the moment it appears. A job completes unless it is
//! cancelled or loses too many workers, and leaves an empty store.

use super::random_job::{Job, Line, command, input_line};
use crate::cluster::witness::Violation;
use mapreduce_jobs::attempt::AttemptId;
use mapreduce_jobs::location::Location;
use mapreduce_jobs::plan::{Plan, Source};
use std::collections::BTreeMap;
use temporal_api::history::v1::HistoryEvent;
use temporal_api::history::v1::history_event::Attributes as Event;

pub(super) const ENDS: &str = "a job ends";
const COMPLETES: &str = "a job with sound commands completes";
const SEQUENTIAL: &str = "an output equals a sequential run";
const ONE_ATTEMPT: &str = "each task contributes its first completion";
const WHOLE: &str = "an output appears whole";
const CLEARED: &str = "a job leaves an empty store";

/// What a closed history says.
pub(super) struct End {
    pub(super) outcome: Outcome,
    /// The first completion of each task.
    winners: BTreeMap<usize, AttemptId>,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Completed,
    Cancelled,
    Failed(String),
}

impl End {
    /// None while the workflow is open.
    pub(super) fn of(events: &[HistoryEvent]) -> Option<End> {
        let outcome = match events.last()?.attributes.as_ref()? {
            Event::WorkflowExecutionCompletedEventAttributes(_) => Outcome::Completed,
            Event::WorkflowExecutionCanceledEventAttributes(_) => Outcome::Cancelled,
            Event::WorkflowExecutionFailedEventAttributes(failed) => {
                Outcome::Failed(failed.failure.clone().unwrap_or_default().message)
            }
            _ => return None,
        };
        let (mut scheduled, mut winners) = (BTreeMap::new(), BTreeMap::new());
        for event in events {
            match &event.attributes {
                Some(Event::ActivityTaskScheduledEventAttributes(activity)) => {
                    let attempt = AttemptId::try_from(activity.activity_id.clone());
                    scheduled.insert(event.event_id, attempt.expect("the driver names it"));
                }
                Some(Event::ActivityTaskCompletedEventAttributes(completed)) => {
                    let attempt: AttemptId = scheduled[&completed.scheduled_event_id];
                    winners.entry(attempt.task).or_insert(attempt);
                }
                _ => {}
            }
        }
        Some(End { outcome, winners })
    }
}

/// What holds at any time, and for a job that has ended all the rest.
pub(super) fn check(job: &Job) -> Result<(), Violation> {
    let violation = |invariant, detail| Err(Violation { invariant, detail });
    let Job { plan, files, end } = job;
    for (place, directory) in &files.directories {
        let listed = directory.success.iter().flat_map(|manifest| &manifest.parts);
        if directory.success.is_none() || !listed.map(|it| &it.name).eq(directory.parts.keys()) {
            return violation(WHOLE, format!("{place} has {:?}", directory.parts.keys()));
        }
    }
    let Some(End { outcome, winners }) = end else { return Ok(()) };
    if matches!(outcome, Outcome::Failed(why) if !why.contains(" was lost ")) {
        return violation(COMPLETES, format!("{outcome:?}"));
    }
    let clearing = plan.outline().stages.iter().map(|stage| stage.tasks.len()).sum::<usize>() - 1;
    if winners.contains_key(&clearing) && !files.is_cleared {
        return violation(CLEARED, format!("it is {outcome:?}"));
    }
    for (stage, expected) in plan.stages.iter().zip(sequential_run(plan)) {
        let found: Option<Vec<&Line>> = match &stage.output {
            None => continue,
            Some(Location::Files(place)) => {
                files.directories.get(place).map(|it| it.parts.values().flatten().collect())
            }
            Some(table) => Some(files.rows.get(table).into_iter().flatten().collect()),
        };
        let mut stamps = found.iter().flatten().flat_map(|line| &line.stamps);
        if let Some(stamp) = stamps.find(|stamp| winners.get(&stamp.task) != Some(stamp)) {
            return violation(ONE_ATTEMPT, format!("{} has lines of attempt {stamp}", stage.name));
        }
        let (found, expected) = (found.map(sorted_numbers), sorted_numbers(&expected));
        let is_right = match (outcome, &found) {
            (Outcome::Completed, _) => found.as_ref() == Some(&expected),
            (Outcome::Cancelled, _) => found.as_ref().is_none_or(Vec::is_empty),
            // Some of the rows may have arrived, each once.
            (Outcome::Failed(_), _) => {
                let mut left = expected.iter();
                found.iter().flatten().all(|number| left.any(|other| other == number))
            }
        };
        if !is_right {
            let detail = format!("{} of a job that is {outcome:?}: {found:?}", stage.name);
            return violation(SEQUENTIAL, format!("{detail}, not {expected:?}"));
        }
    }
    Ok(())
}

/// The lines of each stage, if it handles them all at once.
fn sequential_run(plan: &Plan) -> Vec<Vec<Line>> {
    let mut results: Vec<Vec<Line>> = Vec::new();
    for (index, stage) in plan.stages.iter().enumerate() {
        let mut sources = plan.tasks.iter().filter(|task| task.stage == index);
        let bytes = sources.find_map(|task| match &task.source {
            Source::Splits { splits, .. } => Some(splits[0].file.bytes),
            _ => None,
        });
        let read = (0..bytes.unwrap_or(0)).map(|offset| input_line(index, offset));
        let lines = read.chain(stage.needs.iter().flat_map(|need| results[*need].clone()));
        results.push(command(plan, index, lines.collect()));
    }
    results
}

fn sorted_numbers<'a>(lines: impl IntoIterator<Item = &'a Line>) -> Vec<u64> {
    let mut numbers: Vec<u64> = lines.into_iter().map(|line| line.number).collect();
    numbers.sort_unstable();
    numbers
}
