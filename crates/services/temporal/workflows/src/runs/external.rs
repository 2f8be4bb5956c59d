//! What one run does to another: signals, cancellations, and the end of children. Both runs change
//! in the same decision, or in the next ones if there is much to do.

use crate::events::{Event, SERVER_IDENTITY};
use crate::failure::{Failure, Result};
use crate::namespaces;
use crate::runs::children;
use crate::runs::held_signals;
use crate::runs::run::Run;
use crate::runs::signals::{cancel, find_open, find_run, tell, terminate_run};
use crate::runs::workflow_task::hear;
use crate::schedules;
use crate::work::{DeferredAction, Effect, Work};
use prost::Message;
use temporal_api::common::v1::WorkflowExecution;
use temporal_api::enums::v1::{
    CancelExternalWorkflowExecutionFailedCause, SignalExternalWorkflowExecutionFailedCause,
};
use temporal_api::history::v1::{
    ExternalWorkflowExecutionCancelRequestedEventAttributes,
    ExternalWorkflowExecutionSignaledEventAttributes, HistoryEvent,
    RequestCancelExternalWorkflowExecutionFailedEventAttributes as CancelFailed,
    RequestCancelExternalWorkflowExecutionInitiatedEventAttributes as CancelInitiated,
    SignalExternalWorkflowExecutionFailedEventAttributes as SignalFailed,
    SignalExternalWorkflowExecutionInitiatedEventAttributes as SignalInitiated,
    StartChildWorkflowExecutionInitiatedEventAttributes,
    WorkflowExecutionCancelRequestedEventAttributes, WorkflowExecutionSignaledEventAttributes,
    WorkflowExecutionTerminatedEventAttributes,
};

pub(crate) fn carry_out(work: &mut Work<'_>, mut effect: Effect) -> Result<()> {
    match effect.action.take() {
        Some(DeferredAction::Signal(initiated)) => {
            let initiated = SignalInitiated::decode(initiated).unwrap_or_default();
            signal(work, &effect, initiated)
        }
        Some(DeferredAction::RequestCancel(initiated)) => {
            let initiated = CancelInitiated::decode(initiated).unwrap_or_default();
            request_cancel(work, &effect, initiated)
        }
        Some(DeferredAction::StartChild(initiated)) => {
            let initiated = StartChildWorkflowExecutionInitiatedEventAttributes::decode(initiated);
            children::start(work, &effect, initiated.unwrap_or_default())
        }
        Some(DeferredAction::ChildClosed(event)) => {
            children::closed(work, &effect, &HistoryEvent::decode(event).unwrap_or_default())
        }
        Some(DeferredAction::Cancel(reason)) => {
            let Some(mut child) = child_of(work, &effect)? else { return Ok(()) };
            let asked = asked(&effect, reason);
            cancel(work, &mut child, "", asked)?;
            work.keep(child);
            Ok(())
        }
        Some(DeferredAction::Terminate(reason)) => {
            let Some(child) = child_of(work, &effect)? else { return Ok(()) };
            let terminated = WorkflowExecutionTerminatedEventAttributes {
                reason,
                details: None,
                identity: SERVER_IDENTITY.to_owned(),
            };
            terminate_run(work, child, terminated)
        }
        Some(DeferredAction::ScheduledClosed(event)) => {
            let event = HistoryEvent::decode(event).unwrap_or_default();
            let (schedule, workflow) = (&effect.on_workflow, &effect.workflow);
            schedules::on_closed(work, effect.namespace, schedule, workflow, &event)
        }
        None => Ok(()),
    }
}

fn source(effect: &Effect) -> WorkflowExecution {
    let run_id = crate::runs::run_ids::run_id(effect.created_ms, effect.run);
    WorkflowExecution { workflow_id: effect.workflow.clone(), run_id }
}

fn asked(effect: &Effect, cause: String) -> WorkflowExecutionCancelRequestedEventAttributes {
    WorkflowExecutionCancelRequestedEventAttributes {
        cause,
        external_initiated_event_id: effect.event_id,
        external_workflow_execution: Some(source(effect)),
        identity: SERVER_IDENTITY.to_owned(),
    }
}

