//! Lists and histories come in pages of limited bytes, and all pages together have everything once.

use crate::callers::named;
use crate::dates::{every_ten_seconds, payload};
use crate::frames::memo;
use crate::limited_queues::{order, steps, take_all};
use crate::operators::reset;
use crate::server::{Server, start};
use crate::{seconds, signal};
use bytes::Bytes;
use proptest::prelude::*;
use prost::Message;
use structures::frame::{Budget, Stopped};
use temporal_api::enums::v1::ScheduleOverlapPolicy;
use temporal_api::workflowservice::v1::*;
use workflows::operator_reading::{OpenBreakers, open_workflows};
use workflows::reading::{self, Place};
use workflows::{Call, schedule_reading};

const LARGE: usize = 900_000;

/// The entries of all pages.
fn all<M: Message>(page: impl Fn(&Bytes) -> (Vec<M>, Bytes)) -> Vec<M> {
    let (mut found, mut from) = (Vec::new(), Bytes::new());
    loop {
        let (entries, next) = page(&from);
        assert!(entries.iter().map(Message::encoded_len).sum::<usize>() <= 2 << 20);
        found.extend(entries);
        if next.is_empty() {
            return found;
        }
        from = next;
    }
}

#[test]
fn lists_end_their_pages_by_bytes() {
    let mut server = Server::new();
    for id in ["a", "b", "c", "e", "f"] {
        let start = StartWorkflowExecutionRequest { memo: memo(LARGE), ..start(id) };
        server.done::<()>(Call::StartWorkflow, &start);
        let create = every_ten_seconds(ScheduleOverlapPolicy::Skip);
        let create =
            CreateScheduleRequest { schedule_id: id.to_owned(), memo: memo(LARGE), ..create };
        server.done::<()>(Call::CreateSchedule, &create);
        let register = RegisterNamespaceRequest {
            namespace: id.to_owned(),
            description: "x".repeat(LARGE),
            workflow_execution_retention_period: seconds(60),
            ..Default::default()
        };
        server.done::<()>(Call::RegisterNamespace, &register);
    }
    let reader = server.reader();
    let runs =
        all(|from| reading::list(&reader, "default", "", (from, 100)).expect("it is listed"));
    let schedules = all(|from| {
        schedule_reading::list(&reader, "default", "", (from, 100)).expect("it is listed")
    });
    assert_eq!((runs.len(), schedules.len()), (5, 5));
    for count in [1, 100] {
        let namespaces =
            all(|from| reading::namespaces(&reader, (from, count)).expect("it is listed"));
        let names = namespaces.into_iter().filter_map(|one| Some(one.namespace_info?.name));
        assert_eq!(names.collect::<Vec<_>>(), ["a", "b", "c", "default", "e", "f"]);
    }
    assert_eq!(schedule_reading::count(&reader, "default", ""), Ok(5));
    assert_eq!(schedule_reading::count(&reader, "default", "ScheduleId < 'c'"), Ok(2));
}

/// Trap: a reset stores the whole history as one batch.
#[test]
fn a_page_of_a_history_can_end_within_a_batch() {
    let mut server = Server::new();
    order(&mut server, "a", Vec::new());
    for _ in 0..7 {
        let large = SignalWorkflowExecutionRequest { input: payload(LARGE), ..signal("a", "") };
        server.done::<()>(Call::Signal, &large);
    }
    server.done::<()>(Call::Reset, &reset(4, "reset"));
    check_history(&server, 12, 1000);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(12))]

    /// Trap: a small entry fits into a page after a larger one was left for the next page.
    #[test]
    fn pages_join_to_the_whole_for_any_sizes_and_count(
        sizes in prop::collection::vec(prop_oneof![0..10_usize, LARGE / 2..2 * LARGE], 1..8),
        count in 1..12_usize,
    ) {
        let mut server = Server::new();
        order(&mut server, "a", Vec::new());
        let mut started = vec!["a".to_owned()];
        for (id, size) in sizes.iter().enumerate() {
            let sent = SignalWorkflowExecutionRequest { input: payload(*size), ..signal("a", "") };
            server.done::<()>(Call::Signal, &sent);
            let id = format!("b{id}");
            let start = StartWorkflowExecutionRequest { memo: memo(*size), ..start(&id) };
            server.done::<()>(Call::StartWorkflow, &start);
            started.push(id);
        }
        // Four events up to the end of the first task, and one that schedules the second.
        check_history(&server, 5 + sizes.len() as i64, count);
        let reader = server.reader();
        let runs = all(|from| reading::list(&reader, "default", "", (from, count)).unwrap());
        let mut listed: Vec<_> =
            runs.into_iter().filter_map(|run| Some(run.execution?.workflow_id)).collect();
        listed.sort_unstable();
        prop_assert_eq!(listed, started);
    }
}

