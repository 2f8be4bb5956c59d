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

/// The subquery expressions of a SELECT, by their text.
pub(super) type Subqueries = BTreeMap<String, Typed>;

/// Whether the SELECT has a clause that matches expressions.
pub(super) fn matches_expressions(select: &ast::Select) -> bool {
    select.distinct.is_some()
        || matches!(&select.group_by, GroupByExpr::Expressions(values, _) if !values.is_empty())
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
        let bound = self.expression(ast);
        let known = self.calls.subqueries.insert(known);
        let bound = bound?;
        if bound.expr.is_volatile() {
            return Ok(bound);
        }
        Ok(known.entry(ast.to_string()).or_insert(bound).clone())
    }
}
