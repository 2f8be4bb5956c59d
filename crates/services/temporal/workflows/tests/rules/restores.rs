//! A cluster that is founded again, from a backup or from nothing, gives the same numbers again.
//! Workers and callers of the one before may still be there.

use crate::callers::named;
use crate::server::Server;
use crate::{activity, complete};
use prost::Message;
use std::time::Duration;
use temporal_api::query::v1::WorkflowQuery;
use temporal_api::workflowservice::v1::*;
use workflows::reading;
use workflows::{Ask, Call};

/// A cluster that was lost, and the next one a minute later.
fn clusters() -> [Server; 2] {
    let mut next = Server::new();
    next.now = next.now.after(Duration::from_secs(60));
    [Server::new(), next]
}

#[test]
fn the_end_of_an_old_workflow_task_ends_no_new_one() {
    let [old, new] = clusters().map(|mut server| {
        server.start("a");
        (server.poll().0.expect("it is scheduled"), server)
    });
    let (old, (new, mut server)) = (old.0, new);
    assert_eq!(server.complete(&old, vec![complete()]).code, 5);
    assert_eq!(server.complete(&new, vec![complete()]).code, 0);
    assert_eq!(server.complete(&old, vec![complete()]).code, 5, "nor is it a repetition");
}

#[test]
fn the_result_of_an_old_activity_is_not_a_new_one_s() {
    let [old, new] = clusters().map(|mut server| {
        server.start("a");
        let task = server.poll().0.expect("it is scheduled");
        server.complete(&task, vec![activity("1")]);
        (server.poll_activity().expect("it is scheduled"), server)
    });
    let done = |attempt: PollActivityTaskQueueResponse| RespondActivityTaskCompletedRequest {
        namespace: "default".to_owned(),
        task_token: attempt.task_token,
        ..Default::default()
    };
    let (old, (new, mut server)) = (old.0, new);
    assert_eq!(server.ask(Call::CompleteActivity, &done(old), Ask::default()).code, 5);
    assert_eq!(server.ask(Call::CompleteActivity, &done(new), Ask::default()).code, 0);
}

#[test]
fn who_waits_for_an_old_workflow_s_result_gets_no_new_one_s() {
    let [old, new] = clusters().map(|mut server| {
        server.start("a");
        let execution = named("a").expect("it is named");
        (reading::place(&server.reader(), "default", &execution, false), server)
    });
    let (old, server) = (old.0.expect("there is a run"), new.1);
    let token = old.encode_to_vec().into();
    let place = reading::place_again(&server.reader(), "default", &token).expect("it is one");
    reading::last_event(&server.reader(), &place).expect_err("it is gone");
    reading::events(&server.reader(), &place, 9).expect_err("it is gone");
}

/// Trap: such a worker passes over events whose numbers it has seen.
#[test]
fn a_worker_forgets_what_it_knows_of_a_restored_workflow() {
    let mut server = Server::new();
    let run = server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    assert_eq!(server.complete(&task, Vec::new()).code, 0);
    server.cluster = 2;
    server.change_leader();
    let query = QueryWorkflowRequest {
        namespace: "default".to_owned(),
        execution: named("a"),
        query: Some(WorkflowQuery { query_type: "q".to_owned(), ..WorkflowQuery::default() }),
        ..Default::default()
    };
    assert_eq!(server.ask(Call::Query, &query, Ask::default()).code, 0);
    let task = server.poll().0.expect("it is not asked without a task");
    assert_eq!((task.query.is_some(), task.queries.len()), (false, 1));
    let refused = server.complete(&task, vec![complete()]);
    assert_eq!((refused.code, refused.text.as_str()), (5, "Workflow task not found."));
    let task = server.poll().0.expect("once more");
    assert_eq!((task.attempt, task.queries.len()), (1, 1));
    assert_eq!(server.complete(&task, Vec::new()).code, 0);
    assert_eq!(server.history("a", &run).len(), 7, "with one more task");

    server.start("b");
    let task = server.poll().0.expect("the question is asked again");
    assert!(task.query.is_some());
    let task = server.poll().0.expect("it is scheduled");
    assert_eq!(server.complete(&task, vec![complete()]).code, 0, "this one is new");
}

/// Trap: workers that forgot the run after the first restore know it again.
#[test]
fn a_worker_is_not_asked_what_a_second_restore_has_lost() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    assert_eq!(server.complete(&task, Vec::new()).code, 0);
    let query = QueryWorkflowRequest {
        namespace: "default".to_owned(),
        execution: named("a"),
        query: Some(WorkflowQuery { query_type: "q".to_owned(), ..WorkflowQuery::default() }),
        ..Default::default()
    };
    for cluster in [2, 3] {
        server.cluster = cluster;
        server.change_leader();
        assert_eq!(server.ask(Call::Query, &query, Ask::default()).code, 0);
        let task = server.poll().0.expect("it is not asked without a task");
        assert!(task.query.is_none(), "in cluster {cluster}");
        assert_eq!(server.complete(&task, Vec::new()).code, 5, "it has to forget the run");
        let task = server.poll().0.expect("once more");
        assert_eq!(server.complete(&task, Vec::new()).code, 0);
        let task = server.poll().0.expect("the question is asked again");
        assert!(task.query.is_some(), "which says nothing wrong now");
    }
}
