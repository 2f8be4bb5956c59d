//! The steps of a batch operation. It first selects all its targets, then applies the operation.
//!
//! So its own effects do not change what it selects. Invariant: the decision that changes a run
//! also removes its target, so each run is changed once.

use super::{Batch, filter_of};
use crate::failure::Result;
use crate::limits::{
    BACKGROUND_PAUSE_MS, BACKGROUND_STEP_RECORDS, BATCH_RATE, BATCH_SEARCH_FUEL,
    BATCH_STEPS_A_SECOND,
};
use crate::names::{self, DueAt, Part};
use crate::runs::run::Run;
use crate::runs::{held_signals, signals};
use crate::search::Search;
use crate::work::Work;
use store::after_prefix;
use structures::frame;
use temporal_api::enums::v1::{BatchOperationState as State, WorkflowExecutionStatus as Status};
use temporal_api::history::v1::{
    WorkflowExecutionCancelRequestedEventAttributes as CancelRequested,
    WorkflowExecutionSignaledEventAttributes as Signaled,
    WorkflowExecutionTerminatedEventAttributes as Terminated,
};
use temporal_api::workflowservice::v1::StartBatchOperationRequest as Request;
use temporal_api::workflowservice::v1::start_batch_operation_request::Operation;

enum Outcome {
    Completed,
    Failed,
    /// The run is about to close, and takes no signal now.
    Postponed,
}

pub(crate) fn on_due(work: &mut Work<'_>, due: DueAt, job_id: &str) -> Result<()> {
    // A deadline that was put off may outlive a stop.
    let is_due = |batch: &Batch| batch.record.due_ms <= work.now_ms;
    let found = Batch::find(work, due.namespace, job_id)?.filter(is_due);
    let Some(mut batch) = found else { return Ok(()) };
    if !batch.is_running() {
        batch.forget(work);
        return Ok(());
    }
    let request = batch.request(work)?;
    if !batch.record.is_selected {
        select(work, &mut batch, &request)?;
        batch.store(work, BACKGROUND_PAUSE_MS);
        return Ok(());
    }
    let pause_ms = apply_some(work, &mut batch, &request)?;
    if batch.record.completed + batch.record.failed == batch.record.total {
        return batch.close(work, State::Completed, &request.namespace);
    }
    batch.store(work, pause_ms);
    Ok(())
}

fn select(work: &mut Work<'_>, batch: &mut Batch, request: &Request) -> Result<()> {
    // Searches read the applied state. Once that has the batch, it has all earlier runs.
    let reader = work.draft.reader();
    if reader.get(&batch.listed())?.is_none() {
        return Ok(());
    }
    let filter = filter_of(request)?;
    let mut search = Search::new(reader, batch.namespace, &filter, &batch.record.next)?;
    let fuel_min = frame::fuel_left().saturating_sub(BATCH_SEARCH_FUEL);
    for _ in 0..BACKGROUND_STEP_RECORDS {
        if let Some((run, summary)) = search.step()?
            && filter.takes(run, &summary)
        {
            batch.add_target(work, run)?;
        }
        if search.is_done() || work.is_full() || frame::fuel_left() < fuel_min {
            break;
        }
    }
    (batch.record.next, batch.record.is_selected) = (search.token(), search.is_done());
    Ok(())
}

/// Returns the pause in milliseconds that keeps the batch within its rate.
fn apply_some(work: &mut Work<'_>, batch: &mut Batch, request: &Request) -> Result<u64> {
    let asked = f64::from(request.max_operations_per_second);
    let rate = if asked > 0.0 { asked.min(BATCH_RATE) } else { BATCH_RATE };
    let count = (rate / BATCH_STEPS_A_SECOND).ceil();
    let targets = names::parts(batch.namespace, batch.record.number, Part::BatchTarget);
    let from = batch.record.next.clone().max(targets.clone());
    for (name, target) in work.scan_step(&from, &after_prefix(&targets), count as usize)? {
        let run: u64 = work.decode(target, "a target of a batch operation")?;
        work.draft.delete(name.clone());
        batch.record.next = name;
        match apply(work, batch, run, request)? {
            Outcome::Completed => batch.record.completed += 1,
            Outcome::Failed => batch.record.failed += 1,
            Outcome::Postponed => {
                let last = batch.part(Part::BatchTarget, work.number());
                work.put(last, &run);
            }
        }
        if work.is_full() {
            break;
        }
    }
    Ok((count * 1000.0 / rate).ceil() as u64)
}

fn apply(work: &mut Work<'_>, batch: &Batch, run: u64, request: &Request) -> Result<Outcome> {
    let (identity, reason) = (batch.record.identity.clone(), request.reason.clone());
    let found = match (work.open(batch.namespace, run)?, &request.operation) {
        (found, Some(Operation::DeletionOperation(_))) => found,
        (found, _) => found.map(|run| open_run_of_chain(work, run)).transpose()?.flatten(),
    };
    match (found, request.operation.clone()) {
        (None, Some(Operation::SignalOperation(_))) => return Ok(Outcome::Failed),
        // It has ended, as the operator wants.
        (None, _) => {}
        (Some(run), Some(Operation::DeletionOperation(_))) => signals::delete_run(work, run)?,
        (Some(run), Some(Operation::TerminationOperation(it))) => {
            signals::terminate_run(
                work,
                run,
                Terminated { reason, details: it.details, identity },
            )?;
        }
        (Some(mut run), Some(Operation::CancellationOperation(_))) => {
            let event = CancelRequested { cause: reason, identity, ..CancelRequested::default() };
            signals::cancel(work, &mut run, "", event)?;
            work.keep(run);
        }
        (Some(mut run), Some(Operation::SignalOperation(it))) => {
            if held_signals::is_closing(&run) {
                work.keep(run);
                return Ok(Outcome::Postponed);
            }
            let (signal_name, input, header) = (it.signal, it.input, it.header);
            let event = Signaled { signal_name, input, header, identity, ..Signaled::default() };
            // Two targets can be runs of one chain.
            signals::tell(work, &mut run, &format!("batch/{:x}", batch.record.number), event)?;
            work.keep(run);
        }
        (Some(_), _) => unreachable!("no other operation is started"),
    }
    Ok(Outcome::Completed)
}

/// A workflow that continues as new, or is retried, must not escape its batch.
fn open_run_of_chain(work: &mut Work<'_>, run: Run) -> Result<Option<Run>> {
    if run.is_open() {
        return Ok(Some(run));
    }
    let (namespace, current) =
        (run.namespace, signals::current(work, run.namespace, &run.record.workflow)?);
    let current = current.filter(|current| current.first_run_id == run.record.first_run_id);
    work.keep(run);
    match current.filter(|current| current.status == Status::Running as i32) {
        Some(current) => work.open(namespace, current.run),
        None => Ok(None),
    }
}
