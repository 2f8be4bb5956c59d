//! Search attributes: the values that they take, and those that the server fills or rejects.
//! Temporal's server 1.31 gives the same answers.

use crate::dates::every_ten_seconds;
use crate::server::{Server, queue, start};
use crate::{events_of, signal};
use temporal_api::command::v1::command::Attributes;
use temporal_api::command::v1::{
    ContinueAsNewWorkflowExecutionCommandAttributes as ContinueAsNew,
    StartChildWorkflowExecutionCommandAttributes as StartChild,
    UpsertWorkflowSearchAttributesCommandAttributes as Upsert,
};
use temporal_api::common::v1::{Payload, SearchAttributes};
use temporal_api::enums::v1::{
    IndexedValueType as Type, ScheduleOverlapPolicy, WorkflowTaskFailedCause as Cause,
};
use temporal_api::operatorservice::v1::AddSearchAttributesRequest;
use temporal_api::workflowservice::v1::*;
use workflows::reading::{self, ReadError};
use workflows::{Ask, Call, queue_reading};

fn register(server: &mut Server, name: &str, kind: Type) {
    let search_attributes = [(name.to_owned(), kind as i32)].into();
    let request = AddSearchAttributesRequest { search_attributes, namespace: "default".into() };
    server.done::<()>(Call::AddSearchAttributes, &request);
}

fn valued(json: &str) -> Option<SearchAttributes> {
    let value = Payload { data: json.to_owned().into(), ..Payload::default() };
    Some(SearchAttributes { indexed_fields: [("A".to_owned(), value)].into() })
}

