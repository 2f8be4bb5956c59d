//! Schedules: start workflows at the times of a calendar.
//!
//! A firing is one decision: the schedule moves on, and the run exists. So no change of the leader
//! loses or repeats one. The run's id contains the time, which nothing else can take.

pub(crate) mod calendar;
pub(crate) mod cron;

use crate::events::{date_ms, millis, second_ms, timestamp};
use crate::exchange::Answer;
use crate::failure::{Code, Failure, Refusal, Result, invalid};
use crate::limits::{DECISION_BYTES, NAME_BYTES, PAYLOAD_BYTES};
use crate::names::{self, Due, DueAt};
use crate::records::{FiringRecord, LastOutcome, ScheduleRecord};
use crate::request_ids::Receiver;
use crate::runs::run::Run;
use crate::runs::starts::{self, Begun, Policies};
use crate::runs::workflow_task::schedule as schedule_task;
use crate::schedules::calendar::{Calendar, Next, STEPS_MAX, jitter_ms};
use crate::search::attributes;
use crate::versioning::routing::Course;
use crate::work::{DeferredAction, Work};
use bytes::Bytes;
use prost::Message;
use structures::frame;
use temporal_api::common::v1::{Payloads, SearchAttributes, WorkflowExecution};
use temporal_api::enums::v1::IndexedValueType::{Datetime, Keyword};
use temporal_api::enums::v1::{
    ScheduleOverlapPolicy as Overlap, WorkflowExecutionStatus as Status, WorkflowIdConflictPolicy,
    WorkflowIdReusePolicy,
};
use temporal_api::failure::v1::Failure as Failed;
use temporal_api::history::v1::HistoryEvent;
use temporal_api::history::v1::history_event::Attributes;
use temporal_api::schedule::v1::schedule_action::Action;
use temporal_api::schedule::v1::{
    BackfillRequest, Schedule, ScheduleActionResult, SchedulePatch, SchedulePolicies, ScheduleSpec,
    ScheduleState,
};
use temporal_api::workflow::v1::NewWorkflowExecutionInfo;
use temporal_api::workflowservice::v1::{
    CreateScheduleRequest, CreateScheduleResponse, PatchScheduleRequest,
    StartWorkflowExecutionRequest, UpdateScheduleRequest,
};

/// Firings that one decision carries out; the next one goes on.
const AT_ONCE: usize = 100;
/// Firings that wait for the end of a run.
const WAITING_MAX: usize = 1000;
/// Runs of one schedule that it watches.
const RUNNING_MAX: usize = 1000;
const RECENT: usize = 10;
/// How late a firing may come if nothing is said, and at least.
const CATCH_UP_MS: u64 = 365 * 24 * 3_600_000;
const CATCH_UP_MIN_MS: u64 = 10_000;
/// Most bytes of a result that the schedule's own record holds, below feature level 5.
const RESULT_BYTES: usize = 64 << 10;

const UNKNOWN: &str = "schedule not found";

pub(crate) fn find(work: &Work<'_>, namespace: u32, id: &str) -> Result<ScheduleRecord> {
    let Some(record) = work.draft.get(&names::schedule(namespace, id))? else {
        return Err(Refusal::new(Code::NotFound, UNKNOWN).into());
    };
    work.decode(record, "a schedule")
}

fn due(namespace: u32, record: &ScheduleRecord, at_ms: u64) -> DueAt {
    DueAt { at_ms, namespace, run: record.number, due: Due::Schedule, id: 0 }
}

/// Writes a schedule, and moves its deadline.
fn keep(work: &mut Work<'_>, namespace: u32, id: &str, mut record: ScheduleRecord, at_ms: u64) {
    let before_ms = std::mem::replace(&mut record.due_ms, at_ms);
    if before_ms != 0 {
        work.draft.delete(due(namespace, &record, before_ms).name());
    }
    if at_ms != 0 {
        // The deadline leads back to the schedule.
        work.draft
            .put(due(namespace, &record, at_ms).name(), Bytes::copy_from_slice(id.as_bytes()));
    }
    work.put(names::schedule(namespace, id), &record);
}

fn calendar(schedule: &Schedule) -> Result<Calendar> {
    let calendar = Calendar::new(schedule.spec.as_ref().unwrap_or(&ScheduleSpec::default()));
    calendar.or_else(|why| invalid(format!("Invalid schedule spec: {why}")))
}

