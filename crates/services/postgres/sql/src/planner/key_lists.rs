//! Key lists: the first rows, in some order, of those whose key is in a list that only the run
//! knows.
//!
//! A feed is the example: the newest 20 posts of the authors that a reader follows. Whether it is
//! written with a join or with EXISTS, the scan of the posts gets `author in (select …)`. The run
//! then has up to three ways:
//!
//! | Index          | Way                                          | Good for           |
//! |----------------|----------------------------------------------|--------------------|
//! | `(author, at)` | merges one range for each author             | any few authors    |
//! | `(author)`     | reads all their posts, and sorts them        | quiet authors      |
//! | `(at)`         | reads posts in order until enough are theirs | busy authors       |
//!
//! It chooses by the sample of the index, and by counting entries (`Access::Counted`).

use std::sync::Arc;

use super::Planner;
use super::costs::Goal;
use super::fallible::may_fail;
use super::join_graph::{kind_of, origin};
use super::joins::Search;
use super::late_bounds::Choice;
use super::lookups::outer_equality;
use super::rewrites::conjuncts_of;
use super::scans::Candidate;
use crate::outcome::Result;
use crate::plan::{
    Access, Comparison, Estimate, Expr, KeyPart, Node, Quantifier, Scan, Subquery, SubqueryKind,
};

/// The rows of a join's member that may become a list.
const LISTED_ROWS: f64 = 10_000.0;
/// The most entries that a list may have under a seed.
const SEEDED_ENTRIES: f64 = 20.0;

