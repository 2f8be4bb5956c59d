//! A bounded memory that is full falls back on stored state, or says so.

use crate::beginnings::{continue_as_new, query};
use crate::callers::update;
use crate::dates::{every_ten_seconds, patch, payload};
use crate::leftovers::records;
use crate::operators::reset;
use crate::server::{Server, start};
use crate::{activity, complete, events_of, signal};
use prost::Message;
use std::sync::Arc;
use store::MemEngine;
use structures::Space;
use temporal_api::enums::v1::ScheduleOverlapPolicy;
use temporal_api::protocol::v1::Message as ProtocolMessage;
use temporal_api::schedule::v1::SchedulePatch;
use temporal_api::update::v1::{Outcome, Response, outcome};
use temporal_api::workflowservice::v1::*;
use workflows::{Ask, Call, schedule_reading};

const DAY: u64 = 24 * 3600;

fn send_signals(server: &mut Server, ids: std::ops::Range<u32>) {
    ids.for_each(|id| server.done::<()>(Call::Signal, &signal("a", &id.to_string())));
}

fn signals(server: &Server) -> usize {
    events_of!(server, "a", WorkflowExecutionSignaledEventAttributes).len()
}

#[test]
fn a_repeated_signal_is_known_after_many_others() {
    let mut server = Server::new();
    server.start("a");
    send_signals(&mut server, 0..130);
    server.change_leader();
    server.pass(10 * DAY);
    send_signals(&mut server, 0..130);
    assert_eq!(signals(&server), 130);

    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![continue_as_new()]);
    send_signals(&mut server, 0..131);
    assert_eq!(signals(&server), 1, "the next run knows them too");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![complete()]);
    send_signals(&mut server, 0..1);

    server.pass(4 * DAY);
    server.pass(4 * DAY);
    assert_eq!(records(&server, Space::Keys).len(), 0, "the ids go with their runs");
}

#[test]
fn older_ids_get_no_records_before_all_members_know_them() {
    let mut server = Server::as_released(Arc::new(MemEngine::new()));
    server.start("a");
    send_signals(&mut server, 0..102);
    assert_eq!(records(&server, Space::Keys).len(), 1);
    server.upgrade();
    send_signals(&mut server, 102..104);
    send_signals(&mut server, 2..104);
    assert_eq!(signals(&server), 104);
}

#[test]
fn a_repeated_change_of_a_schedule_is_known_after_many_others() {
    let mut server = Server::new();
    server.done::<()>(Call::CreateSchedule, &every_ten_seconds(ScheduleOverlapPolicy::Skip));
    for id in (0..120).chain([0]) {
        let pause = patch(SchedulePatch { pause: id.to_string(), ..SchedulePatch::default() });
        let pause = PatchScheduleRequest { request_id: id.to_string(), ..pause };
        server.done::<()>(Call::PatchSchedule, &pause);
    }
    let described =
        schedule_reading::describe(&server.reader(), "default", "s").expect("it is there");
    assert_eq!(described.schedule.and_then(|one| one.state).expect("it has one").notes, "119");
}

#[test]
fn a_repeated_start_is_known_after_another_one() {
    let mut server = Server::new();
    let first = server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![complete()]);
    let other = StartWorkflowExecutionRequest { request_id: "other".to_owned(), ..start("a") };
    let second: StartWorkflowExecutionResponse = server.done(Call::StartWorkflow, &other);
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![complete()]);
    assert_eq!(server.start("a"), first);
    assert_eq!(server.current("a"), second.run_id, "nothing has started");
}

#[test]
fn repeated_requests_are_known_after_a_reset() {
    let mut server = Server::new();
    let first = server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, Vec::new());
    send_signals(&mut server, 0..1);
    let runs =
        ["1", "2", "1"].map(|id| server.ask(Call::Reset, &reset(4, id), Ask::default()).message);
    assert!(runs[0] == runs[2] && runs[0] != runs[1], "{runs:?}");
    assert_eq!(server.start("a"), first);
    send_signals(&mut server, 0..1);
    assert_eq!(signals(&server), 1);
}

/// Has notices deleted by their bytes: each answer to a question is one.
fn displace_notices(server: &mut Server, seen: u64) {
    for _ in 0..7 {
        server.ask(Call::Query, &query("a"), Ask { seen, ..Ask::default() });
        let answer = RespondQueryTaskCompletedRequest {
            task_token: server.poll().0.expect("it is asked").task_token,
            completed_type: 1,
            query_result: payload(3 << 20),
            ..Default::default()
        };
        assert_eq!(server.ask(Call::AnswerQuery, &answer, Ask { seen, ..Ask::default() }).code, 0);
    }
}

#[test]
fn a_member_that_has_missed_notices_still_gets_the_tasks_of_its_workers() {
    for has_heard in [false, true] {
        let mut server = Server::new();
        server.start("a");
        let task = server.poll().0.expect("it is scheduled");
        assert_eq!(server.poll_activity(), None, "it waits");
        let before = server.reader().progress().number;
        server.complete(&task, vec![activity("1")]);
        let seen = if has_heard { server.reader().progress().number } else { before };
        server.change_leader();
        displace_notices(&mut server, seen);
        assert!(
            workflows::notices::since(&server.reader(), before).expect("it is readable").missed
        );
        let tasks =
            |server: &Server| server.served(before).into_iter().flat_map(|one| one.given).count();
        assert_eq!(tasks(&server), usize::from(!has_heard));
        server.pass(3601);
        assert_eq!(tasks(&server), 0, "they expire");
    }
}

#[test]
fn all_callers_of_an_update_hear_its_outcome_or_ask_again() {
    let mut server = Server::new();
    server.start("a");
    for ticket in 0..101 {
        server.ask(Call::Update, &update("a", "u"), Ask { ticket, ..Ask::default() });
    }
    assert_eq!(server.served(0).iter().map(|answer| answer.code).collect::<Vec<_>>(), [8]);
    let task = server.poll().0.expect("it is scheduled");
    let value = payload(1 << 20).map(Box::new).map(outcome::Value::Success);
    let response = Response { outcome: Some(Outcome { value }), ..Response::default() };
    let message = |kind: &str, value| ProtocolMessage {
        protocol_instance_id: "u".to_owned(),
        body: Some(prost_types::Any { type_url: format!("update.v1.{kind}"), value }),
        ..ProtocolMessage::default()
    };
    let done = RespondWorkflowTaskCompletedRequest {
        task_token: task.task_token,
        messages: vec![
            message("Acceptance", Vec::new()),
            message("Response", response.encode_to_vec()),
        ],
        ..Default::default()
    };
    let seen = server.reader().progress().number;
    server.done::<()>(Call::CompleteWorkflowTask, &done);
    assert_eq!(server.served(seen).len(), 100);
    let again: UpdateWorkflowExecutionResponse = server.done(Call::Update, &update("a", "u"));
    assert_eq!(again.outcome, response.outcome);
}
