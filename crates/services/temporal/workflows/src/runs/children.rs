//! Children: runs that another run has started, and that end with it as it wishes.

use crate::events::{Event, duration, millis};
use crate::failure::{Code, Failure, Result};
use crate::limits::PENDING_MAX;
use crate::names::Part;
use crate::namespaces;
use crate::reads::visibility;
use crate::records::ChildRecord;
use crate::retry;
use crate::runs::closing::all;
use crate::runs::run::Run;
use crate::runs::signals::current;
use crate::runs::starts::{
    Beginning, Begun, TimeLimits, begin, first_by_cron, inherited_priority, policies_of,
};
use crate::runs::workflow_task::{hear, queue_named, schedule};
use crate::search::attributes;
use crate::versioning::routing::Course;
use crate::work::{DeferredAction, Effect, Work};
use prost::Message;
use temporal_api::command::v1::StartChildWorkflowExecutionCommandAttributes;
use temporal_api::common::v1::WorkflowType;
use temporal_api::enums::v1::{
    ParentClosePolicy, StartChildWorkflowExecutionFailedCause, WorkflowIdReusePolicy as Reuse,
    WorkflowTaskFailedCause as Cause,
};
use temporal_api::history::v1::history_event::Attributes;
use temporal_api::history::v1::{
    ChildWorkflowExecutionCanceledEventAttributes, ChildWorkflowExecutionCompletedEventAttributes,
    ChildWorkflowExecutionFailedEventAttributes, ChildWorkflowExecutionStartedEventAttributes,
    ChildWorkflowExecutionTerminatedEventAttributes, ChildWorkflowExecutionTimedOutEventAttributes,
    HistoryEvent, StartChildWorkflowExecutionFailedEventAttributes as StartFailed,
    StartChildWorkflowExecutionInitiatedEventAttributes as Initiated,
    WorkflowExecutionStartedEventAttributes,
};

/// Carries out the command: the child starts once this run is kept.
pub(crate) fn initiate(
    work: &mut Work<'_>,
    run: &mut Run,
    mut command: StartChildWorkflowExecutionCommandAttributes,
    completed_event_id: i64,
) -> Result<()> {
    let bad = |text: &str| {
        Err(Failure::BadCommand(Cause::BadStartChildExecutionAttributes as i32, text.to_owned()))
    };
    let namespace = command.namespace.as_str();
    if !namespace.is_empty() && namespace != run.record.namespace {
        return bad("children in other namespaces are not supported");
    }
    if command.workflow_id.is_empty() || command.workflow_type.is_none() {
        return bad("WorkflowId and WorkflowType are required.");
    }
    if let Err(Failure::Refused(refusal)) = check(&command, work.now_ms) {
        return bad(&refusal.text);
    }
    if run.record.children >= PENDING_MAX {
        let text = format!("a run has at most {PENDING_MAX} open children");
        return Err(Failure::BadCommand(Cause::PendingChildWorkflowsLimitExceeded as i32, text));
    }
    if let Some(policy) = &command.retry_policy
        && retry::check(policy).is_ok()
    {
        command.retry_policy = Some(retry::complete(command.retry_policy));
    }
    attributes::check_command(work, &run.record, command.search_attributes.as_ref())?;
    attributes::name_types(work, &run.record.namespace, &mut command.search_attributes)?;
    let initiated = initiated(run, command, completed_event_id);
    let child = ChildRecord {
        workflow: initiated.workflow_id.clone(),
        workflow_type: initiated.workflow_type.clone().unwrap_or_default().name,
        close_policy: initiated.parent_close_policy,
        ..ChildRecord::default()
    };
    let action = DeferredAction::StartChild(initiated.encode_to_vec().into());
    let user_metadata = run.user_metadata.clone();
    let event_id = run.add(initiated.into(), work.now_ms);
    run.record.children += 1;
    work.put(run.part(Part::Child, event_id as u64), &child);
    work.later_with(run, event_id, (&child.workflow, 0), action, user_metadata);
    Ok(())
}

/// SDKs know no event for a child that does not start for one of these reasons.
fn check(command: &StartChildWorkflowExecutionCommandAttributes, now_ms: u64) -> Result<()> {
    if !command.cron_schedule.is_empty() {
        first_by_cron(&command.cron_schedule, now_ms)?;
    }
    Course::chosen(command.versioning_override.as_ref()).map(drop)
}

