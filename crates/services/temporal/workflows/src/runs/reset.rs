//! Reset: a workflow goes on from an earlier workflow task, in a new run with a copy of the history
//! up to there. Signals and updates that came later are told again, and so are the answers
//! of other workflows. Children that are still open become those of the new run.
//!
//! What was open at that point is found by reading the copied events.

use crate::activities::activity;
use crate::events::{Event, SERVER_IDENTITY, date_ms, duration, millis};
use crate::failure::{Result, invalid};
use crate::limits::NAME_BYTES;
use crate::names::{Part, part_by_text};
use crate::records::{ActivityRecord, RunRecord, TimerRecord, UpdateRecord};
use crate::request_ids;
use crate::runs::children;
use crate::runs::closing::{self, all};
use crate::runs::commands::beginning;
use crate::runs::run::Run;
use crate::runs::run_ids::run_id;
use crate::runs::run_options;
use crate::runs::signals::{current, find_run};
use crate::runs::starts::{self, Beginning};
use crate::runs::workflow_task::{self, abandon, buffered, schedule};
use crate::timers;
use crate::work::Work;
use std::collections::{BTreeMap, BTreeSet};
use temporal_api::common::v1::Payload;
use temporal_api::enums::v1::{
    EventType, ResetReapplyExcludeType as Excluded, ResetReapplyType as Told,
    WorkflowExecutionStatus as Status, WorkflowTaskFailedCause as Cause,
};
use temporal_api::failure::v1::failure::FailureInfo;
use temporal_api::failure::v1::{Failure, ResetWorkflowFailureInfo};
use temporal_api::history::v1::history_event::Attributes;
use temporal_api::history::v1::{
    History, HistoryEvent, WorkflowExecutionSignaledEventAttributes,
    WorkflowExecutionTerminatedEventAttributes, WorkflowTaskFailedEventAttributes,
    WorkflowTaskStartedEventAttributes,
};
use temporal_api::update::v1::{Outcome, Request};
use temporal_api::workflow::v1::PostResetOperation;
use temporal_api::workflow::v1::post_reset_operation::Variant;
use temporal_api::workflowservice::v1::{
    ResetWorkflowExecutionRequest, ResetWorkflowExecutionResponse,
};

/// Bytes of the histories that have followed the one that is reset, whose signals are told again.
const FOLLOWED_BYTES: u64 = 64 << 20;

/// What the copied events leave open.
#[derive(Default)]
struct State {
    activities: BTreeMap<i64, ActivityRecord>,
    timers: BTreeMap<String, TimerRecord>,
    updates: BTreeMap<String, UpdateRecord>,
    /// Events that asked something of other workflows, without an answer.
    asked: BTreeSet<i64>,
    is_cancel_requested: bool,
    last_started_event_id: i64,
    memo: BTreeMap<String, Payload>,
    search_attributes: BTreeMap<String, Payload>,
}

/// An event in which another workflow answers a command.
struct Reply {
    /// The event of the command.
    of: i64,
    is_last: bool,
}

impl Reply {
    fn of(attributes: &Attributes) -> Option<Reply> {
        macro_rules! replies {
            ($($variant:ident $is_last:literal),*) => {
                match attributes {
                    $(Attributes::$variant(reply) => {
                        Some(Reply { of: reply.initiated_event_id, is_last: $is_last })
                    })*
                    _ => None,
                }
            };
        }
        replies!(
            ChildWorkflowExecutionStartedEventAttributes false,
            StartChildWorkflowExecutionFailedEventAttributes true,
            ChildWorkflowExecutionCompletedEventAttributes true,
            ChildWorkflowExecutionFailedEventAttributes true,
            ChildWorkflowExecutionCanceledEventAttributes true,
            ChildWorkflowExecutionTimedOutEventAttributes true,
            ChildWorkflowExecutionTerminatedEventAttributes true,
            SignalExternalWorkflowExecutionFailedEventAttributes true,
            ExternalWorkflowExecutionSignaledEventAttributes true,
            RequestCancelExternalWorkflowExecutionFailedEventAttributes true,
            ExternalWorkflowExecutionCancelRequestedEventAttributes true
        )
    }
}

