//! A census counts open and stuck workflows in steps.

use crate::activity;
use crate::server::{Server, queue, start};
use temporal_api::command::v1::command::Attributes;
use temporal_api::common::v1::RetryPolicy;
use temporal_api::failure::v1::Failure;
use temporal_api::workflowservice::v1::*;
use workflows::Call;
use workflows::census::{Census, CensusTaker};
use workflows::limits::{CENSUS_QUEUES, CENSUS_STEP_RUNS, CENSUS_STUCK_NAMED};
use workflows::operator_reading::{OpenBreakers, StuckReason, open_workflows};

/// A whole census so many seconds after the last decision, and the most runs that a step counted.
fn census(server: &Server, later: u64) -> (Census, u64) {
    let mut taker = CensusTaker::new("default".to_owned(), OpenBreakers::new());
    let (now_ms, mut most) = (server.reader().progress().time_ms + later * 1000, 0);
    while !taker.is_done() {
        let before = taker.census().open;
        taker.step(&server.reader(), now_ms).expect("it is readable");
        most = most.max(taker.census().open - before);
    }
    (taker.census().clone(), most)
}

/// Trap: with 100,000 open workflows, a page or a scrape must not wait for all of them.
#[test]
fn steps_and_results_are_bounded_and_each_run_counts_once() {
    let (mut server, runs) = (Server::new(), CENSUS_STEP_RUNS as u64 + 20);
    for number in 0..runs {
        let task_queue = queue(&format!("q{number}"));
        let start = StartWorkflowExecutionRequest { task_queue, ..start(&number.to_string()) };
        server.done::<()>(Call::StartWorkflow, &start);
    }
    let (found, most) = census(&server, 61);
    assert_eq!((found.open, found.stuck, most), (runs, runs, CENSUS_STEP_RUNS as u64));
    let named = (found.stuck_workflows.len(), found.queues.len());
    assert_eq!(named, (CENSUS_STUCK_NAMED, CENSUS_QUEUES));
    let in_queues: u64 = found.queues.values().map(|queue| queue.without_worker).sum();
    assert_eq!(in_queues + found.others_without_worker, runs);

    let mut sizes = workflows::HistorySizes::default();
    let [first, second] = [(); 2].map(|()| sizes.step(&server.reader()).expect("it is readable"));
    let described =
        (0..runs).filter_map(|run| server.describe(&run.to_string()).workflow_execution_info);
    let bytes: u64 = described.map(|run| run.history_size_bytes as u64).sum();
    assert!(first.is_counting && !second.is_counting);
    assert_eq!(second.named["namespace:default"], bytes);
}

#[test]
fn a_task_without_a_worker_gets_stuck_although_nothing_is_decided() {
    let mut server = Server::new();
    server.start("a");
    let (early, late) = (census(&server, 59).0, census(&server, 61).0);
    assert_eq!((early.open, early.stuck, early.queues["q"].length.workflow_tasks), (1, 0, 1));
    assert_eq!((late.stuck, late.queues["q"].without_worker), (1, 1));
    let now_ms = server.reader().progress().time_ms + 61_000;
    let listed = open_workflows(&server.reader(), "default", true, 9, &OpenBreakers::new(), now_ms);
    assert_eq!(listed, Ok((late.stuck_workflows, false)));
}

#[test]
fn an_activity_is_stuck_after_four_failures() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    let Attributes::ScheduleActivityTaskCommandAttributes(mut pay) = activity("1") else {
        panic!("it is an activity");
    };
    pay.retry_policy = Some(RetryPolicy::default());
    server.complete(&task, vec![Attributes::ScheduleActivityTaskCommandAttributes(pay)]);
    for _ in 0..4 {
        assert_eq!(census(&server, 0).0.stuck, 0);
        let task_token = server.poll_activity().expect("it is due").task_token;
        let failure = Some(Failure { message: "no card".to_owned(), ..Failure::default() });
        let failed = RespondActivityTaskFailedRequest { task_token, failure, ..Default::default() };
        server.done::<()>(Call::FailActivity, &failed);
        server.pass(9);
    }
    let stuck = census(&server, 0).0.stuck_workflows;
    assert_eq!(stuck[0].waits_for, "activity Pay, which has failed 4 times: no card");
    assert_eq!(stuck[0].stuck_reason, Some(StuckReason::Failures));
}