/// The event of the command, with its defaults filled in.
fn initiated(
    run: &Run,
    command: StartChildWorkflowExecutionCommandAttributes,
    completed_event_id: i64,
) -> Initiated {
    let queue = command.task_queue.map(|queue| queue.name).filter(|name| !name.is_empty());
    let queue = queue.unwrap_or_else(|| run.record.queue.clone());
    let or = |said: i32, default: i32| if said == 0 { default } else { said };
    let limits = TimeLimits {
        execution_ms: millis(command.workflow_execution_timeout.as_ref()),
        run_ms: millis(command.workflow_run_timeout.as_ref()),
        task_ms: millis(command.workflow_task_timeout.as_ref()),
    }
    .in_force();
    Initiated {
        namespace: run.record.namespace.clone(),
        namespace_id: namespaces::id(run.namespace),
        workflow_id: command.workflow_id,
        workflow_type: command.workflow_type,
        task_queue: queue_named(&queue, &queue),
        input: command.input,
        workflow_execution_timeout: command.workflow_execution_timeout,
        workflow_run_timeout: duration(limits.run_ms),
        workflow_task_timeout: duration(limits.task_ms),
        parent_close_policy: or(command.parent_close_policy, ParentClosePolicy::Terminate as i32),
        control: command.control,
        workflow_task_completed_event_id: completed_event_id,
        workflow_id_reuse_policy: or(
            command.workflow_id_reuse_policy,
            Reuse::AllowDuplicate as i32,
        ),
        retry_policy: command.retry_policy,
        cron_schedule: command.cron_schedule,
        header: command.header,
        memo: command.memo,
        search_attributes: command.search_attributes,
        inherit_build_id: command.inherit_build_id,
        priority: command.priority,
        versioning_override: command.versioning_override,
        ..Initiated::default()
    }
}

/// Starts a child, and tells its parent.
pub(crate) fn start(work: &mut Work<'_>, effect: &Effect, initiated: Initiated) -> Result<()> {
    let Some(mut parent) = work.open(effect.namespace, effect.run)? else { return Ok(()) };
    let stays = initiated.parent_close_policy == ParentClosePolicy::Abandon as i32;
    if !parent.is_open() && !stays {
        work.keep(parent);
        return Ok(());
    }
    let reuse = initiated.workflow_id_reuse_policy;
    let (workflow_type, header) = (initiated.workflow_type.clone(), initiated.header.clone());
    let workflow = initiated.workflow_id.clone();
    let (namespace, control) = (initiated.namespace.clone(), initiated.control.clone());
    let mut beginning = beginning(&parent, effect.event_id, initiated);
    beginning.user_metadata = effect.user_metadata.clone();
    let queue = beginning.event.task_queue.clone().unwrap_or_default().name;
    beginning.course = match Course::chosen(beginning.event.versioning_override.as_ref()) {
        Ok(chosen) if chosen != Course::default() => chosen,
        _ => Course::of_child(work, &parent, &queue)?,
    };
    // A child can have its parent's workflow id, which is then found to be taken.
    work.keep(parent);
    let begun = begin(work, effect.namespace, beginning, policies_of(reuse));
    let event: Event = match begun {
        Ok(Begun::New(mut child)) => {
            schedule(work, &mut child, None)?;
            let started = ChildWorkflowExecutionStartedEventAttributes {
                namespace: child.record.namespace.clone(),
                initiated_event_id: effect.event_id,
                workflow_execution: Some(child.execution()),
                workflow_type,
                header,
                namespace_id: namespaces::id(effect.namespace),
            };
            note_start(work, effect, &child)?;
            work.keep(*child);
            started.into()
        }
        Ok(Begun::Known(_)) => return Ok(()),
        Err(Failure::Refused(refusal)) => {
            forget(work, effect)?;
            let cause = match refusal.code {
                Code::AlreadyExists => {
                    StartChildWorkflowExecutionFailedCause::WorkflowAlreadyExists
                }
                _ => StartChildWorkflowExecutionFailedCause::Unspecified,
            };
            StartFailed {
                namespace,
                control,
                workflow_id: workflow,
                workflow_type,
                cause: cause as i32,
                initiated_event_id: effect.event_id,
                namespace_id: namespaces::id(effect.namespace),
                ..StartFailed::default()
            }
            .into()
        }
        Err(failure) => return Err(failure),
    };
    parent = match work.open(effect.namespace, effect.run)? {
        Some(parent) => parent,
        None => return Ok(()),
    };
    hear(work, &mut parent, vec![event])?;
    work.keep(parent);
    Ok(())
}