/// When it fires at a time of its calendar: later by its jitter.
fn jittered(calendar: &Calendar, record: &ScheduleRecord, id: &str, nominal_ms: u64) -> u64 {
    let spec = record.schedule.as_ref().and_then(|schedule| schedule.spec.as_ref());
    let Some(spec) = spec.filter(|spec| millis(spec.jitter.as_ref()) != 0) else {
        return nominal_ms;
    };
    let following_ms = match calendar.next(nominal_ms) {
        Next::At(at_ms) | Next::After(at_ms) => Some(at_ms),
        Next::Never => None,
    };
    nominal_ms + jitter_ms(spec, id, nominal_ms, following_ms)
}

/// When it fires next, or when the search for that goes on; 0 for never.
fn next_due(calendar: &Calendar, record: &mut ScheduleRecord, id: &str) -> u64 {
    let state = state(record);
    if state.limited_actions && state.remaining_actions <= 0 {
        return 0;
    }
    match calendar.next(record.fired_until_ms) {
        Next::At(nominal_ms) => jittered(calendar, record, id, nominal_ms),
        Next::After(passed_ms) => passed_ms,
        Next::Never => 0,
    }
}

fn policies(record: &ScheduleRecord) -> SchedulePolicies {
    record.schedule.as_ref().and_then(|schedule| schedule.policies).unwrap_or_default()
}

/// How late a firing may come.
pub(crate) fn catch_up_ms(policies: &SchedulePolicies) -> u64 {
    match millis(policies.catchup_window.as_ref()) {
        0 => CATCH_UP_MS,
        said_ms => said_ms.max(CATCH_UP_MIN_MS),
    }
}

/// A schedule in the form in which it is stored.
fn checked(work: &Work<'_>, namespace: &str, schedule: Option<Schedule>) -> Result<Schedule> {
    let mut schedule = schedule.unwrap_or_default();
    let spec = cron::compile(schedule.spec.take().unwrap_or_default());
    schedule.spec = Some(spec.or_else(|why| invalid(format!("Invalid schedule spec: {why}")))?);
    calendar(&schedule)?;
    let info = action(Some(&schedule));
    if info.workflow_id.is_empty() || info.workflow_type.is_none() || info.task_queue.is_none() {
        return invalid("a schedule starts a workflow with an id, a type and a task queue");
    }
    Course::chosen(info.versioning_override.as_ref())?;
    if let Some(Action::StartWorkflow(info)) =
        schedule.action.as_mut().and_then(|action| action.action.as_mut())
    {
        attributes::check(work, namespace, info.search_attributes.as_ref())?;
        attributes::name_types(work, namespace, &mut info.search_attributes)?;
    }
    schedule.state.get_or_insert_default();
    let policies = schedule.policies.get_or_insert_default();
    if policies.overlap_policy == Overlap::Unspecified as i32 {
        policies.overlap_policy = Overlap::Skip as i32;
    }
    Ok(schedule)
}

fn action(schedule: Option<&Schedule>) -> NewWorkflowExecutionInfo {
    match schedule.and_then(|schedule| schedule.action.clone()?.action) {
        Some(Action::StartWorkflow(info)) => info,
        None => NewWorkflowExecutionInfo::default(),
    }
}

pub(crate) fn create(
    work: &mut Work<'_>,
    namespace: u32,
    request: CreateScheduleRequest,
) -> Result<Answer> {
    let id = request.schedule_id;
    if id.is_empty() || id.len() > NAME_BYTES {
        return invalid(format!("a schedule has an id of 1 to {NAME_BYTES} bytes"));
    }
    let created = |version: u64| {
        Answer::of(&CreateScheduleResponse {
            conflict_token: version.to_be_bytes().to_vec().into(),
        })
    };
    match find(work, namespace, &id) {
        Ok(known) if known.request_id == request.request_id && !known.request_id.is_empty() => {
            return Ok(created(known.version));
        }
        Ok(_) => {
            let text = format!("schedule {id:?} is already registered");
            let refusal = Refusal::new(Code::AlreadyExists, text);
            let detail = temporal_api::errordetails::v1::WorkflowExecutionAlreadyStartedFailure {
                start_request_id: id,
                ..Default::default()
            };
            return Err(refusal.with("WorkflowExecutionAlreadyStartedFailure", &detail).into());
        }
        Err(Failure::Refused(_)) => {}
        Err(failure) => return Err(failure),
    }
    let schedule = checked(work, &request.namespace, request.schedule)?;
    let mut search_attributes = request.search_attributes;
    attributes::check(work, &request.namespace, search_attributes.as_ref())?;
    attributes::name_types(work, &request.namespace, &mut search_attributes)?;
    let number = work.number();
    let record = ScheduleRecord {
        number,
        version: number,
        schedule: Some(schedule),
        memo: request.memo,
        search_attributes,
        created_ms: work.now_ms,
        fired_until_ms: work.now_ms,
        request_id: request.request_id,
        namespace: request.namespace,
        ..ScheduleRecord::default()
    };
    patched(work, namespace, &id, record, request.initial_patch.unwrap_or_default())?;
    Ok(created(number))
}

