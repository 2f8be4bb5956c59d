//! What members answer from their own state: tasks for workers, histories, descriptions, lists.

use crate::activities::activity_operator::options;
use crate::events::{duration, timestamp};
use crate::exchange::{Given, GivenKind};
use crate::failure::{Code, Refusal};
use crate::names::{self, Part, last_number, part, parts};
use crate::namespaces;
use crate::reads::paging::{PAGE_BYTES, Paging};
use crate::reads::visibility::summary;
use crate::reads::visibility_filter::Filter;
use crate::records::{
    ActivityRecord, ChildRecord, Current, ParentRecord, PauseRecord, QueryRecord, RunRecord,
    Summary, TaskRecord, UpdateRecord, VersionName,
};
use crate::runs::run::Run;
use crate::runs::run_ids::{parse, run_id};
use crate::runs::signals::UNKNOWN;
use crate::runs::starts::inherited_priority;
use crate::runs::updates::message;
use crate::runs::workflow_task::{queue_named, scheduled, started};
use crate::search::Search;
use crate::search::attributes;
use bytes::Bytes;
use prost::Message;
use std::collections::BTreeMap;
use store::{StoreFailure, after_prefix};
use structures::limits::READ_FUEL;
use structures::{Reader, frame};
use temporal_api::common::v1::{ActivityType, WorkflowExecution, WorkflowType};
use temporal_api::enums::v1::{EventType, PendingActivityState, PendingWorkflowTaskState};
use temporal_api::failure::v1::Failure;
use temporal_api::history::v1::history_event::Attributes;
use temporal_api::history::v1::{History, HistoryEvent};
use temporal_api::protocol::v1::Message as ProtocolMessage;
use temporal_api::query::v1::WorkflowQuery;
use temporal_api::workflow::v1::pending_activity_info::{PauseInfo, pause_info};
use temporal_api::workflow::v1::versioning_override::{
    Override, PinnedOverride, PinnedOverrideBehavior,
};
use temporal_api::workflow::v1::{
    PendingActivityInfo, PendingChildExecutionInfo, PendingWorkflowTaskInfo, VersioningOverride,
    WorkflowExecutionConfig, WorkflowExecutionExtendedInfo, WorkflowExecutionInfo,
    WorkflowExecutionVersioningInfo,
};
use temporal_api::workflowservice::v1::{
    DescribeNamespaceResponse, DescribeWorkflowExecutionResponse, PollActivityTaskQueueResponse,
    PollWorkflowTaskQueueResponse,
};

/// A heartbeat and a failure of so many bytes are always shown.
const SHORT_BYTES: usize = 256;

/// Why there is no answer.
#[derive(Clone, Debug, PartialEq)]
pub enum ReadError {
    Refused(Refusal),
    /// The node must stop.
    Broken(StoreFailure),
}

impl From<StoreFailure> for ReadError {
    fn from(failure: StoreFailure) -> ReadError {
        ReadError::Broken(failure)
    }
}

impl From<store::EngineError> for ReadError {
    fn from(error: store::EngineError) -> ReadError {
        ReadError::Broken(error.into())
    }
}

type Result<T> = std::result::Result<T, ReadError>;

pub(crate) fn decode<M: Message + Default>(
    reader: &Reader,
    record: Bytes,
    what: &'static str,
) -> Result<M> {
    M::decode(record).map_err(|_| reader.corrupt(what).into())
}

fn all<M: Message + Default>(reader: &Reader, run: &Run, part: Part) -> Result<Vec<(u64, M)>> {
    let prefix = parts(run.namespace, run.number, part);
    let mut found = Vec::new();
    for pair in reader.scan(&prefix, &after_prefix(&prefix)) {
        let (name, record) = pair?;
        found.push((last_number(&name), decode(reader, record, "what belongs to a run")?));
    }
    Ok(found)
}

