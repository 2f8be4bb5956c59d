//! The rules of workflows, on a group with one member.

mod batches;
mod beginnings;
mod callers;
mod census;
mod dates;
mod deadline_scans;
mod deferred_effects;
mod deleted_namespaces;
mod deleted_records;
mod frames;
mod histories;
mod leftovers;
mod limited_queues;
mod odd_requests;
mod operators;
mod overflows;
mod pages;
mod restores;
mod run_chains;
mod schedules;
mod search_attributes;
mod searches;
mod server;
mod task_order;
mod time_limits;
mod versions;
mod workers;

/// The attributes of all events of one type in a run's history.
macro_rules! events_of {
    ($server:expr, $id:expr, $variant:ident) => {{
        use temporal_api::history::v1::history_event::Attributes;
        let events = $server.events($id, "").into_iter();
        let found = events.filter_map(|event| match event.attributes {
            Some(Attributes::$variant(attributes)) => Some(attributes),
            _ => None,
        });
        found.collect::<Vec<_>>()
    }};
}
pub(crate) use events_of;

use operators::{begin_activity, fail};
use prost::Message;
use prost_types::Duration;
use server::{Server, queue, start};
use temporal_api::command::v1::command::Attributes;
use temporal_api::command::v1::*;
use temporal_api::common::v1::{ActivityType, RetryPolicy, WorkflowExecution};
use temporal_api::enums::v1::WorkflowIdConflictPolicy;
use temporal_api::namespace::v1::NamespaceConfig;
use temporal_api::query::v1::WorkflowQuery;
use temporal_api::workflowservice::v1::*;
use workflows::sql_starts::{Round, SqlStart, Started, request};
use workflows::{Answer, Ask, Call, Given};

fn seconds(seconds: i64) -> Option<Duration> {
    Some(Duration { seconds, nanos: 0 })
}

fn activity(id: &str) -> Attributes {
    let command = ScheduleActivityTaskCommandAttributes {
        activity_id: id.to_owned(),
        activity_type: Some(ActivityType { name: "Pay".to_owned() }),
        task_queue: queue("q"),
        start_to_close_timeout: seconds(5),
        retry_policy: Some(RetryPolicy { maximum_attempts: 2, ..RetryPolicy::default() }),
        ..Default::default()
    };
    Attributes::ScheduleActivityTaskCommandAttributes(Box::new(command))
}

fn complete() -> Attributes {
    Attributes::CompleteWorkflowExecutionCommandAttributes(Box::default())
}

fn timer(id: &str, after: i64) -> Attributes {
    let command = StartTimerCommandAttributes {
        timer_id: id.to_owned(),
        start_to_fire_timeout: seconds(after),
    };
    Attributes::StartTimerCommandAttributes(Box::new(command))
}

fn cancel_timer(id: &str) -> Attributes {
    let command = CancelTimerCommandAttributes { timer_id: id.to_owned() };
    Attributes::CancelTimerCommandAttributes(Box::new(command))
}

fn signal(id: &str, request_id: &str) -> SignalWorkflowExecutionRequest {
    SignalWorkflowExecutionRequest {
        namespace: "default".to_owned(),
        workflow_execution: Some(WorkflowExecution {
            workflow_id: id.to_owned(),
            run_id: String::new(),
        }),
        signal_name: "go".to_owned(),
        request_id: request_id.to_owned(),
        ..Default::default()
    }
}

#[test]
fn an_activity_s_result_leads_to_the_next_task() {
    let mut server = Server::new();
    let run = server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    assert_eq!((task.started_event_id, task.attempt), (3, 1));
    server.complete(&task, vec![activity("1")]);
    let attempt = server.poll_activity().expect("it is scheduled");
    let done = RespondActivityTaskCompletedRequest {
        namespace: "default".to_owned(),
        task_token: attempt.task_token,
        ..Default::default()
    };
    server.done::<RespondActivityTaskCompletedResponse>(Call::CompleteActivity, &done);
    let again = server.ask(Call::CompleteActivity, &done, Ask::default());
    assert_eq!(again.code, 5, "it is closed");
    let task = server.poll().0.expect("the result is news");
    server.complete(&task, vec![complete()]);
    let expected = [
        "workflow_execution_started",
        "workflow_task_scheduled",
        "workflow_task_started",
        "workflow_task_completed",
        "activity_task_scheduled",
        "activity_task_started",
        "activity_task_completed",
        "workflow_task_scheduled",
        "workflow_task_started",
        "workflow_task_completed",
        "workflow_execution_completed",
    ];
    assert_eq!(server.history("a", &run), expected);
}

