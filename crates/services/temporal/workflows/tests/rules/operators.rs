//! What operators do to workflows: reset them, pause their activities, set limits of a namespace.

use crate::callers::{answer_update_and, update};
use crate::server::{Server, queue, start};
use crate::{activity, complete, signal, timer};
use bytes::Bytes;
use temporal_api::activity::v1::ActivityOptions;
use temporal_api::command::v1::command::Attributes as Command;
use temporal_api::common::v1::{Payload, SearchAttributes, WorkflowExecution, WorkflowType};
use temporal_api::enums::v1::{DescribeTaskQueueMode, IndexedValueType, TaskQueueType};
use temporal_api::failure::v1::Failure;
use temporal_api::history::v1::history_event::Attributes;
use temporal_api::namespace::v1::UpdateNamespaceInfo;
use temporal_api::operatorservice::v1::AddSearchAttributesRequest;
use temporal_api::schedule::v1::{Schedule, ScheduleAction, schedule_action};
use temporal_api::workflow::v1::NewWorkflowExecutionInfo;
use temporal_api::workflowservice::v1::*;
use workflows::{Ask, Call, queue_reading, schedule_reading};

fn named(id: &str) -> Option<WorkflowExecution> {
    Some(WorkflowExecution { workflow_id: id.to_owned(), run_id: String::new() })
}

pub(crate) fn finish(server: &mut Server, attempt: &PollActivityTaskQueueResponse) {
    let done = RespondActivityTaskCompletedRequest {
        namespace: "default".to_owned(),
        task_token: attempt.task_token.clone(),
        ..Default::default()
    };
    server.done::<RespondActivityTaskCompletedResponse>(Call::CompleteActivity, &done);
}

/// Starts a workflow, and takes the first attempt of its activity.
pub(crate) fn begin_activity(server: &mut Server) -> PollActivityTaskQueueResponse {
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![activity("1")]);
    server.poll_activity().expect("it is scheduled")
}

pub(crate) fn fail(server: &mut Server, attempt: &PollActivityTaskQueueResponse) {
    let failed = RespondActivityTaskFailedRequest {
        namespace: "default".to_owned(),
        task_token: attempt.task_token.clone(),
        failure: Some(Failure::default()),
        ..Default::default()
    };
    server.done::<RespondActivityTaskFailedResponse>(Call::FailActivity, &failed);
}

pub(crate) fn reset(event: i64, request_id: &str) -> ResetWorkflowExecutionRequest {
    ResetWorkflowExecutionRequest {
        namespace: "default".to_owned(),
        workflow_execution: named("a"),
        reason: "a mistake".to_owned(),
        workflow_task_finish_event_id: event,
        request_id: request_id.to_owned(),
        ..Default::default()
    }
}

#[test]
fn a_workflow_that_is_reset_goes_on_from_there() {
    let mut server = Server::new();
    let old = server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![timer("t", 60), activity("1"), activity("2")]);
    let attempt = server.poll_activity().expect("it is scheduled");
    finish(&mut server, &attempt);
    let task = server.poll().0.expect("the result is news");
    assert_eq!(server.complete(&task, Vec::new()).code, 0);
    server.done::<SignalWorkflowExecutionResponse>(Call::Signal, &signal("a", "1"));
    let wrong = server.ask(Call::Reset, &reset(6, "wrong"), Ask::default());
    assert_eq!(wrong.code, 3, "no workflow task ends there: {}", wrong.text);

    // Event 12 is the end of the second task.
    let new: ResetWorkflowExecutionResponse = server.done(Call::Reset, &reset(12, "r"));
    let again: ResetWorkflowExecutionResponse = server.done(Call::Reset, &reset(12, "r"));
    assert_eq!(again.run_id, new.run_id, "the same request");
    let last = server.history("a", &old).pop();
    assert_eq!(last.as_deref(), Some("workflow_execution_terminated"));
    let events = server.events("a", &new.run_id);
    let Some(Attributes::WorkflowTaskFailedEventAttributes(end)) = &events[11].attributes else {
        panic!("{:?}", events[11]);
    };
    assert_eq!((&end.base_run_id, &end.new_run_id), (&old, &new.run_id));
    let end = ["workflow_execution_signaled", "workflow_task_scheduled"];
    assert_eq!(server.history("a", &new.run_id)[12..], end);

    let task = server.poll().0.expect("it goes on");
    assert_eq!(task.previous_started_event_id, 3);
    assert_eq!(server.poll_activity().expect("it restarts").activity_id, "2");
    server.complete(&task, Vec::new());
    server.pass(61);
    assert!(server.history("a", &new.run_id).contains(&"timer_fired".to_owned()));
}

