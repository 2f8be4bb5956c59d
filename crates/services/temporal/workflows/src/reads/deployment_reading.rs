//! What members answer on worker deployments from their own state.

use crate::events::timestamp;
use crate::failure::{Code, Refusal};
use crate::names::{self, Line, Part, last_number, part};
use crate::reads::paging::Paging;
use crate::reads::reading::{ReadError, namespace_number as number};
use crate::records::{DeployedVersion, DeploymentRecord, RunRecord, VersionName};
use bytes::Bytes;
use prost::Message;
use std::collections::BTreeSet;
use store::after_prefix;
use structures::limits::DECISION_BYTES;
use structures::{Reader, frame};
use temporal_api::deployment::v1::worker_deployment_info::WorkerDeploymentVersionSummary;
use temporal_api::deployment::v1::{
    RoutingConfig, VersionDrainageInfo, WorkerDeploymentInfo, WorkerDeploymentVersionInfo,
    worker_deployment_version_info,
};
use temporal_api::enums::v1::{
    RoutingConfigUpdateState, TaskQueueType, VersionDrainageStatus as Drainage,
    VersioningBehavior as Behavior, WorkerDeploymentVersionStatus as Status,
};
use temporal_api::workflowservice::v1::describe_worker_deployment_version_response as described;
use temporal_api::workflowservice::v1::list_worker_deployments_response::WorkerDeploymentSummary;
use temporal_api::workflowservice::v1::{
    DescribeWorkerDeploymentResponse, DescribeWorkerDeploymentVersionRequest,
    DescribeWorkerDeploymentVersionResponse, ListWorkerDeploymentsResponse,
};

type Result<T> = std::result::Result<T, ReadError>;

fn decode(reader: &Reader, record: Bytes) -> Result<DeploymentRecord> {
    DeploymentRecord::decode(record).map_err(|_| reader.corrupt("a deployment").into())
}

fn find(reader: &Reader, namespace: u32, name: &str) -> Result<DeploymentRecord> {
    let Some(record) = reader.get(&names::deployment(namespace, name))? else {
        let text = format!("Worker Deployment {name:?} not found");
        return Err(ReadError::Refused(Refusal::new(Code::NotFound, text)));
    };
    decode(reader, record)
}

fn version(name: &str, build: &str) -> Option<VersionName> {
    let version = VersionName { deployment: name.to_owned(), build: build.to_owned() };
    (!build.is_empty()).then_some(version)
}

fn routing(name: &str, record: &DeploymentRecord) -> RoutingConfig {
    let (current, ramping) = (version(name, &record.current), version(name, &record.ramping));
    RoutingConfig {
        current_version: current.as_ref().map(VersionName::text).unwrap_or_default(),
        current_deployment_version: current.as_ref().map(VersionName::shown),
        ramping_version: ramping.as_ref().map(VersionName::text).unwrap_or_default(),
        ramping_deployment_version: ramping.as_ref().map(VersionName::shown),
        ramping_version_percentage: record.ramp_percent,
        current_version_changed_time: timestamp(record.current_since_ms),
        ramping_version_changed_time: timestamp(record.ramping_since_ms),
        ..RoutingConfig::default()
    }
}

/// The builds of a deployment with which open workflows have to stay, or may soon. If there are
/// too many workflows to tell, all of them.
fn pinned(
    reader: &Reader,
    namespace: u32,
    name: &str,
    deployment: &DeploymentRecord,
) -> Result<BTreeSet<String>> {
    let all = names::all_visible(namespace);
    let first_closed = [&all[..], &[1]].concat();
    let is_old =
        |version: &&DeployedVersion| version.was_current && version.build != deployment.current;
    let old: BTreeSet<String> =
        deployment.versions.iter().filter(is_old).map(|one| one.build.clone()).collect();
    let now_ms = reader.progress().time_ms;
    let is_recent = |version: &&DeployedVersion| now_ms < version.draining_until_ms;
    let recent = deployment.versions.iter().filter(is_old).filter(is_recent);
    let mut found: BTreeSet<String> = recent.map(|one| one.build.clone()).collect();
    for pair in reader.scan(&all, &first_closed) {
        if found == old || frame::fuel_left() < 2 * DECISION_BYTES {
            return Ok(old);
        }
        let run = last_number(&pair?.0);
        let Some(record) = reader.get(&part(namespace, run, Part::Run, 0))? else { continue };
        let record = RunRecord::decode(record).map_err(|_| reader.corrupt("a run"))?;
        let is_pinned = record.behavior == Behavior::Pinned as i32 && !record.is_unpinned;
        let own = record.pinned_to.or(record.version.filter(|_| is_pinned));
        found.extend(
            own.filter(|own| own.deployment == name && old.contains(&own.build))
                .map(|own| own.build),
        );
    }
    Ok(found)
}

fn status(record: &DeploymentRecord, of: &DeployedVersion, pinned: &BTreeSet<String>) -> Status {
    if record.current == of.build {
        Status::Current
    } else if record.is_ramping && record.ramping == of.build {
        Status::Ramping
    } else if !of.was_current {
        Status::Inactive
    } else if pinned.contains(&of.build) {
        Status::Draining
    } else {
        Status::Drained
    }
}