/// The open run of a child whose parent has closed, or of a schedule, whichever of its chain it is.
fn child_of(work: &mut Work<'_>, effect: &Effect) -> Result<Option<Run>> {
    let execution =
        WorkflowExecution { workflow_id: effect.on_workflow.clone(), run_id: String::new() };
    let child = match find_open(work, effect.namespace, &execution, "") {
        Ok(child) => child,
        Err(Failure::Refused(_)) => return Ok(None),
        Err(failure) => return Err(failure),
    };
    let is_scheduled = !effect.workflow.is_empty() && child.record.schedule == effect.workflow;
    if is_scheduled || child.record.parent.as_ref().is_some_and(|parent| parent.run == effect.run) {
        return Ok(Some(child));
    }
    work.keep(child);
    Ok(None)
}

/// The run that a command names. `None` if there is none.
fn target(
    work: &mut Work<'_>,
    effect: &Effect,
    execution: &WorkflowExecution,
    is_child: bool,
) -> Result<Option<Run>> {
    match find_run(work, effect.namespace, execution) {
        Ok(run) if !is_child || run.record.parent.as_ref().is_some_and(|p| p.run == effect.run) => {
            Ok(Some(run))
        }
        Ok(run) => {
            work.keep(run);
            Ok(None)
        }
        Err(Failure::Refused(_)) => Ok(None),
        Err(failure) => Err(failure),
    }
}

/// The run that caused an effect hears how it went.
fn answer(work: &mut Work<'_>, effect: &Effect, event: Event) -> Result<()> {
    let Some(mut run) = work.open(effect.namespace, effect.run)? else { return Ok(()) };
    hear(work, &mut run, vec![event])?;
    work.keep(run);
    Ok(())
}

fn signal(work: &mut Work<'_>, effect: &Effect, initiated: SignalInitiated) -> Result<()> {
    let execution = initiated.workflow_execution.clone().unwrap_or_default();
    let mut found = target(work, effect, &execution, initiated.child_workflow_only)?;
    if let Some(run) = found.take_if(|run| !run.is_open()) {
        work.keep(run);
    }
    if let Some(mut run) = found.take_if(|run| held_signals::is_closing(run)) {
        let action = Some(DeferredAction::Signal(initiated.encode_to_vec().into()));
        held_signals::hold(work, &mut run, &Effect { action, ..effect.clone() })?;
        work.keep(run);
        return Ok(());
    }
    let (namespace, namespace_id) = (initiated.namespace, namespaces::id(effect.namespace));
    let event: Event = match found {
        Some(mut run) => {
            let signaled = WorkflowExecutionSignaledEventAttributes {
                signal_name: initiated.signal_name,
                input: initiated.input,
                header: initiated.header,
                identity: SERVER_IDENTITY.to_owned(),
                external_workflow_execution: Some(source(effect)),
                ..WorkflowExecutionSignaledEventAttributes::default()
            };
            tell(work, &mut run, "", signaled)?;
            work.keep(run);
            ExternalWorkflowExecutionSignaledEventAttributes {
                initiated_event_id: effect.event_id,
                namespace,
                workflow_execution: Some(execution),
                control: initiated.control,
                namespace_id,
            }
            .into()
        }
        None => SignalFailed {
            cause: SignalExternalWorkflowExecutionFailedCause::ExternalWorkflowExecutionNotFound
                as i32,
            namespace_id,
            namespace,
            workflow_execution: Some(execution),
            initiated_event_id: effect.event_id,
            control: initiated.control,
            ..SignalFailed::default()
        }
        .into(),
    };
    answer(work, effect, event)
}

fn request_cancel(work: &mut Work<'_>, effect: &Effect, initiated: CancelInitiated) -> Result<()> {
    let execution = initiated.workflow_execution.clone().unwrap_or_default();
    let (namespace, namespace_id) = (initiated.namespace, namespaces::id(effect.namespace));
    let event: Event = match target(work, effect, &execution, initiated.child_workflow_only)? {
        Some(mut run) => {
            cancel(work, &mut run, "", asked(effect, initiated.reason))?;
            work.keep(run);
            ExternalWorkflowExecutionCancelRequestedEventAttributes {
                initiated_event_id: effect.event_id,
                namespace,
                workflow_execution: Some(execution),
                namespace_id,
            }
            .into()
        }
        None => CancelFailed {
            cause: CancelExternalWorkflowExecutionFailedCause::ExternalWorkflowExecutionNotFound
                as i32,
            namespace_id,
            namespace,
            workflow_execution: Some(execution),
            initiated_event_id: effect.event_id,
            ..CancelFailed::default()
        }
        .into(),
    };
    answer(work, effect, event)
}
