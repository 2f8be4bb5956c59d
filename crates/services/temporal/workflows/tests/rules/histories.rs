//! The order and the fields of events. Go's SDK predicts the ids of events and matches their
//! fields.

use crate::callers::{child, named};
use crate::operators::{begin_activity, fail, finish, reset};
use crate::server::{Server, start};
use crate::{activity, cancel_timer, complete, events_of, seconds, signal};
use temporal_api::command::v1::command::Attributes;
use temporal_api::command::v1::{
    RequestCancelActivityTaskCommandAttributes as CancelActivity,
    RequestCancelExternalWorkflowExecutionCommandAttributes as CancelOther,
    SignalExternalWorkflowExecutionCommandAttributes as SignalOther,
};
use temporal_api::common::v1::RetryPolicy;
use temporal_api::enums::v1::{EventType, RetryState, WorkflowTaskFailedCause};
use temporal_api::workflowservice::v1::*;
use workflows::Call;

pub(crate) fn signal_other(id: &str, control: &str) -> Attributes {
    let command = SignalOther {
        execution: named(id),
        signal_name: control.to_owned(),
        control: control.to_owned(),
        ..Default::default()
    };
    Attributes::SignalExternalWorkflowExecutionCommandAttributes(Box::new(command))
}

#[test]
fn events_carry_the_control_of_their_command() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.start("b");
    let cancel = CancelOther {
        workflow_id: "unknown".to_owned(),
        control: "3".to_owned(),
        ..Default::default()
    };
    let cancel = Attributes::RequestCancelExternalWorkflowExecutionCommandAttributes(cancel.into());
    let mut taken = child("b");
    if let Attributes::StartChildWorkflowExecutionCommandAttributes(command) = &mut taken {
        command.control = "4".to_owned();
    }
    let commands = vec![signal_other("b", "1"), signal_other("unknown", "2"), cancel, taken];
    assert_eq!(server.complete(&task, commands).code, 0);
    macro_rules! controls {
        ($variant:ident) => {
            events_of!(server, "a", $variant).into_iter().map(|one| one.control).collect::<String>()
        };
    }
    assert_eq!(controls!(SignalExternalWorkflowExecutionInitiatedEventAttributes), "12");
    assert_eq!(controls!(ExternalWorkflowExecutionSignaledEventAttributes), "1");
    assert_eq!(controls!(SignalExternalWorkflowExecutionFailedEventAttributes), "2");
    assert_eq!(controls!(RequestCancelExternalWorkflowExecutionInitiatedEventAttributes), "3");
    assert_eq!(controls!(StartChildWorkflowExecutionInitiatedEventAttributes), "4");
    assert_eq!(controls!(StartChildWorkflowExecutionFailedEventAttributes), "4");
}

/// A saga is canceled while its step waits for the next attempt.
fn saga_with_a_waiting_step(server: &mut Server) -> (PollWorkflowTaskQueueResponse, Attributes) {
    let attempt = begin_activity(server);
    fail(server, &attempt);
    server.done::<SignalWorkflowExecutionResponse>(Call::Signal, &signal("a", "1"));
    let cancel = CancelActivity { scheduled_event_id: 5 };
    let cancel = Attributes::RequestCancelActivityTaskCommandAttributes(cancel.into());
    (server.poll().0.expect("the signal is news"), cancel)
}

#[test]
fn the_events_of_a_task_s_commands_have_consecutive_ids() {
    let mut server = Server::new();
    let (task, cancel) = saga_with_a_waiting_step(&mut server);
    assert_eq!(server.complete(&task, vec![cancel, activity("undo")]).code, 0);
    let expected = [
        "workflow_task_completed",
        "activity_task_cancel_requested",
        "activity_task_scheduled",
        "activity_task_canceled",
        "workflow_task_scheduled",
    ];
    assert_eq!(server.history("a", "")[8..], expected);
}

#[test]
fn no_event_follows_the_end_of_a_run_that_cancels_its_step() {
    let mut server = Server::new();
    let (task, cancel) = saga_with_a_waiting_step(&mut server);
    assert_eq!(server.complete(&task, vec![cancel, complete()]).code, 0);
    let expected = ["activity_task_cancel_requested", "workflow_execution_completed"];
    assert_eq!(server.history("a", "")[9..], expected);
}

/// The way out for runs whose events were stored in another order.
#[test]
fn a_reset_repeats_the_task_that_canceled_a_step() {
    let mut server = Server::new();
    let (task, cancel) = saga_with_a_waiting_step(&mut server);
    server.complete(&task, vec![cancel.clone(), activity("undo")]);
    server.done::<ResetWorkflowExecutionResponse>(Call::Reset, &reset(9, "reset"));
    let task = server.poll().0.expect("the new run goes on");
    assert_eq!(server.complete(&task, vec![cancel, activity("undo")]).code, 0);
    assert_eq!(server.poll_activity().expect("it is scheduled").activity_id, "undo");
}

