//! Worker Deployments: the versions of workers that have asked for tasks, and which of them gets
//! new work.
//!
//! A version is known from its first poll on. Not here: what a run does with it (`routing`).

use crate::activities::activity;
use crate::exchange::Answer;
use crate::failure::{Code, Refusal, Result, invalid, not_found, refuse};
use crate::limits::{NAME_BYTES, TASK_TIMEOUT};
use crate::names::{self, Due, DueAt, Line, line};
use crate::queries;
use crate::records::{
    DeployedVersion, DeploymentRecord, QueuedTask, Rerouting, ServedQueue, VersionName,
};
use crate::runs::workflow_task;
use crate::versioning::routing::{self, line_of};
use crate::work::{Work, refund};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use store::after_prefix;
use structures::frame;
use temporal_api::deployment::v1::WorkerDeploymentVersion;
use temporal_api::workflowservice::v1::set_worker_deployment_manager_request::NewManagerIdentity;
use temporal_api::workflowservice::v1::{
    SetWorkerDeploymentCurrentVersionRequest, SetWorkerDeploymentCurrentVersionResponse,
    SetWorkerDeploymentManagerRequest, SetWorkerDeploymentManagerResponse,
    SetWorkerDeploymentRampingVersionRequest, SetWorkerDeploymentRampingVersionResponse,
};

/// Versions of one deployment, and queues of one version.
const VERSIONS_MAX: usize = 100;
const QUEUES_MAX: usize = 1000;
/// Tasks that one decision gives to other workers, and that it looks at; the next one goes on.
const MOVED_AT_ONCE: usize = 500;
const SEEN_AT_ONCE: usize = 2000;

impl VersionName {
    pub(crate) fn shown(&self) -> WorkerDeploymentVersion {
        WorkerDeploymentVersion {
            deployment_name: self.deployment.clone(),
            build_id: self.build.clone(),
        }
    }

    /// As older calls name a version.
    pub(crate) fn text(&self) -> String {
        format!("{}.{}", self.deployment, self.build)
    }
}

pub(crate) fn find(
    work: &Work<'_>,
    namespace: u32,
    name: &str,
) -> Result<Option<DeploymentRecord>> {
    let record = work.draft.get(&names::deployment(namespace, name))?;
    // Each activity of a task asks for it.
    record.inspect(refund).map(|record| work.decode(record, "a deployment")).transpose()
}

/// The deployment that decides which workers serve a queue: the last one of which a version became
/// current, or else the first that has asked.
pub(crate) fn queue_s_deployment(
    work: &Work<'_>,
    namespace: u32,
    queue: &str,
) -> Result<Option<String>> {
    let name = work.draft.get(&names::deployed_queue(namespace, queue))?;
    Ok(name.map(|name| String::from_utf8_lossy(&name).into_owned()))
}

/// Whether workers of a version have asked a queue for such tasks.
pub(crate) fn serves(
    work: &Work<'_>,
    namespace: u32,
    version: &VersionName,
    queue: &str,
    tasks: Line,
) -> Result<bool> {
    let deployment = find(work, namespace, &version.deployment)?.unwrap_or_default();
    let known = deployment.versions.iter().find(|known| known.build == version.build);
    let is_it = |one: &ServedQueue| one.name == queue && one.line == tasks as u32;
    Ok(known.is_some_and(|known| known.queues.iter().any(is_it)))
}

/// A worker that names its version asks a queue for tasks.
pub(crate) fn note(
    work: &mut Work<'_>,
    namespace: u32,
    version: &VersionName,
    queue: &str,
    tasks: Line,
) -> Result<()> {
    let name = &version.deployment;
    let mut deployment = find(work, namespace, name)?.unwrap_or_else(|| founded(work));
    let at = add_version(work, &mut deployment, version)?;
    let served = ServedQueue { name: queue.to_owned(), line: tasks as u32 };
    let queues = &mut deployment.versions[at].queues;
    if queues.contains(&served) {
        return Ok(());
    }
    // The worker would wait for tasks that go to others.
    if queues.len() >= QUEUES_MAX {
        let text = format!("the workers of a version serve at most {QUEUES_MAX} task queues");
        return Err(Refusal::new(Code::ResourceExhausted, text).into());
    }
    queues.push(served);
    work.put(names::deployment(namespace, name), &deployment);
    let by_queue = names::deployed_queue(namespace, queue);
    if work.draft.get(&by_queue)?.is_none() {
        work.draft.put(by_queue, Bytes::copy_from_slice(name.as_bytes()));
    }
    // Tasks that came before the queue's first versioned worker wait for those without a version.
    let gets_work = [&deployment.current, &deployment.ramping].contains(&&version.build);
    if gets_work && work.first(&line(namespace, queue, tasks))?.is_some() {
        reroute_all(work, namespace, name)?;
    }
    Ok(())
}