#[test]
fn a_paused_activity_waits_for_its_operator() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![activity("1")]);
    let pause = PauseActivityRequest {
        namespace: "default".to_owned(),
        execution: named("a"),
        activity: Some(pause_activity_request::Activity::Id("1".to_owned())),
        ..Default::default()
    };
    let first = server.poll_activity().expect("it is scheduled");
    server.done::<PauseActivityResponse>(Call::PauseActivity, &pause);
    let beat = RecordActivityTaskHeartbeatRequest {
        namespace: "default".to_owned(),
        task_token: first.task_token.clone(),
        ..Default::default()
    };
    let told: RecordActivityTaskHeartbeatResponse = server.done(Call::Heartbeat, &beat);
    assert!(told.activity_paused && !told.cancel_requested);
    fail(&mut server, &first);
    server.pass(60);
    assert_eq!(server.poll_activity(), None);
    let shown = server.describe("a").pending_activities.remove(0);
    assert!(shown.paused && shown.pause_info.is_some());
    let go_on = UnpauseActivityRequest {
        namespace: "default".to_owned(),
        execution: named("a"),
        activity: Some(unpause_activity_request::Activity::UnpauseAll(true)),
        ..Default::default()
    };
    let seen = server.reader().progress().number;
    server.done::<UnpauseActivityResponse>(Call::UnpauseActivity, &go_on);
    assert_eq!(server.served(seen)[0].given.len(), 1, "a worker waits since it asked");
}

/// Trap: a workflow that lives for a year continues as new hundreds of times.
#[test]
fn signals_of_all_later_runs_are_told_again_after_a_reset() {
    let mut server = Server::new();
    let first = server.start("a");
    for count in 0..120 {
        let told = signal("a", &count.to_string());
        server.done::<SignalWorkflowExecutionResponse>(Call::Signal, &told);
        server.pass(1);
        let task = server.poll().0.expect("it is scheduled");
        let go_on = Command::ContinueAsNewWorkflowExecutionCommandAttributes(Box::default());
        assert_eq!(server.complete(&task, vec![go_on]).code, 0);
    }
    let execution = WorkflowExecution { workflow_id: "a".to_owned(), run_id: first };
    let reset =
        ResetWorkflowExecutionRequest { workflow_execution: Some(execution), ..reset(5, "reset") };
    let run: ResetWorkflowExecutionResponse = server.done(Call::Reset, &reset);
    let history = server.history("a", &run.run_id);
    let signals = history.iter().filter(|event| *event == "workflow_execution_signaled");
    assert_eq!(signals.count(), 120);
}