#[test]
fn a_worker_that_waits_is_given_the_task_with_its_start() {
    let mut server = Server::new();
    let (none, _) = server.poll();
    assert_eq!(none, None);
    let seen = server.reader().progress().number;
    server.start("a");
    let served = server.served(seen);
    let task = server.workflow_task(&served[0].given[0]).expect("it is there");
    assert_eq!(task.workflow_execution.expect("it is named").workflow_id, "a");
    assert_eq!(server.poll().0, None, "nobody else has it");
}

#[test]
fn a_task_that_its_worker_never_saw_goes_to_another() {
    let mut server = Server::new();
    server.start("a");
    let first = server.poll().0.expect("it is scheduled");
    let given = <workflows::Given as prost::Message>::decode(first.task_token.clone()).ok();
    server.ask(Call::GiveBack, &(), Ask { given, ..Ask::default() });
    let second = server.poll().0.expect("at once");
    assert_eq!((second.attempt, second.started_event_id), (1, 3));
    assert_eq!(server.complete(&first, vec![complete()]).code, 5, "it is no longer the first's");
    assert_eq!(server.complete(&second, vec![complete()]).code, 0);
}

#[test]
fn signals_wait_for_the_end_of_a_task_and_stop_a_run_from_closing() {
    let mut server = Server::new();
    let run = server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    for request_id in ["1", "1", "2"] {
        let request = signal("a", request_id);
        server.done::<SignalWorkflowExecutionResponse>(Call::Signal, &request);
    }
    assert_eq!(server.history("a", &run).len(), 3, "they wait");
    let refused = server.complete(&task, vec![complete()]);
    assert_eq!((refused.code, refused.text.as_str()), (3, "UnhandledCommand"));
    let task = server.poll().0.expect("a new one");
    assert_eq!(server.complete(&task, vec![complete()]).code, 0);
    let expected = [
        "workflow_execution_started",
        "workflow_task_scheduled",
        "workflow_task_started",
        "workflow_task_failed",
        "workflow_execution_signaled",
        "workflow_execution_signaled",
        "workflow_task_scheduled",
        "workflow_task_started",
        "workflow_task_completed",
        "workflow_execution_completed",
    ];
    assert_eq!(server.history("a", &run), expected);
}

#[test]
fn a_timer_that_fired_meanwhile_can_still_be_canceled() {
    let mut server = Server::new();
    let run = server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![timer("t", 2), timer("u", 1)]);
    server.pass(1);
    let task = server.poll().0.expect("a timer is news");
    server.pass(1);
    assert_eq!(server.complete(&task, vec![cancel_timer("t"), complete()]).code, 0);
    let history = server.history("a", &run);
    let end = ["workflow_task_completed", "timer_canceled", "workflow_execution_completed"];
    assert_eq!(history[history.len() - 3..], end);
}

#[test]
fn timers_fire_under_another_leader() {
    let mut server = Server::new();
    let run = server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![timer("t", 60)]);
    server.change_leader();
    server.pass(30);
    assert_eq!(server.poll().0, None);
    server.change_leader();
    server.pass(31);
    assert!(server.history("a", &run).contains(&"timer_fired".to_owned()));
}

#[test]
fn no_task_goes_to_workers_of_members_that_have_gone() {
    let mut server = Server::new();
    let here = server.member;
    server.member = (2, 88);
    assert_eq!(server.poll().0, None);
    server.member = here;
    // The member has ended, and another leader knows nothing of it.
    server.change_leader();
    server.start("a");
    assert!(server.poll().0.is_some(), "whoever asks next gets it");

    server.member = (3, 99);
    assert_eq!(server.poll().0, None);
    server.member = here;
    // The leader's member says so.
    server.ask(Call::Report, &(), Ask { absent: vec![3], ..Ask::default() });
    let before = server.reader().progress().number;
    server.start("b");
    assert_eq!(server.served(before), [Answer::default()], "if it lives, it asks again");
    assert!(server.poll().0.is_some());
}

#[test]
fn failed_tasks_leave_one_event() {
    let mut server = Server::new();
    let run = server.start("a");
    for attempt in 1..6 {
        let task = server.poll().0.expect("another attempt");
        assert_eq!(task.attempt, attempt);
        let events = task.history.expect("it has one").events;
        let last = events.last().expect("it began").event_id;
        assert_eq!(last, task.started_event_id, "what the worker sees ends with its own start");
        let failed = RespondWorkflowTaskFailedRequest {
            namespace: "default".to_owned(),
            task_token: task.task_token,
            cause: 24,
            ..Default::default()
        };
        server.done::<RespondWorkflowTaskFailedResponse>(Call::FailWorkflowTask, &failed);
    }
    assert_eq!(server.history("a", &run).len(), 4);
    let task = server.poll().0.expect("another attempt");
    assert_eq!(server.complete(&task, vec![complete()]).code, 0);
    assert_eq!(server.history("a", &run).len(), 8, "with the events of the last attempt");
}

