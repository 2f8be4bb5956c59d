//! Grouping: after it, only the groups' values and the aggregates are left of a row.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_types::error::state;
use sql_types::value::datum::Datum;

use super::aggregate_level::has_outer_aggregate;
use crate::bind::place::Place;
use crate::bind::sets::holds_set;
use crate::bind::{Binder, Typed};
use crate::functions::find_aggregate;
use crate::limits;
use crate::outcome::{Result, refuse};
use crate::plan::{AggregateCall, Expr, Node};

/// The values of GROUP BY, each once, and which of them each grouping set keeps.
#[derive(Default)]
pub(in crate::bind) struct Groups {
    pub(in crate::bind) values: Vec<Expr>,
    sets: Vec<Vec<usize>>,
    /// Values that are grouped by their keys in a nondeterministic collation, and what stands for
    /// each after grouping.
    classes: Vec<(Expr, Expr)>,
}

impl Groups {
    fn add(&mut self, value: Expr) -> usize {
        let known = self.values.iter().position(|known| *known == value);
        known.unwrap_or_else(|| {
            self.values.push(value);
            self.values.len() - 1
        })
    }

    /// Elements of GROUP BY multiply: each set so far goes with each of `sets`.
    pub(in crate::bind) fn cross(&mut self, sets: Vec<Vec<usize>>) -> Result<()> {
        check_set_count(self.sets.len().max(1).saturating_mul(sets.len()))?;
        let before = match self.sets.is_empty() {
            true => vec![Vec::new()],
            false => std::mem::take(&mut self.sets),
        };
        for first in &before {
            for second in &sets {
                self.sets.push([first.as_slice(), second].concat());
            }
        }
        Ok(())
    }

    /// GROUP BY DISTINCT: keeps the first of the sets that have the same values.
    pub(in crate::bind) fn drop_equal_sets(&mut self) {
        let mut seen = BTreeSet::new();
        self.sets.retain(|set| seen.insert(set.iter().copied().collect::<BTreeSet<usize>>()));
    }
}

/// For a value of the select list, which may be computed later than groups.
pub(in crate::bind) fn check_selected(value: &Expr) -> Result<()> {
    let mut refused = Ok(());
    value.walk(0, &mut |expr, depth| {
        let (code, what) = match expr {
            Expr::Aggregate(_) if depth == 0 => (state::GROUPING_ERROR, "aggregate"),
            Expr::Window(_) if depth == 0 => (state::WINDOWING_ERROR, "window"),
            _ => return,
        };
        refused = refuse(code, format!("{what} functions are not allowed in GROUP BY"));
    });
    refused
}

pub(in crate::bind) fn check_set_count(count: usize) -> Result<()> {
    if count > limits::GROUPING_SETS {
        let message = format!("too many grouping sets present (maximum {})", limits::GROUPING_SETS);
        return refuse(state::TOO_COMPLEX, message);
    }
    Ok(())
}

