//! What SDKs expect of calls, as their own tests say it.

use crate::server::{Server, queue, start};
use crate::{activity, complete, seconds, signal, timer};
use prost::Message;
use temporal_api::command::v1::command::Attributes;
use temporal_api::command::v1::{Command, StartChildWorkflowExecutionCommandAttributes};
use temporal_api::common::v1::{Payload, WorkflowExecution, WorkflowType};
use temporal_api::enums::v1::{
    TaskQueueKind, UpdateWorkflowExecutionLifecycleStage as Stage, WorkflowIdReusePolicy,
};
use temporal_api::history::v1::history_event::Attributes as Event;
use temporal_api::protocol::v1::Message as ProtocolMessage;
use temporal_api::sdk::v1::UserMetadata;
use temporal_api::taskqueue::v1::{StickyExecutionAttributes, TaskQueue};
use temporal_api::update::v1::{Acceptance, Input, Meta, Request, Response, WaitPolicy};
use temporal_api::workflowservice::v1::execute_multi_operation_request::{Operation, operation};
use temporal_api::workflowservice::v1::*;
use workflows::{Answer, Ask, Call};

pub(crate) fn named(id: &str) -> Option<WorkflowExecution> {
    Some(WorkflowExecution { workflow_id: id.to_owned(), run_id: String::new() })
}

fn said(text: &'static str) -> Option<UserMetadata> {
    let summary = Some(Payload { data: text.into(), ..Payload::default() });
    Some(UserMetadata { summary, details: None })
}

pub(crate) fn child(id: &str) -> Attributes {
    let command = StartChildWorkflowExecutionCommandAttributes {
        workflow_id: id.to_owned(),
        workflow_type: Some(WorkflowType { name: "Part".to_owned() }),
        task_queue: queue("q"),
        ..Default::default()
    };
    Attributes::StartChildWorkflowExecutionCommandAttributes(Box::new(command))
}

pub(crate) fn update(id: &str, update_id: &str) -> UpdateWorkflowExecutionRequest {
    let meta = Meta { update_id: update_id.to_owned(), ..Meta::default() };
    let input = Input { name: "add".to_owned(), ..Input::default() };
    UpdateWorkflowExecutionRequest {
        namespace: "default".to_owned(),
        workflow_execution: named(id),
        wait_policy: Some(WaitPolicy { lifecycle_stage: Stage::Completed as i32 }),
        request: Some(Request { meta: Some(meta), input: Some(input), ..Request::default() }),
        ..Default::default()
    }
}

pub(crate) fn start_and_update(id: &str, request_id: &str) -> ExecuteMultiOperationRequest {
    let start = StartWorkflowExecutionRequest { request_id: request_id.to_owned(), ..start(id) };
    let operations = [
        operation::Operation::StartWorkflow(Box::new(start)),
        operation::Operation::UpdateWorkflow(Box::new(update(id, "u"))),
    ];
    let operation = |operation| Operation { operation: Some(operation) };
    ExecuteMultiOperationRequest {
        namespace: "default".to_owned(),
        operations: operations.map(operation).to_vec(),
        ..Default::default()
    }
}

/// The worker accepts and answers an update, and completes the run.
fn answer_update(server: &mut Server, task: &PollWorkflowTaskQueueResponse) -> Answer {
    answer_update_and(server, task, complete())
}

/// The worker accepts and answers an update, and has one more command.
pub(crate) fn answer_update_and(
    server: &mut Server,
    task: &PollWorkflowTaskQueueResponse,
    last: Attributes,
) -> Answer {
    let message = |id: &str, name: &str, value: Vec<u8>| ProtocolMessage {
        id: id.to_owned(),
        protocol_instance_id: "u".to_owned(),
        body: Some(prost_types::Any {
            type_url: format!("type.googleapis.com/temporal.api.update.v1.{name}"),
            value,
        }),
        ..ProtocolMessage::default()
    };
    let request = RespondWorkflowTaskCompletedRequest {
        namespace: "default".to_owned(),
        task_token: task.task_token.clone(),
        messages: vec![
            message("1", "Acceptance", Acceptance::default().encode_to_vec()),
            message("2", "Response", Response::default().encode_to_vec()),
        ],
        commands: ["1", "2"]
            .map(|id| temporal_api::command::v1::ProtocolMessageCommandAttributes {
                message_id: id.to_owned(),
            })
            .map(|command| Attributes::ProtocolMessageCommandAttributes(Box::new(command)))
            .into_iter()
            .chain([last])
            .map(|attributes| Command { attributes: Some(attributes), ..Command::default() })
            .collect(),
        ..Default::default()
    };
    server.ask(Call::CompleteWorkflowTask, &request, Ask::default())
}