pub(crate) fn update(
    work: &mut Work<'_>,
    namespace: u32,
    request: UpdateScheduleRequest,
) -> Result<()> {
    let id = request.schedule_id;
    let mut record = find(work, namespace, &id)?;
    let receiver = Receiver::of_schedule(namespace, record.number);
    if !receiver.admits(work, &mut record.request_ids, &request.request_id)? {
        return Ok(());
    }
    if !request.conflict_token.is_empty() && *request.conflict_token != record.version.to_be_bytes()
    {
        return Err(Refusal::new(Code::FailedPrecondition, "mismatched conflict token").into());
    }
    let schedule = checked(work, &record.namespace, request.schedule)?;
    (record.version, record.updated_ms) = (work.number(), work.now_ms);
    // If it fires as before, what is due now or delayed by its jitter is still to come.
    let before = record.schedule.take().unwrap_or_default();
    let was_paused = before.state.is_some_and(|state| state.paused);
    let is_same =
        before.spec.map(cron::spelled_out) == schedule.spec.clone().map(cron::spelled_out);
    if record.due_ms == 0 || was_paused || !is_same {
        record.fired_until_ms = record.fired_until_ms.max(work.now_ms);
    }
    if request.search_attributes.is_some() {
        attributes::check(work, &record.namespace, request.search_attributes.as_ref())?;
        record.search_attributes = request.search_attributes;
        attributes::name_types(work, &record.namespace, &mut record.search_attributes)?;
    }
    if request.memo.is_some() {
        record.memo = request.memo;
    }
    let calendar = calendar(&schedule)?;
    record.schedule = Some(schedule);
    let at_ms = next_due(&calendar, &mut record, &id);
    keep(work, namespace, &id, record, at_ms);
    Ok(())
}

pub(crate) fn patch(
    work: &mut Work<'_>,
    namespace: u32,
    request: PatchScheduleRequest,
) -> Result<()> {
    let mut record = find(work, namespace, &request.schedule_id)?;
    let receiver = Receiver::of_schedule(namespace, record.number);
    if !receiver.admits(work, &mut record.request_ids, &request.request_id)? {
        return Ok(());
    }
    patched(work, namespace, &request.schedule_id, record, request.patch.unwrap_or_default())
}

fn patched(
    work: &mut Work<'_>,
    namespace: u32,
    id: &str,
    mut record: ScheduleRecord,
    patch: SchedulePatch,
) -> Result<()> {
    let calendar = calendar(record.schedule.get_or_insert_default())?;
    let state = state(&mut record);
    if !patch.pause.is_empty() {
        (state.paused, state.notes) = (true, patch.pause);
    }
    if !patch.unpause.is_empty() {
        (state.paused, state.notes) = (false, patch.unpause);
    }
    if let Some(trigger) = patch.trigger_immediately {
        let said_ms = second_ms(trigger.scheduled_time.as_ref());
        let nominal_ms = if said_ms == 0 { work.now_ms } else { said_ms };
        let firing = FiringRecord { nominal_ms, overlap: trigger.overlap_policy, is_manual: true };
        fire(work, namespace, id, &mut record, firing)?;
    }
    for request in &patch.backfill_request {
        backfill(work, (namespace, id), &mut record, &calendar, request)?;
    }
    let at_ms = next_due(&calendar, &mut record, id);
    keep(work, namespace, id, record, at_ms);
    Ok(())
}

