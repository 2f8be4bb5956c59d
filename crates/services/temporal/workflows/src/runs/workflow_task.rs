//! Durable execution: a worker is asked to go on with a run, by workflow tasks.
//!
//! A task is scheduled, started, and then completed, failed or out of time. The event of its start
//! is written when it ends, because until then the worker may turn out to have left. From the
//! second attempt on, nothing is written of a task that fails. What comes from outside while a task
//! is started waits for its end ([`hear`]).

use crate::events::{Event, SERVER_IDENTITY, duration};
use crate::exchange::{Answer, Given, GivenKind};
use crate::failure::Result;
use crate::limits::{
    BUFFERED_BYTES, BUFFERED_EVENTS, BYTES_SUGGESTED, EXTRA_TASK_TIME, EXTRA_TASK_TIME_MAX,
    HISTORY_BYTES, HISTORY_EVENTS,
};
use crate::names::{Due, DueAt, Line, Part, parts};
use crate::namespaces;
use crate::queues::priority::Priority;
use crate::records::{ChildRecord, QueuedTask, QueuedWorker, TaskRecord};
use crate::runs::closing;
use crate::runs::held_signals;
use crate::runs::reported_problems;
use crate::runs::run::Run;
use crate::runs::starts::end_delay;
use crate::versioning::routing::{self, line_of};
use crate::work::Work;
use mutants::{Bug, planted};
use prost::Message;
use std::collections::BTreeMap;
use store::after_prefix;
use temporal_api::common::v1::WorkerVersionStamp;
use temporal_api::enums::v1::{
    SuggestContinueAsNewReason as Length, TaskQueueKind, TimeoutType,
    WorkflowExecutionStatus as Status, WorkflowTaskFailedCause,
};
use temporal_api::history::v1::history_event::Attributes;
use temporal_api::history::v1::{
    History, HistoryEvent, WorkflowExecutionTerminatedEventAttributes,
    WorkflowTaskFailedEventAttributes, WorkflowTaskScheduledEventAttributes,
    WorkflowTaskStartedEventAttributes, WorkflowTaskTimedOutEventAttributes,
};
use temporal_api::taskqueue::v1::TaskQueue;

/// Adds events that no worker has caused, and has a worker told of them.
pub(crate) fn hear(work: &mut Work<'_>, run: &mut Run, events: Vec<Event>) -> Result<()> {
    let events = events.into_iter().map(|event| event.at(0, work.now_ms)).collect();
    hear_dated(work, run, events)
}

/// As [`hear`], for events that have their dates.
pub(crate) fn hear_dated(
    work: &mut Work<'_>,
    run: &mut Run,
    events: Vec<HistoryEvent>,
) -> Result<()> {
    if !run.is_open() {
        return Ok(());
    }
    if run.record.task.as_ref().is_some_and(TaskRecord::is_started) {
        return buffer(work, run, events);
    }
    append(work, run, events)?;
    if end_if_too_long(work, run)? {
        return Ok(());
    }
    schedule(work, run, None).map(drop)
}

/// Terminates a run whose history has reached its limits. Returns whether it has.
pub(crate) fn end_if_too_long(work: &mut Work<'_>, run: &mut Run) -> Result<bool> {
    let (events, bytes) = (run.record.next_event_id, run.record.history_bytes);
    if events <= HISTORY_EVENTS && bytes <= HISTORY_BYTES {
        return Ok(false);
    }
    abandon(work, run)?;
    let terminated = WorkflowExecutionTerminatedEventAttributes {
        reason: format!(
            "its history has more than {HISTORY_EVENTS} events or {HISTORY_BYTES} bytes"
        ),
        identity: SERVER_IDENTITY.to_owned(),
        ..WorkflowExecutionTerminatedEventAttributes::default()
    };
    closing::close(work, run, Status::Terminated, terminated.into(), false)?;
    Ok(true)
}

/// Adds an event that no worker needs to be told of. A task that waits may be for others now.
pub(crate) fn note(work: &mut Work<'_>, run: &mut Run, event: Event) -> Result<()> {
    if run.record.task.as_ref().is_some_and(TaskRecord::is_started) {
        return buffer(work, run, vec![event.at(0, work.now_ms)]);
    }
    append(work, run, vec![event.at(0, work.now_ms)])?;
    give_back(work, run)
}

