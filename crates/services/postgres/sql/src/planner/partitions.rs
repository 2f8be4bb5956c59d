//! Partitions: only those that the values of a run can reach are bound and planned.
//!
//! Such a plan serves later runs that reach no others. Values that only the run knows, such as
//! those of a join, leave out further partitions then (`execute::append`).

use std::sync::Arc;

use sql_types::value::data_type::{category, is_integer};

use super::access_paths::{any_of, compared};
use super::columns_in_use::narrow;
use super::costs::Goal;
use super::derived::derived_from;
use super::probes::unless_refused;
use super::router::{Restriction, Router};
use super::{Planned, Planner};
use crate::bind::partition_input;
use crate::catalog::Relation;
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{Append, Comparison, Estimate, Expr, Node};

/// The partitions that a plan has of one table, if it lacks others.
#[derive(Debug)]
pub(super) struct Pruning {
    router: Arc<Router>,
    restrictions: Vec<Restriction>,
    places: Arc<[usize]>,
}

impl Pruning {
    pub(super) fn holds(&self, context: &mut Context) -> Result<bool> {
        let wanted = unless_refused(self.router.wanted(&self.restrictions, context))?;
        let is_planned = |place: &usize| self.places.binary_search(place).is_ok();
        Ok(wanted.is_some_and(|wanted| wanted.iter().all(is_planned)))
    }

    /// How many partitions the table has.
    pub(super) fn partitions(&self) -> usize {
        self.router.set.parts.len()
    }
}

impl Planner<'_> {
    /// The partitions are merged if an index of some has the wanted order.
    pub(super) fn plan_append(
        &mut self,
        bound: &Append,
        conditions: Vec<Expr>,
        goal: &Goal,
    ) -> Result<Planned> {
        let (router, restrictions) = (&bound.router, restrictions_of(&bound.table, &conditions));
        let (known, open): (Vec<_>, Vec<_>) =
            restrictions.iter().cloned().partition(|one| self.is_known(&one.value));
        self.statistics.has_probed |= !known.is_empty();
        let all = || (0..router.set.parts.len()).collect::<Arc<[usize]>>();
        let wanted =
            unless_refused(router.wanted(&known, self.context))?.map_or_else(all, Arc::from);
        let places = if self.prunes { wanted.clone() } else { all() };
        if places.len() < router.set.parts.len() {
            let (router, places) = (router.clone(), places.clone());
            self.prunings.push(Pruning { router, restrictions: known, places });
        }
        let (was_blind, mut parts) = (self.statistics.is_blind, Vec::new());
        for place in places.iter() {
            let mut input = partition_input(self.context, bound, *place)?;
            narrow(&mut input, bound.used.clone());
            let is_wanted = wanted.binary_search(place).is_ok();
            self.statistics.is_blind = was_blind || !is_wanted;
            parts.push((is_wanted, self.plan(&input, conditions.clone(), goal)?));
        }
        self.statistics.is_blind = was_blind;
        let of_wanted = parts.iter().filter(|(is_wanted, _)| *is_wanted);
        let order = &goal.order[..of_wanted.map(|(_, part)| part.sorted).max().unwrap_or(0)];
        let (mut all, mut inputs) = (Estimate::default(), Vec::new());
        for (is_wanted, part) in parts {
            let part = self.sorted(part, order, goal.rows);
            if is_wanted {
                let startup = if order.is_empty() { 0.0 } else { part.estimate.startup };
                all = Estimate { startup: all.startup + startup, ..all.followed_by(part.estimate) };
            }
            inputs.push(part.node);
        }
        if open.iter().any(|one| one.comparison == Comparison::Equal && !one.is_array) {
            let count = wanted.len().max(1) as f64;
            let [rows, startup, total] = [all.rows, all.startup, all.total].map(|sum| sum / count);
            all = Estimate { rows, startup, total };
        }
        let (places, sorted, order) = (Some(places), order.len(), order.to_vec());
        let append = Append { places, inputs, restrictions, order, ..bound.clone() };
        Ok(self.planned(Arc::new(Node::Append(append)), all.keeping(1.0), sorted))
    }
}

/// What conditions say about the columns that a table's partitions are made by.
fn restrictions_of(table: &Relation, conditions: &[Expr]) -> Vec<Restriction> {
    let keys = table.partitioning.iter().flat_map(|partitioning| &partitioning.keys);
    let stated = || conditions.iter().map(Expr::stated);
    let derived: Vec<Expr> = stated().flat_map(derived_from).collect();
    let mut found = Vec::new();
    for (position, key) in keys.enumerate() {
        // Numbers of other types may stand for these.
        let kind = key.data_type.oid;
        let Some(column) = key.column.filter(|_| category(kind) != 'N' || is_integer(kind)) else {
            continue;
        };
        // Columns need no guards, which are for constants in expressions.
        let (column, guards) = (Expr::Column(column), &mut Vec::new());
        for condition in stated().chain(&derived) {
            if let Some((comparison, value)) = compared(condition, &column, guards) {
                found.push(Restriction { key: position, comparison, value, is_array: false });
            } else if let Some(value) = any_of(condition, &column, guards) {
                let comparison = Comparison::Equal;
                found.push(Restriction { key: position, comparison, value, is_array: true });
            }
        }
    }
    found
}