#[test]
fn an_eager_caller_gets_the_first_task_with_its_answer() {
    let mut server = Server::new();
    let eager = StartWorkflowExecutionRequest {
        request_eager_execution: true,
        identity: "caller".to_owned(),
        ..start("a")
    };
    let answer = server.ask(Call::StartWorkflow, &eager, Ask::default());
    let task = server.workflow_task(&answer.given[0]).expect("it is there");
    assert_eq!((task.started_event_id, task.attempt), (3, 1));
    assert_eq!(server.poll().0, None, "nobody else has it");
    assert_eq!(server.complete(&task, vec![complete()]).code, 0);
    let later = StartWorkflowExecutionRequest {
        workflow_id: "b".to_owned(),
        request_id: "b".to_owned(),
        workflow_start_delay: seconds(5),
        ..eager
    };
    let answer = server.ask(Call::StartWorkflow, &later, Ask::default());
    assert_eq!((answer.code, answer.given.len()), (0, 0), "it does not begin yet");
}

#[test]
fn what_is_said_to_people_stays_with_its_event() {
    let mut server = Server::new();
    let request = StartWorkflowExecutionRequest { user_metadata: said("an order"), ..start("a") };
    let run: StartWorkflowExecutionResponse = server.done(Call::StartWorkflow, &request);
    let config = server.describe("a").execution_config.expect("it has one");
    assert_eq!(config.user_metadata, said("an order"));
    let task = server.poll().0.expect("it is scheduled");
    let command = |attributes, text| Command {
        attributes: Some(attributes),
        user_metadata: said(text),
        ..Command::default()
    };
    let request = RespondWorkflowTaskCompletedRequest {
        namespace: "default".to_owned(),
        task_token: task.task_token,
        commands: vec![command(timer("t", 9), "a pause"), command(child("b"), "a part")],
        ..Default::default()
    };
    assert_eq!(server.ask(Call::CompleteWorkflowTask, &request, Ask::default()).code, 0);
    let events = server.events("a", &run.run_id);
    let texts: Vec<_> = events.into_iter().map(|event| event.user_metadata).collect();
    let expected = [said("an order"), None, None, None, said("a pause"), said("a part")];
    assert_eq!(texts[..6], expected);
    assert_eq!(server.events("b", "")[0].user_metadata, said("a part"));
}

#[test]
fn a_child_of_a_child_names_the_first_of_them_all() {
    let mut server = Server::new();
    let run = server.start("a");
    let first = server.poll().0.expect("it is scheduled");
    assert_eq!(server.complete(&first, vec![child("b")]).code, 0);
    let second = server.poll().0.expect("the child begins");
    assert_eq!(server.complete(&second, vec![child("c")]).code, 0);
    for id in ["a", "b", "c"] {
        let info = server.describe(id).workflow_execution_info.expect("it is described");
        let root = info.root_execution.expect("it has one");
        assert_eq!((root.workflow_id.as_str(), &root.run_id), ("a", &run), "{id}");
    }
}

