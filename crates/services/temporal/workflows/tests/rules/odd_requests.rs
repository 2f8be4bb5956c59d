//! What one client's odd request must not do to others: end the leader, or stop what falls due.

use crate::callers::named;
use crate::dates::{every_ten_seconds, patch};
use crate::server::{Server, queue, start};
use crate::{activity, complete, seconds, signal, timer};
use prost::Message;
use prost_types::{Duration, Timestamp};
use temporal_api::command::v1::command::Attributes;
use temporal_api::command::v1::{
    RequestCancelExternalWorkflowExecutionCommandAttributes as CancelOther,
    SignalExternalWorkflowExecutionCommandAttributes as SignalOther,
};
use temporal_api::common::v1::RetryPolicy;
use temporal_api::enums::v1::{ScheduleOverlapPolicy, WorkflowExecutionStatus};
use temporal_api::failure::v1::failure::FailureInfo;
use temporal_api::failure::v1::{ApplicationFailureInfo, Failure};
use temporal_api::schedule::v1::{BackfillRequest, SchedulePatch, TriggerImmediatelyRequest};
use temporal_api::taskqueue::v1::StickyExecutionAttributes;
use temporal_api::workflowservice::v1::*;
use workflows::{Ask, Call, reading};

/// Trap: the storage engine takes no such keys, and must not even be asked for them.
#[test]
fn names_that_no_record_can_have_are_refused() {
    let mut server = Server::new();
    let long = "x".repeat(70_000);
    assert_eq!(server.ask(Call::Signal, &signal(&long, "1"), Ask::default()).code, 5);
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    assert_eq!(server.complete(&task, vec![timer(&long, 5)]).code, 3);
    let task = server.poll().0.expect("another attempt");
    assert_eq!(server.complete(&task, vec![complete()]).code, 0);
    let execution = named(&long).expect("it is named");
    reading::describe(&server.reader(), "default", &execution).expect_err("no run");
}

/// Trap: a run remembers the ids of requests, and its record must still fit into the log.
#[test]
fn ids_of_requests_that_are_too_long_are_refused() {
    let mut server = Server::new();
    server.start("a");
    for count in 0..5 {
        let long = format!("{count}{}", "x".repeat(4_000_000));
        assert_eq!(server.ask(Call::Signal, &signal("a", &long), Ask::default()).code, 3);
    }
    assert_eq!(server.ask(Call::Signal, &signal("a", "1"), Ask::default()).code, 0);
}

/// Trap: the leader looks through all of them, again and again.
#[test]
fn a_schedule_with_thousands_of_calendars_is_refused() {
    let mut server = Server::new();
    let mut create = every_ten_seconds(ScheduleOverlapPolicy::AllowAll);
    let spec = create.schedule.as_mut().and_then(|schedule| schedule.spec.as_mut());
    spec.expect("it has one").cron_string = vec!["0 0 30 2 *".to_owned(); 10_000];
    let refused = server.ask(Call::CreateSchedule, &create, Ask::default());
    assert_eq!(refused.code, 3, "{}", refused.text);
}

/// Trap: records hold failures deeper than requests do, and messages are only read up to a depth.
#[test]
fn a_failure_with_a_long_chain_of_causes_can_be_read_again() {
    let mut server = Server::new();
    let run = server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![activity("1")]);
    let attempt = server.poll_activity().expect("it is scheduled");
    server.done::<SignalWorkflowExecutionResponse>(Call::Signal, &signal("a", "1"));
    let task = server.poll().0.expect("the signal is news");
    let cause = (1..100).fold(None, |cause: Option<Failure>, depth| {
        let message = format!("cause {}", 100 - depth);
        Some(Failure { message, cause: cause.map(Box::new), ..Failure::default() })
    });
    let is_final = ApplicationFailureInfo { non_retryable: true, ..Default::default() };
    let failed = RespondActivityTaskFailedRequest {
        namespace: "default".to_owned(),
        task_token: attempt.task_token,
        failure: Some(Failure {
            cause: cause.map(Box::new),
            failure_info: Some(FailureInfo::ApplicationFailureInfo(is_final)),
            ..Failure::default()
        }),
        ..Default::default()
    };
    server.done::<RespondActivityTaskFailedResponse>(Call::FailActivity, &failed);
    assert_eq!(server.complete(&task, Vec::new()).code, 0);
    assert!(server.history("a", &run).contains(&"activity_task_failed".to_owned()));
}

