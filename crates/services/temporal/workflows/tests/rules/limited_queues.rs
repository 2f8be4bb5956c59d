//! Limits of queues protect a service: under any leader, and only while it needs that.

use crate::histories::activity_with;
use crate::operators::{fail, finish};
use crate::server::{Server, queue};
use crate::{activity, seconds};
use std::sync::Arc;
use store::MemEngine;
use temporal_api::command::v1::command::Attributes;
use temporal_api::common::v1::RetryPolicy;
use temporal_api::taskqueue::v1::TaskQueueMetadata;
use temporal_api::workflowservice::v1::*;
use workflows::{Ask, Call, Given, GivenKind, QueueFlows, QueueLimits, reading};

fn no_limits() -> QueueLimits {
    QueueLimits { namespace: "default".to_owned(), queue: "q".to_owned(), ..Default::default() }
}

/// Starts a workflow with these steps. Its later tasks are left where they are.
pub(crate) fn order(server: &mut Server, id: &str, steps: Vec<Attributes>) {
    let start = StartWorkflowExecutionRequest { request_eager_execution: true, ..crate::start(id) };
    let started = server.ask(Call::StartWorkflow, &start, Ask::default());
    let task = server.workflow_task(&started.given[0]).expect("it is there");
    assert_eq!(server.complete(&task, steps).code, 0);
}

pub(crate) fn steps(count: u32) -> Vec<Attributes> {
    (0..count)
        .map(|id| activity_with(&id.to_string(), |step| step.start_to_close_timeout = seconds(900)))
        .collect()
}

/// Takes all attempts that may go, as workers that do not wait.
pub(crate) fn take_all(
    server: &mut Server,
    rate: Option<f64>,
) -> Vec<PollActivityTaskQueueResponse> {
    let poll = PollActivityTaskQueueRequest {
        namespace: "default".to_owned(),
        task_queue: queue("q"),
        task_queue_metadata: Some(TaskQueueMetadata { max_tasks_per_second: rate }),
        ..Default::default()
    };
    let mut taken = Vec::new();
    loop {
        let answer = server.ask(Call::PollActivityTask, &poll, Ask::default());
        let Some(given) = answer.given.first() else {
            let given = Some(Given { kind: GivenKind::Activity as i32, ..Given::default() });
            server.ask(Call::Leave, &poll, Ask { place: answer.place, given, ..Ask::default() });
            return taken;
        };
        taken.extend(reading::activity_task(&server.reader(), given).expect("it is readable"));
    }
}

#[test]
fn a_new_leader_knows_what_is_in_flight() {
    let mut server = Server::new();
    server.done::<()>(Call::SetQueue, &QueueLimits { in_flight: 3, ..no_limits() });
    order(&mut server, "a", steps(20));
    let mut running = take_all(&mut server, None);
    for _ in 0..5 {
        server.change_leader();
        finish(&mut server, &running.remove(0));
        running.extend(take_all(&mut server, None));
        assert_eq!(running.len(), 3);
    }
}

#[test]
fn an_attempt_frees_no_place_that_it_has_not_taken() {
    let mut server = Server::as_released(Arc::new(MemEngine::new()));
    order(&mut server, "a", steps(2));
    let mut uncounted = take_all(&mut server, None);
    server.done::<()>(Call::SetQueue, &QueueLimits { in_flight: 3, ..no_limits() });
    order(&mut server, "b", steps(20));
    uncounted.extend(take_all(&mut server, None));
    server.change_leader();
    assert_eq!(take_all(&mut server, None).len(), 3);
    uncounted.iter().for_each(|attempt| finish(&mut server, attempt));
    assert_eq!(take_all(&mut server, None).len(), 0);
}

#[test]
fn the_lower_of_the_workers_and_the_operator_s_rate_holds() {
    for (workers, operator, expected) in
        [(0.5, 0.0, 5), (0.5, 2.0, 5), (9.0, 2.0, 20), (1e5, 2.0, 20)]
    {
        let mut server = Server::new();
        server.done::<()>(Call::SetQueue, &QueueLimits { rate: operator, ..no_limits() });
        order(&mut server, "a", steps(30));
        let mut taken = 0;
        for _ in 0..10 {
            taken += take_all(&mut server, Some(workers)).len();
            server.pass(1);
        }
        assert_eq!(taken, expected, "{workers} and {operator} a second");
        let stored = workflows::operator_reading::queue(&server.reader(), "default", "q");
        assert_eq!(stored.expect("it is readable").0.rate, operator);
    }
}

#[test]
fn the_rate_of_workers_ends_with_them() {
    let mut server = Server::new();
    order(&mut server, "a", steps(5));
    assert_eq!(take_all(&mut server, Some(0.01)).len(), 1);
    assert_eq!(take_all(&mut server, None).len(), 0, "it is for all workers");
    server.pass(60);
    assert_eq!(take_all(&mut server, None).len(), 4);
}

/// An order comes each second and may take 40 s. The service is well again, and takes 5 s.
#[test]
fn a_breaker_closes_under_steady_orders() {
    let mut server = Server::new();
    server.done::<()>(Call::SetQueue, &QueueLimits { breaker: 50, ..no_limits() });
    let step = |id: u32| {
        activity_with(&id.to_string(), |step| {
            (step.schedule_to_close_timeout, step.start_to_close_timeout) = (seconds(40), None);
            step.retry_policy = Some(RetryPolicy { maximum_attempts: 1, ..Default::default() });
        })
    };
    order(&mut server, "down", (0..20).map(step).collect());
    take_all(&mut server, None).iter().for_each(|attempt| fail(&mut server, attempt));
    let mut running: Vec<Vec<PollActivityTaskQueueResponse>> = Vec::new();
    for second in 0..90_usize {
        order(&mut server, &second.to_string(), vec![step(0)]);
        running.push(take_all(&mut server, None));
        let flows: QueueFlows = server.done(Call::DescribeQueue, &no_limits());
        assert_eq!(flows.flows[0].is_open, second < 60, "after {second} s");
        assert!(second < 66 || !running[second].is_empty(), "orders go on after {second} s");
        for attempt in second.checked_sub(5).map_or(&[][..], |begun| &running[begun]) {
            let task_token = attempt.task_token.clone();
            let done = RespondActivityTaskCompletedRequest { task_token, ..Default::default() };
            server.ask(Call::CompleteActivity, &done, Ask::default());
        }
        server.pass(1);
    }
    let probes =
        running[60].iter().map(|probe| probe.workflow_execution.clone().expect("it is named"));
    assert_eq!(probes.map(|probe| probe.workflow_id).min().as_deref(), Some("51"), "the newest");
}

#[test]
fn an_eager_activity_obeys_the_limits() {
    let mut server = Server::new();
    server.allow_one_activity();
    let eager = activity_with("2", |step| step.request_eager_execution = true);
    order(&mut server, "a", vec![activity("1")]);
    let first = take_all(&mut server, None);
    order(&mut server, "b", vec![eager]);
    finish(&mut server, &first[0]);
    assert_eq!(take_all(&mut server, None).len(), 1);
}
