//! Batch operations, with a new leader for each step.

use crate::callers::named;
use crate::searches::terminate;
use crate::server::Server;
use crate::{complete, events_of, signal};
use bytes::Bytes;
use std::sync::Arc;
use store::MemEngine;
use structures::Space;
use temporal_api::batch::v1::BatchOperationSignal;
use temporal_api::command::v1::command::Attributes;
use temporal_api::enums::v1::BatchOperationState as State;
use temporal_api::workflowservice::v1::start_batch_operation_request::Operation;
use temporal_api::workflowservice::v1::{
    StartBatchOperationRequest as Request, StopBatchOperationRequest,
};
use workflows::limits::{BATCH_EXECUTIONS, BATCHES_RUNNING};
use workflows::{Ask, Call, batch_reading};

fn batch(job_id: &str, operation: Operation) -> Request {
    Request {
        namespace: "default".to_owned(),
        job_id: job_id.to_owned(),
        reason: "a mistake".to_owned(),
        visibility_query: "WorkflowId STARTS_WITH 'w'".to_owned(),
        operation: Some(operation),
        ..Request::default()
    }
}

fn signals() -> Operation {
    Operation::SignalOperation(Box::new(BatchOperationSignal {
        signal: "go".to_owned(),
        ..Default::default()
    }))
}

fn terminations() -> Operation {
    Operation::TerminationOperation(Box::default())
}

fn with_runs(count: usize) -> Server {
    let mut server = Server::new();
    (0..count).for_each(|number| drop(server.start(&format!("w{number}"))));
    server
}

/// The state, and the total, completed and failed operations.
fn progress(server: &Server, job_id: &str) -> (State, [i64; 3]) {
    let it = batch_reading::describe(&server.reader(), "default", job_id).expect("it exists");
    (
        it.state(),
        [it.total_operation_count, it.complete_operation_count, it.failure_operation_count],
    )
}

#[test]
fn each_open_match_is_signaled_once() {
    let mut server = with_runs(520);
    server.start("other");
    terminate(&mut server, "w0");
    for _ in 0..9 {
        server.done::<()>(Call::StartSignalBatch, &batch("j", signals()));
        server.pass_with_failovers(1);
    }
    assert_eq!(progress(&server, "j"), (State::Completed, [519, 519, 0]));
    let received =
        |id: &str| events_of!(server, id, WorkflowExecutionSignaledEventAttributes).len();
    assert!((1..520).all(|number| received(&format!("w{number}")) == 1));
    assert_eq!(received("other"), 0);
}

#[test]
fn a_batch_keeps_its_rate_can_be_stopped_and_leaves_nothing() {
    let mut server = with_runs(5);
    server.done::<()>(
        Call::StartBatch,
        &Request { max_operations_per_second: 0.5, ..batch("j", terminations()) },
    );
    server.pass_with_failovers(5);
    assert_eq!(progress(&server, "j"), (State::Running, [5, 2, 0]));
    let [namespace, job_id, reason, identity] = ["default", "j", "enough", ""].map(String::from);
    server.done::<()>(
        Call::StopBatch,
        &StopBatchOperationRequest { namespace, job_id, reason, identity },
    );
    server.pass_with_failovers(5);
    assert_eq!(progress(&server, "j"), (State::Failed, [5, 2, 0]));
    assert_eq!(server.count("ExecutionStatus = 'Running'"), 3);

    server.done::<()>(Call::StartBatch, &batch("k", Operation::DeletionOperation(Box::default())));
    server.pass_with_failovers(2);
    assert_eq!((progress(&server, "k"), server.count("")), ((State::Completed, [5, 5, 0]), 0));
    let page = |token| batch_reading::list(&server.reader(), "default", &token, 1).expect("a page");
    let first = page(Bytes::new());
    assert_eq!(first.operation_info[0].job_id, "k");
    assert_eq!(page(first.next_page_token).operation_info[0].job_id, "j");
    server.pass(4 * 86_400);
    for space in [Space::Keys, Space::Elements, Space::Order, Space::Deadlines] {
        assert_eq!(server.records(&[space as u8]), 0, "{space:?}");
    }
}