fn open(reader: &Reader, namespace: u32, number: u64) -> Result<Option<Run>> {
    let Some(record) = reader.get(&part(namespace, number, Part::Run, 0))? else { return Ok(None) };
    let record: RunRecord = decode(reader, record, "a run")?;
    Ok(Some(Run::opened(namespace, number, record)))
}

/// The run of a place.
fn at(reader: &Reader, place: &Place) -> Result<Run> {
    let is_it = |run: &Run| [0, run.record.created_ms].contains(&place.created_ms);
    let run = open(reader, place.namespace, place.run)?.filter(is_it);
    run.ok_or_else(|| ReadError::Refused(Refusal::new(Code::NotFound, UNKNOWN)))
}

/// Where the events of a run are, and up to where a reader has come.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Place {
    #[prost(uint32, tag = "1")]
    pub namespace: u32,
    #[prost(uint64, tag = "2")]
    pub run: u64,
    #[prost(int64, tag = "3")]
    pub next_event_id: i64,
    /// Whether events of a task's attempts are shown that history does not keep.
    #[prost(bool, tag = "4")]
    pub is_worker: bool,
    /// When the run was created. A cluster that is founded again gives the same numbers again.
    #[prost(uint64, tag = "5")]
    pub created_ms: u64,
}

/// Some events of a run.
#[derive(Debug, Default)]
pub struct Page {
    pub events: Vec<HistoryEvent>,
    /// Where the next ones follow.
    pub place: Place,
    /// Whether there are more now.
    pub has_more: bool,
    /// Whether the run is open, so that more can follow later.
    pub is_open: bool,
}

pub(crate) fn namespace_number(reader: &Reader, name: &str) -> Result<u32> {
    match namespaces::read(reader, name)? {
        Some(known) => Ok(known.number),
        None => Err(ReadError::Refused(namespaces::unknown(name))),
    }
}

/// The namespace as SDKs read it.
///
/// # Errors
/// If there is none of this name.
pub fn namespace(reader: &Reader, name: &str) -> Result<DescribeNamespaceResponse> {
    if name.is_empty() {
        let text = "a namespace is described by its name, and the request has none";
        return Err(ReadError::Refused(Refusal::new(Code::InvalidArgument, text)));
    }
    match namespaces::read(reader, name)? {
        Some(record) => Ok(namespaces::described(reader, name, &record)),
        None => Err(ReadError::Refused(namespaces::unknown(name))),
    }
}

/// The attributes that were added to a namespace, with their types.
///
/// # Errors
/// If there is none of this name.
pub fn search_attributes(reader: &Reader, namespace: &str) -> Result<BTreeMap<String, i32>> {
    let name = namespaces::or_default(namespace);
    match namespaces::read(reader, name)? {
        Some(record) => Ok(record.search_attributes),
        None => Err(ReadError::Refused(namespaces::unknown(name))),
    }
}

/// A page of the namespaces, in the order of their names. `from` is empty or what the last call
/// returned; so is the end.
///
/// # Errors
/// The node must stop.
pub fn namespaces(
    reader: &Reader,
    (from, count): (&Bytes, usize),
) -> Result<(Vec<DescribeNamespaceResponse>, Bytes)> {
    let mut page = Paging::new(count);
    for found in namespaces::all(reader, &String::from_utf8_lossy(from))? {
        let (name, record) = found?;
        if !page.goes_on() || !page.takes(namespaces::described(reader, &name, &record)) {
            return Ok((page.entries, name.into()));
        }
    }
    Ok((page.entries, Bytes::new()))
}

