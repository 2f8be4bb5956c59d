//! Durable Timers: those of workflows, and all other deadlines of runs. They are records, so they
//! fall due under any leader.

use crate::activities::activity_results;
use crate::batches;
use crate::events::{Event, duration, millis};
use crate::failure::{Failure, Result};
use crate::limits::{DECISION_BYTES, NAME_BYTES, PENDING_MAX, REQUEST_RETENTION_MS};
use crate::names::{Due, DueAt, Part, deadlines_until, part_by_text};
use crate::namespaces::deletion;
use crate::queries;
use crate::queues::limited_queues;
use crate::records::{Rerouting, TimerRecord};
use crate::runs::closing::{self, run_due_ms};
use crate::runs::commands::follow_failure;
use crate::runs::external;
use crate::runs::run::Run;
use crate::runs::workflow_task::{self, abandon, buffered, hear};
use crate::schedules;
use crate::search::index;
use crate::versioning::deployments;
use crate::work::{Effect, Work};
use bytes::Bytes;
use prost::Message;
use structures::frame;
use temporal_api::command::v1::{CancelTimerCommandAttributes, StartTimerCommandAttributes};
use temporal_api::enums::v1::{
    RetryState, TimeoutType, WorkflowExecutionStatus as Status, WorkflowTaskFailedCause as Cause,
};
use temporal_api::failure::v1::failure::FailureInfo;
use temporal_api::failure::v1::{Failure as Failed, TimeoutFailureInfo};
use temporal_api::history::v1::history_event::Attributes;
use temporal_api::history::v1::{
    History, TimerCanceledEventAttributes, TimerFiredEventAttributes, TimerStartedEventAttributes,
    WorkflowExecutionTimedOutEventAttributes,
};

/// How much later a deadline comes that is too much for one decision.
const PUT_OFF_MS: u64 = 3_600_000;

fn name(run: &Run, id: &str) -> Bytes {
    part_by_text(run.namespace, run.number, Part::Timer, id)
}

fn due(run: &Run, timer: &TimerRecord) -> DueAt {
    let (at_ms, id) = (timer.due_ms, timer.started_event_id as u64);
    DueAt { at_ms, namespace: run.namespace, run: run.number, due: Due::Timer, id }
}

pub(crate) fn start(
    work: &mut Work<'_>,
    run: &mut Run,
    command: StartTimerCommandAttributes,
    completed_event_id: i64,
) -> Result<()> {
    let bad = |cause: Cause, text: String| Err(Failure::BadCommand(cause as i32, text));
    let wait_ms = millis(command.start_to_fire_timeout.as_ref());
    if command.timer_id.is_empty() || command.start_to_fire_timeout.is_none() {
        let text = "TimerId and StartToFireTimeout are required.".to_owned();
        return bad(Cause::BadStartTimerAttributes, text);
    }
    if command.timer_id.len() > NAME_BYTES {
        return bad(Cause::BadStartTimerAttributes, "TimerId exceeds length limit.".to_owned());
    }
    if work.draft.get(&name(run, &command.timer_id))?.is_some() {
        let text = format!("TimerId {} is already in use.", command.timer_id);
        return bad(Cause::StartTimerDuplicateId, text);
    }
    if run.record.timers >= PENDING_MAX {
        let text = format!("a run has at most {PENDING_MAX} timers");
        return bad(Cause::BadStartTimerAttributes, text);
    }
    let started = TimerStartedEventAttributes {
        timer_id: command.timer_id.clone(),
        start_to_fire_timeout: duration(wait_ms),
        workflow_task_completed_event_id: completed_event_id,
    };
    let started_event_id = run.add(started.into(), work.now_ms);
    let due_ms = work.now_ms.saturating_add(wait_ms).max(1);
    add(work, run, &TimerRecord { id: command.timer_id, due_ms, started_event_id });
    Ok(())
}

/// The run has one more timer.
pub(crate) fn add(work: &mut Work<'_>, run: &mut Run, timer: &TimerRecord) {
    run.record.timers += 1;
    work.put(name(run, &timer.id), timer);
    // The deadline leads back to the timer.
    work.draft.put(due(run, timer).name(), Bytes::copy_from_slice(timer.id.as_bytes()));
}

