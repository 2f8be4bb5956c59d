//! Event Sourcing: the state of a job is a fold over the history of its workflow.
//!
//! The driver reads its earlier choices from the events and never replays code, so its rules may
//! change between releases. Invariant: the winner of a task is the first completion in the history,
//! and never changes. Not here: what to do next (`driver`).

use crate::assignment::{ROSTER_SIGNAL, Roster, Worker, machine_of};
use crate::attempt::{AttemptError, AttemptId, Counters, Part, Report};
use crate::limits::{
    COUNTERS_MAX, FAILURES_MAX, HISTORY_BYTES_MAX, HISTORY_EVENTS_MAX, LOSSES_MAX,
};
use crate::outline::{Outline, TaskKind};
use crate::payload::{self, milliseconds};
use mutants::{Bug, planted};
use std::collections::BTreeMap;
use std::ops::Range;
use temporal_api::enums::v1::TimeoutType;
use temporal_api::failure::v1::failure::FailureInfo;
use temporal_api::history::v1::history_event::Attributes as Event;
use temporal_api::history::v1::{ActivityTaskScheduledEventAttributes, HistoryEvent};

pub struct JobState {
    pub outline: Outline,
    pub stages: Vec<StageState>,
    pub tasks: Vec<TaskState>,
    /// Of the winners.
    pub counters: Counters,
    /// Attempts that took the place of another one, and those that ran beside another one.
    pub repeated: u32,
    pub backups: u32,
    /// How the workflow has closed.
    pub ending: Option<Ending>,
    /// Why no further task starts.
    pub(crate) stopped: Option<Ending>,
    is_cancel_asked: bool,
    pub(crate) open: BTreeMap<AttemptId, OpenAttempt>,
    /// When each timer fires, by the id of its event.
    pub(crate) timers: BTreeMap<i64, u64>,
    pub(crate) roster: Option<Vec<Worker>>,
    /// By queue: attempts that ended without a win.
    pub(crate) setbacks: BTreeMap<String, u32>,
    pub(crate) next_event_id: i64,
    pub(crate) started_ms: u64,
    pub(crate) now_ms: u64,
}

pub struct StageState {
    pub tasks: Range<usize>,
    /// How long each winner took, in ascending order.
    pub durations_ms: Vec<u64>,
}

#[derive(Default)]
pub struct TaskState {
    pub stage: usize,
    pub winner: Option<Winner>,
    /// Attempts so far, and those of them that are open.
    pub attempts: u32,
    pub(crate) open: u32,
    pub(crate) failures: u32,
    pub(crate) losses: u32,
    /// Attempts that no worker began in time.
    pub(crate) unstarted: u32,
    /// The machine of its last failure.
    pub(crate) failed_on: Option<String>,
}

pub struct Winner {
    pub attempt: AttemptId,
    pub report: Report,
}

pub(crate) struct OpenAttempt {
    pub(crate) queue: String,
    /// None until the history has the event that scheduled it.
    pub(crate) event_id: Option<i64>,
    pub(crate) since_ms: u64,
    pub(crate) is_cancelled: bool,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
    Completed,
    Failed(String),
    Cancelled,
}

/// An attempt has ended, and its task runs again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repetition {
    pub task: usize,
    pub cause: AttemptError,
}

impl JobState {
    /// The state after the first event. None if that does not begin a job.
    pub fn begin(first: &HistoryEvent) -> Option<JobState> {
        let Some(Event::WorkflowExecutionStartedEventAttributes(start)) = &first.attributes else {
            return None;
        };
        let outline = payload::decode(start.input.as_ref()).filter(Outline::is_sound)?;
        let (mut stages, mut tasks) = (Vec::new(), Vec::new());
        for (stage, of) in outline.stages.iter().enumerate() {
            let range = tasks.len()..tasks.len() + of.tasks.len();
            tasks.extend(range.clone().map(|_| TaskState { stage, ..TaskState::default() }));
            stages.push(StageState { tasks: range, durations_ms: Vec::new() });
        }
        Some(JobState {
            outline,
            stages,
            tasks,
            counters: Counters::new(),
            repeated: 0,
            backups: 0,
            ending: None,
            stopped: None,
            is_cancel_asked: false,
            open: BTreeMap::new(),
            timers: BTreeMap::new(),
            roster: None,
            setbacks: BTreeMap::new(),
            next_event_id: 2,
            started_ms: time_ms(first),
            now_ms: time_ms(first),
        })
    }

