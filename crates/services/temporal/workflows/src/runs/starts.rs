//! Starts runs: for callers, for parents, and after another run of the same workflow.

use crate::events::{Event, SERVER_IDENTITY, duration, millis, text_payloads, timestamp};
use crate::exchange::Given;
use crate::failure::{Code, Failure, Refusal, Result, invalid, refuse, shorten};
use crate::limits::{NAME_BYTES, RUN_INTERVAL_MS, TASK_TIMEOUT, TASK_TIMEOUT_MAX};
use crate::names::{self, Due, DueAt};
use crate::reads::visibility;
use crate::records::{Current, ParentRecord, RunRecord, VersionName};
use crate::request_ids;
use crate::retry;
use crate::runs::closing::run_due_ms;
use crate::runs::commands::beginning;
use crate::runs::run::Run;
use crate::runs::run_ids::run_id;
use crate::runs::signals::{self, current};
use crate::runs::workflow_task::{queue_named, schedule};
use crate::schedules::calendar::Calendar;
use crate::schedules::cron;
use crate::search::attributes;
use crate::versioning::routing::{Course, version_of};
use crate::work::Work;
use temporal_api::common::v1::Priority;
use temporal_api::enums::v1::{
    ContinueAsNewInitiator, WorkflowExecutionStatus as Status,
    WorkflowIdConflictPolicy as Conflict, WorkflowIdReusePolicy as Reuse,
};
use temporal_api::errordetails::v1::WorkflowExecutionAlreadyStartedFailure;
use temporal_api::history::v1::{
    WorkflowExecutionSignaledEventAttributes, WorkflowExecutionStartedEventAttributes,
    WorkflowExecutionTerminatedEventAttributes,
};
use temporal_api::sdk::v1::UserMetadata;
use temporal_api::workflowservice::v1::{
    SignalWithStartWorkflowExecutionRequest, SignalWithStartWorkflowExecutionResponse,
    StartWorkflowExecutionRequest, StartWorkflowExecutionResponse,
};

/// A run that begins. Its first event says the rest.
#[derive(Default)]
pub(crate) struct Beginning {
    /// The namespace's name.
    pub(crate) namespace: String,
    pub(crate) workflow: String,
    pub(crate) request_id: String,
    pub(crate) event: WorkflowExecutionStartedEventAttributes,
    /// What its author says of it to people.
    pub(crate) user_metadata: Option<UserMetadata>,
    pub(crate) parent: Option<ParentRecord>,
    /// See [`RunRecord::root`].
    pub(crate) root: Option<ParentRecord>,
    /// When the execution ends at the latest, if earlier runs have begun it.
    pub(crate) execution_due_ms: u64,
    /// When the first run of its chain began; 0 for this one.
    pub(crate) first_started_ms: u64,
    /// The schedule that starts it, if one does.
    pub(crate) schedule: String,
    pub(crate) course: Course,
}

/// The time limits of a workflow, of each of its runs, and of their tasks. 0 stands for none.
#[derive(Clone, Copy)]
pub(crate) struct TimeLimits {
    pub(crate) execution_ms: u64,
    pub(crate) run_ms: u64,
    pub(crate) task_ms: u64,
}

impl TimeLimits {
    /// With the default for tasks, and none longer than what it is a part of.
    pub(crate) fn in_force(self) -> TimeLimits {
        let least = |limits_ms: [u64; 2]| limits_ms.into_iter().filter(|ms| *ms != 0).min();
        let run_ms = least([self.run_ms, self.execution_ms]).unwrap_or(0);
        let task_ms = match self.task_ms {
            0 => TASK_TIMEOUT.as_millis() as u64,
            said_ms => said_ms.min(TASK_TIMEOUT_MAX.as_millis() as u64),
        };
        TimeLimits { run_ms, task_ms: least([task_ms, run_ms]).unwrap_or(task_ms), ..self }
    }
}

/// The priority of an activity or a child: what it does not say is as its workflow's.
pub(crate) fn inherited_priority(own: Option<Priority>, parent: &RunRecord) -> Option<Priority> {
    let Some(inherited) = &parent.priority else { return own };
    let mut priority = inherited.clone();
    let own = own.unwrap_or_default();
    if own.priority_key != 0 {
        priority.priority_key = own.priority_key;
    }
    if !own.fairness_key.is_empty() {
        priority.fairness_key = own.fairness_key;
    }
    if own.fairness_weight != 0.0 {
        priority.fairness_weight = own.fairness_weight;
    }
    Some(priority)
}

