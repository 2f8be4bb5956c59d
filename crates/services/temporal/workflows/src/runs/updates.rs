//! Updates: calls into a running workflow, which it accepts or rejects, and answers.
//!
//! An update travels with the run's next workflow task. If it is the only reason for that task, the
//! task is *speculative*: history has nothing of it unless the worker accepts something.

use crate::exchange::Answer;
use crate::failure::{Code, Failure, Refusal, Result, invalid, not_found, shorten};
use crate::limits::NAME_BYTES;
use crate::names::{Part, part_by_text};
use crate::records::{UpdateRecord, UpdateWaiter};
use crate::runs::closing::all;
use crate::runs::held_signals;
use crate::runs::run::Run;
use crate::runs::signals::{CLOSED, UNKNOWN, find_run};
use crate::runs::starts::end_delay;
use crate::runs::workflow_task::schedule_speculative;
use crate::work::Work;
use bytes::Bytes;
use prost::Message;
use temporal_api::enums::v1::{
    UpdateWorkflowExecutionLifecycleStage as Stage, WorkflowTaskFailedCause as Cause,
};
use temporal_api::failure::v1::failure::FailureInfo;
use temporal_api::failure::v1::{ApplicationFailureInfo, Failure as Failed};
use temporal_api::history::v1::{
    WorkflowExecutionUpdateAcceptedEventAttributes, WorkflowExecutionUpdateCompletedEventAttributes,
};
use temporal_api::protocol::v1::Message as ProtocolMessage;
use temporal_api::update::v1::outcome::Value;
use temporal_api::update::v1::{
    Acceptance, Meta, Outcome, Rejection, Request, Response, UpdateRef,
};
use temporal_api::workflowservice::v1::{
    PollWorkflowExecutionUpdateRequest, PollWorkflowExecutionUpdateResponse,
    UpdateWorkflowExecutionRequest, UpdateWorkflowExecutionResponse,
};

/// Updates of a run that are not answered.
const IN_FLIGHT: u32 = 10;
/// Updates of a run in all.
const UPDATES_MAX: u32 = 2000;
/// Callers that wait for one update.
const WAITERS_MAX: usize = 100;
/// Bytes of the answers that a decision has for the callers of one update, beside the first.
const ANSWERS_BYTES: usize = 256 << 10;

pub(crate) const TYPES: &str = "type.googleapis.com/temporal.api.update.v1.";

fn name(run: &Run, id: &str) -> Bytes {
    part_by_text(run.namespace, run.number, Part::Update, id)
}

pub(crate) fn find(work: &Work<'_>, run: &Run, id: &str) -> Result<Option<UpdateRecord>> {
    let record = work.draft.get(&name(run, id))?;
    record.map(|record| work.decode(record, "an update")).transpose()
}

fn stage(update: &UpdateRecord) -> Stage {
    match (&update.outcome, update.accepted_event_id) {
        (Some(_), _) => Stage::Completed,
        (None, 0) => Stage::Admitted,
        (None, _) => Stage::Accepted,
    }
}

/// The answer to those who wait, which serves both calls: they have the same fields.
fn answer(run: &Run, id: &str, update: &UpdateRecord) -> Answer {
    Answer::of(&response(run, id, update))
}

fn response(run: &Run, id: &str, update: &UpdateRecord) -> UpdateWorkflowExecutionResponse {
    UpdateWorkflowExecutionResponse {
        update_ref: Some(UpdateRef {
            workflow_execution: Some(run.execution()),
            update_id: id.to_owned(),
        }),
        outcome: update.outcome.clone(),
        stage: stage(update) as i32,
        ..UpdateWorkflowExecutionResponse::default()
    }
}

