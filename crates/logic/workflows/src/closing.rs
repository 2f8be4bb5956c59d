//! How runs close, and what goes with them.

use crate::activity;
use crate::children;
use crate::events::Event;
use crate::exchange::Answer;
use crate::failure::{Code, Refusal, Result};
use crate::limits::RETENTION;
use crate::names::{self, Due, DueAt, Part, last_number, parts};
use crate::queries;
use crate::queue_limits::Verdict;
use crate::records::{ActivityRecord, NamespaceRecord, QueryRecord, TimerRecord};
use crate::run::Run;
use crate::signals::{UNKNOWN, current};
use crate::updates;
use crate::visibility;
use crate::work::Work;
use bytes::Bytes;
use prost::Message;
use store::after_prefix;
use temporal_api::enums::v1::WorkflowExecutionStatus as Status;

/// All records of one kind that a run has.
pub(crate) fn all<M: Message + Default>(
    work: &Work<'_>,
    run: &Run,
    part: Part,
) -> Result<Vec<(Bytes, M)>> {
    let prefix = parts(run.namespace, run.number, part);
    let mut found = Vec::new();
    for pair in work.draft.scan(&prefix, &after_prefix(&prefix)) {
        let (name, record) = pair?;
        found.push((name, work.decode(record, "what belongs to a run")?));
    }
    Ok(found)
}

/// Closes a run with its last event. Its workflow task has ended before. If another run follows,
/// the parent hears of that one's end only.
pub(crate) fn close(
    work: &mut Work<'_>,
    run: &mut Run,
    status: Status,
    event: Event,
    is_followed: bool,
) -> Result<()> {
    if !is_followed {
        children::tell_parent(work, run, &event);
    }
    run.add(event, work.now_ms);
    drop_activities(work, run)?;
    drop_timers(work, run)?;
    updates::on_close(work, run, is_followed)?;
    children::part_with(work, run)?;
    set_run_due(work, run, 0);
    visibility::remove(work, run);
    (run.record.status, run.record.closed_ms) = (status as i32, work.now_ms);
    (run.record.sticky, run.record.begins_ms) = (None, 0);
    visibility::add(work, run);
    if let Some(mut known) = current(work, run.namespace, &run.record.workflow)?
        && known.run == run.number
    {
        known.status = status as i32;
        work.put(names::current(run.namespace, &run.record.workflow), &known);
    }
    // Any worker can still answer them from history.
    queries::ask(work, run)?;
    let at_ms = work.now_ms.saturating_add(retention_ms(work, run.namespace)?);
    work.set_due(due(run, Due::Forget, at_ms), 0);
    Ok(())
}

fn due(run: &Run, due: Due, at_ms: u64) -> DueAt {
    DueAt { at_ms, namespace: run.namespace, run: run.number, due, id: 0 }
}

/// When the run ends at the latest, by both of its limits.
pub(crate) fn run_due_ms(run: &Run) -> u64 {
    let limits = [run.record.run_due_ms, run.record.execution_due_ms];
    limits.into_iter().filter(|at_ms| *at_ms != 0).min().unwrap_or(0)
}

pub(crate) fn set_run_due(work: &mut Work<'_>, run: &Run, at_ms: u64) {
    work.set_due(due(run, Due::Run, at_ms), run_due_ms(run));
}

/// How long closed runs of a namespace are kept.
fn retention_ms(work: &Work<'_>, namespace: u32) -> Result<u64> {
    for pair in work.draft.scan(names::NAMESPACES, &after_prefix(names::NAMESPACES)) {
        let record: NamespaceRecord = work.decode(pair?.1, "a namespace")?;
        if record.number == namespace {
            return Ok(record.retention_ms);
        }
    }
    Ok(RETENTION.as_millis() as u64)
}

fn drop_activities(work: &mut Work<'_>, run: &mut Run) -> Result<()> {
    if run.record.activities == 0 {
        return Ok(());
    }
    for (name, record) in all::<ActivityRecord>(work, run, Part::Activity)? {
        activity::remove(work, run, last_number(&name) as i64, &record);
        if record.started_ms != 0 {
            work.attempt_ended(&record, Verdict::Withdrawn);
        }
    }
    Ok(())
}

fn drop_timers(work: &mut Work<'_>, run: &mut Run) -> Result<()> {
    if run.record.timers == 0 {
        return Ok(());
    }
    for (name, timer) in all::<TimerRecord>(work, run, Part::Timer)? {
        work.draft.delete(name);
        crate::timers::stop(work, run, &timer);
    }
    Ok(())
}

/// Refuses the queries that are still open on a run, since its records are deleted.
fn refuse_queries(work: &mut Work<'_>, run: &mut Run) -> Result<()> {
    if run.record.queries == 0 {
        return Ok(());
    }
    for (name, query) in all::<QueryRecord>(work, run, Part::Query)? {
        let refusal = Refusal::new(Code::NotFound, UNKNOWN);
        queries::end(work, run, &name, &query, Answer::refused(refusal));
    }
    Ok(())
}

/// Has the records of a closed run deleted in the background.
pub(crate) fn forget(work: &mut Work<'_>, run: &mut Run) -> Result<()> {
    refuse_queries(work, run)?;
    visibility::remove(work, run);
    let name = names::current(run.namespace, &run.record.workflow);
    if current(work, run.namespace, &run.record.workflow)?.is_some_and(|c| c.run == run.number) {
        work.draft.delete(name);
    }
    work.draft.put(names::deleted(run.namespace, run.number), Bytes::new());
    Ok(())
}
