//! Batch operations: terminate, cancel, signal or delete the runs that a query matches.
//!
//! A batch is a record with a deadline, so any leader continues it. Here it starts and ends. Not
//! here: its work (`steps`), and descriptions (`batch_reading`).

pub(crate) mod steps;

use crate::exchange::Answer;
use crate::failure::{Code, Failure, Refusal, Result, invalid, refuse};
use crate::limits::{BATCH_EXECUTIONS, BATCHES_RUNNING, NAME_BYTES, PAYLOAD_BYTES};
use crate::names::{self, Due, DueAt, Part};
use crate::namespaces;
use crate::reads::visibility_filter::{Filter, Test};
use crate::records::BatchRecord;
use crate::runs::reported_problems;
use crate::runs::signals::find_run;
use crate::search::attributes;
use crate::search::terms::{BUILT_IN, UNINDEXED};
use crate::work::Work;
use bytes::Bytes;
use prost::Message;
use store::after_prefix;
use temporal_api::common::v1::{Execution, WorkflowExecution};
use temporal_api::enums::v1::{BatchOperationState as State, BatchOperationType, ExecutionType};
use temporal_api::workflowservice::v1::start_batch_operation_request::Operation;
use temporal_api::workflowservice::v1::{StartBatchOperationRequest, StopBatchOperationRequest};

/// Temporal's predefined search attributes. A batch accepts them without registration.
const PREDEFINED: [&str; 5] = [
    "TemporalChangeVersion",
    "TemporalNamespaceDivision",
    reported_problems::NAME,
    "TemporalScheduledById",
    "TemporalScheduledStartTime",
];

struct Batch {
    namespace: u32,
    job_id: String,
    record: BatchRecord,
}

pub(crate) fn start(
    work: &mut Work<'_>,
    mut request: StartBatchOperationRequest,
) -> Result<Answer> {
    work.require_level_6("a batch operation")?;
    let namespace = namespaces::number(work, &request.namespace)?;
    request.target_executions.extend(request.executions.drain(..).map(|execution| Execution {
        r#type: ExecutionType::Workflow as i32,
        business_id: execution.workflow_id,
        run_id: execution.run_id,
    }));
    let (operation, identity) = check(&request)?;
    if let Some(known) = Batch::find(work, namespace, &request.job_id)? {
        // The request has no id, and clients retry it after a failover.
        if known.request(work)? == request {
            return Ok(Answer::default());
        }
        let text = format!("another batch operation has the job id {}", request.job_id);
        return refuse(Code::AlreadyExists, text);
    }
    check_attributes(work, &request)?;
    let running = names::running_batches(namespace);
    if work.scan_step(&running, &after_prefix(&running), BATCHES_RUNNING)?.len() == BATCHES_RUNNING
    {
        let text = format!("a namespace runs at most {BATCHES_RUNNING} batch operations at a time");
        return refuse(Code::ResourceExhausted, text);
    }
    let record = BatchRecord {
        number: work.number(),
        operation: operation as i32,
        state: State::Running as i32,
        started_ms: work.now_ms,
        identity: identity.to_owned(),
        reason: request.reason.clone(),
        is_selected: !request.target_executions.is_empty(),
        ..BatchRecord::default()
    };
    let mut batch = Batch { namespace, job_id: request.job_id.clone(), record };
    work.put(batch.part(Part::BatchRequest, 0), &request);
    work.draft.put(batch.listed(), request.job_id.into());
    for Execution { business_id: workflow_id, run_id, .. } in request.target_executions {
        match find_run(work, namespace, &WorkflowExecution { workflow_id, run_id }) {
            Ok(run) if run.is_open() || operation == BatchOperationType::Delete => {
                batch.add_target(work, run.number)?;
            }
            Ok(_) | Err(Failure::Refused(_)) => {
                batch.record.total += 1;
                batch.record.failed += 1;
            }
            Err(failure) => return Err(failure),
        }
    }
    batch.store(work, 0);
    Ok(Answer::default())
}

/// Returns the type of a valid request, and the identity of its client.
fn check(request: &StartBatchOperationRequest) -> Result<(BatchOperationType, &str)> {
    let (operation, identity) = match &request.operation {
        Some(Operation::TerminationOperation(it)) => (BatchOperationType::Terminate, &it.identity),
        Some(Operation::CancellationOperation(it)) => (BatchOperationType::Cancel, &it.identity),
        Some(Operation::DeletionOperation(it)) => (BatchOperationType::Delete, &it.identity),
        Some(Operation::SignalOperation(it)) => {
            check_text("Signal", &it.signal)?;
            (BatchOperationType::Signal, &it.identity)
        }
        Some(_) => {
            let text = "a batch operation can only terminate, cancel, signal or delete workflows";
            return refuse(Code::Unimplemented, text);
        }
        None => return invalid("Batch operation is not set on request."),
    };
    check_text("JobId", &request.job_id)?;
    check_text("Reason", &request.reason)?;
    let (targets, rate) = (&request.target_executions, request.max_operations_per_second);
    if request.visibility_query.trim().is_empty() == targets.is_empty() {
        return invalid("a batch operation needs either a visibility query or executions");
    }
    if targets.len() > BATCH_EXECUTIONS {
        return invalid(format!(
            "a batch names at most {BATCH_EXECUTIONS} executions; use a query"
        ));
    }
    if targets.iter().any(|target| target.r#type > ExecutionType::Workflow as i32) {
        return invalid("the executions of a batch operation must be workflows");
    }
    if rate.is_nan() || rate < 0.0 {
        return invalid(format!("max_operations_per_second is {rate}; it must be at least 0"));
    }
    if identity.len() > NAME_BYTES || request.encoded_len() > PAYLOAD_BYTES {
        let limits = format!("{PAYLOAD_BYTES} bytes, and its identity {NAME_BYTES}");
        return invalid(format!("a batch operation has at most {limits}"));
    }
    filter_of(request).map(|_| (operation, identity.as_str()))
}