/// What happens if the workflow has a run already.
#[derive(Clone, Copy)]
pub(crate) struct Policies {
    pub(crate) conflict: Conflict,
    pub(crate) reuse: Reuse,
}

/// What became of a start.
pub(crate) enum Begun {
    /// A new run, which must be kept.
    New(Box<Run>),
    /// Nothing has changed: the run that there is.
    Known(Current),
}

impl Policies {
    fn of(reuse: i32, conflict: i32) -> Policies {
        let terminates = reuse == Reuse::TerminateIfRunning as i32;
        let conflict = match Conflict::try_from(conflict).unwrap_or_default() {
            Conflict::Unspecified if terminates => Conflict::TerminateExisting,
            conflict => conflict,
        };
        Policies { conflict, reuse: Reuse::try_from(reuse).unwrap_or_default() }
    }
}

/// Starts a workflow as a caller has asked. An eager caller works itself, and gets the first task.
pub(crate) fn start(
    work: &mut Work<'_>,
    namespace: u32,
    request: StartWorkflowExecutionRequest,
) -> Result<(StartWorkflowExecutionResponse, Option<Given>)> {
    let has_version = version_of(request.eager_worker_deployment_options.as_ref()).is_some();
    let is_eager = request.request_eager_execution && !has_version;
    let own = is_eager.then(|| request.identity.clone());
    let (response, run) = create_for(work, namespace, request)?;
    let Some(mut run) = run else { return Ok((response, None)) };
    let given = schedule(work, &mut run, own.as_deref())?;
    work.keep(*run);
    Ok((response, given))
}

/// As [`start`], but the first task of a new run is still to be scheduled.
pub(crate) fn create_for(
    work: &mut Work<'_>,
    namespace: u32,
    request: StartWorkflowExecutionRequest,
) -> Result<(StartWorkflowExecutionResponse, Option<Box<Run>>)> {
    let policies =
        Policies::of(request.workflow_id_reuse_policy, request.workflow_id_conflict_policy);
    attributes::check(work, &request.namespace, request.search_attributes.as_ref())?;
    let request_id = request.request_id.clone();
    match begin(work, namespace, from_request(request)?, policies)? {
        Begun::New(run) => {
            let response = StartWorkflowExecutionResponse {
                run_id: run.id(),
                first_execution_run_id: run.record.first_run_id.clone(),
                started: true,
                status: Status::Running as i32,
                ..StartWorkflowExecutionResponse::default()
            };
            Ok((response, Some(run)))
        }
        Begun::Known(known) => {
            let mut response = as_started(&known);
            // Others may have followed the run that this request has started.
            if known.request_id == request_id && !request_id.is_empty() {
                response.run_id.clone_from(&known.first_run_id);
            }
            Ok((response, None))
        }
    }
}

/// The answer to a start that has found this run.
pub(crate) fn as_started(known: &Current) -> StartWorkflowExecutionResponse {
    StartWorkflowExecutionResponse {
        run_id: run_id(known.created_ms, known.run),
        first_execution_run_id: known.first_run_id.clone(),
        status: known.status,
        ..StartWorkflowExecutionResponse::default()
    }
}

pub(crate) fn from_request(mut request: StartWorkflowExecutionRequest) -> Result<Beginning> {
    if !request.completion_callbacks.is_empty() {
        return refuse(Code::Unimplemented, "completion callbacks are not supported");
    }
    request.continued_failure.iter_mut().for_each(shorten);
    let delay_ms = millis(request.workflow_start_delay.as_ref());
    let begins_at_once = delay_ms == 0 && request.cron_schedule.is_empty();
    let course = Course::chosen(request.versioning_override.as_ref())?;
    let event = WorkflowExecutionStartedEventAttributes {
        workflow_type: request.workflow_type,
        task_queue: request.task_queue,
        input: request.input,
        workflow_execution_timeout: request.workflow_execution_timeout,
        workflow_run_timeout: request.workflow_run_timeout,
        workflow_task_timeout: request.workflow_task_timeout,
        identity: request.identity,
        retry_policy: request.retry_policy,
        first_workflow_task_backoff: duration(delay_ms).filter(|_| delay_ms != 0),
        memo: request.memo,
        search_attributes: request.search_attributes,
        header: request.header,
        continued_failure: request.continued_failure,
        last_completion_result: request.last_completion_result,
        priority: request.priority,
        cron_schedule: request.cron_schedule,
        versioning_override: request.versioning_override,
        eager_execution_accepted: request.request_eager_execution && begins_at_once,
        attempt: 1,
        ..WorkflowExecutionStartedEventAttributes::default()
    };
    Ok(Beginning {
        namespace: request.namespace,
        workflow: request.workflow_id,
        request_id: request.request_id,
        event,
        user_metadata: request.user_metadata,
        course,
        ..Beginning::default()
    })
}

