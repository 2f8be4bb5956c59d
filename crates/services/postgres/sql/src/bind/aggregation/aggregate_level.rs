//! Aggregate level: which query computes an aggregate.
//!
//! It is the innermost query whose columns the aggregate reads. `select (select max(t.a)) from t`
//! thus groups `t` and has one row; for the subquery, the maximum is a constant.

use sql_syntax::tree as ast;
use sql_types::error::{Error, state};

use crate::bind::place::Place;
use crate::bind::{Binder, Typed};
use crate::outcome::{Result, refuse};
use crate::plan::{AggregateCall, Expr};

impl Binder<'_> {
    /// Adds the call to the query that computes it, and returns a reference to its result.
    pub(in crate::bind) fn add_aggregate(&mut self, mut call: AggregateCall) -> Result<Expr> {
        let innermost = self.scopes.len().saturating_sub(1);
        let mut inputs = call.expressions_mut();
        let nearest = self.take_level(inputs.iter().map(|input| &**input));
        // An aggregate among the arguments of an ordered-set one has its own level.
        let decided = self.calls.ordered_set_level.filter(|_| self.calls.place != Place::Aggregate);
        let Some(level @ 1..) = decided.or(nearest) else {
            self.calls.place.check_aggregate()?;
            self.calls.aggregates.push(call);
            return Ok(Expr::Aggregate(self.calls.aggregates.len() - 1));
        };
        if nearest.is_some_and(|nearest| nearest < level) {
            let message = "outer-level aggregate cannot contain a lower-level variable in its \
                           direct arguments";
            return refuse(state::GROUPING_ERROR, message);
        }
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

    /// Binds a call with WITHIN GROUP. Only its sort keys and its filter decide its level.
    pub(in crate::bind) fn ordered_set(
        &mut self,
        call: &ast::Call,
        bind: fn(&mut Self, &ast::Call) -> Result<Typed>,
    ) -> Result<Typed> {
        if self.scopes.len() < 2 {
            return bind(self, call);
        }
        // Each nested call multiplies how often the keys are bound.
        self.context.charge(100)?;
        let mut inputs = Vec::new();
        for input in call.within_group.iter().map(|key| &key.expr).chain(&call.filter) {
            inputs.push(self.at(Place::Aggregate, |binder| binder.expression(input))?.expr);
        }
        let level = self.take_level(inputs.iter()).unwrap_or(0);
        let before = self.calls.ordered_set_level.replace(level);
        let bound = bind(self, call);
        self.calls.ordered_set_level = before;
        bound
    }

    /// A column such as `tableoid` is bound as a constant, and still decides an aggregate's level.
    pub(in crate::bind) fn note_constant_column(&mut self, scope: usize) {
        let around = self.outer_calls.iter_mut().filter(|calls| calls.scope >= Some(scope));
        for calls in around.chain([&mut self.calls]).filter(|it| it.place == Place::Aggregate) {
            calls.constant_columns = calls.constant_columns.max(Some(scope));
            self.reach = self.reach.min(scope);
        }
    }

    /// The level of the nearest row that these inputs of an aggregate, just bound, read.
    fn take_level<'e>(&mut self, inputs: impl Iterator<Item = &'e Expr>) -> Option<usize> {
        let innermost = self.scopes.len().saturating_sub(1);
        let constant = self.calls.constant_columns.take().and_then(|at| innermost.checked_sub(at));
        inputs.filter_map(|input| nearest_level(input, innermost)).chain(constant).min()
    }
}

/// Whether the value uses an aggregate that a subquery has added to the query of scope `owner`.
pub(in crate::bind) fn has_outer_aggregate(value: &Expr, owner: usize) -> bool {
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