fn find(reader: &Reader, namespace: &str, execution: &WorkflowExecution) -> Result<Run> {
    let Some(known) = namespaces::read(reader, namespace)? else {
        return Err(ReadError::Refused(namespaces::unknown(namespace)));
    };
    let unknown = || ReadError::Refused(Refusal::new(Code::NotFound, UNKNOWN));
    let number = if execution.run_id.is_empty() {
        let current = reader.get(&names::current(known.number, &execution.workflow_id))?;
        let current = current.map(|current| decode::<Current>(reader, current, "a current run"));
        current.transpose()?.map(|current| current.run)
    } else {
        parse(&execution.run_id).map(|(_, run)| run)
    };
    let run = open(reader, known.number, number.ok_or_else(unknown)?)?.ok_or_else(unknown)?;
    let is_named = execution.run_id.is_empty() || run.id() == execution.run_id;
    let is_it = is_named && run.record.workflow == execution.workflow_id;
    is_it.then_some(run).ok_or_else(unknown)
}

/// The beginning of a run's history, for [`events`].
///
/// # Errors
/// If there is no such run.
pub fn place(
    reader: &Reader,
    namespace: &str,
    execution: &WorkflowExecution,
    is_worker: bool,
) -> Result<Place> {
    let run = find(reader, namespace, execution)?;
    Ok(place_in(&run, 1, is_worker))
}

fn place_in(run: &Run, next_event_id: i64, is_worker: bool) -> Place {
    let (namespace, created_ms) = (run.namespace, run.record.created_ms);
    Place { namespace, run: run.number, next_event_id, is_worker, created_ms }
}

/// The place at which a client goes on, from the answer that it had before. Its rights are those on
/// the namespace that it names.
///
/// # Errors
/// If the place is in another namespace, or there is none of this name.
pub fn place_again(reader: &Reader, namespace: &str, token: &Bytes) -> Result<Place> {
    let Some(known) = namespaces::read(reader, namespace)? else {
        return Err(ReadError::Refused(namespaces::unknown(namespace)));
    };
    match Place::decode(token.clone()) {
        Ok(place) if place.namespace == known.number => Ok(place),
        _ => {
            let refusal = Refusal::new(Code::InvalidArgument, "Invalid NextPageToken.");
            Err(ReadError::Refused(refusal))
        }
    }
}

/// Events from a place on, as many as an answer holds.
///
/// # Errors
/// If the run is gone.
pub fn events(reader: &Reader, place: &Place, count_max: usize) -> Result<Page> {
    let run = at(reader, place)?;
    let mut page = stored(reader, &run, place.next_event_id, count_max)?;
    if !page.has_more {
        let task = run.record.task.as_ref().filter(|task| task.is_started());
        if let Some(task) = task.filter(|task| place.is_worker || !task.is_transient()) {
            let shown = under_way(&run, task);
            page.events
                .extend(shown.into_iter().filter(|event| event.event_id >= place.next_event_id));
        }
    }
    let next_event_id = page.events.last().map_or(place.next_event_id, |last| last.event_id + 1);
    page.place = Place { next_event_id, ..place.clone() };
    page.is_open = run.is_open();
    Ok(page)
}

/// Events before a place, the latest first. A place at event 0 stands for the end.
///
/// # Errors
/// If the run is gone.
pub fn events_back(reader: &Reader, place: &Place, count_max: usize) -> Result<Page> {
    let run = at(reader, place)?;
    let prefix = parts(run.namespace, run.number, Part::Events);
    let end = match place.next_event_id {
        0 => after_prefix(&prefix),
        before => part(run.namespace, run.number, Part::Events, before as u64),
    };
    let is_before =
        |event: &HistoryEvent| place.next_event_id == 0 || event.event_id < place.next_event_id;
    let order = |events: Vec<HistoryEvent>| events.into_iter().rev().filter(is_before).collect();
    let mut page = fill(reader, reader.scan_back(&prefix, &end), order, count_max)?;
    let next_event_id = page.events.last().map_or(place.next_event_id, |last| last.event_id);
    page.place = Place { next_event_id, ..place.clone() };
    page.is_open = run.is_open();
    Ok(page)
}