fn buffer(work: &mut Work<'_>, run: &mut Run, events: Vec<HistoryEvent>) -> Result<()> {
    let history = History { events };
    run.record.buffered += history.events.len() as u32;
    run.record.buffered_bytes += history.encoded_len() as u32;
    let number = work.number();
    work.put(run.part(Part::Buffered, number), &history);
    let is_full =
        run.record.buffered > BUFFERED_EVENTS || run.record.buffered_bytes > BUFFERED_BYTES;
    if is_full {
        fail(work, run, Reason::Failed(Box::new(cut_short())))?;
    }
    Ok(())
}

/// The events that wait, each with the name of its record. Results come last.
pub(crate) fn buffered(work: &Work<'_>, run: &Run) -> Result<Vec<(bytes::Bytes, HistoryEvent)>> {
    if run.record.buffered == 0 {
        return Ok(Vec::new());
    }
    let prefix = parts(run.namespace, run.number, Part::Buffered);
    let (mut others, mut results) = (Vec::new(), Vec::new());
    for pair in work.draft.scan(&prefix, &after_prefix(&prefix)) {
        let (name, record) = pair?;
        let history: History = work.decode(record, "events that wait")?;
        for event in history.events {
            let events = if is_result(&event) { &mut results } else { &mut others };
            events.push((name.clone(), event));
        }
    }
    others.append(&mut results);
    Ok(others)
}

fn is_result(event: &HistoryEvent) -> bool {
    matches!(
        event.attributes,
        Some(
            Attributes::ActivityTaskCompletedEventAttributes(_)
                | Attributes::ActivityTaskFailedEventAttributes(_)
                | Attributes::ActivityTaskTimedOutEventAttributes(_)
                | Attributes::ActivityTaskCanceledEventAttributes(_)
                | Attributes::ChildWorkflowExecutionCompletedEventAttributes(_)
                | Attributes::ChildWorkflowExecutionFailedEventAttributes(_)
                | Attributes::ChildWorkflowExecutionCanceledEventAttributes(_)
                | Attributes::ChildWorkflowExecutionTimedOutEventAttributes(_)
                | Attributes::ChildWorkflowExecutionTerminatedEventAttributes(_)
        )
    )
}

/// Writes the events that have waited. Returns whether there were any.
pub(crate) fn flush(work: &mut Work<'_>, run: &mut Run) -> Result<bool> {
    let waiting = buffered(work, run)?;
    (run.record.buffered, run.record.buffered_bytes) = (0, 0);
    let (names, events): (Vec<_>, Vec<_>) = waiting.into_iter().unzip();
    names.into_iter().for_each(|name| work.draft.delete(name));
    let had_any = !events.is_empty();
    append(work, run, events)?;
    Ok(had_any)
}

/// Appends events. Results learn here which event says that their activity or child has started.
pub(crate) fn append(work: &mut Work<'_>, run: &mut Run, events: Vec<HistoryEvent>) -> Result<()> {
    let mut started = BTreeMap::new();
    for mut event in events {
        let Some(attributes) = &mut event.attributes else { continue };
        if let Some((of, started_event_id)) = result_of(attributes)
            && let Some(known) = started.get(&of)
        {
            *started_event_id = *known;
        }
        let starts = match attributes {
            Attributes::ActivityTaskStartedEventAttributes(start) => Some(start.scheduled_event_id),
            Attributes::ChildWorkflowExecutionStartedEventAttributes(start) => {
                Some(start.initiated_event_id)
            }
            _ => None,
        };
        let is_child =
            matches!(attributes, Attributes::ChildWorkflowExecutionStartedEventAttributes(_));
        let event_id = run.append(event);
        let Some(of) = starts else { continue };
        started.insert(of, event_id);
        if is_child {
            let name = run.part(Part::Child, of as u64);
            if let Some(child) = work.draft.get(&name)? {
                let mut child: ChildRecord = work.decode(child, "a child")?;
                child.started_event_id = event_id;
                work.put(name, &child);
            }
        }
    }
    Ok(())
}

/// Which event scheduled what this is the result of, and the id of its start.
fn result_of(attributes: &mut Attributes) -> Option<(i64, &mut i64)> {
    macro_rules! results {
        ($($variant:ident $of:ident),*) => {
            match attributes {
                $(Attributes::$variant(end) => Some((end.$of, &mut end.started_event_id)),)*
                _ => None,
            }
        };
    }
    results! {
        ActivityTaskCompletedEventAttributes scheduled_event_id,
        ActivityTaskFailedEventAttributes scheduled_event_id,
        ActivityTaskTimedOutEventAttributes scheduled_event_id,
        ActivityTaskCanceledEventAttributes scheduled_event_id,
        ChildWorkflowExecutionCompletedEventAttributes initiated_event_id,
        ChildWorkflowExecutionFailedEventAttributes initiated_event_id,
        ChildWorkflowExecutionCanceledEventAttributes initiated_event_id,
        ChildWorkflowExecutionTimedOutEventAttributes initiated_event_id,
        ChildWorkflowExecutionTerminatedEventAttributes initiated_event_id
    }
}