/// Such a worker answers at once, and would be given the next attempt without a pause.
#[test]
fn a_worker_that_repeats_a_wrong_command_has_to_wait() {
    let mut server = Server::new();
    let run = server.start("a");
    let wrong = || vec![cancel_timer("there is none")];
    let task = server.poll().0.expect("it is scheduled");
    assert_eq!(server.complete(&task, wrong()).code, 3);
    let task = server.poll().0.expect("another attempt");
    assert_eq!((task.attempt, server.complete(&task, wrong()).code), (2, 3));
    assert_eq!(server.poll().0, None, "until the time of this attempt is up");
    server.pass(11);
    let task = server.poll().0.expect("the next one");
    assert_eq!((task.attempt, server.complete(&task, vec![complete()]).code), (3, 0));
    assert_eq!(server.history("a", &run).len(), 8);
}

#[test]
fn a_silent_worker_loses_its_task_and_its_activity() {
    let mut server = Server::new();
    let run = server.start("a");
    server.poll().0.expect("it is scheduled");
    server.pass(11);
    let task = server.poll().0.expect("another attempt");
    assert_eq!(task.attempt, 2);
    server.complete(&task, vec![activity("1")]);
    for attempt in [1, 2] {
        assert_eq!(server.poll_activity().expect("it is tried").attempt, attempt);
        server.pass(6);
        server.pass(2);
    }
    assert_eq!(server.poll_activity(), None);
    assert!(server.history("a", &run).contains(&"activity_task_timed_out".to_owned()));
}

#[test]
fn a_failed_activity_is_tried_again_after_a_pause() {
    let mut server = Server::new();
    let first = begin_activity(&mut server);
    fail(&mut server, &first);
    assert_eq!(server.poll_activity(), None, "not yet");
    server.change_leader();
    server.pass(1);
    assert_eq!(server.served(0).last().map(|served| served.given.len()), Some(1), "it waited");
}

#[test]
fn a_start_is_repeated_refused_or_replaces_the_run() {
    let mut server = Server::new();
    let run = server.start("a");
    assert_eq!(server.start("a"), run, "the same request");
    let other = StartWorkflowExecutionRequest { request_id: "other".to_owned(), ..start("a") };
    let refused = server.ask(Call::StartWorkflow, &other, Ask::default());
    assert_eq!(refused.code, 6);
    let detail = refused.detail.expect("it names the run").type_url;
    assert!(detail.ends_with("WorkflowExecutionAlreadyStartedFailure"), "{detail}");
    let replacing = StartWorkflowExecutionRequest {
        workflow_id_conflict_policy: WorkflowIdConflictPolicy::TerminateExisting as i32,
        ..other
    };
    let new: StartWorkflowExecutionResponse = server.done(Call::StartWorkflow, &replacing);
    assert_ne!(new.run_id, run);
    let last = server.history("a", &run).pop();
    assert_eq!(last.as_deref(), Some("workflow_execution_terminated"));
}

#[test]
fn closed_runs_are_forgotten_in_time() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![complete()]);
    server.pass(3 * 24 * 3600 + 1);
    let gone = server.ask(Call::Signal, &signal("a", ""), Ask::default());
    assert_eq!((gone.code, gone.text.as_str()), (5, "workflow execution not found"));
}

/// Trap: a client that changes a description may send the time as 0.
#[test]
fn closed_runs_are_kept_as_before_if_no_time_is_said() {
    let mut server = Server::new();
    let config = NamespaceConfig {
        workflow_execution_retention_ttl: seconds(0),
        ..NamespaceConfig::default()
    };
    let update = UpdateNamespaceRequest {
        namespace: "default".to_owned(),
        config: Some(config),
        ..Default::default()
    };
    server.done::<UpdateNamespaceResponse>(Call::UpdateNamespace, &update);
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![complete()]);
    server.pass(3600);
    assert!(server.describe("a").workflow_execution_info.is_some());
}