/// The last event of a closed run. `None` while it is open.
///
/// # Errors
/// If the run is gone.
pub fn last_event(reader: &Reader, place: &Place) -> Result<Option<HistoryEvent>> {
    let run = at(reader, place)?;
    if run.is_open() {
        return Ok(None);
    }
    let prefix = parts(run.namespace, run.number, Part::Events);
    let last = reader.scan_back(&prefix, &after_prefix(&prefix)).next().transpose()?;
    let Some((_, record)) = last else { return Ok(None) };
    let history: History = decode(reader, record, "events")?;
    Ok(history.events.into_iter().next_back())
}

fn stored(reader: &Reader, run: &Run, first: i64, count_max: usize) -> Result<Page> {
    let prefix = parts(run.namespace, run.number, Part::Events);
    let end = after_prefix(&prefix);
    let at = part(run.namespace, run.number, Part::Events, first.max(1) as u64);
    // The first event may be within a batch that begins before it.
    let before = reader.scan_back(&prefix, &after_prefix(&at)).next().transpose()?;
    let from = before.map_or(at, |(name, _)| name);
    let order = |events: Vec<HistoryEvent>| {
        events.into_iter().filter(|event| event.event_id >= first).collect()
    };
    fill(reader, reader.scan(&from, &end), order, count_max)
}

/// A page from batches of events, of which `order` chooses. Only its bytes end it within a batch.
fn fill(
    reader: &Reader,
    batches: impl Iterator<Item = std::result::Result<store::Pair, store::EngineError>>,
    order: impl Fn(Vec<HistoryEvent>) -> Vec<HistoryEvent>,
    count_max: usize,
) -> Result<Page> {
    let (mut page, mut has_more) = (Paging::new(count_max), false);
    for pair in batches {
        let record = pair?.1;
        has_more = page.entries.len() >= count_max
            || !order(decode::<History>(reader, record, "events")?.events)
                .into_iter()
                .all(|event| page.takes(with_hint(event)));
        if has_more {
            break;
        }
    }
    Ok(Page { events: page.entries, has_more, ..Page::default() })
}

/// Tells SDKs which events they need not know. Stored events do not say so.
fn with_hint(mut event: HistoryEvent) -> HistoryEvent {
    event.worker_may_ignore = event.event_type() == EventType::WorkflowExecutionOptionsUpdated;
    event
}

/// The events of a started task, which history does not have yet.
fn under_way(run: &Run, task: &TaskRecord) -> Vec<HistoryEvent> {
    let mut task = task.clone();
    let (mut next, mut events) = (run.record.next_event_id, Vec::new());
    if task.is_transient() {
        let event: crate::events::Event = scheduled(run, &task).into();
        events.push(event.at(next, task.scheduled_ms));
        (task.scheduled_event_id, next) = (next, next + 1);
    }
    let event: crate::events::Event = started(run, &task).into();
    events.push(event.at(next, task.started_ms));
    events
}

