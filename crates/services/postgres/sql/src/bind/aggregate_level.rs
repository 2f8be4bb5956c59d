//! Aggregate level: which query computes an aggregate.
//!
//! It is the innermost query whose columns the aggregate reads. `select (select max(t.a)) from t`
//! thus groups `t` and has one row; for the subquery, the maximum is a constant.

use sql_types::error::{Error, state};

use super::Binder;
use super::place::Place;
use crate::outcome::{Result, refuse};
use crate::plan::{AggregateCall, Expr};

impl Binder<'_> {
    /// Adds the call to the query that computes it, and returns a reference to its result.
    pub(super) fn add_aggregate(&mut self, mut call: AggregateCall) -> Result<Expr> {
        let innermost = self.scopes.len().saturating_sub(1);
        let mut inputs = call.expressions_mut();
        let level = inputs.iter().filter_map(|input| nearest_level(input, innermost)).min();
        let Some(level @ 1..) = level else {
            self.calls.place.check_aggregate()?;
            self.calls.aggregates.push(call);
            return Ok(Expr::Aggregate(self.calls.aggregates.len() - 1));
        };
        let scope = innermost.saturating_sub(level);
        let leaves_with = self.common_tables.iter().any(|table| table.depth > scope);
        for input in &mut inputs {
            if has_outer_aggregate(input, scope) {
                Place::Aggregate.check_aggregate()?;
            }
            if leaves_with && input.has_subquery() {
                let what = "A subquery in an outer-level aggregate below WITH";
                return Err(Error::unsupported(what).into());
            }
            move_outwards(input, level);
        }
        let mut queries = self.outer_calls.iter_mut().chain([&mut self.calls]);
        let Some(owner) = queries.find(|calls| calls.scope == Some(scope)) else {
            let message = "aggregate functions are not allowed in this clause of the outer query";
            return refuse(state::GROUPING_ERROR, message);
        };
        owner.place.check_aggregate()?;
        owner.aggregates.push(call);
        Ok(Expr::OuterAggregate { scope, number: owner.aggregates.len() - 1 })
    }
}

/// Whether the value uses an aggregate that a subquery has added to the query of scope `owner`.
pub(super) fn has_outer_aggregate(value: &Expr, owner: usize) -> bool {
    value.contains(|expr, _| matches!(expr, Expr::OuterAggregate { scope, .. } if *scope == owner))
}

/// How many scopes outwards the nearest row is that the value reads. `None` if it reads no row.
fn nearest_level(value: &Expr, innermost: usize) -> Option<usize> {
    let mut levels = Vec::new();
    value.walk(0, &mut |expr, depth| match expr {
        Expr::Column(_) if depth == 0 => levels.push(0),
        Expr::Outer { level, .. } => levels.extend(level.checked_sub(depth)),
        Expr::OuterAggregate { scope, .. } => levels.extend(innermost.checked_sub(*scope)),
        _ => {}
    });
    levels.into_iter().min()
}

/// Rewrites a value for the query `levels` scopes outwards. It must read no nearer row.
fn move_outwards(value: &mut Expr, levels: usize) {
    value.visit(0, &mut |expr, depth| {
        if let Expr::Outer { level, column } = *expr
            && level > depth
        {
            *expr = Expr::column_at(level - levels, column);
        }
    });
}
