//! Windows: under a LIMIT, an index may give the rows in the order of their window.
//!
//! The functions then run on the first rows only. Otherwise they read and sort all rows. A
//! condition such as `row_number <= 20` counts as a LIMIT.

use std::sync::Arc;

use sql_types::value::datum::Datum;

use super::access_paths::compared;
use super::costs::{Goal, ROW_WORK, sort_cost};
use super::{Planned, Planner};
use crate::outcome::Result;
use crate::plan::{Comparison, Expr, Node, SortKey, WindowCall, WindowFunction};

impl Planner<'_> {
    pub(super) fn plan_window(
        &mut self,
        node: &Node,
        conditions: Vec<Expr>,
        goal: &Goal,
    ) -> Result<Planned> {
        let Node::Window { input, calls, .. } = node else { unreachable!("it has windows") };
        let is_plain = |value: &&Expr| !value.is_volatile() && !value.has_subquery();
        let order = shared_order(calls, goal).filter(|_| node.expressions().iter().all(is_plain));
        let is_same = |(one, other): &(&SortKey, &SortKey)| one == other;
        let sorted = order.iter().flatten().zip(&goal.order).take_while(is_same).count();
        let below = match order {
            Some(order) if goal.rows.is_some() && goal.streams(sorted) => {
                Goal { order, rows: goal.rows, skipped: 0.0 }
            }
            _ => Goal::ALL,
        };
        let mut input = self.plan(input, conditions, &below)?;
        let is_presorted = below.rows.is_some() && below.streams(input.sorted);
        let (estimate, sorted) = if is_presorted {
            input = self.sorted(input, &below.order, below.rows);
            (input.estimate.with_work(2.0 * ROW_WORK), sorted)
        } else {
            (input.estimate.blocking(sort_cost(None), input.estimate.rows), 0)
        };
        let node = Node::Window { input: input.node, calls: calls.clone(), is_presorted };
        Ok(self.planned(Arc::new(node), estimate, sorted))
    }
}

/// The order that suits all calls, unless one of them needs all rows. Partitions come as wanted.
fn shared_order(calls: &[WindowCall], goal: &Goal) -> Option<Vec<SortKey>> {
    let first = calls.first()?;
    let is_alike =
        |call: &WindowCall| call.partition == first.partition && call.order == first.order;
    let needs_all = WindowCall::border(calls).is_some_and(|border| border.is_empty());
    let key = |(place, value): (usize, &Expr)| {
        let wanted = goal.order.get(place).filter(|key| key.value == *value);
        wanted.cloned().unwrap_or_else(|| SortKey::ascending(value.clone()))
    };
    let keys = first.partition.iter().enumerate().map(key).chain(first.order.iter().cloned());
    (calls.iter().all(is_alike) && !needs_all).then(|| keys.collect())
}

/// A window under a LIMIT, if the conditions on its rows allow only the first ranks.
pub(super) fn up_to_rank(node: &Arc<Node>, conditions: &[Expr]) -> Option<Arc<Node>> {
    let Node::Window { input, calls, .. } = &**node else { return None };
    // Rows leave in the order of the last window.
    let last = calls.last().filter(|last| last.partition.is_empty() && node.is_repeatable())?;
    calls.iter().zip(width(input)?..).find_map(|(call, column)| {
        let ties = match call.function {
            _ if !call.partition.is_empty() || call.order != last.order => return None,
            WindowFunction::Ranking { name: "row_number", .. } => Vec::new(),
            WindowFunction::Ranking { name: "rank", .. } if !call.order.is_empty() => {
                call.order.clone()
            }
            _ => return None,
        };
        let count = Some(conditions.iter().find_map(|one| highest(column, one))?);
        Some(Arc::new(Node::Limit { input: node.clone(), offset: None, count, ties }))
    })
}

/// What a condition lets a column be at most, as a count that is never negative.
fn highest(column: usize, condition: &Expr) -> Option<Expr> {
    let (comparison, value) = compared(condition, &Expr::Column(column), &mut Vec::new())?;
    let bounds =
        matches!(comparison, Comparison::Less | Comparison::LessOrEqual | Comparison::Equal);
    let zero = Box::new(Expr::Constant(Datum::Int(0)));
    let (left, right) = (Box::new(value.clone()), zero.clone());
    let is_positive = Expr::Compare { comparison: Comparison::Greater, left, right };
    (bounds && !value.has_subquery())
        .then(|| Expr::Case { branches: vec![(is_positive, value)], otherwise: zero })
}

/// The number of a node's columns, where the node tells it.
pub(super) fn width(node: &Node) -> Option<usize> {
    match node {
        Node::Scan(scan) => Some(scan.table.columns.len() + scan.system_columns.count()),
        Node::Project { values, .. } => Some(values.len()),
        Node::Join(join) => Some(join.left_width + join.right_width),
        Node::Append(append) => {
            Some(append.table.columns.len() + append.system_columns.count() + 1)
        }
        Node::Filter { input, .. } | Node::Sort { input, .. } | Node::Measured { input, .. } => {
            width(input)
        }
        _ => None,
    }
}
