//! What operators ask: which workflows run, what they wait for, and how long queues are.

use crate::exchange::QueueLimits;
use crate::names::{self, Line, Part, last_number, line, part, parts};
use crate::namespaces;
use crate::reads::reading::ReadError;
use crate::records::{ActivityRecord, RunRecord, TimerRecord};
use crate::runs::run_ids::run_id;
use bytes::Bytes;
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};
use store::after_prefix;
use structures::limits::READ_FUEL;
use structures::{Reader, frame};

/// From this attempt on, something that is tried again does not get on.
const STUCK_ATTEMPTS: i32 = 5;
/// How long a task may wait for a worker.
const STUCK_MS: u64 = 60_000;
/// What is counted of a queue at most.
const COUNTED_MAX: usize = 100_000;

/// Of what a workflow waits for.
const TEXT_BYTES: usize = 1000;

/// The types of activities whose breaker is open, by their queues. Only the leader knows them.
pub type OpenBreakers = BTreeMap<String, BTreeSet<String>>;

type Result<T> = std::result::Result<T, ReadError>;

/// An open workflow, and what it waits for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OpenWorkflow {
    pub id: String,
    pub run_id: String,
    pub workflow_type: String,
    pub queue: String,
    pub started_ms: u64,
    pub waits_for: String,
    /// The queue of the task that it waits for, or else its own.
    pub task_queue: String,
    /// `None`: it is not stuck.
    pub stuck_reason: Option<StuckReason>,
}

impl OpenWorkflow {
    #[must_use]
    pub fn is_stuck(&self) -> bool {
        self.stuck_reason.is_some()
    }
}

/// Why a workflow is stuck.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StuckReason {
    /// Its workflow task or an activity fails again and again.
    Failures,
    NoWorker,
    OpenBreaker,
}

/// How long the lines of a task queue are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct QueueLength {
    pub workflow_tasks: usize,
    pub activity_tasks: usize,
    pub workers: usize,
}

fn number(reader: &Reader, namespace: &str) -> Result<u32> {
    let name = namespaces::or_default(namespace);
    match namespaces::read(reader, name)? {
        Some(known) => Ok(known.number),
        None => Err(ReadError::Refused(namespaces::unknown(name))),
    }
}

/// The names of all namespaces, in order.
///
/// # Errors
/// If the engine fails.
pub fn namespace_names(reader: &Reader) -> Result<Vec<String>> {
    namespaces::all(reader, "")?.map(|named| Ok(named?.0)).collect()
}

/// The limits of those queues of a namespace that have some.
///
/// # Errors
/// If there is no such namespace.
pub fn limited_queues(reader: &Reader, namespace: &str) -> Result<Vec<QueueLimits>> {
    let prefix = names::limits(number(reader, namespace)?, "");
    let mut queues = Vec::new();
    for pair in reader.scan(&prefix, &after_prefix(&prefix)) {
        queues.push(QueueLimits::decode(pair?.1).map_err(|_| reader.corrupt("limits of a queue"))?);
    }
    Ok(queues)
}

/// Open workflows at the date `now_ms`, the latest first, and whether there may be more.
///
/// # Errors
/// If there is no such namespace.
pub fn open_workflows(
    reader: &Reader,
    namespace: &str,
    only_stuck: bool,
    limit: usize,
    open_breakers: &OpenBreakers,
    now_ms: u64,
) -> Result<(Vec<OpenWorkflow>, bool)> {
    let runs = OpenRuns::of(reader, namespace, now_ms)?;
    let mut found = Vec::new();
    for name in runs.names(&Bytes::new()) {
        if frame::fuel_left() < READ_FUEL / 4 {
            return Ok((found, true));
        }
        let Some(workflow) = runs.describe(&name?, open_breakers)? else { continue };
        if only_stuck && !workflow.is_stuck() {
            continue;
        }
        if found.len() >= limit {
            return Ok((found, true));
        }
        found.push(workflow);
    }
    Ok((found, false))
}

/// The open runs of a namespace.
pub(crate) struct OpenRuns<'a> {
    reader: &'a Reader,
    namespace: u32,
    now_ms: u64,
}

/// What a run waits for.
struct Wait {
    text: String,
    /// The queue of the task.
    queue: Option<String>,
    stuck_reason: Option<StuckReason>,
}

impl Wait {
    fn ordinary(text: String) -> Wait {
        Wait { text, queue: None, stuck_reason: None }
    }
}

impl<'a> OpenRuns<'a> {
    /// The group's time stands still while nothing is decided, so a later `now_ms` counts.
    pub(crate) fn of(reader: &'a Reader, namespace: &str, now_ms: u64) -> Result<OpenRuns<'a>> {
        let now_ms = now_ms.max(reader.progress().time_ms);
        Ok(OpenRuns { reader, namespace: number(reader, namespace)?, now_ms })
    }

    /// Their names in lists, the latest first, from this name on.
    pub(crate) fn names(&self, from: &Bytes) -> impl Iterator<Item = Result<Bytes>> + use<'a> {
        let all = names::all_visible(self.namespace);
        let first_closed = [&all[..], &[1]].concat();
        self.reader.scan(from.max(&all), &first_closed).map(|pair| Ok(pair?.0))
    }

