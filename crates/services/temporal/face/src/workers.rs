//! What workers tell of themselves, and what a node tells of them.

use crate::descriptions::{decode, encoded, page_size};
use crate::refusals::of_read;
use crate::shared::Shared;
use bytes::Bytes;
use node::NodeHandle;
use structures::Reader;
use temporal_api::workflowservice::v1::ListWorkersRequest;
use tonic::Status;
use workflows::{Ask, Call, worker_reading};

/// Passes heartbeats on. Below feature level 5 the leader may not know the call, and they are
/// dropped.
pub(crate) async fn hear(
    node: &NodeHandle,
    shared: &Shared,
    request: Bytes,
) -> Result<Bytes, Status> {
    if node.cluster().is_ok_and(|core| core.feature_level() >= 5) {
        shared.ask(node, Call::WorkerHeartbeats, request, Ask::default()).await?;
    }
    Ok(Bytes::new())
}

pub(crate) fn worker(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    let found = worker_reading::describe(reader, &decode(request)?);
    found.map(|found| encoded(&found)).map_err(of_read)
}

pub(crate) fn workers(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    let request: ListWorkersRequest = decode(request)?;
    let found = worker_reading::list(reader, &request, page_size(request.page_size));
    found.map(|found| encoded(&found)).map_err(of_read)
}
