//! Activities: scheduled by a workflow task, given to workers, tried again until they close.
//!
//! History says that one has started only when it closes. Until then its record has its attempts.

use crate::events::{duration, millis, text_payloads};
use crate::exchange::{Given, GivenKind};
use crate::failure::{Failure, Result};
use crate::limits::{EAGER_ACTIVITIES, NAME_BYTES, PENDING_MAX};
use crate::names::{Due, DueAt, Line, Part, part_by_text};
use crate::queues::priority::Priority;
use crate::records::{ActivityRecord, QueuedTask};
use crate::retry;
use crate::runs::run::Run;
use crate::runs::workflow_task;
use crate::versioning::routing::{self, line_of};
use crate::work::Work;
use temporal_api::command::v1::{
    RequestCancelActivityTaskCommandAttributes, ScheduleActivityTaskCommandAttributes,
};
use temporal_api::enums::v1::{TimeoutType, WorkflowTaskFailedCause as Cause};
use temporal_api::history::v1::{
    ActivityTaskCancelRequestedEventAttributes, ActivityTaskCanceledEventAttributes,
    ActivityTaskScheduledEventAttributes,
};

fn bad<T>(text: &str) -> Result<T> {
    Err(Failure::BadCommand(Cause::BadScheduleActivityAttributes as i32, text.to_owned()))
}

/// An activity that a command has scheduled, and that is not offered to workers yet.
pub(crate) struct NewActivity {
    scheduled_event_id: i64,
    /// The worker of the workflow task wants it for itself.
    is_eager: bool,
}

/// Carries out the command of a workflow task. A later command may still cancel the activity, or
/// close the run, so no worker gets it before [`hand_out`].
pub(crate) fn schedule(
    work: &mut Work<'_>,
    run: &mut Run,
    command: ScheduleActivityTaskCommandAttributes,
    completed_event_id: i64,
) -> Result<NewActivity> {
    let is_eager = command.request_eager_execution;
    let (event, activity) = checked(work, run, command, completed_event_id)?;
    let by_id = part_by_text(run.namespace, run.number, Part::ActivityId, &activity.id);
    if work.draft.get(&by_id)?.is_some() {
        let text = format!("ActivityId {} is already in use.", activity.id);
        return Err(Failure::BadCommand(Cause::ScheduleActivityDuplicateId as i32, text));
    }
    if run.record.activities >= PENDING_MAX {
        let text = format!("a run has at most {PENDING_MAX} open activities");
        return Err(Failure::BadCommand(Cause::PendingActivitiesLimitExceeded as i32, text));
    }
    let scheduled_event_id = run.add(event.into(), work.now_ms);
    count(work, run, scheduled_event_id, &activity);
    work.put(run.part(Part::Activity, scheduled_event_id as u64), &activity);
    Ok(NewActivity { scheduled_event_id, is_eager })
}

/// Offers the activities that a task's commands have left. Returns those for its own worker.
pub(crate) fn hand_out(
    work: &mut Work<'_>,
    run: &mut Run,
    activities: &[NewActivity],
    identity: &str,
) -> Result<Vec<Given>> {
    let mut given = Vec::new();
    for &NewActivity { scheduled_event_id: of, is_eager } in activities {
        let Some(activity) = find(work, run, of)? else { continue };
        let is_for_own = is_eager
            && given.len() < EAGER_ACTIVITIES
            && routing::of_activity(work, run, &activity.queue)? == run.record.version;
        if is_for_own && work.may_start(run.namespace, &activity) {
            given.push(start(work, run, of, activity, identity)?);
        } else {
            offer(work, run, of, activity)?;
        }
    }
    Ok(given)
}

/// The run has one more open activity, which is found by its id.
pub(crate) fn count(work: &mut Work<'_>, run: &mut Run, of: i64, activity: &ActivityRecord) {
    run.record.activities += 1;
    let by_id = part_by_text(run.namespace, run.number, Part::ActivityId, &activity.id);
    work.draft.put(by_id, of.to_be_bytes().to_vec().into());
}

/// An activity before its first attempt.
pub(crate) fn scheduled(
    event: &ActivityTaskScheduledEventAttributes,
    now_ms: u64,
) -> ActivityRecord {
    ActivityRecord {
        id: event.activity_id.clone(),
        activity_type: event.activity_type.clone().unwrap_or_default().name,
        queue: event.task_queue.clone().unwrap_or_default().name,
        first_scheduled_ms: now_ms,
        scheduled_ms: now_ms,
        attempt: 1,
        schedule_to_close_ms: millis(event.schedule_to_close_timeout.as_ref()),
        schedule_to_start_ms: millis(event.schedule_to_start_timeout.as_ref()),
        start_to_close_ms: millis(event.start_to_close_timeout.as_ref()),
        heartbeat_ms: millis(event.heartbeat_timeout.as_ref()),
        retry_policy: event.retry_policy.clone(),
        priority_key: event.priority.as_ref().map_or(0, |priority| priority.priority_key),
        ..ActivityRecord::default()
    }
}

