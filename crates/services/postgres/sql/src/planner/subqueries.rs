//! Subqueries: the last pass over a plan, which plans the queries within its expressions.
//!
//! It also has arithmetic on constants and the lists of IN computed once. That comes last, since an
//! index on an expression has to be recognised as it is written.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_types::value::datum::Datum;
use sql_types::vector::is_vector;

use super::costs::Goal;
use super::{Planned, Planner};
use crate::bind::Dependence;
use crate::execute::SHORT_LIST;
use crate::outcome::Result;
use crate::plan::{Expr, Node, Subquery, SubqueryKind};

impl Planner<'_> {
    /// Completes the expressions of planned nodes, which may be computed `runs` times.
    pub(super) fn complete(&mut self, node: &mut Arc<Node>, runs: f64) -> Result<()> {
        // A long list of values is not copied for nothing.
        if matches!(&**node, Node::Values(rows) if !rows.iter().flatten().any(Expr::has_subquery)) {
            return Ok(());
        }
        let node = Arc::make_mut(node);
        self.compute_bounds_once(node);
        for expr in node.expressions_mut() {
            self.complete_expression(expr, runs)?;
        }
        node.inputs_mut().into_iter().try_for_each(|(input, _)| self.complete(input, runs))
    }

    pub(super) fn complete_expression(&mut self, expr: &mut Expr, runs: f64) -> Result<()> {
        for child in expr.children_mut() {
            self.complete_expression(child, runs)?;
        }
        if let Expr::Subquery(subquery) = expr {
            let planned = self.subquery(subquery)?;
            self.subquery_cost +=
                planned.estimate.total * if subquery.correlated { runs } else { 1.0 };
            subquery.plan = planned.node;
        } else if let Expr::Quantified { array, .. } = expr
            && may_be_long(array)
            && is_same_in_run(array)
        {
            **array = self.computed_once((**array).clone());
        } else if makes_vector(expr) && is_same_in_run(expr) {
            *expr = self.computed_once(expr.clone());
        } else if let Some(value) = self.folded(expr)? {
            *expr = Expr::Constant(value);
        }
        Ok(())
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
        let is_arithmetic = match expr {
            Expr::Call(call) => matches!(call.function.name, "+" | "-" | "*" | "/"),
            expr => matches!(expr, Expr::Cast { .. }),
        };
        if !is_arithmetic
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

fn makes_vector(expr: &Expr) -> bool {
    match expr {
        Expr::Cast { to, .. } => is_vector(to.oid),
        Expr::Call(call) => is_vector(call.signature.result.oid) && !expr.returns_set(),
        _ => false,
    }
}

fn is_same_in_run(value: &Expr) -> bool {
    let varies = |part: &Expr, _| match part {
        Expr::Column(_) | Expr::Outer { .. } | Expr::Program(_) => true,
        Expr::Subquery(subquery) => subquery.correlated,
        Expr::Call(call) => !call.function.is_immutable(),
        _ => false,
    };
    !value.contains(varies)
}

fn may_be_long(array: &Expr) -> bool {
    match array {
        Expr::Constant(_) | Expr::Parameter(_) | Expr::Subquery(_) => false,
        Expr::Array { values, .. } => values.len() > SHORT_LIST,
        _ => true,
    }
}