fn check(beginning: &Beginning) -> Result<()> {
    let event = &beginning.event;
    let name = event.workflow_type.as_ref().map_or("", |kind| kind.name.as_str());
    let queue = event.task_queue.as_ref().map_or("", |queue| queue.name.as_str());
    if beginning.workflow.is_empty() {
        return invalid("WorkflowId is not set on request.");
    }
    if name.is_empty() {
        return invalid("WorkflowType is not set on request.");
    }
    if queue.is_empty() {
        return invalid("TaskQueue is not set on request.");
    }
    for (what, text) in [
        ("WorkflowId", &beginning.workflow[..]),
        ("RequestId", &beginning.request_id),
        ("WorkflowType", name),
        ("TaskQueue", queue),
    ] {
        if text.len() > NAME_BYTES {
            return invalid(format!("{what} length exceeds limit of {NAME_BYTES} bytes."));
        }
    }
    if !event.cron_schedule.is_empty() {
        next_by_cron(&event.cron_schedule, 0)?;
    }
    event.retry_policy.as_ref().map_or(Ok(()), retry::check)
}

/// When the next run of a workflow with a cron schedule begins.
pub(crate) fn next_by_cron(text: &str, after_ms: u64) -> Result<Option<u64>> {
    let calendar = cron::of_workflow(text).and_then(|spec| Calendar::new(&spec));
    let calendar = calendar.or_else(|why| invalid(format!("Invalid CronSchedule: {why}")))?;
    Ok(calendar.times(after_ms).next())
}

/// When the first run of such a workflow begins. A schedule without any time is refused.
pub(crate) fn first_by_cron(text: &str, after_ms: u64) -> Result<u64> {
    let never = || invalid(format!("Invalid CronSchedule: no time to come satisfies {text:?}"));
    next_by_cron(text, after_ms)?.map_or_else(never, Ok)
}

/// Begins a run if the workflow's last one allows it. Its first workflow task is still to be
/// scheduled.
pub(crate) fn begin(
    work: &mut Work<'_>,
    namespace: u32,
    mut beginning: Beginning,
    policies: Policies,
) -> Result<Begun> {
    check(&beginning)?;
    let event = &mut beginning.event;
    if !event.cron_schedule.is_empty() {
        let after_ms = work.now_ms + millis(event.first_workflow_task_backoff.as_ref());
        let first_ms = first_by_cron(&event.cron_schedule, after_ms)?;
        event.first_workflow_task_backoff = duration(first_ms - work.now_ms);
    }
    let number = work.number();
    if let Some(known) = current(work, namespace, &beginning.workflow)? {
        let is_repeated = known.request_id == beginning.request_id;
        if is_repeated && !known.request_id.is_empty() {
            return Ok(Begun::Known(known));
        }
        // Parents and schedules start nothing twice.
        let is_by_caller = beginning.parent.is_none() && beginning.schedule.is_empty();
        let (workflow, id) = (&beginning.workflow, &beginning.request_id);
        if is_by_caller
            && let Some(earlier) = request_ids::earlier_start(work, namespace, workflow, id)?
        {
            return Ok(Begun::Known(earlier));
        }
        if known.status == Status::Running as i32 {
            match policies.conflict {
                Conflict::UseExisting => return Ok(Begun::Known(known)),
                Conflict::TerminateExisting => replace(work, namespace, &known, number)?,
                Conflict::Fail | Conflict::Unspecified => {
                    return Err(taken(&known, &beginning.workflow, "is already running", ""));
                }
            }
        } else if let Some(why) = objection(policies.reuse, known.status) {
            let how = if why.starts_with("allow") { "successfully" } else { "" };
            let state = format!("already finished {how}");
            return Err(taken(&known, &beginning.workflow, state.trim_end(), why));
        }
        if is_by_caller {
            request_ids::keep_start(work, namespace, workflow)?;
        }
    }
    create(work, namespace, number, beginning).map(|run| Begun::New(Box::new(run)))
}

