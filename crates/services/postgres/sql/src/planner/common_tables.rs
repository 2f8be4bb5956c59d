//! Common tables: a WITH query that is used once and has no effects is computed in its place, so
//! that conditions and orders reach its tables. The others are computed first, and kept.

use std::sync::Arc;

use super::costs::{Goal, UNKNOWN_ROWS};
use super::{Planned, Planner};
use crate::outcome::Result;
use crate::plan::{CommonTable, CommonTablePlan, Estimate, Expr, Node};

/// A table of WITH that is kept.
pub(super) struct KnownTable {
    pub(super) rows: f64,
    /// It has the same rows throughout the statement.
    is_stable: bool,
}

impl Planner<'_> {
    pub(super) fn plan_with(
        &mut self,
        tables: &[CommonTable],
        body: &Arc<Node>,
        conditions: Vec<Expr>,
        goal: &Goal,
    ) -> Result<Planned> {
        let (mut waiting, mut body) = (tables.to_vec(), body.clone());
        let (mut tables, mut cost) = (Vec::new(), 0.0);
        while !waiting.is_empty() {
            let mut table = waiting.remove(0);
            if !inline(&table, &mut waiting, &mut body) {
                cost += self.plan_table(&mut table)?;
                tables.push(table);
            }
        }
        let body = self.plan(&body, conditions, goal)?;
        if tables.is_empty() {
            return Ok(body);
        }
        let Estimate { rows, startup, total } = body.estimate;
        let estimate = Estimate { rows, startup: startup + cost, total: total + cost };
        let node = Arc::new(Node::With { tables, body: body.node });
        Ok(Planned { node, estimate, sorted: body.sorted })
    }

    /// Returns its cost.
    fn plan_table(&mut self, table: &mut CommonTable) -> Result<f64> {
        let (estimate, is_stable) = match &mut table.plan {
            CommonTablePlan::Once(plan) => {
                let is_stable = self.is_stable(plan);
                let planned = self.plan(plan, Vec::new(), &Goal::ALL)?;
                *plan = planned.node;
                (planned.estimate, is_stable)
            }
            CommonTablePlan::Recursive { first, step, .. } => {
                let start = self.plan(first, Vec::new(), &Goal::ALL)?;
                let added = KnownTable { rows: start.estimate.rows, is_stable: false };
                self.common_tables.insert(table.id, added);
                let next = self.plan(step, Vec::new(), &Goal::ALL)?;
                (*first, *step) = (start.node, next.node);
                let both = start.estimate.followed_by(next.estimate);
                (Estimate { rows: both.rows.max(UNKNOWN_ROWS), ..both }, false)
            }
            CommonTablePlan::Write(write) => {
                let (kind, estimate) = self.statement(write, &Goal::ALL)?;
                *write = Arc::new(kind);
                (estimate, true)
            }
        };
        self.common_tables.insert(table.id, KnownTable { rows: estimate.rows, is_stable });
        Ok(estimate.total)
    }

    /// Whether a bound node has the same rows throughout the statement.
    pub(super) fn is_stable(&self, node: &Node) -> bool {
        !node.refers_outside() && node.is_repeatable() && !self.reads_changing(node)
    }

    /// Whether an expression has the same value for a row throughout the statement.
    pub(super) fn is_stable_value(&self, expr: &Expr) -> bool {
        !expr.refers_outside() && !expr.is_volatile() && !self.has_changing_subquery(expr)
    }

    /// Whether it reads a table of WITH that may be computed again.
    fn reads_changing(&self, node: &Node) -> bool {
        node.contains(&|node| match node {
            Node::Kept(id) => !self.common_tables.get(id).is_some_and(|table| table.is_stable),
            node => node.expressions().into_iter().any(|expr| self.has_changing_subquery(expr)),
        })
    }

    fn has_changing_subquery(&self, expr: &Expr) -> bool {
        expr.contains(|expr, depth| {
            depth == 0 && matches!(expr, Expr::Subquery(query) if self.reads_changing(&query.plan))
        })
    }
}

/// Puts the query of a table in the place of its name. Returns whether it did.
fn inline(table: &CommonTable, later: &mut [CommonTable], body: &mut Arc<Node>) -> bool {
    let CommonTablePlan::Once(plan) = &table.plan else { return false };
    let later = later.iter_mut().filter_map(|table| match &mut table.plan {
        CommonTablePlan::Once(plan) => Some(plan),
        _ => None,
    });
    table.may_inline
        && plan.is_repeatable()
        && later.chain([body]).any(|reader| replace(reader, table.id, plan))
}

/// Only where the rows are read once: not in a subquery, a lateral join or a recursion.
fn replace(node: &mut Arc<Node>, id: usize, plan: &Arc<Node>) -> bool {
    let is_name = |node: &Node| matches!(node, Node::Kept(read) if *read == id);
    if is_name(node) {
        *node = plan.clone();
        return true;
    }
    if !node.contains(&is_name) {
        return false;
    }
    match Arc::make_mut(node) {
        Node::With { body, .. } => replace(body, id, plan),
        node => {
            let mut inputs = node.inputs_mut().into_iter();
            inputs.any(|(input, deeper)| deeper == 0 && replace(input, id, plan))
        }
    }
}