fn founded(work: &Work<'_>) -> DeploymentRecord {
    DeploymentRecord { created_ms: work.now_ms, changed: 1, ..DeploymentRecord::default() }
}

/// Adds a version unless the deployment has it. Returns its place among the others.
fn add_version(
    work: &Work<'_>,
    deployment: &mut DeploymentRecord,
    version: &VersionName,
) -> Result<usize> {
    let VersionName { deployment: name, build } = version;
    if name.is_empty() || build.is_empty() || name.len().max(build.len()) > NAME_BYTES {
        return invalid("a worker's version has the name of its deployment and a build id");
    }
    if let Some(at) = deployment.versions.iter().position(|known| known.build == *build) {
        return Ok(at);
    }
    forget_oldest(deployment);
    let (build, created_ms) = (build.clone(), work.now_ms);
    deployment.versions.push(DeployedVersion { build, created_ms, ..Default::default() });
    Ok(deployment.versions.len() - 1)
}

/// Makes room for a version. One that still has workers comes back with their next poll.
fn forget_oldest(deployment: &mut DeploymentRecord) {
    if deployment.versions.len() < VERSIONS_MAX {
        return;
    }
    let (current, ramping) = (&deployment.current, &deployment.ramping);
    let is_idle = |known: &DeployedVersion| known.build != *current && known.build != *ramping;
    if let Some(at) = deployment.versions.iter().position(is_idle) {
        deployment.versions.remove(at);
    }
}

/// The version that a caller chooses for new work.
struct Choice<'a> {
    deployment: &'a str,
    /// The build, or in older calls `deployment.build`. Both are empty for unversioned workers.
    build: &'a str,
    version: &'a str,
    conflict_token: &'a Bytes,
    identity: &'a str,
    /// Whether the version may be one of which no worker has asked for tasks yet.
    may_be_new: bool,
}

/// Both calls that choose a version have these fields.
macro_rules! choice {
    ($request:ident) => {
        Choice {
            deployment: &$request.deployment_name,
            build: &$request.build_id,
            version: &$request.version,
            conflict_token: &$request.conflict_token,
            identity: &$request.identity,
            may_be_new: $request.allow_no_pollers,
        }
    };
}

fn unknown<T>(name: &str) -> Result<T> {
    not_found(format!("Worker Deployment {name:?} not found"))
}

fn check_token(deployment: &DeploymentRecord, token: &Bytes) -> Result<()> {
    if !token.is_empty() && **token != deployment.changed.to_be_bytes() {
        return refuse(Code::FailedPrecondition, "conflict token mismatch");
    }
    Ok(())
}

/// What a caller wants to change: the deployment, and the build of one of its versions, or none.
fn chosen(
    work: &Work<'_>,
    namespace: u32,
    choice: &Choice<'_>,
) -> Result<(DeploymentRecord, String)> {
    let name = choice.deployment;
    let of_version = choice.version.strip_prefix(name).and_then(|rest| rest.strip_prefix('.'));
    let build = if choice.build.is_empty() { of_version.unwrap_or_default() } else { choice.build };
    let mut deployment = match find(work, namespace, name)? {
        Some(deployment) => deployment,
        None if choice.may_be_new && !build.is_empty() => founded(work),
        None => return unknown(name),
    };
    check_token(&deployment, choice.conflict_token)?;
    if !["", choice.identity].contains(&deployment.manager.as_str()) {
        let text = format!("only its manager {:?} may change the deployment", deployment.manager);
        return refuse(Code::FailedPrecondition, text);
    }
    if !build.is_empty() {
        if !choice.may_be_new && deployment.versions.iter().all(|known| known.build != build) {
            let text = format!("no worker of version {build:?} has asked for tasks");
            return refuse(Code::FailedPrecondition, text);
        }
        let version = VersionName { deployment: name.to_owned(), build: build.to_owned() };
        let at = add_version(work, &mut deployment, &version)?;
        deployment.versions[at].was_current = true;
    }
    Ok((deployment, build.to_owned()))
}