/// With a mistyped name, `IS NULL` would select all runs.
fn check_attributes(work: &Work<'_>, request: &StartBatchOperationRequest) -> Result<()> {
    let registered = namespaces::find(work, &request.namespace)?.search_attributes;
    let filter = filter_of(request)?;
    if let Some(why) = attributes::objection(&filter, &registered) {
        return invalid(why);
    }
    for name in filter.absences(true) {
        let is_built_in =
            [&BUILT_IN[..], &UNINDEXED, &PREDEFINED].iter().any(|all| all.contains(&name));
        if !is_built_in && !registered.contains_key(name) {
            return invalid(format!(
                "invalid query: {name} is not a registered search attribute, which IS NULL needs \
                 in a batch operation"
            ));
        }
    }
    Ok(())
}

fn check_text(field: &str, text: &str) -> Result<()> {
    match text.len() {
        0 => invalid(format!("{field} is not set on request.")),
        1..=NAME_BYTES => Ok(()),
        _ => invalid(format!("{field} has more than {NAME_BYTES} bytes.")),
    }
}

/// Only a deletion applies to closed runs.
fn filter_of(request: &StartBatchOperationRequest) -> Result<Filter> {
    let filter = match Filter::parse(&request.visibility_query) {
        Ok((filter, None)) => filter,
        Ok(_) => return invalid("invalid query: a batch operation takes no GROUP BY"),
        Err(why) => return invalid(format!("invalid query: {why}")),
    };
    Ok(match request.operation {
        Some(Operation::DeletionOperation(_)) => filter,
        _ => Filter::And(vec![Filter::Is("CloseTime".to_owned(), Test::Null), filter]),
    })
}

/// As in Temporal, a stopped batch has failed. One that has ended stays as it is.
pub(crate) fn stop(work: &mut Work<'_>, request: StopBatchOperationRequest) -> Result<Answer> {
    let namespace = namespaces::number(work, &request.namespace)?;
    check_text("JobId", &request.job_id)?;
    check_text("Reason", &request.reason)?;
    let found = Batch::find(work, namespace, &request.job_id)?;
    let mut batch = found.ok_or_else(|| unknown(&request.job_id))?;
    if batch.is_running() {
        batch.record.reason = request.reason;
        batch.close(work, State::Failed, &request.namespace)?;
    }
    Ok(Answer::default())
}

pub(crate) fn unknown(job_id: &str) -> Refusal {
    Refusal::new(Code::NotFound, format!("there is no batch operation with the job id {job_id:?}"))
}

impl Batch {
    fn find(work: &Work<'_>, namespace: u32, job_id: &str) -> Result<Option<Batch>> {
        let Some(record) = work.draft.get(&names::batch(namespace, job_id))? else {
            return Ok(None);
        };
        let record = work.decode(record, "a batch operation")?;
        Ok(Some(Batch { namespace, job_id: job_id.to_owned(), record }))
    }

    fn is_running(&self) -> bool {
        self.record.state == State::Running as i32
    }

    fn part(&self, part: Part, id: u64) -> Bytes {
        names::part(self.namespace, self.record.number, part, id)
    }

    fn listed(&self) -> Bytes {
        let place = (!self.record.number).to_be_bytes();
        [&names::batches(self.namespace)[..], &[u8::from(!self.is_running())], &place]
            .concat()
            .into()
    }

    fn request(&self, work: &Work<'_>) -> Result<StartBatchOperationRequest> {
        const WHAT: &str = "the request of a batch operation";
        let record = work.draft.get(&self.part(Part::BatchRequest, 0))?;
        work.decode(record.ok_or_else(|| work.draft.reader().corrupt(WHAT))?, WHAT)
    }

    /// A search finds a run twice if it closes meanwhile.
    fn add_target(&mut self, work: &mut Work<'_>, run: u64) -> Result<()> {
        let name = self.part(Part::BatchTarget, run);
        if work.draft.get(&name)?.is_none() {
            work.put(name, &run);
            self.record.total += 1;
        }
        Ok(())
    }

    /// Writes the record, and sets its one deadline.
    fn store(mut self, work: &mut Work<'_>, pause_ms: u64) {
        assert!(self.record.completed + self.record.failed <= self.record.total);
        let (namespace, run) = (self.namespace, self.record.number);
        let due = |at_ms| DueAt { at_ms, namespace, run, due: Due::Batch, id: 0 };
        work.set_due(due(0), self.record.due_ms);
        self.record.due_ms = work.now_ms.saturating_add(pause_ms);
        work.put(names::batch(namespace, &self.job_id), &self.record);
        work.draft.put(due(self.record.due_ms).name(), self.job_id.into());
    }

    /// It is kept as long as a closed run.
    fn close(mut self, work: &mut Work<'_>, state: State, namespace: &str) -> Result<()> {
        work.draft.delete(self.listed());
        (self.record.state, self.record.closed_ms) = (state as i32, work.now_ms);
        work.draft.put(self.listed(), self.job_id.clone().into());
        let retention_ms = namespaces::retention_ms(work, namespace)?;
        self.store(work, retention_ms);
        Ok(())
    }

    fn forget(self, work: &mut Work<'_>) {
        work.draft.delete(self.listed());
        work.draft.delete(names::batch(self.namespace, &self.job_id));
        work.draft.put(names::deleted(self.namespace, self.record.number), Bytes::new());
    }
}