/// Schedules a workflow task unless there is one. With `own`, the worker with this identity gets it
/// at once.
pub(crate) fn schedule(
    work: &mut Work<'_>,
    run: &mut Run,
    own: Option<&str>,
) -> Result<Option<Given>> {
    schedule_attempt(work, run, 1, own)
}

/// Schedules a workflow task for updates alone, unless there is another one that can bring them.
/// A run whose start is delayed gets one too.
pub(crate) fn schedule_speculative(work: &mut Work<'_>, run: &mut Run) -> Result<()> {
    // A new run's first task is still to come.
    let is_first = run.record.last_started_event_id == 0 && run.record.begins_ms == 0;
    if run.record.task.is_some() || is_first {
        return schedule(work, run, None).map(drop);
    }
    schedule_task(work, run, (1, true), None).map(drop)
}

fn schedule_attempt(
    work: &mut Work<'_>,
    run: &mut Run,
    attempt: i32,
    own: Option<&str>,
) -> Result<Option<Given>> {
    schedule_task(work, run, (attempt, false), own)
}

fn schedule_task(
    work: &mut Work<'_>,
    run: &mut Run,
    (attempt, is_speculative): (i32, bool),
    own: Option<&str>,
) -> Result<Option<Given>> {
    let is_delayed = run.record.begins_ms != 0 && !is_speculative;
    if run.record.task.is_some() || !run.is_open() || is_delayed {
        return Ok(None);
    }
    let mut task = TaskRecord {
        scheduled_event_id: run.record.next_event_id,
        scheduled_ms: work.now_ms,
        attempt,
        timeout_ms: run.record.task_timeout_ms + extra_time_ms(attempt),
        queue: run.record.queue.clone(),
        is_speculative,
        ..TaskRecord::default()
    };
    let version = routing::of_workflow(work, run)?;
    // A worker of another version has to begin with all of the history.
    let own = own.filter(|_| version == run.record.version);
    if let Some(sticky) = &run.record.sticky
        && version == run.record.version
        && (own.is_some() || work.is_served((run.namespace, &sticky.queue))?)
    {
        task.queue = sticky.queue.clone();
    } else {
        task.line = line_of(&task.queue, version.as_ref());
    }
    if !task.is_transient() {
        let scheduled = scheduled(run, &task);
        run.add(scheduled.into(), work.now_ms);
    }
    run.record.task = Some(task);
    match own {
        Some(identity) => start(work, run, identity).map(Some),
        None => offer(work, run).map(|()| None),
    }
}

/// How much longer than usual a worker has.
fn extra_time_ms(attempt: i32) -> u64 {
    let doubled =
        u32::try_from(attempt - 3).map(|times| 1_u32.checked_shl(times).unwrap_or(u32::MAX));
    let extra = doubled.map(|times| EXTRA_TASK_TIME.saturating_mul(times).min(EXTRA_TASK_TIME_MAX));
    extra.map_or(0, |extra| extra.as_millis() as u64)
}

pub(crate) fn queue_named(name: &str, normal: &str) -> Option<TaskQueue> {
    let is_sticky = name != normal;
    Some(TaskQueue {
        name: name.to_owned(),
        kind: if is_sticky { TaskQueueKind::Sticky } else { TaskQueueKind::Normal } as i32,
        normal_name: if is_sticky { normal.to_owned() } else { String::new() },
    })
}

pub(crate) fn scheduled(run: &Run, task: &TaskRecord) -> WorkflowTaskScheduledEventAttributes {
    WorkflowTaskScheduledEventAttributes {
        task_queue: queue_named(&task.queue, &run.record.queue),
        start_to_close_timeout: duration(task.timeout_ms),
        attempt: task.attempt,
    }
}

