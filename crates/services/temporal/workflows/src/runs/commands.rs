//! What a worker says at the end of a workflow task: the commands that the run goes on with.

use crate::activities::activity::{self, NewActivity};
use crate::events::{duration, millis};
use crate::exchange::{Answer, Given, Token};
use crate::failure::{Code, Failure, Refusal, Result, not_found, shorten};
use crate::limits::NAME_BYTES;
use crate::namespaces;
use crate::queries;
use crate::reads::visibility;
use crate::records::{AnsweredTask, StickyRecord, TaskRecord, VersionName};
use crate::retry::{self, Tried};
use crate::runs::children;
use crate::runs::closing;
use crate::runs::reported_problems;
use crate::runs::restored_runs;
use crate::runs::run::Run;
use crate::runs::starts::{self, TimeLimits};
use crate::runs::updates::{self, Said};
use crate::runs::workflow_task::{
    self, Reason, buffered, end_if_too_long, flush, schedule, schedule_speculative, take,
    write_start,
};
use crate::search::attributes;
use crate::timers;
use crate::versioning::routing::{self, Course};
use crate::work::{DeferredAction, Work};
use prost::Message;
use structures::frame;
use temporal_api::command::v1::command::Attributes as Command;
use temporal_api::command::v1::{
    ContinueAsNewWorkflowExecutionCommandAttributes, FailWorkflowExecutionCommandAttributes,
    RecordMarkerCommandAttributes, RequestCancelExternalWorkflowExecutionCommandAttributes,
    SignalExternalWorkflowExecutionCommandAttributes,
};
use temporal_api::common::v1::{
    Memo, Payloads, SearchAttributes, WorkerVersionStamp, WorkflowType,
};
use temporal_api::enums::v1::{
    ContinueAsNewInitiator, RetryState, WorkflowExecutionStatus as Status,
    WorkflowTaskFailedCause as Cause,
};
use temporal_api::failure::v1::failure::FailureInfo;
use temporal_api::failure::v1::{Failure as Failed, ServerFailureInfo};
use temporal_api::history::v1::history_event::Attributes;
use temporal_api::history::v1::{
    History, MarkerRecordedEventAttributes,
    RequestCancelExternalWorkflowExecutionInitiatedEventAttributes as CancelInitiated,
    SignalExternalWorkflowExecutionInitiatedEventAttributes as SignalInitiated,
    UpsertWorkflowSearchAttributesEventAttributes, WorkflowExecutionCanceledEventAttributes,
    WorkflowExecutionCompletedEventAttributes, WorkflowExecutionContinuedAsNewEventAttributes,
    WorkflowExecutionFailedEventAttributes, WorkflowExecutionStartedEventAttributes as Started,
    WorkflowPropertiesModifiedEventAttributes, WorkflowTaskCompletedEventAttributes,
    WorkflowTaskFailedEventAttributes as TaskFailed,
};
use temporal_api::workflowservice::v1::RespondWorkflowTaskCompletedRequest;

const GONE: &str = "Workflow task not found.";

/// The run whose task a worker has, and the task. The run must be kept afterwards.
fn held(work: &mut Work<'_>, token: &Token) -> Result<(Run, TaskRecord)> {
    let Some(run) = work.open(token.namespace, token.run)? else { return not_found(GONE) };
    let is_it = |task: &TaskRecord| task.is_started() && token.is_of(task.stamp, task.started_ms);
    let task = run.record.task.clone().filter(is_it);
    match task {
        Some(task) if run.is_open() => Ok((run, task)),
        _ => {
            work.keep(run);
            not_found(GONE)
        }
    }
}

/// The next tasks that a worker got when it completed this one. If the answer was lost, the worker
/// completes the task again, and gets the same next tasks.
fn given_before(work: &mut Work<'_>, token: &Token) -> Result<Option<Vec<Given>>> {
    let Some(run) = work.open(token.namespace, token.run)? else { return Ok(None) };
    let is_it = |last: &AnsweredTask| token.is_of(last.stamp, last.started_ms);
    let last = run.record.answered.clone().filter(is_it);
    work.keep(run);
    Ok(last.map(|last| last.given))
}

