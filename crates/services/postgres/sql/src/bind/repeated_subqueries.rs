//! Repeated subqueries: one that a SELECT spells twice is one value.
//!
//! GROUP BY and DISTINCT match their expressions with those of other clauses. Bound subqueries are
//! equal only by their ids, so a repetition becomes a copy of the first one. Volatile ones stay
//! apart, because each must run.

use std::collections::BTreeMap;

use sql_syntax::tree::{self as ast, Expr as Ast, ExprKind, GroupItem};

use super::place::Place;
use super::{Binder, Typed};
use crate::outcome::Result;

/// The subquery expressions of a SELECT, by their text.
pub(super) type Subqueries = BTreeMap<String, Typed>;

/// Whether the SELECT has a clause that matches expressions. Grouping sets do not count: they would
/// turn copies into NULL that PostgreSQL computes.
pub(super) fn matches_expressions(select: &ast::Select) -> bool {
    let is_plain = |item: &GroupItem| matches!(item, GroupItem::Expr(_) | GroupItem::Empty);
    (select.distinct.is_some() || !select.group_by.is_empty())
        && select.group_by.iter().all(is_plain)
}

fn is_subquery(ast: &Ast) -> bool {
    use ExprKind::{ArrayQuery, Exists, InQuery, QuantifiedQuery, Subquery};
    matches!(
        ast.kind,
        Subquery(_) | Exists(_) | ArrayQuery(_) | InQuery { .. } | QuantifiedQuery { .. }
    )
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
        Ok(known.entry(ast.to_string()).or_insert(bound).clone())
    }
}