pub(crate) fn started(run: &Run, task: &TaskRecord) -> WorkflowTaskStartedEventAttributes {
    WorkflowTaskStartedEventAttributes {
        scheduled_event_id: task.scheduled_event_id,
        identity: task.identity.clone(),
        request_id: task.request_id.clone(),
        suggest_continue_as_new: task.is_long_by != 0,
        suggest_continue_as_new_reasons: Some(task.is_long_by)
            .filter(|why| *why != 0)
            .into_iter()
            .collect(),
        history_size_bytes: run.record.history_bytes as i64,
        target_worker_deployment_version_changed: task.has_other_target,
        ..WorkflowTaskStartedEventAttributes::default()
    }
}

/// Gives the scheduled task to a worker that waits, or has it wait for one.
fn offer(work: &mut Work<'_>, run: &mut Run) -> Result<()> {
    let Some(task) = run.record.task.clone() else { return Ok(()) };
    let queue = (run.namespace, task.line());
    if let Some(worker) = work.next_worker(queue, Line::WorkflowWorkers)? {
        let given = start(work, run, &worker.identity)?;
        give(work, &worker, given);
        return Ok(());
    }
    let place = work.queue(
        queue,
        Line::WorkflowTasks,
        &QueuedTask { run: run.number, ..QueuedTask::default() },
        Priority::of_run(&run.record),
    );
    let sticky = run.record.sticky.as_ref().filter(|sticky| sticky.queue == task.queue);
    let due_ms = sticky.map_or(0, |sticky| work.now_ms + sticky.timeout_ms.max(1));
    set_due(work, run, due_ms);
    if let Some(task) = &mut run.record.task {
        task.place = place;
    }
    Ok(())
}

pub(crate) fn give(work: &mut Work<'_>, worker: &QueuedWorker, given: Given) {
    let answer = Answer { given: vec![given], ..Answer::default() };
    work.serve(worker.face, worker.ticket, answer);
}

fn set_due(work: &mut Work<'_>, run: &mut Run, at_ms: u64) {
    let (namespace, number) = (run.namespace, run.number);
    if let Some(task) = &mut run.record.task {
        let due = DueAt { at_ms, namespace, run: number, due: Due::Task, id: 0 };
        work.set_due(due, std::mem::replace(&mut task.due_ms, at_ms));
    }
}

/// Why the run should continue as new, if it should.
fn is_long_by(work: &Work<'_>, run: &Run) -> Result<Length> {
    let events = namespaces::events_suggested(work, &run.record.namespace)?;
    Ok(if run.record.next_event_id > events {
        Length::TooManyHistoryEvents
    } else if run.record.history_bytes > BYTES_SUGGESTED {
        Length::HistorySizeTooLarge
    } else {
        Length::Unspecified
    })
}

/// A worker has the scheduled task.
pub(crate) fn start(work: &mut Work<'_>, run: &mut Run, identity: &str) -> Result<Given> {
    let now_ms = work.now_ms;
    let mut task = run.record.task.clone().unwrap_or_default();
    if task.is_transient() && task.scheduled_event_id != run.record.next_event_id {
        // Others came meanwhile, so it is a task like any first one.
        (task.attempt, task.is_speculative) = (1, false);
        let event = scheduled(run, &task);
        task.scheduled_event_id = run.add(event.into(), now_ms);
    }
    (task.started_ms, task.stamp, task.place) = (now_ms, work.number(), 0);
    task.is_long_by = is_long_by(work, run)? as i32;
    task.has_other_target = routing::has_other_target(work, run)?;
    task.identity = identity.to_owned();
    task.request_id = format!("{:x}", task.stamp);
    let given = Given {
        kind: GivenKind::Workflow as i32,
        namespace: run.namespace,
        run: run.number,
        stamp: task.stamp,
        started_ms: now_ms,
        is_sticky: task.queue != run.record.queue && run.record.last_started_event_id != 0,
        ..Given::default()
    };
    let due_ms = now_ms + task.timeout_ms;
    run.record.task = Some(task);
    set_due(work, run, due_ms);
    Ok(given)
}

/// Takes the task from its run, its queue and its deadline.
pub(crate) fn take(work: &mut Work<'_>, run: &mut Run) -> Result<Option<TaskRecord>> {
    set_due(work, run, 0);
    let Some(task) = run.record.task.take() else { return Ok(None) };
    work.unqueue((run.namespace, task.line()), Line::WorkflowTasks, task.place);
    held_signals::release(work, run)?;
    Ok(Some(task))
}

