//! What falls due: schedules, limits of time, and many deadlines at once.

use crate::callers::named;
use crate::operators::{begin_activity, fail};
use crate::server::{Server, queue, start};
use crate::{activity, complete, seconds, signal, timer};
use clocks::Monotonic;
use prost_types::Timestamp;
use std::time::Duration;
use temporal_api::command::v1::RecordMarkerCommandAttributes;
use temporal_api::command::v1::command::Attributes;
use temporal_api::common::v1::{Memo, Payload, Payloads, RetryPolicy, WorkflowType};
use temporal_api::enums::v1::{ScheduleOverlapPolicy, WorkflowExecutionStatus};
use temporal_api::schedule::v1::{
    BackfillRequest, IntervalSpec, Schedule, ScheduleAction, SchedulePatch, SchedulePolicies,
    ScheduleSpec, ScheduleState, TriggerImmediatelyRequest, schedule_action,
};
use temporal_api::workflow::v1::NewWorkflowExecutionInfo;
use temporal_api::workflowservice::v1::*;
use workflows::{Ask, Call};

pub(crate) fn payload(bytes: usize) -> Option<Payloads> {
    let data = vec![7; bytes].into();
    Some(Payloads { payloads: vec![Payload { data, ..Payload::default() }] })
}

pub(crate) fn every_ten_seconds(overlap: ScheduleOverlapPolicy) -> CreateScheduleRequest {
    let info = NewWorkflowExecutionInfo {
        workflow_id: "w".to_owned(),
        workflow_type: Some(WorkflowType { name: "Order".to_owned() }),
        task_queue: queue("q"),
        ..Default::default()
    };
    let interval = IntervalSpec { interval: seconds(10), phase: None };
    let schedule = Schedule {
        spec: Some(ScheduleSpec { interval: vec![interval], ..Default::default() }),
        action: Some(ScheduleAction { action: Some(schedule_action::Action::StartWorkflow(info)) }),
        policies: Some(SchedulePolicies { overlap_policy: overlap as i32, ..Default::default() }),
        ..Schedule::default()
    };
    CreateScheduleRequest {
        namespace: "default".to_owned(),
        schedule_id: "s".to_owned(),
        schedule: Some(schedule),
        ..Default::default()
    }
}

pub(crate) fn patch(patch: SchedulePatch) -> PatchScheduleRequest {
    PatchScheduleRequest {
        namespace: "default".to_owned(),
        schedule_id: "s".to_owned(),
        patch: Some(patch),
        ..Default::default()
    }
}

#[test]
fn a_new_leader_dates_nothing_before_it_knows_how_long_no_one_led() {
    let mut server = Server::new();
    server.voters = 3;
    let run = start("w");
    let early = server.ask(Call::StartWorkflow, &run, Ask::default());
    assert!(early.is_too_early, "{early:?}");
    server.member = (2, 78);
    assert_eq!(server.ask(Call::Report, &(), Ask::default()).code, 0);
    assert_eq!(server.ask(Call::StartWorkflow, &run, Ask::default()).code, 0);
}

/// They count as soon as they are there, and report a little later.
#[test]
fn members_that_join_hold_up_no_one() {
    let mut server = Server::new();
    server.start("a");
    server.voters = 3;
    server.start("b");
}

/// Trap: a request may wait for a new leader, and tells the time at which it was sent.
#[test]
fn a_clock_that_was_read_before_the_leader_began_says_nothing() {
    let mut server = Server::new();
    server.voters = 3;
    server.change_leader();
    server.member = (2, 78);
    assert_eq!(server.ask(Call::Report, &(), Ask { term: 1, ..Ask::default() }).code, 0);
    assert!(
        server.ask(Call::Signal, &signal("a", ""), Ask { term: 1, ..Ask::default() }).is_too_early
    );
    assert_eq!(server.ask(Call::Report, &(), Ask::default()).code, 0);
    assert_eq!(server.ask(Call::StartWorkflow, &start("a"), Ask::default()).code, 0);
}