#[test]
fn an_update_with_a_start_comes_with_the_first_task() {
    let mut server = Server::new();
    // A worker waits, and is given the task in the same decision.
    assert_eq!(server.poll().0, None);
    let seen = server.reader().progress().number;
    let request = start_and_update("a", "1");
    assert_eq!(server.ask(Call::MultiOperation, &request, Ask::default()).code, 0);
    let served = server.served(seen);
    let task = server.workflow_task(&served[0].given[0]).expect("it is there");
    assert_eq!(task.messages.len(), 1, "otherwise the run could end without it");
    assert_eq!(answer_update(&mut server, &task).code, 0);
    let again = server.ask(Call::MultiOperation, &start_and_update("a", "2"), Ask::default());
    let answer = ExecuteMultiOperationResponse::decode(again.message).expect("it was encoded");
    let started = answer.responses[0].response.clone();
    let Some(execute_multi_operation_response::response::Response::StartWorkflow(started)) =
        started
    else {
        panic!("{started:?}");
    };
    assert!(!started.started, "the last run has the answer already");
    assert_eq!(again.place, 0, "which is complete");
}

#[test]
fn a_run_does_not_end_while_an_update_waits_for_its_worker() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    assert_eq!(server.ask(Call::Update, &update("a", "u"), Ask::default()).code, 0);
    let refused = server.complete(&task, vec![complete()]);
    assert_eq!(refused.text, "UnhandledCommand");
    let task = server.poll().0.expect("a new one");
    assert_eq!(task.messages.len(), 1);
    assert_eq!(answer_update(&mut server, &task).code, 0);
    let other = UpdateWorkflowExecutionRequest {
        first_execution_run_id: "01234567-89ab-7000-8000-000000000005".to_owned(),
        ..update("a", "u")
    };
    let refused = server.ask(Call::Update, &other, Ask::default());
    assert_eq!((refused.code, refused.text.as_str()), (5, "workflow execution not found"));
}

/// People look there for the reason.
#[test]
fn a_failed_task_is_in_history_also_if_it_was_for_an_update_alone() {
    let mut server = Server::new();
    let run = server.start("a");
    let first = server.poll().0.expect("it is scheduled");
    server.complete(&first, Vec::new());
    assert_eq!(server.ask(Call::Update, &update("a", "u"), Ask::default()).code, 0);
    assert_eq!(server.history("a", &run).len(), 4, "it leaves nothing yet");
    let task = server.poll().0.expect("for the update");
    let failed = RespondWorkflowTaskFailedRequest {
        namespace: "default".to_owned(),
        task_token: task.task_token,
        ..Default::default()
    };
    server.done::<RespondWorkflowTaskFailedResponse>(Call::FailWorkflowTask, &failed);
    let end = ["workflow_task_scheduled", "workflow_task_started", "workflow_task_failed"];
    assert_eq!(server.history("a", &run)[4..], end);
    let task = server.poll().0.expect("another attempt");
    assert_eq!((task.attempt, task.messages.len()), (2, 1));
    assert_eq!(answer_update(&mut server, &task).code, 0);
}

/// SDKs say it in different fields, and read one of them.
#[test]
fn the_build_of_a_worker_is_in_history() {
    let mut server = Server::new();
    let run = server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    let request = RespondWorkflowTaskCompletedRequest {
        namespace: "default".to_owned(),
        task_token: task.task_token,
        binary_checksum: "1.0".to_owned(),
        ..Default::default()
    };
    assert_eq!(server.ask(Call::CompleteWorkflowTask, &request, Ask::default()).code, 0);
    let end = server.events("a", &run).pop().and_then(|event| event.attributes);
    let Some(Event::WorkflowTaskCompletedEventAttributes(end)) = end else { panic!("{end:?}") };
    assert_eq!(end.worker_version.expect("it is said").build_id, "1.0");
    assert_eq!(end.binary_checksum, "1.0");
}

#[test]
fn to_cancel_what_has_ended_is_no_mistake() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![complete()]);
    let cancel = |id: &str| RequestCancelWorkflowExecutionRequest {
        namespace: "default".to_owned(),
        workflow_execution: named(id),
        ..Default::default()
    };
    assert_eq!(server.ask(Call::RequestCancel, &cancel("a"), Ask::default()).code, 0);
    assert_eq!(server.ask(Call::RequestCancel, &cancel("b"), Ask::default()).code, 5);
}