    pub fn kind(&self, task: usize) -> &TaskKind {
        let stage = self.tasks[task].stage;
        &self.outline.stages[stage].tasks[task - self.stages[stage].tasks.start]
    }

    /// What users call a task, such as `map 9`.
    pub fn task_name(&self, task: usize) -> String {
        let stage = self.tasks[task].stage;
        let name = &self.outline.stages[stage].name;
        let index = task - self.stages[stage].tasks.start;
        if self.kind(task).is_command() { format!("{name} {index}") } else { name.clone() }
    }

    pub fn is_complete(&self, stage: usize) -> bool {
        self.stages[stage].durations_ms.len() == self.stages[stage].tasks.len()
    }

    /// The lines of a task's winner.
    pub fn part(&self, task: usize) -> Option<Part> {
        let Winner { attempt, report } = self.tasks[task].winner.as_ref()?;
        Some(Part { attempt: *attempt, bytes: report.bytes, checksum: report.checksum })
    }

    /// Folds the next event in. One that it has had is ignored.
    pub fn apply(&mut self, event: &HistoryEvent) -> Vec<Repetition> {
        if event.event_id < self.next_event_id {
            return Vec::new();
        }
        self.next_event_id = event.event_id + 1;
        self.now_ms = self.now_ms.max(time_ms(event));
        match &event.attributes {
            Some(Event::WorkflowExecutionSignaledEventAttributes(signal))
                if signal.signal_name == ROSTER_SIGNAL =>
            {
                let roster = payload::decode(signal.input.as_ref());
                roster.map(|roster| self.on_roster(roster)).unwrap_or_default()
            }
            Some(attributes) => {
                self.on_workflow_event(event.event_id, attributes);
                self.on_attempt_event(event.event_id, attributes).into_iter().collect()
            }
            None => Vec::new(),
        }
    }

    fn on_workflow_event(&mut self, id: i64, event: &Event) {
        match event {
            Event::TimerStartedEventAttributes(timer) => {
                let after = timer.start_to_fire_timeout.unwrap_or_default();
                let after_ms = milliseconds(after.seconds, after.nanos);
                self.timers.insert(id, self.now_ms.saturating_add(after_ms));
            }
            Event::TimerFiredEventAttributes(fired) => {
                self.timers.remove(&fired.started_event_id);
            }
            Event::WorkflowTaskStartedEventAttributes(task)
                if id > HISTORY_EVENTS_MAX || task.history_size_bytes > HISTORY_BYTES_MAX =>
            {
                let why = "the job's history is full: use fewer and larger tasks";
                self.stop(Ending::Failed(why.to_owned()));
            }
            Event::WorkflowExecutionCancelRequestedEventAttributes(_) => {
                self.is_cancel_asked = true;
                self.cancel_if_possible();
            }
            Event::WorkflowExecutionCompletedEventAttributes(_) => {
                self.ending = Some(Ending::Completed);
            }
            Event::WorkflowExecutionCanceledEventAttributes(_) => {
                self.ending = Some(Ending::Cancelled);
            }
            Event::WorkflowExecutionFailedEventAttributes(failed) => {
                let why = failed.failure.clone().unwrap_or_default().message;
                self.ending = Some(Ending::Failed(why));
            }
            Event::WorkflowExecutionTerminatedEventAttributes(ended) => {
                self.ending = Some(Ending::Failed(format!("it was terminated: {}", ended.reason)));
            }
            Event::WorkflowExecutionTimedOutEventAttributes(_) => {
                self.ending = Some(Ending::Failed("no worker has finished it in time".to_owned()));
            }
            _ => {}
        }
    }

