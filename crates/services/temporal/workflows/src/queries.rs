//! Queries: questions to a workflow, which a worker answers from its history.
//!
//! A question travels with the run's workflow task if there is one, else as a task of its own. It
//! leaves nothing in history.

use crate::exchange::{Answer, Given, GivenKind, Token};
use crate::failure::{Code, Refusal, Result, invalid, not_found};
use crate::names::{Due, DueAt, Line, Part, last_number};
use crate::queues::priority::Priority;
use crate::records::{QueryRecord, QueuedTask};
use crate::runs::restored_runs;
use crate::runs::run::Run;
use crate::runs::signals::find_run;
use crate::runs::workflow_task::{give, schedule};
use crate::versioning::routing::{self, line_of};
use crate::work::Work;
use bytes::Bytes;
use prost::Message;
use std::collections::BTreeMap;
use temporal_api::common::v1::Payloads;
use temporal_api::enums::v1::{
    QueryRejectCondition, QueryResultType, WorkflowExecutionStatus as Status,
};
use temporal_api::errordetails::v1::{QueryFailedFailure, WorkflowNotReadyFailure};
use temporal_api::failure::v1::Failure as Failed;
use temporal_api::query::v1::{QueryRejected, WorkflowQueryResult};
use temporal_api::workflowservice::v1::{
    QueryWorkflowRequest, QueryWorkflowResponse, RespondQueryTaskCompletedRequest,
};

/// How long a question waits for a worker.
const TIMEOUT_MS: u64 = 60_000;
/// A question waits for the first task of a run that begins within this time.
const BEGINS_SOON_MS: u64 = 10_000;
/// From this attempt of a workflow task on, its worker seems unable to answer.
const FAILING: i32 = 3;
/// Questions to one run that wait, and the bytes beyond which it takes no more.
const QUERIES_MAX: u32 = 100;
const QUERIES_BYTES: usize = 8 << 20;

/// Asks a workflow. The caller waits at this member under this ticket.
pub(crate) fn begin(
    work: &mut Work<'_>,
    namespace: u32,
    request: QueryWorkflowRequest,
    (face, ticket): (u64, u64),
) -> Result<Answer> {
    let Some(query) = request.query else { return invalid("Query is not set on request.") };
    let mut run = find_run(work, namespace, &request.execution.unwrap_or_default())?;
    let status = Status::try_from(run.record.status).unwrap_or_default();
    let is_rejected = match QueryRejectCondition::try_from(request.query_reject_condition) {
        Ok(QueryRejectCondition::NotOpen) => status != Status::Running,
        Ok(QueryRejectCondition::NotCompletedCleanly) => {
            !matches!(status, Status::Running | Status::Completed)
        }
        _ => false,
    };
    if is_rejected {
        work.keep(run);
        let query_rejected = Some(QueryRejected { status: status as i32 });
        let rejected = QueryWorkflowResponse { query_rejected, ..QueryWorkflowResponse::default() };
        return Ok(Answer::of(&rejected));
    }
    let begins_soon = (1..work.now_ms + BEGINS_SOON_MS).contains(&run.record.begins_ms);
    let has_begun =
        run.record.task.is_some() || run.record.last_started_event_id != 0 || begins_soon;
    let is_failing = run.record.task.as_ref().is_some_and(|task| task.attempt >= FAILING);
    if !has_begun || is_failing || run.record.queries >= QUERIES_MAX {
        work.keep(run);
        let text = "Unable to query workflow: no worker can answer now.";
        let refusal = Refusal::new(Code::FailedPrecondition, text);
        return Err(refusal.with("WorkflowNotReadyFailure", &WorkflowNotReadyFailure {}).into());
    }
    let waiting = crate::runs::closing::all::<QueryRecord>(work, &run, Part::Query)?;
    if waiting.iter().map(|(_, query)| query.query.len()).sum::<usize>() > QUERIES_BYTES {
        let text = format!("questions of more than {QUERIES_BYTES} bytes wait for this workflow");
        return Err(Refusal::busy(text).into());
    }
    let id = work.number();
    let due_ms = work.now_ms + TIMEOUT_MS;
    let record = QueryRecord {
        face,
        ticket,
        query: query.encode_to_vec().into(),
        due_ms,
        ..QueryRecord::default()
    };
    work.set_due(due(&run, due_ms, id), 0);
    work.put(run.part(Part::Query, id), &record);
    run.record.queries += 1;
    if restored_runs::is_still_known(work, &run) {
        // A worker may answer with what is lost, but not with the result of a task.
        schedule(work, &mut run, None)?;
    }
    ask(work, &mut run)?;
    work.keep(run);
    Ok(Answer { place: id, ..Answer::default() })
}

fn due(run: &Run, at_ms: u64, id: u64) -> DueAt {
    DueAt { at_ms, namespace: run.namespace, run: run.number, due: Due::Query, id }
}