/// Sends an update to a run. The caller waits at this member under this ticket.
pub(crate) fn begin(
    work: &mut Work<'_>,
    namespace: u32,
    request: UpdateWorkflowExecutionRequest,
    (face, ticket): (u64, u64),
) -> Result<Answer> {
    let execution = request.workflow_execution.unwrap_or_default();
    let mut run = find_run(work, namespace, &execution)?;
    let wanted = request.wait_policy.map_or(0, |policy| policy.lifecycle_stage);
    let first = &request.first_execution_run_id;
    if !first.is_empty() && *first != run.record.first_run_id {
        work.keep(run);
        return not_found(UNKNOWN);
    }
    let asked = request.request.unwrap_or_default();
    let id = asked.meta.as_ref().map(|meta| meta.update_id.clone()).unwrap_or_default();
    if id.is_empty() || asked.input.as_ref().is_none_or(|input| input.name.is_empty()) {
        work.keep(run);
        return invalid("UpdateId and the update's name are required.");
    }
    if id.len() > NAME_BYTES {
        work.keep(run);
        return invalid(format!("UpdateId exceeds length limit of {NAME_BYTES} bytes."));
    }
    if let Some(known) = find(work, &run, &id)? {
        return await_stage(work, run, &id, known, (wanted, face, ticket));
    }
    if !run.is_open() {
        work.keep(run);
        return not_found(CLOSED);
    }
    held_signals::check(&run)?;
    if run.record.updates_open >= IN_FLIGHT || run.record.updates >= UPDATES_MAX {
        work.keep(run);
        let text = format!("a run takes {IN_FLIGHT} updates at a time and {UPDATES_MAX} in all");
        return Err(Refusal::new(Code::ResourceExhausted, text).into());
    }
    run.record.updates_open += 1;
    run.record.updates += 1;
    let number = work.number();
    let update = UpdateRecord { number, request: Some(asked), ..UpdateRecord::default() };
    work.put(name(&run, &id), &update);
    // Earlier members would keep the delay of a start after a task for updates has begun the run.
    if !work.has_level_5() {
        end_delay(work, &mut run);
    }
    schedule_speculative(work, &mut run)?;
    await_stage(work, run, &id, update, (wanted, face, ticket))
}

/// Answers at once if the update has come so far, else when it does.
fn await_stage(
    work: &mut Work<'_>,
    run: Run,
    id: &str,
    mut update: UpdateRecord,
    (wanted, face, ticket): (i32, u64, u64),
) -> Result<Answer> {
    let wanted = wanted.max(Stage::Admitted as i32);
    if stage(&update) as i32 >= wanted {
        let answer = answer(&run, id, &update);
        work.keep(run);
        return Ok(answer);
    }
    if !run.is_open() {
        work.keep(run);
        return not_found(CLOSED);
    }
    // The oldest has probably left. If not, its SDK asks again after a pause.
    if update.waiters.len() >= WAITERS_MAX {
        let oldest = update.waiters.remove(0);
        let text = format!("more than {WAITERS_MAX} callers wait for this update; ask again");
        work.serve(oldest.face, oldest.ticket, Answer::refused(Refusal::busy(text)));
    }
    update.waiters.push(UpdateWaiter { face, ticket, stage: wanted });
    work.put(name(&run, id), &update);
    let reached = response(&run, id, &UpdateRecord { waiters: Vec::new(), ..update.clone() });
    work.keep(run);
    // What the member answers if the caller's time is up before.
    Ok(Answer { place: update.number, ..Answer::of(&reached) })
}

pub(crate) fn poll(
    work: &mut Work<'_>,
    namespace: u32,
    request: PollWorkflowExecutionUpdateRequest,
    waiter: (u64, u64),
) -> Result<Answer> {
    let asked = request.update_ref.unwrap_or_default();
    let run = find_run(work, namespace, &asked.workflow_execution.unwrap_or_default())?;
    let Some(known) = find(work, &run, &asked.update_id)? else {
        work.keep(run);
        return not_found(format!("update {:?} not found", asked.update_id));
    };
    let wanted = request.wait_policy.map_or(0, |policy| policy.lifecycle_stage);
    let mut answer = await_stage(work, run, &asked.update_id, known, (wanted, waiter.0, waiter.1))?;
    answer.message = as_polled(answer.message);
    Ok(answer)
}

/// The answer to a poll has the same content under other numbers.
pub(crate) fn as_polled(message: Bytes) -> Bytes {
    let response = UpdateWorkflowExecutionResponse::decode(message).unwrap_or_default();
    let polled = PollWorkflowExecutionUpdateResponse {
        outcome: response.outcome,
        stage: response.stage,
        update_ref: response.update_ref,
    };
    polled.encode_to_vec().into()
}