/// A history, divided at the point of a reset.
struct Split {
    copied: Vec<HistoryEvent>,
    /// Later answers of other workflows to commands among those events.
    replies: Vec<HistoryEvent>,
    /// Later signals and updates of the whole chain.
    later: Vec<HistoryEvent>,
}

impl State {
    fn read(&mut self, event: &HistoryEvent, now_ms: u64) {
        let id = event.event_id;
        match &event.attributes {
            Some(Attributes::WorkflowTaskCompletedEventAttributes(end)) => {
                self.last_started_event_id = end.started_event_id;
            }
            Some(Attributes::WorkflowExecutionCancelRequestedEventAttributes(_)) => {
                self.is_cancel_requested = true;
            }
            Some(Attributes::UpsertWorkflowSearchAttributesEventAttributes(change)) => {
                let fields = change.search_attributes.clone().unwrap_or_default().indexed_fields;
                self.search_attributes.extend(fields);
            }
            Some(Attributes::WorkflowPropertiesModifiedEventAttributes(change)) => {
                self.memo.extend(change.upserted_memo.clone().unwrap_or_default().fields);
            }
            Some(Attributes::ActivityTaskScheduledEventAttributes(event)) => {
                self.activities.insert(id, activity::scheduled(event, now_ms));
            }
            Some(Attributes::ActivityTaskCancelRequestedEventAttributes(asked)) => {
                if let Some(activity) = self.activities.get_mut(&asked.scheduled_event_id) {
                    activity.cancel_event_id = id;
                }
            }
            Some(Attributes::TimerStartedEventAttributes(start)) => {
                let begun_ms = date_ms(event.event_time.as_ref());
                let due_ms = begun_ms + millis(start.start_to_fire_timeout.as_ref());
                let timer = TimerRecord {
                    id: start.timer_id.clone(),
                    due_ms: due_ms.max(1),
                    started_event_id: id,
                };
                self.timers.insert(start.timer_id.clone(), timer);
            }
            Some(Attributes::TimerFiredEventAttributes(end)) => {
                self.timers.remove(&end.timer_id);
            }
            Some(Attributes::TimerCanceledEventAttributes(end)) => {
                self.timers.remove(&end.timer_id);
            }
            Some(Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(accepted)) => {
                let update = UpdateRecord { accepted_event_id: id, ..UpdateRecord::default() };
                self.updates.insert(accepted.protocol_instance_id.clone(), update);
            }
            Some(Attributes::WorkflowExecutionUpdateCompletedEventAttributes(end)) => {
                self.answer(end.accepted_event_id, end.outcome.clone());
            }
            Some(attributes) => self.read_results(id, attributes),
            None => {}
        }
    }

    fn answer(&mut self, accepted_event_id: i64, outcome: Option<Outcome>) {
        let mut updates = self.updates.values_mut();
        if let Some(update) = updates.find(|one| one.accepted_event_id == accepted_event_id) {
            update.outcome = Some(outcome.unwrap_or_default());
        }
    }

    /// The run is listed with what it had said by then.
    fn describe(&mut self, record: &mut RunRecord) {
        let (memo, attributes) =
            (std::mem::take(&mut self.memo), std::mem::take(&mut self.search_attributes));
        let known = &mut record.memo.get_or_insert_default().fields;
        known.extend(memo);
        known.retain(|_, value| !value.data.is_empty());
        let known = &mut record.search_attributes.get_or_insert_default().indexed_fields;
        known.extend(attributes);
        known.retain(|_, value| !value.data.is_empty());
    }

