//! Append: the rows of a partitioned table, one partition after the other or merged in an order.

use std::collections::VecDeque;
use std::sync::Arc;

use sql_transactions::Check;
use sql_types::value::datum::Datum;

use super::sort::order;
use super::{Cursor, Demand, Row, keys_of, open_for};
use crate::bind::partition_input;
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{self, Node, SortKey};

pub(super) fn open(
    append: &plan::Append,
    demand: Demand,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let plan::Append { table, router, places, inputs, restrictions, order, .. } = append;
    if context.look() == Check::AtCommit {
        // A partition may be added.
        context.depend_on(table)?;
    }
    let mut waiting = VecDeque::new();
    for place in router.wanted(restrictions, context)? {
        match places {
            // As in PostgreSQL, what a stable function has ruled out when the run began stays out.
            Some(places) => {
                waiting.extend(places.binary_search(&place).map(|at| inputs[at].clone()))
            }
            None => waiting.push_back(partition_input(context, append, place)?),
        }
    }
    if order.is_empty() || waiting.len() < 2 {
        return Ok(Box::new(Append { waiting, current: None, demand }));
    }
    let inputs = waiting.iter().map(|input| open_for(input, demand, context));
    Ok(merged(inputs.collect::<Result<_>>()?, order))
}

/// The rows of cursors that all have this order.
pub(super) fn merged(inputs: Vec<Box<dyn Cursor>>, order: &[SortKey]) -> Box<dyn Cursor> {
    Box::new(Merge { keys: order.to_vec(), heads: Vec::new(), behind: inputs })
}

struct Append {
    waiting: VecDeque<Arc<Node>>,
    current: Option<Box<dyn Cursor>>,
    demand: Demand,
}

impl Cursor for Append {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        loop {
            if let Some(cursor) = &mut self.current
                && let Some(row) = cursor.next(context)?
            {
                return Ok(Some(row));
            }
            let Some(next) = self.waiting.pop_front() else {
                self.current = None;
                return Ok(None);
            };
            self.current = Some(open_for(&next, self.demand, context)?);
        }
    }
}

struct Merge {
    keys: Vec<SortKey>,
    /// The next row of each input. The first in the order lies last.
    heads: Vec<Head>,
    /// Inputs whose next row is not read yet.
    behind: Vec<Box<dyn Cursor>>,
}

struct Head {
    values: Vec<Datum>,
    row: Row,
    cursor: Box<dyn Cursor>,
}

impl Cursor for Merge {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        while let Some(mut cursor) = self.behind.pop() {
            let Some(row) = cursor.next(context)? else { continue };
            let values = keys_of(&self.keys, &row, context)?;
            let is_later = |head: &Head| order(&self.keys, &head.values, &values).is_ge();
            self.heads.insert(self.heads.partition_point(is_later), Head { values, row, cursor });
        }
        let Some(Head { row, cursor, .. }) = self.heads.pop() else { return Ok(None) };
        self.behind.push(cursor);
        Ok(Some(row))
    }
}