fn serve(work: &mut Work<'_>, run: &Run, id: &str, update: &mut UpdateRecord) {
    let reached = stage(update) as i32;
    let waiters = std::mem::take(&mut update.waiters).into_iter();
    let (served, others): (Vec<_>, _) = waiters.partition(|waiter| waiter.stage <= reached);
    update.waiters = others;
    let answer = answer(run, id, update);
    for (before, waiter) in served.iter().rev().enumerate() {
        // After an empty answer, a caller asks again and gets the outcome from the record.
        let fits = before * answer.message.len() <= ANSWERS_BYTES;
        work.serve(
            waiter.face,
            waiter.ticket,
            if fits { answer.clone() } else { Answer::default() },
        );
    }
}

/// What a worker's message says.
pub(crate) enum Said {
    Accepted(Box<Acceptance>),
    Rejected(Box<Rejection>),
    Answered(Box<Response>),
}

pub(crate) fn said(message: &ProtocolMessage) -> Result<Said> {
    let bad =
        |text: String| Failure::BadCommand(Cause::BadUpdateWorkflowExecutionMessage as i32, text);
    let body = message.body.clone().unwrap_or_default();
    let kind = body.type_url.rsplit('.').next().unwrap_or_default();
    let value = body.value.as_slice();
    let said = match kind {
        "Acceptance" => Acceptance::decode(value).map(|said| Said::Accepted(Box::new(said))),
        "Rejection" => Rejection::decode(value).map(|said| Said::Rejected(Box::new(said))),
        "Response" => Response::decode(value).map(|said| Said::Answered(Box::new(said))),
        other => return Err(bad(format!("a message of type {other:?} is unknown"))),
    };
    said.map_err(|error| bad(format!("message {}: {error}", message.id)))
}

/// Carries out what a worker says of an update.
pub(crate) fn on_message(
    work: &mut Work<'_>,
    run: &mut Run,
    message: &ProtocolMessage,
) -> Result<()> {
    let id = &message.protocol_instance_id;
    let said = said(message)?;
    let Some(mut update) = find(work, run, id)? else {
        let text = format!("update {id:?} is not known");
        return Err(Failure::BadCommand(Cause::BadUpdateWorkflowExecutionMessage as i32, text));
    };
    match said {
        Said::Accepted(accepted) => {
            let event = WorkflowExecutionUpdateAcceptedEventAttributes {
                protocol_instance_id: id.clone(),
                accepted_request_message_id: accepted.accepted_request_message_id,
                accepted_request_sequencing_event_id: accepted.accepted_request_sequencing_event_id,
                accepted_request: accepted.accepted_request.or_else(|| update.request.clone()),
            };
            update.accepted_event_id = run.add(event.into(), work.now_ms);
            // History has it now.
            update.request = None;
        }
        Said::Rejected(rejected) => {
            let mut failure = rejected.failure.unwrap_or_default();
            shorten(&mut failure);
            update.outcome = Some(Outcome { value: Some(Value::Failure(Box::new(failure))) });
            serve(work, run, id, &mut update);
            run.record.updates_open = run.record.updates_open.saturating_sub(1);
            // Nothing remains of it, so the same id can be tried again.
            run.record.updates = run.record.updates.saturating_sub(1);
            work.draft.delete(name(run, id));
            return Ok(());
        }
        Said::Answered(mut response) => {
            let value = response.outcome.as_mut().and_then(|outcome| outcome.value.as_mut());
            if let Some(Value::Failure(failure)) = value {
                shorten(failure);
            }
            let meta = Meta { update_id: id.clone(), ..response.meta.unwrap_or_default() };
            let event = WorkflowExecutionUpdateCompletedEventAttributes {
                meta: Some(meta),
                accepted_event_id: update.accepted_event_id,
                outcome: response.outcome.clone(),
            };
            run.add(event.into(), work.now_ms);
            update.outcome = Some(response.outcome.unwrap_or_default());
            run.record.updates_open = run.record.updates_open.saturating_sub(1);
        }
    }
    serve(work, run, id, &mut update);
    work.put(name(run, id), &update);
    Ok(())
}

/// Carries out the rejections among a worker's messages, and leaves the others. No command names
/// a rejection, so it would come after the command that closes the run.
pub(crate) fn take_rejections(
    work: &mut Work<'_>,
    run: &mut Run,
    messages: &mut Vec<ProtocolMessage>,
) -> Result<()> {
    for message in std::mem::take(messages) {
        match said(&message)? {
            Said::Rejected(_) => on_message(work, run, &message)?,
            _ => messages.push(message),
        }
    }
    Ok(())
}

