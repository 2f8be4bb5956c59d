//! WITH RECURSIVE: each step reads the rows that the one before it has added.
//!
//! Under a LIMIT, the steps go no further than the rows that are asked for. So a query may read the
//! beginning of an endless table.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use sql_types::value::datum::Row;

use super::{Cursor, Ready, collect, open};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{CommonTable, CommonTablePlan, Expr, Node};

pub(super) struct Recursion {
    /// Under which the steps find their rows.
    id: usize,
    first: Arc<Node>,
    step: Arc<Node>,
    /// Rows that came before, for UNION without ALL.
    seen: Option<BTreeSet<Row>>,
    begun: bool,
    /// What the last step has added.
    added: Vec<Row>,
    ready: VecDeque<Row>,
}

impl Recursion {
    /// `None` if the table is no recursive one.
    pub(super) fn of(table: &CommonTable) -> Option<Self> {
        let CommonTablePlan::Recursive { first, step, all } = &table.plan else { return None };
        Some(Self {
            id: table.id,
            first: first.clone(),
            step: step.clone(),
            seen: (!all).then(BTreeSet::new),
            begun: false,
            added: Vec::new(),
            ready: VecDeque::new(),
        })
    }

    /// Whether there are more rows.
    fn go_on(&mut self, context: &mut Context) -> Result<bool> {
        let mut rows = if std::mem::replace(&mut self.begun, true) {
            let added = std::mem::take(&mut self.added);
            if added.is_empty() {
                return Ok(false);
            }
            context.statement.run.results.insert(self.id, Arc::new(added.into()));
            let rows = collect(open(&self.step, context)?.as_mut(), context);
            context.statement.run.results.remove(&self.id);
            rows?
        } else {
            collect(open(&self.first, context)?.as_mut(), context)?
        };
        if let Some(seen) = &mut self.seen {
            rows.retain(|row| seen.insert(row.clone()));
        }
        context.burn(rows.len())?;
        self.added.clone_from(&rows);
        self.ready = rows.into();
        Ok(!self.ready.is_empty())
    }
}

impl Cursor for Recursion {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        if self.ready.is_empty() && !self.go_on(context)? {
            return Ok(None);
        }
        Ok(self.ready.pop_front())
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