#[test]
fn a_registered_attribute_takes_only_values_of_its_type() {
    let values = r#"7 7.0 1e20 [7] [7,8] true "7" ["a"] ["a","b"] "2026-01-01T00:00:00Z" {} x"#;
    let texts = r#""7" ["a"] "2026-01-01T00:00:00Z""#;
    for (kind, expected) in [
        (Type::Int, "7 [7]"),
        (Type::Double, "7 7.0 1e20 [7]"),
        (Type::Bool, "true"),
        (Type::Keyword, texts),
        (Type::Text, texts),
        (Type::KeywordList, r#"["a"] ["a","b"]"#),
        (Type::Datetime, r#""2026-01-01T00:00:00Z""#),
    ] {
        let mut server = Server::new();
        register(&mut server, "A", kind);
        let mut takes = |json: &&str| {
            let search_attributes = valued(json);
            let request =
                StartWorkflowExecutionRequest { search_attributes, ..start(&format!("w{json}")) };
            let answer = server.ask(Call::StartWorkflow, &request, Ask::default());
            assert!(answer.code == 0 || answer.text.starts_with("invalid value for search"));
            answer.code == 0
        };
        assert!(["null", "[]", "[null]", ""].iter().all(&mut takes), "these remove it");
        assert_eq!(values.split(' ').filter(takes).collect::<Vec<_>>().join(" "), expected);
    }
}

#[test]
fn every_call_that_sets_an_attribute_checks_its_type() {
    let mut server = Server::new();
    let first = StartWorkflowExecutionRequest { search_attributes: valued("true"), ..start("a") };
    server.done::<()>(Call::StartWorkflow, &first);
    register(&mut server, "A", Type::Int);
    let search_attributes = || valued(r#""x""#);
    let refusal = r#"invalid value for search attribute A of type Int: "x""#;
    let signal_with_start = SignalWithStartWorkflowExecutionRequest {
        namespace: "default".to_owned(),
        workflow_id: "b".to_owned(),
        workflow_type: first.workflow_type.clone(),
        task_queue: queue("q"),
        signal_name: "go".to_owned(),
        search_attributes: search_attributes(),
        ..Default::default()
    };
    assert_eq!(server.ask(Call::SignalWithStart, &signal_with_start, Ask::default()).text, refusal);
    let mut schedule = every_ten_seconds(ScheduleOverlapPolicy::Skip);
    schedule.search_attributes = search_attributes();
    assert_eq!(server.ask(Call::CreateSchedule, &schedule, Ask::default()).text, refusal);

    let continues = |search_attributes| {
        let command = ContinueAsNew { search_attributes, ..Default::default() };
        Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(Box::new(command))
    };
    let child = StartChild {
        workflow_id: "child".to_owned(),
        workflow_type: first.workflow_type,
        search_attributes: search_attributes(),
        ..Default::default()
    };
    let upsert = Upsert { search_attributes: search_attributes() };
    for command in [
        Attributes::UpsertWorkflowSearchAttributesCommandAttributes(Box::new(upsert)),
        Attributes::StartChildWorkflowExecutionCommandAttributes(Box::new(child)),
        continues(search_attributes()),
    ] {
        let task = server.poll().0.expect("it is scheduled");
        assert!(server.complete(&task, vec![command]).text.ends_with(refusal));
        server.done::<()>(Call::Signal, &signal("a", ""));
    }
    let failed = events_of!(server, "a", WorkflowTaskFailedEventAttributes);
    assert!(failed.iter().map(|event| event.cause()).eq([Cause::BadSearchAttributes; 3]));
    let task = server.poll().0.expect("it is scheduled");
    assert_eq!(server.complete(&task, vec![continues(valued("true"))]).code, 0, "it has that one");
}

fn fail_task(server: &mut Server, cause: Cause) {
    let task_token = server.poll().0.expect("it is scheduled").task_token;
    let failed =
        RespondWorkflowTaskFailedRequest { task_token, cause: cause as i32, ..Default::default() };
    server.done::<()>(Call::FailWorkflowTask, &failed);
}

fn time_out_task(server: &mut Server) {
    server.poll().0.expect("it is scheduled");
    server.pass(700);
}

#[test]
fn a_run_is_reported_from_its_fifth_failed_task_until_one_is_completed() {
    let mut server = Server::new();
    server.raise_level(8);
    server.start("a");
    let reported = |server: &Server, problem: &str| {
        server.count(&format!("TemporalReportedProblems IN ('{problem}')")) == 1
    };
    fail_task(&mut server, Cause::NonDeterministicError);
    for _ in 0..4 {
        assert_eq!(server.count("TemporalReportedProblems IS NOT NULL"), 0);
        time_out_task(&mut server);
    }
    assert!(reported(&server, "category=WorkflowTaskFailed"));
    assert!(reported(&server, "cause=WorkflowTaskFailedCauseNonDeterministicError"));
    // The task after a signal is a first attempt again.
    server.done::<()>(Call::Signal, &signal("a", ""));
    time_out_task(&mut server);
    assert!(reported(&server, "category=WorkflowTaskTimedOut"));
    assert!(!reported(&server, "category=WorkflowTaskFailed"));
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, Vec::new());
    server.done::<()>(Call::Signal, &signal("a", ""));
    time_out_task(&mut server);
    assert_eq!(server.count("TemporalReportedProblems IS NOT NULL"), 0);
}

#[test]
fn no_run_is_reported_while_the_last_release_may_lead() {
    let mut server = Server::new();
    server.raise_level(7);
    server.start("a");
    (0..6).for_each(|_| fail_task(&mut server, Cause::NonDeterministicError));
    assert_eq!(server.count("TemporalReportedProblems IS NOT NULL"), 0);
}

#[test]
fn a_search_for_an_attribute_that_nothing_fills_is_rejected() {
    let mut server = Server::new();
    for query in ["BuildIds = 'unversioned'", "A = 1 OR NOT (StateTransitionCount > 3)"] {
        let counted = reading::count(&server.reader(), "default", query, &|| true).map(drop);
        let listed = reading::list(&server.reader(), "default", query, (&Default::default(), 1));
        for found in [counted, listed.map(drop)] {
            let Err(ReadError::Refused(refusal)) = found else { panic!("{query}: {found:?}") };
            assert!(refusal.text.ends_with("is not supported"), "{}", refusal.text);
        }
    }
    register(&mut server, "BuildIds", Type::KeywordList);
    assert_eq!(server.count("BuildIds = 'unversioned'"), 0, "the application fills it");
}

#[test]
fn a_search_with_a_value_of_another_type_is_rejected() {
    let mut server = Server::new();
    for (name, kind) in [("N", Type::Int), ("B", Type::Bool), ("D", Type::Datetime)] {
        register(&mut server, name, kind);
    }
    for query in ["N = 'many'", "N = 1 OR NOT (B = 7)", "D > 'soon'", "N IN (1, 'x')"] {
        let found = reading::count(&server.reader(), "default", query, &|| true);
        let Err(ReadError::Refused(refusal)) = found else { panic!("{query}: {found:?}") };
        assert!(refusal.text.contains("invalid value for search attribute"), "{}", refusal.text);
    }
    assert_eq!(server.count("N < 1.5 AND B = true AND D > '2026-01-01T00:00:00Z' AND X = 1"), 0);
}

/// Temporal's command line reads the block of ids without a check.
#[test]
fn the_legacy_status_of_a_queue_has_its_backlog_and_a_block_of_ids() {
    let mut server = Server::new();
    server.start("a");
    let request = DescribeTaskQueueRequest {
        namespace: "default".to_owned(),
        task_queue: queue("q"),
        include_task_queue_status: true,
        ..Default::default()
    };
    let described = queue_reading::describe(&server.reader(), request).expect("it exists");
    let status = described.task_queue_status.expect("it was asked for");
    assert_eq!((status.backlog_count_hint, status.task_id_block.is_some()), (1, true));
}
