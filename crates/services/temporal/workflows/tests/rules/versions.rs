//! Which version of workers gets the tasks of a workflow.

use crate::callers::child;
use crate::dates::every_ten_seconds;
use crate::operators::reset;
use crate::server::{Server, queue, start};
use crate::{activity, complete, signal};
use temporal_api::command::v1::Command;
use temporal_api::command::v1::command::Attributes;
use temporal_api::common::v1::{Memo, Payload};
use temporal_api::deployment::v1::{WorkerDeploymentOptions, WorkerDeploymentVersion};
use temporal_api::enums::v1::{
    ScheduleOverlapPolicy, VersioningBehavior as Behavior, WorkerDeploymentVersionStatus as Status,
    WorkerVersioningMode,
};
use temporal_api::schedule::v1::schedule_action::Action;
use temporal_api::workflow::v1::post_reset_operation::{
    SignalWorkflow, UpdateWorkflowOptions, Variant,
};
use temporal_api::workflow::v1::{
    PostResetOperation, VersioningOverride, WorkflowExecutionOptions, versioning_override,
};
use temporal_api::workflowservice::v1::*;
use workflows::{Ask, Call, GivenKind, deployment_reading};

/// A build of the deployment `shop`, or of another one: `name/build`.
fn version(build: &str) -> Option<WorkerDeploymentOptions> {
    let (name, build) = build.split_once('/').unwrap_or(("shop", build));
    Some(WorkerDeploymentOptions {
        deployment_name: name.to_owned(),
        build_id: build.to_owned(),
        worker_versioning_mode: WorkerVersioningMode::Versioned as i32,
    })
}

fn pinned_to(build: &str) -> Option<VersioningOverride> {
    let chosen = versioning_override::PinnedOverride {
        behavior: versioning_override::PinnedOverrideBehavior::Pinned as i32,
        version: Some(WorkerDeploymentVersion {
            deployment_name: "shop".to_owned(),
            build_id: build.to_owned(),
        }),
    };
    Some(VersioningOverride {
        r#override: Some(versioning_override::Override::Pinned(chosen)),
        ..VersioningOverride::default()
    })
}

impl Server {
    fn poll_as(&mut self, build: &str) -> Option<PollWorkflowTaskQueueResponse> {
        self.poll_queue_as("q", build)
    }

    fn poll_queue_as(&mut self, name: &str, build: &str) -> Option<PollWorkflowTaskQueueResponse> {
        let request = PollWorkflowTaskQueueRequest {
            namespace: "default".to_owned(),
            task_queue: queue(name),
            deployment_options: version(build),
            ..Default::default()
        };
        let answer = self.ask(Call::PollWorkflowTask, &request, Ask::default());
        assert_eq!(answer.text, "");
        answer.given.first().and_then(|given| self.workflow_task(given))
    }

    fn finish_as(
        &mut self,
        build: &str,
        task: &PollWorkflowTaskQueueResponse,
        behavior: Behavior,
        commands: Vec<Attributes>,
    ) {
        let command = |attributes| Command { attributes: Some(attributes), ..Command::default() };
        let request = RespondWorkflowTaskCompletedRequest {
            namespace: "default".to_owned(),
            task_token: task.task_token.clone(),
            commands: commands.into_iter().map(command).collect(),
            deployment_options: version(build),
            versioning_behavior: behavior as i32,
            ..Default::default()
        };
        assert_eq!(self.ask(Call::CompleteWorkflowTask, &request, Ask::default()).code, 0);
    }

    fn set_current(&mut self, build: &str) {
        let WorkerDeploymentOptions { deployment_name, build_id, .. } =
            version(build).expect("it has one");
        let request = SetWorkerDeploymentCurrentVersionRequest {
            namespace: "default".to_owned(),
            deployment_name,
            build_id,
            ..Default::default()
        };
        self.done::<SetWorkerDeploymentCurrentVersionResponse>(Call::SetCurrentVersion, &request);
    }

    fn tell(&mut self, id: &str, request_id: &str) {
        self.done::<SignalWorkflowExecutionResponse>(Call::Signal, &signal(id, request_id));
    }
}

