//! What operators do to open activities: pause them, have them restart, change their limits.
//!
//! An attempt that a worker has goes on. The worker hears of it with its next heartbeat.

use crate::activities::activity::{keep, offer, scheduled, withdraw};
use crate::events::{duration, millis};
use crate::failure::{Result, invalid, not_found};
use crate::limits::NAME_BYTES;
use crate::names::{Part, last_number};
use crate::records::{ActivityRecord, PauseRecord};
use crate::retry;
use crate::runs::closing::all;
use crate::runs::run::Run;
use crate::runs::signals::find_open;
use crate::runs::workflow_task::queue_named;
use crate::schedules::calendar::hash;
use crate::work::Work;
use prost_types::{Duration, FieldMask};
use std::collections::BTreeMap;
use structures::frame;
use temporal_api::activity::v1::ActivityOptions;
use temporal_api::common::v1::WorkflowExecution;
use temporal_api::history::v1::History;
use temporal_api::history::v1::history_event::Attributes;
use temporal_api::workflowservice::v1::{
    PauseActivityRequest, ResetActivityRequest, UnpauseActivityRequest,
    UpdateActivityOptionsRequest, UpdateActivityOptionsResponse, pause_activity_request,
    reset_activity_request, unpause_activity_request, update_activity_options_request,
};

/// Which activities of a run are meant.
enum Chosen {
    Id(String),
    Type(String),
    All,
}

/// The run, and those of its open activities that are meant, by the events that scheduled them.
type Found = (Run, Vec<(i64, ActivityRecord)>);

fn find(
    work: &mut Work<'_>,
    namespace: u32,
    execution: Option<WorkflowExecution>,
    chosen: Option<Chosen>,
) -> Result<Found> {
    let Some(chosen) = chosen else { return invalid("An activity or its type is required.") };
    let run = find_open(work, namespace, &execution.unwrap_or_default(), "")?;
    let is_it = |activity: &ActivityRecord| match &chosen {
        Chosen::Id(id) => activity.id == *id,
        Chosen::Type(name) => activity.activity_type == *name,
        Chosen::All => true,
    };
    let open = all::<ActivityRecord>(work, &run, Part::Activity)?;
    let found: Vec<_> = open
        .into_iter()
        .filter(|(_, activity)| is_it(activity))
        .map(|(name, activity)| (last_number(&name) as i64, activity))
        .collect();
    if let (true, Chosen::Id(id)) = (found.is_empty(), &chosen) {
        work.keep(run);
        return not_found(format!("activity {id:?} is not open"));
    }
    Ok((run, found))
}

/// Has an activity that no worker has begin now, or within the time over which several are spread.
fn begin(
    work: &mut Work<'_>,
    run: &mut Run,
    (of, mut activity): (i64, ActivityRecord),
    jitter: Option<&Duration>,
) -> Result<()> {
    withdraw(work, run, &mut activity);
    activity.scheduled_ms = work.now_ms;
    let pause_ms = match millis(jitter) {
        0 => 0,
        jitter_ms => hash(activity.id.bytes()) % jitter_ms,
    };
    if pause_ms != 0 {
        activity.retried_ms = work.now_ms + pause_ms;
        keep(work, run, of, activity);
        return Ok(());
    }
    activity.retried_ms = 0;
    offer(work, run, of, activity)
}

pub(crate) fn pause(
    work: &mut Work<'_>,
    namespace: u32,
    request: PauseActivityRequest,
) -> Result<()> {
    use pause_activity_request::Activity;
    let chosen = request.activity.map(|activity| match activity {
        Activity::Id(id) => Chosen::Id(id),
        Activity::Type(name) => Chosen::Type(name),
    });
    let (run, found) = find(work, namespace, request.execution, chosen)?;
    for (of, mut activity) in found {
        if activity.pause.is_some() {
            continue;
        }
        withdraw(work, &run, &mut activity);
        activity.pause = Some(PauseRecord {
            at_ms: work.now_ms,
            identity: request.identity.clone(),
            reason: request.reason.clone(),
        });
        keep(work, &run, of, activity);
    }
    work.keep(run);
    Ok(())
}

