//! What members answer on workers from their own state: the last heartbeat of each.

use crate::events::{as_people_write, date_ms};
use crate::failure::{Code, Refusal};
use crate::names;
use crate::reads::paging::Paging;
use crate::reads::reading::{ReadError, filter_of, namespace_number};
use crate::records::{Summary, WorkerRecord};
use crate::search::attributes::payload;
use bytes::Bytes;
use prost::Message;
use store::after_prefix;
use structures::Reader;
use temporal_api::common::v1::SearchAttributes;
use temporal_api::enums::v1::IndexedValueType::{Datetime, Keyword};
use temporal_api::worker::v1::{WorkerHeartbeat, WorkerInfo, WorkerListInfo};
use temporal_api::workflowservice::v1::{
    DescribeWorkerRequest, DescribeWorkerResponse, ListWorkersRequest, ListWorkersResponse,
};

type Result<T> = std::result::Result<T, ReadError>;

fn decode(reader: &Reader, record: Bytes) -> Result<WorkerHeartbeat> {
    let worker = WorkerRecord::decode(record).map_err(|_| reader.corrupt("a worker"))?;
    Ok(worker.heartbeat.unwrap_or_default())
}

/// One worker.
///
/// # Errors
/// If there is no such worker.
pub fn describe(
    reader: &Reader,
    request: &DescribeWorkerRequest,
) -> Result<DescribeWorkerResponse> {
    let instance = &request.worker_instance_key;
    let name = names::worker(namespace_number(reader, &request.namespace)?, instance);
    let Some(record) = reader.get(&name)? else {
        let text = format!("worker {instance:?} has sent no heartbeat lately");
        return Err(ReadError::Refused(Refusal::new(Code::NotFound, text)));
    };
    let worker_heartbeat = Some(decode(reader, record)?);
    Ok(DescribeWorkerResponse { worker_info: Some(WorkerInfo { worker_heartbeat }) })
}

/// At most so many workers that the request's filter takes, in the order of their instance keys.
///
/// # Errors
/// If there is no such namespace, or the filter is wrong.
pub fn list(
    reader: &Reader,
    request: &ListWorkersRequest,
    count: usize,
) -> Result<ListWorkersResponse> {
    let filter = filter_of(&request.query)?.0;
    let prefix = names::workers(namespace_number(reader, &request.namespace)?);
    let from = Some(&request.next_page_token).filter(|from| from.starts_with(&prefix));
    let (mut page, mut next_page_token) = (Paging::new(count), Bytes::new());
    for pair in reader.scan(from.unwrap_or(&prefix), &after_prefix(&prefix)) {
        let (name, record) = pair?;
        let worker = decode(reader, record)?;
        if !page.goes_on() || filter.takes(0, &filtered(&worker)) && !page.takes(worker) {
            next_page_token = name;
            break;
        }
    }
    let workers = page.entries.iter().cloned().map(listed).collect();
    let whole = |worker| WorkerInfo { worker_heartbeat: Some(worker) };
    let workers_info = page.entries.into_iter().map(whole).collect();
    Ok(ListWorkersResponse { workers_info, workers, next_page_token })
}

/// A worker as filters see it.
fn filtered(worker: &WorkerHeartbeat) -> Summary {
    let version = worker.deployment_version.clone().unwrap_or_default();
    let status =
        as_people_write(worker.status().as_str_name().trim_start_matches("WORKER_STATUS_"));
    let heard = jiff::Timestamp::from_millisecond(date_ms(worker.heartbeat_time.as_ref()) as i64);
    let keywords = [
        ("WorkerInstanceKey", worker.worker_instance_key.as_str()),
        ("WorkerIdentity", &worker.worker_identity),
        ("HostName", worker.host_info.as_ref().map_or("", |host| &host.host_name)),
        ("DeploymentName", &version.deployment_name),
        ("BuildId", &version.build_id),
        ("SdkName", &worker.sdk_name),
        ("SdkVersion", &worker.sdk_version),
        ("Status", &status),
        ("WorkerStatus", &status),
    ];
    let keywords = keywords.map(|(name, text)| (name.to_owned(), payload(text, Keyword)));
    let mut attributes = SearchAttributes { indexed_fields: keywords.into() };
    let heard = payload(heard.unwrap_or_default().to_string(), Datetime);
    attributes.indexed_fields.insert("HeartbeatTime".to_owned(), heard);
    Summary {
        queue: worker.task_queue.clone(),
        created_ms: date_ms(worker.start_time.as_ref()),
        search_attributes: Some(attributes),
        ..Summary::default()
    }
}

fn listed(worker: WorkerHeartbeat) -> WorkerListInfo {
    let host = worker.host_info.unwrap_or_default();
    WorkerListInfo {
        worker_instance_key: worker.worker_instance_key,
        worker_identity: worker.worker_identity,
        task_queue: worker.task_queue,
        deployment_version: worker.deployment_version,
        sdk_name: worker.sdk_name,
        sdk_version: worker.sdk_version,
        status: worker.status,
        start_time: worker.start_time,
        host_name: host.host_name,
        worker_grouping_key: host.worker_grouping_key,
        process_id: host.process_id,
        plugins: worker.plugins,
        drivers: worker.drivers,
    }
}