/// Writes that a task has started, which is known for good now. Returns the ids of the events of
/// its scheduling and its start.
pub(crate) fn write_start(
    work: &mut Work<'_>,
    run: &mut Run,
    task: &TaskRecord,
    worker_version: Option<WorkerVersionStamp>,
) -> (i64, i64) {
    // A task for updates can come before the run's time.
    end_delay(work, run);
    let mut task = task.clone();
    if task.is_transient() {
        let event = scheduled(run, &task).into();
        task.scheduled_event_id = run.add(event, task.scheduled_ms);
    }
    let event = WorkflowTaskStartedEventAttributes { worker_version, ..started(run, &task) }.into();
    let started_event_id = run.add(event, task.started_ms.max(1).min(work.now_ms));
    (task.scheduled_event_id, started_event_id)
}

/// Why a task has no result.
pub(crate) enum Reason {
    /// Without the ids of the task's events. An empty identity stands for the task's worker.
    Failed(Box<WorkflowTaskFailedEventAttributes>),
    TimedOut,
}

/// The server ends a task that its worker has not answered yet.
fn cut_short() -> WorkflowTaskFailedEventAttributes {
    WorkflowTaskFailedEventAttributes {
        cause: WorkflowTaskFailedCause::ForceCloseCommand as i32,
        identity: SERVER_IDENTITY.to_owned(),
        ..WorkflowTaskFailedEventAttributes::default()
    }
}

/// Writes the start of a task, and why it has no result. Only the first attempt leaves events.
fn write_failure(work: &mut Work<'_>, run: &mut Run, task: &TaskRecord, why: Reason) {
    if task.attempt != 1 {
        return;
    }
    let (scheduled_event_id, started_event_id) = write_start(work, run, task, None);
    let event: Event = match why {
        Reason::Failed(mut failed) => {
            if failed.identity.is_empty() {
                failed.identity.clone_from(&task.identity);
            }
            WorkflowTaskFailedEventAttributes { scheduled_event_id, started_event_id, ..*failed }
                .into()
        }
        Reason::TimedOut => WorkflowTaskTimedOutEventAttributes {
            scheduled_event_id,
            started_event_id,
            timeout_type: TimeoutType::StartToClose as i32,
        }
        .into(),
    };
    run.add(event, work.now_ms);
}

/// Ends the task without a result, writes what has waited for its end, and schedules the next
/// attempt.
pub(crate) fn fail(work: &mut Work<'_>, run: &mut Run, why: Reason) -> Result<()> {
    let Some(task) = take(work, run)? else { return Ok(()) };
    let has_tried = matches!(&why, Reason::Failed(failed)
        if failed.cause() == WorkflowTaskFailedCause::UnhandledCommand);
    run.record.has_tried_to_close = has_tried && work.has_level_5();
    reported_problems::note(work, run, &task, &why);
    write_failure(work, run, &task, why);
    // The worker may have forgotten the run.
    run.record.sticky = None;
    if planted(Bug::BufferedLost) {
        run.record.buffered = 0;
    }
    let has_more = flush(work, run)?;
    if end_if_too_long(work, run)? {
        return Ok(());
    }
    let attempt = if has_more { 1 } else { task.attempt.saturating_add(1) };
    schedule_attempt(work, run, attempt, None).map(drop)
}

/// The worker has left before it began, or its own queue is served no more: others may have the
/// task.
pub(crate) fn give_back(work: &mut Work<'_>, run: &mut Run) -> Result<()> {
    let Some(task) = take(work, run)? else { return Ok(()) };
    run.record.sticky = None;
    let version = routing::of_workflow(work, run)?;
    run.record.task = Some(TaskRecord {
        line: line_of(&run.record.queue, version.as_ref()),
        scheduled_event_id: task.scheduled_event_id,
        scheduled_ms: task.scheduled_ms,
        attempt: task.attempt,
        timeout_ms: task.timeout_ms,
        queue: run.record.queue.clone(),
        is_speculative: task.is_speculative,
        ..TaskRecord::default()
    });
    flush(work, run)?;
    offer(work, run)
}

/// Its time is up.
pub(crate) fn on_due(work: &mut Work<'_>, run: &mut Run) -> Result<()> {
    match &run.record.task {
        Some(task) if task.is_started() => fail(work, run, Reason::TimedOut),
        Some(_) => give_back(work, run),
        None => Ok(()),
    }
}

/// The run closes from outside. What its worker was told, and what waited, stays in history.
pub(crate) fn abandon(work: &mut Work<'_>, run: &mut Run) -> Result<()> {
    let Some(task) = take(work, run)? else { return Ok(()) };
    if task.is_started() {
        write_failure(work, run, &task, Reason::Failed(Box::new(cut_short())));
    }
    flush(work, run).map(drop)
}