    /// What ends activities, and what other workflows are asked and answer.
    fn read_results(&mut self, id: i64, attributes: &Attributes) {
        macro_rules! by {
            ($($variant:ident $of:ident),*) => {
                match attributes {
                    $(Attributes::$variant(end) => Some(end.$of),)*
                    _ => None,
                }
            };
        }
        let ended = by!(
            ActivityTaskCompletedEventAttributes scheduled_event_id,
            ActivityTaskFailedEventAttributes scheduled_event_id,
            ActivityTaskTimedOutEventAttributes scheduled_event_id,
            ActivityTaskCanceledEventAttributes scheduled_event_id
        );
        if let Some(of) = ended {
            self.activities.remove(&of);
        }
        if let Some(Reply { of, is_last: true }) = Reply::of(attributes) {
            self.asked.remove(&of);
        }
        let asks = matches!(
            attributes,
            Attributes::StartChildWorkflowExecutionInitiatedEventAttributes(_)
                | Attributes::SignalExternalWorkflowExecutionInitiatedEventAttributes(_)
                | Attributes::RequestCancelExternalWorkflowExecutionInitiatedEventAttributes(_)
        );
        if asks {
            self.asked.insert(id);
        }
    }
}

pub(crate) fn reset(
    work: &mut Work<'_>,
    namespace: u32,
    request: ResetWorkflowExecutionRequest,
) -> Result<ResetWorkflowExecutionResponse> {
    if request.request_id.len() > NAME_BYTES {
        return invalid(format!("RequestId length exceeds limit of {NAME_BYTES} bytes."));
    }
    let execution = request.workflow_execution.clone().unwrap_or_default();
    let mut base = find_run(work, namespace, &execution)?;
    let known = current(work, namespace, &base.record.workflow)?;
    let is_repeated = |id: &str| !id.is_empty() && id == request.request_id;
    let earlier =
        request_ids::earlier_start(work, namespace, &base.record.workflow, &request.request_id)?;
    if let Some(known) = known.clone().filter(|known| is_repeated(&known.request_id)).or(earlier) {
        work.keep(base);
        return Ok(ResetWorkflowExecutionResponse { run_id: run_id(known.created_ms, known.run) });
    }
    let Split { copied, replies, later } =
        split(work, &base, request.workflow_task_finish_event_id)?;
    let mut state = State::default();
    copied.iter().chain(&replies).for_each(|event| state.read(event, work.now_ms));
    let mut run = copy(work, &base, copied, &request)?;
    for of in &state.asked {
        if !children::adopt(work, &mut base, &mut run, *of)? {
            let text = "has no result and can get none; reset to an earlier event";
            return invalid(format!("the child or signal of event {of} {text}"));
        }
    }
    workflow_task::append(work, &mut run, replies)?;
    state.describe(&mut run.record);
    // The last run ends, whichever was reset.
    let last = known.map_or(base.number, |known| known.run);
    work.keep(base);
    let (signals, updates) = told_again(&request);
    if let Some(last) = work.open(namespace, last)? {
        if signals && last.record.first_run_id == run.record.first_run_id {
            run.record.request_ids.clone_from(&last.record.request_ids);
        }
        end(work, last, &request)?;
    }
    request_ids::keep_start(work, namespace, &run.record.workflow)?;
    starts::register(work, &run, request.request_id.clone());
    reopen(work, &mut run, state)?;
    for event in later {
        tell_again(work, &mut run, event, (signals, updates))?;
    }
    for operation in request.post_reset_operations {
        let event = operate(&mut run, operation, &request.identity)?;
        workflow_task::append(work, &mut run, vec![event.at(0, work.now_ms)])?;
    }
    schedule(work, &mut run, None)?;
    let response = ResetWorkflowExecutionResponse { run_id: run.id() };
    work.keep(run);
    Ok(response)
}

/// Carries out what the caller wants done before the new run's first task. Returns its event.
fn operate(run: &mut Run, operation: PostResetOperation, identity: &str) -> Result<Event> {
    match operation.variant {
        Some(Variant::SignalWorkflow(signal)) => Ok(WorkflowExecutionSignaledEventAttributes {
            signal_name: signal.signal_name,
            input: signal.input,
            header: signal.header,
            identity: identity.to_owned(),
            ..WorkflowExecutionSignaledEventAttributes::default()
        }
        .into()),
        Some(Variant::UpdateWorkflowOptions(update)) => {
            let updated =
                run_options::change(run, update.workflow_execution_options, update.update_mask);
            updated.map(Event::from)
        }
        None => invalid("an operation after the reset is empty or unknown"),
    }
}