/// Trap: what falls due sets deadlines, too.
#[test]
fn a_new_leader_gives_out_no_retry_before_it_knows_the_date() {
    let mut server = Server::new();
    let first = begin_activity(&mut server);
    fail(&mut server, &first);
    assert_eq!(server.poll_activity(), None, "not yet");

    // No one leads for an hour. Then the first member reports, and a second one a little later.
    server.voters = 3;
    server.now = server.now.after(Duration::from_secs(3600));
    let seen = server.reader().progress().number;
    server.change_leader();
    server.pass(1);
    server.member = (2, 78);
    server.ask(Call::Report, &(), Ask::default());
    server.pass(1);
    let served = server.served(seen);
    let given = served.iter().flat_map(|served| &served.given).next_back().expect("it waited");
    let reader = server.reader();
    let second = workflows::reading::activity_task(&reader, given).expect("it is readable");
    let done = RespondActivityTaskCompletedRequest {
        namespace: "default".to_owned(),
        task_token: second.expect("its time is not up").task_token,
        ..Default::default()
    };
    server.done::<RespondActivityTaskCompletedResponse>(Call::CompleteActivity, &done);
}

#[test]
fn a_schedule_goes_on_after_a_pause_in_which_its_last_run_has_ended() {
    let mut server = Server::new();
    let create = every_ten_seconds(ScheduleOverlapPolicy::BufferAll);
    server.done::<CreateScheduleResponse>(Call::CreateSchedule, &create);
    for _ in 0..4 {
        server.pass(10);
    }
    let task = server.poll().0.expect("the first one has started, and others wait for its end");
    let pause = SchedulePatch { pause: "for now".to_owned(), ..SchedulePatch::default() };
    server.done::<PatchScheduleResponse>(Call::PatchSchedule, &patch(pause));
    assert_eq!(server.complete(&task, vec![complete()]).code, 0);
    server.pass(10);
    let go_on = SchedulePatch { unpause: "go on".to_owned(), ..SchedulePatch::default() };
    server.done::<PatchScheduleResponse>(Call::PatchSchedule, &patch(go_on));
    server.pass(10);
    assert!(server.poll().0.is_some(), "it fires again");
}

#[test]
fn deadlines_that_come_together_need_not_fit_into_one_decision() {
    let mut server = Server::new();
    let ids: Vec<String> = (0..10).map(|id| format!("large-{id}")).collect();
    for id in &ids {
        let request = StartWorkflowExecutionRequest {
            input: payload(2 << 20),
            workflow_run_timeout: seconds(5),
            retry_policy: Some(RetryPolicy::default()),
            ..start(id)
        };
        server.done::<StartWorkflowExecutionResponse>(Call::StartWorkflow, &request);
    }
    let first: Vec<_> = ids.iter().map(|id| server.current(id)).collect();
    server.pass(5);
    server.pass(0);
    for (id, first) in ids.iter().zip(first) {
        assert_ne!(server.current(id), first, "the next attempt of {id} has begun");
    }
}

#[test]
fn a_cron_workflow_ends_with_the_time_of_its_execution() {
    let mut server = Server::new();
    let request = StartWorkflowExecutionRequest {
        cron_schedule: "* * * * *".to_owned(),
        workflow_execution_timeout: seconds(90),
        ..start("a")
    };
    let begun: StartWorkflowExecutionResponse = server.done(Call::StartWorkflow, &request);
    server.pass(200);
    let info = server.describe("a").workflow_execution_info.expect("it is described");
    assert_eq!(info.status, WorkflowExecutionStatus::TimedOut as i32);
    assert_eq!(info.execution.expect("it is named").run_id, begun.run_id, "no run follows");
}

/// Trap: what the leader remembers of queues must be what it has logged.
#[test]
fn workers_still_wait_after_a_decision_that_was_too_large() {
    let mut server = Server::new();
    server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    assert_eq!(server.poll_activity(), None);
    assert_eq!(server.poll_activity(), None);
    let marker = RecordMarkerCommandAttributes {
        marker_name: "large".to_owned(),
        details: [("all".to_owned(), payload(16 << 20).expect("it is there"))].into(),
        ..Default::default()
    };
    let marker = Attributes::RecordMarkerCommandAttributes(Box::new(marker));
    let commands = || vec![activity("1"), activity("2"), activity("3")];
    let refused = server.complete(&task, commands().into_iter().chain([marker]).collect());
    assert_eq!(refused.text, "the change is too large for one entry of the log");
    let failed = crate::events_of!(server, "a", WorkflowTaskFailedEventAttributes).remove(0);
    assert_eq!(failed.failure.map(|failure| failure.message), Some(refused.text));
    let task = server.poll().0.expect("another attempt");
    let seen = server.reader().progress().number;
    assert_eq!(server.complete(&task, commands()).code, 0);
    let served = server.served(seen);
    assert_eq!(served.iter().map(|served| served.given.len()).sum::<usize>(), 2);
}

