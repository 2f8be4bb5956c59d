//! Subqueries: the last pass over a plan, which plans the queries within its expressions.
//!
//! It also has immutable calls without columns and the lists of IN computed once. That comes last,
//! since an index on an expression has to be recognised as it is written.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_types::value::data_type::{category, oid};
use sql_types::value::datum::Datum;
use sql_types::vector::is_vector;

use super::costs::Goal;
use super::{Planned, Planner};
use crate::bind::Dependence;
use crate::execute::SHORT_LIST;
use crate::functions::reads_search_language;
use crate::outcome::Result;
use crate::plan::{Estimate, Expr, Node, Subquery, SubqueryKind};

/// A query that costs no more reads about one row.
const ONE_ROW_COST: f64 = 30.0;

impl Planner<'_> {
    /// Completes the expressions of the nodes of a query with this estimate.
    pub(super) fn complete(&mut self, node: &mut Arc<Node>, query: Estimate) -> Result<()> {
        // A long list of values is not copied for nothing.
        if matches!(&**node, Node::Values(rows) if !rows.iter().flatten().any(Expr::has_subquery)) {
            return Ok(());
        }
        let node = Arc::make_mut(node);
        self.compute_bounds_once(node);
        // The executor looks into the calls of these.
        let keeps_calls = matches!(node, Node::FunctionScan { .. } | Node::ProjectSet { .. });
        for expr in node.expressions_mut() {
            match keeps_calls {
                true => _ = self.complete_parts(expr, query)?,
                false => self.complete_expression(expr, query)?,
            }
        }
        node.inputs_mut().into_iter().try_for_each(|(input, _)| self.complete(input, query))
    }

    pub(super) fn complete_expression(&mut self, expr: &mut Expr, query: Estimate) -> Result<()> {
        if self.complete_parts(expr, query)? && is_worth_keeping(expr, query) {
            *expr = self.computed_once(expr.clone());
        }
        Ok(())
    }

    /// Returns whether the expression has one value throughout a run. Otherwise its largest parts
    /// that do are computed once.
    fn complete_parts(&mut self, expr: &mut Expr, query: Estimate) -> Result<bool> {
        let parts = expr.children_mut().into_iter().map(|part| self.complete_parts(part, query));
        let are_same = parts.collect::<Result<Vec<bool>>>()?;
        if let Expr::Subquery(subquery) = expr {
            let planned = self.subquery(subquery)?;
            self.subquery_cost +=
                planned.estimate.total * if subquery.correlated { query.rows } else { 1.0 };
            subquery.plan = planned.node;
        } else if let Some(value) = self.folded(expr)? {
            *expr = Expr::Constant(value);
        }
        let is_same = match expr {
            Expr::Let { .. } => !expr.contains(|part, _| varies(part)),
            Expr::Operand(_) => false,
            _ => !varies(expr) && !are_same.contains(&false),
        };
        if is_same {
            return Ok(true);
        }
        let is_list = matches!(expr, Expr::Quantified { .. });
        for (place, part) in expr.children_mut().into_iter().enumerate() {
            let is_long = is_list && place == 1 && may_be_long(part);
            if are_same[place] && (is_long || is_worth_keeping(part, query)) {
                *part = self.computed_once(part.clone());
            }
        }
        Ok(false)
    }

    /// A run keeps the value of a subquery.
    pub(super) fn computed_once(&mut self, value: Expr) -> Expr {
        let plan = Arc::new(Node::Values(vec![vec![value]]));
        let (id, kind) = (self.take_id(), SubqueryKind::Scalar);
        Expr::Subquery(Box::new(Subquery { id, plan, correlated: false, kind }))
    }

    /// The complete plan of a subquery as it is bound.
    pub(super) fn subquery(&mut self, subquery: &Subquery) -> Result<Planned> {
        if let Some(known) = self.subqueries.get(&subquery.id) {
            return Ok(known.clone());
        }
        let (goal, used) = match subquery.kind {
            SubqueryKind::Exists => (Goal { rows: Some(1.0), ..Goal::ALL }, Some(BTreeSet::new())),
            _ => (Goal::ALL, None),
        };
        let keeps_maps = std::mem::replace(&mut self.keeps_maps, true);
        let planned = self.query(&subquery.plan, &goal, used);
        self.keeps_maps = keeps_maps;
        let mut planned = planned?;
        planned.estimate = planned.estimate.limited(goal.rows);
        if !subquery.correlated {
            self.subqueries.insert(subquery.id, planned.clone());
        }
        Ok(planned)
    }

    /// The value of an operator or cast over constants, if it is small and the same in every run.
    fn folded(&mut self, expr: &Expr) -> Result<Option<Datum>> {
        if !is_arithmetic(expr)
            || !expr.children().iter().all(|child| matches!(child, Expr::Constant(_)))
            || Dependence::of(self.context, [expr])? != Dependence::Nothing
        {
            return Ok(None);
        }
        let is_small = |value: &Datum| {
            matches!(
                value,
                Datum::Int(_) | Datum::Float(_) | Datum::Numeric(_) | Datum::Interval(_)
            )
        };
        let names_object = matches!(expr, Expr::Cast { value, .. }
            if matches!(**value, Expr::Constant(Datum::Text(_))));
        Ok(if names_object { None } else { self.value_of(expr)?.filter(is_small) })
    }
}

/// Whether it has a call that costs more than a look at a kept value, often enough.
fn is_worth_keeping(value: &Expr, query: Estimate) -> bool {
    let is_repeated = query.total > ONE_ROW_COST;
    // A subquery keeps its own rows, and knows when they are out of date.
    let is_plain = !value.has_subquery();
    value.contains(|part, _| match part {
        // A date or time is read from its text in the run, since the session's zone decides it.
        Expr::Cast { from, to, .. } => {
            let is_read = category(to.oid) == 'D' && category(from.oid) != 'D';
            is_vector(to.oid) || (is_plain && is_repeated && is_read)
        }
        Expr::Call(call) => {
            let result = call.signature.result.oid;
            let is_dear = result == oid::TSQUERY || (is_repeated && !is_arithmetic(part));
            is_vector(result) || (is_plain && is_dear)
        }
        _ => false,
    })
}

/// Whether this part of an expression may differ within a run, whatever its operands are.
fn varies(part: &Expr) -> bool {
    match part {
        Expr::Column(_) | Expr::Outer { .. } | Expr::Program(_) => true,
        Expr::Subquery(subquery) => subquery.correlated,
        Expr::Call(call) => {
            let function = call.function;
            function.returns_set || !(function.is_immutable() || reads_search_language(function))
        }
        _ => false,
    }
}

fn is_arithmetic(expr: &Expr) -> bool {
    match expr {
        Expr::Call(call) => matches!(call.function.name, "+" | "-" | "*" | "/"),
        expr => matches!(expr, Expr::Cast { .. }),
    }
}

fn may_be_long(array: &Expr) -> bool {
    match array {
        Expr::Constant(_) | Expr::Parameter(_) | Expr::Subquery(_) => false,
        Expr::Array { values, .. } => values.len() > SHORT_LIST,
        _ => true,
    }
}