#[test]
fn a_queue_with_a_limit_gives_out_no_more_at_a_time() {
    let mut server = Server::new();
    server.start("a");
    let limits = server.allow_one_activity();
    let task = server.poll().0.expect("workflow tasks have no limit");
    server.complete(&task, vec![activity("1"), activity("2")]);
    let first = server.poll_activity().expect("one may go");
    assert_eq!(server.poll_activity(), None, "the other one waits");
    let seen = server.reader().progress().number;
    let done = RespondActivityTaskCompletedRequest {
        namespace: "default".to_owned(),
        task_token: first.task_token,
        ..Default::default()
    };
    server.done::<RespondActivityTaskCompletedResponse>(Call::CompleteActivity, &done);
    let served = server.served(seen);
    assert_eq!(served.iter().map(|served| served.given.len()).sum::<usize>(), 1, "now it may go");
    server.change_leader();
    let flows: workflows::QueueFlows = server.done(Call::DescribeQueue, &limits);
    assert_eq!(flows.flows[0].in_flight, 1, "the next leader knows it");
}

#[test]
fn a_round_of_starts_from_sql_takes_place_once() {
    let mut server = Server::new();
    let start = |namespace, id| {
        let start = SqlStart { namespace, workflow_type: "Pay", id, queue: "q", input: Some("7") };
        request(&start).expect("it is in order")
    };
    let first = vec![start("default", "a"), start("gone", "b"), start("default", "a")];
    let mut run = |number, requests: &[_]| {
        let round = Round { number, requests: requests.to_vec(), keeps_refusals: false };
        let started: Started = server.done(Call::StartRound, &round);
        (started.is_outdated, started.refused.len())
    };
    assert_eq!(run(5, &first), (false, 2), "an unknown namespace, and one that runs already");
    assert_eq!(run(5, &first), (false, 0), "it is repeated");
    assert_eq!(run(4, &[start("default", "c")]), (true, 0));
    assert_eq!(run(6, &[start("default", "d")]), (false, 0));
    let tasks = [(); 3].map(|()| server.poll().0.map(|task| task.workflow_execution));
    let ids = tasks.map(|task| task.flatten().map(|execution| execution.workflow_id));
    assert_eq!(ids, [Some("a".to_owned()), Some("d".to_owned()), None]);
}

#[test]
fn a_repeated_round_of_starts_is_told_the_same_refusals() {
    let mut server = Server::new();
    let run = |server: &mut Server, number, starts: &[(&str, &str)]| {
        let start = |&(namespace, id)| {
            let start = SqlStart { namespace, workflow_type: "Pay", id, queue: "q", input: None };
            request(&start).expect("it is in order")
        };
        let round =
            Round { number, requests: starts.iter().map(start).collect(), keeps_refusals: true };
        server.done::<Started>(Call::StartRound, &round).refusals
    };
    let starts = [("default", "a"), ("gone", "b"), ("default", "c"), ("default", "a")];
    let refusals = run(&mut server, 5, &starts);
    assert_eq!(Vec::from_iter(refusals.iter().map(|refusal| refusal.place)), [1, 3]);
    assert!(refusals[1].reason.contains("already running"), "{refusals:?}");
    server.change_leader();
    assert_eq!(run(&mut server, 5, &starts), refusals);
    assert_eq!(run(&mut server, 4, &starts), [], "they are not those of an earlier round");
    assert_eq!(run(&mut server, 6, &[("default", "d")]), []);
    assert_eq!(run(&mut server, 6, &[("default", "d")]), []);
}

/// Trap: a member reads a task when it hands it over, which may be after later questions.
#[test]
fn a_question_after_a_signal_waits_for_the_task_that_brings_the_signal() {
    let mut server = Server::new();
    server.start("a");
    let first = server.poll().0.expect("it is scheduled");
    server.done::<SignalWorkflowExecutionResponse>(Call::Signal, &signal("a", "1"));
    let execution = WorkflowExecution { workflow_id: "a".to_owned(), run_id: String::new() };
    let query = QueryWorkflowRequest {
        namespace: "default".to_owned(),
        execution: Some(execution),
        query: Some(WorkflowQuery { query_type: "items".to_owned(), ..Default::default() }),
        ..Default::default()
    };
    assert_eq!(server.ask(Call::Query, &query, Ask::default()).code, 0);
    let given = Given::decode(first.task_token.clone()).expect("it was encoded");
    let first = server.workflow_task(&given).expect("it is still there");
    assert_eq!(first.queries.len(), 0, "its worker has not seen the signal");
    server.complete(&first, Vec::new());
    let second = server.poll().0.expect("the signal is news");
    assert_eq!(second.queries.len(), 1);
    assert_eq!(server.complete(&second, vec![complete()]).code, 0);
    let alone = server.poll().0.expect("the end of the run takes no answer away");
    assert_eq!(alone.query.expect("it is all there is to do").query_type, "items");
}
