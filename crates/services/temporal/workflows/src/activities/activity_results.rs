//! How attempts of activities end: by their worker, or because their time is up.

use crate::activities::activity::{find, keep, offer, remove, time_limits};
use crate::events::{Event, as_people_write};
use crate::exchange::Token;
use crate::failure::{Result, not_found, shorten};
use crate::names::{Part, part_by_text};
use crate::namespaces;
use crate::queues::queue_limits::Verdict;
use crate::records::ActivityRecord;
use crate::retry::{self, Tried};
use crate::runs::run::Run;
use crate::runs::signals::find_run;
use crate::runs::workflow_task::hear_dated;
use crate::work::Work;
use temporal_api::common::v1::{Payloads, WorkflowExecution};
use temporal_api::enums::v1::{RetryState, TimeoutType};
use temporal_api::failure::v1::failure::FailureInfo;
use temporal_api::failure::v1::{Failure, TimeoutFailureInfo};
use temporal_api::history::v1::history_event::Attributes;
use temporal_api::history::v1::{
    ActivityTaskCanceledEventAttributes, ActivityTaskCompletedEventAttributes,
    ActivityTaskFailedEventAttributes, ActivityTaskStartedEventAttributes,
    ActivityTaskTimedOutEventAttributes,
};
use temporal_api::workflowservice::v1::RecordActivityTaskHeartbeatResponse;

/// An attempt that a worker has: its run, the event that scheduled it, and its record.
pub(crate) struct Attempt {
    pub(crate) run: Run,
    pub(crate) of: i64,
    pub(crate) activity: ActivityRecord,
}

/// How a worker names an attempt.
pub(crate) enum Named<'a> {
    Token(&'a Token),
    Id(u32, &'a WorkflowExecution, &'a str),
}

const GONE: &str =
    "invalid activityID or activity already timed out or invoking workflow is completed";

/// Finds the attempt. The run must be kept afterwards.
pub(crate) fn attempt(work: &mut Work<'_>, named: &Named<'_>) -> Result<Attempt> {
    let found = open_activity(work, named)?;
    if found.activity.started_ms == 0 { not_found(GONE) } else { Ok(found) }
}

/// As [`attempt`], but an activity that is named by its id may be waiting for its next attempt.
pub(crate) fn open_activity(work: &mut Work<'_>, named: &Named<'_>) -> Result<Attempt> {
    let (run, of, token) = match named {
        Named::Token(token) => {
            let Some(run) = work.open(token.namespace, token.run)? else { return not_found(GONE) };
            (run, token.scheduled_event_id, Some(*token))
        }
        Named::Id(namespace, execution, id) => {
            let run = find_run(work, *namespace, execution)?;
            let name = part_by_text(run.namespace, run.number, Part::ActivityId, id);
            let Some(of) = work.draft.get(&name)? else { return not_found(GONE) };
            let of = of.first_chunk().map_or(0, |of| i64::from_be_bytes(*of));
            (run, of, None)
        }
    };
    let found = if run.is_open() { find(work, &run, of)? } else { None };
    let is_it = |activity: &ActivityRecord| {
        token.is_none_or(|token| token.is_of(activity.stamp, activity.started_ms))
    };
    match found.filter(is_it) {
        Some(activity) => Ok(Attempt { run, of, activity }),
        None => not_found(GONE),
    }
}

/// The event of its start, which is known for good once it closes.
fn started(of: i64, activity: &ActivityRecord) -> Event {
    ActivityTaskStartedEventAttributes {
        scheduled_event_id: of,
        identity: activity.identity.clone(),
        request_id: activity.request_id.clone(),
        attempt: activity.attempt,
        last_failure: activity.last_failure.clone(),
        ..ActivityTaskStartedEventAttributes::default()
    }
    .into()
}

fn close(work: &mut Work<'_>, attempt: Attempt, result: Event) -> Result<()> {
    let Attempt { mut run, of, activity } = attempt;
    remove(work, &mut run, of, &activity);
    if activity.started_ms != 0 {
        work.attempt_ended(&activity, verdict(&result, &activity, work.now_ms));
    }
    let start =
        (activity.started_ms != 0).then(|| started(of, &activity).at(0, activity.started_ms));
    hear_dated(work, &mut run, start.into_iter().chain([result.at(0, work.now_ms)]).collect())?;
    work.keep(run);
    Ok(())
}