fn checked(
    work: &Work<'_>,
    run: &Run,
    command: ScheduleActivityTaskCommandAttributes,
    completed_event_id: i64,
) -> Result<(ActivityTaskScheduledEventAttributes, ActivityRecord)> {
    let name = command.activity_type.as_ref().map_or("", |kind| kind.name.as_str());
    if command.activity_id.is_empty() || name.is_empty() {
        return bad("ActivityId and ActivityType are required.");
    }
    let queue = command.task_queue.as_ref().map_or("", |queue| queue.name.as_str());
    if command.activity_id.len().max(name.len()).max(queue.len()) > NAME_BYTES {
        return bad("ActivityId, ActivityType or TaskQueue exceeds length limit.");
    }
    let queue = if queue.is_empty() { run.record.queue.as_str() } else { queue };
    let to_close = millis(command.schedule_to_close_timeout.as_ref());
    let run_timeout_ms = Some(run.record.run_timeout_ms).filter(|limit_ms| *limit_ms != 0);
    let start_to_close = millis(command.start_to_close_timeout.as_ref());
    if to_close == 0 && start_to_close == 0 {
        return bad("A valid StartToClose or ScheduleToCloseTimeout is not set on command.");
    }
    // No limit is longer than what it is a part of.
    let within = |part: u64, whole: u64| if part == 0 { whole } else { part.min(whole) };
    let to_close = within(to_close, run_timeout_ms.unwrap_or(u64::MAX));
    let start_to_close = within(start_to_close, to_close);
    let to_start = within(millis(command.schedule_to_start_timeout.as_ref()), to_close);
    let heartbeat = millis(command.heartbeat_timeout.as_ref()).min(start_to_close);
    if let Some(policy) = &command.retry_policy
        && let Err(Failure::Refused(refusal)) = retry::check(policy)
    {
        return bad(&refusal.text);
    }
    let policy = retry::complete(command.retry_policy);
    let limit = |ms: u64| if ms == u64::MAX { 0 } else { ms };
    let event = ActivityTaskScheduledEventAttributes {
        activity_id: command.activity_id,
        activity_type: command.activity_type,
        task_queue: workflow_task::queue_named(queue, queue),
        header: command.header,
        input: command.input,
        schedule_to_close_timeout: duration(limit(to_close)),
        schedule_to_start_timeout: duration(limit(to_start)),
        start_to_close_timeout: duration(limit(start_to_close)),
        heartbeat_timeout: duration(heartbeat),
        workflow_task_completed_event_id: completed_event_id,
        retry_policy: Some(policy),
        use_workflow_build_id: command.use_workflow_build_id,
        priority: command.priority,
    };
    let activity = scheduled(&event, work.now_ms);
    Ok((event, activity))
}

pub(crate) fn find(
    work: &Work<'_>,
    run: &Run,
    scheduled_event_id: i64,
) -> Result<Option<ActivityRecord>> {
    let record = work.draft.get(&run.part(Part::Activity, scheduled_event_id as u64))?;
    record.map(|record| work.decode(record, "an activity")).transpose()
}

/// When an activity times out, and by which limit.
pub(crate) struct TimeLimit {
    pub(crate) kind: TimeoutType,
    pub(crate) at_ms: u64,
}

/// The limits that run now. Of those that pass at the same moment, the first one counts.
pub(crate) fn time_limits(activity: &ActivityRecord) -> impl Iterator<Item = TimeLimit> + use<> {
    let after = |kind, from_ms: u64, limit_ms: u64| {
        let at_ms = from_ms.saturating_add(limit_ms);
        (from_ms != 0 && limit_ms != 0).then_some(TimeLimit { kind, at_ms })
    };
    let ActivityRecord { scheduled_ms, first_scheduled_ms, started_ms, heard_ms, .. } = *activity;
    let is_queued = started_ms == 0 && activity.pause.is_none() && activity.retried_ms == 0;
    let limits = [
        after(TimeoutType::ScheduleToStart, scheduled_ms, activity.schedule_to_start_ms)
            .filter(|_| is_queued),
        after(TimeoutType::ScheduleToClose, first_scheduled_ms, activity.schedule_to_close_ms),
        after(TimeoutType::StartToClose, started_ms, activity.start_to_close_ms),
        after(TimeoutType::Heartbeat, heard_ms.max(started_ms), activity.heartbeat_ms)
            .filter(|_| started_ms != 0),
    ];
    limits.into_iter().flatten()
}

/// Writes an activity and moves its deadline to the first that is left.
pub(crate) fn keep(work: &mut Work<'_>, run: &Run, of: i64, mut activity: ActivityRecord) {
    if !work.has_level_6() {
        activity.priority_key = 0;
    }
    let may_begin = activity.started_ms == 0 && activity.pause.is_none();
    let retried_ms = Some(activity.retried_ms).filter(|at_ms| *at_ms != 0 && may_begin);
    let deadlines = time_limits(&activity).map(|limit| limit.at_ms).chain(retried_ms);
    let at_ms = deadlines.min().unwrap_or(0);
    let before_ms = std::mem::replace(&mut activity.due_ms, at_ms);
    work.set_due(due(run, of, at_ms), before_ms);
    work.put(run.part(Part::Activity, of as u64), &activity);
}