/// Fires at the calendar's times from one date to another, both included.
fn backfill(
    work: &mut Work<'_>,
    (namespace, id): (u32, &str),
    record: &mut ScheduleRecord,
    calendar: &Calendar,
    request: &BackfillRequest,
) -> Result<()> {
    let start_ms = date_ms(request.start_time.as_ref());
    let end_ms = date_ms(request.end_time.as_ref());
    let (mut after_ms, mut count) = (start_ms.saturating_sub(1), 0);
    while let Some(nominal_ms) = calendar.next_until(after_ms, end_ms).or_else(invalid)? {
        (after_ms, count) = (nominal_ms, count + usize::from(nominal_ms > start_ms));
        if count > WAITING_MAX {
            return invalid(format!(
                "a backfill starts at most {WAITING_MAX} workflows; ask for less time at once"
            ));
        }
        let firing = FiringRecord { nominal_ms, overlap: request.overlap_policy, is_manual: true };
        fire(work, namespace, id, record, firing)?;
        // The log would refuse them all, but not before they have taken the leader's memory.
        if work.changed_bytes() > structures::limits::DECISION_BYTES {
            return invalid("the workflows of a backfill are too large; ask for less at once");
        }
    }
    Ok(())
}

fn state(record: &mut ScheduleRecord) -> &mut ScheduleState {
    record.schedule.get_or_insert_default().state.get_or_insert_default()
}

pub(crate) fn delete(work: &mut Work<'_>, namespace: u32, id: &str) -> Result<()> {
    let record = find(work, namespace, id)?;
    if record.due_ms != 0 {
        work.draft.delete(due(namespace, &record, record.due_ms).name());
    }
    work.draft.delete(names::schedule(namespace, id));
    if work.has_level_5() {
        work.draft.delete(names::last_outcome(namespace, record.number));
    }
    Ok(())
}

/// Its time has come. Firings that were missed follow each other, as far as one decision goes.
pub(crate) fn on_due(work: &mut Work<'_>, namespace: u32, id: &str) -> Result<()> {
    let mut record = match find(work, namespace, id) {
        Ok(record) => record,
        Err(Failure::Refused(_)) => return Ok(()),
        Err(failure) => return Err(failure),
    };
    // This deadline is gone already.
    record.due_ms = 0;
    let calendar = calendar(record.schedule.get_or_insert_default())?;
    let window_ms = catch_up_ms(&policies(&record));
    let mut at_ms = 0;
    for count in 0.. {
        let nominal_ms = match calendar.next(record.fired_until_ms) {
            Next::At(nominal_ms) => nominal_ms,
            Next::After(passed_ms) => {
                // An update may still bring earlier times than those that are to come.
                record.fired_until_ms = record.fired_until_ms.max(passed_ms.min(work.now_ms));
                at_ms = passed_ms.max(work.now_ms);
                break;
            }
            Next::Never => break,
        };
        let due_ms = jittered(&calendar, &record, id, nominal_ms);
        // The next firing takes as much space as the last one, and this record comes on top.
        let is_full = count == AT_ONCE
            || work.changed_bytes() > DECISION_BYTES / 2
            || count != 0 && calendar.steps() > STEPS_MAX;
        if due_ms > work.now_ms || is_full {
            at_ms = due_ms;
            break;
        }
        record.fired_until_ms = nominal_ms;
        let ScheduleState { paused, limited_actions, remaining_actions, .. } = *state(&mut record);
        if paused {
            continue;
        }
        if limited_actions && remaining_actions <= 0 {
            break;
        }
        if work.now_ms - due_ms > window_ms {
            record.missed += 1;
            continue;
        }
        let left_out = record.skipped + record.dropped;
        let firing = FiringRecord { nominal_ms, ..FiringRecord::default() };
        fire(work, namespace, id, &mut record, firing)?;
        if limited_actions && record.skipped + record.dropped == left_out {
            state(&mut record).remaining_actions -= 1;
        }
    }
    keep(work, namespace, id, record, at_ms);
    Ok(())
}

