//! A deleted namespace leaves nothing, and its name is free at once.

use crate::server::{Server, queue, start};
use crate::{activity, seconds, timer};
use prost::Message;
use std::sync::Arc;
use store::MemEngine;
use structures::Space;
use temporal_api::command::v1::Command;
use temporal_api::operatorservice::v1::DeleteNamespaceRequest;
use temporal_api::workflowservice::v1::*;
use workflows::{Ask, Call, Given, QueueLimits, reading};

fn team() -> String {
    "team".to_owned()
}

fn register(server: &mut Server) {
    let request = RegisterNamespaceRequest {
        namespace: team(),
        workflow_execution_retention_period: seconds(60),
        ..Default::default()
    };
    server.done::<()>(Call::RegisterNamespace, &request);
}

fn delete(server: &mut Server, name: &str, id: &str) -> String {
    let request = DeleteNamespaceRequest {
        namespace: name.to_owned(),
        namespace_id: id.to_owned(),
        ..Default::default()
    };
    server.ask(Call::DeleteNamespace, &request, Ask::default()).text
}

/// A run with many timers, and an attempt in flight at a queue with limits.
fn keep_busy(server: &mut Server) -> Given {
    let limits = QueueLimits {
        namespace: team(),
        queue: "q".to_owned(),
        in_flight: 1,
        ..Default::default()
    };
    server.done::<()>(Call::SetQueue, &limits);
    let start = StartWorkflowExecutionRequest {
        namespace: team(),
        request_eager_execution: true,
        ..start("a")
    };
    let task = server.ask(Call::StartWorkflow, &start, Ask::default()).given.remove(0);
    let commands = (1..600).map(|after| timer(&after.to_string(), after)).chain([activity("1")]);
    let done = RespondWorkflowTaskCompletedRequest {
        namespace: team(),
        task_token: task.encode_to_vec().into(),
        commands: commands
            .map(|it| Command { attributes: Some(it), ..Command::default() })
            .collect(),
        ..Default::default()
    };
    server.done::<()>(Call::CompleteWorkflowTask, &done);
    let poll = PollActivityTaskQueueRequest {
        namespace: team(),
        task_queue: queue("q"),
        ..Default::default()
    };
    server.ask(Call::PollActivityTask, &poll, Ask::default()).given.remove(0)
}

#[test]
fn all_its_records_go_and_those_of_others_stay() {
    let mut server = Server::new();
    crate::limited_queues::order(&mut server, "a", vec![timer("t", 300)]);
    let records = |server: &mut Server| {
        let spaces = [Space::Keys, Space::Elements, Space::Order, Space::Deadlines];
        let counters = b"qfs".map(|letter| server.records(&[Space::Counters as u8, letter]));
        (spaces.map(|space| server.records(&[space as u8])), counters)
    };
    let before = records(&mut server);
    register(&mut server);
    let given = Some(keep_busy(&mut server));
    assert_eq!(delete(&mut server, "team", ""), "");
    let queued = |server: &Server| {
        server.reader().scan(&[Space::Order as u8], &[Space::Order as u8 + 1]).count()
    };
    let at_deletion = queued(&server);
    server.ask(Call::GiveBack, &(), Ask { given, ..Ask::default() });
    server.pass_with_failovers(4);
    assert_eq!(queued(&server), at_deletion, "its runs get no more tasks");
    assert_eq!(records(&mut server), before);
}

#[test]
fn a_new_namespace_of_the_same_name_shares_nothing() {
    let mut server = Server::new();
    register(&mut server);
    let old = keep_busy(&mut server);
    let info = reading::namespace(&server.reader(), "team").expect("it exists").namespace_info;
    assert_eq!(delete(&mut server, "", &info.expect("it is described").id), "");
    register(&mut server);
    let new = keep_busy(&mut server);
    server.pass_with_failovers(3);
    let codes = [old, new].map(|given| {
        let task_token = given.encode_to_vec().into();
        let done = RespondActivityTaskCompletedRequest {
            namespace: team(),
            task_token,
            ..Default::default()
        };
        server.ask(Call::CompleteActivity, &done, Ask::default()).code
    });
    assert_eq!(codes, [3, 0]);
}

#[test]
fn deleted_namespaces_do_not_count_towards_the_limit() {
    let mut server = Server::at_level_5(Arc::new(MemEngine::new()));
    assert!(delete(&mut server, "team", "").contains("level 6"));
    server.upgrade();
    for _ in 0..1001 {
        register(&mut server);
        assert_eq!(delete(&mut server, "team", ""), "");
    }
    assert!(delete(&mut server, "team", "").contains("not found"));
    assert!(delete(&mut server, "team", "id").contains("Only one"));
    assert!(delete(&mut server, "default", "").contains("cannot be deleted"));
}
