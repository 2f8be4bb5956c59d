//! Repeated subqueries: one that a SELECT spells twice is one value.
//!
//! GROUP BY and DISTINCT match their expressions with those of other clauses. Bound subqueries are
//! equal only by their ids, so a repetition becomes a copy of the first one. Volatile ones stay
//! apart, because each must run.

use std::collections::BTreeMap;

use sqlparser::ast::{self, Expr as Ast, FunctionArguments, GroupByExpr, InTarget};

use super::place::Place;
use super::{Binder, Typed};
use crate::outcome::Result;

/// The subquery expressions of a SELECT, by their text. Different ones can print alike.
pub(super) type Subqueries = BTreeMap<String, (Ast, Typed)>;

/// Whether the SELECT has a clause that matches expressions. Grouping sets do not count: they would
/// turn copies into NULL that PostgreSQL computes.
pub(super) fn matches_expressions(select: &ast::Select) -> bool {
    let GroupByExpr::Expressions(values, _) = &select.group_by else { return false };
    let is_set =
        |value: &Ast| matches!(value, Ast::Rollup(_) | Ast::Cube(_) | Ast::GroupingSets(_));
    (select.distinct.is_some() || !values.is_empty()) && !values.iter().any(is_set)
}

fn is_subquery(ast: &Ast) -> bool {
    match ast {
        Ast::Subquery(_) | Ast::Exists { .. } => true,
        Ast::In { target, .. } => matches!(target, InTarget::Subquery(_)),
        Ast::AnyOp { right, .. } | Ast::AllOp { right, .. } => matches!(**right, Ast::Subquery(_)),
        Ast::Function(function) => matches!(function.args, FunctionArguments::Subquery(_)),
        _ => false,
    }
}

impl Binder<'_> {
    /// Whether this is a subquery that another clause of the same SELECT may repeat.
    pub(super) fn is_repeatable_subquery(&self, ast: &Ast) -> bool {
        self.calls.subqueries.is_some()
            && is_subquery(ast)
            && self.calls.scope == self.scopes.len().checked_sub(1)
            && matches!(
                self.calls.place,
                Place::Output | Place::Having | Place::Window | Place::Other(Place::GROUP_BY)
            )
    }

    /// Each repetition is bound too, so that its place is checked and a view records its names.
    pub(super) fn repeatable_subquery(&mut self, ast: &Ast) -> Result<Typed> {
        let known = self.calls.subqueries.take().unwrap_or_default();
        let had_effects = std::mem::take(&mut self.has_effects);
        let bound = self.expression(ast);
        let is_volatile = self.has_effects;
        self.has_effects |= had_effects;
        let known = self.calls.subqueries.insert(known);
        let bound = bound?;
        if is_volatile {
            return Ok(bound);
        }
        let first = known.entry(ast.to_string()).or_insert_with(|| (ast.clone(), bound.clone()));
        Ok(if first.0 == *ast { first.1.clone() } else { bound })
    }
}
