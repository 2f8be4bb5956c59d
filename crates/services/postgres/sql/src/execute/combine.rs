//! UNION, INTERSECT and EXCEPT, and the tables of WITH.

use std::sync::Arc;

use sql_types::value::datum::{Datum, Row};

use super::append::merged;
use super::distinct::{self, InputOrder};
use super::recursion::Recursion;
use super::sorter::{Keep, RowOrder, Sorted, Sorter};
use super::{Cursor, Demand, RowSpool, open as open_node, open_for, spooled, writes};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{CommonTable, CommonTablePlan, Node, SetOperation};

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
        return Ok(if all { both } else { distinct::open(both, None, context) });
    }
    let (left, right) = (open_node(left, context)?, open_node(right, context)?);
    let (mut sorted, mut wanted) = (together(left, right, context)?, InputOrder::sorter(context));
    // Of the rows that equal `group`: how many right ones are unused, and whether a left one came.
    let (mut group, mut partners, mut has_left) = (None::<Row>, 0_usize, false);
    while let Some(row) = sorted.next(context)? {
        if group.as_deref() != Some(&row[1..]) {
            (group, partners, has_left) = (Some(row[1..].to_vec()), 0, false);
        }
        if row[0].is_null() {
            partners += 1;
            continue;
        }
        if (all || !has_left) && (partners > 0) == (operation == SetOperation::Intersect) {
            wanted.push(row, context)?;
        }
        (partners, has_left) = (partners.saturating_sub(1), true);
    }
    Ok(Box::new(InputOrder(wanted.finish(context)?)))
}

/// The rows of both sides, sorted. A left row has its number in front, a right one NULL. Of equal
/// rows, the right ones come first.
fn together(
    mut left: Box<dyn Cursor>,
    mut right: Box<dyn Cursor>,
    context: &mut Context,
) -> Result<Sorted> {
    let (mut sorter, budget) = (None, context.work_memory());
    let mut push = |number: Datum, row: Row, context: &mut Context| {
        context.charge(1)?;
        let new = || Sorter::new(RowOrder::ascending(1..1 + row.len()), Keep::All, budget);
        let sorter = sorter.get_or_insert_with(new);
        sorter.push(std::iter::once(number).chain(row).collect(), context)
    };
    while let Some(row) = right.next(context)? {
        push(Datum::Null, row, context)?;
    }
    let mut number = 0;
    while let Some(row) = left.next(context)? {
        number += 1;
        push(Datum::Int(number), row, context)?;
    }
    sorter.map_or_else(|| Ok(Sorted::default()), |sorter| sorter.finish(context))
}

/// The rows of a table of WITH.
pub(super) fn common_table(table: &CommonTable, context: &mut Context) -> Result<RowSpool> {
    match &table.plan {
        CommonTablePlan::Once(plan) => spooled(plan, context),
        CommonTablePlan::Write(plan) => Ok(writes::run(plan, context)?.rows),
        CommonTablePlan::Recursive { .. } => match Recursion::of(table) {
            Some(mut rows) => RowSpool::for_query(context).fill(&mut rows, context),
            None => Ok(RowSpool::default()),
        },
    }
}
