//! Deletes a namespace with its runs, schedules, queues and batch operations.
//!
//! One decision frees the name and leaves a tombstone, so the number is never used again. Members
//! then remove the namespace's records at their own pace. Invariant: no later decision reads them.
//! Deadlines and queue limits lie elsewhere, and the leader purges them in steps.

use super::{DEFAULT, find, id, stored, unknown};
use crate::exchange::Answer;
use crate::failure::{Code, Result, invalid, refuse};
use crate::limits::{BACKGROUND_PAUSE_MS, BACKGROUND_STEP_RECORDS};
use crate::names::{self, Due, DueAt};
use crate::work::Work;
use bytes::Bytes;
use store::after_prefix;
use temporal_api::operatorservice::v1::{DeleteNamespaceRequest, DeleteNamespaceResponse};

pub(crate) fn delete(work: &mut Work<'_>, request: DeleteNamespaceRequest) -> Result<Answer> {
    work.require_level_6("deleting a namespace")?;
    let name = match (request.namespace.as_str(), request.namespace_id.as_str()) {
        ("", "") => return invalid("Namespace is not set on request."),
        (_, "") => request.namespace,
        ("", wanted) => {
            let found = stored(work)?.into_iter().find(|(number, _)| id(*number) == wanted);
            found.ok_or_else(|| unknown(wanted))?.1
        }
        _ => return invalid("Only one of namespace name or Id should be set on request."),
    };
    if name == DEFAULT {
        let text = "the namespace default cannot be deleted; delete its workflows by query";
        return refuse(Code::FailedPrecondition, text);
    }
    let number = find(work, &name)?.number;
    let greatest = greatest_deleted(work)?.max(number);
    work.put(names::GREATEST_DELETED.into(), &greatest);
    work.draft.delete(names::namespace(&name));
    work.draft.put(names::tombstone(number), Bytes::new());
    work.draft.put(names::deleted_namespace(number), Bytes::new());
    continue_at(work, number, Bytes::new());
    Ok(Answer::of(&DeleteNamespaceResponse { deleted_namespace: name }))
}

pub(super) fn greatest_deleted(work: &Work<'_>) -> Result<u32> {
    let record = work.draft.get(names::GREATEST_DELETED)?;
    work.decode(record.unwrap_or_default(), "the number of a deleted namespace")
}

pub(crate) fn is_deleted(work: &Work<'_>, namespace: u32) -> Result<bool> {
    Ok(namespace > 1 && work.draft.get(&names::tombstone(namespace))?.is_some())
}

/// One step: first the namespace's queue limits, then its deadlines from `from` on.
pub(crate) fn purge(work: &mut Work<'_>, namespace: u32, from: Bytes) -> Result<()> {
    if from.is_empty() && work.purge_limits(namespace, BACKGROUND_STEP_RECORDS) {
        continue_at(work, namespace, from);
        return Ok(());
    }
    // Deadlines that have come are dropped as they are handled.
    let from = from.max(names::deadlines_until(work.now_ms).1);
    let end = after_prefix(&from[..1]);
    let step = work.scan_step(&from, &end, BACKGROUND_STEP_RECORDS)?;
    let Some(next) = step.last().map(|(last, _)| after_prefix(last)) else { return Ok(()) };
    for (name, _) in step {
        if DueAt::read(&name).is_some_and(|due| due.namespace == namespace) {
            work.draft.delete(name);
        }
    }
    if !work.scan_step(&next, &end, 1)?.is_empty() {
        continue_at(work, namespace, next);
    }
    Ok(())
}

fn continue_at(work: &mut Work<'_>, namespace: u32, from: Bytes) {
    let at_ms = work.now_ms + BACKGROUND_PAUSE_MS;
    let due = DueAt { at_ms, namespace: 0, run: 0, due: Due::Purge, id: namespace.into() };
    work.draft.put(due.name(), from);
}
