//! Worker Versioning: which workers get the tasks of a run.
//!
//! Workers that name their version wait in lines of their own, so a task is for one version, or for
//! those without any. A pinned run stays with the version that has begun it. All others follow what
//! their queue's deployment says now (`deployments`).

use crate::failure::{Result, invalid};
use crate::names::Line;
use crate::records::{DeploymentRecord, RunRecord, VersionName};
use crate::runs::run::Run;
use crate::schedules::calendar::hash;
use crate::versioning::deployments::{self, queue_s_deployment};
use crate::work::Work;
use temporal_api::deployment::v1::{WorkerDeploymentOptions, WorkerDeploymentVersion};
use temporal_api::enums::v1::{
    ContinueAsNewVersioningBehavior as Wish, VersioningBehavior as Behavior,
    WorkerVersioningMode as Mode,
};
use temporal_api::workflow::v1::VersioningOverride;
use temporal_api::workflow::v1::versioning_override::Override;

/// The version of a worker, if it names one.
pub(crate) fn version_of(options: Option<&WorkerDeploymentOptions>) -> Option<VersionName> {
    let options = options?;
    let names_it = options.worker_versioning_mode == Mode::Versioned as i32;
    names_it.then(|| VersionName {
        deployment: options.deployment_name.clone(),
        build: options.build_id.clone(),
    })
}

/// The line of a queue for workers of a version. No name of a queue has such a letter.
pub(crate) fn line_of(queue: &str, version: Option<&VersionName>) -> String {
    match version {
        Some(version) => format!("{queue}\0{}\0{}", version.deployment, version.build),
        None => queue.to_owned(),
    }
}

/// With which version a new run begins.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Course {
    /// The pinned run before it, or its parent, has this one.
    pub(crate) inherited: Option<VersionName>,
    /// See `RunRecord`.
    pub(crate) pinned_to: Option<VersionName>,
    pub(crate) is_unpinned: bool,
    pub(crate) begins_on_ramp: bool,
}

impl Course {
    /// What a caller or an operator has chosen.
    pub(crate) fn chosen(said: Option<&VersioningOverride>) -> Result<Course> {
        let Some(said) = said else { return Ok(Course::default()) };
        let pinned = |version: Option<WorkerDeploymentVersion>| match version {
            Some(version) if !version.build_id.is_empty() => {
                let (deployment, build) = (version.deployment_name, version.build_id);
                let pinned_to = Some(VersionName { deployment, build });
                Ok(Course { pinned_to, ..Course::default() })
            }
            _ => invalid("a pinned versioning override needs a version"),
        };
        match &said.r#override {
            Some(Override::Pinned(one)) => return pinned(one.version.clone()),
            Some(Override::AutoUpgrade(true)) => {
                return Ok(Course { is_unpinned: true, ..Course::default() });
            }
            Some(Override::OneTime(_)) => return invalid("one-time overrides are not supported"),
            _ => {}
        }
        // As older SDKs say it.
        match Behavior::try_from(said.behavior).unwrap_or_default() {
            Behavior::Pinned => {
                let (name, build) = said.pinned_version.split_once('.').unwrap_or_default();
                pinned(Some(WorkerDeploymentVersion {
                    deployment_name: name.to_owned(),
                    build_id: build.to_owned(),
                }))
            }
            Behavior::AutoUpgrade => Ok(Course { is_unpinned: true, ..Course::default() }),
            Behavior::Unspecified => Ok(Course::default()),
        }
    }

    pub(crate) fn set(self, record: &mut RunRecord) {
        record.behavior = if self.inherited.is_some() { Behavior::Pinned as i32 } else { 0 };
        record.version = self.inherited;
        (record.pinned_to, record.is_unpinned) = (self.pinned_to, self.is_unpinned);
        record.begins_on_ramp = self.begins_on_ramp;
    }

    /// Of the run that follows another one. That one can say that it wants another version
    /// (`ContinueAsNewVersioningBehavior`).
    pub(crate) fn after(before: &Run, wish: i32) -> Course {
        let wish = Wish::try_from(wish).unwrap_or_default();
        let stays = wish == Wish::Unspecified && is_pinned(before);
        Course {
            inherited: before.record.version.clone().filter(|_| stays),
            pinned_to: before.record.pinned_to.clone(),
            is_unpinned: before.record.is_unpinned,
            begins_on_ramp: wish == Wish::UseRampingVersion,
        }
    }

    /// Children of a pinned run are with its version, if that serves their queue.
    pub(crate) fn of_child(work: &Work<'_>, parent: &Run, queue: &str) -> Result<Course> {
        let own = parent.record.pinned_to.as_ref().or(parent.record.version.as_ref());
        let Some(version) = own.filter(|_| is_pinned(parent)) else { return Ok(Course::default()) };
        let serves =
            deployments::serves(work, parent.namespace, version, queue, Line::WorkflowTasks)?;
        Ok(Course { inherited: serves.then_some(version.clone()), ..Course::default() })
    }
}

