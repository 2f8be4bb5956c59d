//! A request costs what it touches. An engine passes deleted records until it has merged them away.

use crate::beginnings::query;
use crate::limited_queues::{order, steps, take_all};
use crate::operators::finish;
use crate::server::{Server, queue};
use crate::{complete, signal, timer};
use prost::Message;
use std::sync::Arc;
use store::{CountingEngine, Gaps};
use temporal_api::workflowservice::v1::*;
use workflows::{Ask, Call, operator_reading};

/// Tombstones that a round passes on average, in the last tenth of all rounds.
fn passed(gaps: Option<Gaps>, rounds: usize, mut round: impl FnMut(&mut Server, usize)) -> usize {
    let engine = Arc::new(CountingEngine::new(gaps));
    let mut server = Server::on(Arc::clone(&engine) as _);
    for number in 0..rounds {
        if number == rounds - rounds / 10 {
            engine.take_looks();
        }
        round(&mut server, number);
    }
    engine.take_looks().tombstones / (rounds / 10)
}

#[test]
fn task_queues_and_deadlines_begin_at_their_live_part() {
    for has_limits in [false, true] {
        let passed = passed(None, 100, |server, number| {
            if has_limits {
                server.allow_one_activity();
            }
            order(server, &number.to_string(), [steps(1), vec![timer("t", 1)]].concat());
            let attempts = take_all(server, None);
            finish(server, &attempts[0]);
            server.pass(1);
            let task = server.poll().0.expect("there are news");
            assert_eq!(server.complete(&task, vec![complete()]).code, 0);
        });
        assert!(passed < 20, "{passed} for each workflow; limits: {has_limits}");
    }
}

/// Takes a task without its history.
fn take(server: &mut Server) -> PollWorkflowTaskQueueResponse {
    let (namespace, task_queue) = ("default".to_owned(), queue("q"));
    let poll = PollWorkflowTaskQueueRequest { namespace, task_queue, ..Default::default() };
    let given = server.ask(Call::PollWorkflowTask, &poll, Ask::default()).given;
    PollWorkflowTaskQueueResponse {
        task_token: given[0].encode_to_vec().into(),
        ..Default::default()
    }
}

#[test]
#[ignore = "processes"]
fn a_run_that_is_signaled_and_asked_for_long_costs_no_more() {
    let passed = passed(Some(Gaps::default()), 800, |server, number| {
        if number == 0 {
            order(server, "a", Vec::new());
        }
        server.done::<()>(Call::Signal, &signal("a", ""));
        let task = take(server);
        server.done::<()>(Call::Signal, &signal("a", ""));
        server.complete(&task, Vec::new());
        let task = take(server);
        server.complete(&task, Vec::new());
        server.ask(Call::Query, &query("a"), Ask::default());
        let task_token = take(server).task_token;
        let answer = RespondQueryTaskCompletedRequest { task_token, ..Default::default() };
        server.done::<()>(Call::AnswerQuery, &answer);
        operator_reading::queue(&server.reader(), "default", "q").expect("it is readable");
    });
    assert!(passed < 600, "{passed} in each round");
}