impl Planner<'_> {
    /// Restates `exists (select from t where t.key = column and …)` as `column in (select …)`. The
    /// condition is one of those that all rows of `input` have to meet.
    pub(super) fn exists_as_list(&mut self, input: &Node, condition: &mut Expr) {
        let Expr::Subquery(subquery) = condition else { return };
        let (SubqueryKind::Exists, Node::Project { input: filter, .. }) =
            (&subquery.kind, &*subquery.plan)
        else {
            return;
        };
        let Node::Filter { input: inner, condition: own } = &**filter else { return };
        let (outer, rest): (Vec<_>, Vec<_>) =
            conjuncts_of(own).into_iter().partition(Expr::refers_outside);
        let [outer] = &outer[..] else { return };
        let Some((&Expr::Column(key), &Expr::Outer { level: 1, column })) = outer_equality(outer)
        else {
            return;
        };
        let kind = |node, column| origin(node, column).and_then(|it| kind_of(it.table, it.column));
        let is_alike = kind(input, column).is_some_and(|own| kind(inner, key) == Some(own));
        // Without a condition, the list would be a whole table.
        let is_narrow = || {
            origin(inner, key).is_some_and(|it| {
                let first = it.table.indexes.iter().filter_map(|index| index.keys[0].column);
                let is_equality = |one: &&Expr| {
                    matches!(one, Expr::Compare { comparison: Comparison::Equal, .. })
                };
                let equated =
                    Vec::from_iter(rest.iter().filter(is_equality).flat_map(Expr::columns));
                matches!(**inner, Node::Scan(_))
                    && first.into_iter().any(|column| equated.contains(&column))
            })
        };
        if is_alike && is_indexed(input, column) && is_narrow() && self.may_list(inner, &rest) {
            *condition = self.among(column, &inner.clone(), rest, key);
        }
    }

    /// A condition on the start of a join that says which of its rows have a partner in a member
    /// with few rows. Returns that member too.
    pub(super) fn list_of_partner(
        &mut self,
        search: &Search<'_>,
        start: usize,
    ) -> Result<Option<(usize, Expr)>> {
        let (graph, own) = (search.graph, &search.graph.members[start]);
        let mut best: Option<(f64, usize, [usize; 2])> = None;
        for class in graph.classes.iter().filter(|class| !class.is_fixed) {
            let column = class.columns.iter().find(|column| graph.member_of(**column) == start);
            let column = column.map(|column| column - own.offset);
            let Some(column) = column.filter(|column| is_indexed(&own.node, *column)) else {
                continue;
            };
            for &key in &class.columns {
                let partner = graph.member_of(key);
                let (member, rows) = (&graph.members[partner], search.all[partner].estimate.rows);
                let is_few = self.random.is_some()
                    || rows <= LISTED_ROWS.min(self.rows_behind(search, partner)? / 2.0);
                if partner != start
                    && is_few
                    && member.lateral.is_none()
                    && best.is_none_or(|(fewest, ..)| rows < fewest)
                    && self.may_list(&member.node, &member.conditions)
                {
                    best = Some((rows, partner, [column, key - member.offset]));
                }
            }
        }
        Ok(best.map(|(_, partner, [column, key])| {
            let member = &graph.members[partner];
            (partner, self.among(column, &member.node, member.conditions.clone(), key))
        }))
    }

    /// Whether all rows of a node can be read, once more or instead of a few, without any effect.
    fn may_list(&self, node: &Node, conditions: &[Expr]) -> bool {
        let is_noticed = |node: &Node| {
            matches!(node, Node::Kept(_) | Node::With { .. })
                || node.expressions().into_iter().any(may_fail)
        };
        self.is_stable(node)
            && !node.contains(&is_noticed)
            && conditions.iter().all(|one| self.is_stable_value(one) && !may_fail(one))
    }

    /// `column in (select key from node where conditions)`.
    fn among(
        &mut self,
        column: usize,
        node: &Arc<Node>,
        conditions: Vec<Expr>,
        key: usize,
    ) -> Expr {
        let input = Arc::new(Node::clone(node).filtered(Expr::and(conditions)));
        let plan = Arc::new(Node::Project { input, values: vec![Expr::Column(key)] });
        let (comparison, quantifier) = (Comparison::Equal, Quantifier::Any);
        let kind =
            SubqueryKind::Quantified { comparison, quantifier, values: vec![Expr::Column(column)] };
        Expr::Subquery(Box::new(Subquery { id: self.take_id(), plan, correlated: false, kind }))
    }

    /// The cheapest candidate that searches by a list which only the run knows, and the cheapest
    /// other one in the wanted order. `None` unless the best of all is one of them.
    pub(super) fn list_and_order(
        &self,
        candidates: &[Candidate],
        costs: &[f64],
        conditions: &[Expr],
    ) -> Option<[usize; 2]> {
        let has_list = |one: &Candidate| {
            let Access::Index { ranges, .. } = &one.path.access else { return false };
            let mut parts = ranges.iter().flat_map(|range| &range.parts);
            // An implied list is computed for its access alone.
            parts.any(|part| matches!(part, KeyPart::Any(list) if !self.is_known(list)))
                && !one.path.used.iter().any(|place| matches!(conditions[*place], Expr::Implied(_)))
        };
        let cheapest = |is_meant: &dyn Fn(&Candidate) -> bool| {
            let places = (0..costs.len()).filter(|place| is_meant(&candidates[*place]));
            places.min_by(|one, other| costs[*one].total_cmp(&costs[*other]))
        };
        let is_index = |one: &Candidate| {
            one.path.guards.is_empty() && matches!(one.path.access, Access::Index { .. })
        };
        let merged = cheapest(&|one| is_index(one) && has_list(one) && one.path.access.is_merged());
        let list = merged.or_else(|| cheapest(&|one| is_index(one) && has_list(one)))?;
        let ordered = cheapest(&|one| is_index(one) && !has_list(one) && one.order.sorted > 0);
        let best = cheapest(&|_| true)?;
        let has_order = candidates[list].order.sorted > 0 && merged.is_none();
        (!has_order && (has_list(&candidates[best]) || Some(best) == ordered))
            .then(|| [list, ordered.unwrap_or(list)])
    }

    /// Lets the run choose between these two candidates. The scan has so many `rows` in all.
    /// Returns the choice, and the candidate whose order it has.
    pub(super) fn list_or_order<'a>(
        &mut self,
        scan: &Scan,
        [list, ordered]: [&'a Candidate; 2],
        rows: f64,
        goal: &Goal,
    ) -> Result<(Choice, &'a Candidate)> {
        let (wanted, is_merged) = (goal.rows, list.path.access.is_merged());
        let choice = |access: &Access, estimate| Choice {
            access: access.clone(),
            estimate,
            wanted,
            is_ordered: true,
        };
        let of_list = list.estimate(rows);
        let &Access::Index { index, .. } = &list.path.access else {
            unreachable!("a list has an index")
        };
        let sample = self.sample_of_index(&scan.table, index)?;
        let is_alike = (list.order.sorted, list.order.direction)
            == (ordered.order.sorted, ordered.order.direction);
        if std::ptr::eq(list, ordered) || (is_merged && (sample.is_none() || !is_alike)) {
            let is_ordered = list.order.sorted > 0;
            let wanted = wanted.filter(|_| is_ordered);
            return Ok((Choice { wanted, is_ordered, ..choice(&list.path.access, of_list) }, list));
        }
        // If the list has m entries, the ordered scan costs this much divided by m.
        let needed = wanted.unwrap_or(rows) * (list.reading.entries / rows).max(1.0);
        let ordered_cost = needed * self.rows_in(scan.table.storage)? * ordered.cost_per_entry();
        let entries_max = match self.random() {
            Some(random) => random * SEEDED_ENTRIES,
            // The ordered scan has no bound if the keys were busy long ago, so it must gain much.
            None if is_merged => 2.0 * ordered_cost / of_list.limited(wanted).total,
            None => (ordered_cost / list.cost_per_entry())
                .sqrt()
                .min(ordered.reading.cost / list.cost_per_entry()),
        };
        let access = Access::Counted {
            access: Box::new(list.path.access.clone()),
            entries_max: entries_max as usize,
            is_exact: false,
            sample,
            otherwise: Box::new(ordered.path.access.clone()),
        };
        let of_list = if is_merged { of_list } else { of_list.blocking(0.0, rows) };
        let cost = |estimate: &Estimate| estimate.limited(wanted).total;
        let estimate = std::cmp::min_by(of_list, ordered.estimate(rows), |one, other| {
            cost(one).total_cmp(&cost(other))
        });
        Ok((choice(&access, estimate), ordered))
    }
}

/// Whether a B-tree has a column of a node among its first two keys.
fn is_indexed(node: &Node, column: usize) -> bool {
    origin(node, column).is_some_and(|found| {
        let trees = found.table.indexes.iter().filter(|index| !index.is_inverted());
        trees
            .flat_map(|index| index.keys.iter().take(2))
            .any(|key| key.column == Some(found.column))
    })
}