/// Divides a run's history before the end of a workflow task.
fn split(work: &mut Work<'_>, base: &Run, finish_event_id: i64) -> Result<Split> {
    let events = |work: &Work<'_>, run: &Run| -> Result<Vec<HistoryEvent>> {
        let stored = all::<History>(work, run, Part::Events)?;
        let waiting = buffered(work, run)?.into_iter().map(|(_, event)| event);
        Ok(stored.into_iter().flat_map(|(_, history)| history.events).chain(waiting).collect())
    };
    // Events that wait have no id yet.
    let is_before = |event: &HistoryEvent| (1..finish_event_id).contains(&event.event_id);
    let (copied, mut later): (Vec<_>, Vec<_>) =
        events(work, base)?.into_iter().partition(is_before);
    let kind = copied.last().map_or(EventType::Unspecified, HistoryEvent::event_type);
    if !matches!(kind, EventType::WorkflowTaskStarted | EventType::WorkflowTaskScheduled) {
        return invalid(format!(
            "event {finish_event_id} is not the start or end of a workflow task"
        ));
    }
    let is_reply = |event: &&HistoryEvent| {
        event
            .attributes
            .as_ref()
            .and_then(Reply::of)
            .is_some_and(|reply| reply.of < finish_event_id)
    };
    let replies = later.iter().filter(is_reply).cloned().collect();
    let mut bytes = 0;
    loop {
        let next = later.last().and_then(|event| match &event.attributes {
            Some(Attributes::WorkflowExecutionContinuedAsNewEventAttributes(end)) => {
                crate::runs::run_ids::parse(&end.new_execution_run_id)
            }
            _ => None,
        });
        later.retain(may_be_told_again);
        let Some((_, next)) = next else { break };
        let Some(next) = work.open(base.namespace, next)? else { break };
        bytes += next.record.history_bytes;
        if bytes > FOLLOWED_BYTES {
            return invalid("too much has followed this run; reset a later one");
        }
        later.extend(events(work, &next)?);
        work.keep(next);
    }
    Ok(Split { copied, replies, later })
}

fn may_be_told_again(event: &HistoryEvent) -> bool {
    matches!(
        event.attributes,
        Some(
            Attributes::WorkflowExecutionSignaledEventAttributes(_)
                | Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(_)
        )
    )
}

/// A new run with the copied events, and one that says why its last workflow task has no result.
fn copy(
    work: &mut Work<'_>,
    base: &Run,
    copied: Vec<HistoryEvent>,
    request: &ResetWorkflowExecutionRequest,
) -> Result<Run> {
    let mut event = beginning(work, base)?;
    event.first_workflow_task_backoff = duration(0);
    let beginning = Beginning {
        namespace: base.record.namespace.clone(),
        workflow: base.record.workflow.clone(),
        event,
        parent: base.record.parent.clone(),
        root: base.record.root.clone(),
        first_started_ms: base.record.first_started_ms,
        schedule: base.record.schedule.clone(),
        ..Beginning::default()
    };
    let number = work.number();
    let (mut record, _) = starts::first_state(beginning, number, work.now_ms)?;
    record.cluster = work.lines.cluster();
    record.priority.clone_from(&base.record.priority);
    record.pinned_to.clone_from(&base.record.pinned_to);
    record.is_unpinned = base.record.is_unpinned;
    let mut run = Run::created(base.namespace, number, record);
    let scheduled_before = match copied.last().and_then(|event| event.attributes.as_ref()) {
        Some(Attributes::WorkflowTaskStartedEventAttributes(started)) => {
            Some(started.scheduled_event_id)
        }
        _ => None,
    };
    for event in copied {
        run.append(event);
    }
    let last_event_id = run.record.next_event_id - 1;
    let started_event_id = if scheduled_before.is_some() {
        last_event_id
    } else {
        let started = WorkflowTaskStartedEventAttributes {
            scheduled_event_id: last_event_id,
            identity: SERVER_IDENTITY.to_owned(),
            ..WorkflowTaskStartedEventAttributes::default()
        };
        run.add(started.into(), work.now_ms)
    };
    let info = FailureInfo::ResetWorkflowFailureInfo(ResetWorkflowFailureInfo::default());
    let failed = WorkflowTaskFailedEventAttributes {
        scheduled_event_id: scheduled_before.unwrap_or(last_event_id),
        started_event_id,
        cause: Cause::ResetWorkflow as i32,
        failure: Some(Failure {
            message: request.reason.clone(),
            failure_info: Some(info),
            ..Failure::default()
        }),
        identity: SERVER_IDENTITY.to_owned(),
        base_run_id: base.id(),
        new_run_id: run.id(),
        ..WorkflowTaskFailedEventAttributes::default()
    };
    run.add(failed.into(), work.now_ms);
    Ok(run)
}

