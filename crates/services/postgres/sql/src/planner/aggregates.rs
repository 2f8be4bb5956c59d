//! Aggregates: those that need only some of their input.
//!
//! - Groups that are wanted in the order of an index end one after the other, so LIMIT stops them.
//! - `min` and `max` read one row each from the end of an index. The aggregate stays, and gets only
//!   these rows. All are rows of its input, and the extreme ones are among them.

use std::sync::Arc;

use sql_types::value::datum::Datum;
use sql_types::value::key_encoding::keeps_order;

use super::costs::{Goal, MAP_WORK, ROW_WORK};
use super::{Planned, Planner};
use crate::outcome::Result;
use crate::plan::{AggregateCall, Expr, Node, SetOperation, SortKey};

/// What a group is taken to have.
const ROWS_PER_GROUP: f64 = 10.0;
/// Extremes of one query that are read from indexes.
const EXTREMES: usize = 16;

impl Planner<'_> {
    pub(super) fn plan_aggregate(
        &mut self,
        node: &Node,
        conditions: Vec<Expr>,
        goal: &Goal,
    ) -> Result<Planned> {
        let Node::Aggregate { input, groups, sets, calls, .. } = node else {
            unreachable!("it aggregates")
        };
        let may_stream = sets.len() == 1 && goal.rows.is_some();
        let is_plain = |group: &Expr| !group.is_volatile() && !group.has_subquery();
        let mut presorted = Vec::new();
        // Any groups will do, so the first ones in their own order do.
        let mut own = goal.clone();
        if may_stream && goal.order.is_empty() {
            own.order = (0..groups.len()).map(Expr::Column).map(SortKey::ascending).collect();
        }
        let mut below = own.translated(|key| {
            let (&Expr::Column(place), order) = key.split_key() else { return None };
            let group = groups.get(place).filter(|group| may_stream && is_plain(group))?;
            presorted.push(place);
            Some(order.key(group.clone()))
        });
        below.rows = below.rows.filter(|_| !presorted.is_empty()).map(|rows| rows * ROWS_PER_GROUP);
        let mut rows = self.plan(input, conditions, &below)?;
        if groups.is_empty() {
            rows = self.plan_extremes(input, calls, &rows)?.unwrap_or(rows);
        }
        presorted.truncate(rows.sorted);
        let estimate = match (groups.is_empty(), rows.estimate) {
            (true, all) => all.blocking(ROW_WORK, 1.0),
            (false, all) if presorted.is_empty() => {
                all.blocking(MAP_WORK, all.rows / ROWS_PER_GROUP)
            }
            (false, all) => all.with_work(ROW_WORK).keeping(1.0 / ROWS_PER_GROUP),
        };
        let (groups, sets, calls) = (groups.clone(), sets.clone(), calls.clone());
        let node = Node::Aggregate { input: rows.node, groups, sets, calls, presorted };
        Ok(self.planned(Arc::new(node), estimate, rows.sorted.min(goal.order.len())))
    }

    /// Another input for aggregates without groups, if that is cheaper than all rows.
    fn plan_extremes(
        &mut self,
        input: &Arc<Node>,
        calls: &[AggregateCall],
        all: &Planned,
    ) -> Result<Option<Planned>> {
        let keys: Option<Vec<SortKey>> = calls.iter().map(order_of).collect();
        let Some(keys) = keys.filter(|keys| keys.len() <= EXTREMES) else {
            return Ok(None);
        };
        if !self.may_compare() || !input.is_repeatable() {
            return Ok(None);
        }
        let mut found: Option<Planned> = None;
        for key in keys {
            let condition = Expr::is_not_null(key.value.split_key().0.clone());
            let goal = Goal { order: vec![key], rows: Some(1.0), skipped: 0.0 };
            let rows = self.plan(input, vec![condition], &goal)?;
            if rows.sorted == 0 {
                return Ok(None);
            }
            let count = Some(Expr::Constant(Datum::Int(1)));
            let first = Node::Limit { input: rows.node, offset: None, count, ties: Vec::new() };
            let first = self.planned(Arc::new(first), rows.estimate.limited(goal.rows), 0);
            found = Some(match found {
                Some(earlier) => {
                    let (left, right, operation) = (earlier.node, first.node, SetOperation::Union);
                    let both =
                        Node::Combine { left, right, operation, all: true, order: Vec::new() };
                    self.planned(Arc::new(both), earlier.estimate.followed_by(first.estimate), 0)
                }
                None => first,
            });
        }
        let cost = self.judged(all.estimate.total);
        Ok(found.filter(|found| self.judged(found.estimate.total) < cost))
    }
}

/// The order in which the row with the aggregate's value comes first.
fn order_of(call: &AggregateCall) -> Option<SortKey> {
    let descending = call.aggregate.extreme()?.is_gt();
    let [value] = &call.arguments[..] else { return None };
    let (value, order) = value.split_keyed();
    let is_plain = call.filter.is_none() && !value.is_volatile() && !value.has_subquery();
    // A record of NULLs would be left out as NULL.
    let has_order = keeps_order(call.result.oid);
    (is_plain && has_order).then(|| SortKey {
        value: order.key(value.clone()),
        descending,
        nulls_first: descending,
    })
}
