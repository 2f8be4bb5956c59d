//! Updates before the first task of a run, and what passes from a run to the next one, to its
//! children and activities, and to its parent.

use crate::callers::{answer_update_and, child, update};
use crate::server::{Server, start};
use crate::{activity, complete, events_of, seconds, timer};
use temporal_api::command::v1::Command;
use temporal_api::command::v1::ContinueAsNewWorkflowExecutionCommandAttributes as Continue;
use temporal_api::command::v1::command::Attributes;
use temporal_api::common::v1::{Memo, Payload, Priority, RetryPolicy, WorkflowType};
use temporal_api::protocol::v1::Message;
use temporal_api::workflowservice::v1::*;
use workflows::Call;

fn continue_as(command: Continue) -> Attributes {
    Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(Box::new(command))
}

/// A workflow that begins in an hour, and the task that an update has brought about.
fn delayed_with_update() -> (Server, PollWorkflowTaskQueueResponse) {
    let mut server = Server::new();
    let delayed =
        StartWorkflowExecutionRequest { workflow_start_delay: seconds(3600), ..start("a") };
    server.done::<()>(Call::StartWorkflow, &delayed);
    server.done::<()>(Call::Update, &update("a", "u"));
    let task = server.poll().0.expect("its caller waits");
    assert_eq!(task.messages.len(), 1);
    (server, task)
}

fn reject(server: &mut Server, task: PollWorkflowTaskQueueResponse, command: Option<Attributes>) {
    let type_url = "type.googleapis.com/temporal.api.update.v1.Rejection".to_owned();
    let rejection = Message {
        protocol_instance_id: "u".to_owned(),
        body: Some(prost_types::Any { type_url, value: Vec::new() }),
        ..Message::default()
    };
    let command = command.map(|one| Command { attributes: Some(one), ..Command::default() });
    let request = RespondWorkflowTaskCompletedRequest {
        namespace: "default".to_owned(),
        task_token: task.task_token,
        commands: command.into_iter().collect(),
        messages: vec![rejection],
        ..Default::default()
    };
    server.done::<()>(Call::CompleteWorkflowTask, &request);
}

#[test]
fn an_accepted_update_ends_the_delay_of_a_start() {
    let (mut server, task) = delayed_with_update();
    assert_eq!(answer_update_and(&mut server, &task, timer("t", 1)).code, 0);
    server.pass(1);
    assert!(server.poll().0.is_some(), "the run goes on");
}

#[test]
fn a_rejected_update_leaves_the_delay_of_a_start() {
    let (mut server, task) = delayed_with_update();
    reject(&mut server, task, None);
    assert_eq!(server.history("a", ""), ["workflow_execution_started"]);
    server.pass(3600);
    assert!(server.poll().0.is_some(), "it begins at its time");
}

#[test]
fn a_run_begins_whose_time_has_come_while_a_worker_rejected_an_update() {
    let mut server = Server::new();
    let delayed = StartWorkflowExecutionRequest { workflow_start_delay: seconds(2), ..start("a") };
    server.done::<()>(Call::StartWorkflow, &delayed);
    server.done::<()>(Call::Update, &update("a", "u"));
    let task = server.poll().0.expect("its caller waits");
    server.pass(3);
    reject(&mut server, task, None);
    assert!(server.poll().0.is_some());
}

#[test]
fn a_caller_hears_the_rejection_of_a_task_that_closes_the_run() {
    let (mut server, task) = delayed_with_update();
    let seen = server.reader().progress().number;
    reject(&mut server, task, Some(complete()));
    let codes: Vec<i32> = server.served(seen).iter().map(|answer| answer.code).collect();
    assert_eq!(codes, [0], "it gets the outcome, and no error");
}

#[test]
fn the_next_run_has_only_the_memo_and_the_retry_policy_of_its_command() {
    let mut server = Server::new();
    let first = StartWorkflowExecutionRequest {
        memo: Some(Memo { fields: [("note".to_owned(), Payload::default())].into() }),
        retry_policy: Some(RetryPolicy::default()),
        workflow_run_timeout: seconds(600),
        ..start("a")
    };
    server.done::<()>(Call::StartWorkflow, &first);
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![continue_as(Continue::default())]);
    let next = events_of!(server, "a", WorkflowExecutionStartedEventAttributes).remove(0);
    assert_eq!((next.memo, next.retry_policy), (None, None));
    assert_eq!(next.workflow_run_timeout, seconds(600), "its limits stay");
}

#[test]
fn a_parent_is_told_the_last_run_of_its_child_and_the_type_of_the_first() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![child("b")]);
    let first = server.poll().0.expect("the child begins");
    server.poll().0.expect("its start is news, which the parent keeps working at");
    let workflow_type = Some(WorkflowType { name: "Next".to_owned() });
    server.complete(&first, vec![continue_as(Continue { workflow_type, ..Continue::default() })]);
    server.pass(1);
    let last = server.poll().0.expect("the child goes on");
    server.complete(&last, vec![complete()]);
    server.pass(11);
    let told = events_of!(server, "a", ChildWorkflowExecutionCompletedEventAttributes).remove(0);
    assert_eq!(told.workflow_execution, last.workflow_execution);
    assert_eq!(told.workflow_type, first.workflow_type);
}

#[test]
fn activities_and_children_inherit_what_their_priority_leaves_open() {
    let mut server = Server::new();
    let priority =
        Priority { priority_key: 1, fairness_key: "tenant".to_owned(), fairness_weight: 0.0 };
    let urgent = StartWorkflowExecutionRequest { priority: Some(priority.clone()), ..start("a") };
    server.done::<()>(Call::StartWorkflow, &urgent);
    let task = server.poll().0.expect("it is scheduled");
    let mut scheduling = activity("1");
    if let Attributes::ScheduleActivityTaskCommandAttributes(command) = &mut scheduling {
        command.priority = Some(Priority { priority_key: 5, ..Priority::default() });
    }
    server.complete(&task, vec![scheduling, child("b")]);
    let attempt = server.poll_activity().expect("it is scheduled");
    assert_eq!(attempt.priority, Some(Priority { priority_key: 5, ..priority.clone() }));
    let started = events_of!(server, "b", WorkflowExecutionStartedEventAttributes).remove(0);
    assert_eq!(started.priority, Some(priority));
}