    pub(crate) fn describe(
        &self,
        name: &[u8],
        open_breakers: &OpenBreakers,
    ) -> Result<Option<OpenWorkflow>> {
        let run = last_number(name);
        let Some(record) = self.reader.get(&part(self.namespace, run, Part::Run, 0))? else {
            return Ok(None);
        };
        let record = RunRecord::decode(record).map_err(|_| self.reader.corrupt("a run"))?;
        let Wait { mut text, queue, stuck_reason } = self.wait(run, &record, open_breakers)?;
        text.truncate(text.floor_char_boundary(TEXT_BYTES));
        // A census keeps it.
        text.shrink_to_fit();
        Ok(Some(OpenWorkflow {
            id: record.workflow,
            run_id: run_id(record.created_ms, run),
            workflow_type: record.workflow_type,
            task_queue: queue.unwrap_or_else(|| record.queue.clone()),
            queue: record.queue,
            started_ms: record.created_ms,
            waits_for: text,
            stuck_reason,
        }))
    }

    fn is_long_ago(&self, at_ms: u64) -> bool {
        self.now_ms.saturating_sub(at_ms) > STUCK_MS
    }

    fn wait(&self, run: u64, record: &RunRecord, open_breakers: &OpenBreakers) -> Result<Wait> {
        let reader = self.reader;
        if let Some(task) = &record.task {
            let (text, stuck_reason) = if task.attempt >= STUCK_ATTEMPTS {
                let failed = task.attempt - 1;
                (
                    format!("its workflow task has failed {failed} times"),
                    Some(StuckReason::Failures),
                )
            } else if task.is_started() {
                (format!("worker {}", task.identity), None)
            } else {
                let stuck_reason =
                    self.is_long_ago(task.scheduled_ms).then_some(StuckReason::NoWorker);
                (format!("a worker for queue {}", task.queue), stuck_reason)
            };
            return Ok(Wait { text, queue: None, stuck_reason });
        }
        let prefix = parts(self.namespace, run, Part::Activity);
        let mut waiting = None;
        for pair in reader.scan(&prefix, &after_prefix(&prefix)) {
            let activity = ActivityRecord::decode(pair?.1);
            let activity = activity.map_err(|_| reader.corrupt("an activity"))?;
            let wait = self.wait_for_activity(activity, open_breakers);
            if wait.stuck_reason.is_some() {
                return Ok(wait);
            }
            waiting.get_or_insert(wait);
            if frame::fuel_left() < READ_FUEL / 4 {
                break;
            }
        }
        if let Some(waiting) = waiting {
            return Ok(waiting);
        }
        let prefix = parts(self.namespace, run, Part::Timer);
        let mut next_ms = u64::MAX;
        for pair in reader.scan(&prefix, &after_prefix(&prefix)) {
            let timer = TimerRecord::decode(pair?.1).map_err(|_| reader.corrupt("a timer"))?;
            next_ms = next_ms.min(timer.due_ms);
        }
        if let Ok(at) = jiff::Timestamp::from_second((next_ms / 1000) as i64) {
            return Ok(Wait::ordinary(format!("a timer until {at}")));
        }
        let waits = if record.children > 0 { "a child" } else { "a signal" };
        Ok(Wait::ordinary(waits.to_owned()))
    }

    fn wait_for_activity(&self, activity: ActivityRecord, open_breakers: &OpenBreakers) -> Wait {
        let (name, queue) = (&activity.activity_type, &activity.queue);
        let is_queued = activity.started_ms == 0 && activity.retried_ms == 0;
        let is_open = open_breakers.get(queue).is_some_and(|types| types.contains(name));
        let (text, stuck_reason) = if is_queued && is_open {
            let text = format!("the open breaker of queue {queue} for activity {name}");
            (text, Some(StuckReason::OpenBreaker))
        } else if activity.attempt >= STUCK_ATTEMPTS {
            let why = activity.last_failure.map(|failure| failure.message).unwrap_or_default();
            let failed = activity.attempt - 1;
            let text = format!("activity {name}, which has failed {failed} times: {why}");
            (text, Some(StuckReason::Failures))
        } else if is_queued && self.is_long_ago(activity.scheduled_ms) {
            (format!("a worker for activity {name} of queue {queue}"), Some(StuckReason::NoWorker))
        } else {
            (format!("activity {name}"), None)
        };
        Wait { text, queue: Some(activity.queue), stuck_reason }
    }
}

/// The limits of a task queue, and how long its lines are.
///
/// # Errors
/// If there is no such namespace.
pub fn queue(reader: &Reader, namespace: &str, queue: &str) -> Result<(QueueLimits, QueueLength)> {
    let number = number(reader, namespace)?;
    let limits = reader.get(&names::limits(number, queue))?;
    let limits = limits.map(QueueLimits::decode).transpose();
    let limits = limits.map_err(|_| reader.corrupt("limits of a queue"))?;
    let length = |of: Line| {
        let prefix = line(number, queue, of);
        reader.scan(&prefix, &after_prefix(&prefix)).take(COUNTED_MAX).count()
    };
    let lengths = QueueLength {
        workflow_tasks: length(Line::WorkflowTasks),
        activity_tasks: length(Line::ActivityTasks),
        workers: length(Line::WorkflowWorkers) + length(Line::ActivityWorkers),
    };
    Ok((limits.unwrap_or_default(), lengths))
}