#[test]
fn new_work_and_unpinned_workflows_follow_the_current_version() {
    let mut server = Server::new();
    assert_eq!(server.poll_as("1"), None);
    assert_eq!(server.poll_as("2"), None);
    server.start("a");
    server.start("b");
    let seen = server.reader().progress().number;
    server.set_current("1");
    let served = server.served(seen);
    assert_eq!(served.len(), 1, "the worker that waits gets one of them");
    let first = server.workflow_task(&served[0].given[0]).expect("it is there");
    let second = server.poll_as("1").expect("and now the other");
    server.finish_as("1", &first, Behavior::AutoUpgrade, Vec::new());
    server.finish_as("1", &second, Behavior::Pinned, Vec::new());

    server.set_current("2");
    let seen = server.reader().progress().number;
    server.tell("a", "1");
    let served = server.served(seen);
    let task = server.workflow_task(&served[0].given[0]).expect("version 2 has waited");
    assert_eq!(task.history.expect("it has one").events[0].event_id, 1, "it knows nothing yet");
    server.tell("b", "1");
    assert_eq!(server.poll_as("2"), None, "it is pinned");
    let pinned = server.poll_as("1").expect("to version 1");
    server.finish_as("1", &pinned, Behavior::Pinned, vec![complete()]);

    let statuses = |server: &Server| -> Vec<Status> {
        let found = deployment_reading::describe(&server.reader(), "default", "shop");
        let info = found.expect("it is known").worker_deployment_info.expect("it is described");
        info.version_summaries.iter().map(|one| one.status()).collect()
    };
    assert_eq!(statuses(&server), [Status::Draining, Status::Current], "a task may still pin");
    server.pass(10);
    assert_eq!(statuses(&server), [Status::Drained, Status::Current]);
}

#[test]
fn a_queue_can_go_over_to_another_deployment() {
    let mut server = Server::new();
    assert_eq!(server.poll_as("1"), None);
    server.set_current("1");
    assert_eq!(server.poll_as("store/1"), None);
    let seen = server.reader().progress().number;
    server.start("a");
    server.start("b");
    assert_eq!(server.served(seen).len(), 1, "the other one waits for shop");
    server.set_current("store/1");
    assert_eq!(server.served(seen).len(), 2, "until store serves the queue");
}

#[test]
fn a_caller_can_choose_a_version() {
    let mut server = Server::new();
    assert_eq!(server.poll_as("1"), None);
    assert_eq!(server.poll_as("2"), None);
    server.set_current("1");
    let request =
        StartWorkflowExecutionRequest { versioning_override: pinned_to("2"), ..start("a") };
    let seen = server.reader().progress().number;
    server.done::<StartWorkflowExecutionResponse>(Call::StartWorkflow, &request);
    assert_eq!(server.poll_as("1"), None);
    let served = server.served(seen);
    let task = server.workflow_task(&served[0].given[0]).expect("version 2 has it");
    server.finish_as("2", &task, Behavior::AutoUpgrade, Vec::new());
    let unset = UpdateWorkflowExecutionOptionsRequest {
        namespace: "default".to_owned(),
        workflow_execution: task.workflow_execution,
        update_mask: Some(prost_types::FieldMask { paths: vec!["versioning_override".to_owned()] }),
        ..Default::default()
    };
    server.done::<UpdateWorkflowExecutionOptionsResponse>(Call::UpdateWorkflowOptions, &unset);
    let seen = server.reader().progress().number;
    server.tell("a", "1");
    assert_eq!(server.served(seen).len(), 1, "version 1 gets it, since it waits");
    assert_eq!(server.poll_as("2"), None);
}

#[test]
fn a_parent_and_a_schedule_can_choose_a_version() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    let mut command = child("b");
    if let Attributes::StartChildWorkflowExecutionCommandAttributes(child) = &mut command {
        child.versioning_override = pinned_to("2");
    }
    server.complete(&task, vec![command]);
    let mut create = every_ten_seconds(ScheduleOverlapPolicy::Skip);
    let action =
        create.schedule.as_mut().and_then(|schedule| schedule.action.as_mut()?.action.as_mut());
    let Action::StartWorkflow(info) = action.expect("it has one");
    info.versioning_override = pinned_to("3");
    server.done::<()>(Call::CreateSchedule, &create);
    server.pass(10);
    for (build, name) in [("2", "Part"), ("3", "Order")] {
        let task = server.poll_as(build).expect("it is pinned");
        assert_eq!(task.workflow_type.expect("it has one").name, name);
    }
}

