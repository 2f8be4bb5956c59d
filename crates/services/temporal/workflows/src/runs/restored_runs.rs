//! Restored Runs: after a restore, workers can still know events of a run that are lost. They would
//! pass over the new ones, as if they had seen them, and the run would not go on.
//!
//! A worker forgets a run if the server does not know its task any more. So each worker hears that
//! once of each run from before the restore, and then reads its history from the beginning.

use crate::runs::run::Run;
use crate::schedules::calendar::hash;
use crate::work::Work;
use temporal_api::workflowservice::v1::RespondWorkflowTaskCompletedRequest;

/// Workers that have forgotten a run, the last ones.
const FORGOTTEN_BY_MAX: usize = 100;

/// Whether the run has begun in the cluster from which this one was restored.
fn is_restored(work: &Work<'_>, run: &Run) -> bool {
    let (own, of_run) = (work.lines.cluster(), run.record.cluster);
    own != 0 && of_run != 0 && own != of_run
}

/// Whether no worker has forgotten the run since the last restore, so any may know what is lost.
pub(crate) fn is_still_known(work: &Work<'_>, run: &Run) -> bool {
    is_restored(work, run) && run.record.forgotten_in != work.lines.cluster()
}

/// Whether the worker that ends a task has to forget the run first.
pub(crate) fn has_to_be_forgotten(
    work: &Work<'_>,
    run: &mut Run,
    request: &RespondWorkflowTaskCompletedRequest,
) -> bool {
    if !is_restored(work, run) {
        return false;
    }
    // Each process has a queue of its own.
    let own = request.sticky_attributes.as_ref().and_then(|own| own.worker_task_queue.as_ref());
    let worker = own.map_or(&request.identity, |own| &own.name);
    let worker = hash(worker.bytes());
    if is_still_known(work, run) {
        run.record.forgotten_in = work.lines.cluster();
        run.record.forgotten_by.clear();
    }
    let known = &mut run.record.forgotten_by;
    if known.contains(&worker) {
        return false;
    }
    if known.len() >= FORGOTTEN_BY_MAX {
        known.remove(0);
    }
    known.push(worker);
    true
}
