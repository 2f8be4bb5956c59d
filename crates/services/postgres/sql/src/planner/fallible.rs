//! Fallible expressions: those that raise an error for some rows, such as `value::int > 3`.
//!
//! Other conditions of a query often keep such rows away, so these are computed first. Fallible
//! conditions keep their written order, since one may guard the next.

use sql_types::value::cast::Strictness;

use crate::plan::Expr;

/// Functions that have a result for any arguments.
const TOTAL: [&str; 16] = [
    "lower",
    "upper",
    "length",
    "char_length",
    "btrim",
    "starts_with",
    "^@",
    "->",
    "->>",
    "#>",
    "#>>",
    "@>",
    "<@",
    "&&",
    "?",
    "subscript",
];

/// Functions that fail for a wrong pattern only, which is their second argument.
const MATCHING: [&str; 5] = ["~~", "~~*", "~", "~*", "similar_to"];

/// Whether computing it may fail for one row and succeed for another.
pub(super) fn may_fail(expr: &Expr) -> bool {
    let is_total = match expr {
        Expr::Program(_) | Expr::Subquery(_) => false,
        Expr::Cast { how, .. } => *how == Strictness::Implicit || is_same_for_all_rows(expr),
        Expr::Call(call) => match (call.function.name, &call.arguments[..]) {
            (name, [_, pattern]) if MATCHING.contains(&name) => is_same_for_all_rows(pattern),
            (name, _) => TOTAL.contains(&name) || is_same_for_all_rows(expr),
        },
        _ => true,
    };
    !is_total || expr.children().into_iter().any(may_fail)
}

fn is_same_for_all_rows(expr: &Expr) -> bool {
    expr.is_fixed() && !expr.refers_outside()
}
