//! What Temporal's own command line shows of a task queue: workers that wait, and tasks that do.

use crate::events::timestamp;
use crate::limits::NAME_BYTES;
use crate::names::{self, Line, line};
use crate::reads::reading::{ReadError, namespace_number};
use crate::records::{DeploymentRecord, QueuedWorker, VersionName};
use crate::versioning::routing::line_of;
use prost::Message;
use std::collections::{BTreeMap, BTreeSet};
use store::after_prefix;
use structures::{Reader, frame};
use temporal_api::common::v1::WorkerVersionCapabilities;
use temporal_api::deployment::v1::WorkerDeploymentOptions;
use temporal_api::enums::v1::{
    BuildIdTaskReachability as Reach, DescribeTaskQueueMode, TaskQueueType, WorkerVersioningMode,
};
use temporal_api::taskqueue::v1::{
    PollerInfo, TaskIdBlock, TaskQueueStats, TaskQueueStatus, TaskQueueTypeInfo,
    TaskQueueVersionInfo,
};
use temporal_api::workflowservice::v1::{DescribeTaskQueueRequest, DescribeTaskQueueResponse};

/// What is counted of a line at most.
const COUNTED_MAX: usize = 100_000;
/// Workers that are named.
const WORKERS_MAX: usize = 1000;
/// What the description of one type of tasks for one version costs.
const TYPE_FUEL: usize = 64;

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
    versions: &[Option<VersionName>],
) -> Result<TaskQueueTypeInfo> {
    let (tasks, workers) = match kind {
        TaskQueueType::Nexus => return Ok(TaskQueueTypeInfo::default()),
        TaskQueueType::Activity => (Line::ActivityTasks, Line::ActivityWorkers),
        _ => (Line::WorkflowTasks, Line::WorkflowWorkers),
    };
    let (mut count, mut pollers) = (0, BTreeMap::new());
    for version in versions {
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
                worker_version_capabilities: Some(WorkerVersionCapabilities {
                    build_id: version.clone().unwrap_or_default().build,
                    use_versioning: version.is_some(),
                    ..WorkerVersionCapabilities::default()
                }),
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
    let namespace = namespace_number(reader, &request.namespace)?;
    let queue = request.task_queue.unwrap_or_default().name;
    let all = versions(reader, namespace, &queue)?;
    let of = |kind: i32, versions: &[Option<VersionName>]| {
        let kind = TaskQueueType::try_from(kind).unwrap_or_default();
        waiting(reader, namespace, &queue, kind, versions)
    };
    if request.api_mode != DescribeTaskQueueMode::Enhanced as i32 {
        let TaskQueueTypeInfo { pollers, stats } = of(request.task_queue_type, &all)?;
        // Tasks have no ids here, so only the backlog is known.
        let task_queue_status = request.include_task_queue_status.then(|| TaskQueueStatus {
            backlog_count_hint: stats.unwrap_or_default().approximate_backlog_count,
            task_id_block: Some(TaskIdBlock::default()),
            ..TaskQueueStatus::default()
        });
        let described = DescribeTaskQueueResponse::default();
        return Ok(DescribeTaskQueueResponse { pollers, stats, task_queue_status, ..described });
    }
    let mut types: BTreeSet<i32> = request.task_queue_types.into_iter().collect();
    if types.is_empty() {
        types = [TaskQueueType::Workflow as i32, TaskQueueType::Activity as i32].into();
    }
    let selection = request.versions.unwrap_or_default();
    let mut builds: BTreeSet<String> = selection.build_ids.into_iter().collect();
    if builds.is_empty() || selection.unversioned || selection.all_active {
        builds.insert(String::new());
    }
    let mut response = DescribeTaskQueueResponse::default();
    for build in builds {
        frame::charge(types.len() * all.len() * TYPE_FUEL)
            .map_err(|stopped| ReadError::Refused(stopped.into()))?;
        // The empty build stands for the queue as a whole.
        let is_it = |version: &&Option<VersionName>| {
            build.is_empty() || version.as_ref().is_some_and(|version| version.build == build)
        };
        let versions: Vec<_> = all.iter().filter(is_it).cloned().collect();
        let mut info = TaskQueueVersionInfo::default();
        for kind in &types {
            info.types_info.insert(*kind, of(*kind, &versions)?);
        }
        if request.report_task_reachability {
            let reachability =
                if versions.is_empty() { Reach::Unreachable } else { Reach::Reachable };
            info.task_reachability = reachability as i32;
        }
        response.versions_info.insert(build, info);
    }
    Ok(response)
}