/// The task that a worker was given. `None` if it is no longer there.
///
/// # Errors
/// The node must stop.
pub fn workflow_task(
    reader: &Reader,
    given: &Given,
) -> Result<Option<PollWorkflowTaskQueueResponse>> {
    let Some(run) = open(reader, given.namespace, given.run)? else { return Ok(None) };
    let mut response = PollWorkflowTaskQueueResponse {
        task_token: given.encode_to_vec().into(),
        workflow_execution: Some(run.execution()),
        workflow_type: Some(WorkflowType { name: run.record.workflow_type.clone() }),
        previous_started_event_id: run.record.last_started_event_id,
        workflow_execution_task_queue: queue_named(&run.record.queue, &run.record.queue),
        attempt: 1,
        ..PollWorkflowTaskQueueResponse::default()
    };
    if given.kind == GivenKind::Query as i32 {
        let Some(query) = reader.get(&run.part(Part::Query, given.query))? else { return Ok(None) };
        let query: QueryRecord = decode(reader, query, "a question")?;
        response.query = Some(decode::<WorkflowQuery>(reader, query.query, "a question")?);
    } else {
        let task = run.record.task.as_ref().filter(|task| task.stamp == given.stamp);
        let Some(task) = task else { return Ok(None) };
        response.started_event_id = task.started_event_id(run.record.next_event_id);
        response.attempt = task.attempt;
        response.scheduled_time = timestamp(task.scheduled_ms);
        response.started_time = timestamp(task.started_ms);
        if run.record.queries != 0 {
            for (id, query) in all::<QueryRecord>(reader, &run, Part::Query)? {
                // Later ones are about signals that the worker may not see yet.
                if query.place == 0 && id < task.stamp {
                    let query = decode(reader, query.query, "a question")?;
                    response.queries.insert(id.to_string(), query);
                }
            }
        }
    }
    if given.kind == GivenKind::Workflow as i32 && run.record.updates_open != 0 {
        response.messages = updates(reader, &run, response.started_event_id - 1, given.stamp)?;
    }
    // A worker that knows the run has seen everything before its last task.
    let is_question = given.kind == GivenKind::Query as i32;
    if is_question && given.is_sticky {
        response.history = Some(History::default());
        return Ok(Some(response));
    }
    let known = if given.is_sticky { run.record.last_started_event_id } else { 0 };
    let place = place_in(&run, known + 1, !is_question);
    let page = events(reader, &place, usize::MAX)?;
    if page.has_more {
        response.next_page_token = page.place.encode_to_vec().into();
    }
    response.history = Some(History { events: page.events });
    Ok(Some(response))
}

/// The updates that a workflow task brings: those that were there when it was started.
fn updates(
    reader: &Reader,
    run: &Run,
    after_event_id: i64,
    stamp: u64,
) -> Result<Vec<ProtocolMessage>> {
    let prefix = parts(run.namespace, run.number, Part::Update);
    let mut found = Vec::new();
    for pair in reader.scan(&prefix, &after_prefix(&prefix)) {
        let (name, record) = pair?;
        let update: UpdateRecord = decode(reader, record, "an update")?;
        let is_new = update.accepted_event_id == 0 && update.outcome.is_none();
        if is_new && update.number < stamp {
            let id = String::from_utf8_lossy(&name[prefix.len()..]).into_owned();
            found.push((update.number, id, update.request));
        }
    }
    found.sort_by_key(|(number, ..)| *number);
    let message = |(_, id, request): (u64, String, _)| message(&id, request, after_event_id);
    Ok(found.into_iter().map(message).collect())
}

/// The attempt of an activity that a worker was given. `None` if it is no longer there.
///
/// # Errors
/// The node must stop.
pub fn activity_task(
    reader: &Reader,
    given: &Given,
) -> Result<Option<PollActivityTaskQueueResponse>> {
    let Some(run) = open(reader, given.namespace, given.run)? else { return Ok(None) };
    let of = given.scheduled_event_id;
    let Some(record) = reader.get(&run.part(Part::Activity, of as u64))? else { return Ok(None) };
    let activity: ActivityRecord = decode(reader, record, "an activity")?;
    if activity.stamp != given.stamp {
        return Ok(None);
    }
    let event = stored(reader, &run, of, 1)?.events.into_iter().find(|event| event.event_id == of);
    let Some(Attributes::ActivityTaskScheduledEventAttributes(event)) =
        event.and_then(|event| event.attributes)
    else {
        return Err(reader.corrupt("the event of an activity").into());
    };
    Ok(Some(PollActivityTaskQueueResponse {
        task_token: given.encode_to_vec().into(),
        workflow_namespace: run.record.namespace.clone(),
        workflow_type: Some(WorkflowType { name: run.record.workflow_type.clone() }),
        workflow_execution: Some(run.execution()),
        activity_type: event.activity_type,
        activity_id: event.activity_id,
        header: event.header,
        input: event.input,
        heartbeat_details: activity.heartbeat_details,
        scheduled_time: timestamp(activity.first_scheduled_ms),
        current_attempt_scheduled_time: timestamp(activity.scheduled_ms),
        started_time: timestamp(activity.started_ms),
        attempt: activity.attempt,
        schedule_to_close_timeout: duration(activity.schedule_to_close_ms),
        start_to_close_timeout: duration(activity.start_to_close_ms),
        heartbeat_timeout: duration(activity.heartbeat_ms),
        retry_policy: activity.retry_policy,
        priority: inherited_priority(event.priority, &run.record),
        ..PollActivityTaskQueueResponse::default()
    }))
}