/// The pages of workflow "a" have each of its events once, in both directions.
fn check_history(server: &Server, events: i64, count: usize) {
    let (reader, execution) = (server.reader(), named("a").expect("it is named"));
    let first = reading::place(&reader, "default", &execution, false).expect("there is a run");
    let ids = |read: fn(&_, &Place, usize) -> Result<reading::Page, _>, first: Place| {
        let events = all(|from| {
            let place = if from.is_empty() {
                first.clone()
            } else {
                Place::decode(&from[..]).expect("it is one")
            };
            let page: reading::Page = read(&reader, &place, count).expect("it is readable");
            (
                page.events,
                if page.has_more { page.place.encode_to_vec().into() } else { Bytes::new() },
            )
        });
        events.iter().map(|event| event.event_id).collect::<Vec<_>>()
    };
    assert_eq!(ids(reading::events, first.clone()), (1..=events).collect::<Vec<_>>());
    let last = Place { next_event_id: 0, ..first };
    assert_eq!(ids(reading::events_back, last), (1..=events).rev().collect::<Vec<_>>());
}

#[test]
fn a_description_says_what_it_leaves_out() {
    let mut server = Server::new();
    order(&mut server, "a", steps(6));
    for attempt in take_all(&mut server, None) {
        let (task_token, details) = (attempt.task_token, payload(LARGE));
        let beat = RecordActivityTaskHeartbeatRequest { task_token, details, ..Default::default() };
        server.done::<()>(Call::Heartbeat, &beat);
    }
    let open = server.describe("a").pending_activities;
    let shown: Vec<_> = open.iter().map(|one| one.heartbeat_details.is_some()).collect();
    assert_eq!(shown, [true, true, true, false, false, false]);
    assert!(open[5].last_failure.as_ref().is_some_and(|said| said.message.contains("too large")));
}

#[test]
fn the_frame_ends_a_filter_that_computes_too_much() {
    let mut server = Server::new();
    let indexed_fields = memo(LARGE).expect("it is one").fields;
    let search_attributes = Some(temporal_api::common::v1::SearchAttributes { indexed_fields });
    let start = StartWorkflowExecutionRequest { search_attributes, ..start("a") };
    server.done::<()>(Call::StartWorkflow, &start);
    let (reader, filter) = (server.reader(), ["text = 1"; 1000].join(" OR "));
    let list = || reading::list(&reader, "default", &filter, (&Bytes::new(), 10));
    assert_eq!(Budget::of_read(None, None).run(list), Err(Stopped::Fuel));
}

#[test]
fn the_list_for_operators_names_an_open_breaker() {
    let mut server = Server::new();
    order(&mut server, "a", steps(1));
    let open = OpenBreakers::from([("q".to_owned(), ["Pay".to_owned()].into())]);
    let stuck =
        open_workflows(&server.reader(), "default", true, 9, &open, 0).expect("it is listed").0;
    assert_eq!(stuck[0].waits_for, "the open breaker of queue q for activity Pay");
}

#[test]
fn handing_out_an_activity_reads_few_events_of_a_wide_task() {
    let mut server = Server::new();
    let run = server.start("a");
    let task = server.poll().0.expect("it is scheduled");
    server.complete(&task, (0..500).map(|id| crate::activity(&id.to_string())).collect());
    let ids = server.events("a", &run).into_iter().map(|event| event.event_id);
    assert!(ids.eq(1..=504));
    let token = server.poll_activity().expect("it is scheduled").task_token;
    let (reader, given) = (server.reader(), workflows::Given::decode(token).expect("a token"));
    let mut budget = Budget::of_read(None, None).with_fuel(8 << 10);
    let task = budget.run(|| reading::activity_task(&reader, &given));
    assert!(matches!(task, Ok(Ok(Some(_)))), "{task:?}");
}