impl Binder<'_> {
    /// Returns the value's place among the groups.
    pub(in crate::bind) fn add_group(
        &mut self,
        groups: &mut Groups,
        value: Typed,
    ) -> Result<usize> {
        let equality = self.equality_of_values(std::slice::from_ref(&value))?;
        if equality.is_plain() {
            return Ok(groups.add(value.expr));
        }
        if holds_set(&value.expr) {
            equality.require_plain("grouping by a set-returning function")?;
        }
        let place = groups.add(equality.key(value.expr.clone()));
        // A group shows one of its values, unless the grouping set leaves it out.
        self.calls.aggregates.push(AggregateCall {
            aggregate: find_aggregate("any_value", 1).expect("it is built in"),
            arguments: vec![value.expr.clone()],
            types: vec![value.data_type],
            result: value.data_type,
            distinct: false,
            filter: None,
            order: Vec::new(),
            fold: None,
        });
        let otherwise = Box::new(Expr::Aggregate(self.calls.aggregates.len() - 1));
        let left_out = (Expr::IsNull(Box::new(Expr::Column(place))), Expr::Constant(Datum::Null));
        groups.classes.push((value.expr, Expr::Case { branches: vec![left_out], otherwise }));
        Ok(place)
    }

    /// Groups the rows, and makes `expressions` refer to the result.
    pub(in crate::bind) fn grouped(
        &mut self,
        node: Node,
        mut groups: Groups,
        given: Vec<&mut Expr>,
    ) -> Result<Node> {
        let own_scope = self.scopes.len() - 1;
        if groups.values.iter().any(|value| has_outer_aggregate(value, own_scope)) {
            Place::Other(Place::GROUP_BY).check_aggregate()?;
        }
        let mut windows = std::mem::take(&mut self.calls.windows);
        let mut sets = std::mem::take(&mut self.calls.sets);
        let mut expressions: Vec<&mut Expr> = given.into_iter().collect();
        expressions.extend(windows.iter_mut().flat_map(|window| window.expressions_mut()));
        expressions.extend(sets.iter_mut());
        for expression in &mut expressions {
            self.regroup(expression, &mut groups)?;
        }
        // The number of groups is settled only now.
        let count = groups.values.len();
        for expression in expressions {
            expression.visit(0, &mut |expr, depth| {
                let number = match *expr {
                    Expr::Aggregate(number) => number,
                    Expr::OuterAggregate { scope, number } if scope == own_scope => number,
                    _ => return,
                };
                *expr = Expr::column_at(depth, count + number);
            });
        }
        self.calls.windows = windows;
        self.calls.sets = sets;
        let calls = std::mem::take(&mut self.calls.aggregates);
        self.calls.width = Some(count + calls.len());
        if groups.sets.is_empty() {
            groups.sets.push((0..count).collect());
        } else if groups.sets.len() == 1 {
            // What depends on the groups was added to them.
            groups.sets = vec![(0..count).collect()];
        }
        let (groups, sets) = (groups.values, groups.sets);
        Ok(Node::Aggregate { input: Arc::new(node), groups, sets, calls, presorted: Vec::new() })
    }

    fn regroup(&mut self, expr: &mut Expr, groups: &mut Groups) -> Result<()> {
        if let Some(position) = groups.values.iter().position(|known| known == expr) {
            *expr = Expr::Column(position);
            return Ok(());
        }
        if let Some((_, shown)) = groups.classes.iter().find(|(value, _)| value == expr) {
            expr.clone_from(shown);
            return Ok(());
        }
        if let Expr::Column(column) = expr {
            *expr = Expr::Column(self.dependent(*column, groups)?);
            return Ok(());
        }
        if let Expr::Subquery(subquery) = expr
            && subquery.correlated
        {
            let mut failed = Ok(());
            Arc::make_mut(&mut subquery.plan).visit(1, &mut |inner, depth| {
                if let Expr::Outer { level, column } = inner
                    && *level == depth
                {
                    let grouped = Expr::Column(*column);
                    match groups.values.iter().position(|known| *known == grouped) {
                        Some(position) => *column = position,
                        None => match self.dependent(*column, groups) {
                            Ok(position) => *column = position,
                            Err(fail) => failed = Err(fail),
                        },
                    }
                }
            });
            failed?;
        }
        for child in expr.children_mut() {
            self.regroup(child, groups)?;
        }
        Ok(())
    }

    /// A column that is not grouped by is allowed if its table's primary key is.
    fn dependent(&mut self, column: usize, groups: &mut Groups) -> Result<usize> {
        let scope = self.scopes.last().cloned().unwrap_or_default();
        let Some(found) = scope.columns.get(column) else {
            return refuse(state::GROUPING_ERROR, "a column is not grouped");
        };
        let table = self.context.known_catalog.relation(found.origin.0).cloned();
        let key = table.as_ref().and_then(|table| table.declared_primary_key());
        let grouped_key = key.filter(|key| {
            key.keys.iter().all(|part| {
                let attribute = part.column.and_then(|column| i16::try_from(column + 1).ok());
                groups.values.iter().any(|value| match value {
                    Expr::Column(grouped) => scope.columns.get(*grouped).is_some_and(|grouped| {
                        grouped.table == found.table
                            && grouped.origin.0 == found.origin.0
                            && Some(grouped.origin.1) == attribute
                    }),
                    _ => false,
                })
            })
        });
        if let Some(key) = grouped_key {
            self.note_key(found.origin.0, key);
            return Ok(groups.add(Expr::Column(column)));
        }
        let name = match &found.table {
            Some(table) => format!("{table}.{}", found.name),
            None => found.name.clone(),
        };
        let place = "must appear in the GROUP BY clause or be used in an aggregate function";
        let message = format!("column \"{name}\" {place}");
        refuse(state::GROUPING_ERROR, message)
    }
}