/// A worker cannot go on, or one of its commands was wrong.
pub(crate) fn fail(work: &mut Work<'_>, token: &Token, mut failed: TaskFailed) -> Result<()> {
    failed.failure.iter_mut().for_each(shorten);
    failed.cause = failed.cause() as i32;
    let (mut run, _) = held(work, token)?;
    workflow_task::fail(work, &mut run, Reason::Failed(Box::new(failed)))?;
    work.keep(run);
    Ok(())
}

/// A command of a worker was wrong. From the second attempt on, the worker will probably repeat it,
/// so the next one begins only when the time of this one is up.
pub(crate) fn refuse(work: &mut Work<'_>, token: &Token, cause: i32, text: &str) -> Result<()> {
    let (run, task) = held(work, token)?;
    work.keep(run);
    let has_events = cause == Cause::UnhandledCommand as i32;
    if task.attempt != 1 && !has_events {
        return Ok(());
    }
    let info = ServerFailureInfo { non_retryable: false };
    let failure = Failed {
        message: text.to_owned(),
        failure_info: Some(FailureInfo::ServerFailureInfo(info)),
        ..Failed::default()
    };
    fail(work, token, TaskFailed { cause, failure: Some(failure), ..TaskFailed::default() })
}

/// Carries out the commands of a workflow task.
pub(crate) fn complete(
    work: &mut Work<'_>,
    token: &Token,
    mut request: RespondWorkflowTaskCompletedRequest,
) -> Result<Answer> {
    if request.intermediate_page || request.page_number != 0 {
        return Err(Refusal::new(Code::Unimplemented, "pages of commands are not supported").into());
    }
    if let Some(given) = given_before(work, token)? {
        return Ok(Answer { given, ..Answer::default() });
    }
    let (mut run, task) = held(work, token)?;
    if restored_runs::has_to_be_forgotten(work, &mut run, &request) {
        workflow_task::give_back(work, &mut run)?;
        work.keep(run);
        return Ok(Answer::refused(Refusal::new(Code::NotFound, GONE)));
    }
    check_closing(work, &run, &task, &request)?;
    take(work, &mut run)?;
    run.record.has_tried_to_close = false;
    reported_problems::clear(work, &mut run);
    if vanishes(&run, &task, &request)? {
        return drop_speculative(work, run, &task, &request);
    }
    let completed_event_id = write_end(work, &mut run, &task, &mut request);
    queries::answered(work, &mut run, request.query_results)?;
    let (mut given, mut activities) = (Vec::new(), Vec::new());
    let mut messages = request.messages;
    for command in request.commands {
        frame::charge(messages.len())?;
        let Some(attributes) = command.attributes else { continue };
        if let Command::ProtocolMessageCommandAttributes(command) = &attributes {
            let at = messages.iter().position(|message| message.id == command.message_id);
            let Some(at) = at else {
                let text = format!("ProtocolMessageCommand without message {}", command.message_id);
                return bad(Cause::BadUpdateWorkflowExecutionMessage, &text);
            };
            updates::on_message(work, &mut run, &messages.remove(at))?;
            continue;
        }
        if closes(&attributes) {
            updates::take_rejections(work, &mut run, &mut messages)?;
        }
        let from = (completed_event_id, request.identity.as_str());
        run.user_metadata = command.user_metadata;
        activities.extend(carry_out(work, &mut run, attributes, from)?);
        run.user_metadata = None;
        if !run.is_open() {
            break;
        }
    }
    if run.is_open() {
        for message in &messages {
            updates::on_message(work, &mut run, message)?;
        }
        updates::reject_ignored(work, &mut run, task.stamp)?;
        given = activity::hand_out(work, &mut run, &activities, &request.identity)?;
        let own = request.return_new_workflow_task.then_some(request.identity.as_str());
        let next = go_on(work, &mut run, request.force_create_new_workflow_task, own)?;
        given.splice(0..0, next);
    }
    let TaskRecord { stamp, started_ms, .. } = task;
    run.record.answered = Some(AnsweredTask { stamp, given: given.clone(), started_ms });
    work.keep(run);
    Ok(Answer { given, ..Answer::default() })
}

/// The build of a worker. SDKs say it in different fields, and read it from this one.
fn build_of(request: &RespondWorkflowTaskCompletedRequest) -> Option<WorkerVersionStamp> {
    let options = request.deployment_options.as_ref();
    let build = options.map(|options| &options.build_id).filter(|build| !build.is_empty());
    let build_id = build.unwrap_or(&request.binary_checksum).clone();
    let said = (!build_id.is_empty())
        .then_some(WorkerVersionStamp { build_id, ..WorkerVersionStamp::default() });
    request.worker_version_stamp.clone().or(said)
}

