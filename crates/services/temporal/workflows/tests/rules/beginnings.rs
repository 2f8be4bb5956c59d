//! When runs begin: after a delay, by a cron schedule, or after the run before.

use crate::callers::{child, named, update};
use crate::histories::signal_other;
use crate::server::{Server, queue, start};
use crate::{events_of, seconds, signal};
use temporal_api::command::v1::FailWorkflowExecutionCommandAttributes;
use temporal_api::command::v1::command::Attributes;
use temporal_api::enums::v1::WorkflowIdConflictPolicy;
use temporal_api::failure::v1::Failure;
use temporal_api::query::v1::WorkflowQuery;
use temporal_api::workflowservice::v1::*;
use workflows::{Ask, Call, Code};

pub(crate) fn continue_as_new() -> Attributes {
    Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(Box::default())
}

pub(crate) fn fail_run(message: &str) -> Attributes {
    let failure = Some(Failure { message: message.to_owned(), ..Failure::default() });
    let command = FailWorkflowExecutionCommandAttributes { failure };
    Attributes::FailWorkflowExecutionCommandAttributes(Box::new(command))
}

pub(crate) fn query(id: &str) -> QueryWorkflowRequest {
    QueryWorkflowRequest {
        namespace: "default".to_owned(),
        execution: named(id),
        query: Some(WorkflowQuery { query_type: "items".to_owned(), ..Default::default() }),
        ..Default::default()
    }
}

fn has_task(server: &Server) -> bool {
    server.describe("a").pending_workflow_task.is_some()
}

#[test]
fn a_workflow_that_continues_at_once_has_one_run_a_second() {
    let mut server = Server::new();
    server.start("a");
    for _ in 0..4 {
        let task = server.poll().0.expect("its second has come");
        assert_eq!(server.complete(&task, vec![continue_as_new()]).code, 0);
        assert!(!has_task(&server));
        server.pass(1);
    }
    let task = server.poll().0.expect("its second has come");
    server.pass(1);
    server.complete(&task, vec![continue_as_new()]);
    assert!(has_task(&server), "that run has lived long enough");
}

#[test]
fn a_question_waits_for_a_run_that_is_about_to_begin() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![continue_as_new()]);
    assert_eq!(server.ask(Call::Query, &query("a"), Ask::default()).code, 0);
    server.pass(1);
    assert_eq!(server.poll().0.expect("it has begun").queries.len(), 1);
}

#[test]
fn a_cancellation_ends_the_wait_for_the_beginning() {
    let delayed =
        StartWorkflowExecutionRequest { workflow_start_delay: seconds(900), ..start("a") };
    let by_cron = StartWorkflowExecutionRequest { cron_schedule: "@daily".into(), ..start("a") };
    for start in [delayed, by_cron] {
        let mut server = Server::new();
        server.done::<StartWorkflowExecutionResponse>(Call::StartWorkflow, &start);
        assert!(!has_task(&server));
        let cancel = RequestCancelWorkflowExecutionRequest {
            namespace: "default".to_owned(),
            workflow_execution: named("a"),
            ..Default::default()
        };
        server.done::<()>(Call::RequestCancel, &cancel);
        let task = server.poll().0.expect("a worker is told now");
        server.complete(&task, Vec::new());
        server.pass(24 * 3600);
        assert!(!has_task(&server), "it does not begin twice");
    }
}

#[test]
fn a_second_signal_with_start_ends_the_delay() {
    let mut server = Server::new();
    for (request_id, begins) in [("1", false), ("1", false), ("2", true)] {
        let request = SignalWithStartWorkflowExecutionRequest {
            namespace: "default".to_owned(),
            workflow_id: "a".to_owned(),
            workflow_type: start("a").workflow_type,
            task_queue: queue("q"),
            signal_name: "go".to_owned(),
            request_id: request_id.to_owned(),
            workflow_start_delay: seconds(900),
            ..Default::default()
        };
        server.done::<SignalWithStartWorkflowExecutionResponse>(Call::SignalWithStart, &request);
        assert_eq!(has_task(&server), begins, "{request_id}");
    }
}

#[test]
fn the_next_run_of_a_cron_workflow_is_told_the_failure() {
    let mut server = Server::new();
    let start = StartWorkflowExecutionRequest { cron_schedule: "* * * * *".into(), ..start("a") };
    server.done::<StartWorkflowExecutionResponse>(Call::StartWorkflow, &start);
    for (end, told) in [(fail_run("bad"), Some("bad")), (crate::complete(), None)] {
        server.pass(60);
        let task = server.poll().0.expect("its time has come");
        server.complete(&task, vec![end]);
        let first = events_of!(server, "a", WorkflowExecutionStartedEventAttributes).remove(0);
        assert_eq!(first.continued_failure.map(|failure| failure.message).as_deref(), told);
    }
}

/// The tests begin on Tuesday, 14 November 2023.
#[test]
fn a_cron_schedule_needs_either_its_day_or_its_weekday() {
    for (cron, days) in [("0 3 13 * 5", 2), ("0 3 16 * 1", 1), ("0 3 * * 5", 2), ("0 3 20 * ?", 5)]
    {
        let mut server = Server::new();
        let start = StartWorkflowExecutionRequest { cron_schedule: cron.to_owned(), ..start("a") };
        server.done::<StartWorkflowExecutionResponse>(Call::StartWorkflow, &start);
        let first = events_of!(server, "a", WorkflowExecutionStartedEventAttributes).remove(0);
        assert_eq!(first.first_workflow_task_backoff.expect(cron).seconds / 86_400, days, "{cron}");
    }
}

