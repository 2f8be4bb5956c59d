//! Secondary Index: an empty record for each term of a run, written with the run's summary.
//!
//! It exists from feature level 6 on. A backfill adds older runs in steps, and searches use the
//! index only after its last step.

use super::{Position, terms};
use crate::failure::Result;
use crate::limits::{BACKGROUND_PAUSE_MS, BACKGROUND_STEP_RECORDS};
use crate::names::{self, Due, DueAt};
use crate::namespaces::{NAMESPACES_MAX, deletion};
use crate::records::Summary;
use crate::work::Work;
use bytes::Bytes;
use store::{EngineError, after_prefix};
use structures::{Reader, Space};

/// Values of [`names::INDEX_STATE`].
const BUILDING: &[u8] = &[0];
const COMPLETE: &[u8] = &[1];

pub(crate) fn add(work: &mut Work<'_>, namespace: u32, position: Position, summary: &Summary) {
    for term in terms::of_run(namespace, position.run, summary) {
        work.draft.put(position.after(&term), Bytes::new());
    }
}

pub(crate) fn remove(work: &mut Work<'_>, namespace: u32, position: Position, summary: &Summary) {
    for term in terms::of_run(namespace, position.run, summary) {
        work.draft.delete(position.after(&term));
    }
}

pub(crate) fn is_complete(reader: &Reader) -> std::result::Result<bool, EngineError> {
    Ok(reader.get(names::INDEX_STATE)?.is_some_and(|state| state == COMPLETE))
}

/// Begins the backfill in the first decision of feature level 6. A new group needs none.
pub(crate) fn begin(work: &mut Work<'_>) -> Result<()> {
    if !work.has_level_6() || work.draft.get(names::INDEX_STATE)?.is_some() {
        return Ok(());
    }
    let runs = [Space::Elements as u8];
    let has_runs = work.draft.scan(&runs, &after_prefix(&runs)).next().transpose()?.is_some();
    if has_runs {
        continue_at(work, 1, Bytes::new());
    }
    work.draft.put(names::INDEX_STATE.into(), if has_runs { BUILDING } else { COMPLETE }.into());
    Ok(())
}

/// One step of the backfill, from a summary of a namespace on. Namespaces of earlier levels have no
/// greater number than [`NAMESPACES_MAX`].
pub(crate) fn backfill(work: &mut Work<'_>, first: u32, from: &Bytes) -> Result<()> {
    for namespace in first..=NAMESPACES_MAX {
        let list = names::all_visible(namespace);
        let step =
            work.scan_step(from.max(&list), &after_prefix(&list), BACKGROUND_STEP_RECORDS)?;
        if step.is_empty() || deletion::is_deleted(work, namespace)? {
            continue;
        }
        let mut next = Bytes::new();
        for (name, record) in step {
            let summary = work.decode(record, "a run in a list")?;
            add(work, namespace, Position::at_end_of(&name).unwrap_or_default(), &summary);
            next = after_prefix(&name);
            if work.is_full() {
                break;
            }
        }
        continue_at(work, namespace, next);
        return Ok(());
    }
    work.draft.put(names::INDEX_STATE.into(), COMPLETE.into());
    Ok(())
}

/// The deadline belongs to no namespace, so it survives the deletion of this one.
fn continue_at(work: &mut Work<'_>, namespace: u32, from: Bytes) {
    let at_ms = work.now_ms + BACKGROUND_PAUSE_MS;
    let due = DueAt { at_ms, namespace: 0, run: 0, due: Due::Backfill, id: namespace.into() };
    work.draft.put(due.name(), from);
}
