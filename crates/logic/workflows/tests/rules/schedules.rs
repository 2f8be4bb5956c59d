//! Schedules: what a search for their times may cost, and what their runs are told.

use crate::dates::{every_ten_seconds, patch};
use crate::server::Server;
use prost_types::Timestamp;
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
fn a_backfill_includes_both_of_its_ends() {
    let mut server = Server::new();
    server.done::<()>(Call::CreateSchedule, &every_ten_seconds(ScheduleOverlapPolicy::AllowAll));
    server.done::<()>(Call::PatchSchedule, &backfill(1_600_000_000, 1_600_000_020));
    assert_eq!(firings(&server), 3);
    server.done::<()>(Call::PatchSchedule, &backfill(1_600_000_050, 1_600_000_050));
    assert_eq!(firings(&server), 4);
}