/// Why a closed workflow cannot be started again.
fn objection(reuse: Reuse, status: i32) -> Option<&'static str> {
    match reuse {
        Reuse::RejectDuplicate => Some("reject duplicate workflow Id."),
        Reuse::AllowDuplicateFailedOnly if status == Status::Completed as i32 => {
            Some("allow duplicate workflow Id if last run failed.")
        }
        _ => None,
    }
}

fn taken(known: &Current, workflow: &str, state: &str, policy: &str) -> Failure {
    let run_id = run_id(known.created_ms, known.run);
    let mut text = format!("Workflow execution {state}. WorkflowId: {workflow}, RunId: {run_id}.");
    if !policy.is_empty() {
        text = format!("{text} Workflow Id reuse policy: {policy}");
    }
    let detail = WorkflowExecutionAlreadyStartedFailure {
        start_request_id: known.request_id.clone(),
        run_id,
        first_execution_run_id: known.first_run_id.clone(),
    };
    let refusal = Refusal::new(Code::AlreadyExists, text);
    refusal.with("WorkflowExecutionAlreadyStartedFailure", &detail).into()
}

/// Terminates the run that is in the way of the new one with this number.
fn replace(work: &mut Work<'_>, namespace: u32, known: &Current, number: u64) -> Result<()> {
    let Some(run) = work.open(namespace, known.run)? else { return Ok(()) };
    let terminated = WorkflowExecutionTerminatedEventAttributes {
        reason: "TerminateIfRunning WorkflowIdReusePolicy".to_owned(),
        details: text_payloads(&format!(
            "terminated by new runID: {}",
            run_id(work.now_ms, number)
        )),
        identity: SERVER_IDENTITY.to_owned(),
    };
    signals::terminate_run(work, run, terminated)
}

/// Creates a run with its first event. It must be kept.
fn create(
    work: &mut Work<'_>,
    namespace: u32,
    number: u64,
    mut beginning: Beginning,
) -> Result<Run> {
    let now_ms = work.now_ms;
    attributes::name_types(work, &beginning.namespace, &mut beginning.event.search_attributes)?;
    let request_id = beginning.request_id.clone();
    let user_metadata = beginning.user_metadata.take();
    let (mut record, event) = first_state(beginning, number, now_ms)?;
    record.cluster = work.lines.cluster();
    record.priority = event.priority.clone().filter(|_| work.has_level_5());
    let mut run = Run::created(namespace, number, record);
    run.add(Event { user_metadata, ..event.into() }, now_ms);
    register(work, &run, request_id);
    Ok(run)
}

/// Makes a new run the last one of its workflow.
pub(crate) fn register(work: &mut Work<'_>, run: &Run, request_id: String) {
    let (namespace, record) = (run.namespace, &run.record);
    let known = Current {
        run: run.number,
        created_ms: record.created_ms,
        status: record.status,
        request_id,
        first_run_id: record.first_run_id.clone(),
    };
    work.put(names::current(namespace, &record.workflow), &known);
    visibility::add(work, run);
    let due = DueAt { at_ms: run_due_ms(run), namespace, run: run.number, due: Due::Run, id: 0 };
    work.set_due(due, 0);
    work.set_due(DueAt { at_ms: record.begins_ms, due: Due::Begin, ..due }, 0);
}

/// Fills in what the first event of the run with this id leaves open, but for its time limits.
fn fill_in(
    event: &mut WorkflowExecutionStartedEventAttributes,
    id: &str,
    now_ms: u64,
) -> Result<()> {
    if !event.cron_schedule.is_empty() && event.first_workflow_task_backoff.is_none() {
        let next_ms = next_by_cron(&event.cron_schedule, now_ms)?;
        event.first_workflow_task_backoff = next_ms.and_then(|next_ms| duration(next_ms - now_ms));
    }
    if !event.cron_schedule.is_empty() && event.initiator == 0 {
        event.initiator = ContinueAsNewInitiator::CronSchedule as i32;
    }
    for said in [&mut event.first_execution_run_id, &mut event.original_execution_run_id] {
        if said.is_empty() {
            id.clone_into(said);
        }
    }
    event.attempt = event.attempt.max(1);
    event.retry_policy = event.retry_policy.take().map(|policy| retry::complete(Some(policy)));
    Ok(())
}

