//! What lists show of runs: a record for each, beside those of open or closed runs.

use crate::names;
use crate::records::Summary;
use crate::runs::run::Run;
use crate::search::{Position, index};
use crate::work::Work;
use bytes::Bytes;

fn position(run: &Run) -> Position {
    let section = if run.is_open() { Position::open } else { Position::closed };
    section(run.record.created_ms, run.number)
}

fn name(run: &Run) -> Bytes {
    position(run).after(&names::all_visible(run.namespace))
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
    let summary = summary(run);
    work.put(name(run), &summary);
    if work.has_level_6() {
        index::add(work, run.namespace, position(run), &summary);
    }
}

/// After a change of something that is not indexed.
pub(crate) fn refresh(work: &mut Work<'_>, run: &Run) {
    work.put(name(run), &summary(run));
}

/// Must be called before an indexed attribute changes.
pub(crate) fn remove(work: &mut Work<'_>, run: &Run) {
    work.draft.delete(name(run));
    if work.has_level_6() {
        index::remove(work, run.namespace, position(run), &summary(run));
    }
}
