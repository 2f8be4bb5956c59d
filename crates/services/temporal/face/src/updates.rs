//! Callers who wait for an update. If their time is up, they hear how far it has come, and ask
//! again.

use crate::limits::HISTORY_TIME;
use crate::refusals;
use crate::shared::Shared;
use bytes::Bytes;
use node::NodeHandle;
use prost::Message;
use std::sync::Arc;
use temporal_api::workflowservice::v1::execute_multi_operation_response::response::Response;
use temporal_api::workflowservice::v1::{
    ExecuteMultiOperationResponse, PollWorkflowExecutionUpdateResponse,
    UpdateWorkflowExecutionResponse,
};
use tokio::time::{Instant, timeout_at};
use tonic::Status;
use workflows::{Ask, Call};

pub(crate) async fn wait(
    node: &NodeHandle,
    shared: &Arc<Shared>,
    call: Call,
    request: Bytes,
    deadline: Option<Instant>,
) -> Result<Bytes, Status> {
    let until = Instant::now() + HISTORY_TIME;
    let until = deadline.map_or(until, |deadline| deadline.min(until));
    let mut ticket = shared.ticket();
    let more = Ask { ticket: ticket.number, ..Ask::default() };
    let asked = shared.ask(node, call, request, more).await?;
    if asked.place == 0 {
        return Ok(asked.message);
    }
    let Ok(Ok(served)) = timeout_at(until, &mut ticket.served).await else {
        return Ok(asked.message);
    };
    if served.code != 0 {
        return Err(refusals::status(served.code, served.text, served.detail));
    }
    // The outcome was too large for all that wait. The SDK asks again.
    if served.message.is_empty() {
        return Ok(asked.message);
    }
    Ok(as_answer_to(call, asked.message, served.message))
}

/// Whoever waits is told as if the call was a plain update.
fn as_answer_to(call: Call, first: Bytes, served: Bytes) -> Bytes {
    let updated = UpdateWorkflowExecutionResponse::decode(served).unwrap_or_default();
    let answer = match call {
        Call::PollUpdate => PollWorkflowExecutionUpdateResponse {
            outcome: updated.outcome,
            stage: updated.stage,
            update_ref: updated.update_ref,
        }
        .encode_to_vec(),
        Call::MultiOperation => {
            let mut all = ExecuteMultiOperationResponse::decode(first).unwrap_or_default();
            if let Some(last) = all.responses.last_mut() {
                last.response = Some(Response::UpdateWorkflow(Box::new(updated)));
            }
            all.encode_to_vec()
        }
        _ => updated.encode_to_vec(),
    };
    answer.into()
}