#[test]
#[ignore = "processes"]
fn a_costly_query_selects_few_runs_in_each_step() {
    let mut server = with_runs(100);
    let visibility_query = "WorkflowId < 'a' OR ".repeat(4000) + "WorkflowId > 'a'";
    server
        .done::<()>(Call::StartBatch, &Request { visibility_query, ..batch("j", terminations()) });
    server.pass_with_failovers(1);
    let (_, [selected, ..]) = progress(&server, "j");
    assert!((1..20).contains(&selected), "{selected}");
    server.pass_with_failovers(15);
    assert_eq!(progress(&server, "j"), (State::Completed, [100, 100, 0]));
}

#[test]
fn a_named_workflow_that_continues_as_new_does_not_escape() {
    let mut server = with_runs(1);
    let executions = ["w0", "w0", "unknown"].into_iter().filter_map(named).collect();
    let cancel = batch("j", Operation::CancellationOperation(Box::default()));
    server.done::<()>(
        Call::StartBatch,
        &Request { executions, visibility_query: String::new(), ..cancel },
    );
    let task = server.poll().0.expect("it is scheduled");
    let again = Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(Box::default());
    assert_eq!(server.complete(&task, vec![again]).code, 0);
    server.pass_with_failovers(1);
    assert_eq!(progress(&server, "j"), (State::Completed, [2, 1, 1]));
    assert_eq!(events_of!(server, "w0", WorkflowExecutionCancelRequestedEventAttributes).len(), 1);
}

#[test]
fn a_signal_waits_for_a_run_that_tries_to_close() {
    let mut server = with_runs(1);
    let task = server.poll().0.expect("it is scheduled");
    server.done::<()>(Call::Signal, &signal("w0", "1"));
    server.complete(&task, vec![complete()]);
    let task = server.poll().0.expect("the signal is news");
    server.done::<()>(Call::StartSignalBatch, &batch("j", signals()));
    server.pass_with_failovers(3);
    assert_eq!(progress(&server, "j"), (State::Running, [1, 0, 0]));
    assert_eq!(server.complete(&task, vec![complete()]).code, 0);
    server.pass_with_failovers(1);
    assert_eq!(progress(&server, "j"), (State::Completed, [1, 0, 1]));
}

#[test]
fn a_rejection_names_its_cause() {
    let mut server = Server::at_level_5(Arc::new(MemEngine::new()));
    let right = || batch("j", terminations());
    assert!(server.ask(Call::StartBatch, &right(), Ask::default()).text.contains("level 6"));
    server.upgrade();
    for number in 0..BATCHES_RUNNING {
        server.done::<()>(Call::StartBatch, &batch(&number.to_string(), terminations()));
    }
    let by = |query: &str| Request { visibility_query: query.to_owned(), ..right() };
    let executions = vec![named("a").expect("a name"); BATCH_EXECUTIONS + 1];
    for (request, cause) in [
        (right(), "at most 10 batch"),
        (by(" "), "either a visibility query"),
        (by("a = "), "invalid query"),
        (by("WorkflowId NOT = 'a'"), "a comparison is expected"),
        (by("StartTime <= '2020-01-01'"), "StartTime takes a time with a zone"),
        (by("CloseTime BETWEEN '' AND ''"), "CloseTime takes a time"),
        (by("ExecutionStatus != 'Runing'"), "takes a status"),
        (by("ExecutionStatus NOT STARTS_WITH 'Run'"), "takes a status"),
        (by("ExecutionDuration >= 'long'"), "takes nanoseconds"),
        (by("HistoryLength >= '1,000'"), "takes a number"),
        (by("Typo IS NULL"), "Typo is not a registered"),
        (by("NOT (Typo IS NOT NULL AND A = 1)"), "Typo is not a registered"),
        (by("Typo IS NOT NULL AND ParentRunId IS NULL"), "at most 10 batch"),
        (by("GROUP BY ExecutionStatus"), "no GROUP BY"),
        (Request { executions, ..by("") }, "at most 1000 executions"),
        (Request { reason: String::new(), ..right() }, "Reason is not set"),
        (Request { max_operations_per_second: f32::NAN, ..right() }, "is NaN"),
        (batch(&"j".repeat(70_000), signals()), "JobId has more"),
        (batch("0", signals()), "another batch"),
        (batch("j", Operation::SignalOperation(Box::default())), "Signal is not set"),
        (batch("j", Operation::ResetOperation(Box::default())), "can only terminate"),
    ] {
        let said = server.ask(Call::StartBatch, &request, Ask::default()).text;
        assert!(said.contains(cause), "{cause}: {said}");
    }
}
