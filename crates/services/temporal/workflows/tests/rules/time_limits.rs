//! Time limits of runs and activities: what they default to, and which one a timeout names.

use crate::server::{Server, start};
use crate::{activity, events_of, seconds};
use temporal_api::command::v1::ScheduleActivityTaskCommandAttributes as Schedule;
use temporal_api::command::v1::command::Attributes;
use temporal_api::common::v1::RetryPolicy;
use temporal_api::enums::v1::{RetryState, TimeoutType};
use temporal_api::failure::v1::failure::FailureInfo;
use temporal_api::workflowservice::v1::*;
use workflows::Call;

/// Starts a workflow with one activity.
fn with_activity(change: impl FnOnce(&mut Schedule)) -> Server {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    let mut scheduling = activity("1");
    if let Attributes::ScheduleActivityTaskCommandAttributes(command) = &mut scheduling {
        change(command);
    }
    assert_eq!(server.complete(&task, vec![scheduling]).code, 0);
    server
}

fn timeout(server: &Server) -> (TimeoutType, RetryState) {
    let event = events_of!(server, "a", ActivityTaskTimedOutEventAttributes).remove(0);
    match event.failure.as_ref().and_then(|failure| failure.failure_info.as_ref()) {
        Some(FailureInfo::TimeoutFailureInfo(info)) => (info.timeout_type(), event.retry_state()),
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_activity_that_no_worker_takes_within_its_whole_time_has_not_started_in_time() {
    let mut server = with_activity(|command| command.schedule_to_close_timeout = seconds(3));
    server.pass(4);
    assert_eq!(timeout(&server), (TimeoutType::ScheduleToStart, RetryState::Timeout));
}

#[test]
fn the_limit_that_has_passed_first_counts_if_the_leader_is_late() {
    let mut server = with_activity(|command| {
        command.heartbeat_timeout = seconds(1);
        command.retry_policy = Some(RetryPolicy { maximum_attempts: 1, ..RetryPolicy::default() });
    });
    server.poll_activity().expect("it is scheduled");
    server.pass(6);
    assert_eq!(timeout(&server), (TimeoutType::Heartbeat, RetryState::MaximumAttemptsReached));
}

#[test]
fn an_activity_without_time_for_another_attempt_has_had_its_whole_time() {
    let mut server = with_activity(|command| {
        command.schedule_to_close_timeout = seconds(20);
        command.retry_policy =
            Some(RetryPolicy { initial_interval: seconds(60), ..RetryPolicy::default() });
    });
    server.poll_activity().expect("it is scheduled");
    server.pass(6);
    assert_eq!(timeout(&server), (TimeoutType::ScheduleToClose, RetryState::Timeout));
}

#[test]
fn the_limit_of_a_workflow_is_that_of_its_run_its_tasks_and_its_activities() {
    let mut server = Server::new();
    let limited =
        StartWorkflowExecutionRequest { workflow_execution_timeout: seconds(4), ..start("a") };
    server.done::<()>(Call::StartWorkflow, &limited);
    let started = events_of!(server, "a", WorkflowExecutionStartedEventAttributes).remove(0);
    assert_eq!(
        (started.workflow_run_timeout, started.workflow_task_timeout),
        (seconds(4), seconds(4))
    );
    server.pass(1);
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![activity("1")]);
    let scheduled = events_of!(server, "a", ActivityTaskScheduledEventAttributes).remove(0);
    assert_eq!(scheduled.start_to_close_timeout, seconds(4), "however much of it is left");
    server.pass(4);
    let timed_out = events_of!(server, "a", WorkflowExecutionTimedOutEventAttributes);
    assert_eq!(timed_out[0].retry_state(), RetryState::Timeout);
}

#[test]
fn a_task_that_has_had_all_the_time_of_its_run_ends_with_it() {
    let mut server = Server::new();
    let limited = StartWorkflowExecutionRequest { workflow_run_timeout: seconds(4), ..start("a") };
    server.done::<()>(Call::StartWorkflow, &limited);
    server.poll().0.expect("it is scheduled");
    server.pass(5);
    let end = ["workflow_task_started", "workflow_task_failed", "workflow_execution_timed_out"];
    assert_eq!(server.history("a", "")[2..], end);
}
