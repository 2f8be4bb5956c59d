//! Descriptions and lists of batch operations.

use crate::batches;
use crate::events::timestamp;
use crate::names::{self, Part};
use crate::reads::paging::Paging;
use crate::reads::reading::{ReadError, decode, namespace_number};
use crate::records::BatchRecord;
use bytes::Bytes;
use store::after_prefix;
use structures::Reader;
use temporal_api::batch::v1::BatchOperationInfo;
use temporal_api::workflowservice::v1::{
    DescribeBatchOperationResponse, ListBatchOperationsResponse, StartBatchOperationRequest,
};

/// A batch operation with its progress.
///
/// # Errors
/// If there is no such namespace or batch operation.
pub fn describe(
    reader: &Reader,
    namespace: &str,
    job_id: &str,
) -> Result<DescribeBatchOperationResponse, ReadError> {
    let namespace = namespace_number(reader, namespace)?;
    let record = find(reader, namespace, job_id)?;
    let request = reader.get(&names::part(namespace, record.number, Part::BatchRequest, 0))?;
    let request: StartBatchOperationRequest =
        decode(reader, request.unwrap_or_default(), "the request of a batch operation")?;
    Ok(DescribeBatchOperationResponse {
        operation_type: record.operation,
        job_id: request.job_id,
        state: record.state,
        start_time: timestamp(record.started_ms),
        close_time: timestamp(record.closed_ms),
        total_operation_count: record.total,
        complete_operation_count: record.completed,
        failure_operation_count: record.failed,
        identity: record.identity,
        reason: record.reason,
        query: request.visibility_query,
        executions: request.target_executions,
    })
}

/// A page of batch operations: the running ones first, the latest first.
///
/// # Errors
/// If there is no such namespace.
pub fn list(
    reader: &Reader,
    namespace: &str,
    token: &Bytes,
    count: usize,
) -> Result<ListBatchOperationsResponse, ReadError> {
    let namespace = namespace_number(reader, namespace)?;
    let all = names::batches(namespace);
    let from = if token.starts_with(&all) { token } else { &all };
    let (mut page, mut next_page_token) = (Paging::new(count), Bytes::new());
    for pair in reader.scan(from, &after_prefix(&all)) {
        let (name, job_id) = pair?;
        let job_id = String::from_utf8_lossy(&job_id).into_owned();
        let record = find(reader, namespace, &job_id)?;
        let info = BatchOperationInfo {
            job_id,
            state: record.state,
            start_time: timestamp(record.started_ms),
            close_time: timestamp(record.closed_ms),
            operation_type: record.operation,
        };
        if !page.goes_on() || !page.takes(info) {
            next_page_token = name;
            break;
        }
    }
    Ok(ListBatchOperationsResponse { operation_info: page.entries, next_page_token })
}

fn find(reader: &Reader, namespace: u32, job_id: &str) -> Result<BatchRecord, ReadError> {
    let record = reader.get(&names::batch(namespace, job_id))?;
    let record = record.ok_or_else(|| ReadError::Refused(batches::unknown(job_id)))?;
    decode(reader, record, "a batch operation")
}