#[test]
fn a_reset_keeps_the_chosen_version_unless_its_operations_change_it() {
    let mut server = Server::new();
    let request =
        StartWorkflowExecutionRequest { versioning_override: pinned_to("2"), ..start("a") };
    server.done::<StartWorkflowExecutionResponse>(Call::StartWorkflow, &request);
    let task = server.poll_as("2").expect("it is pinned");
    server.finish_as("2", &task, Behavior::AutoUpgrade, Vec::new());
    server.done::<ResetWorkflowExecutionResponse>(Call::Reset, &reset(4, "1"));
    assert!(server.poll_as("2").is_some());

    let options =
        WorkflowExecutionOptions { versioning_override: pinned_to("3"), ..Default::default() };
    let variants = [
        Variant::UpdateWorkflowOptions(UpdateWorkflowOptions {
            workflow_execution_options: Some(options),
            update_mask: Some(prost_types::FieldMask {
                paths: vec!["versioning_override".to_owned()],
            }),
        }),
        Variant::SignalWorkflow(SignalWorkflow {
            signal_name: "go".to_owned(),
            ..Default::default()
        }),
    ];
    let post_reset_operations =
        variants.map(|one| PostResetOperation { variant: Some(one) }).into();
    let request = ResetWorkflowExecutionRequest { post_reset_operations, ..reset(4, "2") };
    server.done::<ResetWorkflowExecutionResponse>(Call::Reset, &request);
    let added = ["workflow_execution_options_updated", "workflow_execution_signaled"];
    assert_eq!(server.history("a", "")[4..6], added);
    assert!(server.poll_as("3").is_some());
}

#[test]
fn a_ramp_gives_a_share_to_the_next_version() {
    let mut server = Server::new();
    assert_eq!(server.poll_as("1"), None);
    assert_eq!(server.poll_as("2"), None);
    server.set_current("1");
    let ramp = |percentage| SetWorkerDeploymentRampingVersionRequest {
        namespace: "default".to_owned(),
        deployment_name: "shop".to_owned(),
        build_id: "2".to_owned(),
        percentage,
        ..Default::default()
    };
    let half: SetWorkerDeploymentRampingVersionResponse =
        server.done(Call::SetRampingVersion, &ramp(50.0));
    let stale = SetWorkerDeploymentRampingVersionRequest {
        conflict_token: bytes::Bytes::from_static(b"12345678"),
        ..ramp(100.0)
    };
    assert_eq!(server.ask(Call::SetRampingVersion, &stale, Ask::default()).code, 9);
    assert!(!half.conflict_token.is_empty());
    let seen = server.reader().progress().number;
    for id in 0..20 {
        server.start(&format!("w{id}"));
    }
    let waited = server.served(seen).len();
    let mut shares = [0, 0];
    for (share, build) in shares.iter_mut().zip(["1", "2"]) {
        while server.poll_as(build).is_some() {
            *share += 1;
        }
    }
    assert_eq!(shares[0] + shares[1] + waited, 20);
    assert!(shares[0] > 2 && shares[1] > 2, "{shares:?}");
}

/// Trap: tasks that already wait for the right workers count as well, and are looked at again.
#[test]
fn activities_follow_a_new_version_behind_many_large_workflows() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    assert_eq!(server.complete(&task, vec![activity("1")]).code, 0);
    assert_eq!(server.poll_as("1"), None);
    let request = PollActivityTaskQueueRequest {
        namespace: "default".to_owned(),
        task_queue: queue("q"),
        deployment_options: version("1"),
        ..Default::default()
    };
    assert_eq!(server.ask(Call::PollActivityTask, &request, Ask::default()).given, []);
    let large = Payload { data: vec![7; 200 << 10].into(), ..Payload::default() };
    let memo = Some(Memo { fields: [("large".to_owned(), large)].into() });
    for id in 0..60 {
        let request =
            StartWorkflowExecutionRequest { memo: memo.clone(), ..start(&format!("w{id}")) };
        server.done::<StartWorkflowExecutionResponse>(Call::StartWorkflow, &request);
    }
    let seen = server.reader().progress().number;
    server.set_current("1");
    server.pass(0);
    server.pass(0);
    let given = server.served(seen).into_iter().flat_map(|served| served.given);
    let activities = given.filter(|given| given.kind == GivenKind::Activity as i32);
    assert_eq!(activities.count(), 1, "its worker has waited");
}