#[test]
fn a_run_that_ends_makes_room_in_a_queue_with_a_limit() {
    let mut server = Server::new();
    server.allow_one_activity();
    for id in ["a", "b"] {
        server.start(id);
        let task = server.poll().0.expect("it is scheduled");
        server.complete(&task, vec![activity("1")]);
    }
    assert!(server.poll_activity().is_some());
    assert_eq!(server.poll_activity(), None, "the other one waits");
    let seen = server.reader().progress().number;
    let terminate = TerminateWorkflowExecutionRequest {
        namespace: "default".to_owned(),
        workflow_execution: named("a"),
        ..Default::default()
    };
    server.done::<TerminateWorkflowExecutionResponse>(Call::Terminate, &terminate);
    let served = server.served(seen);
    assert_eq!(served.iter().map(|served| served.given.len()).sum::<usize>(), 1, "now it may go");
}

/// The same call may come again after the workflow has gone on in another run.
#[test]
fn a_repeated_start_or_signal_is_known_in_the_next_run() {
    let mut server = Server::new();
    let run = server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, Vec::new());
    server.done::<SignalWorkflowExecutionResponse>(Call::Signal, &signal("a", "1"));
    let task = server.poll().0.expect("the signal is news");
    let go_on = Attributes::ContinueAsNewWorkflowExecutionCommandAttributes(Box::default());
    server.pass(1);
    assert_eq!(server.complete(&task, vec![go_on]).code, 0);
    let next = server.current("a");
    assert_ne!(next, run);
    server.done::<SignalWorkflowExecutionResponse>(Call::Signal, &signal("a", "1"));
    assert_eq!(server.history("a", &next).len(), 2, "no signal comes twice");
    let again: StartWorkflowExecutionResponse = server.done(Call::StartWorkflow, &start("a"));
    assert_eq!((again.run_id, again.started), (run, false));
    assert_eq!(server.ask(Call::Signal, &signal("a", "2"), Ask::default()).code, 0);
    assert_eq!(server.history("a", &next).len(), 3, "a new one does");
}

/// Trap: signals can also come while a worker has a task, again and again.
#[test]
#[ignore = "processes"]
fn a_run_ends_with_the_limits_of_its_history() {
    let mut server = Server::new();
    for (id, is_busy) in [("a", false), ("b", true)] {
        server.start(id);
        for count in 0..25 {
            if is_busy {
                let request = PollWorkflowTaskQueueRequest {
                    namespace: "default".to_owned(),
                    task_queue: queue("q"),
                    ..Default::default()
                };
                server.ask(Call::PollWorkflowTask, &request, Ask::default());
            }
            let large = SignalWorkflowExecutionRequest {
                input: payload(2 << 20),
                ..signal(id, &count.to_string())
            };
            server.done::<SignalWorkflowExecutionResponse>(Call::Signal, &large);
        }
        let info = server.describe(id).workflow_execution_info.expect("it is described");
        assert_eq!(info.status, WorkflowExecutionStatus::Terminated as i32, "{id}");
        assert_eq!(server.ask(Call::Signal, &signal(id, "more"), Ask::default()).code, 5);
        assert_eq!(server.poll().0, None);
    }
}

#[test]
#[ignore = "processes"]
fn a_backfill_starts_all_or_is_refused() {
    let mut server = Server::new();
    let create = every_ten_seconds(ScheduleOverlapPolicy::AllowAll);
    server.done::<CreateScheduleResponse>(Call::CreateSchedule, &create);
    let at = |seconds| Some(Timestamp { seconds, nanos: 0 });
    let backfill = |firings: i64| {
        let request = BackfillRequest {
            start_time: at(1_600_000_000),
            end_time: at(1_600_000_000 + 10 * firings),
            ..BackfillRequest::default()
        };
        patch(SchedulePatch { backfill_request: vec![request], ..SchedulePatch::default() })
    };
    let refused = server.ask(Call::PatchSchedule, &backfill(1001), Ask::default());
    assert_eq!(refused.code, 3, "{}", refused.text);
    assert_eq!(server.poll().0, None, "nothing has started");
    let seen = server.reader().progress().number;
    server.done::<PatchScheduleResponse>(Call::PatchSchedule, &backfill(1000));
    assert_eq!(server.served(seen).len(), 1, "a worker has waited");
    assert!(server.poll().0.is_some(), "there are more");
}