/// A new run's record and first event, with all defaults filled in.
pub(crate) fn first_state(
    beginning: Beginning,
    number: u64,
    now_ms: u64,
) -> Result<(RunRecord, WorkflowExecutionStartedEventAttributes)> {
    let Beginning { workflow, mut event, .. } = beginning;
    fill_in(&mut event, &run_id(now_ms, number), now_ms)?;
    event.workflow_id.clone_from(&workflow);
    let course = beginning.course;
    event.inherited_pinned_version = course.inherited.as_ref().map(VersionName::shown);
    let limits = TimeLimits {
        execution_ms: millis(event.workflow_execution_timeout.as_ref()),
        run_ms: millis(event.workflow_run_timeout.as_ref()),
        task_ms: millis(event.workflow_task_timeout.as_ref()),
    };
    let TimeLimits { execution_ms, run_ms, task_ms } = limits.in_force();
    event.workflow_task_timeout = duration(task_ms);
    if run_ms != limits.run_ms {
        event.workflow_run_timeout = duration(run_ms);
    }
    let backoff_ms = millis(Some(event.first_workflow_task_backoff.get_or_insert_default()));
    let begins_ms = if backoff_ms == 0 { 0 } else { now_ms + backoff_ms };
    let after = |limit_ms: u64| if limit_ms == 0 { 0 } else { now_ms + backoff_ms + limit_ms };
    let execution_due_ms = match beginning.execution_due_ms {
        0 => after(execution_ms),
        due_ms => due_ms,
    };
    event.workflow_execution_expiration_time = timestamp(execution_due_ms);
    let queue = event.task_queue.as_ref().map(|queue| queue.name.clone()).unwrap_or_default();
    event.task_queue = queue_named(&queue, &queue);
    let mut record = RunRecord {
        schedule: beginning.schedule,
        cron: event.cron_schedule.clone(),
        namespace: beginning.namespace,
        workflow,
        created_ms: now_ms,
        status: Status::Running as i32,
        workflow_type: event.workflow_type.clone().unwrap_or_default().name,
        queue,
        next_event_id: 1,
        task_timeout_ms: task_ms,
        run_timeout_ms: run_ms,
        run_due_ms: after(run_ms),
        execution_due_ms,
        parent: beginning.parent,
        root: beginning.root,
        first_run_id: event.first_execution_run_id.clone(),
        attempt: event.attempt,
        retry_policy: event.retry_policy.clone(),
        begins_ms,
        memo: event.memo.clone(),
        search_attributes: event.search_attributes.clone(),
        first_started_ms: Some(beginning.first_started_ms).filter(|ms| *ms != 0).unwrap_or(now_ms),
        ..RunRecord::default()
    };
    course.set(&mut record);
    Ok((record, event))
}

/// Signals the run that there is, or starts one with the signal.
pub(crate) fn signal_with_start(
    work: &mut Work<'_>,
    namespace: u32,
    request: SignalWithStartWorkflowExecutionRequest,
) -> Result<SignalWithStartWorkflowExecutionResponse> {
    let signaled = WorkflowExecutionSignaledEventAttributes {
        signal_name: request.signal_name,
        input: request.signal_input,
        identity: request.identity.clone(),
        header: request.header.clone(),
        ..WorkflowExecutionSignaledEventAttributes::default()
    };
    let conflict = match Conflict::try_from(request.workflow_id_conflict_policy) {
        Ok(Conflict::Unspecified) | Err(_) => Conflict::UseExisting,
        Ok(conflict) => conflict,
    };
    let start = StartWorkflowExecutionRequest {
        namespace: request.namespace,
        workflow_id: request.workflow_id,
        workflow_type: request.workflow_type,
        task_queue: request.task_queue,
        input: request.input,
        workflow_execution_timeout: request.workflow_execution_timeout,
        workflow_run_timeout: request.workflow_run_timeout,
        workflow_task_timeout: request.workflow_task_timeout,
        identity: request.identity,
        request_id: request.request_id.clone(),
        retry_policy: request.retry_policy,
        cron_schedule: request.cron_schedule,
        memo: request.memo,
        search_attributes: request.search_attributes,
        header: request.header,
        workflow_start_delay: request.workflow_start_delay,
        priority: request.priority,
        user_metadata: request.user_metadata,
        versioning_override: request.versioning_override,
        ..StartWorkflowExecutionRequest::default()
    };
    let policies = Policies::of(request.workflow_id_reuse_policy, conflict as i32);
    attributes::check(work, &start.namespace, start.search_attributes.as_ref())?;
    let beginning = from_request(start)?;
    if let Some(known) = signaled_before(work, namespace, &beginning)? {
        return Ok(known);
    }
    let (mut run, started) = match begin(work, namespace, beginning, policies)? {
        Begun::New(run) => (*run, true),
        Begun::Known(known) => match work.open(namespace, known.run)? {
            Some(run) => (run, false),
            None => return Err(Refusal::new(Code::NotFound, signals::UNKNOWN).into()),
        },
    };
    if !started {
        end_start_delay(work, &mut run);
    }
    if run.is_open() {
        signals::tell(work, &mut run, &request.request_id, signaled)?;
    }
    let (run_id, first) = (run.id(), run.record.first_run_id.clone());
    work.keep(run);
    Ok(SignalWithStartWorkflowExecutionResponse {
        run_id,
        first_execution_run_id: first,
        started,
        ..SignalWithStartWorkflowExecutionResponse::default()
    })
}

