//! How runs close, and what goes with them.

use crate::activities::activity;
use crate::events::Event;
use crate::exchange::Answer;
use crate::failure::{Code, Refusal, Result};
use crate::limits::DECISION_BYTES;
use crate::names::{self, Due, DueAt, Part, last_number, parts};
use crate::namespaces;
use crate::queries;
use crate::queues::queue_limits::Verdict;
use crate::reads::visibility;
use crate::records::{ActivityRecord, QueryRecord, RunRecord, TimerRecord};
use crate::runs::children;
use crate::runs::run::Run;
use crate::runs::signals::{UNKNOWN, current};
use crate::runs::updates;
use crate::work::{Work, refund};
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
        refund(&record);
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
    let at_ms = work.now_ms.saturating_add(namespaces::retention_ms(work, &run.record.namespace)?);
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

/// Removes the activities of a run that closes. With their heartbeats and failures, they can be too
/// large for one decision. Then the next ones go on.
fn drop_activities(work: &mut Work<'_>, run: &mut Run) -> Result<()> {
    let prefix = parts(run.namespace, run.number, Part::Activity);
    let (mut from, to, mut bytes) = (prefix.clone(), after_prefix(&prefix), 0);
    while run.record.activities != 0 {
        if bytes > DECISION_BYTES && work.has_level_5() {
            work.set_due(due(run, Due::Leftovers, work.now_ms), 0);
            return Ok(());
        }
        let Some((name, record)) = work.draft.scan(&from, &to).next().transpose()? else { break };
        refund(&record);
        bytes += record.len();
        let record: ActivityRecord = work.decode(record, "an activity")?;
        activity::remove(work, run, last_number(&name) as i64, &record);
        work.attempt_ended(&record, Verdict::Withdrawn);
        from = name;
    }
    run.record.activities = 0;
    Ok(())
}

/// Goes on with the activities of a closed run, which may have been forgotten meanwhile.
pub(crate) fn drop_leftovers(work: &mut Work<'_>, namespace: u32, number: u64) -> Result<()> {
    if let Some(mut run) = work.open(namespace, number)? {
        drop_activities(work, &mut run)?;
        work.keep(run);
        return Ok(());
    }
    let uncounted = RunRecord { activities: u32::MAX, ..RunRecord::default() };
    let mut run = Run::opened(namespace, number, uncounted);
    drop_activities(work, &mut run)?;
    if run.record.activities == 0 {
        work.draft.put(names::deleted(namespace, number), Bytes::new());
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
    // The background must not take activities that still have a place in a queue: `drop_leftovers`
    // hands the run over when they are gone.
    if run.record.activities == 0 || !work.has_level_5() {
        work.draft.put(names::deleted(run.namespace, run.number), Bytes::new());
    }
    Ok(())
}