pub(crate) fn activity_with(
    id: &str,
    change: impl FnOnce(&mut temporal_api::command::v1::ScheduleActivityTaskCommandAttributes),
) -> Attributes {
    let mut attributes = activity(id);
    if let Attributes::ScheduleActivityTaskCommandAttributes(command) = &mut attributes {
        change(command);
    }
    attributes
}

#[test]
fn a_longest_pause_of_zero_is_not_set() {
    let mut server = Server::new();
    let retry_policy = Some(RetryPolicy {
        initial_interval: seconds(1),
        maximum_interval: seconds(0),
        ..RetryPolicy::default()
    });
    let start = StartWorkflowExecutionRequest { retry_policy: retry_policy.clone(), ..start("a") };
    server.done::<StartWorkflowExecutionResponse>(Call::StartWorkflow, &start);
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![activity_with("1", |step| step.retry_policy = retry_policy)]);
    let policy = server.poll_activity().expect("it is scheduled").retry_policy;
    assert_eq!(policy.expect("it has one").maximum_interval, seconds(100));
}

#[test]
fn a_timeout_that_the_policy_names_is_final() {
    for (named, heartbeat, is_final) in
        [("StartToClose", 0, true), ("Heartbeat", 2, true), ("Heartbeat", 0, false)]
    {
        let mut server = Server::new();
        server.start("a");
        let task = server.poll().0.expect("it is scheduled");
        let step = activity_with("1", |step| {
            let non_retryable_error_types = vec![format!("TemporalTimeout:{named}")];
            step.retry_policy =
                Some(RetryPolicy { non_retryable_error_types, ..Default::default() });
            step.heartbeat_timeout = seconds(heartbeat);
        });
        server.complete(&task, vec![step]);
        server.poll_activity().expect("it is scheduled");
        server.pass(if heartbeat == 0 { 6 } else { 3 });
        server.pass(2);
        assert_eq!(server.poll_activity().is_none(), is_final, "{named}");
        let ends = events_of!(server, "a", ActivityTaskTimedOutEventAttributes);
        let state = ends.first().map(|end| end.retry_state());
        assert_eq!(state, is_final.then_some(RetryState::NonRetryableFailure));
    }
}

#[test]
fn the_start_of_an_activity_has_its_own_date() {
    let mut server = Server::new();
    let attempt = begin_activity(&mut server);
    server.pass(3);
    finish(&mut server, &attempt);
    let events = server.events("a", "");
    let second = |kind: EventType| {
        let event = events.iter().find(|event| event.event_type() == kind);
        event.and_then(|event| event.event_time).expect("it is there").seconds
    };
    assert_eq!(
        second(EventType::ActivityTaskCompleted) - second(EventType::ActivityTaskStarted),
        3
    );
}

#[test]
fn an_activity_that_no_worker_has_can_be_completed_by_its_id() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![activity("between attempts"), activity("queued")]);
    let attempt = server.poll_activity().expect("it is scheduled");
    fail(&mut server, &attempt);
    for id in ["between attempts", "queued"] {
        let done = RespondActivityTaskCompletedByIdRequest {
            namespace: "default".to_owned(),
            workflow_id: "a".to_owned(),
            activity_id: id.to_owned(),
            ..Default::default()
        };
        server.done::<()>(Call::CompleteActivityById, &done);
    }
    let ends = events_of!(server, "a", ActivityTaskCompletedEventAttributes);
    assert_eq!(ends.iter().map(|end| end.started_event_id).collect::<Vec<_>>(), [7, 10]);
    server.pass(2);
    assert_eq!(server.poll_activity(), None);
}

#[test]
fn history_says_why_a_command_was_refused() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![cancel_timer("7")]);
    let failed = events_of!(server, "a", WorkflowTaskFailedEventAttributes).remove(0);
    assert_eq!(failed.failure.expect("it has a reason").message, "TimerId 7 does not exist.");
}

