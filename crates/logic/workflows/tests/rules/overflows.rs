//! A bounded memory that is full falls back on stored state, or says so.

use crate::beginnings::continue_as_new;
use crate::dates::{every_ten_seconds, patch};
use crate::leftovers::records;
use crate::operators::reset;
use crate::server::{Server, start};
use crate::{complete, events_of, signal};
use std::sync::Arc;
use store::MemEngine;
use structures::Space;
use temporal_api::enums::v1::ScheduleOverlapPolicy;
use temporal_api::schedule::v1::SchedulePatch;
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
