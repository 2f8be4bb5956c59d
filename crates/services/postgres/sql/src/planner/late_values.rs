//! Late values: subqueries of a select list run after the joins, filters, sorts and limits above.
//!
//! The projection puts a record with the subquery's inputs in its place, so all rows keep their
//! width. A value stays where it is if a node on the way reads it.
//!
//! A join may repeat rows. As in PostgreSQL, it takes no value from the side that may be NULL, nor
//! from a query with groups, windows, ORDER BY or LIMIT.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_types::value::datum::Datum;

use super::columns_in_use::has_effects;
use super::costs::{Goal, parses_text};
use super::rewrites::through_projection;
use super::{Planned, Planner};
use crate::outcome::Result;
use crate::plan::{Expr, JoinKind, Node};

/// The values that were taken from rows of some width.
struct Taken {
    width: usize,
    values: Vec<LateValue>,
}

struct LateValue {
    /// It holds the record.
    column: usize,
    /// Over the fields of the record, as columns.
    value: Expr,
    fields: usize,
}

/// What lies between a node and the place where its values are computed.
#[derive(Clone)]
struct Way {
    /// Columns that are read there.
    read: BTreeSet<usize>,
    has_join: bool,
}

impl Planner<'_> {
    /// `None` unless the node drops rows whose values can wait.
    pub(super) fn plan_with_late_values(
        &mut self,
        node: &Arc<Node>,
        conditions: &[Expr],
        goal: &Goal,
    ) -> Result<Option<Planned>> {
        let drops_rows = match &**node {
            Node::Join(_) | Node::Limit { .. } => true,
            Node::Project { values, .. } => {
                values.iter().any(may_wait)
                    && conditions.iter().any(|one| through_projection(one, values).is_none())
            }
            _ => false,
        };
        if !drops_rows || !node.contains(&has_late_value) {
            return Ok(None);
        }
        let way =
            Way { read: conditions.iter().flat_map(Expr::columns).collect(), has_join: false };
        let mut node = node.clone();
        let Some(taken) = take(&mut node, way) else { return Ok(None) };
        let is_late = |column: &usize| taken.values.iter().any(|late| late.column == *column);
        let goal = goal.translated(|key| (!key.columns().iter().any(is_late)).then(|| key.clone()));
        let planned = self.plan_directly(&node, conditions.to_vec(), &goal)?;
        Ok(Some(Planned { node: taken.computed_over(planned.node), ..planned }))
    }
}

fn has_late_value(node: &Node) -> bool {
    matches!(node, Node::Project { values, .. } if values.iter().any(may_wait))
}

fn may_wait(value: &Expr) -> bool {
    !matches!(value, Expr::Column(_) | Expr::Constant(_))
        && (value.has_correlated_subquery() || value.contains(|part, _| parses_text(part)))
        && !has_effects(value)
}

/// Replaces the values that can wait by their records. `None` if there are none.
fn take(node: &mut Arc<Node>, mut way: Way) -> Option<Taken> {
    if node.inputs().is_empty() {
        return None;
    }
    let node = Arc::make_mut(node);
    if !matches!(node, Node::Project { .. }) {
        way.read.extend(node.expressions().into_iter().flat_map(Expr::columns));
    }
    match node {
        Node::Filter { input, .. } => take(input, way),
        Node::Sort { input, .. }
        | Node::Limit { input, .. }
        | Node::Distinct { input, on: Some(_) }
            if !way.has_join =>
        {
            take(input, way)
        }
        Node::Project { input, values } => take_of_projection(input, values, &way),
        Node::Join(join) => {
            let (middle, mut values) = (join.left_width, Vec::new());
            way.has_join = true;
            if matches!(join.kind, JoinKind::Inner | JoinKind::Right) && !join.lateral {
                let read = way.read.iter().filter_map(|at| at.checked_sub(middle)).collect();
                let right = take(&mut join.right, Way { read, ..way });
                values.extend(right.into_iter().flat_map(|taken| taken.values));
                values.iter_mut().for_each(|late| late.column += middle);
            }
            if matches!(join.kind, JoinKind::Inner | JoinKind::Left) {
                way.read.extend(if join.lateral { join.right.outer_columns() } else { Vec::new() });
                values.extend(take(&mut join.left, way).into_iter().flat_map(|left| left.values));
            }
            (!values.is_empty()).then_some(Taken { width: middle + join.right_width, values })
        }
        _ => None,
    }
}

fn take_of_projection(input: &mut Arc<Node>, values: &mut [Expr], way: &Way) -> Option<Taken> {
    if way.has_join && is_fenced(input) {
        return None;
    }
    // A column of the input passes if it is copied once, and not read otherwise.
    let (mut read, mut copied) = (BTreeSet::new(), BTreeSet::new());
    for (place, value) in values.iter().enumerate() {
        match value {
            Expr::Column(column) if !way.read.contains(&place) && copied.insert(*column) => {}
            value => read.extend(value.columns()),
        }
    }
    let mut all = Vec::new();
    for late in take(input, Way { read, ..*way }).into_iter().flat_map(|taken| taken.values) {
        let column = values.iter().position(|value| *value == Expr::Column(late.column));
        all.extend(column.map(|column| LateValue { column, ..late }));
    }
    for (column, place) in values.iter_mut().enumerate() {
        if !way.read.contains(&column) && may_wait(place) {
            let mut value = std::mem::replace(place, Expr::Constant(Datum::Null));
            let inputs = Vec::from_iter(BTreeSet::from_iter(value.columns()));
            value.map_columns(&mut |column| inputs.partition_point(|input| *input < column));
            all.push(LateValue { column, value, fields: inputs.len() });
            let values = inputs.into_iter().map(Expr::Column).collect();
            *place = Expr::Record { fields: Arc::from([]), values };
        }
    }
    (!all.is_empty()).then_some(Taken { width: values.len(), values: all })
}

/// Whether the select list above a node is computed once for each of its rows, whatever it joins.
fn is_fenced(node: &Node) -> bool {
    match node {
        Node::Filter { input, .. } => is_fenced(input),
        Node::Values(_) | Node::Aggregate { .. } | Node::Window { .. } => true,
        Node::Sort { .. } | Node::Limit { .. } | Node::ProjectSet { .. } => true,
        _ => false,
    }
}

impl Taken {
    /// One projection puts the fields of the records behind each row, and the next computes.
    fn computed_over(self, input: Arc<Node>) -> Arc<Node> {
        let mut values: Vec<Expr> = (0..self.width).map(Expr::Column).collect();
        let mut opened = values.clone();
        for LateValue { column, mut value, fields } in self.values {
            value.map_columns(&mut |field| opened.len() + field);
            values[column] = value;
            opened.extend(
                (0..fields).map(|field| Expr::Field(Box::new(Expr::Column(column)), field)),
            );
        }
        let input = Arc::new(Node::Project { input, values: opened });
        Arc::new(Node::Project { input, values })
    }
}