/// A client repeats a call whose answer was lost.
#[test]
fn a_repeated_trigger_starts_one_workflow() {
    let mut server = Server::new();
    let create = every_ten_seconds(ScheduleOverlapPolicy::AllowAll);
    server.done::<CreateScheduleResponse>(Call::CreateSchedule, &create);
    let trigger = |request_id: &str| {
        let now = TriggerImmediatelyRequest::default();
        let now = SchedulePatch { trigger_immediately: Some(now), ..SchedulePatch::default() };
        PatchScheduleRequest { request_id: request_id.to_owned(), ..patch(now) }
    };
    for request_id in ["1", "1", "2", "1"] {
        server.done::<PatchScheduleResponse>(Call::PatchSchedule, &trigger(request_id));
    }
    let count = (0..).take_while(|_| server.poll().0.is_some()).count();
    assert_eq!(count, 2);
}

#[test]
fn a_repeated_change_of_a_schedule_is_no_conflict() {
    let mut server = Server::new();
    let create = every_ten_seconds(ScheduleOverlapPolicy::Skip);
    let created: CreateScheduleResponse = server.done(Call::CreateSchedule, &create);
    let change = UpdateScheduleRequest {
        namespace: "default".to_owned(),
        schedule_id: "s".to_owned(),
        schedule: create.schedule,
        conflict_token: created.conflict_token,
        request_id: "1".to_owned(),
        ..Default::default()
    };
    for _ in 0..2 {
        server.done::<UpdateScheduleResponse>(Call::UpdateSchedule, &change);
    }
    let other = UpdateScheduleRequest { request_id: "2".to_owned(), ..change };
    assert_eq!(server.ask(Call::UpdateSchedule, &other, Ask::default()).code, 9);
}

/// Trap: a firing may be due and wait for its jitter, or for the leader.
#[test]
fn a_schedule_that_is_changed_when_it_is_due_fires() {
    for jitter in [0, 9] {
        let mut server = Server::new();
        let mut create = every_ten_seconds(ScheduleOverlapPolicy::AllowAll);
        let spec = create.schedule.as_mut().and_then(|schedule| schedule.spec.as_mut());
        spec.expect("it has one").jitter = seconds(jitter);
        server.done::<CreateScheduleResponse>(Call::CreateSchedule, &create);
        server.now = server.now.after(Duration::from_secs(10));
        let change = UpdateScheduleRequest {
            namespace: "default".to_owned(),
            schedule_id: "s".to_owned(),
            schedule: create.schedule,
            ..Default::default()
        };
        server.done::<UpdateScheduleResponse>(Call::UpdateSchedule, &change);
        server.pass(9);
        assert!(server.poll().0.is_some(), "with a jitter of {jitter} s");
        assert_eq!(server.poll().0, None);
    }
}

#[test]
fn a_schedule_with_a_number_of_actions_takes_that_many() {
    let mut server = Server::new();
    let mut create = every_ten_seconds(ScheduleOverlapPolicy::Skip);
    let state = ScheduleState { limited_actions: true, remaining_actions: 2, ..Default::default() };
    create.schedule.as_mut().expect("it has one").state = Some(state);
    server.done::<CreateScheduleResponse>(Call::CreateSchedule, &create);
    for _ in 0..2 {
        server.pass(10);
        // It does not fire while its workflow runs.
        server.pass(20);
        let task = server.poll().0.expect("it has fired");
        assert_eq!(server.complete(&task, vec![complete()]).code, 0);
    }
    server.pass(10);
    assert_eq!(server.poll().0, None, "there were two");
}

/// Trap: both would have the same workflow id.
#[test]
fn a_trigger_takes_no_firing_s_place() {
    let mut server = Server::new();
    let create = every_ten_seconds(ScheduleOverlapPolicy::AllowAll);
    server.done::<CreateScheduleResponse>(Call::CreateSchedule, &create);
    server.now = server.now.after(Duration::from_secs(10));
    let now = TriggerImmediatelyRequest::default();
    let now = SchedulePatch { trigger_immediately: Some(now), ..SchedulePatch::default() };
    server.done::<PatchScheduleResponse>(Call::PatchSchedule, &patch(now));
    server.pass(0);
    let count = (0..).take_while(|_| server.poll().0.is_some()).count();
    assert_eq!(count, 2);
}

