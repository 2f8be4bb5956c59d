//! WITH RECURSIVE: each step reads the rows that the one before it has added.
//!
//! Under a LIMIT, the steps go no further than the rows that are asked for. So a query may read the
//! beginning of an endless table.

use std::collections::VecDeque;
use std::sync::Arc;

use sql_types::value::datum::Row;

use super::sorted_rows::RowSet;
use super::{Cursor, Ready, RowSpool, SpooledRows, open};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{CommonTable, CommonTablePlan, Expr, Node};

pub(super) struct Recursion {
    /// Under which the steps find their rows.
    id: usize,
    first: Arc<Node>,
    step: Arc<Node>,
    /// Rows that came before, for UNION without ALL.
    seen: Option<RowSet>,
    /// What the last step has added, and the rest of it that is not returned yet. `None` before the
    /// first step.
    added: Option<(Arc<RowSpool>, SpooledRows<Arc<RowSpool>>)>,
}

impl Recursion {
    /// `None` if the table is no recursive one.
    pub(super) fn of(table: &CommonTable) -> Option<Self> {
        let CommonTablePlan::Recursive { first, step, all } = &table.plan else { return None };
        Some(Self {
            id: table.id,
            first: first.clone(),
            step: step.clone(),
            seen: (!all).then(RowSet::default),
            added: None,
        })
    }

    /// The rows of a plan that did not come before.
    fn new_rows(&mut self, plan: &Arc<Node>, context: &mut Context) -> Result<RowSpool> {
        let (mut cursor, mut rows) = (open(plan, context)?, RowSpool::for_query(context));
        while let Some(row) = cursor.next(context)? {
            context.charge(1)?;
            if self.seen.as_mut().map_or(Ok(true), |seen| seen.insert(row.clone(), context))? {
                rows.push(row, context)?;
            }
        }
        Ok(rows)
    }
}

impl Cursor for Recursion {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        let rows = match &mut self.added {
            None => self.new_rows(&self.first.clone(), context)?,
            Some((added, rest)) => {
                let row = Cursor::next(rest, context)?;
                if row.is_some() || added.is_empty() {
                    return Ok(row);
                }
                context.statement.run.results.insert(self.id, added.clone());
                let rows = self.new_rows(&self.step.clone(), context);
                context.statement.run.results.remove(&self.id);
                rows?
            }
        };
        let rows = Arc::new(rows);
        let (_, rest) = self.added.insert((rows.clone(), SpooledRows::new(rows, 0)));
        Cursor::next(rest, context)
    }
}

/// Leaves the steps of `table` to the query that reads it, if that one may stop early.
pub(super) fn put_off(table: &CommonTable, body: &Node, context: &mut Context) -> bool {
    let is_endless = matches!(table.plan, CommonTablePlan::Recursive { .. })
        && !context.statement.run.collects_first
        && reads_beginning(body, table.id);
    if is_endless {
        context.statement.run.results.remove(&table.id);
        context.statement.run.endless.insert(table.id, Arc::new(table.clone()));
    }
    is_endless
}

/// The rows of a table that was put off.
pub(super) fn open_late(id: usize, context: &Context) -> Box<dyn Cursor> {
    match context.statement.run.endless.get(&id).and_then(|table| Recursion::of(table)) {
        Some(rows) => Box::new(rows),
        None => Box::new(Ready(VecDeque::new())),
    }
}

/// Whether a query reads the table once, from its beginning, and only up to a LIMIT.
fn reads_beginning(body: &Node, id: usize) -> bool {
    let mut is_limited = false;
    let mut node = body;
    loop {
        node = match node {
            Node::Limit { input, count: Some(_), ties, .. } if ties.is_empty() => {
                is_limited = true;
                input
            }
            Node::Filter { input, condition } if !condition.has_subquery() => input,
            Node::Project { input, values } if !values.iter().any(Expr::has_subquery) => input,
            Node::Measured { input, .. } => input,
            Node::Kept(read) => return is_limited && *read == id,
            _ => return false,
        };
    }
}