/// What a run is doing.
///
/// # Errors
/// If there is no such run.
pub fn describe(
    reader: &Reader,
    namespace: &str,
    execution: &WorkflowExecution,
) -> Result<DescribeWorkflowExecutionResponse> {
    let run = find(reader, namespace, execution)?;
    let record = &run.record;
    let first = stored(reader, &run, 1, 1)?.events.into_iter().next();
    let mut info = shown(&summary(&run), run.number);
    info.versioning_info = versioning(record);
    info.priority.clone_from(&record.priority);
    info.worker_deployment_name = record.version.clone().unwrap_or_default().deployment;
    let children = all::<ChildRecord>(reader, &run, Part::Child)?;
    Ok(DescribeWorkflowExecutionResponse {
        execution_config: Some(WorkflowExecutionConfig {
            task_queue: queue_named(&record.queue, &record.queue),
            workflow_run_timeout: duration(record.run_timeout_ms),
            default_workflow_task_timeout: duration(record.task_timeout_ms),
            user_metadata: first.and_then(|event| event.user_metadata),
            ..WorkflowExecutionConfig::default()
        }),
        workflow_execution_info: Some(info),
        pending_activities: shown_activities(reader, &run)?,
        pending_children: children.into_iter().map(|(of, child)| shown_child(of, child)).collect(),
        pending_workflow_task: record.task.as_ref().map(shown_task),
        workflow_extended_info: Some(WorkflowExecutionExtendedInfo {
            execution_expiration_time: timestamp(record.execution_due_ms),
            run_expiration_time: timestamp(record.run_due_ms),
            cancel_requested: record.cancel_requested,
            original_start_time: timestamp(record.first_started_ms),
            ..WorkflowExecutionExtendedInfo::default()
        }),
        ..DescribeWorkflowExecutionResponse::default()
    })
}

/// Which version of workers a run has, if they have any.
fn versioning(record: &RunRecord) -> Option<WorkflowExecutionVersioningInfo> {
    let pinned = record.pinned_to.as_ref().map(|version| {
        let version = Some(version.shown());
        let behavior = PinnedOverrideBehavior::Pinned as i32;
        Override::Pinned(PinnedOverride { behavior, version })
    });
    let chosen = pinned.or(record.is_unpinned.then_some(Override::AutoUpgrade(true)));
    if record.version.is_none() && chosen.is_none() {
        return None;
    }
    Some(WorkflowExecutionVersioningInfo {
        behavior: record.behavior,
        version: record.version.as_ref().map(VersionName::text).unwrap_or_default(),
        deployment_version: record.version.as_ref().map(VersionName::shown),
        versioning_override: chosen.map(|chosen| VersioningOverride {
            r#override: Some(chosen),
            ..VersioningOverride::default()
        }),
        ..WorkflowExecutionVersioningInfo::default()
    })
}

fn shown_task(task: &TaskRecord) -> PendingWorkflowTaskInfo {
    let state = match task.is_started() {
        true => PendingWorkflowTaskState::Started,
        false => PendingWorkflowTaskState::Scheduled,
    };
    PendingWorkflowTaskInfo {
        state: state as i32,
        scheduled_time: timestamp(task.scheduled_ms),
        original_scheduled_time: timestamp(task.scheduled_ms),
        started_time: timestamp(task.started_ms),
        attempt: task.attempt,
    }
}