/// Starts a run, or does with it what the schedule says if the last one has not ended.
fn fire(
    work: &mut Work<'_>,
    namespace: u32,
    id: &str,
    record: &mut ScheduleRecord,
    firing: FiringRecord,
) -> Result<()> {
    let overlap = match Overlap::try_from(firing.overlap).unwrap_or_default() {
        Overlap::Unspecified => policies(record).overlap_policy,
        said => said as i32,
    };
    let overlap = Overlap::try_from(overlap).unwrap_or(Overlap::Skip);
    if record.running.is_empty() || overlap == Overlap::AllowAll {
        return start(work, namespace, id, record, &firing);
    }
    let firing = FiringRecord { overlap: overlap as i32, ..firing };
    match overlap {
        Overlap::BufferOne if record.waiting.is_empty() => record.waiting.push(firing),
        Overlap::BufferAll if record.waiting.len() < WAITING_MAX => record.waiting.push(firing),
        Overlap::BufferAll => record.dropped += 1,
        Overlap::CancelOther | Overlap::TerminateOther => {
            record.waiting = vec![firing];
            for running in &record.running {
                let why = "by the schedule's overlap policy".to_owned();
                let is_cancel = overlap == Overlap::CancelOther;
                let action = if is_cancel {
                    DeferredAction::Cancel(why)
                } else {
                    DeferredAction::Terminate(why)
                };
                work.later_by_schedule(namespace, (id, record.number), running, action);
            }
        }
        _ => record.skipped += 1,
    }
    Ok(())
}

/// The id of the workflow that a firing starts. Each of the schedule's own times has one.
fn workflow_id(
    work: &mut Work<'_>,
    namespace: u32,
    record: &ScheduleRecord,
    firing: &FiringRecord,
    id: String,
) -> Result<String> {
    if !firing.is_manual {
        return Ok(id);
    }
    // Two can be asked for in one second, and the schedule may still fire in it.
    let at_ms = firing.nominal_ms / 1000 * 1000;
    let mut is_taken = crate::runs::signals::current(work, namespace, &id)?.is_some();
    if at_ms > record.fired_until_ms {
        let calendar = record.schedule.as_ref().map(calendar).transpose()?;
        is_taken |= calendar.is_some_and(|calendar| calendar.next(at_ms - 1) == Next::At(at_ms));
    }
    Ok(if is_taken { format!("{id}-{:x}", work.number()) } else { id })
}

fn start(
    work: &mut Work<'_>,
    namespace: u32,
    id: &str,
    record: &mut ScheduleRecord,
    firing: &FiringRecord,
) -> Result<()> {
    let keeps_id = policies(record).keep_original_workflow_id;
    let info = action(record.schedule.as_ref());
    frame::charge(info.encoded_len())?;
    let at = jiff::Timestamp::from_second((firing.nominal_ms / 1000) as i64).unwrap_or_default();
    let mut workflow = info.workflow_id.clone();
    if !keeps_id {
        workflow = workflow_id(work, namespace, record, firing, format!("{workflow}-{at}"))?;
    }
    let mut attributes = info.search_attributes.unwrap_or_default();
    let own = [
        ("TemporalScheduledById", attributes::payload(id, Keyword)),
        ("TemporalScheduledStartTime", attributes::payload(at.to_string(), Datetime)),
    ];
    attributes.indexed_fields.extend(own.map(|(name, value)| (name.to_owned(), value)));
    let outcome = last_outcome(work, namespace, record)?;
    let request = StartWorkflowExecutionRequest {
        namespace: record.namespace.clone(),
        workflow_id: workflow.clone(),
        workflow_type: info.workflow_type,
        task_queue: info.task_queue,
        input: info.input,
        workflow_execution_timeout: info.workflow_execution_timeout,
        workflow_run_timeout: info.workflow_run_timeout,
        workflow_task_timeout: info.workflow_task_timeout,
        request_id: format!("{:x}-{}", record.number, firing.nominal_ms),
        retry_policy: info.retry_policy,
        memo: info.memo,
        search_attributes: Some(SearchAttributes { indexed_fields: attributes.indexed_fields }),
        header: info.header,
        last_completion_result: outcome.result,
        continued_failure: outcome.failure,
        priority: info.priority,
        user_metadata: info.user_metadata,
        // Older releases have stored any.
        versioning_override: info
            .versioning_override
            .filter(|one| Course::chosen(Some(one)).is_ok()),
        ..StartWorkflowExecutionRequest::default()
    };
    let mut beginning = starts::from_request(request)?;
    beginning.schedule = id.to_owned();
    let policies = Policies {
        conflict: WorkflowIdConflictPolicy::Fail,
        reuse: if keeps_id {
            WorkflowIdReusePolicy::AllowDuplicate
        } else {
            WorkflowIdReusePolicy::RejectDuplicate
        },
    };
    match starts::begin(work, namespace, beginning, policies) {
        Ok(Begun::New(mut run)) => {
            schedule_task(work, &mut run, None)?;
            note_start(record, &run, firing, work.now_ms);
            work.keep(*run);
        }
        // It has run already, or somebody else uses the id.
        Ok(Begun::Known(_)) => {}
        Err(Failure::Refused(_)) => record.skipped += 1,
        Err(failure) => return Err(failure),
    }
    Ok(())
}

