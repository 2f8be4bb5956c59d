//! DISTINCT, UNION, INTERSECT and EXCEPT, and the tables of WITH.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sql_types::value::datum::{Datum, Row};

use super::append::merged;
use super::recursion::Recursion;
use super::{
    Cursor, Demand, Ready, RowSpool, collect, evaluate_all, open as open_node, open_for, spooled,
    writes,
};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{CommonTable, CommonTablePlan, Expr, Node, SetOperation};

struct Distinct {
    input: Box<dyn Cursor>,
    on: Option<Vec<Expr>>,
    seen: BTreeSet<Vec<Datum>>,
}

pub(super) fn open_distinct(input: Box<dyn Cursor>, on: Option<Vec<Expr>>) -> Box<dyn Cursor> {
    Box::new(Distinct { input, on, seen: BTreeSet::new() })
}

impl Cursor for Distinct {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        while let Some(row) = self.input.next(context)? {
            let key = match &self.on {
                Some(on) => evaluate_all(on, &row, context)?,
                None => row.clone(),
            };
            context.burn(1)?;
            if self.seen.insert(key) {
                return Ok(Some(row));
            }
        }
        Ok(None)
    }
}

struct Chain {
    first: Option<Box<dyn Cursor>>,
    second: Arc<Node>,
    demand: Demand,
    opened: Option<Box<dyn Cursor>>,
}

impl Cursor for Chain {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        if let Some(first) = &mut self.first {
            if let Some(row) = first.next(context)? {
                return Ok(Some(row));
            }
            self.first = None;
            self.opened = Some(open_for(&self.second, self.demand, context)?);
        }
        match &mut self.opened {
            Some(second) => second.next(context),
            None => Ok(None),
        }
    }
}

pub(super) fn open(node: &Node, demand: Demand, context: &mut Context) -> Result<Box<dyn Cursor>> {
    let &Node::Combine { ref left, ref right, operation, all, ref order } = node else {
        unreachable!("the node combines queries")
    };
    if operation == SetOperation::Union {
        let demand = if all { demand } else { demand.loosened() };
        let first = open_for(left, demand, context)?;
        let both = match order.is_empty() {
            true => {
                Box::new(Chain { first: Some(first), second: right.clone(), demand, opened: None })
            }
            false => merged(vec![first, open_for(right, demand, context)?], order),
        };
        return Ok(if all { both } else { open_distinct(both, None) });
    }
    let mut first = open_node(left, context)?;
    let mut second = open_node(right, context)?;
    let mut counts: BTreeMap<Row, usize> = BTreeMap::new();
    for row in collect(second.as_mut(), context)? {
        context.burn(1)?;
        *counts.entry(row).or_default() += 1;
    }
    let mut seen = BTreeSet::new();
    let mut rows = Vec::new();
    for row in collect(first.as_mut(), context)? {
        context.burn(1)?;
        let count = counts.get_mut(&row).filter(|count| **count > 0);
        let found = count.is_some();
        if all && let Some(count) = count {
            *count -= 1;
        }
        let wanted = found == (operation == SetOperation::Intersect);
        if wanted && (all || seen.insert(row.clone())) {
            rows.push(row);
        }
    }
    Ok(Box::new(Ready(rows.into())))
}

/// The rows of a table of WITH.
pub(super) fn common_table(table: &CommonTable, context: &mut Context) -> Result<RowSpool> {
    match &table.plan {
        CommonTablePlan::Once(plan) => spooled(plan, context),
        CommonTablePlan::Write(plan) => Ok(writes::run(plan, context)?.rows.into()),
        CommonTablePlan::Recursive { .. } => match Recursion::of(table) {
            Some(mut rows) => RowSpool::for_query(context).fill(&mut rows, context),
            None => Ok(RowSpool::default()),
        },
    }
}
