//! Sorting: of all rows at once, or group by group if the input has the order of the first keys.
//!
//! Under a LIMIT it keeps only the rows that can still be among the first (top-N).

use std::cmp::Ordering;
use std::sync::Arc;

use sql_types::value::datum::{Datum, Row};

use super::{Cursor, Demand, Ready, keys_of, open_for};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{Node, SortKey};

/// Rows that a top-N sort collects at least before it drops some.
const ROWS_BEFORE_DROPPING: usize = 256;

/// A row with the values of its keys.
type Keyed = (Vec<Datum>, Row);

struct Sort {
    /// `None` once it has ended.
    input: Option<Box<dyn Cursor>>,
    keys: Vec<SortKey>,
    presorted: usize,
    most: Option<usize>,
    /// The first row of the next group.
    ahead: Option<Keyed>,
    ready: Ready,
}

pub(super) fn open(
    input: &Arc<Node>,
    keys: &[SortKey],
    presorted: usize,
    demand: Demand,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let below = if presorted == 0 { Demand::All } else { demand.loosened() };
    sorted(open_for(input, below, context)?, keys, presorted, demand, context)
}

/// The rows of a cursor in an order. It has that of the first `presorted` keys.
pub(super) fn sorted(
    input: Box<dyn Cursor>,
    keys: &[SortKey],
    presorted: usize,
    demand: Demand,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let (input, keys, ready) = (Some(input), keys.to_vec(), Ready([].into()));
    let mut sort = Sort { input, keys, presorted, most: demand.most(), ahead: None, ready };
    sort.sort_group(context)?;
    Ok(Box::new(sort))
}

impl Sort {
    /// Sorts the next rows that agree in the presorted keys.
    fn sort_group(&mut self, context: &mut Context) -> Result<()> {
        let mut rows = Vec::from_iter(self.ahead.take());
        // The last row that is wanted, as far as is known.
        let mut last: Option<Vec<Datum>> = None;
        while let Some(input) = &mut self.input {
            let Some(row) = input.next(context)? else {
                self.input = None;
                break;
            };
            context.burn(1)?;
            let values = keys_of(&self.keys, &row, context)?;
            let differs = |(first, _): &Keyed| first[..self.presorted] != values[..self.presorted];
            if rows.first().is_some_and(differs) {
                self.ahead = Some((values, row));
                break;
            }
            if last.as_ref().is_some_and(|last| order(&self.keys, &values, last).is_ge()) {
                continue;
            }
            rows.push((values, row));
            let is_due =
                |most: usize| rows.len() >= most.saturating_mul(2).max(ROWS_BEFORE_DROPPING);
            if self.most.is_some_and(is_due) {
                self.keep_first(&mut rows, context)?;
                last = rows.last().map(|(values, _)| values.clone());
            }
        }
        self.keep_first(&mut rows, context)?;
        self.ready = Ready(rows.into_iter().map(|(_, row)| row).collect());
        Ok(())
    }

    fn keep_first(&self, rows: &mut Vec<Keyed>, context: &mut Context) -> Result<()> {
        burn_for(rows.len(), context)?;
        rows.sort_by(|left, right| order(&self.keys, &left.0, &right.0));
        rows.truncate(self.most.unwrap_or(usize::MAX));
        Ok(())
    }
}

impl Cursor for Sort {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        if self.ready.0.is_empty() && self.ahead.is_some() {
            self.sort_group(context)?;
        }
        self.ready.next(context)
    }
}

/// What it costs to sort so many rows, which nobody can stop.
pub(super) fn burn_for(rows: usize, context: &mut Context) -> Result<()> {
    let comparisons = rows.saturating_mul(rows.max(2).ilog2() as usize);
    context.burn(comparisons / 8)
}

pub(super) fn order(keys: &[SortKey], left: &[Datum], right: &[Datum]) -> Ordering {
    for (key, (left, right)) in keys.iter().zip(left.iter().zip(right)) {
        let order = match (left.is_null(), right.is_null()) {
            (true, true) => Ordering::Equal,
            (true, false) if key.nulls_first => Ordering::Less,
            (true, false) => Ordering::Greater,
            (false, true) if key.nulls_first => Ordering::Greater,
            (false, true) => Ordering::Less,
            (false, false) if key.descending => right.cmp(left),
            (false, false) => left.cmp(right),
        };
        if order.is_ne() {
            return order;
        }
    }
    Ordering::Equal
}