fn note_start(record: &mut ScheduleRecord, run: &Run, firing: &FiringRecord, now_ms: u64) {
    record.actions += 1;
    if record.running.len() < RUNNING_MAX {
        record.running.push(run.as_parent(0));
    }
    if record.recent.len() >= RECENT {
        record.recent.remove(0);
    }
    record.recent.push(ScheduleActionResult {
        schedule_time: timestamp(firing.nominal_ms),
        actual_time: timestamp(now_ms),
        start_workflow_result: Some(WorkflowExecution {
            workflow_id: run.record.workflow.clone(),
            run_id: run.id(),
        }),
        start_workflow_status: Status::Running as i32,
    });
}

fn last_outcome(work: &Work<'_>, namespace: u32, record: &ScheduleRecord) -> Result<LastOutcome> {
    match work.draft.get(&names::last_outcome(namespace, record.number))? {
        Some(outcome) => work.decode(outcome, "the last outcome of a schedule"),
        None => Ok(LastOutcome { result: record.last_result.clone(), failure: None }),
    }
}

fn keep_outcome(
    work: &mut Work<'_>,
    namespace: u32,
    record: &mut ScheduleRecord,
    mut outcome: LastOutcome,
) {
    if !work.has_level_5() {
        let bytes = |all: &Payloads| all.payloads.iter().map(|one| one.data.len()).sum::<usize>();
        record.last_result = outcome.result.filter(|result| bytes(result) <= RESULT_BYTES);
        return;
    }
    // The log could not hold the next start.
    if outcome.encoded_len() > PAYLOAD_BYTES {
        let message = format!("the last result and failure have more than {PAYLOAD_BYTES} bytes");
        outcome =
            LastOutcome { result: None, failure: Some(Failed { message, ..Failed::default() }) };
    }
    record.last_result = None;
    work.put(names::last_outcome(namespace, record.number), &outcome);
}

/// A run of a schedule has ended: the next one that waits may begin.
pub(crate) fn on_closed(
    work: &mut Work<'_>,
    namespace: u32,
    id: &str,
    workflow: &str,
    event: &HistoryEvent,
) -> Result<()> {
    let mut record = match find(work, namespace, id) {
        Ok(record) => record,
        Err(Failure::Refused(_)) => return Ok(()),
        Err(failure) => return Err(failure),
    };
    record.running.retain(|running| running.workflow != workflow);
    let (status, has_failed) = match &event.attributes {
        Some(Attributes::WorkflowExecutionCompletedEventAttributes(end)) => {
            let outcome = LastOutcome { result: end.result.clone(), failure: None };
            keep_outcome(work, namespace, &mut record, outcome);
            (Status::Completed, false)
        }
        Some(Attributes::WorkflowExecutionFailedEventAttributes(end)) => {
            let result = last_outcome(work, namespace, &record)?.result;
            let outcome = LastOutcome { result, failure: end.failure.clone() };
            keep_outcome(work, namespace, &mut record, outcome);
            (Status::Failed, true)
        }
        Some(Attributes::WorkflowExecutionTimedOutEventAttributes(_)) => (Status::TimedOut, true),
        Some(Attributes::WorkflowExecutionCanceledEventAttributes(_)) => (Status::Canceled, false),
        _ => (Status::Terminated, false),
    };
    for recent in &mut record.recent {
        let of = recent.start_workflow_result.as_ref();
        if of.is_some_and(|of| of.workflow_id == workflow) {
            recent.start_workflow_status = status as i32;
        }
    }
    if has_failed && policies(&record).pause_on_failure {
        let state = state(&mut record);
        state.paused = true;
        state.notes = format!("paused due to workflow failure: {workflow}");
    }
    let is_paused = state(&mut record).paused;
    // One that does not start leaves nothing behind that would call the next one.
    while record.running.is_empty() && !record.waiting.is_empty() {
        let firing = record.waiting.remove(0);
        if firing.is_manual || !is_paused {
            start(work, namespace, id, &mut record, &firing)?;
        }
    }
    let at_ms = record.due_ms;
    keep(work, namespace, id, record, at_ms);
    Ok(())
}