#[test]
fn a_child_can_replace_the_run_that_has_its_id() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    let run = server.start("b");
    let mut replacing = child("b");
    if let Attributes::StartChildWorkflowExecutionCommandAttributes(command) = &mut replacing {
        command.workflow_id_reuse_policy = WorkflowIdReusePolicy::TerminateIfRunning as i32;
    }
    assert_eq!(server.complete(&task, vec![replacing]).code, 0);
    assert_ne!(server.current("b"), run);
    let last = server.history("b", &run).pop();
    assert_eq!(last.as_deref(), Some("workflow_execution_terminated"));
}

/// A worker repeats its answer if it has lost the server's, and its next tasks with it.
#[test]
fn a_repeated_answer_brings_the_same_next_tasks() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    let mut eager = activity("1");
    if let Attributes::ScheduleActivityTaskCommandAttributes(command) = &mut eager {
        command.request_eager_execution = true;
    }
    let first = server.complete(&task, vec![eager.clone()]);
    assert_eq!((first.code, first.given.len()), (0, 1));
    let again = server.complete(&task, vec![eager]);
    assert_eq!((again.code, &again.given), (0, &first.given));
    assert_eq!(server.poll_activity(), None, "it is under way");
}

#[test]
fn a_repeated_signal_with_start_begins_nothing_after_the_end_that_it_caused() {
    let mut server = Server::new();
    let run = server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, Vec::new());
    let signal = |request_id: &str| SignalWithStartWorkflowExecutionRequest {
        namespace: "default".to_owned(),
        workflow_id: "a".to_owned(),
        workflow_type: Some(WorkflowType { name: "Order".to_owned() }),
        task_queue: queue("q"),
        signal_name: "pay".to_owned(),
        request_id: request_id.to_owned(),
        ..Default::default()
    };
    let mut tell = |request_id: &str| {
        let told: SignalWithStartWorkflowExecutionResponse =
            server.done(Call::SignalWithStart, &signal(request_id));
        if let Some(task) = server.poll().0 {
            assert_eq!(server.complete(&task, vec![complete()]).code, 0);
        }
        told.run_id
    };
    assert_eq!([tell("1"), tell("1")], [run.clone(), run.clone()]);
    assert_ne!(tell("2"), run, "another one does");
}

#[test]
fn a_repeated_signal_is_no_mistake_after_the_end_that_it_caused() {
    let mut server = Server::new();
    server.start("a");
    server.done::<SignalWorkflowExecutionResponse>(Call::Signal, &signal("a", "1"));
    let task = server.poll().0.expect("it is scheduled");
    assert_eq!(server.complete(&task, vec![complete()]).code, 0);
    assert_eq!(server.ask(Call::Signal, &signal("a", "1"), Ask::default()).code, 0);
    assert_eq!(server.ask(Call::Signal, &signal("a", "2"), Ask::default()).code, 5);
}

/// Workers ask again only now and then while they wait.
#[test]
fn a_worker_that_waits_for_long_still_gets_the_tasks_of_its_runs() {
    let mut server = Server::new();
    server.pass(1);
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    let own = TaskQueue {
        kind: TaskQueueKind::Sticky as i32,
        normal_name: "q".to_owned(),
        ..queue("own").expect("it is one")
    };
    let attributes = StickyExecutionAttributes {
        worker_task_queue: Some(own.clone()),
        schedule_to_start_timeout: seconds(10),
    };
    let request = RespondWorkflowTaskCompletedRequest {
        namespace: "default".to_owned(),
        task_token: task.task_token,
        sticky_attributes: Some(attributes),
        ..Default::default()
    };
    assert_eq!(server.ask(Call::CompleteWorkflowTask, &request, Ask::default()).code, 0);
    let poll = PollWorkflowTaskQueueRequest {
        namespace: "default".to_owned(),
        task_queue: Some(own),
        ..Default::default()
    };
    assert_eq!(server.ask(Call::PollWorkflowTask, &poll, Ask::default()).given, []);
    for _ in 0..3 {
        server.pass(5);
        server.ask(Call::Report, &(), Ask::default());
    }
    let seen = server.reader().progress().number;
    server.done::<SignalWorkflowExecutionResponse>(Call::Signal, &signal("a", "1"));
    let served = server.served(seen);
    assert!(served[0].given[0].is_sticky, "it need not begin with all of the history");
}