fn drainage(status: Status) -> Drainage {
    match status {
        Status::Draining => Drainage::Draining,
        Status::Drained => Drainage::Drained,
        _ => Drainage::Unspecified,
    }
}

fn summary(name: &str, of: &DeployedVersion, status: Status) -> WorkerDeploymentVersionSummary {
    let version = VersionName { deployment: name.to_owned(), build: of.build.clone() };
    WorkerDeploymentVersionSummary {
        version: version.text(),
        deployment_version: Some(version.shown()),
        status: status as i32,
        create_time: timestamp(of.created_ms),
        drainage_status: drainage(status) as i32,
        ..WorkerDeploymentVersionSummary::default()
    }
}

/// A deployment with its versions.
///
/// # Errors
/// If there is no such deployment.
pub fn describe(
    reader: &Reader,
    namespace: &str,
    name: &str,
) -> Result<DescribeWorkerDeploymentResponse> {
    let namespace = number(reader, namespace)?;
    let record = find(reader, namespace, name)?;
    let pinned = pinned(reader, namespace, name, &record)?;
    let mut version_summaries = Vec::new();
    for version in &record.versions {
        let status = status(&record, version, &pinned);
        version_summaries.push(summary(name, version, status));
    }
    let info = WorkerDeploymentInfo {
        name: name.to_owned(),
        version_summaries,
        create_time: timestamp(record.created_ms),
        routing_config: Some(routing(name, &record)),
        last_modifier_identity: record.changed_by.clone(),
        manager_identity: record.manager.clone(),
        routing_config_update_state: RoutingConfigUpdateState::Completed as i32,
    };
    Ok(DescribeWorkerDeploymentResponse {
        conflict_token: record.changed.to_be_bytes().to_vec().into(),
        worker_deployment_info: Some(info),
    })
}

/// One version, and the queues that its workers have asked.
///
/// # Errors
/// If there is no such version.
pub fn describe_version(
    reader: &Reader,
    request: &DescribeWorkerDeploymentVersionRequest,
) -> Result<DescribeWorkerDeploymentVersionResponse> {
    let namespace = number(reader, &request.namespace)?;
    let (name, build) = match &request.deployment_version {
        Some(version) => (version.deployment_name.as_str(), version.build_id.as_str()),
        None => request.version.split_once('.').unwrap_or_default(),
    };
    let record = find(reader, namespace, name)?;
    let Some(known) = record.versions.iter().find(|known| known.build == build) else {
        let text = format!("version {build:?} of Worker Deployment {name:?} not found");
        return Err(ReadError::Refused(Refusal::new(Code::NotFound, text)));
    };
    let status = status(&record, known, &pinned(reader, namespace, name, &record)?);
    let version = VersionName { deployment: name.to_owned(), build: build.to_owned() };
    let kind = |line: u32| match line {
        line if line == Line::ActivityTasks as u32 => TaskQueueType::Activity as i32,
        _ => TaskQueueType::Workflow as i32,
    };
    let queues = known.queues.iter().map(|queue| (queue.name.clone(), kind(queue.line)));
    let drained =
        VersionDrainageInfo { status: drainage(status) as i32, ..VersionDrainageInfo::default() };
    let info = WorkerDeploymentVersionInfo {
        version: version.text(),
        deployment_version: Some(version.shown()),
        deployment_name: name.to_owned(),
        status: status as i32,
        create_time: timestamp(known.created_ms),
        ramp_percentage: if status == Status::Ramping { record.ramp_percent } else { 0.0 },
        task_queue_infos: queues
            .clone()
            .map(|(name, r#type)| worker_deployment_version_info::VersionTaskQueueInfo {
                name,
                r#type,
            })
            .collect(),
        drainage_info: (drainage(status) != Drainage::Unspecified).then_some(drained),
        ..WorkerDeploymentVersionInfo::default()
    };
    let queue = |(name, r#type)| described::VersionTaskQueue { name, r#type, ..Default::default() };
    Ok(DescribeWorkerDeploymentVersionResponse {
        worker_deployment_version_info: Some(info),
        version_task_queues: queues.map(queue).collect(),
    })
}

/// The deployments of a namespace in the order of their names. `from` is empty or what the last
/// call returned; so is the end.
///
/// # Errors
/// If there is no such namespace.
pub fn list(
    reader: &Reader,
    namespace: &str,
    (from, count): (&Bytes, usize),
) -> Result<ListWorkerDeploymentsResponse> {
    let prefix = names::deployments(number(reader, namespace)?);
    let from = if from.starts_with(&prefix) { from.clone() } else { prefix.clone() };
    let (mut page, mut next_page_token) = (Paging::new(count), Bytes::new());
    for pair in reader.scan(&from, &after_prefix(&prefix)) {
        let (key, record) = pair?;
        let record = decode(reader, record)?;
        let name = String::from_utf8_lossy(&key[prefix.len()..]).into_owned();
        let summary = WorkerDeploymentSummary {
            create_time: timestamp(record.created_ms),
            routing_config: Some(routing(&name, &record)),
            name,
            ..WorkerDeploymentSummary::default()
        };
        if !page.goes_on() || !page.takes(summary) {
            next_page_token = key;
            break;
        }
    }
    Ok(ListWorkerDeploymentsResponse { worker_deployments: page.entries, next_page_token })
}
