//! What a node tells of itself, of namespaces, and of runs.

use crate::limits::PAGE_RUNS;
use crate::refusals::of_read;
use bytes::Bytes;
use node::NodeHandle;
use prost::Message;
use structures::Reader;
use temporal_api::common::v1::Payload;
use temporal_api::enums::v1::{IndexedValueType, WorkflowExecutionStatus};
use temporal_api::operatorservice::v1::{
    ListSearchAttributesRequest, ListSearchAttributesResponse,
};
use temporal_api::workflowservice::v1::count_workflow_executions_response::AggregationGroup;
use temporal_api::workflowservice::v1::get_system_info_response::Capabilities;
use temporal_api::workflowservice::v1::{
    CountSchedulesRequest, CountSchedulesResponse, CountWorkflowExecutionsRequest,
    CountWorkflowExecutionsResponse, DescribeNamespaceRequest, DescribeScheduleRequest,
    DescribeWorkflowExecutionRequest, GetClusterInfoResponse, GetSystemInfoResponse,
    ListNamespacesRequest, ListNamespacesResponse, ListScheduleMatchingTimesRequest,
    ListSchedulesRequest, ListSchedulesResponse, ListWorkflowExecutionsRequest,
    ListWorkflowExecutionsResponse,
};
use tonic::Status;
use workflows::{queue_reading, reading, schedule_reading};

/// The version of Temporal's server whose calls these are. Clients choose their features by it.
const SERVER_VERSION: &str = "1.29.0";

pub(crate) fn encoded(message: &impl Message) -> Bytes {
    message.encode_to_vec().into()
}

pub(crate) fn decode<M: Message + Default>(request: Bytes) -> Result<M, Status> {
    M::decode(request).map_err(|error| Status::invalid_argument(format!("the request: {error}")))
}

/// Only what is true: SDKs rely on it.
pub(crate) fn system() -> Bytes {
    encoded(&GetSystemInfoResponse {
        server_version: SERVER_VERSION.to_owned(),
        capabilities: Some(Capabilities {
            signal_and_query_header: true,
            internal_error_differentiation: true,
            activity_failure_include_heartbeat: true,
            encoded_failure_attributes: true,
            upsert_memo: true,
            sdk_metadata: true,
            supports_schedules: true,
            count_group_by_execution_status: true,
            eager_workflow_start: true,
            ..Capabilities::default()
        }),
    })
}

pub(crate) fn cluster(node: &NodeHandle) -> Bytes {
    let clients = [
        ("temporal-cli", "<2.0.0"),
        ("temporal-go", "<2.0.0"),
        ("temporal-java", "<2.0.0"),
        ("temporal-php", "<2.0.0"),
        ("temporal-server", "<2.0.0"),
        ("temporal-typescript", "<2.0.0"),
        ("temporal-ui", "<3.0.0"),
    ];
    let own = |(name, versions): (&str, &str)| (name.to_owned(), versions.to_owned());
    encoded(&GetClusterInfoResponse {
        supported_clients: clients.into_iter().map(own).collect(),
        server_version: SERVER_VERSION.to_owned(),
        cluster_id: format!("{:016x}", node.cluster_id()),
        cluster_name: workflows::CLUSTER_NAME.to_owned(),
        history_shard_count: 1,
        persistence_store: "quorate".to_owned(),
        visibility_store: "quorate".to_owned(),
        ..GetClusterInfoResponse::default()
    })
}

pub(crate) fn namespace(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    let request: DescribeNamespaceRequest = decode(request)?;
    reading::namespace(reader, &request.namespace).map(|found| encoded(&found)).map_err(of_read)
}

/// How many entries a page of a list has, which the client may say.
pub(crate) fn page_size(said: i32) -> usize {
    usize::try_from(said).ok().filter(|count| *count > 0).unwrap_or(PAGE_RUNS).min(PAGE_RUNS)
}

pub(crate) fn namespaces(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    let request: ListNamespacesRequest = decode(request)?;
    let from = (&request.next_page_token, page_size(request.page_size));
    let (namespaces, next_page_token) = reading::namespaces(reader, from).map_err(of_read)?;
    Ok(encoded(&ListNamespacesResponse { namespaces, next_page_token }))
}

pub(crate) fn workflow(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    let request: DescribeWorkflowExecutionRequest = decode(request)?;
    let execution = request.execution.unwrap_or_default();
    let found = reading::describe(reader, &request.namespace, &execution).map_err(of_read)?;
    Ok(encoded(&found))
}