/// The run that goes on elsewhere ends. Its parent hears of the new one's end only.
fn end(work: &mut Work<'_>, mut run: Run, request: &ResetWorkflowExecutionRequest) -> Result<()> {
    if run.is_open() {
        abandon(work, &mut run)?;
        let terminated = WorkflowExecutionTerminatedEventAttributes {
            reason: request.reason.clone(),
            identity: "history-resetter".to_owned(),
            ..WorkflowExecutionTerminatedEventAttributes::default()
        };
        closing::close(work, &mut run, Status::Terminated, terminated.into(), true)?;
    }
    work.keep(run);
    Ok(())
}

/// What was open at that point goes on: timers at their times, and activities from their beginning.
fn reopen(work: &mut Work<'_>, run: &mut Run, state: State) -> Result<()> {
    run.record.cancel_requested = state.is_cancel_requested;
    run.record.last_started_event_id = state.last_started_event_id;
    for timer in state.timers.values() {
        timers::add(work, run, timer);
    }
    for (id, update) in state.updates {
        run.record.updates += 1;
        run.record.updates_open += u32::from(update.outcome.is_none());
        work.put(part_by_text(run.namespace, run.number, Part::Update, &id), &update);
    }
    for (of, activity) in state.activities {
        activity::count(work, run, of, &activity);
        activity::offer(work, run, of, activity)?;
    }
    Ok(())
}

/// Whether signals, and whether updates are told again.
fn told_again(request: &ResetWorkflowExecutionRequest) -> (bool, bool) {
    let is_left_out = |kind: Excluded| request.reset_reapply_exclude_types.contains(&(kind as i32));
    let (signals, updates) = match Told::try_from(request.reset_reapply_type).unwrap_or_default() {
        Told::None => (false, false),
        Told::Signal => (true, false),
        Told::Unspecified | Told::AllEligible => (true, true),
    };
    (signals && !is_left_out(Excluded::Signal), updates && !is_left_out(Excluded::Update))
}

fn tell_again(
    work: &mut Work<'_>,
    run: &mut Run,
    event: HistoryEvent,
    (signals, updates): (bool, bool),
) -> Result<()> {
    match event.attributes {
        Some(Attributes::WorkflowExecutionSignaledEventAttributes(signal)) if signals => {
            let event: Event = (*signal).into();
            run.add(event, work.now_ms);
        }
        Some(Attributes::WorkflowExecutionUpdateAcceptedEventAttributes(accepted)) if updates => {
            let request: Option<Request> = accepted.accepted_request;
            let name = part_by_text(
                run.namespace,
                run.number,
                Part::Update,
                &accepted.protocol_instance_id,
            );
            // Several runs can have had it: a caller repeats it to the next one.
            if work.draft.get(&name)?.is_some() {
                return Ok(());
            }
            let update = UpdateRecord { number: work.number(), request, ..UpdateRecord::default() };
            run.record.updates += 1;
            run.record.updates_open += 1;
            work.put(name, &update);
        }
        _ => {}
    }
    Ok(())
}