fn shown_child(initiated_event_id: u64, child: ChildRecord) -> PendingChildExecutionInfo {
    let is_started = child.run != 0;
    PendingChildExecutionInfo {
        workflow_id: child.workflow,
        run_id: if is_started { run_id(child.created_ms, child.run) } else { String::new() },
        workflow_type_name: child.workflow_type,
        initiated_id: initiated_event_id as i64,
        parent_close_policy: child.close_policy,
    }
}

fn shown_pause(pause: PauseRecord) -> PauseInfo {
    let PauseRecord { at_ms, identity, reason } = pause;
    let manual = pause_info::Manual { identity, reason };
    let paused_by = Some(pause_info::PausedBy::Manual(manual));
    PauseInfo { pause_time: timestamp(at_ms), paused_by }
}

/// The open activities. Beyond the bytes of a page, they come without heartbeats and failures.
fn shown_activities(reader: &Reader, run: &Run) -> Result<Vec<PendingActivityInfo>> {
    let prefix = parts(run.namespace, run.number, Part::Activity);
    let (mut found, mut bytes) = (Vec::new(), 0);
    for pair in reader.scan(&prefix, &after_prefix(&prefix)) {
        let mut activity: ActivityRecord = decode(reader, pair?.1, "an activity")?;
        let details_bytes = activity.heartbeat_details.as_ref().map_or(0, Message::encoded_len)
            + activity.last_failure.as_ref().map_or(0, Message::encoded_len);
        if bytes > PAGE_BYTES && details_bytes > SHORT_BYTES {
            let message = "the heartbeat and the last failure are too large to be shown".to_owned();
            activity.last_failure = Some(Failure { message, ..Failure::default() });
            activity.heartbeat_details = None;
        }
        bytes += details_bytes;
        found.push(shown_activity(activity));
    }
    Ok(found)
}

fn shown_activity(activity: ActivityRecord) -> PendingActivityInfo {
    let is_paused = activity.pause.is_some();
    let state = match (activity.started_ms != 0, activity.cancel_event_id != 0) {
        (true, true) => PendingActivityState::CancelRequested,
        (true, false) if is_paused => PendingActivityState::PauseRequested,
        (true, false) => PendingActivityState::Started,
        (false, _) if is_paused => PendingActivityState::Paused,
        (false, _) => PendingActivityState::Scheduled,
    };
    let options = options(&activity);
    let policy = activity.retry_policy.unwrap_or_default();
    PendingActivityInfo {
        activity_id: activity.id,
        activity_type: Some(ActivityType { name: activity.activity_type }),
        state: state as i32,
        heartbeat_details: activity.heartbeat_details,
        last_heartbeat_time: timestamp(activity.heard_ms),
        last_started_time: timestamp(activity.started_ms),
        attempt: activity.attempt,
        maximum_attempts: policy.maximum_attempts,
        scheduled_time: timestamp(activity.scheduled_ms),
        last_failure: activity.last_failure,
        last_worker_identity: activity.identity,
        next_attempt_schedule_time: timestamp(activity.retried_ms),
        paused: is_paused,
        pause_info: activity.pause.map(shown_pause),
        activity_options: Some(options),
        ..PendingActivityInfo::default()
    }
}

