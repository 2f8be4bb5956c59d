//! The grammar without a catalog. What statements do is tested in `sql`.

mod definitions;
mod depth;
mod errors;
mod fuzzer;
mod trees;

use sql_syntax::tree::{Query, Statement};
use sql_syntax::{Parentheses, Printer, parse, parse_query};

/// The queries and writes of a text; none if it has an error.
fn queries(text: &str) -> Vec<Query> {
    let query = |statement| match statement {
        Statement::Query(query) => Some(*query),
        Statement::Definition(_) | Statement::Session(_) => None,
    };
    parse(text).unwrap_or_default().into_iter().filter_map(query).collect()
}

#[track_caller]
fn assert_round_trip(query: &Query, source: &str) {
    for style in [Parentheses::Few, Parentheses::Pretty, Parentheses::Full] {
        let printed = Printer::new(style).query(query);
        let again = parse_query(&printed);
        assert!(again.as_ref() == Ok(query), "{source}\n{printed}\n{:?}", again.err());
    }
}