/// Trap: the first pause of a policy is one second if nothing is said.
#[test]
fn a_policy_with_nothing_but_a_short_longest_pause_is_followed() {
    let mut server = Server::new();
    let request = StartWorkflowExecutionRequest {
        workflow_run_timeout: seconds(5),
        retry_policy: Some(RetryPolicy {
            maximum_interval: Some(Duration { seconds: 0, nanos: 500_000_000 }),
            ..RetryPolicy::default()
        }),
        ..start("a")
    };
    let begun: StartWorkflowExecutionResponse = server.done(Call::StartWorkflow, &request);
    server.poll().0.expect("it is scheduled");
    let run = server.start("b");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![timer("t", 7)]);
    server.pass(10);
    assert!(server.history("b", &run).contains(&"timer_fired".to_owned()));
    assert_ne!(server.current("a"), begun.run_id, "it is tried again");
}

#[test]
fn dates_beyond_all_calendars_end_no_leader() {
    let mut server = Server::new();
    let create = every_ten_seconds(ScheduleOverlapPolicy::AllowAll);
    server.done::<CreateScheduleResponse>(Call::CreateSchedule, &create);
    let never = Some(Timestamp { seconds: i64::MAX, nanos: 0 });
    let trigger = TriggerImmediatelyRequest { scheduled_time: never, ..Default::default() };
    let trigger = SchedulePatch { trigger_immediately: Some(trigger), ..Default::default() };
    server.done::<PatchScheduleResponse>(Call::PatchSchedule, &patch(trigger));
    let backfill = BackfillRequest { start_time: never, end_time: never, ..Default::default() };
    let backfill = SchedulePatch { backfill_request: vec![backfill], ..Default::default() };
    server.done::<PatchScheduleResponse>(Call::PatchSchedule, &patch(backfill));
    server.start("a");
}

/// Trap: there may be a workflow of the same name in the own namespace.
#[test]
fn nothing_that_is_meant_for_another_namespace_happens_in_the_own_one() {
    let mut server = Server::new();
    let run = server.start("b");
    server.poll().0.expect("it is scheduled");
    server.start("a");
    let namespace = "other".to_owned();
    let signal = SignalOther {
        namespace: namespace.clone(),
        execution: named("b"),
        signal_name: "go".to_owned(),
        ..Default::default()
    };
    let cancel = CancelOther { namespace, workflow_id: "b".to_owned(), ..Default::default() };
    for command in [
        Attributes::SignalExternalWorkflowExecutionCommandAttributes(Box::new(signal)),
        Attributes::RequestCancelExternalWorkflowExecutionCommandAttributes(Box::new(cancel)),
    ] {
        let task = server.poll().0.expect("it is scheduled");
        let refused = server.complete(&task, vec![command]);
        assert_eq!((refused.code, refused.text.contains("other namespaces")), (3, true));
        server.pass(11);
    }
    assert_eq!(
        server.describe("b").workflow_extended_info.map(|b| b.cancel_requested),
        Some(false)
    );
    assert!(!server.history("b", &run).contains(&"workflow_execution_signaled".to_owned()));
}

/// Trap: a run that names an unknown namespace could not be given to any worker, and the others
/// would wait behind it.
#[test]
fn a_start_with_an_update_is_in_the_namespace_of_the_call() {
    let mut server = Server::new();
    let mut request = crate::callers::start_and_update("a", "1");
    let first = request.operations.first_mut().and_then(|one| one.operation.as_mut());
    let Some(execute_multi_operation_request::operation::Operation::StartWorkflow(start)) = first
    else {
        panic!("it starts a workflow");
    };
    start.namespace = "unknown".to_owned();
    server.ask(Call::MultiOperation, &request, Ask::default());
    server.start("b");
    let begun = (0..).map_while(|_| server.poll().0).filter_map(|task| task.workflow_execution);
    assert!(begun.map(|one| one.workflow_id).any(|id| id == "b"));
}

