//! What callers do to a run: signal, cancel, terminate, delete.

use crate::events::Event;
use crate::failure::{Result, not_found};
use crate::names::{self, Part};
use crate::records::Current;
use crate::request_ids::Receiver;
use crate::runs::closing;
use crate::runs::held_signals;
use crate::runs::run::Run;
use crate::runs::run_ids::parse;
use crate::runs::starts::end_delay;
use crate::runs::workflow_task::{abandon, hear};
use crate::work::Work;
use temporal_api::common::v1::WorkflowExecution;
use temporal_api::enums::v1::WorkflowExecutionStatus as Status;
use temporal_api::history::v1::{
    WorkflowExecutionCancelRequestedEventAttributes, WorkflowExecutionTerminatedEventAttributes,
};
use temporal_api::workflowservice::v1::{
    RequestCancelWorkflowExecutionRequest, TerminateWorkflowExecutionRequest,
};

pub(crate) const UNKNOWN: &str = "workflow execution not found";
pub(crate) const CLOSED: &str = "workflow execution already completed";

pub(crate) fn current(work: &Work<'_>, namespace: u32, workflow: &str) -> Result<Option<Current>> {
    let record = work.draft.get(&names::current(namespace, workflow))?;
    record.map(|record| work.decode(record, "the current run of a workflow")).transpose()
}

/// The run that a caller names, open or closed; the current one if no run is named. It must be kept
/// afterwards.
pub(crate) fn find_run(
    work: &mut Work<'_>,
    namespace: u32,
    execution: &WorkflowExecution,
) -> Result<Run> {
    let number = if execution.run_id.is_empty() {
        current(work, namespace, &execution.workflow_id)?.map(|current| current.run)
    } else {
        parse(&execution.run_id).map(|(_, run)| run)
    };
    let found = number.map(|number| work.open(namespace, number)).transpose()?.flatten();
    let Some(run) = found else { return not_found(UNKNOWN) };
    let is_named = execution.run_id.is_empty() || run.id() == execution.run_id;
    if run.record.workflow != execution.workflow_id || !is_named {
        work.keep(run);
        return not_found(UNKNOWN);
    }
    Ok(run)
}

/// As [`find_run`], for a run that must be open, and in the chain that the caller has started.
pub(crate) fn find_open(
    work: &mut Work<'_>,
    namespace: u32,
    execution: &WorkflowExecution,
    first_run_id: &str,
) -> Result<Run> {
    let run = find_in_chain(work, namespace, execution, first_run_id)?;
    if !run.is_open() {
        work.keep(run);
        return not_found(CLOSED);
    }
    Ok(run)
}

/// As [`find_run`], in the chain that the caller has started.
fn find_in_chain(
    work: &mut Work<'_>,
    namespace: u32,
    execution: &WorkflowExecution,
    first_run_id: &str,
) -> Result<Run> {
    let run = find_run(work, namespace, execution)?;
    if !first_run_id.is_empty() && run.record.first_run_id != first_run_id {
        work.keep(run);
        return not_found(UNKNOWN);
    }
    Ok(run)
}

/// Adds a signal, or whatever else a caller tells the run.
pub(crate) fn tell(
    work: &mut Work<'_>,
    run: &mut Run,
    request_id: &str,
    event: impl Into<Event>,
) -> Result<()> {
    if Receiver::of_run(run).admits(work, &mut run.record.request_ids, request_id)? {
        held_signals::check(run)?;
        hear(work, run, vec![event.into()])
    } else {
        Ok(())
    }
}

pub(crate) fn request_cancel(
    work: &mut Work<'_>,
    namespace: u32,
    request: RequestCancelWorkflowExecutionRequest,
) -> Result<()> {
    let execution = request.workflow_execution.unwrap_or_default();
    let mut run = find_in_chain(work, namespace, &execution, &request.first_execution_run_id)?;
    let asked = WorkflowExecutionCancelRequestedEventAttributes {
        cause: request.reason,
        identity: request.identity,
        ..WorkflowExecutionCancelRequestedEventAttributes::default()
    };
    cancel(work, &mut run, &request.request_id, asked)?;
    work.keep(run);
    Ok(())
}

/// A run hears once that it should end. One that has ended is what the caller wants.
pub(crate) fn cancel(
    work: &mut Work<'_>,
    run: &mut Run,
    request_id: &str,
    asked: WorkflowExecutionCancelRequestedEventAttributes,
) -> Result<()> {
    let is_done = run.record.cancel_requested || !run.is_open();
    if is_done || !Receiver::of_run(run).admits(work, &mut run.record.request_ids, request_id)? {
        return Ok(());
    }
    run.record.cancel_requested = true;
    end_delay(work, run);
    hear(work, run, vec![asked.into()])
}

pub(crate) fn terminate(
    work: &mut Work<'_>,
    namespace: u32,
    request: TerminateWorkflowExecutionRequest,
) -> Result<()> {
    let execution = request.workflow_execution.unwrap_or_default();
    let run = find_open(work, namespace, &execution, &request.first_execution_run_id)?;
    let terminated = WorkflowExecutionTerminatedEventAttributes {
        reason: request.reason,
        details: request.details,
        identity: request.identity,
    };
    terminate_run(work, run, terminated)
}

pub(crate) fn terminate_run(
    work: &mut Work<'_>,
    mut run: Run,
    terminated: WorkflowExecutionTerminatedEventAttributes,
) -> Result<()> {
    abandon(work, &mut run)?;
    closing::close(work, &mut run, Status::Terminated, terminated.into(), false)?;
    work.keep(run);
    Ok(())
}

/// Forgets a run. An open one is terminated before.
pub(crate) fn delete(
    work: &mut Work<'_>,
    namespace: u32,
    execution: &WorkflowExecution,
) -> Result<()> {
    let run = find_run(work, namespace, execution)?;
    delete_run(work, run)
}

pub(crate) fn delete_run(work: &mut Work<'_>, mut run: Run) -> Result<()> {
    if run.is_open() {
        let terminated = WorkflowExecutionTerminatedEventAttributes {
            reason: "Delete workflow execution".to_owned(),
            ..WorkflowExecutionTerminatedEventAttributes::default()
        };
        abandon(work, &mut run)?;
        closing::close(work, &mut run, Status::Terminated, terminated.into(), false)?;
    }
    closing::forget(work, &mut run)?;
    // Its records go in the background, but from now on nobody finds it.
    work.draft.delete(run.part(Part::Run, 0));
    Ok(())
}
