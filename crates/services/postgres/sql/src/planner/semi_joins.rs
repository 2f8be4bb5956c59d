//! Semi-joins and anti-joins: EXISTS and NOT EXISTS that only look up a key, for many rows.
//!
//! In `from users u where not exists (select from orders o where o.user_id = u.id)`, the subquery
//! is planned as a lookup. That lookup becomes the one of a join, which maps only keys, and finds
//! those of many rows at once. The order of tables and their accesses stay as they were planned.
//!
//! Other subqueries stay, since they keep their results for values that come again. So do those
//! below a LIMIT or beside effects, where a join reads nothing early. Not here: `left join … is
//! null` (`joins`).

use std::sync::Arc;

use sql_types::value::datum::Datum;

use super::costs::{Goal, SEEK_COST};
use super::windows::width;
use super::{Planned, Planner, may_be_noticed};
use crate::plan::{Estimate, Expr, Join, JoinKind, Lookup, Matching, Node, SubqueryKind};

/// A query that costs less runs too few subqueries to gain from a join.
const SEMI_JOIN_COST: f64 = 200.0;

/// Whether a column of the right rows of a join with these keys has a value in every partner.
pub(super) fn is_never_null(right: &Node, keys: &[Expr], column: usize) -> bool {
    let is_primary = |node: &Node| {
        let Node::Scan(scan) = node else { return false };
        let primary = scan.table.indexes.iter().filter(|index| index.primary && !index.building);
        primary.flat_map(|index| &index.keys).any(|key| key.column == Some(column))
    };
    keys.contains(&Expr::Column(column)) || is_primary(right)
}

impl Planner<'_> {
    /// For a query whose subqueries are planned.
    pub(super) fn make_semi_joins(&mut self, query: &mut Planned, goal: &Goal) {
        let is_dear = query.estimate.total > SEMI_JOIN_COST;
        if self.random().map_or(is_dear, |random| random < 0.8) {
            let is_read_whole = goal.rows.is_none() && !self.context.statement.run.is_cursor;
            let reading = if is_read_whole { Reading::Whole } else { Reading::Partial };
            self.replace_exists(&mut query.node, reading);
        }
    }

    fn replace_exists(&mut self, node: &mut Arc<Node>, reading: Reading) {
        if !node.contains(&|node| last_condition(node).and_then(key_lookup).is_some()) {
            return;
        }
        let estimate = if let Node::Measured { estimate, .. } = **node { estimate } else { None };
        let mut own = Arc::make_mut(node);
        if let Node::Measured { input, .. } = own {
            own = Arc::make_mut(input);
        }
        let readings = Vec::from_iter((0..own.inputs().len()).map(|at| reading.of_input(own, at)));
        for ((input, deeper), reading) in own.inputs_mut().into_iter().zip(readings) {
            // Such an input runs for each row, and seldom has many.
            if deeper == 0 {
                self.replace_exists(input, reading);
            }
        }
        let has_effects = |node: &Node| node.expressions().into_iter().any(may_be_noticed);
        if reading == Reading::Whole && !own.locks_or_writes() && !own.contains(&has_effects) {
            self.lift_last_conditions(own, estimate.unwrap_or_default());
        }
    }

    /// Conditions keep their order, since one may guard the next. `estimate` is only shown.
    fn lift_last_conditions(&mut self, node: &mut Node, estimate: Estimate) {
        let Some((kind, right, mut lookup)) = last_condition(node).and_then(key_lookup) else {
            return;
        };
        let Some(left_width) = width(node) else { return };
        let estimate = Estimate { rows: 2.0 * estimate.rows, ..estimate };
        let left = match std::mem::replace(node, Node::one_row()) {
            Node::Filter { input, condition } => match without_last(condition) {
                Some(condition) => self.lifted(Node::Filter { input, condition }, estimate),
                None => input,
            },
            Node::Scan(mut scan) => {
                scan.condition = scan.condition.and_then(without_last);
                scan.returned.clone_from(&scan.columns);
                self.lifted(Node::Scan(scan), estimate)
            }
            _ => unreachable!("only these have conditions"),
        };
        lookup.expects_map |= estimate.rows * SEEK_COST as f64 > lookup.budget as f64;
        let (right_width, condition, lateral) = (0, Expr::TRUE, false);
        *node = Node::Join(Join {
            left,
            right,
            left_width,
            right_width,
            kind,
            condition,
            lateral,
            lookup,
        });
    }

    fn lifted(&mut self, mut node: Node, estimate: Estimate) -> Arc<Node> {
        self.lift_last_conditions(&mut node, estimate);
        self.planned(Arc::new(node), estimate, 0).node
    }
}