/// Trap: a caller that has missed the answer sends its update to the next run, too.
#[test]
fn an_update_of_several_runs_comes_once_after_a_reset() {
    let mut server = Server::new();
    let first = server.start("a");
    for _ in 0..3 {
        assert_eq!(server.ask(Call::Update, &update("a", "u"), Ask::default()).code, 0);
        server.pass(1);
        let task = server.poll().0.expect("it is scheduled");
        let go_on = Command::ContinueAsNewWorkflowExecutionCommandAttributes(Box::default());
        assert_eq!(answer_update_and(&mut server, &task, go_on).code, 0);
    }
    let execution = WorkflowExecution { workflow_id: "a".to_owned(), run_id: first };
    let reset =
        ResetWorkflowExecutionRequest { workflow_execution: Some(execution), ..reset(4, "reset") };
    server.done::<ResetWorkflowExecutionResponse>(Call::Reset, &reset);
    let task = server.poll().0.expect("it is scheduled");
    assert_eq!(task.messages.len(), 1);
    assert_eq!(answer_update_and(&mut server, &task, timer("1", 60)).code, 0);
    for id in 0..10 {
        let update = update("a", &id.to_string());
        assert_eq!(server.ask(Call::Update, &update, Ask::default()).code, 0, "a run takes ten");
    }
}

#[test]
fn an_activity_that_is_reset_has_all_its_attempts_again() {
    let mut server = Server::new();
    let first = begin_activity(&mut server);
    fail(&mut server, &first);
    let again = ResetActivityRequest {
        namespace: "default".to_owned(),
        execution: named("a"),
        activity: Some(reset_activity_request::Activity::Type("Pay".to_owned())),
        ..Default::default()
    };
    server.done::<ResetActivityResponse>(Call::ResetActivity, &again);
    let first = server.poll_activity().expect("it does not wait for its next attempt");
    assert_eq!(first.attempt, 1);
    let options = UpdateActivityOptionsRequest {
        namespace: "default".to_owned(),
        execution: named("a"),
        activity: Some(update_activity_options_request::Activity::Id("1".to_owned())),
        activity_options: Some(ActivityOptions { task_queue: queue("r"), ..Default::default() }),
        update_mask: Some(prost_types::FieldMask { paths: vec!["task_queue.name".to_owned()] }),
        ..Default::default()
    };
    let changed: UpdateActivityOptionsResponse = server.done(Call::UpdateActivityOptions, &options);
    let changed = changed.activity_options.expect("they are told");
    assert_eq!(changed.task_queue.expect("it has one").name, "r");
    fail(&mut server, &first);
    server.pass(2);
    assert_eq!(server.poll_activity(), None, "it is for workers of another queue now");
}

#[test]
fn the_attempt_that_runs_when_its_activity_is_reset_counts_as_the_first() {
    let mut server = Server::new();
    let first = begin_activity(&mut server);
    let again = ResetActivityRequest {
        namespace: "default".to_owned(),
        execution: named("a"),
        activity: Some(reset_activity_request::Activity::Id("1".to_owned())),
        ..Default::default()
    };
    server.done::<ResetActivityResponse>(Call::ResetActivity, &again);
    fail(&mut server, &first);
    server.pass(1);
    assert_eq!(server.poll_activity().expect("it is tried again").attempt, 2);
}

#[test]
fn a_queue_shows_its_workers_and_its_tasks() {
    let mut server = Server::new();
    assert_eq!(server.poll_activity(), None);
    server.start("a");
    let request = DescribeTaskQueueRequest {
        namespace: "default".to_owned(),
        task_queue: queue("q"),
        api_mode: DescribeTaskQueueMode::Enhanced as i32,
        ..Default::default()
    };
    let found = queue_reading::describe(&server.reader(), request).expect("it is readable");
    let types = &found.versions_info[""].types_info;
    let shown = |kind: TaskQueueType| {
        let found = &types[&(kind as i32)];
        let tasks = found.stats.as_ref().map_or(0, |stats| stats.approximate_backlog_count);
        (found.pollers.iter().map(|worker| &worker.identity[..]).collect::<Vec<_>>(), tasks)
    };
    assert_eq!(shown(TaskQueueType::Workflow), (vec![], 1));
    assert_eq!(shown(TaskQueueType::Activity), (vec!["worker"], 0));
}

