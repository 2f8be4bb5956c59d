//! DISTINCT: the first row for each key, in the input's order.
//!
//! Rows pass as they come while their keys fit into memory. Later rows with new keys are sorted
//! by key to drop the repeated ones, and then back into their order.

use std::collections::BTreeSet;

use sql_types::value::datum::{Datum, Row};
use sql_types::work::footprint;

use super::sorter::{Keep, RowOrder, Sorted, Sorter};
use super::{Cursor, evaluate_all};
use crate::context::{Context, Grant};
use crate::outcome::Result;
use crate::plan::Expr;

struct Distinct {
    input: Box<dyn Cursor>,
    /// The key, unless that is the whole row.
    on: Option<Vec<Expr>>,
    seen: BTreeSet<Row>,
    /// What `seen` takes.
    bytes: usize,
    grant: Grant,
    rest: Option<InputOrder>,
}

pub(super) fn open(
    input: Box<dyn Cursor>,
    on: Option<Vec<Expr>>,
    context: &Context,
) -> Box<dyn Cursor> {
    let grant = Grant::up_to(context.work_memory());
    Box::new(Distinct { input, on, seen: BTreeSet::new(), bytes: 0, grant, rest: None })
}

impl Distinct {
    fn next_with_key(&mut self, context: &mut Context) -> Result<Option<(Row, Row)>> {
        let Some(row) = self.input.next(context)? else { return Ok(None) };
        context.charge(1)?;
        let key = match &self.on {
            Some(on) => evaluate_all(on, &row, context)?,
            None => row.clone(),
        };
        Ok(Some((key, row)))
    }

    fn sort_rest(&mut self, context: &mut Context) -> Result<InputOrder> {
        let width = self.seen.first().map_or(0, Vec::len);
        let order = RowOrder::ascending(1..1 + width);
        let mut by_key = Sorter::new(order, Keep::Unique, context.work_memory() / 2);
        let mut number = 0;
        while let Some((key, row)) = self.next_with_key(context)? {
            if !self.seen.contains(&key) {
                number += 1;
                let row = if self.on.is_some() { &row[..] } else { &[] };
                by_key.push([&[Datum::Int(number)], &key[..], row].concat(), context)?;
            }
        }
        self.seen.clear();
        let (mut by_key, mut by_number) = (by_key.finish(context)?, InputOrder::sorter(context));
        while let Some(mut row) = by_key.next(context)? {
            if self.on.is_some() {
                row.drain(1..1 + width);
            }
            by_number.push(row, context)?;
        }
        by_number.finish(context).map(InputOrder)
    }
}

impl Cursor for Distinct {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        if self.rest.is_none() && self.grant.is_exceeded(self.bytes, context)? {
            self.rest = Some(self.sort_rest(context)?);
        }
        if let Some(rest) = &mut self.rest {
            return rest.next(context);
        }
        while let Some((key, row)) = self.next_with_key(context)? {
            let bytes = footprint(&key);
            if self.seen.insert(key) {
                self.bytes += bytes;
                return Ok(Some(row));
            }
        }
        Ok(None)
    }
}

/// Rows that were sorted by a number in front of them, without it.
pub(super) struct InputOrder(pub(super) Sorted);

impl InputOrder {
    pub(super) fn sorter(context: &Context) -> Sorter {
        Sorter::new(RowOrder::ascending(0..1), Keep::All, context.work_memory())
    }
}

impl Cursor for InputOrder {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        let mut row = self.0.next(context)?;
        row.iter_mut().for_each(|row| drop(row.remove(0)));
        Ok(row)
    }
}
