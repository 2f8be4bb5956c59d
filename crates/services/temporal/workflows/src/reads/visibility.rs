//! What lists show of runs: a record for each, beside those of open or closed runs.

use crate::names;
use crate::records::Summary;
use crate::runs::run::Run;
use crate::work::Work;
use bytes::Bytes;

fn name(run: &Run) -> Bytes {
    names::visible(run.namespace, run.is_open(), run.record.created_ms, run.number)
}

pub(crate) fn summary(run: &Run) -> Summary {
    let record = &run.record;
    Summary {
        workflow: record.workflow.clone(),
        workflow_type: record.workflow_type.clone(),
        status: record.status,
        created_ms: record.created_ms,
        closed_ms: record.closed_ms,
        queue: record.queue.clone(),
        history_length: record.next_event_id - 1,
        memo: record.memo.clone(),
        search_attributes: record.search_attributes.clone(),
        parent: record.parent.clone(),
        history_bytes: record.history_bytes,
        first_run_id: record.first_run_id.clone(),
        begins_ms: record.begins_ms,
        root: record.root.clone(),
    }
}

pub(crate) fn add(work: &mut Work<'_>, run: &Run) {
    work.put(name(run), &summary(run));
}

pub(crate) fn remove(work: &mut Work<'_>, run: &Run) {
    work.draft.delete(name(run));
}
