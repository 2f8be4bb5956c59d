//! The search index changes what a search costs, and never what it finds.

use crate::callers::named;
use crate::limited_queues::order;
use crate::server::{Server, start};
use bytes::Bytes;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::TestRunner;
use std::sync::Arc;
use store::{CountingEngine, Gaps};
use structures::Space;
use structures::frame::{Budget, Stopped};
use temporal_api::command::v1::UpsertWorkflowSearchAttributesCommandAttributes as Upsert;
use temporal_api::command::v1::command::Attributes;
use temporal_api::common::v1::{Payload, SearchAttributes, WorkflowType};
use temporal_api::workflowservice::v1::*;
use workflows::reading::ReadError;
use workflows::{Call, finished_runs, reading};

fn attribute(kind: &'static str, json: &str) -> Option<SearchAttributes> {
    let metadata = [("type".to_owned(), kind.into())].into();
    let value = Payload { metadata, data: json.to_owned().into(), ..Payload::default() };
    Some(SearchAttributes { indexed_fields: [("A".to_owned(), value)].into() })
}

fn start_with(server: &mut Server, number: usize, search_attributes: Option<SearchAttributes>) {
    let request =
        StartWorkflowExecutionRequest { search_attributes, ..start(&format!("w{number}")) };
    server.done::<()>(Call::StartWorkflow, &request);
}

pub(crate) fn terminate(server: &mut Server, id: &str) {
    let (namespace, workflow_execution) = ("default".to_owned(), named(id));
    let request =
        TerminateWorkflowExecutionRequest { namespace, workflow_execution, ..Default::default() };
    server.done::<()>(Call::Terminate, &request);
}

/// The ids on all pages.
fn found(server: &Server, query: &str) -> Vec<String> {
    let (mut ids, mut token) = (Vec::new(), Bytes::new());
    loop {
        let (page, next) =
            reading::list(&server.reader(), "default", query, (&token, 7)).expect(query);
        ids.extend(page.into_iter().filter_map(|run| Some(run.execution?.workflow_id)));
        if next.is_empty() {
            return ids;
        }
        token = next;
    }
}

fn queries() -> impl Strategy<Value = String> {
    let values = "'a' 'ab' '' 'RED' 'a\0b' 7 '7' 0 -2.5 9007199254740993 true 'true' nan 'w1' 'q' \
                  '1960-01-01T00:00:00Z' '2023-11-14T22:13:29Z' 1700000020000000000";
    let one_of = |words: &'static str| select(words.split(' ').collect::<Vec<_>>());
    let forms = "= $|= $|!= $|< $|<= $|> $|>= $|IN ($, #)|NOT IN ($)|BETWEEN $ AND #|IS NULL|\
                 IS NOT NULL|STARTS_WITH 'a'|STARTS_WITH 'w1'|> $ AND A < #";
    let forms = select(forms.split('|').collect::<Vec<_>>());
    let times = "-5000000 '2023-11-14T22:13:29Z' 1700000020000000000";
    let on = |names, values| (one_of(names), one_of(values), one_of(values));
    let operands = prop_oneof![
        8 => on("A A A A A WorkflowId RootWorkflowId TaskQueue", values),
        2 => on("StartTime CloseTime", times),
        1 => on("ExecutionStatus", "'Running' 'Terminated' 2"),
    ];
    let valid = (operands, forms).prop_filter("only texts have prefixes", |((name, ..), form)| {
        !form.contains("STARTS_WITH") || !(name.ends_with("Time") || name.ends_with("Status"))
    });
    let test = valid.prop_map(|((name, one, other), form)| {
        format!("{name} {}", form.replace('$', one).replace('#', other))
    });
    test.prop_recursive(2, 4, 2, |part| {
        (part.clone(), select(vec!["AND", "OR", "AND NOT"]), part)
            .prop_map(|(one, word, other)| format!("({one} {word} {other})"))
    })
}