/// Sends questions to workers on their own if the run has no workflow task.
pub(crate) fn ask(work: &mut Work<'_>, run: &mut Run) -> Result<()> {
    if run.record.queries == 0 || run.record.task.is_some() || run.record.begins_ms != 0 {
        return Ok(());
    }
    for (name, mut query) in crate::runs::closing::all::<QueryRecord>(work, run, Part::Query)? {
        if query.place != 0 {
            continue;
        }
        let id = last_number(&name);
        let task = QueuedTask { run: run.number, query: id, ..QueuedTask::default() };
        let sticky = run.record.sticky.as_ref().map(|sticky| sticky.queue.clone());
        let version = routing::of_workflow(work, run)?;
        let queue = line_of(&run.record.queue, version.as_ref());
        let mut worker = None;
        if let Some(queue) = &sticky {
            worker = work.next_worker((run.namespace, queue), Line::WorkflowWorkers)?;
        }
        let is_sticky = worker.is_some();
        if worker.is_none() {
            worker = work.next_worker((run.namespace, &queue), Line::WorkflowWorkers)?;
        }
        match worker {
            Some(worker) => {
                // Any place but none: it is on its way.
                query.place = id;
                give(work, &worker, Given { is_sticky, ..given(run, id) });
            }
            None => {
                query.place = work.queue(
                    (run.namespace, &queue),
                    Line::WorkflowTasks,
                    &task,
                    Priority::of_run(&run.record),
                );
                query.queue = queue;
            }
        }
        work.put(name, &query);
    }
    Ok(())
}

/// The task of a worker that answers one question.
pub(crate) fn given(run: &Run, query: u64) -> Given {
    Given {
        kind: GivenKind::Query as i32,
        namespace: run.namespace,
        run: run.number,
        query,
        ..Given::default()
    }
}

/// A worker has left with a question that it never saw.
pub(crate) fn give_back(work: &mut Work<'_>, run: &mut Run, id: u64) -> Result<()> {
    let name = run.part(Part::Query, id);
    let Some(record) = work.draft.get(&name)? else { return Ok(()) };
    let mut query: QueryRecord = work.decode(record, "a question")?;
    query.place = 0;
    work.put(name, &query);
    ask(work, run)
}

/// Takes a question out of its queue, to be asked again.
pub(crate) fn withdraw(work: &mut Work<'_>, run: &Run, id: u64) -> Result<()> {
    let name = run.part(Part::Query, id);
    let Some(record) = work.draft.get(&name)? else { return Ok(()) };
    let mut query: QueryRecord = work.decode(record, "a question")?;
    let place = std::mem::take(&mut query.place);
    work.unqueue((run.namespace, &query.queue), Line::WorkflowTasks, place);
    query.queue.clear();
    work.put(name, &query);
    Ok(())
}

/// The results that came with a workflow task. Questions without one are asked again.
pub(crate) fn answered(
    work: &mut Work<'_>,
    run: &mut Run,
    results: BTreeMap<String, WorkflowQueryResult>,
) -> Result<()> {
    for (id, result) in results {
        let Ok(id) = id.parse() else { continue };
        let name = run.part(Part::Query, id);
        let Some(record) = work.draft.get(&name)? else { continue };
        let query: QueryRecord = work.decode(record, "a question")?;
        let answer =
            answer(result.result_type, result.answer, result.error_message, result.failure);
        end(work, run, &name, &query, answer);
    }
    Ok(())
}

fn answer(kind: i32, result: Option<Payloads>, text: String, failure: Option<Failed>) -> Answer {
    if kind == QueryResultType::Answered as i32 {
        let response = QueryWorkflowResponse { query_result: result, ..Default::default() };
        return Answer::of(&response);
    }
    let refusal = Refusal::new(Code::InvalidArgument, text);
    Answer::refused(refusal.with("QueryFailedFailure", &QueryFailedFailure { failure }))
}

/// A worker has answered a question that was a task of its own.
pub(crate) fn answer_alone(
    work: &mut Work<'_>,
    token: &Token,
    request: RespondQueryTaskCompletedRequest,
) -> Result<()> {
    const GONE: &str = "query task not found, or already expired";
    let Some(mut run) = work.open(token.namespace, token.run)? else { return not_found(GONE) };
    let name = run.part(Part::Query, token.query);
    let Some(record) = work.draft.get(&name)? else {
        work.keep(run);
        return not_found(GONE);
    };
    let query: QueryRecord = work.decode(record, "a question")?;
    let text = request.error_message;
    let answer = answer(request.completed_type, request.query_result, text, request.failure);
    end(work, &mut run, &name, &query, answer);
    work.keep(run);
    Ok(())
}

/// The caller hears, and the question is forgotten.
pub(crate) fn end(
    work: &mut Work<'_>,
    run: &mut Run,
    name: &Bytes,
    query: &QueryRecord,
    answer: Answer,
) {
    work.draft.delete(name.clone());
    work.set_due(due(run, 0, last_number(name)), query.due_ms);
    if !query.queue.is_empty() {
        work.unqueue((run.namespace, &query.queue), Line::WorkflowTasks, query.place);
    }
    run.record.queries = run.record.queries.saturating_sub(1);
    work.serve(query.face, query.ticket, answer);
}

/// Nobody has answered in time.
pub(crate) fn on_due(work: &mut Work<'_>, run: &mut Run, id: u64) -> Result<()> {
    let name = run.part(Part::Query, id);
    let Some(record) = work.draft.get(&name)? else { return Ok(()) };
    let query: QueryRecord = work.decode(record, "a question")?;
    let refusal = Refusal::new(Code::DeadlineExceeded, "no worker has answered in time");
    end(work, run, &name, &query, Answer::refused(refusal));
    Ok(())
}