    fn on_attempt_event(&mut self, id: i64, event: &Event) -> Option<Repetition> {
        match event {
            Event::ActivityTaskScheduledEventAttributes(scheduled) => {
                self.on_scheduled(id, scheduled);
                None
            }
            Event::ActivityTaskCancelRequestedEventAttributes(asked) => {
                let attempt = self.scheduled_by(asked.scheduled_event_id)?;
                self.open.get_mut(&attempt)?.is_cancelled = true;
                None
            }
            Event::ActivityTaskCompletedEventAttributes(completed) => {
                let attempt = self.scheduled_by(completed.scheduled_event_id)?;
                let Some(report) = payload::decode(completed.result.as_ref()) else {
                    let why = "its worker's report cannot be read".to_owned();
                    return self.on_error(attempt, AttemptError::Failed(why));
                };
                self.on_completed(attempt, report);
                None
            }
            Event::ActivityTaskFailedEventAttributes(failed) => {
                let error = payload::decode_error(failed.failure.clone().unwrap_or_default());
                self.on_error(self.scheduled_by(failed.scheduled_event_id)?, error)
            }
            Event::ActivityTaskTimedOutEventAttributes(late) => {
                let attempt = self.scheduled_by(late.scheduled_event_id)?;
                let info = late.failure.as_ref().and_then(|failure| failure.failure_info.as_ref());
                if matches!(info, Some(FailureInfo::TimeoutFailureInfo(info))
                    if info.timeout_type() == TimeoutType::ScheduleToStart)
                {
                    self.close_without_win(attempt);
                    self.tasks[attempt.task].unstarted += 1;
                    self.cancel_if_possible();
                    return None;
                }
                let why = format!("its worker {} is silent", self.open[&attempt].queue);
                self.on_error(attempt, AttemptError::Lost(why))
            }
            Event::ActivityTaskCanceledEventAttributes(cancelled) => {
                self.close_without_win(self.scheduled_by(cancelled.scheduled_event_id)?);
                None
            }
            _ => None,
        }
    }

    fn on_scheduled(&mut self, event_id: i64, scheduled: &ActivityTaskScheduledEventAttributes) {
        let Ok(attempt) = AttemptId::try_from(scheduled.activity_id.clone()) else { return };
        if attempt.task >= self.tasks.len() {
            return;
        }
        if !self.open.contains_key(&attempt) {
            self.open_attempt(attempt, scheduled.task_queue.clone().unwrap_or_default().name);
        }
        let now_ms = self.now_ms;
        self.open.entry(attempt).and_modify(|open| {
            (open.event_id, open.since_ms) = (Some(event_id), now_ms);
        });
    }

    /// The driver calls this when it decides, before the history has the event.
    pub(crate) fn open_attempt(&mut self, attempt: AttemptId, queue: String) {
        let task = &mut self.tasks[attempt.task];
        self.backups += u32::from(task.open > 0);
        task.attempts = task.attempts.max(attempt.number);
        task.open += 1;
        let open =
            OpenAttempt { queue, event_id: None, since_ms: self.now_ms, is_cancelled: false };
        self.open.insert(attempt, open);
    }

    fn scheduled_by(&self, event_id: i64) -> Option<AttemptId> {
        self.open.iter().find(|(_, open)| open.event_id == Some(event_id)).map(|(id, _)| *id)
    }

    fn close(&mut self, attempt: AttemptId) -> OpenAttempt {
        self.tasks[attempt.task].open -= 1;
        self.open.remove(&attempt).expect("only open attempts end")
    }

    fn close_without_win(&mut self, attempt: AttemptId) -> OpenAttempt {
        let closed = self.close(attempt);
        *self.setbacks.entry(closed.queue.clone()).or_default() += 1;
        closed
    }