/// A timer fires no more.
pub(crate) fn stop(work: &mut Work<'_>, run: &mut Run, timer: &TimerRecord) {
    work.draft.delete(due(run, timer).name());
    run.record.timers = run.record.timers.saturating_sub(1);
}

pub(crate) fn cancel(
    work: &mut Work<'_>,
    run: &mut Run,
    command: CancelTimerCommandAttributes,
    (completed_event_id, identity): (i64, &str),
) -> Result<()> {
    let id = command.timer_id;
    let known = work.draft.get(&name(run, &id))?;
    let started_event_id = if let Some(record) = known {
        let timer: TimerRecord = work.decode(record, "a timer")?;
        work.draft.delete(name(run, &id));
        stop(work, run, &timer);
        timer.started_event_id
    } else if let Some(started_event_id) = unfire(work, run, &id)? {
        started_event_id
    } else {
        let text = format!("TimerId {id} does not exist.");
        return Err(Failure::BadCommand(Cause::BadCancelTimerAttributes as i32, text));
    };
    let canceled = TimerCanceledEventAttributes {
        timer_id: id,
        started_event_id,
        workflow_task_completed_event_id: completed_event_id,
        identity: identity.to_owned(),
    };
    run.add(canceled.into(), work.now_ms);
    Ok(())
}

/// A timer that fired meanwhile, and of which the worker has not heard, has not fired.
fn unfire(work: &mut Work<'_>, run: &mut Run, id: &str) -> Result<Option<i64>> {
    for (name, event) in buffered(work, run)? {
        let started_event_id = match &event.attributes {
            Some(Attributes::TimerFiredEventAttributes(fired)) if fired.timer_id == id => {
                fired.started_event_id
            }
            _ => continue,
        };
        work.draft.delete(name);
        run.record.buffered = run.record.buffered.saturating_sub(1);
        let bytes = History { events: vec![event] }.encoded_len() as u32;
        run.record.buffered_bytes = run.record.buffered_bytes.saturating_sub(bytes);
        return Ok(Some(started_event_id));
    }
    Ok(None)
}

/// The deadlines of one decision.
pub(crate) struct Round {
    /// With 0, the first one is put off.
    pub(crate) count_max: usize,
    /// How far the decision has come, also if it fails.
    pub(crate) begun: usize,
    pub(crate) handled: usize,
}

/// Handles the deadlines that have come. If there are too many, the next decision goes on.
pub(crate) fn on_time(work: &mut Work<'_>, round: &mut Round) -> Result<()> {
    let (from, to) = deadlines_until(work.now_ms);
    let from = from.max(work.lines.first_due().clone());
    let (mut found, mut bytes, mut first_due) = (Vec::new(), 0, to.clone());
    for pair in work.draft.scan(&from, &to) {
        let (name, value) = pair?;
        if found.len() >= round.count_max.max(1) || bytes > DECISION_BYTES {
            first_due = name;
            break;
        }
        bytes += value.len();
        found.push((name, value));
    }
    work.lines.learned.first_due = Some(first_due);
    for (name, value) in found {
        if round.count_max == 0 {
            work.draft.delete(name.clone());
            let due = DueAt::read(&name);
            let later = due.map(|due| DueAt { at_ms: work.now_ms + PUT_OFF_MS, ..due }.name());
            later.into_iter().for_each(|name| work.draft.put(name, value.clone()));
            return Ok(());
        }
        if round.begun != 0 && work.is_full() {
            work.lines.learned.first_due = Some(name);
            break;
        }
        round.begun += 1;
        // An earlier one of this decision may have removed it.
        if work.draft.get(&name)?.is_some() {
            work.draft.delete(name.clone());
            DueAt::read(&name).map(|due| on_due(work, due, value)).transpose()?;
        }
        frame::charge(0)?;
        round.handled += 1;
    }
    Ok(())
}

