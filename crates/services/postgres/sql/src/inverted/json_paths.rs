//! JSON paths: the leaves that a document must have for `@?` or `@@` to hold.
//!
//! Only `==` with a literal tells of a leaf, and only where keys and array steps lead to it. Arrays
//! have no part in the path of a leaf, so lax and strict mode ask for the same.

use sql_types::json_path::{Node, Operator, Start, Step};
use sql_types::value::json::Json;

use super::clauses::Clauses;
use super::{Hash, LEAF, add_leaves};

/// For a path that finds something. `current` is the path of `@`, if that is known.
pub(super) fn exists(node: &Node, current: Option<Hash>) -> Clauses {
    follow(node, current).1
}

/// For a predicate that is true.
pub(super) fn holds(node: &Node, current: Option<Hash>) -> Clauses {
    match &node.start {
        _ if !node.steps.is_empty() => Clauses::default(),
        Start::Exists(inner) => exists(inner, current),
        Start::Binary(operator, left, right) => {
            let both = || [holds(left, current), holds(right, current)];
            match operator {
                Operator::And => Clauses::and(both()),
                Operator::Or => Clauses::or(both()),
                Operator::Equal => equals(left, right, current)
                    .or_else(|| equals(right, left, current))
                    .unwrap_or_default(),
                _ => Clauses::default(),
            }
        }
        _ => Clauses::default(),
    }
}

fn equals(node: &Node, literal: &Node, current: Option<Hash>) -> Option<Clauses> {
    let value = match &literal.start {
        _ if !literal.steps.is_empty() => return None,
        Start::Null => Json::Null,
        Start::Bool(value) => Json::Bool(*value),
        Start::Number(number) => Json::Number(number.clone()),
        Start::Text(text) => Json::String(text.clone()),
        _ => return None,
    };
    let ((path, filters), mut leaf) = (follow(node, current), Vec::new());
    path.into_iter().for_each(|path| add_leaves(&value, path, &mut leaf));
    Some(Clauses::and([filters, Clauses::all_of(leaf)]))
}

/// The path of what a node finds, and what its filters ask for.
fn follow(node: &Node, current: Option<Hash>) -> (Option<Hash>, Clauses) {
    let mut path = match node.start {
        Start::Root => Some(LEAF),
        Start::Current => current,
        _ => None,
    };
    let mut filters = Vec::new();
    for step in &node.steps {
        match step {
            Step::Key(name) => path = path.map(|path| path.member(name)),
            Step::AnyElement | Step::Elements(_) => {}
            Step::Filter(condition) => filters.push(holds(condition, path)),
            Step::AnyKey | Step::AnyDepth(..) | Step::Method(_) | Step::DateTime(_) => path = None,
        }
    }
    (path, Clauses::and(filters).inexact())
}
