//! Lookups: the two ways in which a join or a correlated subquery finds its rows.
//!
//! The planner prepares both, and the run decides: see `execute::lookup`.

use std::sync::Arc;

use super::costs::{Goal, INDEX_PREFERENCE, MAP_WORK, ROW_WORK};
use super::fallible::may_fail;
use super::{Planned, Planner};
use crate::outcome::Result;
use crate::plan::{Comparison, Estimate, Expr, Lookup, Node};

/// The greatest budget under a seed: that of a few lookups.
const SEEDED_BUDGET: f64 = 80.0;
/// The same for the left rows that count as few.
const SEEDED_LEFT_ROWS: f64 = 40.0;

/// The two sides of an equality: one over the row at hand, and one over rows around it.
pub(super) fn outer_equality(condition: &Expr) -> Option<(&Expr, &Expr)> {
    let Expr::Compare { comparison: Comparison::Equal, left, right } = condition else {
        return None;
    };
    [(&**left, &**right), (&**right, &**left)].into_iter().find(|(key, value)| {
        value.refers_outside() && value.is_fixed() && !key.refers_outside() && !key.is_fixed()
    })
}

/// What reading all these rows into a map costs.
pub(super) fn map_cost(all: Estimate) -> f64 {
    all.with_work(MAP_WORK).total
}

impl Planner<'_> {
    /// A lookup for rows that have to equal values around the query; `None` if there are none.
    pub(super) fn plan_correlated(
        &mut self,
        node: &Arc<Node>,
        conditions: &[Expr],
        goal: &Goal,
    ) -> Result<Option<Planned>> {
        // Conditions pass other nodes on their way to these.
        let is_source =
            matches!(**node, Node::Append(_) | Node::Limit { .. }) || node.inputs().is_empty();
        let pair = |one| outer_equality(one).filter(|(key, _)| self.is_stable_value(key));
        if !self.keeps_maps || !is_source || !conditions.iter().any(|one| pair(one).is_some()) {
            return Ok(None);
        }
        if !self.is_stable(node) {
            return Ok(None);
        }
        let (mut lookup, mut own, mut rest) = (Lookup::default(), Vec::new(), Vec::new());
        let is_own = |one: &Expr| self.is_stable_value(one) && !one.has_correlated_subquery();
        // The map is built from rows that no search may ask for. Conditions that can fail wait for
        // the match, unless they may guard a key or a subquery, which do not wait.
        let defers = !conditions.iter().any(|one| match pair(one) {
            Some((key, _)) => may_fail(key),
            None => is_own(one) && !is_hint(one),
        });
        let mut deferred = Vec::new();
        for condition in conditions {
            if let Some((key, value)) = pair(condition) {
                lookup.keys.push(key.clone());
                lookup.values.push(value.clone());
            } else if !is_own(condition) {
                rest.push(condition.clone());
            } else if defers && may_fail(condition) && !matches!(condition, Expr::Implied(_)) {
                deferred.push(Expr::Implied(Box::new(condition.clone())));
                rest.push(condition.clone());
            } else {
                own.push(condition.clone());
            }
        }
        deferred.extend(own.iter().cloned());
        let all = self.without_maps(|planner| planner.plan(node, deferred, &Goal::ALL))?;
        let hints = rest.iter().filter(|one| is_hint(one)).map(|one| one.clone().deepened());
        let found = self.plan_by_index(node, &own, &lookup.keys, hints.collect())?;
        let is_indexed = self.is_better_than_map(found.estimate, all.estimate, &lookup.keys);
        if is_indexed && !goal.order.is_empty() {
            let ordered =
                self.without_maps(|planner| planner.plan(node, conditions.to_vec(), goal))?;
            if ordered.sorted > 0
                && goal.cost(ordered.estimate, ordered.sorted) <= 2.0 * found.estimate.total
            {
                return Ok(Some(ordered));
            }
        }
        let mut estimate = found.estimate;
        // Without an index, the second search builds the map.
        lookup.budget = if is_indexed { self.budget(map_cost(all.estimate)) } else { 1 };
        if !is_indexed {
            estimate = Estimate { startup: 0.0, total: 1.0 + estimate.rows * ROW_WORK, ..estimate };
            self.subquery_cost += 2.0 * map_cost(all.estimate);
        }
        (lookup.by_index, lookup.expects_map) = (Some(found.node), !is_indexed);
        lookup.shared_as = Some(self.take_id());
        lookup.few_left_rows = self.few_left_rows(all.estimate);
        let found = self.planned(Arc::new(Node::Lookup { input: all.node, lookup }), estimate, 0);
        Ok(Some(self.filtered(found, rest)))
    }

    /// The rows of a node that meet the conditions, and whose keys equal the values of a lookup.
    /// `hints` hold for all matches, and see these values as the nearest row around them.
    pub(super) fn plan_by_index(
        &mut self,
        node: &Arc<Node>,
        conditions: &[Expr],
        keys: &[Expr],
        hints: Vec<Expr>,
    ) -> Result<Planned> {
        let mut all: Vec<Expr> = conditions.iter().cloned().map(Expr::deepened).collect();
        for (column, key) in keys.iter().enumerate() {
            all.push(Expr::equal(key.clone().deepened(), Expr::Outer { level: 1, column }));
        }
        all.extend(hints.into_iter().map(|hint| Expr::Implied(Box::new(hint))));
        self.without_maps(|planner| planner.plan(&node.deepened(), all, &Goal::ALL))
    }

    /// Whether searches by index are worth trying before all rows are read.
    pub(super) fn is_better_than_map(
        &mut self,
        found: Estimate,
        all: Estimate,
        keys: &[Expr],
    ) -> bool {
        // Without keys, each search goes through the whole map.
        let is_small = all.total <= INDEX_PREFERENCE;
        let other = match keys.is_empty() {
            true if is_small => all.rows * ROW_WORK,
            true => (all.rows * ROW_WORK).max(all.total / 2.0),
            false => all.total / 2.0,
        };
        self.judged(found.total) < self.judged(other)
    }

    /// What searches by index may cost before a map of this cost is built.
    pub(super) fn budget(&mut self, cost: f64) -> u64 {
        let seeded = self.random().map(|random| random * SEEDED_BUDGET);
        seeded.unwrap_or(cost.max(INDEX_PREFERENCE)) as u64
    }

    /// With how many left rows a join maps these, and not all of its right rows.
    pub(super) fn few_left_rows(&mut self, right: Estimate) -> usize {
        let rows = if right.rows > INDEX_PREFERENCE { right.rows / 2.0 } else { 0.0 };
        self.random().map_or(rows, |random| random * SEEDED_LEFT_ROWS) as usize
    }

    fn without_maps<T>(&mut self, inside: impl FnOnce(&mut Self) -> T) -> T {
        let kept = std::mem::replace(&mut self.keeps_maps, false);
        let result = inside(self);
        self.keeps_maps = kept;
        result
    }
}

/// Whether an index may use a condition that is computed later.
pub(super) fn is_hint(condition: &Expr) -> bool {
    !condition.is_volatile() && !condition.has_subquery()
}