fn beginning(parent: &Run, initiated_event_id: i64, initiated: Initiated) -> Beginning {
    let root = parent.record.root.clone().unwrap_or_else(|| parent.as_parent(0));
    let event = WorkflowExecutionStartedEventAttributes {
        workflow_type: initiated.workflow_type,
        parent_workflow_namespace: parent.record.namespace.clone(),
        parent_workflow_namespace_id: namespaces::id(parent.namespace),
        parent_workflow_execution: Some(parent.execution()),
        parent_initiated_event_id: initiated_event_id,
        root_workflow_execution: Some(root.execution()),
        task_queue: initiated.task_queue,
        input: initiated.input,
        workflow_execution_timeout: initiated.workflow_execution_timeout,
        workflow_run_timeout: initiated.workflow_run_timeout,
        workflow_task_timeout: initiated.workflow_task_timeout,
        retry_policy: initiated.retry_policy,
        cron_schedule: initiated.cron_schedule,
        memo: initiated.memo,
        search_attributes: initiated.search_attributes,
        header: initiated.header,
        priority: inherited_priority(initiated.priority, &parent.record),
        versioning_override: initiated.versioning_override,
        attempt: 1,
        ..WorkflowExecutionStartedEventAttributes::default()
    };
    Beginning {
        namespace: parent.record.namespace.clone(),
        workflow: initiated.workflow_id,
        request_id: format!("{:x}-{initiated_event_id}", parent.number),
        event,
        parent: Some(parent.as_parent(initiated_event_id)),
        root: Some(root),
        ..Beginning::default()
    }
}

fn note_start(work: &mut Work<'_>, effect: &Effect, child: &Run) -> Result<()> {
    let name =
        crate::names::part(effect.namespace, effect.run, Part::Child, effect.event_id as u64);
    let Some(record) = work.draft.get(&name)? else { return Ok(()) };
    let mut record: ChildRecord = work.decode(record, "a child")?;
    (record.run, record.created_ms) = (child.number, child.record.created_ms);
    work.put(name, &record);
    Ok(())
}

/// Removes a child that has closed or never started.
fn forget(work: &mut Work<'_>, effect: &Effect) -> Result<Option<ChildRecord>> {
    let name =
        crate::names::part(effect.namespace, effect.run, Part::Child, effect.event_id as u64);
    let Some(record) = work.draft.get(&name)? else { return Ok(None) };
    work.draft.delete(name);
    if let Some(mut parent) = work.open(effect.namespace, effect.run)? {
        parent.record.children = parent.record.children.saturating_sub(1);
        work.keep(parent);
    }
    work.decode(record, "a child").map(Some)
}

/// A child closes: its parent hears how, and so does the schedule that has started it.
pub(crate) fn tell_parent(work: &mut Work<'_>, run: &Run, closing: &Event) {
    if !run.record.schedule.is_empty() {
        let event = closing.clone().at(0, work.now_ms).encode_to_vec().into();
        work.later(run, 0, (&run.record.schedule, 0), DeferredAction::ScheduledClosed(event));
    }
    let Some(parent) = run.record.parent.clone() else { return };
    let Some(event) = told(run, closing, parent.initiated_event_id) else { return };
    let event = event.at(0, work.now_ms).encode_to_vec().into();
    let on = (&parent.workflow[..], parent.run);
    work.later(run, parent.initiated_event_id, on, DeferredAction::ChildClosed(event));
}