/// Writes the end of a task, and what its worker says of itself. Returns the event's id.
fn write_end(
    work: &mut Work<'_>,
    run: &mut Run,
    task: &TaskRecord,
    request: &mut RespondWorkflowTaskCompletedRequest,
) -> i64 {
    let build = request.worker_version_stamp.clone().filter(|_| task.is_transient());
    let (scheduled_event_id, started_event_id) = write_start(work, run, task, build);
    let version = routing::version_of(request.deployment_options.as_ref());
    let shown = version.as_ref();
    let completed = WorkflowTaskCompletedEventAttributes {
        scheduled_event_id,
        started_event_id,
        identity: request.identity.clone(),
        worker_version: build_of(request),
        binary_checksum: std::mem::take(&mut request.binary_checksum),
        sdk_metadata: request.sdk_metadata.take(),
        metering_metadata: request.metering_metadata.take(),
        versioning_behavior: request.versioning_behavior,
        worker_deployment_version: shown.map(VersionName::text).unwrap_or_default(),
        worker_deployment_name: shown.map(|one| one.deployment.clone()).unwrap_or_default(),
        deployment_version: shown.map(VersionName::shown),
        ..WorkflowTaskCompletedEventAttributes::default()
    };
    run.record.last_started_event_id = started_event_id;
    (run.record.behavior, run.record.version) = (request.versioning_behavior, version);
    run.record.sticky = request.sticky_attributes.take().and_then(|sticky| {
        let queue = sticky.worker_task_queue?.name;
        let timeout_ms = millis(sticky.schedule_to_start_timeout.as_ref());
        (1..=NAME_BYTES).contains(&queue.len()).then_some(StickyRecord { queue, timeout_ms })
    });
    run.add(completed.into(), work.now_ms)
}

/// Brings what has come meanwhile to a worker. With `own`, the one with this identity gets it.
fn go_on(
    work: &mut Work<'_>,
    run: &mut Run,
    is_forced: bool,
    own: Option<&str>,
) -> Result<Option<Given>> {
    let has_events = flush(work, run)? || !run.after_commands.is_empty();
    for event in std::mem::take(&mut run.after_commands) {
        run.add(event, work.now_ms);
    }
    if end_if_too_long(work, run)? {
        return Ok(None);
    }
    let mut given = None;
    if has_events || is_forced {
        given = schedule(work, run, own)?;
    }
    if run.record.task.is_none() && updates::are_waiting(work, run)? {
        schedule_speculative(work, run)?;
    }
    queries::ask(work, run)?;
    Ok(given)
}