pub(crate) fn unpause(
    work: &mut Work<'_>,
    namespace: u32,
    request: UnpauseActivityRequest,
) -> Result<()> {
    use unpause_activity_request::Activity;
    let chosen = request.activity.map(|activity| match activity {
        Activity::Id(id) => Chosen::Id(id),
        Activity::Type(name) => Chosen::Type(name),
        Activity::UnpauseAll(_) => Chosen::All,
    });
    let (mut run, found) = find(work, namespace, request.execution, chosen)?;
    for (of, mut activity) in found {
        if activity.pause.take().is_none() {
            continue;
        }
        if request.reset_attempts {
            activity.attempt = 1;
        }
        if request.reset_heartbeat {
            activity.heartbeat_details = None;
        }
        // A pause between attempts is not cut short.
        if activity.started_ms != 0 || activity.retried_ms > work.now_ms {
            keep(work, &run, of, activity);
        } else {
            begin(work, &mut run, (of, activity), request.jitter.as_ref())?;
        }
    }
    work.keep(run);
    Ok(())
}

/// Activities restart, with all their attempts and time.
pub(crate) fn reset(
    work: &mut Work<'_>,
    namespace: u32,
    request: ResetActivityRequest,
) -> Result<()> {
    use reset_activity_request::Activity;
    let chosen = request.activity.map(|activity| match activity {
        Activity::Id(id) => Chosen::Id(id),
        Activity::Type(name) => Chosen::Type(name),
        Activity::MatchAll(_) => Chosen::All,
    });
    let (mut run, found) = find(work, namespace, request.execution, chosen)?;
    let mut first =
        request.restore_original_options.then(|| as_scheduled(work, &run)).transpose()?;
    for (of, mut activity) in found {
        if !request.keep_paused {
            activity.pause = None;
        }
        if let Some(first) = &mut first {
            activity = with_first_options(work, &run, first.remove(&of), activity)?;
        }
        // An attempt that a worker has counts as the first.
        activity.attempt = 1;
        if activity.started_ms != 0 {
            (activity.is_reset, activity.forgets_heartbeat) = (true, request.reset_heartbeat);
            keep(work, &run, of, activity);
            continue;
        }
        activity.first_scheduled_ms = work.now_ms;
        if request.reset_heartbeat {
            activity.heartbeat_details = None;
        }
        begin(work, &mut run, (of, activity), request.jitter.as_ref())?;
    }
    work.keep(run);
    Ok(())
}

/// The run's activities as its workflow has scheduled them, by their events.
fn as_scheduled(work: &Work<'_>, run: &Run) -> Result<BTreeMap<i64, ActivityRecord>> {
    let events = all::<History>(work, run, Part::Events)?;
    let events = events.into_iter().flat_map(|(_, history)| history.events);
    let activities = events.filter_map(|event| match event.attributes? {
        Attributes::ActivityTaskScheduledEventAttributes(one) => {
            Some((event.event_id, scheduled(&one, work.now_ms)))
        }
        _ => None,
    });
    Ok(activities.collect())
}

/// The activity with the options that its workflow has given it.
fn with_first_options(
    work: &mut Work<'_>,
    run: &Run,
    first: Option<ActivityRecord>,
    mut activity: ActivityRecord,
) -> Result<ActivityRecord> {
    let first = first.ok_or_else(|| work.draft.reader().corrupt("the event of an activity"))?;
    withdraw(work, run, &mut activity);
    Ok(ActivityRecord {
        queue: first.queue,
        schedule_to_close_ms: first.schedule_to_close_ms,
        schedule_to_start_ms: first.schedule_to_start_ms,
        start_to_close_ms: first.start_to_close_ms,
        heartbeat_ms: first.heartbeat_ms,
        retry_policy: first.retry_policy,
        ..activity
    })
}