/// Whether all rows of a node are read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reading {
    Whole,
    Partial,
}

impl Reading {
    fn of_input(self, node: &Node, place: usize) -> Self {
        match node {
            Node::Limit { .. } | Node::Lock { .. } => Self::Partial,
            Node::Sort { presorted: 0, .. } | Node::Window { is_presorted: false, .. } => {
                Self::Whole
            }
            Node::Aggregate { presorted, .. } if presorted.is_empty() => Self::Whole,
            Node::Join(_) if place == 1 => Self::Whole,
            Node::With { tables, .. } if place < tables.len() => Self::Partial,
            _ => self,
        }
    }
}

fn last_condition(node: &Node) -> Option<&Expr> {
    let condition = match node {
        Node::Scan(scan) => scan.condition.as_ref()?,
        Node::Filter { condition, .. } => condition,
        _ => return None,
    };
    if let Expr::And(all) = condition { all.last() } else { Some(condition) }
}

fn without_last(condition: Expr) -> Option<Expr> {
    let Expr::And(mut all) = condition else { return None };
    all.pop();
    (!all.is_empty()).then(|| Expr::and(all))
}

/// The kind, the right side and the lookup of a join that says the same as a condition.
fn key_lookup(condition: &Expr) -> Option<(JoinKind, Arc<Node>, Lookup)> {
    let (kind, exists) = match condition {
        Expr::Not(exists) => (JoinKind::Anti, &**exists),
        exists => (JoinKind::Semi, exists),
    };
    let Expr::Subquery(subquery) = exists else { return None };
    if !matches!(subquery.kind, SubqueryKind::Exists) || condition.is_fixed() {
        return None;
    }
    let mut node = &*subquery.plan;
    let (right, lookup) = loop {
        node = match node {
            Node::Lookup { input, lookup } => break (input, lookup),
            Node::Measured { input, .. } => input,
            Node::Project { input, values }
                if values.iter().all(|value| matches!(value, Expr::Constant(_))) =>
            {
                input
            }
            Node::Limit {
                input,
                offset: None,
                count: Some(Expr::Constant(Datum::Int(1..))),
                ..
            } => input,
            _ => return None,
        };
    };
    // The plans of the lookup are moved as they are, so they must not name the row at hand.
    let names_row = |plan: &Arc<Node>, depth: usize| {
        let mut found = false;
        plan.walk(depth, &mut |expr, depth| {
            found |= matches!(expr, Expr::Outer { level, .. } if *level > depth);
        });
        found
    };
    if lookup.values.iter().any(Expr::has_subquery)
        || names_row(right, 0)
        || lookup.by_index.iter().any(|plan| names_row(plan, 1))
    {
        return None;
    }
    let mut lookup = Lookup { matching: Matching::Existence, ..lookup.clone() };
    for value in &mut lookup.values {
        value.visit(0, &mut |expr, _| match expr {
            Expr::Outer { level: 1, column } => *expr = Expr::Column(*column),
            Expr::Outer { level, .. } => *level -= 1,
            _ => {}
        });
    }
    Some((kind, right.clone(), lookup))
}