/// Whether an operator's word or the workflow itself keeps a run with its version.
pub(crate) fn is_pinned(run: &Run) -> bool {
    run.record.pinned_to.is_some()
        || !run.record.is_unpinned && run.record.behavior == Behavior::Pinned as i32
}

/// The version for new tasks of a deployment's queues. Each workflow is always on the same side of
/// a ramp.
fn version_now(deployment: &DeploymentRecord, name: &str, workflow: &str) -> Option<VersionName> {
    let share = (hash(workflow.bytes()) % 10_000) as f32 / 100.0;
    let is_ramped = deployment.is_ramping && share < deployment.ramp_percent;
    let build = if is_ramped { &deployment.ramping } else { &deployment.current };
    let version = VersionName { deployment: name.to_owned(), build: build.clone() };
    (!build.is_empty()).then_some(version)
}

/// Which version the deployment of a run's queue wants now, if it has any.
fn wanted(work: &Work<'_>, run: &Run, queue: &str) -> Result<Option<VersionName>> {
    let Some(name) = queue_s_deployment(work, run.namespace, queue)? else { return Ok(None) };
    let Some(deployment) = deployments::find(work, run.namespace, &name)? else { return Ok(None) };
    if run.record.begins_on_ramp && deployment.is_ramping && run.record.last_started_event_id == 0 {
        let build = deployment.ramping;
        return Ok((!build.is_empty()).then_some(VersionName { deployment: name, build }));
    }
    Ok(version_now(&deployment, &name, &run.record.workflow))
}

/// Which workers get the run's next workflow task.
pub(crate) fn of_workflow(work: &Work<'_>, run: &Run) -> Result<Option<VersionName>> {
    if let Some(version) = &run.record.pinned_to {
        return Ok(Some(version.clone()));
    }
    if is_pinned(run) && run.record.version.is_some() {
        return Ok(run.record.version.clone());
    }
    wanted(work, run, &run.record.queue)
}

/// Which workers get an activity: those of its run's version, if they serve its queue.
pub(crate) fn of_activity(work: &Work<'_>, run: &Run, queue: &str) -> Result<Option<VersionName>> {
    let own = run.record.pinned_to.as_ref().or(run.record.version.as_ref());
    if let Some(version) = own
        && deployments::serves(work, run.namespace, version, queue, Line::ActivityTasks)?
    {
        return Ok(Some(version.clone()));
    }
    wanted(work, run, queue)
}

/// Whether a pinned run would be with another version if it began now.
pub(crate) fn has_other_target(work: &Work<'_>, run: &Run) -> Result<bool> {
    if !is_pinned(run) || run.record.version.is_none() {
        return Ok(false);
    }
    Ok(wanted(work, run, &run.record.queue)? != run.record.version)
}