fn verdict(result: &Event, activity: &ActivityRecord, now_ms: u64) -> Verdict {
    match &result.attributes {
        Attributes::ActivityTaskTimedOutEventAttributes(_) => {
            let waited_ms = activity.started_ms.saturating_sub(activity.first_scheduled_ms);
            let ran_ms = now_ms.saturating_sub(activity.started_ms);
            let is_over = (1..=waited_ms + ran_ms).contains(&activity.schedule_to_close_ms);
            if is_over && waited_ms > ran_ms { Verdict::Late } else { Verdict::Failing }
        }
        // What the business refuses for good is no failure of the service.
        Attributes::ActivityTaskFailedEventAttributes(failed)
            if failed.retry_state != RetryState::NonRetryableFailure as i32 =>
        {
            Verdict::Failing
        }
        Attributes::ActivityTaskCanceledEventAttributes(_) => Verdict::Withdrawn,
        _ => Verdict::Well,
    }
}

pub(crate) fn complete(
    work: &mut Work<'_>,
    mut attempt: Attempt,
    result: Option<Payloads>,
    identity: String,
) -> Result<()> {
    // A result needs a start in history. The caller stands in for the worker.
    if attempt.activity.started_ms == 0 {
        attempt.activity.started_ms = work.now_ms;
        attempt.activity.identity.clone_from(&identity);
    }
    let completed = ActivityTaskCompletedEventAttributes {
        result,
        scheduled_event_id: attempt.of,
        identity,
        ..ActivityTaskCompletedEventAttributes::default()
    };
    close(work, attempt, completed.into())
}

pub(crate) fn cancel(
    work: &mut Work<'_>,
    attempt: Attempt,
    details: Option<Payloads>,
    identity: String,
) -> Result<()> {
    let canceled = ActivityTaskCanceledEventAttributes {
        details,
        latest_cancel_requested_event_id: attempt.activity.cancel_event_id,
        scheduled_event_id: attempt.of,
        identity,
        ..ActivityTaskCanceledEventAttributes::default()
    };
    close(work, attempt, canceled.into())
}

/// Tries it again, or says why not.
fn again(
    work: &mut Work<'_>,
    attempt: &Attempt,
    failure: &Failure,
) -> Result<std::result::Result<u64, RetryState>> {
    let activity = &attempt.activity;
    if activity.cancel_event_id != 0 {
        return Ok(Err(RetryState::CancelRequested));
    }
    let over_ms = match activity.schedule_to_close_ms {
        0 => 0,
        limit_ms => activity.first_scheduled_ms.saturating_add(limit_ms),
    };
    let jitter =
        namespaces::retry_jitter(work, &attempt.run.record.namespace)?.draw(activity.stamp);
    let tried = Tried { attempt: activity.attempt, now_ms: work.now_ms, over_ms, jitter };
    Ok(retry::next(activity.retry_policy.as_ref(), &tried, Some(failure)))
}

fn retry_at(work: &mut Work<'_>, attempt: Attempt, at_ms: u64, failure: Failure) {
    let Attempt { run, of, mut activity } = attempt;
    work.attempt_ended(&activity, Verdict::Failing);
    activity.attempt = activity.attempt.saturating_add(1);
    if std::mem::take(&mut activity.is_reset) {
        activity.first_scheduled_ms = work.now_ms;
        if std::mem::take(&mut activity.forgets_heartbeat) {
            activity.heartbeat_details = None;
        }
    }
    (activity.started_ms, activity.heard_ms, activity.stamp) = (0, 0, 0);
    activity.retried_ms = at_ms;
    activity.last_failure = Some(failure);
    keep(work, &run, of, activity);
    work.keep(run);
}