#[test]
fn a_namespace_says_when_its_workflows_are_long() {
    let mut server = Server::new();
    let data = [(workflows::SUGGESTED_EVENTS.to_owned(), "3".to_owned())].into();
    let request = UpdateNamespaceRequest {
        namespace: "default".to_owned(),
        update_info: Some(UpdateNamespaceInfo { data, ..Default::default() }),
        ..Default::default()
    };
    server.done::<UpdateNamespaceResponse>(Call::UpdateNamespace, &request);
    let run = server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![timer("t", 1)]);
    server.pass(1);
    let task = server.poll().0.expect("the timer is news");
    server.complete(&task, vec![complete()]);
    let suggests = |event: &temporal_api::history::v1::HistoryEvent| match &event.attributes {
        Some(Attributes::WorkflowTaskStartedEventAttributes(start)) => {
            assert_eq!(start.suggest_continue_as_new_reasons.is_empty(), event.event_id == 3);
            Some(start.suggest_continue_as_new)
        }
        _ => None,
    };
    let suggested: Vec<_> = server.events("a", &run).iter().filter_map(suggests).collect();
    assert_eq!(suggested, [false, true]);
}

/// SDKs read an attribute by its type, which callers may leave out.
#[test]
fn attributes_are_named_by_their_types_and_filter_schedules() {
    let mut server = Server::new();
    let kinds = [("Customer".to_owned(), IndexedValueType::Keyword as i32)].into();
    let request = AddSearchAttributesRequest { search_attributes: kinds, ..Default::default() };
    server.done::<()>(Call::AddSearchAttributes, &request);
    let untyped = Payload { data: Bytes::from_static(b"\"ann\""), ..Payload::default() };
    let attributes =
        Some(SearchAttributes { indexed_fields: [("Customer".to_owned(), untyped)].into() });
    let info = NewWorkflowExecutionInfo {
        workflow_id: "w".to_owned(),
        workflow_type: Some(WorkflowType { name: "Order".to_owned() }),
        task_queue: queue("q"),
        search_attributes: attributes.clone(),
        ..Default::default()
    };
    let action = Some(schedule_action::Action::StartWorkflow(info));
    let schedule = Schedule { action: Some(ScheduleAction { action }), ..Schedule::default() };
    for (id, search_attributes) in [("s", attributes.clone()), ("t", None)] {
        let request = CreateScheduleRequest {
            namespace: "default".to_owned(),
            schedule_id: id.to_owned(),
            schedule: Some(schedule.clone()),
            search_attributes,
            ..Default::default()
        };
        server.done::<CreateScheduleResponse>(Call::CreateSchedule, &request);
    }
    let (reader, from) = (server.reader(), Bytes::new());
    let ids = |filter: &str| {
        let found = schedule_reading::list(&reader, "default", filter, (&from, 10));
        let found = found.expect("the filter is right").0;
        found.into_iter().map(|schedule| schedule.schedule_id).collect::<Vec<_>>()
    };
    assert_eq!(ids(""), ["s", "t"]);
    assert_eq!(ids("`Customer` = 'ann'"), ["s"]);
    assert_eq!(ids("ScheduleId = 't' AND TemporalSchedulePaused = false"), ["t"]);
    let start = StartWorkflowExecutionRequest { search_attributes: attributes, ..start("a") };
    server.done::<StartWorkflowExecutionResponse>(Call::StartWorkflow, &start);
    let info = server.describe("a").workflow_execution_info.expect("it is described");
    let found = info.search_attributes.expect("it has one").indexed_fields;
    assert_eq!(&found["Customer"].metadata["type"][..], b"Keyword");
}

/// Temporal's command line crashes without it.
#[test]
fn a_namespace_names_its_cluster() {
    let described = workflows::reading::namespace(&Server::new().reader(), "default");
    let replication = described.expect("it is always there").replication_config;
    assert_eq!(replication.expect("it is set").active_cluster_name, "quorate");
}