#[test]
#[ignore = "processes"]
fn two_deployments_can_have_many_tasks_to_move_at_once() {
    let mut server = Server::new();
    assert_eq!(server.poll_as("1"), None);
    assert_eq!(server.poll_queue_as("r", "store/1"), None);
    server.set_current("1");
    server.set_current("store/1");
    for id in 0..602 {
        server.start(&format!("q{id}"));
        let request =
            StartWorkflowExecutionRequest { task_queue: queue("r"), ..start(&format!("r{id}")) };
        server.done::<StartWorkflowExecutionResponse>(Call::StartWorkflow, &request);
    }
    // It takes over the other one's queue, too.
    assert_eq!(server.poll_as("store/2"), None);
    assert_eq!(server.poll_queue_as("r", "store/2"), None);
    server.set_current("store/2");
    server.pass(0);
    for name in ["q", "r"] {
        let count = (0..).take_while(|_| server.poll_queue_as(name, "store/2").is_some()).count();
        assert_eq!(count, 600, "of {name}; workers have waited for two");
    }
}

fn choice(build: &str, identity: &str) -> SetWorkerDeploymentCurrentVersionRequest {
    SetWorkerDeploymentCurrentVersionRequest {
        namespace: "default".to_owned(),
        deployment_name: "shop".to_owned(),
        build_id: build.to_owned(),
        identity: identity.to_owned(),
        allow_no_pollers: true,
        ..Default::default()
    }
}

#[test]
fn a_version_can_be_chosen_before_its_first_worker_comes() {
    let mut server = Server::new();
    server.done::<()>(Call::SetCurrentVersion, &choice("1", ""));
    let request = DescribeWorkerDeploymentVersionRequest {
        namespace: "default".to_owned(),
        version: "shop.1".to_owned(),
        ..Default::default()
    };
    let described = deployment_reading::describe_version(&server.reader(), &request);
    let info = described.expect("it is known").worker_deployment_version_info.unwrap_or_default();
    assert_eq!((info.status(), info.drainage_info), (Status::Current, None));
    server.start("a");
    assert!(server.poll_as("1").is_some(), "its first worker gets what has waited");
}

#[test]
fn only_its_manager_chooses_the_version_of_a_deployment() {
    use set_worker_deployment_manager_request::NewManagerIdentity;
    let mut server = Server::new();
    server.done::<()>(Call::SetCurrentVersion, &choice("1", ""));
    let request = SetWorkerDeploymentManagerRequest {
        namespace: "default".to_owned(),
        deployment_name: "shop".to_owned(),
        identity: "controller".to_owned(),
        new_manager_identity: Some(NewManagerIdentity::Self_(true)),
        ..Default::default()
    };
    server.done::<()>(Call::SetDeploymentManager, &request);
    assert_eq!(server.ask(Call::SetCurrentVersion, &choice("2", "other"), Ask::default()).code, 9);
    server.done::<()>(Call::SetCurrentVersion, &choice("2", "controller"));
}

/// Go's SDK does not know the event, and fails each task of the run unless it may ignore it.
#[test]
fn workers_may_ignore_that_the_options_of_a_run_have_changed() {
    let mut server = Server::new();
    server.start("a");
    let request = UpdateWorkflowExecutionOptionsRequest {
        namespace: "default".to_owned(),
        workflow_execution: crate::callers::named("a"),
        update_mask: Some(prost_types::FieldMask { paths: vec!["versioning_override".to_owned()] }),
        ..Default::default()
    };
    server.done::<()>(Call::UpdateWorkflowOptions, &request);
    let events = server.poll().0.and_then(|task| task.history).expect("it is scheduled").events;
    let may_ignore: Vec<bool> = events.iter().map(|event| event.worker_may_ignore).collect();
    assert_eq!(may_ignore, [false, false, true, false]);
}
