//! Errors have PostgreSQL's code, message and position.

use sql_syntax::parse;

/// Pairs of lines: a statement, and what PostgreSQL 18 answers.
const ANSWERS: &str = include_str!("errors.txt");

#[test]
fn invalid_statements_get_the_answers_of_postgresql() {
    let lines: Vec<&str> = ANSWERS.lines().collect();
    for pair in lines.chunks(2) {
        let error = parse(pair[0]).expect_err(pair[0]);
        let found =
            format!("  {} at {}: {}", error.code, error.position.unwrap_or(0), error.message);
        assert_eq!(found, pair[1], "{}", pair[0]);
    }
}

#[test]
fn valid_syntax_that_is_not_implemented_names_its_feature() {
    for (statement, feature) in [
        ("select xmlelement(name a)", "XMLELEMENT"),
        ("select * from xmltable('a' passing b columns c int)", "XMLTABLE"),
        ("select a is document", "IS DOCUMENT"),
    ] {
        let error = parse(statement).expect_err(statement);
        assert!(error.code == "0A000" && error.message.contains(feature), "{statement}: {error}");
    }
}