    fn on_completed(&mut self, attempt: AttemptId, mut report: Report) {
        if let Some(winner) = &mut self.tasks[attempt.task].winner {
            if planted(Bug::LaterCompletionWins) {
                *winner = Winner { attempt, report };
            }
            self.close_without_win(attempt);
            return;
        }
        let duration_ms = self.now_ms - self.close(attempt).since_ms;
        for (name, amount) in std::mem::take(&mut report.counters) {
            let sum = self.counters.entry(name).or_default();
            *sum = sum.saturating_add(amount);
        }
        if self.counters.len() > COUNTERS_MAX {
            self.stop(Ending::Failed(format!("a job has at most {COUNTERS_MAX} counters")));
        }
        let task = &mut self.tasks[attempt.task];
        task.winner = Some(Winner { attempt, report });
        let durations = &mut self.stages[task.stage].durations_ms;
        durations.insert(durations.partition_point(|other| *other < duration_ms), duration_ms);
    }

    fn on_error(&mut self, attempt: AttemptId, cause: AttemptError) -> Option<Repetition> {
        let closed = self.close_without_win(attempt);
        let task = &mut self.tasks[attempt.task];
        if task.winner.is_some() {
            return None;
        }
        let verdict = match cause {
            AttemptError::Final(_) => {
                task.failures = FAILURES_MAX;
                "failed".to_owned()
            }
            AttemptError::Failed(_) => {
                task.failures += 1;
                task.failed_on = Some(machine_of(&closed.queue).to_owned());
                format!("failed {FAILURES_MAX} times")
            }
            AttemptError::Lost(_) => {
                task.losses += 1;
                format!("was lost {LOSSES_MAX} times")
            }
        };
        let (is_given_up, runs_again) = (task.is_given_up(), task.open == 0);
        // The outputs are whole even if the store cannot be cleared.
        if is_given_up && *self.kind(attempt.task) != TaskKind::Clear {
            let name = self.task_name(attempt.task);
            self.stop(Ending::Failed(format!("{name} {verdict}: {cause}")));
        }
        let runs_again = runs_again && !is_given_up && self.stopped.is_none();
        self.repeated += u32::from(runs_again);
        runs_again.then_some(Repetition { task: attempt.task, cause })
    }

    fn on_roster(&mut self, roster: Roster) -> Vec<Repetition> {
        let queues: Vec<String> = roster.workers.iter().map(Worker::queue).collect();
        let gone = self.open.iter().filter(|(_, open)| !queues.contains(&open.queue));
        let gone: Vec<AttemptId> = gone.map(|(attempt, _)| *attempt).collect();
        self.roster = Some(roster.workers);
        if roster.is_restart {
            gone.into_iter().for_each(|attempt| drop(self.close(attempt)));
            return Vec::new();
        }
        let cause = AttemptError::Lost("its worker has ended".to_owned());
        gone.into_iter().filter_map(|attempt| self.on_error(attempt, cause.clone())).collect()
    }

    /// Rows that have arrived cannot be taken back, so a commit that may have begun goes on.
    fn cancel_if_possible(&mut self) {
        let is_publishing = self.tasks.iter().enumerate().any(|(task, state)| {
            state.attempts > state.unstarted && matches!(self.kind(task), TaskKind::Publish { .. })
        });
        if self.is_cancel_asked && !is_publishing {
            self.stop(Ending::Cancelled);
        }
    }

    /// The first reason counts.
    fn stop(&mut self, ending: Ending) {
        self.stopped.get_or_insert(ending);
    }
}

impl TaskState {
    pub(crate) fn is_given_up(&self) -> bool {
        self.failures >= FAILURES_MAX || self.losses >= LOSSES_MAX
    }
}

fn time_ms(event: &HistoryEvent) -> u64 {
    event.event_time.map_or(0, |time| milliseconds(time.seconds, time.nanos))
}