/// Whether a speculative task has led to nothing: the worker has rejected all its updates.
fn vanishes(
    run: &Run,
    task: &TaskRecord,
    request: &RespondWorkflowTaskCompletedRequest,
) -> Result<bool> {
    let is_over = run.record.buffered == 0 && !request.force_create_new_workflow_task;
    if !task.is_speculative || !is_over || !request.commands.is_empty() {
        return Ok(false);
    }
    for message in &request.messages {
        if !matches!(updates::said(message)?, Said::Rejected(_)) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// History has nothing of the task, so the worker goes back to where it was.
fn drop_speculative(
    work: &mut Work<'_>,
    mut run: Run,
    task: &TaskRecord,
    request: &RespondWorkflowTaskCompletedRequest,
) -> Result<Answer> {
    for message in &request.messages {
        updates::on_message(work, &mut run, message)?;
    }
    updates::reject_ignored(work, &mut run, task.stamp)?;
    queries::answered(work, &mut run, request.query_results.clone())?;
    // The delay of its start may have ended meanwhile.
    if run.record.last_started_event_id == 0 {
        schedule(work, &mut run, None)?;
    }
    if updates::are_waiting(work, &run)? {
        schedule_speculative(work, &mut run)?;
    }
    queries::ask(work, &mut run)?;
    let reset_event_id = run.record.last_started_event_id;
    work.keep(run);
    Ok(Answer { reset_event_id, ..Answer::default() })
}

fn closes(command: &Command) -> bool {
    matches!(
        command,
        Command::CompleteWorkflowExecutionCommandAttributes(_)
            | Command::FailWorkflowExecutionCommandAttributes(_)
            | Command::CancelWorkflowExecutionCommandAttributes(_)
            | Command::ContinueAsNewWorkflowExecutionCommandAttributes(_)
    )
}

/// A run cannot close while it has not seen everything. A timer that is canceled first adds no
/// event.
fn check_closing(
    work: &Work<'_>,
    run: &Run,
    task: &TaskRecord,
    request: &RespondWorkflowTaskCompletedRequest,
) -> Result<()> {
    let attributes = || request.commands.iter().filter_map(|command| command.attributes.as_ref());
    if !attributes().any(closes) {
        return Ok(());
    }
    let unhandled = || bad(Cause::UnhandledCommand, "UnhandledCommand");
    if updates::have_come_since(work, run, task.stamp)? {
        return unhandled();
    }
    let is_canceled = |event: &Attributes| match event {
        Attributes::TimerFiredEventAttributes(fired) => attributes().any(|command| {
            matches!(command, Command::CancelTimerCommandAttributes(timer)
                if timer.timer_id == fired.timer_id)
        }),
        _ => false,
    };
    let waiting = buffered(work, run)?;
    if waiting.iter().all(|(_, event)| event.attributes.as_ref().is_some_and(is_canceled)) {
        return Ok(());
    }
    unhandled()
}

fn bad<T>(cause: Cause, text: &str) -> Result<T> {
    Err(Failure::BadCommand(cause as i32, text.to_owned()))
}

fn carry_out(
    work: &mut Work<'_>,
    run: &mut Run,
    command: Command,
    (event_id, identity): (i64, &str),
) -> Result<Option<NewActivity>> {
    match command {
        Command::ScheduleActivityTaskCommandAttributes(command) => {
            return activity::schedule(work, run, *command, event_id).map(Some);
        }
        Command::RequestCancelActivityTaskCommandAttributes(command) => {
            activity::request_cancel(work, run, &command, (event_id, identity))?;
        }
        Command::StartTimerCommandAttributes(command) => {
            timers::start(work, run, *command, event_id)?;
        }
        Command::CancelTimerCommandAttributes(command) => {
            timers::cancel(work, run, *command, (event_id, identity))?;
        }
        Command::CompleteWorkflowExecutionCommandAttributes(command) => {
            let next = follow_by_cron(work, run, Ok(command.result.clone()))?;
            let is_followed = !next.is_empty();
            let completed = WorkflowExecutionCompletedEventAttributes {
                result: command.result,
                workflow_task_completed_event_id: event_id,
                new_execution_run_id: next,
            };
            closing::close(work, run, Status::Completed, completed.into(), is_followed)?;
        }
        Command::FailWorkflowExecutionCommandAttributes(command) => {
            fail_run(work, run, *command, event_id)?;
        }
        Command::CancelWorkflowExecutionCommandAttributes(command) => {
            let canceled = WorkflowExecutionCanceledEventAttributes {
                workflow_task_completed_event_id: event_id,
                details: command.details,
            };
            closing::close(work, run, Status::Canceled, canceled.into(), false)?;
        }
        Command::ContinueAsNewWorkflowExecutionCommandAttributes(command) => {
            continue_as_new(work, run, *command, event_id)?;
        }
        Command::StartChildWorkflowExecutionCommandAttributes(command) => {
            children::initiate(work, run, *command, event_id)?;
        }
        Command::SignalExternalWorkflowExecutionCommandAttributes(command) => {
            signal(work, run, *command, event_id)?;
        }
        Command::RequestCancelExternalWorkflowExecutionCommandAttributes(command) => {
            cancel_other(work, run, *command, event_id)?;
        }
        Command::RecordMarkerCommandAttributes(command) => mark(work, run, *command, event_id)?,
        Command::UpsertWorkflowSearchAttributesCommandAttributes(command) => {
            set_attributes(work, run, command.search_attributes, event_id)?;
        }
        Command::ModifyWorkflowPropertiesCommandAttributes(command) => {
            set_memo(work, run, command.upserted_memo, event_id);
        }
        // Those were carried out with their messages.
        Command::ProtocolMessageCommandAttributes(_) => {}
        Command::ScheduleNexusOperationCommandAttributes(_)
        | Command::RequestCancelNexusOperationCommandAttributes(_) => {
            return bad(Cause::FeatureDisabled, "Nexus operations are not supported");
        }
    }
    Ok(None)
}

/// Changes attributes by which lists are filtered. Those without a value go.
fn set_attributes(
    work: &mut Work<'_>,
    run: &mut Run,
    mut search_attributes: Option<SearchAttributes>,
    event_id: i64,
) -> Result<()> {
    attributes::check_command(work, &run.record, search_attributes.as_ref())?;
    attributes::name_types(work, &run.record.namespace, &mut search_attributes)?;
    visibility::remove(work, run);
    let known = run.record.search_attributes.get_or_insert_default();
    known.indexed_fields.extend(search_attributes.clone().unwrap_or_default().indexed_fields);
    known.indexed_fields.retain(|_, value| !value.data.is_empty());
    let upserted = UpsertWorkflowSearchAttributesEventAttributes {
        workflow_task_completed_event_id: event_id,
        search_attributes,
    };
    run.add(upserted.into(), work.now_ms);
    visibility::add(work, run);
    Ok(())
}

fn set_memo(work: &mut Work<'_>, run: &mut Run, upserted_memo: Option<Memo>, event_id: i64) {
    let known = run.record.memo.get_or_insert_default();
    known.fields.extend(upserted_memo.clone().unwrap_or_default().fields);
    known.fields.retain(|_, value| !value.data.is_empty());
    let modified = WorkflowPropertiesModifiedEventAttributes {
        workflow_task_completed_event_id: event_id,
        upserted_memo,
    };
    run.add(modified.into(), work.now_ms);
    visibility::refresh(work, run);
}

fn mark(
    work: &Work<'_>,
    run: &mut Run,
    mut command: RecordMarkerCommandAttributes,
    event_id: i64,
) -> Result<()> {
    command.failure.iter_mut().for_each(shorten);
    if command.marker_name.is_empty() {
        return bad(Cause::BadRecordMarkerAttributes, "MarkerName is not set on command.");
    }
    let marked = MarkerRecordedEventAttributes {
        marker_name: command.marker_name,
        details: command.details,
        workflow_task_completed_event_id: event_id,
        header: command.header,
        failure: command.failure,
    };
    run.add(marked.into(), work.now_ms);
    Ok(())
}

/// Whether a command is about a workflow of another namespace.
fn is_elsewhere(run: &Run, namespace: &str) -> bool {
    !namespace.is_empty() && namespace != run.record.namespace
}

fn signal(
    work: &mut Work<'_>,
    run: &mut Run,
    command: SignalExternalWorkflowExecutionCommandAttributes,
    event_id: i64,
) -> Result<()> {
    if command.signal_name.is_empty() || command.execution.is_none() {
        let text = "SignalName and Execution are required.";
        return bad(Cause::BadSignalWorkflowExecutionAttributes, text);
    }
    if is_elsewhere(run, &command.namespace) {
        let text = "signals to other namespaces are not supported";
        return bad(Cause::BadSignalWorkflowExecutionAttributes, text);
    }
    let initiated = SignalInitiated {
        workflow_task_completed_event_id: event_id,
        namespace: command.namespace,
        namespace_id: namespaces::id(run.namespace),
        workflow_execution: command.execution,
        signal_name: command.signal_name,
        input: command.input,
        control: command.control,
        child_workflow_only: command.child_workflow_only,
        header: command.header,
    };
    let named = SignalInitiated { namespace: run.record.namespace.clone(), ..initiated.clone() };
    let action = DeferredAction::Signal(named.encode_to_vec().into());
    let event_id = run.add(initiated.into(), work.now_ms);
    work.later(run, event_id, ("", 0), action);
    Ok(())
}

fn cancel_other(
    work: &mut Work<'_>,
    run: &mut Run,
    command: RequestCancelExternalWorkflowExecutionCommandAttributes,
    event_id: i64,
) -> Result<()> {
    if is_elsewhere(run, &command.namespace) {
        let text = "cancellations in other namespaces are not supported";
        return bad(Cause::BadRequestCancelExternalWorkflowExecutionAttributes, text);
    }
    let execution = temporal_api::common::v1::WorkflowExecution {
        workflow_id: command.workflow_id,
        run_id: command.run_id,
    };
    let initiated = CancelInitiated {
        workflow_task_completed_event_id: event_id,
        namespace: command.namespace,
        namespace_id: namespaces::id(run.namespace),
        workflow_execution: Some(execution),
        child_workflow_only: command.child_workflow_only,
        control: command.control,
        reason: command.reason,
    };
    let named = CancelInitiated { namespace: run.record.namespace.clone(), ..initiated.clone() };
    let action = DeferredAction::RequestCancel(named.encode_to_vec().into());
    let event_id = run.add(initiated.into(), work.now_ms);
    work.later(run, event_id, ("", 0), action);
    Ok(())
}

/// The first event of a run.
pub(crate) fn beginning(work: &Work<'_>, run: &Run) -> Result<Started> {
    let record = work.draft.get(&run.part(crate::names::Part::Events, 1))?.unwrap_or_default();
    let history: History = work.decode(record, "the first events of a run")?;
    let first = history.events.into_iter().next().unwrap_or_default();
    match first.attributes {
        Some(Attributes::WorkflowExecutionStartedEventAttributes(event)) => Ok(*event),
        _ => Err(work.draft.reader().corrupt("the first event of a run").into()),
    }
}

/// The next run after a failure, if the run's policy has it tried again.
pub(crate) fn follow_failure(
    work: &mut Work<'_>,
    run: &Run,
    failure: Option<Failed>,
) -> Result<(RetryState, String)> {
    let over_ms = run.record.execution_due_ms;
    let tried = Tried { attempt: run.record.attempt, now_ms: work.now_ms, over_ms, jitter: 0.0 };
    let at_ms = match retry::next(run.record.retry_policy.as_ref(), &tried, failure.as_ref()) {
        Ok(at_ms) => at_ms,
        Err(why) => return Ok((why, follow_by_cron(work, run, Err(failure))?)),
    };
    let mut event = beginning(work, run)?;
    event.continued_execution_run_id = run.id();
    event.initiator = ContinueAsNewInitiator::Retry as i32;
    event.attempt = run.record.attempt + 1;
    event.continued_failure = failure;
    event.first_workflow_task_backoff = duration(at_ms.saturating_sub(work.now_ms));
    event.original_execution_run_id.clear();
    let course = Course::after(run, 0);
    starts::follow(work, run, event, course).map(|id| (RetryState::InProgress, id))
}

/// The next run of a workflow with a cron schedule, which begins at its time. It is told how
/// this one has ended.
fn follow_by_cron(
    work: &mut Work<'_>,
    run: &Run,
    end: std::result::Result<Option<Payloads>, Option<Failed>>,
) -> Result<String> {
    if run.record.cron.is_empty() {
        return Ok(String::new());
    }
    // The execution ends with its last run that has any time.
    let over_ms = run.record.execution_due_ms;
    let next_ms = starts::next_by_cron(&run.record.cron, work.now_ms)?;
    if next_ms.is_none_or(|next_ms| over_ms != 0 && next_ms >= over_ms) {
        return Ok(String::new());
    }
    let mut event = beginning(work, run)?;
    event.continued_execution_run_id = run.id();
    event.initiator = ContinueAsNewInitiator::CronSchedule as i32;
    (event.attempt, event.continued_failure, event.first_workflow_task_backoff) = (1, None, None);
    match end {
        Ok(result) => event.last_completion_result = result.or(event.last_completion_result),
        Err(failure) => event.continued_failure = failure,
    }
    event.original_execution_run_id.clear();
    starts::follow(work, run, event, Course::after(run, 0))
}

fn fail_run(
    work: &mut Work<'_>,
    run: &mut Run,
    mut command: FailWorkflowExecutionCommandAttributes,
    event_id: i64,
) -> Result<()> {
    command.failure.iter_mut().for_each(shorten);
    let (retry_state, next) = follow_failure(work, run, command.failure.clone())?;
    let is_followed = !next.is_empty();
    let failed = WorkflowExecutionFailedEventAttributes {
        failure: command.failure,
        retry_state: retry_state as i32,
        workflow_task_completed_event_id: event_id,
        new_execution_run_id: next,
    };
    closing::close(work, run, Status::Failed, failed.into(), is_followed)
}

/// The event that ends a run which continues as new. What the command leaves out of the run's
/// type, queue and time limits stays as before.
fn continued(
    run: &Run,
    before: &Started,
    command: &ContinueAsNewWorkflowExecutionCommandAttributes,
) -> WorkflowExecutionContinuedAsNewEventAttributes {
    let or_as_before =
        |said: &str, before: &str| if said.is_empty() { before } else { said }.to_owned();
    let queue = command.task_queue.as_ref().map_or("", |queue| &queue.name);
    let queue = or_as_before(queue, &run.record.queue);
    let name = command.workflow_type.as_ref().map_or("", |kind| &kind.name);
    let name = or_as_before(name, &run.record.workflow_type);
    let said = |limit| Some(millis(limit)).filter(|limit_ms| *limit_ms != 0);
    let limits = TimeLimits {
        execution_ms: millis(before.workflow_execution_timeout.as_ref()),
        run_ms: said(command.workflow_run_timeout.as_ref()).unwrap_or(run.record.run_timeout_ms),
        task_ms: said(command.workflow_task_timeout.as_ref()).unwrap_or(run.record.task_timeout_ms),
    }
    .in_force();
    WorkflowExecutionContinuedAsNewEventAttributes {
        workflow_type: Some(WorkflowType { name }),
        task_queue: workflow_task::queue_named(&queue, &queue),
        input: command.input.clone(),
        workflow_run_timeout: duration(limits.run_ms),
        workflow_task_timeout: duration(limits.task_ms),
        backoff_start_interval: command.backoff_start_interval,
        initiator: command.initiator,
        failure: command.failure.clone(),
        last_completion_result: command.last_completion_result.clone(),
        header: command.header.clone(),
        memo: command.memo.clone(),
        search_attributes: command.search_attributes.clone(),
        inherit_build_id: command.inherit_build_id,
        ..WorkflowExecutionContinuedAsNewEventAttributes::default()
    }
}

fn continue_as_new(
    work: &mut Work<'_>,
    run: &mut Run,
    mut command: ContinueAsNewWorkflowExecutionCommandAttributes,
    event_id: i64,
) -> Result<()> {
    attributes::check_command(work, &run.record, command.search_attributes.as_ref())?;
    attributes::name_types(work, &run.record.namespace, &mut command.search_attributes)?;
    command.failure.iter_mut().for_each(shorten);
    let before = beginning(work, run)?;
    let continued = continued(run, &before, &command);
    // SDKs repeat the memo, the attributes and the retry policy if the next run is to have them.
    let first = Started {
        workflow_type: continued.workflow_type.clone(),
        parent_workflow_namespace: before.parent_workflow_namespace,
        parent_workflow_namespace_id: before.parent_workflow_namespace_id,
        parent_workflow_execution: before.parent_workflow_execution,
        parent_initiated_event_id: before.parent_initiated_event_id,
        root_workflow_execution: before.root_workflow_execution,
        task_queue: continued.task_queue.clone(),
        input: command.input,
        workflow_execution_timeout: before.workflow_execution_timeout,
        workflow_run_timeout: continued.workflow_run_timeout,
        workflow_task_timeout: continued.workflow_task_timeout,
        continued_execution_run_id: run.id(),
        initiator: ContinueAsNewInitiator::Workflow as i32,
        last_completion_result: command.last_completion_result,
        continued_failure: command.failure,
        first_execution_run_id: run.record.first_run_id.clone(),
        retry_policy: command.retry_policy,
        attempt: 1,
        first_workflow_task_backoff: command.backoff_start_interval.or_else(|| duration(0)),
        cron_schedule: command.cron_schedule,
        memo: command.memo,
        search_attributes: command.search_attributes,
        header: command.header,
        priority: before.priority,
        ..Started::default()
    };
    let course = Course::after(run, command.initial_versioning_behavior);
    let new_execution_run_id = match starts::follow(work, run, first, course) {
        Ok(id) => id,
        Err(Failure::Refused(refusal)) => {
            return bad(Cause::BadContinueAsNewAttributes, &refusal.text);
        }
        Err(failure) => return Err(failure),
    };
    let continued = WorkflowExecutionContinuedAsNewEventAttributes {
        new_execution_run_id,
        workflow_task_completed_event_id: event_id,
        ..continued
    };
    closing::close(work, run, Status::ContinuedAsNew, continued.into(), true)
}