fn due(run: &Run, of: i64, at_ms: u64) -> DueAt {
    let (namespace, number) = (run.namespace, run.number);
    DueAt { at_ms, namespace, run: number, due: Due::Activity, id: of as u64 }
}

/// Removes a closed activity.
pub(crate) fn remove(work: &mut Work<'_>, run: &mut Run, of: i64, activity: &ActivityRecord) {
    work.set_due(due(run, of, 0), activity.due_ms);
    work.unqueue((run.namespace, activity.line()), Line::ActivityTasks, activity.place);
    work.draft.delete(run.part(Part::Activity, of as u64));
    let by_id = part_by_text(run.namespace, run.number, Part::ActivityId, &activity.id);
    work.draft.delete(by_id);
    run.record.activities = run.record.activities.saturating_sub(1);
}

/// Gives an attempt to a worker that waits, or has it wait for one. A paused activity waits for its
/// operator.
pub(crate) fn offer(
    work: &mut Work<'_>,
    run: &mut Run,
    of: i64,
    mut activity: ActivityRecord,
) -> Result<()> {
    if activity.pause.is_some() {
        keep(work, run, of, activity);
        return Ok(());
    }
    let version = routing::of_activity(work, run, &activity.queue)?;
    activity.line = line_of(&activity.queue, version.as_ref());
    let queue = (run.namespace, activity.line.clone());
    let queue = (queue.0, queue.1.as_str());
    if work.may_start(run.namespace, &activity)
        && let Some(worker) = work.next_worker(queue, Line::ActivityWorkers)?
    {
        let given = start(work, run, of, activity, &worker.identity)?;
        workflow_task::give(work, &worker, given);
        return Ok(());
    }
    let task = QueuedTask { run: run.number, scheduled_event_id: of, ..QueuedTask::default() };
    let priority = Priority::of_key(activity.priority_key).unwrap_or(Priority::of_run(&run.record));
    activity.place = work.queue(queue, Line::ActivityTasks, &task, priority);
    keep(work, run, of, activity);
    Ok(())
}

/// Takes an activity out of its queue, if it waits there.
pub(crate) fn withdraw(work: &mut Work<'_>, run: &Run, activity: &mut ActivityRecord) {
    let place = std::mem::take(&mut activity.place);
    work.unqueue((run.namespace, activity.line()), Line::ActivityTasks, place);
}

/// Gives an attempt from its queue to a worker, if it still waits there.
pub(crate) fn start_queued(
    work: &mut Work<'_>,
    run: &Run,
    of: i64,
    identity: &str,
) -> Result<Option<Given>> {
    let found = find(work, run, of)?.filter(|found| found.started_ms == 0 && run.is_open());
    found.map(|found| start(work, run, of, found, identity)).transpose()
}

/// A worker has the attempt.
pub(crate) fn start(
    work: &mut Work<'_>,
    run: &Run,
    of: i64,
    mut activity: ActivityRecord,
    identity: &str,
) -> Result<Given> {
    let stamp = work.number();
    (activity.started_ms, activity.stamp, activity.place) = (work.now_ms, stamp, 0);
    (activity.heard_ms, activity.retried_ms) = (0, 0);
    work.attempt_began(run.namespace, &activity);
    activity.identity = identity.to_owned();
    activity.request_id = format!("{stamp:x}");
    keep(work, run, of, activity);
    Ok(Given {
        kind: GivenKind::Activity as i32,
        namespace: run.namespace,
        run: run.number,
        scheduled_event_id: of,
        stamp,
        started_ms: work.now_ms,
        ..Given::default()
    })
}

/// Carries out the command: an activity that no worker has is canceled at once, others are asked.
pub(crate) fn request_cancel(
    work: &mut Work<'_>,
    run: &mut Run,
    command: &RequestCancelActivityTaskCommandAttributes,
    (completed_event_id, identity): (i64, &str),
) -> Result<()> {
    let of = command.scheduled_event_id;
    if of <= 0 || of >= run.record.next_event_id {
        let text = "ScheduledEventId is not set on command.".to_owned();
        return Err(Failure::BadCommand(Cause::BadRequestCancelActivityAttributes as i32, text));
    }
    let asked = ActivityTaskCancelRequestedEventAttributes {
        scheduled_event_id: of,
        workflow_task_completed_event_id: completed_event_id,
    };
    let cancel_event_id = run.add(asked.into(), work.now_ms);
    // Its result may be waiting to be told.
    let Some(mut activity) = find(work, run, of)? else { return Ok(()) };
    if activity.started_ms != 0 {
        activity.cancel_event_id = cancel_event_id;
        keep(work, run, of, activity);
        return Ok(());
    }
    remove(work, run, of, &activity);
    let canceled = ActivityTaskCanceledEventAttributes {
        details: text_payloads("ACTIVITY_ID_NOT_STARTED"),
        latest_cancel_requested_event_id: cancel_event_id,
        scheduled_event_id: of,
        identity: identity.to_owned(),
        ..ActivityTaskCanceledEventAttributes::default()
    };
    run.after_commands.push(canceled.into());
    Ok(())
}