/// Whether updates wait for a worker.
pub(crate) fn are_waiting(work: &Work<'_>, run: &Run) -> Result<bool> {
    have_come_since(work, run, 0)
}

/// Whether updates wait that the worker of this task has not seen.
pub(crate) fn have_come_since(work: &Work<'_>, run: &Run, stamp: u64) -> Result<bool> {
    if run.record.updates_open == 0 {
        return Ok(false);
    }
    let updates = all::<UpdateRecord>(work, run, Part::Update)?;
    let is_new = |update: &UpdateRecord| stage(update) == Stage::Admitted && update.number > stamp;
    Ok(updates.iter().any(|(_, update)| is_new(update)))
}

/// A worker that answers a task without a word on its updates does not know them.
pub(crate) fn reject_ignored(work: &mut Work<'_>, run: &mut Run, sent_before: u64) -> Result<()> {
    if run.record.updates_open == 0 {
        return Ok(());
    }
    for (key, mut update) in all::<UpdateRecord>(work, run, Part::Update)? {
        if stage(&update) != Stage::Admitted || update.number > sent_before {
            continue;
        }
        let text = "Workflow Update is rejected because it wasn't processed by worker. Probably, \
                    Workflow Update is not supported by the worker.";
        end(work, run, key, &mut update, ("UnprocessedUpdate", text));
    }
    Ok(())
}

/// The run has closed: nobody answers its updates any more.
pub(crate) fn on_close(work: &mut Work<'_>, run: &mut Run, is_followed: bool) -> Result<()> {
    if run.record.updates_open == 0 {
        return Ok(());
    }
    for (key, mut update) in all::<UpdateRecord>(work, run, Part::Update)? {
        match stage(&update) {
            Stage::Completed => {}
            Stage::Accepted => {
                let text = "Workflow Update failed because the Workflow completed before the \
                            Update completed.";
                end(work, run, key, &mut update, ("AcceptedUpdateCompletedWorkflow", text));
            }
            _ => {
                // The caller's SDK sends it to the next run.
                let code = if is_followed { Code::Unavailable } else { Code::NotFound };
                for waiter in std::mem::take(&mut update.waiters) {
                    let refusal = Answer::refused(Refusal::new(code, CLOSED));
                    work.serve(waiter.face, waiter.ticket, refusal);
                }
                work.draft.delete(key);
            }
        }
    }
    run.record.updates_open = 0;
    Ok(())
}

/// An update fails for a reason of the server's. SDKs know it by its type.
fn end(
    work: &mut Work<'_>,
    run: &mut Run,
    key: Bytes,
    update: &mut UpdateRecord,
    (kind, text): (&str, &str),
) {
    let prefix = crate::names::parts(run.namespace, run.number, Part::Update).len();
    let id = String::from_utf8_lossy(&key[prefix..]).into_owned();
    let info = ApplicationFailureInfo {
        r#type: kind.to_owned(),
        non_retryable: true,
        ..ApplicationFailureInfo::default()
    };
    let failure = Failed {
        message: text.to_owned(),
        source: "Server".to_owned(),
        failure_info: Some(FailureInfo::ApplicationFailureInfo(info)),
        ..Failed::default()
    };
    update.outcome = Some(Outcome { value: Some(Value::Failure(Box::new(failure))) });
    update.is_cut_off = true;
    serve(work, run, &id, update);
    run.record.updates_open = run.record.updates_open.saturating_sub(1);
    if update.accepted_event_id == 0 { work.draft.delete(key) } else { work.put(key, update) }
}

/// An update as a worker's task brings it.
pub(crate) fn message(id: &str, request: Option<Request>, after_event_id: i64) -> ProtocolMessage {
    let request = request.unwrap_or_default();
    ProtocolMessage {
        id: format!("{id}/request"),
        protocol_instance_id: id.to_owned(),
        body: Some(prost_types::Any {
            type_url: format!("{TYPES}Request"),
            value: request.encode_to_vec(),
        }),
        sequencing_id: Some(temporal_api::protocol::v1::message::SequencingId::EventId(
            after_event_id,
        )),
    }
}
