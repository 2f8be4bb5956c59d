//! Every way to nest has a limit, and lists have none.

use sql_syntax::limits::HEIGHT;
use sql_syntax::visit::{Flow, Node};
use sql_syntax::{parse, parse_query};

use crate::queries;

/// A start, what opens a level, the innermost part, and what closes a level.
const NESTINGS: [[&str; 4]; 35] = [
    ["select ", "(", "1", ")"],
    ["select ", "not ", "a", ""],
    ["select ", "- ", "a", ""],
    ["select ", "f(", "a", ")"],
    ["select ", "f() over (order by ", "a", ")"],
    ["select ", "case when a then ", "1", " end"],
    ["select ", "(select ", "1", ")"],
    ["select ", "a[", "1", "]"],
    ["select ", "a::t(", "1", ")"],
    ["select array", "[", "1", "]"],
    ["select ", "(a or ", "b", ")"],
    ["select ", "(", "a", " + 1 + 1)"],
    ["select ", "", "a", " + 1"],
    ["select ", "", "a", " + t.and"],
    ["select ", "", "a", " is null"],
    ["select ", "", "a", " at time zone 'utc'"],
    ["select ", "", "a", "::int"],
    ["select ", "", "a", " collate \"C\""],
    ["select ", "", "a", " not in (1)"],
    ["select ", "", "a", " operator(pg_catalog.+) 1"],
    ["select ", "", "a", "[1]"],
    ["select a and a or ", "", "a", " = any (a)"],
    ["", "(", "select 1", ")"],
    ["", "(", "select 1", " union select 1)"],
    ["", "with w as (", "select 1", ") select 1"],
    ["", "with w as (", "select 1", ") delete from t"],
    ["", "select 1 fetch first (", "select 1", ") rows only"],
    ["select from ", "(select from ", "t", ") t"],
    ["select from ", "(", "t join t on a", ")"],
    ["select from ", "", "t", " cross join t"],
    ["select from ", "t join ", "t", " on a"],
    ["select group by ", "grouping sets (", "a", ")"],
    ["update t set ", "", "a", "[1]"],
    ["", "explain ", "select 1", ""],
    ["", "create schema s ", "", ""],
];

fn nested([start, open, core, close]: [&str; 4], levels: usize) -> String {
    [start, &open.repeat(levels), core, &close.repeat(levels)].concat()
}

/// A quarter of what a server's thread has.
fn on_large_stack(test: fn()) {
    std::thread::Builder::new().stack_size(16 << 20).spawn(test).unwrap().join().unwrap();
}

#[test]
fn too_deep_a_statement_is_rejected() {
    on_large_stack(|| {
        for nesting in NESTINGS {
            let error = parse(&nested(nesting, 2 * HEIGHT)).expect_err(&nested(nesting, 2));
            // Some statements cannot contain themselves.
            let is_valid = nesting[0].starts_with("select") || parse(&nested(nesting, 3)).is_ok();
            assert!(error.code == "54001" || !is_valid, "{}: {error}", nested(nesting, 2));
        }
    });
}

#[test]
fn the_deepest_trees_can_be_visited_printed_and_dropped() {
    on_large_stack(|| {
        for nesting in NESTINGS {
            let mut levels = [1, 2, 3, 4].into_iter().map(|cost| (HEIGHT - 4) / cost);
            let Some(query) = levels.find_map(|levels| queries(&nested(nesting, levels)).pop())
            else {
                assert!(queries(&nested(nesting, 3)).is_empty(), "{}", nested(nesting, 2));
                continue;
            };
            assert!(!Node::Query(&query).walk(&mut |_| Flow::Descend));
            // The printer may add parentheses, which count as levels.
            let again = parse_query(&query.to_string());
            let is_right = again.map_or_else(|error| error.code == "54001", |again| again == query);
            assert!(is_right, "{}", nested(nesting, 2));
        }
    });
}

#[test]
fn lists_may_be_longer_than_the_limit() {
    for list in [
        ["select a", "", "", " or a = 1 and b between 1 and 2"],
        ["select 1", "", "", " union all select 1 intersect select 1"],
        ["select from t", "", "", ", t join t on a[1]"],
        ["select a[1]", "", "", ", a[1] + 1"],
        ["values (1)", "", "", ", (1)"],
        ["update t set a = 1", "", "", ", a[1] = 1"],
    ] {
        let query = parse_query(&nested(list, 2 * HEIGHT)).expect(list[3]);
        assert!(parse_query(&query.to_string()) == Ok(query), "{}", list[3]);
    }
}