/// Names the only identity that may choose a deployment's versions, or lets all do so again.
pub(crate) fn set_manager(
    work: &mut Work<'_>,
    namespace: u32,
    request: SetWorkerDeploymentManagerRequest,
) -> Result<Answer> {
    if !work.has_level_5() {
        return refuse(
            Code::Unimplemented,
            "deployments have managers once all nodes are upgraded",
        );
    }
    let name = &request.deployment_name;
    let Some(mut deployment) = find(work, namespace, name)? else { return unknown(name) };
    check_token(&deployment, &request.conflict_token)?;
    let manager = match request.new_manager_identity {
        Some(NewManagerIdentity::ManagerIdentity(manager)) => manager,
        Some(NewManagerIdentity::Self_(true)) => request.identity.clone(),
        _ => return invalid("the request names no manager"),
    };
    if manager.len() > NAME_BYTES {
        return invalid(format!("a manager's identity has at most {NAME_BYTES} bytes"));
    }
    let previous_manager_identity = std::mem::replace(&mut deployment.manager, manager);
    let conflict_token = change(work, namespace, name, deployment, request.identity)?;
    Ok(Answer::of(&SetWorkerDeploymentManagerResponse {
        conflict_token,
        previous_manager_identity,
    }))
}

/// Writes a deployment, and has its tasks wait for the right workers.
fn change(
    work: &mut Work<'_>,
    namespace: u32,
    name: &str,
    mut deployment: DeploymentRecord,
    identity: String,
) -> Result<Bytes> {
    (deployment.changed, deployment.changed_by) = (work.number(), identity);
    let token = deployment.changed.to_be_bytes().to_vec().into();
    work.put(names::deployment(namespace, name), &deployment);
    reroute_all(work, namespace, name)?;
    Ok(token)
}

/// A version may have lost its new work. Its workers can still have the first task of a run, which
/// is pinned only when that task ends, so the version is not drained for the time of a task.
fn begin_drainage(
    work: &mut Work<'_>,
    namespace: u32,
    name: &str,
    deployment: &mut DeploymentRecord,
    build: &str,
) {
    let version = deployment.versions.iter_mut().find(|version| version.build == build);
    let Some(version) = version.filter(|_| work.has_level_5()) else { return };
    version.draining_until_ms = work.now_ms + TASK_TIMEOUT.as_millis() as u64;
    // Readers know the date of the last decision, so there has to be one then.
    let (at_ms, id) = (version.draining_until_ms, work.number());
    let due = DueAt { at_ms, namespace, run: 0, due: Due::Deployment, id };
    work.put(due.name(), &Rerouting { deployment: name.to_owned(), from: Bytes::new() });
}

fn named(name: &str, build: &str) -> Option<WorkerDeploymentVersion> {
    let version = VersionName { deployment: name.to_owned(), build: build.to_owned() };
    (!build.is_empty()).then(|| version.shown())
}

/// Chooses the version that gets new work. An empty one stands for workers without a version.
pub(crate) fn set_current(
    work: &mut Work<'_>,
    namespace: u32,
    request: SetWorkerDeploymentCurrentVersionRequest,
) -> Result<Answer> {
    let name = &request.deployment_name;
    let (mut deployment, build) = chosen(work, namespace, &choice!(request))?;
    let before = std::mem::replace(&mut deployment.current, build.clone());
    begin_drainage(work, namespace, name, &mut deployment, &before);
    deployment.current_since_ms = work.now_ms;
    let mut others = BTreeSet::new();
    for version in deployment.versions.iter().filter(|version| version.build == build) {
        for queue in &version.queues {
            others.extend(queue_s_deployment(work, namespace, &queue.name)?);
            let by_queue = names::deployed_queue(namespace, &queue.name);
            work.draft.put(by_queue, Bytes::copy_from_slice(name.as_bytes()));
        }
    }
    if deployment.is_ramping && deployment.ramping == build {
        (deployment.is_ramping, deployment.ramp_percent) = (false, 0.0);
        deployment.ramping.clear();
    }
    let conflict_token = change(work, namespace, name, deployment, request.identity)?;
    // Tasks wait for workers of the deployment that has served their queue so far.
    for other in others.iter().filter(|other| *other != name) {
        reroute_all(work, namespace, other)?;
    }
    Ok(Answer::of(&SetWorkerDeploymentCurrentVersionResponse {
        conflict_token,
        previous_version: named(name, &before)
            .map_or_else(String::new, |_| format!("{name}.{before}")),
        previous_deployment_version: named(name, &before),
    }))
}