/// The answer to a repeated call, if the workflow's last run has the signal. That run may have
/// closed because of it.
fn signaled_before(
    work: &mut Work<'_>,
    namespace: u32,
    beginning: &Beginning,
) -> Result<Option<SignalWithStartWorkflowExecutionResponse>> {
    let Some(known) = current(work, namespace, &beginning.workflow)? else { return Ok(None) };
    let Some(run) = work.open(namespace, known.run)? else { return Ok(None) };
    let is_it = request_ids::is_known(work, &run, &beginning.request_id)?;
    let known = SignalWithStartWorkflowExecutionResponse {
        run_id: run.id(),
        first_execution_run_id: run.record.first_run_id.clone(),
        ..SignalWithStartWorkflowExecutionResponse::default()
    };
    work.keep(run);
    Ok(is_it.then_some(known))
}

/// Begins the next run of a workflow whose last one closes in this decision.
pub(crate) fn follow(
    work: &mut Work<'_>,
    before: &Run,
    mut event: WorkflowExecutionStartedEventAttributes,
    course: Course,
) -> Result<String> {
    event.eager_execution_accepted = false;
    event.identity.clear();
    let delay_ms = millis(beginning(work, before)?.first_workflow_task_backoff.as_ref());
    let lived_ms = work.now_ms.saturating_sub(before.record.created_ms + delay_ms);
    let least_ms = RUN_INTERVAL_MS.saturating_sub(lived_ms);
    // Without a pause of its own, a run with a cron schedule waits for its time.
    if event.first_workflow_task_backoff.is_some_and(|said| millis(Some(&said)) < least_ms) {
        event.first_workflow_task_backoff = duration(least_ms);
    }
    // Callers whose answer was lost may repeat their requests to this run.
    let known = current(work, before.namespace, &before.record.workflow)?;
    let beginning = Beginning {
        namespace: before.record.namespace.clone(),
        workflow: before.record.workflow.clone(),
        request_id: known.map(|known| known.request_id).unwrap_or_default(),
        event,
        user_metadata: None,
        parent: before.record.parent.clone(),
        root: before.record.root.clone(),
        execution_due_ms: before.record.execution_due_ms,
        first_started_ms: before.record.first_started_ms,
        schedule: before.record.schedule.clone(),
        course,
    };
    check(&beginning)?;
    let number = work.number();
    let mut run = create(work, before.namespace, number, beginning)?;
    run.record.request_ids.clone_from(&before.record.request_ids);
    schedule(work, &mut run, None)?;
    let id = run.id();
    work.keep(run);
    Ok(id)
}

/// A run that waits for its beginning may have a workflow task from now on.
pub(crate) fn end_delay(work: &mut Work<'_>, run: &mut Run) {
    let begins_ms = std::mem::take(&mut run.record.begins_ms);
    if begins_ms != 0 {
        let due =
            DueAt { at_ms: 0, namespace: run.namespace, run: run.number, due: Due::Begin, id: 0 };
        work.set_due(due, begins_ms);
        visibility::refresh(work, run);
    }
}

/// As [`end_delay`], if a caller has asked for the delay. Cron schedules and retries keep theirs.
fn end_start_delay(work: &mut Work<'_>, run: &mut Run) {
    if run.record.cron.is_empty() && run.record.first_run_id == run.id() {
        end_delay(work, run);
    }
}

/// For [`Beginning`]s whose workflow may have no open run, unless `reuse` has it terminated.
pub(crate) fn policies_of(reuse: i32) -> Policies {
    Policies::of(reuse, Conflict::Unspecified as i32)
}
