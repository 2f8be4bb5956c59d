//! Fallible expressions: those that raise an error for some rows, such as `value::int > 3`.
//!
//! Other conditions of a query often keep such rows away, so these are computed first. Fallible
//! conditions keep their written order, since one may guard the next.

use sql_types::value::cast::Strictness;

use sql_types::value::data_type::{element_of, is_integer, oid};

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
        _ if expr.is_sort_key() => true,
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

/// Whether computing it shows nothing of a row: neither by an error, nor to a function of a user.
/// A value that is the same for all rows counts too, since a row may decide whether it is computed.
pub(super) fn is_leakproof(expr: &Expr) -> bool {
    !expr.contains(|part, _| match part {
        _ if part.is_sort_key() => false,
        Expr::Program(_) | Expr::Subquery(_) | Expr::Call(_) => true,
        Expr::Cast { from, to, how, .. } => {
            let widens = is_integer(from.oid) && is_integer(to.oid);
            *how != Strictness::Implicit || !(widens || to.oid == oid::TEXT)
        }
        Expr::Array { element, .. } => element_of(*element).is_some(),
        _ => false,
    })
}

fn is_same_for_all_rows(expr: &Expr) -> bool {
    expr.is_fixed() && !expr.refers_outside()
}