fn on_due(work: &mut Work<'_>, due: DueAt, value: Bytes) -> Result<()> {
    if deletion::is_deleted(work, due.namespace)? {
        return Ok(());
    }
    let text = || str::from_utf8(&value).unwrap_or_default();
    match due.due {
        Due::Effect => external::carry_out(work, Effect::decode(value).unwrap_or_default()),
        Due::Queue => limited_queues::dispatch(work, (due.namespace, text())),
        Due::Deployment => {
            deployments::reroute(work, due.namespace, Rerouting::decode(value).unwrap_or_default())
        }
        Due::Schedule => schedules::on_due(work, due.namespace, text()),
        Due::Leftovers => closing::drop_leftovers(work, due.namespace, due.run),
        Due::Batch => batches::steps::on_due(work, due, text()),
        Due::Backfill => index::backfill(work, due.id as u32, &value),
        Due::Purge => deletion::purge(work, due.id as u32, value),
        Due::Expiry => {
            if work.has_run(due.namespace, due.run)? {
                work.expire(value, due.namespace, due.run, work.now_ms + REQUEST_RETENTION_MS);
            } else {
                work.draft.delete(value);
            }
            Ok(())
        }
        Due::Task
        | Due::Run
        | Due::Begin
        | Due::Timer
        | Due::Activity
        | Due::Forget
        | Due::Query => on_due_of_run(work, due, &value),
    }
}

fn on_due_of_run(work: &mut Work<'_>, due: DueAt, value: &Bytes) -> Result<()> {
    let now_ms = work.now_ms;
    let Some(mut run) = work.open(due.namespace, due.run)? else { return Ok(()) };
    match due.due {
        Due::Task => {
            // One that was put off may be that of an earlier task.
            let run_due_ms = run_due_ms(&run);
            if let Some(task) = run.record.task.as_mut().filter(|task| task.due_ms <= now_ms) {
                // A task that has had all the time of its run ends with it.
                if std::mem::take(&mut task.due_ms) != run_due_ms || run_due_ms == 0 {
                    workflow_task::on_due(work, &mut run)?;
                }
            }
        }
        Due::Run => time_out(work, &mut run)?,
        Due::Begin => {
            run.record.begins_ms = 0;
            workflow_task::schedule(work, &mut run, None)?;
        }
        Due::Timer => fire(work, &mut run, value)?,
        Due::Activity => return activity_results::on_due(work, run, due.id as i64),
        Due::Forget => {
            closing::forget(work, &mut run)?;
            work.draft.delete(run.part(Part::Run, 0));
            return Ok(());
        }
        Due::Query => queries::on_due(work, &mut run, due.id)?,
        _ => unreachable!("{due:?} is no deadline of a run"),
    }
    work.keep(run);
    Ok(())
}

fn fire(work: &mut Work<'_>, run: &mut Run, id: &Bytes) -> Result<()> {
    let id = str::from_utf8(id).unwrap_or_default();
    let Some(record) = work.draft.get(&name(run, id))? else { return Ok(()) };
    let timer: TimerRecord = work.decode(record, "a timer")?;
    if timer.due_ms > work.now_ms {
        return Ok(());
    }
    work.draft.delete(name(run, id));
    run.record.timers = run.record.timers.saturating_sub(1);
    let fired =
        TimerFiredEventAttributes { timer_id: timer.id, started_event_id: timer.started_event_id };
    hear(work, run, vec![fired.into()])
}

/// The run, or the whole execution, has had its time.
fn time_out(work: &mut Work<'_>, run: &mut Run) -> Result<()> {
    if !run.is_open() || run_due_ms(run) > work.now_ms {
        return Ok(());
    }
    abandon(work, run)?;
    let info = TimeoutFailureInfo {
        timeout_type: TimeoutType::StartToClose as i32,
        last_heartbeat_details: None,
    };
    let failure = Failed {
        message: "workflow timeout".to_owned(),
        source: "Server".to_owned(),
        failure_info: Some(FailureInfo::TimeoutFailureInfo(info)),
        ..Failed::default()
    };
    let (retry_state, new_execution_run_id) =
        if (1..=work.now_ms).contains(&run.record.execution_due_ms) {
            (RetryState::Timeout, String::new())
        } else {
            follow_failure(work, run, Some(failure))?
        };
    let is_followed = !new_execution_run_id.is_empty();
    let timed_out = WorkflowExecutionTimedOutEventAttributes {
        retry_state: retry_state as i32,
        new_execution_run_id,
    };
    let event: Event = timed_out.into();
    // The deadline that led here is gone already.
    (run.record.run_due_ms, run.record.execution_due_ms) = (0, 0);
    closing::close(work, run, Status::TimedOut, event, is_followed)
}