pub(crate) fn workflows(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    let request: ListWorkflowExecutionsRequest = decode(request)?;
    let from = (&request.next_page_token, page_size(request.page_size));
    let found = reading::list(reader, &request.namespace, &request.query, from);
    let (executions, next_page_token) = found.map_err(of_read)?;
    Ok(encoded(&ListWorkflowExecutionsResponse { executions, next_page_token }))
}

/// A status as SDKs read the value of an attribute.
fn status_payload(status: i32) -> Payload {
    let name = WorkflowExecutionStatus::try_from(status).unwrap_or_default().as_str_name();
    let words = name.trim_start_matches("WORKFLOW_EXECUTION_STATUS_").split('_');
    let words = words.map(|word| format!("{}{}", &word[..1], word[1..].to_lowercase()));
    let metadata = [("encoding", "json/plain"), ("type", "Keyword")];
    let metadata = metadata.map(|(name, value)| (name.to_owned(), Bytes::from(value)));
    Payload {
        metadata: metadata.into(),
        data: format!("{:?}", words.collect::<String>()).into(),
        ..Payload::default()
    }
}

pub(crate) fn count(
    reader: &Reader,
    request: Bytes,
    is_awaited: &dyn Fn() -> bool,
) -> Result<Bytes, Status> {
    let request: CountWorkflowExecutionsRequest = decode(request)?;
    let counted = reading::count(reader, &request.namespace, &request.query, is_awaited);
    let counted = counted.map_err(of_read)?;
    let group = |(status, count): (i32, u64)| AggregationGroup {
        group_values: vec![status_payload(status)],
        count: count as i64,
    };
    Ok(encoded(&CountWorkflowExecutionsResponse {
        count: counted.0 as i64,
        groups: counted.1.into_iter().flatten().map(group).collect(),
    }))
}

pub(crate) fn schedule(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    let request: DescribeScheduleRequest = decode(request)?;
    let found = schedule_reading::describe(reader, &request.namespace, &request.schedule_id);
    found.map(|found| encoded(&found)).map_err(of_read)
}

pub(crate) fn schedules(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    let request: ListSchedulesRequest = decode(request)?;
    let from = (&request.next_page_token, page_size(request.maximum_page_size));
    let found = schedule_reading::list(reader, &request.namespace, &request.query, from);
    let (schedules, next_page_token) = found.map_err(of_read)?;
    Ok(encoded(&ListSchedulesResponse { schedules, next_page_token }))
}

pub(crate) fn count_schedules(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    let request: CountSchedulesRequest = decode(request)?;
    let count = schedule_reading::count(reader, &request.namespace, &request.query);
    Ok(encoded(&CountSchedulesResponse {
        count: count.map_err(of_read)? as i64,
        groups: Vec::new(),
    }))
}

pub(crate) fn matching_times(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    let request: ListScheduleMatchingTimesRequest = decode(request)?;
    let found = schedule_reading::matching_times(reader, &request);
    found.map(|found| encoded(&found)).map_err(of_read)
}

pub(crate) fn task_queue(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    let found = queue_reading::describe(reader, decode(request)?);
    found.map(|found| encoded(&found)).map_err(of_read)
}

/// The attributes that runs of a namespace can have, with their types.
pub(crate) fn attributes(reader: &Reader, request: Bytes) -> Result<Bytes, Status> {
    use IndexedValueType::{Datetime, Int, Keyword, KeywordList};
    let request: ListSearchAttributesRequest = decode(request)?;
    let known = [
        ("CloseTime", Datetime),
        ("ExecutionDuration", Int),
        ("ExecutionStatus", Keyword),
        ("ExecutionTime", Datetime),
        ("HistoryLength", Int),
        ("HistorySizeBytes", Int),
        ("ParentRunId", Keyword),
        ("ParentWorkflowId", Keyword),
        ("RootRunId", Keyword),
        ("RootWorkflowId", Keyword),
        ("RunId", Keyword),
        ("StartTime", Datetime),
        ("TaskQueue", Keyword),
        ("TemporalChangeVersion", KeywordList),
        ("TemporalReportedProblems", KeywordList),
        ("TemporalScheduledById", Keyword),
        ("TemporalScheduledStartTime", Datetime),
        ("WorkflowId", Keyword),
        ("WorkflowType", Keyword),
    ];
    let custom_attributes = reading::search_attributes(reader, &request.namespace);
    Ok(encoded(&ListSearchAttributesResponse {
        custom_attributes: custom_attributes.map_err(of_read)?,
        system_attributes: known.map(|(name, kind)| (name.to_owned(), kind as i32)).into(),
        ..ListSearchAttributesResponse::default()
    }))
}