fn shown(summary: &Summary, run: u64) -> WorkflowExecutionInfo {
    let execution = WorkflowExecution {
        workflow_id: summary.workflow.clone(),
        run_id: run_id(summary.created_ms, run),
    };
    let root = summary.root.as_ref().map_or_else(|| execution.clone(), ParentRecord::execution);
    let begun_ms = summary.begins_ms.max(summary.created_ms);
    WorkflowExecutionInfo {
        execution: Some(execution),
        r#type: Some(WorkflowType { name: summary.workflow_type.clone() }),
        start_time: timestamp(summary.created_ms),
        close_time: timestamp(summary.closed_ms),
        status: summary.status,
        history_length: summary.history_length,
        parent_execution: summary.parent.as_ref().map(ParentRecord::execution),
        root_execution: Some(root),
        execution_time: timestamp(begun_ms),
        memo: Some(summary.memo.clone().unwrap_or_default()),
        search_attributes: Some(summary.search_attributes.clone().unwrap_or_default()),
        task_queue: summary.queue.clone(),
        history_size_bytes: summary.history_bytes as i64,
        execution_duration: (summary.closed_ms != 0)
            .then(|| duration(summary.closed_ms.saturating_sub(begun_ms)))
            .flatten(),
        first_run_id: summary.first_run_id.clone(),
        ..WorkflowExecutionInfo::default()
    }
}

/// Runs of a namespace that a filter takes, the open ones first, the latest first. `from` is empty
/// or what the last call returned; so is the end. A page can be shorter although there are more.
///
/// # Errors
/// If there is no such namespace, or the filter is wrong.
pub fn list(
    reader: &Reader,
    namespace: &str,
    filter: &str,
    (from, count): (&Bytes, usize),
) -> Result<(Vec<WorkflowExecutionInfo>, Bytes)> {
    let filter = filter_of_runs(reader, namespace, filter)?.0;
    let mut page = Paging::new(count);
    let mut search = Search::new(reader, namespace_number(reader, namespace)?, &filter, from)?;
    while !search.is_done() {
        // The step comes first, so a full last page has no token.
        let (token, found) = (search.token(), search.step()?);
        let fits = page.goes_on()
            && found.is_none_or(|(run, it)| !filter.takes(run, &it) || page.takes(shown(&it, run)));
        if !fits && !search.is_done() {
            return Ok((page.entries, token));
        }
    }
    Ok((page.entries, Bytes::new()))
}

/// How many runs a filter takes, in all and by their status if it says GROUP BY ExecutionStatus.
/// There can be millions of runs, so only time limits it, and it stops once `is_awaited` says no.
///
/// # Errors
/// As [`list`].
pub fn count(
    reader: &Reader,
    namespace: &str,
    filter: &str,
    is_awaited: &dyn Fn() -> bool,
) -> Result<(u64, Option<BTreeMap<i32, u64>>)> {
    let (filter, group) = filter_of_runs(reader, namespace, filter)?;
    if group.as_ref().is_some_and(|name| name != "ExecutionStatus") {
        let text = "'GROUP BY' clause is only supported for ExecutionStatus";
        return Err(ReadError::Refused(Refusal::new(Code::InvalidArgument, text)));
    }
    let mut by_status = BTreeMap::new();
    let mut search = Search::new(reader, namespace_number(reader, namespace)?, &filter, &[])?;
    while !search.is_done() {
        frame::grant(READ_FUEL);
        if let Some((run, summary)) = search.step()?
            && filter.takes(run, &summary)
        {
            *by_status.entry(summary.status).or_default() += 1;
        }
        if !is_awaited() {
            break;
        }
    }
    Ok((by_status.values().sum(), group.map(|_| by_status)))
}

fn filter_of_runs(
    reader: &Reader,
    namespace: &str,
    text: &str,
) -> Result<(Filter, Option<String>)> {
    let (filter, group) = filter_of(text)?;
    frame::grant(READ_FUEL);
    if filter != Filter::All
        && let Some(why) = attributes::objection(&filter, &search_attributes(reader, namespace)?)
    {
        return Err(ReadError::Refused(Refusal::new(Code::InvalidArgument, why)));
    }
    Ok((filter, group))
}

pub(crate) fn filter_of(text: &str) -> Result<(Filter, Option<String>)> {
    let wrong = |why| {
        let text = format!("invalid query: {why}");
        ReadError::Refused(Refusal::new(Code::InvalidArgument, text))
    };
    Filter::parse(text).map_err(wrong)
}