/// An activity's options, as operators read them.
pub(crate) fn options(activity: &ActivityRecord) -> ActivityOptions {
    ActivityOptions {
        task_queue: queue_named(&activity.queue, &activity.queue),
        schedule_to_close_timeout: duration(activity.schedule_to_close_ms),
        schedule_to_start_timeout: duration(activity.schedule_to_start_ms),
        start_to_close_timeout: duration(activity.start_to_close_ms),
        heartbeat_timeout: duration(activity.heartbeat_ms),
        retry_policy: activity.retry_policy.clone(),
        ..ActivityOptions::default()
    }
}

pub(crate) fn update_options(
    work: &mut Work<'_>,
    namespace: u32,
    request: UpdateActivityOptionsRequest,
) -> Result<UpdateActivityOptionsResponse> {
    use update_activity_options_request::Activity;
    let chosen = request.activity.map(|activity| match activity {
        Activity::Id(id) => Chosen::Id(id),
        Activity::Type(name) => Chosen::Type(name),
        Activity::MatchAll(_) => Chosen::All,
    });
    let said = request.activity_options.unwrap_or_default();
    let mask = request.update_mask.unwrap_or_default();
    let (mut run, found) = find(work, namespace, request.execution, chosen)?;
    let mut response = UpdateActivityOptionsResponse::default();
    let mut first = request.restore_original.then(|| as_scheduled(work, &run)).transpose()?;
    for (of, mut activity) in found {
        let waits = activity.place != 0;
        withdraw(work, &run, &mut activity);
        if let Some(first) = &mut first {
            activity = with_first_options(work, &run, first.remove(&of), activity)?;
        } else {
            change(&mut activity, &said, &mask)?;
        }
        response.activity_options = Some(options(&activity));
        if waits {
            offer(work, &mut run, of, activity)?;
        } else {
            keep(work, &run, of, activity);
        }
    }
    work.keep(run);
    Ok(response)
}

/// Sets the options that the mask names, in either spelling of the protocol's field names.
fn change(activity: &mut ActivityRecord, said: &ActivityOptions, mask: &FieldMask) -> Result<()> {
    let mut policy = activity.retry_policy.clone().unwrap_or_default();
    let new = said.retry_policy.clone().unwrap_or_default();
    for path in &mask.paths {
        frame::charge(path.len())?;
        match path.replace('_', "").to_lowercase().as_str() {
            "taskqueue" | "taskqueue.name" => {
                let name = said.task_queue.clone().unwrap_or_default().name;
                if name.is_empty() || name.len() > NAME_BYTES {
                    return invalid("TaskQueue is not set on request, or too long.");
                }
                activity.queue = name;
            }
            "scheduletoclosetimeout" => {
                activity.schedule_to_close_ms = millis(said.schedule_to_close_timeout.as_ref());
            }
            "scheduletostarttimeout" => {
                activity.schedule_to_start_ms = millis(said.schedule_to_start_timeout.as_ref());
            }
            "starttoclosetimeout" => {
                activity.start_to_close_ms = millis(said.start_to_close_timeout.as_ref());
            }
            "heartbeattimeout" => {
                activity.heartbeat_ms = millis(said.heartbeat_timeout.as_ref());
            }
            "retrypolicy" => policy = new.clone(),
            "retrypolicy.initialinterval" => policy.initial_interval = new.initial_interval,
            "retrypolicy.backoffcoefficient" => {
                policy.backoff_coefficient = new.backoff_coefficient;
            }
            "retrypolicy.maximuminterval" => policy.maximum_interval = new.maximum_interval,
            "retrypolicy.maximumattempts" => policy.maximum_attempts = new.maximum_attempts,
            _ => return invalid(format!("{path} cannot be changed")),
        }
    }
    if activity.schedule_to_close_ms == 0 && activity.start_to_close_ms == 0 {
        return invalid("A valid StartToClose or ScheduleToCloseTimeout is required.");
    }
    retry::check(&policy)?;
    activity.retry_policy = Some(retry::complete(Some(policy)));
    Ok(())
}