/// Trap: a schedule that has to pass more times than it looks at would never fire again.
#[test]
#[ignore = "processes"]
fn a_schedule_pauses_for_the_weekend_and_goes_on() {
    use temporal_api::schedule::v1::{Range, StructuredCalendarSpec};
    let mut server = Server::new();
    let mut create = every_ten_seconds(ScheduleOverlapPolicy::AllowAll);
    let spec = create.schedule.as_mut().and_then(|schedule| schedule.spec.as_mut());
    let range = |start, end| vec![Range { start, end, step: 1 }];
    // The test begins on Tuesday, 14 November 2023.
    spec.expect("it has one").exclude_structured_calendar.push(StructuredCalendarSpec {
        second: range(0, 59),
        minute: range(0, 59),
        hour: range(0, 23),
        day_of_month: range(15, 18),
        month: range(1, 12),
        day_of_week: range(0, 6),
        ..Default::default()
    });
    server.done::<CreateScheduleResponse>(Call::CreateSchedule, &create);
    server.pass(60);
    let count = |server: &mut Server| (0..).take_while(|_| server.poll().0.is_some()).count();
    assert!(count(&mut server) > 0, "it fires today");
    for _ in 0..30 {
        server.pass(4 * 3600);
    }
    assert!(count(&mut server) > 0, "and after four days without a firing");
    let info = server.describe("w-2023-11-19T00:00:00Z").workflow_execution_info;
    assert_eq!(info.map(|info| info.status), Some(WorkflowExecutionStatus::Running as i32));
}

/// Trap: a client has rights on the namespace that it names, and places can be made up.
#[test]
fn a_page_of_another_namespace_s_history_is_not_shown() {
    let mut server = Server::new();
    server.start("a");
    let other = RegisterNamespaceRequest {
        namespace: "other".to_owned(),
        workflow_execution_retention_period: seconds(3600),
        ..Default::default()
    };
    server.done::<RegisterNamespaceResponse>(Call::RegisterNamespace, &other);
    let (reader, execution) = (server.reader(), named("a").expect("it is named"));
    let place = reading::place(&reader, "default", &execution, false).expect("there is a run");
    let token = place.encode_to_vec().into();
    assert_eq!(reading::place_again(&reader, "default", &token), Ok(place));
    reading::place_again(&reader, "other", &token).expect_err("it is not of this namespace");
}

/// `ShutdownWorkerRequest`, as far as it is read.
#[derive(Clone, PartialEq, Message)]
struct EndingWorker {
    #[prost(string, tag = "1")]
    namespace: String,
    #[prost(string, tag = "2")]
    sticky_task_queue: String,
}

fn ending(queue: &str) -> EndingWorker {
    EndingWorker { namespace: "default".to_owned(), sticky_task_queue: queue.to_owned() }
}

/// Trap: what waits in the queue of a worker that ends goes to the workflow's own queue.
#[test]
fn a_worker_that_ends_can_name_any_queue() {
    let mut server = Server::new();
    server.start("a");
    server.done::<()>(Call::EndWorker, &ending("q"));
    assert!(server.poll().0.is_some(), "it still waits");
}

/// Trap: its calls for tasks may come later than the one that says that it ends.
#[test]
fn a_worker_that_ends_gets_no_more_tasks_although_it_asks_once_more() {
    let mut server = Server::new();
    server.pass(20);
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    let sticky = StickyExecutionAttributes {
        worker_task_queue: queue("own"),
        schedule_to_start_timeout: seconds(10),
    };
    let request = RespondWorkflowTaskCompletedRequest {
        namespace: "default".to_owned(),
        task_token: task.task_token,
        sticky_attributes: Some(sticky),
        ..Default::default()
    };
    assert_eq!(server.ask(Call::CompleteWorkflowTask, &request, Ask::default()).code, 0);
    server.done::<()>(Call::EndWorker, &ending("own"));
    let poll = PollWorkflowTaskQueueRequest {
        namespace: "default".to_owned(),
        task_queue: queue("own"),
        ..Default::default()
    };
    let place = server.ask(Call::PollWorkflowTask, &poll, Ask::default()).place;
    server.ask(Call::Leave, &poll, Ask { place, ..Ask::default() });
    assert_eq!(server.ask(Call::Signal, &signal("a", "1"), Ask::default()).code, 0);
    assert!(server.poll().0.is_some(), "others get it at once");
}
