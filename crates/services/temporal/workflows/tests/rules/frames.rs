//! What one call may take: the frame ends it, and all that can wait is left to the next decision.

use crate::beginnings::query;
use crate::callers::named;
use crate::dates::{every_ten_seconds, payload};
use crate::histories::signal_other;
use crate::leftovers::records;
use crate::limited_queues::{order, steps, take_all};
use crate::server::{Server, start};
use crate::{events_of, seconds, signal, timer};
use structures::Space;
use temporal_api::common::v1::{Memo, Payload, Payloads, RetryPolicy};
use temporal_api::enums::v1::ScheduleOverlapPolicy;
use temporal_api::schedule::v1::{BackfillRequest, SchedulePatch};
use temporal_api::workflowservice::v1::*;
use workflows::{Ask, Call};

pub(crate) fn memo(bytes: usize) -> Option<Memo> {
    let value = payload(bytes)?.payloads.remove(0);
    Some(Memo { fields: [("text".to_owned(), value)].into() })
}

#[test]
fn a_call_that_reads_too_much_changes_nothing() {
    let mut server = Server::new();
    let mut create = every_ten_seconds(ScheduleOverlapPolicy::AllowAll);
    let schedule = create.schedule.as_mut().expect("it has one");
    schedule.policies.as_mut().expect("it has some").keep_original_workflow_id = true;
    let action = schedule.action.as_mut().and_then(|action| action.action.as_mut());
    let temporal_api::schedule::v1::schedule_action::Action::StartWorkflow(info) =
        action.expect("it has one");
    info.input = payload(1 << 20);
    // All firings but the first find the id taken, so the log would hold the result.
    let at = |seconds| Some(prost_types::Timestamp { seconds, nanos: 0 });
    let backfill = BackfillRequest { start_time: at(10), end_time: at(9000), ..Default::default() };
    create.initial_patch =
        Some(SchedulePatch { backfill_request: vec![backfill], ..Default::default() });
    let refused = server.ask(Call::CreateSchedule, &create, Ask::default());
    assert!(refused.text.contains("more than one request may"), "{}", refused.text);
    assert_eq!(records(&server, Space::Keys).len(), 0);
}

#[test]
fn a_deadline_that_cannot_be_carried_out_holds_up_no_other() {
    let mut server = Server::new();
    order(&mut server, "before", vec![timer("t", 4)]);
    // No entry of the log holds its end and its next attempt.
    let request = StartWorkflowExecutionRequest {
        memo: memo(3_900_000),
        workflow_run_timeout: seconds(5),
        retry_policy: Some(RetryPolicy::default()),
        ..start("large")
    };
    server.done::<()>(Call::StartWorkflow, &request);
    order(&mut server, "after", vec![timer("t", 6)]);
    server.pass(7);
    for id in ["before", "after"] {
        assert_eq!(events_of!(server, id, TimerFiredEventAttributes).len(), 1, "{id}");
    }
}

#[test]
fn signals_to_large_runs_take_as_many_decisions_as_they_need() {
    let mut server = Server::new();
    let large = StartWorkflowExecutionRequest { memo: memo(2 << 20), ..start("large") };
    server.done::<()>(Call::StartWorkflow, &large);
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, vec![crate::complete()]);
    order(&mut server, "a", (0..60).map(|id| signal_other("large", &id.to_string())).collect());
    server.pass(0);
    assert_eq!(
        events_of!(server, "a", SignalExternalWorkflowExecutionFailedEventAttributes).len(),
        60
    );
}

#[test]
#[ignore = "processes"]
fn a_run_ends_however_large_its_activities_are() {
    for call in [Call::Terminate, Call::Delete] {
        let mut server = Server::new();
        order(&mut server, "a", steps(24));
        for attempt in take_all(&mut server, None) {
            let (task_token, details) = (attempt.task_token, payload(3 << 20));
            let beat =
                RecordActivityTaskHeartbeatRequest { task_token, details, ..Default::default() };
            server.done::<()>(Call::Heartbeat, &beat);
        }
        let (namespace, workflow_execution) = ("default".to_owned(), named("a"));
        server.done::<()>(call, &DeleteWorkflowExecutionRequest { namespace, workflow_execution });
        assert_eq!(server.ask(Call::Signal, &signal("a", ""), Ask::default()).code, 5);
        (0..4).for_each(|_| server.pass(0));
        assert_eq!(records(&server, Space::Deadlines).len(), 1, "only its retention is left");
        // So few records are left that they go at once.
        assert_eq!(records(&server, Space::Elements).is_empty(), call == Call::Delete);
    }
}

#[test]
fn large_questions_wait_their_turn() {
    let mut server = Server::new();
    server.start("a");
    let mut large = query("a");
    large.query.as_mut().expect("it has one").query_args = payload(3 << 20);
    let codes = [(); 4].map(|()| server.ask(Call::Query, &large, Ask::default()).code);
    assert_eq!(codes, [0, 0, 0, 8]);
}

#[test]
#[ignore = "processes"]
fn a_request_with_countless_empty_elements_is_not_read_to_its_end() {
    let mut server = Server::new();
    server.start("a");
    let with = |count| {
        let input = Some(Payloads { payloads: vec![Payload::default(); count] });
        SignalWorkflowExecutionRequest { input, ..signal("a", "") }
    };
    let refused = server.ask(Call::Signal, &with(600_000), Ask::default());
    assert!(refused.text.contains("more than one request may"), "{}", refused.text);
    server.done::<()>(Call::Signal, &with(50_000));
}