#[test]
fn the_index_finds_what_a_scan_finds() {
    let (many, long) = (format!("{:?}", Vec::from_iter(0..129)), format!("{:?}", "a".repeat(257)));
    let huge = format!("{:?}", "a".repeat(41 << 10));
    let plain = r#""a" "ab" "" "7" "a\u0000b" 7 -0.0 -2.5 9007199254740992 true [-9,99] ["a","q"]"#;
    let mut values: Vec<_> =
        plain.split(' ').chain([&*many, &long, &huge]).map(|json| attribute("", json)).collect();
    values.extend([
        attribute("Text", r#""a red hat""#),
        attribute("Datetime", r#""2023-11-14T22:13:29Z""#),
        attribute("Datetime", r#""1965-01-01T00:00:00Z""#),
        None,
    ]);
    let mut server = Server::new();
    for (number, value) in values.iter().chain(&values).cloned().enumerate() {
        start_with(&mut server, number, value);
        server.pass(1);
        if number % 5 < 2 {
            terminate(&mut server, &format!("w{number}"));
        }
    }
    let compared = TestRunner::default().run(&queries(), |query| {
        // No plan looks into a double negation.
        prop_assert_eq!(found(&server, &query), found(&server, &format!("NOT NOT ({query})")));
        Ok(())
    });
    compared.expect("both agree");
}

#[test]
fn runs_of_the_last_release_are_found_before_during_and_after_the_backfill() {
    let engine = Arc::new(CountingEngine::new(Some(Gaps::default())));
    let mut server = Server::at_level_5(Arc::clone(&engine) as _);
    let workflow_type = Some(WorkflowType { name: "Rare".to_owned() });
    server.done::<()>(
        Call::StartWorkflow,
        &StartWorkflowExecutionRequest { workflow_type, ..start("old") },
    );
    server.pass(1);
    for number in 0..1100 {
        start_with(&mut server, number, attribute("Int", &number.to_string()));
    }
    assert_eq!(server.records(&[Space::Order as u8]), 2 * 1101, "only summaries and tasks");
    server.upgrade();
    for step in 0..5 {
        assert_eq!(found(&server, "A = 1099"), ["w1099"]);
        terminate(&mut server, &format!("w{}", 1000 - step));
        server.pass_with_failovers(1);
    }
    assert_eq!(server.count("WorkflowType = 'Order'"), 1100);
    for (query, count) in [
        ("WorkflowId = 'old'", 1),
        ("WorkflowId STARTS_WITH 'ol'", 1),
        (&format!("RunId = '{}'", server.current("old")), 1),
        ("WorkflowType = 'Rare' OR A IN (3, 900)", 3),
        ("TaskQueue = 'q' AND A = 700 AND ExecutionStatus = 'Running'", 1),
        ("A BETWEEN 500 AND 502", 3),
        ("A = 'none'", 0),
        ("ExecutionStatus = 'Terminated'", 5),
        ("ExecutionStatus != 'Running'", 5),
        ("StartTime < '2023-11-14T22:13:20.5Z'", 1),
        ("CloseTime > '2023-11-14T22:13:20Z'", 5),
    ] {
        engine.take_looks();
        assert_eq!(found(&server, query).len(), count, "{query}");
        let looks = engine.take_looks().entries;
        assert!(looks < 100, "{query}: {looks}");
    }
    let latest = finished_runs::latest(&server.reader(), "default", None, 2).expect("it exists");
    assert_eq!([&latest[0].id, &latest[1].id, &latest[0].status], ["w996", "w997", "Terminated"]);
}

#[test]
fn the_index_follows_changes_and_goes_with_its_runs() {
    let mut server = Server::new();
    let upsert = |json| {
        let command = Upsert { search_attributes: attribute("Int", json) };
        Attributes::UpsertWorkflowSearchAttributesCommandAttributes(Box::new(command))
    };
    order(&mut server, "a", vec![upsert("1"), upsert("2")]);
    assert_eq!((server.count("A = 1"), server.count("A = 2")), (0, 1));
    terminate(&mut server, "a");
    assert_eq!(server.count("A = 2"), 1);
    server.pass(4 * 86_400);
    assert_eq!(server.records(&[Space::Order as u8]), 0);
}

#[test]
fn a_condition_with_too_many_entries_or_terms_is_scanned() {
    let mut server = Server::new();
    for number in 0..60 {
        let values = Vec::from_iter(number * 100..number * 100 + 100);
        start_with(&mut server, number, attribute("Int", &format!("{values:?}")));
    }
    assert_eq!(server.count("A > 99"), 59);
    let ids = Vec::from_iter((58..4060).map(|number| format!("'w{number}'")));
    assert_eq!(server.count(&format!("WorkflowId IN ({})", ids.join(","))), 2);
}

/// Each is answered, rejected with a reason, or ended by its frame. Only work that is counted ends:
/// a long value that is converted for each element of a list would take hours.
#[test]
fn long_deep_and_many_terms_are_bounded() {
    let mut server = Server::new();
    start_with(&mut server, 0, attribute("Int", &format!("{:?}", vec![7; 20_000])));
    let dates = format!("{:?}", vec!["2026-01-01T00:00:00Z"; 2000]);
    start_with(&mut server, 1, attribute("Datetime", &dates));
    let outcome = |query: String| {
        let count = || reading::count(&server.reader(), "default", &query, &|| true);
        match Budget::of_read(None, None).run(count) {
            Ok(Ok((count, _))) => count.to_string(),
            Ok(Err(ReadError::Refused(refusal))) => refusal.text,
            Err(stopped @ Stopped::Fuel) => stopped.to_string(),
            other => panic!("{query:.100}: {other:?}"),
        }
    };
    let nested = |open: &str, depth| format!("{}A = 7{}", open.repeat(depth), ")".repeat(depth));
    let many = |term: &str, count, between| vec![term; count].join(between);
    let (digits, words) = ("1".repeat(3 << 20), format!("{:?}", Vec::from_iter(0..20_000)));
    let (deep, countless, costly) = ("nested too deeply", "names, values and signs", "request may");
    for (query, expected) in [
        (nested("(", 31), "1"),
        (nested("(", 32), deep),
        (nested("(", 1 << 20), countless),
        (nested("NOT (NOT (", 7) + &")".repeat(7), "1"),
        (nested("NOT (", 5000), deep),
        (nested("A = 1 OR (B IS NULL AND (", 15) + &")".repeat(15), "1"),
        ("NOT ".repeat(19_000) + "A = 7", deep),
        (many("WorkflowId = 'w1'", 4999, " OR "), "1"),
        (many("WorkflowId > 'w0'", 4999, " AND "), "1"),
        (many("ExecutionStatus != 'Failed'", 4999, " AND "), "2"),
        (many("A = 7", 5001, " OR "), countless),
        (format!("WorkflowId NOT IN ({})", many("'w0'", 9990, ",")), "1"),
        (format!("WorkflowId IN ({})", many("'w0'", 500_000, ",")), countless),
        (format!("A NOT IN ({})", many("8", 9990, ",")), costly),
        (format!("A = '{digits}'"), costly),
        (format!("A < '{digits}' OR A > '{digits}'"), costly),
        (format!("A NOT IN ('{digits}')"), costly),
        (format!("WorkflowId STARTS_WITH '{digits}'"), "0"),
        (format!("B = '{words}'"), "0"),
        (format!("B{digits} = 7"), "0"),
        (format!("StartTime > '{digits}'"), "as in '2026-01-01T00:00:00Z'"),
        (format!("A = '{digits}"), "a quote is not closed"),
    ] {
        let begin = format!("{query:.60}");
        let outcome = outcome(query);
        assert!(outcome.ends_with(expected), "{begin}: {outcome:.200}");
    }
}
