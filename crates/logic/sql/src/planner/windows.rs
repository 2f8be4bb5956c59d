//! Windows: under a LIMIT, an index may give the rows in the order of their window.
//!
//! The functions then run on the first rows only. Otherwise they read and sort all rows.

use std::sync::Arc;

use super::costs::{Goal, ROW_WORK, sort_cost};
use super::{Planned, Planner};
use crate::outcome::Result;
use crate::plan::{Expr, Node, SortKey, WindowCall};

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
                Goal { order, rows: goal.rows }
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
