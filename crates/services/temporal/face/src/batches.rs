//! Calls about batch operations. Not here: their work, which the leader does by itself.

use crate::calls::{Client, check_budgets};
use crate::descriptions::{decode, encoded, page_size};
use crate::refusals::of_read;
use crate::shared::Shared;
use bytes::Bytes;
use node::NodeHandle;
use node::audit::Outcome;
use prost::Message;
use structures::Reader;
use temporal_api::workflowservice::v1::{
    DescribeBatchOperationRequest, ListBatchOperationsRequest,
};
use tonic::Status;
use workflows::{Ask, Call, batch_reading};

/// The fields of `StartBatchOperationRequest` that a front end needs. The leader decodes the others
/// within its limits.
#[derive(Message)]
struct Start {
    #[prost(string, tag = "1")]
    namespace: String,
    #[prost(string, tag = "3")]
    job_id: String,
    #[prost(bytes = "bytes", optional, tag = "11")]
    signal_operation: Option<Bytes>,
}

/// Signals need space. The other operations end workflows, which must stay possible without it.
pub(crate) async fn start(
    node: &NodeHandle,
    shared: &Shared,
    client: Client,
    request: Bytes,
) -> Result<Bytes, Status> {
    let Start { namespace, job_id, signal_operation } = decode(request.clone())?;
    if signal_operation.is_some() {
        check_budgets(node, &namespace)?;
        return Ok(shared
            .ask(node, Call::StartSignalBatch, request, Ask::default())
            .await?
            .message);
    }
    let began = node::wall_now();
    let answer = shared.ask(node, Call::StartBatch, request, Ask::default()).await?;
    let what = format!("StartBatchOperation {job_id} in namespace {namespace}");
    node.report_destructive(began, &client.actor(), &what, Outcome::Ok);
    Ok(answer.message)
}

pub(crate) fn describe(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    let request: DescribeBatchOperationRequest = decode(request)?;
    let found = batch_reading::describe(reader, &request.namespace, &request.job_id);
    found.map(|found| encoded(&found)).map_err(of_read)
}

pub(crate) fn list(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    let request: ListBatchOperationsRequest = decode(request)?;
    let count = page_size(request.page_size);
    let found = batch_reading::list(reader, &request.namespace, &request.next_page_token, count);
    found.map(|found| encoded(&found)).map_err(of_read)
}
