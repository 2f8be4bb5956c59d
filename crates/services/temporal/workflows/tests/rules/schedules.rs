//! Schedules: what a search for their times may cost, and what their runs are told.

use crate::beginnings::fail_run;
use crate::dates::{every_ten_seconds, patch, payload};
use crate::events_of;
use crate::server::Server;
use prost_types::Timestamp;
use temporal_api::command::v1::CompleteWorkflowExecutionCommandAttributes as Complete;
use temporal_api::command::v1::command::Attributes;
use temporal_api::enums::v1::ScheduleOverlapPolicy;
use temporal_api::schedule::v1::{BackfillRequest, CalendarSpec, SchedulePatch};
use temporal_api::workflowservice::v1::*;
use workflows::{Ask, Call, schedule_reading};

fn firings(server: &Server) -> i64 {
    let described = schedule_reading::describe(&server.reader(), "default", "s");
    described.expect("it is there").info.expect("it is described").action_count
}

fn backfill(start: i64, end: i64) -> PatchScheduleRequest {
    let at = |seconds| Some(Timestamp { seconds, nanos: 0 });
    let request =
        BackfillRequest { start_time: at(start), end_time: at(end), ..Default::default() };
    patch(SchedulePatch { backfill_request: vec![request], ..SchedulePatch::default() })
}

/// Every ten seconds from 20 November on, beside dates that do not exist. Tests begin on the 14th.
pub(crate) fn mostly_excluded() -> CreateScheduleRequest {
    let mut create = every_ten_seconds(ScheduleOverlapPolicy::AllowAll);
    let spec = create.schedule.as_mut().and_then(|schedule| schedule.spec.as_mut());
    let spec = spec.expect("it has one");
    spec.cron_string = vec!["0 0 30 2 *".to_owned(); 100];
    spec.exclude_calendar.push(CalendarSpec {
        second: "*/10".to_owned(),
        minute: "*".to_owned(),
        hour: "*".to_owned(),
        day_of_month: "1-19".to_owned(),
        ..CalendarSpec::default()
    });
    create
}

#[test]
fn a_schedule_with_countless_excluded_times_fires_after_them() {
    let mut server = Server::new();
    server.done::<()>(Call::CreateSchedule, &mostly_excluded());
    // 20 November begins then.
    server.pass(1_700_438_400 - 1_700_000_000 - 1);
    (0..20).for_each(|_| server.pass(0));
    assert_eq!(firings(&server), 0);
    server.pass(11);
    assert_eq!(firings(&server), 2);
    let refused =
        server.ask(Call::PatchSchedule, &backfill(1_698_796_800, 1_700_000_000), Ask::default());
    assert!(refused.text.contains("ask for less time"), "{}", refused.text);
}

#[test]
fn a_schedule_without_any_time_never_fires() {
    let mut server = Server::new();
    let mut create = mostly_excluded();
    let spec = create.schedule.as_mut().and_then(|schedule| schedule.spec.as_mut());
    spec.expect("it has one").interval.clear();
    server.done::<()>(Call::CreateSchedule, &create);
    server.pass(2 * 366 * 86_400);
    assert_eq!(firings(&server), 0);
}

#[test]
fn a_backfill_includes_both_of_its_ends() {
    let mut server = Server::new();
    server.done::<()>(Call::CreateSchedule, &every_ten_seconds(ScheduleOverlapPolicy::AllowAll));
    server.done::<()>(Call::PatchSchedule, &backfill(1_600_000_000, 1_600_000_020));
    assert_eq!(firings(&server), 3);
    server.done::<()>(Call::PatchSchedule, &backfill(1_600_000_050, 1_600_000_050));
    assert_eq!(firings(&server), 4);
}

#[test]
fn a_run_is_told_the_last_result_and_a_failure_since() {
    let mut server = Server::new();
    server.done::<()>(Call::CreateSchedule, &every_ten_seconds(ScheduleOverlapPolicy::Skip));
    let result = |bytes| {
        let command = Complete { result: payload(bytes) };
        Attributes::CompleteWorkflowExecutionCommandAttributes(Box::new(command))
    };
    let too_large = "the last result and failure have more than 2097152 bytes";
    server.pass(10);
    let mut task = server.poll().0.expect("it has fired");
    for (end, bytes, failure) in [
        (result(5), Some(5), None),
        (fail_run("bad"), Some(5), Some("bad")),
        (result(100_000), Some(100_000), None),
        (result(3 << 20), None, Some(too_large)),
    ] {
        assert_eq!(server.complete(&task, vec![end]).code, 0);
        server.pass(10);
        task = server.poll().0.expect("it has fired");
        let id = task.workflow_execution.clone().expect("it is named").workflow_id;
        let first = events_of!(server, &id, WorkflowExecutionStartedEventAttributes).remove(0);
        assert_eq!(first.last_completion_result.map(|all| all.payloads[0].data.len()), bytes);
        assert_eq!(first.continued_failure.map(|failure| failure.message).as_deref(), failure);
    }
}

#[test]
fn a_description_spells_out_ranges_and_the_catch_up_window() {
    let mut server = Server::new();
    let mut create = every_ten_seconds(ScheduleOverlapPolicy::Skip);
    let spec = create.schedule.as_mut().and_then(|schedule| schedule.spec.as_mut());
    spec.expect("it has one").cron_string = vec!["0 12 * * *".to_owned()];
    server.done::<()>(Call::CreateSchedule, &create);
    let described = schedule_reading::describe(&server.reader(), "default", "s");
    let schedule = described.expect("it is there").schedule.unwrap_or_default();
    let hour = schedule.spec.unwrap_or_default().structured_calendar[0].hour[0];
    assert_eq!((hour.start, hour.end, hour.step), (12, 12, 1));
    let window = schedule.policies.and_then(|policies| policies.catchup_window);
    assert_eq!(window, crate::seconds(365 * 24 * 3600));
}