#[test]
fn a_cron_schedule_without_a_time_to_come_starts_nothing() {
    for cron in ["0 0 30 2 *", "0 0 31 4,6 *", "0 0 1 1 * 2020"] {
        let mut server = Server::new();
        for workflow_start_delay in [None, seconds(5)] {
            let cron_schedule = cron.to_owned();
            let start =
                StartWorkflowExecutionRequest { cron_schedule, workflow_start_delay, ..start("a") };
            let refused = server.ask(Call::StartWorkflow, &start, Ask::default());
            assert!(refused.text.contains("no time to come satisfies"), "{cron}: {refused:?}");
        }
        server.start("a");
        let task = server.poll().0.expect("it is scheduled");
        let mut command = child("b");
        if let Attributes::StartChildWorkflowExecutionCommandAttributes(child) = &mut command {
            child.cron_schedule = cron.to_owned();
        }
        server.complete(&task, vec![command]);
        let failed = events_of!(server, "a", WorkflowTaskFailedEventAttributes).remove(0);
        assert!(failed.failure.expect("it says why").message.contains("no time to come"), "{cron}");
    }
}

/// The tests begin at 22:13:20.
#[test]
fn a_delayed_cron_workflow_begins_at_its_first_time_after_the_delay() {
    let mut server = Server::new();
    let (cron_schedule, workflow_start_delay) = ("@hourly".to_owned(), seconds(3600));
    let start = StartWorkflowExecutionRequest { cron_schedule, workflow_start_delay, ..start("a") };
    server.done::<StartWorkflowExecutionResponse>(Call::StartWorkflow, &start);
    let first = events_of!(server, "a", WorkflowExecutionStartedEventAttributes).remove(0);
    assert_eq!(first.first_workflow_task_backoff, seconds(6400));
}

#[test]
fn a_signal_with_start_fails_on_a_conflict_if_it_says_so() {
    let mut server = Server::new();
    for (request_id, code) in [("1", 0), ("1", 0), ("2", Code::AlreadyExists as i32)] {
        let request = SignalWithStartWorkflowExecutionRequest {
            namespace: "default".to_owned(),
            workflow_id: "a".to_owned(),
            workflow_type: start("a").workflow_type,
            task_queue: queue("q"),
            signal_name: "go".to_owned(),
            request_id: request_id.to_owned(),
            workflow_id_conflict_policy: WorkflowIdConflictPolicy::Fail as i32,
            ..Default::default()
        };
        assert_eq!(server.ask(Call::SignalWithStart, &request, Ask::default()).code, code);
    }
}

#[test]
fn callbacks_and_pages_of_commands_are_refused() {
    let mut server = Server::new();
    let completion_callbacks = vec![Default::default()];
    let start = StartWorkflowExecutionRequest { completion_callbacks, ..start("a") };
    let unimplemented = Code::Unimplemented as i32;
    assert_eq!(server.ask(Call::StartWorkflow, &start, Ask::default()).code, unimplemented);
    server.start("a");
    let page = RespondWorkflowTaskCompletedRequest {
        namespace: "default".to_owned(),
        task_token: server.poll().0.expect("it is scheduled").task_token,
        intermediate_page: true,
        ..Default::default()
    };
    assert_eq!(server.ask(Call::CompleteWorkflowTask, &page, Ask::default()).code, unimplemented);
}

#[test]
fn a_run_that_continues_as_new_passes_on_its_failure() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    let failure = Some(Failure { message: "bad".to_owned(), ..Failure::default() });
    let mut command = continue_as_new();
    if let Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(next) = &mut command {
        next.failure.clone_from(&failure);
    }
    server.complete(&task, vec![command]);
    let first = events_of!(server, "a", WorkflowExecutionStartedEventAttributes).remove(0);
    assert_eq!(first.continued_failure, failure);
}

/// A signal keeps a run from closing. Returns the next task.
fn try_to_continue(server: &mut Server) -> PollWorkflowTaskQueueResponse {
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.done::<()>(Call::Signal, &signal("a", "1"));
    assert_eq!(server.complete(&task, vec![continue_as_new()]).text, "UnhandledCommand");
    server.done::<()>(Call::Signal, &signal("a", "2"));
    server.poll().0.expect("another one")
}

#[test]
fn a_busy_run_gets_a_task_without_signals_to_continue_as_new() {
    let mut server = Server::new();
    let task = try_to_continue(&mut server);
    let refused = server.ask(Call::Signal, &signal("a", "3"), Ask::default());
    assert_eq!((refused.code, refused.detail.is_some()), (8, true));
    assert_eq!(server.ask(Call::Update, &update("a", "u"), Ask::default()).code, 8);
    server.done::<()>(Call::Signal, &signal("a", "2"));
    server.start("b");
    let other = server.poll().0.expect("it is scheduled");
    server.complete(&other, vec![signal_other("a", "x"), signal_other("a", "y")]);
    server.change_leader();

    assert_eq!(server.complete(&task, vec![continue_as_new()]).code, 0);
    server.done::<()>(Call::Signal, &signal("a", "3"));
    let signals = events_of!(server, "a", WorkflowExecutionSignaledEventAttributes);
    assert_eq!(signals.iter().map(|one| &one.signal_name).collect::<Vec<_>>(), ["x", "y", "go"]);
    assert_eq!(events_of!(server, "b", ExternalWorkflowExecutionSignaledEventAttributes).len(), 2);
}

#[test]
fn signals_are_held_back_for_one_task_only() {
    let mut server = Server::new();
    try_to_continue(&mut server);
    server.pass(11);
    server.poll().0.expect("its worker has died");
    server.done::<()>(Call::Signal, &signal("a", "3"));
}