/// Chooses a version that gets a share of new work, or ends that.
pub(crate) fn set_ramping(
    work: &mut Work<'_>,
    namespace: u32,
    request: SetWorkerDeploymentRampingVersionRequest,
) -> Result<Answer> {
    if !(0.0..=100.0).contains(&request.percentage) {
        return invalid("Percentage must be between 0 and 100 (inclusive)");
    }
    let name = &request.deployment_name;
    let (mut deployment, build) = chosen(work, namespace, &choice!(request))?;
    if !build.is_empty() && build == deployment.current {
        let text = format!("version {build:?} is the current one already");
        return Err(Refusal::new(Code::FailedPrecondition, text).into());
    }
    let before = std::mem::replace(&mut deployment.ramping, build.clone());
    begin_drainage(work, namespace, name, &mut deployment, &before);
    let previous_percentage = std::mem::replace(&mut deployment.ramp_percent, request.percentage);
    // Workers without a version can be ramped to, too; at 0 that ends the ramp.
    deployment.is_ramping = !build.is_empty() || request.percentage > 0.0;
    if before != build {
        deployment.ramping_since_ms = work.now_ms;
    }
    let conflict_token = change(work, namespace, name, deployment, request.identity)?;
    Ok(Answer::of(&SetWorkerDeploymentRampingVersionResponse {
        conflict_token,
        previous_version: named(name, &before)
            .map_or_else(String::new, |_| format!("{name}.{before}")),
        previous_deployment_version: named(name, &before),
        previous_percentage,
    }))
}

/// Has the tasks of a deployment that wait for the wrong workers wait for the right ones.
fn reroute_all(work: &mut Work<'_>, namespace: u32, name: &str) -> Result<()> {
    reroute(work, namespace, Rerouting { deployment: name.to_owned(), from: Bytes::new() })
}

/// As [`reroute_all`], from a task on. What is left after some of them is for the next decision.
pub(crate) fn reroute(work: &mut Work<'_>, namespace: u32, mut next: Rerouting) -> Result<()> {
    let Some(deployment) = find(work, namespace, &next.deployment)? else { return Ok(()) };
    let (mut seen, mut moved) = (0, 0);
    for (tasks, (queue, place)) in lines(namespace, &next.deployment, &deployment)? {
        let (from, end) = (next.from.clone().max(tasks.clone()), after_prefix(&tasks));
        let found: Vec<_> = work.draft.scan(&from, &end).take(SEEN_AT_ONCE + 1 - seen).collect();
        for pair in found {
            let (name, record) = pair?;
            let is_full = seen != 0 && work.is_full();
            if seen == SEEN_AT_ONCE || moved == MOVED_AT_ONCE || is_full {
                next.from = name;
                let (at_ms, id) = (work.now_ms, work.number());
                let due = DueAt { at_ms, namespace, run: 0, due: Due::Deployment, id };
                work.put(due.name(), &next);
                return Ok(());
            }
            let task: QueuedTask = work.decode(record, "a task in a queue")?;
            moved += usize::from(redirect(work, namespace, (&queue, &place), &task)?);
            seen += 1;
        }
    }
    Ok(())
}

/// The lines in which tasks of a deployment can wait, in the order of their records, each with its
/// queue and as what it is named there.
fn lines(
    namespace: u32,
    name: &str,
    deployment: &DeploymentRecord,
) -> Result<BTreeMap<Bytes, (String, String)>> {
    let mut lines = BTreeMap::new();
    let queues = deployment.versions.iter().flat_map(|version| &version.queues);
    let queues: BTreeMap<_, _> = queues.map(|queue| ((&queue.name, queue.line), queue)).collect();
    for queue in queues.into_values() {
        frame::charge(deployment.versions.len() * queue.name.len())?;
        let is_workflow = queue.line == Line::WorkflowTasks as u32;
        let kind = if is_workflow { Line::WorkflowTasks } else { Line::ActivityTasks };
        let versions = deployment.versions.iter().map(|version| {
            Some(VersionName { deployment: name.to_owned(), build: version.build.clone() })
        });
        for version in versions.chain([None]) {
            let place = line_of(&queue.name, version.as_ref());
            lines.insert(line(namespace, &place, kind), (queue.name.clone(), place));
        }
    }
    Ok(lines)
}

/// Takes a task out of a line if it belongs into another one, and offers it again.
fn redirect(
    work: &mut Work<'_>,
    namespace: u32,
    (queue, place): (&str, &str),
    task: &QueuedTask,
) -> Result<bool> {
    let Some(mut run) = work.open(namespace, task.run)? else { return Ok(false) };
    let is_activity = task.scheduled_event_id != 0;
    let version = if is_activity {
        routing::of_activity(work, &run, queue)?
    } else {
        routing::of_workflow(work, &run)?
    };
    let is_wrong = line_of(queue, version.as_ref()) != place;
    if is_wrong && task.query != 0 {
        queries::withdraw(work, &run, task.query)?;
        queries::ask(work, &mut run)?;
    } else if is_wrong && is_activity {
        if let Some(mut activity) = activity::find(work, &run, task.scheduled_event_id)? {
            activity::withdraw(work, &run, &mut activity);
            activity::offer(work, &mut run, task.scheduled_event_id, activity)?;
        }
    } else if is_wrong {
        workflow_task::give_back(work, &mut run)?;
    }
    work.keep(run);
    Ok(is_wrong)
}