pub(crate) fn fail(
    work: &mut Work<'_>,
    mut attempt: Attempt,
    failure: Option<Failure>,
    heartbeat: Option<Payloads>,
    identity: String,
) -> Result<()> {
    if heartbeat.is_some() {
        attempt.activity.heartbeat_details = heartbeat;
    }
    let mut failure = failure.unwrap_or_default();
    shorten(&mut failure);
    match again(work, &attempt, &failure)? {
        Ok(at_ms) => {
            retry_at(work, attempt, at_ms, failure);
            Ok(())
        }
        Err(why) => {
            let failed = ActivityTaskFailedEventAttributes {
                failure: Some(failure),
                scheduled_event_id: attempt.of,
                identity,
                retry_state: why as i32,
                ..ActivityTaskFailedEventAttributes::default()
            };
            close(work, attempt, failed.into())
        }
    }
}

/// Returns why the activity should end itself, if it should.
pub(crate) fn heartbeat(
    work: &mut Work<'_>,
    attempt: Attempt,
    details: Option<Payloads>,
) -> RecordActivityTaskHeartbeatResponse {
    let Attempt { run, of, mut activity } = attempt;
    activity.heard_ms = work.now_ms;
    activity.heartbeat_details = details;
    let response = RecordActivityTaskHeartbeatResponse {
        cancel_requested: activity.cancel_event_id != 0,
        activity_paused: activity.pause.is_some(),
        activity_reset: activity.is_reset,
    };
    keep(work, &run, of, activity);
    work.keep(run);
    response
}

/// One of its deadlines has come.
pub(crate) fn on_due(work: &mut Work<'_>, run: Run, of: i64) -> Result<()> {
    let Some(mut activity) = find(work, &run, of)?.filter(|_| run.is_open()) else {
        work.keep(run);
        return Ok(());
    };
    activity.due_ms = 0;
    let (now_ms, mut run) = (work.now_ms, run);
    if let Some(limit) = passed_limit(&activity, now_ms) {
        return time_out(work, Attempt { run, of, activity }, limit);
    }
    if (1..=now_ms).contains(&activity.retried_ms) {
        (activity.retried_ms, activity.scheduled_ms) = (0, now_ms);
        offer(work, &mut run, of, activity)?;
    } else {
        keep(work, &run, of, activity);
    }
    work.keep(run);
    Ok(())
}

/// The time limit that has passed first, if one has.
fn passed_limit(activity: &ActivityRecord, now_ms: u64) -> Option<TimeoutType> {
    let first = time_limits(activity).min_by_key(|limit| limit.at_ms);
    first.filter(|limit| limit.at_ms <= now_ms).map(|limit| limit.kind)
}

fn timeout_failure(limit: TimeoutType, last_heartbeat_details: Option<Payloads>) -> Failure {
    let name = as_people_write(limit.as_str_name().trim_start_matches("TIMEOUT_TYPE_"));
    let info = TimeoutFailureInfo { timeout_type: limit as i32, last_heartbeat_details };
    Failure {
        message: format!("activity {name} timeout"),
        source: "Server".to_owned(),
        failure_info: Some(FailureInfo::TimeoutFailureInfo(info)),
        ..Failure::default()
    }
}

fn time_out(work: &mut Work<'_>, attempt: Attempt, limit: TimeoutType) -> Result<()> {
    let is_of_attempt = matches!(limit, TimeoutType::StartToClose | TimeoutType::Heartbeat);
    let of_attempt = timeout_failure(limit, None);
    let (limit, why) = match again(work, &attempt, &of_attempt)? {
        Ok(at_ms) => {
            retry_at(work, attempt, at_ms, of_attempt);
            return Ok(());
        }
        // These timeouts end the retries, so they are their reason.
        Err(RetryState::NonRetryableFailure) if !is_of_attempt => (limit, RetryState::Timeout),
        // The next attempt would begin after the activity's time.
        Err(RetryState::Timeout) => (TimeoutType::ScheduleToClose, RetryState::Timeout),
        Err(why) => (limit, why),
    };
    let mut failure = timeout_failure(limit, attempt.activity.heartbeat_details.clone());
    // What went wrong before is of more use than the time.
    failure.cause = attempt.activity.last_failure.clone().map(Box::new);
    let timed_out = ActivityTaskTimedOutEventAttributes {
        failure: Some(failure),
        scheduled_event_id: attempt.of,
        retry_state: why as i32,
        ..ActivityTaskTimedOutEventAttributes::default()
    };
    close(work, attempt, timed_out.into())
}