/// Trap: otherwise, schedules would be early for ever.
#[test]
fn a_date_that_was_ahead_is_right_again_in_time() {
    let mut server = Server::new();
    server.ahead_ms = 3_600_000;
    let ahead = |server: &mut Server, id: &str| {
        let run = server.start(id);
        let begun = server.events(id, &run)[0].event_time.expect("it has one").seconds as u64;
        begun - 1_700_000_000 - server.now.since(Monotonic(0)).as_secs()
    };
    assert_eq!(ahead(&mut server, "a"), 3600);
    server.ahead_ms = 0;
    assert_eq!(ahead(&mut server, "b"), 3600);
    for hour in 1..=10 {
        for _ in 0..10 {
            server.pass(360);
        }
        let id = format!("after {hour} hours");
        assert_eq!(ahead(&mut server, &id).div_ceil(360), 10 - hour, "{id}");
    }
}

/// Trap: the end of a run with a large memo writes it five times, and no log entry holds that.
#[test]
fn a_deadline_that_does_not_fit_into_the_log_holds_up_no_others() {
    let mut server = Server::new();
    let large = payload(3_600_000).expect("it is there").payloads.remove(0);
    let request = StartWorkflowExecutionRequest {
        memo: Some(Memo { fields: [("large".to_owned(), large)].into() }),
        workflow_run_timeout: seconds(5),
        retry_policy: Some(RetryPolicy::default()),
        ..start("a")
    };
    server.done::<StartWorkflowExecutionResponse>(Call::StartWorkflow, &request);
    server.poll().0.expect("it is scheduled");
    let run = server.start("b");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![timer("t", 7)]);
    server.pass(10);
    server.pass(0);
    assert!(server.history("b", &run).contains(&"timer_fired".to_owned()));
}

#[test]
fn a_schedule_of_large_workflows_catches_up_one_by_one() {
    let mut server = Server::new();
    let mut create = every_ten_seconds(ScheduleOverlapPolicy::AllowAll);
    let action = create.schedule.as_mut().and_then(|schedule| schedule.action.as_mut());
    let Some(schedule_action::Action::StartWorkflow(info)) =
        action.and_then(|action| action.action.as_mut())
    else {
        panic!("it starts workflows");
    };
    let large = payload(1_800_000).expect("it is there").payloads.remove(0);
    info.memo = Some(Memo { fields: [("large".to_owned(), large)].into() });
    info.input = payload(2_000_000);
    server.done::<CreateScheduleResponse>(Call::CreateSchedule, &create);
    server.pass(60);
    server.pass(0);
    let count = (0..).take_while(|_| server.poll().0.is_some()).count();
    assert_eq!(count, 6);
    // A thousand of them would take all of the leader's memory.
    let at = |seconds| Some(Timestamp { seconds, nanos: 0 });
    let request = BackfillRequest {
        start_time: at(1_600_000_000),
        end_time: at(1_600_000_200),
        ..BackfillRequest::default()
    };
    let backfill = SchedulePatch { backfill_request: vec![request], ..SchedulePatch::default() };
    let refused = server.ask(Call::PatchSchedule, &patch(backfill), Ask::default());
    assert_eq!(refused.code, 3, "{}", refused.text);
}

/// Trap: members that do not vote in the group tell their clocks, too.
#[test]
fn two_wrong_clocks_of_seven_do_not_move_the_date() {
    let mut server = Server::new();
    server.voters = 3;
    for member in 1..=7 {
        server.member = (member, 70 + member);
        server.ahead_ms = if member > 5 { 3_600_000 } else { 0 };
        server.ask(Call::Report, &(), Ask::default());
    }
    (server.member, server.ahead_ms) = ((1, 71), 0);
    let run = server.start("a");
    let begun = server.events("a", &run)[0].event_time.expect("it has one").seconds;
    assert_eq!(begun, 1_700_000_000);
}

/// Trap: their calls may have waited for the new leader, and they do not know for how long.
#[test]
fn members_without_a_copy_of_the_group_tell_no_time() {
    let mut server = Server::new();
    (server.voters, server.has_copy) = (3, false);
    for member in 4..=7 {
        server.member = (member, 70 + member);
        assert_eq!(server.ask(Call::Report, &(), Ask::default()).code, 0);
    }
    assert!(server.ask(Call::StartWorkflow, &start("a"), Ask::default()).is_too_early);
    server.has_copy = true;
    for member in 1..=2 {
        server.member = (member, 70 + member);
        server.ask(Call::Report, &(), Ask::default());
    }
    server.start("a");
}
