//! Two operations in one call: a workflow is started and updated, or nothing happens.

use crate::exchange::{Answer, Ask};
use crate::failure::{Code, Failure, Refusal, Result, invalid};
use crate::namespaces;
use crate::records::{Current, UpdateRecord};
use crate::runs::signals::current;
use crate::runs::starts;
use crate::runs::updates;
use crate::work::Work;
use prost::Message;
use temporal_api::errordetails::v1::MultiOperationExecutionFailure;
use temporal_api::errordetails::v1::multi_operation_execution_failure::OperationStatus;
use temporal_api::workflowservice::v1::execute_multi_operation_request::operation::Operation;
use temporal_api::workflowservice::v1::execute_multi_operation_response::{Response, response};
use temporal_api::workflowservice::v1::{
    ExecuteMultiOperationRequest, ExecuteMultiOperationResponse, UpdateWorkflowExecutionRequest,
    UpdateWorkflowExecutionResponse,
};

/// Starts a workflow, or takes the one that runs, and sends it an update: both or neither.
pub(crate) fn start_and_update(
    work: &mut Work<'_>,
    request: ExecuteMultiOperationRequest,
    ask: &Ask,
) -> Result<Answer> {
    let mut operations = request.operations.into_iter().map(|operation| operation.operation);
    let (
        Some(Some(Operation::StartWorkflow(mut start))),
        Some(Some(Operation::UpdateWorkflow(update))),
        None,
    ) = (operations.next(), operations.next(), operations.next())
    else {
        return invalid("Operations have to be exactly [Start, Update].");
    };
    let namespace = namespaces::number(work, &request.namespace)?;
    start.namespace = request.namespace;
    let started = match answered_by(work, namespace, &start.workflow_id, &update)? {
        Some(known) => starts::as_started(&known),
        None => {
            let created = starts::create_for(work, namespace, *start);
            let (started, run) = created.map_err(|failure| in_operations(failure, 0))?;
            // Its first task is scheduled with the update, and so brings it.
            run.into_iter().for_each(|run| work.keep(*run));
            started
        }
    };
    let updated = updates::begin(work, namespace, *update, (ask.face, ask.ticket));
    let updated = updated.map_err(|failure| in_operations(failure, 1))?;
    let update = UpdateWorkflowExecutionResponse::decode(updated.message).unwrap_or_default();
    let message = ExecuteMultiOperationResponse {
        responses: [
            response::Response::StartWorkflow(Box::new(started)),
            response::Response::UpdateWorkflow(Box::new(update)),
        ]
        .map(|response| Response { response: Some(response) })
        .to_vec(),
    };
    Ok(Answer { place: updated.place, ..Answer::of(&message) })
}

/// The last run of the workflow, if it knows the update and will answer it or has done so. Then
/// nothing is started, whatever the policies say.
fn answered_by(
    work: &mut Work<'_>,
    namespace: u32,
    workflow: &str,
    update: &UpdateWorkflowExecutionRequest,
) -> Result<Option<Current>> {
    let Some(known) = current(work, namespace, workflow)? else { return Ok(None) };
    let Some(run) = work.open(namespace, known.run)? else { return Ok(None) };
    let meta = update.request.as_ref().and_then(|request| request.meta.as_ref());
    let found = match meta {
        Some(meta) => updates::find(work, &run, &meta.update_id)?,
        None => None,
    };
    let is_answered = |update: &UpdateRecord| update.outcome.is_some() && !update.is_cut_off;
    let is_it = found.is_some_and(|update| run.is_open() || is_answered(&update));
    work.keep(run);
    Ok(is_it.then_some(known))
}

/// SDKs read a status for each operation: one has failed, and the other was not tried.
fn in_operations(failure: Failure, failed: usize) -> Failure {
    let Failure::Refused(refusal) = failure else { return failure };
    let aborted = OperationStatus {
        code: Code::Aborted as i32,
        message: "Operation was aborted.".to_owned(),
        ..OperationStatus::default()
    };
    let mut statuses = vec![aborted.clone(), aborted];
    statuses[failed] = OperationStatus {
        code: refusal.code as i32,
        message: refusal.text.clone(),
        details: refusal.detail.clone().into_iter().collect(),
    };
    let text = "Update-with-Start could not be executed.";
    let whole = Refusal::new(refusal.code, text);
    whole
        .with("MultiOperationExecutionFailure", &MultiOperationExecutionFailure { statuses })
        .into()
}