#[test]
fn a_run_that_is_reset_keeps_its_children() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![child("ended"), child("open"), signal_other("open", "1")]);
    let tasks: Vec<_> = (0..3).map(|_| server.poll().0.expect("it is scheduled")).collect();
    let task_of = |id: &str| {
        let is_it = |task: &&PollWorkflowTaskQueueResponse| {
            task.workflow_execution.as_ref().is_some_and(|one| one.workflow_id == id)
        };
        tasks.iter().find(is_it).expect(id)
    };
    server.complete(task_of("ended"), vec![complete()]);
    // The parent's second task was scheduled when its first child had started.
    server.done::<ResetWorkflowExecutionResponse>(Call::Reset, &reset(10, "reset"));
    assert_eq!(server.describe("a").pending_children.len(), 1);
    assert_eq!(server.complete(task_of("open"), vec![complete()]).code, 0, "it goes on");
    let starts = events_of!(server, "a", ChildWorkflowExecutionStartedEventAttributes);
    let ends = events_of!(server, "a", ChildWorkflowExecutionCompletedEventAttributes);
    assert_eq!(starts.len(), 2);
    assert_eq!(ends.iter().map(|end| end.started_event_id).collect::<Vec<_>>(), [8, 12]);
    assert_eq!(events_of!(server, "a", ExternalWorkflowExecutionSignaledEventAttributes).len(), 1);
}

#[test]
fn no_worker_gets_an_activity_that_its_own_task_cancels() {
    for is_eager in [false, true] {
        let mut server = Server::new();
        server.start("a");
        let task = server.poll().0.expect("it is scheduled");
        assert_eq!(server.poll_activity(), None, "a worker waits");
        let mut scheduling = activity("1");
        if let Attributes::ScheduleActivityTaskCommandAttributes(command) = &mut scheduling {
            command.request_eager_execution = is_eager;
        }
        let cancel = CancelActivity { scheduled_event_id: 5 };
        let cancel = Attributes::RequestCancelActivityTaskCommandAttributes(cancel.into());
        let seen = server.reader().progress().number;
        assert_eq!(server.complete(&task, vec![scheduling, cancel]).given, []);
        assert_eq!(server.served(seen), []);
        assert_eq!(events_of!(server, "a", ActivityTaskCanceledEventAttributes).len(), 1);
    }
}

#[test]
fn only_results_go_behind_other_events_that_have_waited() {
    let mut server = Server::new();
    let attempt = begin_activity(&mut server);
    server.done::<()>(Call::Signal, &signal("a", "1"));
    let task = server.poll().0.expect("the signal is news");
    finish(&mut server, &attempt);
    server.done::<()>(Call::Signal, &signal("a", "2"));
    server.complete(&task, Vec::new());
    let expected =
        ["activity_task_started", "workflow_execution_signaled", "activity_task_completed"];
    assert_eq!(server.history("a", "")[9..12], expected);
    let completed = events_of!(server, "a", ActivityTaskCompletedEventAttributes);
    assert_eq!(completed[0].started_event_id, 10);
}

#[test]
fn a_task_fails_if_its_run_is_terminated_meanwhile() {
    let mut server = Server::new();
    server.start("a");
    server.poll().0.expect("it is scheduled");
    let terminate = TerminateWorkflowExecutionRequest {
        namespace: "default".to_owned(),
        workflow_execution: named("a"),
        ..Default::default()
    };
    server.done::<()>(Call::Terminate, &terminate);
    let end = ["workflow_task_started", "workflow_task_failed", "workflow_execution_terminated"];
    assert_eq!(server.history("a", "")[2..], end);
    let failed = events_of!(server, "a", WorkflowTaskFailedEventAttributes);
    assert_eq!(failed[0].cause(), WorkflowTaskFailedCause::ForceCloseCommand);
}

#[test]
fn a_reset_names_the_scheduling_of_its_task_although_a_signal_came_after_that() {
    let mut server = Server::new();
    server.start("a");
    server.done::<()>(Call::Signal, &signal("a", "1"));
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, Vec::new());
    server.done::<()>(Call::Reset, &reset(5, "r"));
    let failed = events_of!(server, "a", WorkflowTaskFailedEventAttributes);
    assert_eq!((failed[0].scheduled_event_id, failed[0].started_event_id), (2, 4));
}

#[test]
fn events_between_workflows_name_the_namespace_and_the_server() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    assert_eq!(server.complete(&task, vec![child("b"), signal_other("b", "1")]).code, 0);
    let described = workflows::reading::namespace(&server.reader(), "default");
    let id = described.expect("it is there").namespace_info.expect("it is described").id;
    let signaled = events_of!(server, "a", ExternalWorkflowExecutionSignaledEventAttributes);
    assert_eq!((signaled[0].namespace.as_str(), &signaled[0].namespace_id), ("default", &id));
    let started = events_of!(server, "b", WorkflowExecutionStartedEventAttributes);
    assert_eq!(started[0].parent_workflow_namespace_id, id);
    let signal = events_of!(server, "b", WorkflowExecutionSignaledEventAttributes);
    assert_eq!(signal[0].identity, "history-service");
}