fn told(run: &Run, closing: &Event, initiated_event_id: i64) -> Option<Event> {
    let workflow_execution = Some(run.execution());
    let workflow_type = Some(WorkflowType { name: run.record.workflow_type.clone() });
    let (namespace, namespace_id) = (run.record.namespace.clone(), namespaces::id(run.namespace));
    macro_rules! told {
        ($kind:ident { $($field:ident: $value:expr),* }) => {
            Some(
                $kind {
                    namespace, namespace_id, workflow_execution, workflow_type, initiated_event_id,
                    $($field: $value,)* ..$kind::default()
                }
                .into(),
            )
        };
    }
    match &closing.attributes {
        Attributes::WorkflowExecutionCompletedEventAttributes(end) => {
            told!(ChildWorkflowExecutionCompletedEventAttributes { result: end.result.clone() })
        }
        Attributes::WorkflowExecutionFailedEventAttributes(end) => {
            told!(ChildWorkflowExecutionFailedEventAttributes {
                failure: end.failure.clone(),
                retry_state: end.retry_state
            })
        }
        Attributes::WorkflowExecutionCanceledEventAttributes(end) => {
            told!(ChildWorkflowExecutionCanceledEventAttributes { details: end.details.clone() })
        }
        Attributes::WorkflowExecutionTimedOutEventAttributes(end) => {
            told!(ChildWorkflowExecutionTimedOutEventAttributes { retry_state: end.retry_state })
        }
        Attributes::WorkflowExecutionTerminatedEventAttributes(_) => {
            told!(ChildWorkflowExecutionTerminatedEventAttributes {})
        }
        _ => None,
    }
}

/// The parent hears that a child has closed.
pub(crate) fn closed(work: &mut Work<'_>, effect: &Effect, event: &HistoryEvent) -> Result<()> {
    let of_parent = Effect { run: effect.on_run, ..effect.clone() };
    let Some(child) = forget(work, &of_parent)? else { return Ok(()) };
    let Some(mut parent) = work.open(effect.namespace, effect.on_run)? else { return Ok(()) };
    let kind = temporal_api::enums::v1::EventType::try_from(event.event_type).unwrap_or_default();
    if let Some(mut attributes) = event.attributes.clone() {
        set_start(&mut attributes, &child);
        hear(work, &mut parent, vec![Event { kind, attributes, user_metadata: None }])?;
    }
    work.keep(parent);
    Ok(())
}

/// The parent knows its child by the type of its first run, and by the event of its start.
fn set_start(attributes: &mut Attributes, child: &ChildRecord) {
    let first = WorkflowType { name: child.workflow_type.clone() };
    macro_rules! set {
        ($($variant:ident),*) => {
            match attributes {
                $(Attributes::$variant(end) => {
                    end.started_event_id = child.started_event_id;
                    end.workflow_type = Some(first);
                })*
                _ => {}
            }
        };
    }
    set!(
        ChildWorkflowExecutionCompletedEventAttributes,
        ChildWorkflowExecutionFailedEventAttributes,
        ChildWorkflowExecutionCanceledEventAttributes,
        ChildWorkflowExecutionTimedOutEventAttributes,
        ChildWorkflowExecutionTerminatedEventAttributes
    );
}

/// Hands the child of this event from a run that is reset to the new one. Returns whether there was
/// such a child, and it is open.
pub(crate) fn adopt(work: &mut Work<'_>, old: &mut Run, new: &mut Run, of: i64) -> Result<bool> {
    let name = old.part(Part::Child, of as u64);
    let Some(record) = work.draft.get(&name)? else { return Ok(false) };
    let record: ChildRecord = work.decode(record, "a child")?;
    let Some(last) = current(work, old.namespace, &record.workflow)? else { return Ok(false) };
    let Some(mut child) = work.open(old.namespace, last.run)? else { return Ok(false) };
    let is_it = child.is_open() && child.record.parent == Some(old.as_parent(of));
    if is_it {
        work.draft.delete(name);
        work.put(new.part(Part::Child, of as u64), &record);
        old.record.children = old.record.children.saturating_sub(1);
        new.record.children += 1;
        child.record.parent = Some(new.as_parent(of));
        visibility::refresh(work, &child);
    }
    work.keep(child);
    Ok(is_it)
}

/// A run closes: its children end with it, are asked to, or go on.
pub(crate) fn part_with(work: &mut Work<'_>, run: &mut Run) -> Result<()> {
    if run.record.children == 0 {
        return Ok(());
    }
    for (name, child) in all::<ChildRecord>(work, run, Part::Child)? {
        work.draft.delete(name);
        // One that has not started is dealt with when it would.
        if child.run == 0 {
            continue;
        }
        let action = match ParentClosePolicy::try_from(child.close_policy) {
            Ok(ParentClosePolicy::Abandon) => continue,
            Ok(ParentClosePolicy::RequestCancel) => DeferredAction::Cancel(String::new()),
            _ => DeferredAction::Terminate("by parent close policy".to_owned()),
        };
        work.later(run, 0, (&child.workflow, 0), action);
    }
    run.record.children = 0;
    Ok(())
}
