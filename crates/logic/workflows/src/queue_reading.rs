//! What Temporal's own command line shows of a task queue: workers that wait, and tasks that do.

use crate::events::timestamp;
use crate::limits::NAME_BYTES;
use crate::names::{self, Line, line};
use crate::namespaces;
use crate::reading::ReadError;
use crate::records::{DeploymentRecord, QueuedWorker, VersionName};
use crate::routing::line_of;
use prost::Message;
use std::collections::BTreeMap;
use store::after_prefix;
use structures::Reader;
use temporal_api::deployment::v1::WorkerDeploymentOptions;
use temporal_api::enums::v1::{DescribeTaskQueueMode, TaskQueueType, WorkerVersioningMode};
use temporal_api::taskqueue::v1::{
    PollerInfo, TaskQueueStats, TaskQueueTypeInfo, TaskQueueVersionInfo,
};
use temporal_api::workflowservice::v1::{DescribeTaskQueueRequest, DescribeTaskQueueResponse};

/// What is counted of a line at most.
const COUNTED_MAX: usize = 100_000;
/// Workers that are named.
const WORKERS_MAX: usize = 1000;

type Result<T> = std::result::Result<T, ReadError>;

/// The versions of workers for which a queue has lines, and none for all others.
fn versions(reader: &Reader, namespace: u32, queue: &str) -> Result<Vec<Option<VersionName>>> {
    let mut versions = vec![None];
    if let Some(name) = reader.get(&names::deployed_queue(namespace, queue))? {
        let name = String::from_utf8_lossy(&name).into_owned();
        let record = reader.get(&names::deployment(namespace, &name))?.unwrap_or_default();
        let record = DeploymentRecord::decode(record);
        let record = record.map_err(|_| reader.corrupt("a deployment"))?;
        let version = |build: String| Some(VersionName { deployment: name.clone(), build });
        versions.extend(record.versions.into_iter().map(|known| version(known.build)));
    }
    Ok(versions)
}

/// What waits in a queue for one type of tasks.
fn waiting(
    reader: &Reader,
    namespace: u32,
    queue: &str,
    kind: TaskQueueType,
) -> Result<TaskQueueTypeInfo> {
    let (tasks, workers) = match kind {
        TaskQueueType::Activity => (Line::ActivityTasks, Line::ActivityWorkers),
        _ => (Line::WorkflowTasks, Line::WorkflowWorkers),
    };
    let (mut count, mut pollers) = (0, BTreeMap::new());
    for version in versions(reader, namespace, queue)? {
        let name = line_of(queue, version.as_ref());
        let prefix = line(namespace, &name, tasks);
        count += reader.scan(&prefix, &after_prefix(&prefix)).take(COUNTED_MAX).count();
        let prefix = line(namespace, &name, workers);
        for pair in reader.scan(&prefix, &after_prefix(&prefix)).take(WORKERS_MAX) {
            let worker = QueuedWorker::decode(pair?.1);
            let mut worker = worker.map_err(|_| reader.corrupt("a worker in a queue"))?;
            worker.identity.truncate(worker.identity.floor_char_boundary(NAME_BYTES));
            let options = version.clone().map(|version| WorkerDeploymentOptions {
                deployment_name: version.deployment,
                build_id: version.build,
                worker_versioning_mode: WorkerVersioningMode::Versioned as i32,
            });
            let poller = PollerInfo {
                last_access_time: timestamp(reader.progress().time_ms),
                identity: worker.identity.clone(),
                deployment_options: options,
                ..PollerInfo::default()
            };
            pollers.insert(worker.identity, poller);
        }
    }
    let stats =
        TaskQueueStats { approximate_backlog_count: count as i64, ..TaskQueueStats::default() };
    Ok(TaskQueueTypeInfo { pollers: pollers.into_values().collect(), stats: Some(stats) })
}

/// A task queue with the workers that wait there.
///
/// # Errors
/// If there is no such namespace.
pub fn describe(
    reader: &Reader,
    request: DescribeTaskQueueRequest,
) -> Result<DescribeTaskQueueResponse> {
    let Some(known) = namespaces::read(reader, &request.namespace)? else {
        return Err(ReadError::Refused(namespaces::unknown(&request.namespace)));
    };
    let queue = request.task_queue.unwrap_or_default().name;
    let of = |kind: i32| {
        let kind = TaskQueueType::try_from(kind).unwrap_or_default();
        waiting(reader, known.number, &queue, kind)
    };
    if request.api_mode != DescribeTaskQueueMode::Enhanced as i32 {
        let TaskQueueTypeInfo { pollers, stats } = of(request.task_queue_type)?;
        return Ok(DescribeTaskQueueResponse { pollers, stats, ..Default::default() });
    }
    let mut types = request.task_queue_types;
    if types.is_empty() {
        types = vec![TaskQueueType::Workflow as i32, TaskQueueType::Activity as i32];
    }
    types.sort_unstable();
    types.dedup();
    let mut info = TaskQueueVersionInfo::default();
    for kind in types {
        info.types_info.insert(kind, of(kind)?);
    }
    Ok(DescribeTaskQueueResponse {
        versions_info: [(String::new(), info)].into(),
        ..DescribeTaskQueueResponse::default()
    })
}
