//! Sorting: of all rows at once, or group by group if the input has the order of the first keys.
//!
//! Under a LIMIT it keeps only the rows that can still be among the first (top-N). Not here: the
//! algorithm (`sorter`).

use std::cmp::Ordering;
use std::sync::Arc;

use sql_types::value::datum::{Datum, Row};

use super::sorter::{Keep, RowOrder, SortColumn, Sorted, Sorter};
use super::{Cursor, Demand, evaluate, open_for};
use crate::context::Context;
use crate::outcome::Result;
use crate::plan::{Expr, Node, SortKey};

struct Sort {
    /// `None` once it has ended.
    input: Option<Box<dyn Cursor>>,
    layout: KeyLayout,
    presorted: usize,
    keep: Keep,
    /// The first row of the next group, with its keys.
    ahead: Option<Row>,
    ready: Sorted,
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
    let (layout, keep) = (KeyLayout::of(keys), demand.most().map_or(Keep::All, Keep::First));
    let ready = Sorted::default();
    let mut sort = Sort { input: Some(input), layout, presorted, keep, ahead: None, ready };
    sort.ahead = sort.read(context)?;
    sort.sort_group(context)?;
    Ok(Box::new(sort))
}

impl Sort {
    fn read(&mut self, context: &mut Context) -> Result<Option<Row>> {
        let Some(input) = &mut self.input else { return Ok(None) };
        let row = self.layout.next_keyed(input.as_mut(), context)?;
        if row.is_none() {
            self.input = None;
        }
        Ok(row)
    }

    /// Sorts the next rows that agree in the presorted keys.
    fn sort_group(&mut self, context: &mut Context) -> Result<()> {
        let mut sorter = Sorter::new(self.layout.order.clone(), self.keep, context.work_memory());
        while let Some(row) = self.ahead.take() {
            self.ahead = self.read(context)?;
            let differs = |next: &Row| self.layout.order.shared_keys(&row, next) < self.presorted;
            let is_last = self.presorted > 0 && self.ahead.as_ref().is_some_and(differs);
            sorter.push(row, context)?;
            if is_last {
                break;
            }
        }
        self.ready = sorter.finish(context)?;
        Ok(())
    }
}

impl Cursor for Sort {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        let mut row = self.ready.next(context)?;
        if row.is_none() && self.ahead.is_some() {
            self.sort_group(context)?;
            row = self.ready.next(context)?;
        }
        Ok(row.map(|row| self.layout.without_keys(row)))
    }
}

/// Where a row has its sort keys. Those that are no columns are computed and put in front of it.
pub(super) struct KeyLayout {
    computed: Vec<Expr>,
    pub(super) order: RowOrder,
}

impl KeyLayout {
    pub(super) fn of(keys: &[SortKey]) -> Self {
        let added = keys.iter().filter(|key| !matches!(key.value, Expr::Column(_))).count();
        let mut computed = Vec::new();
        let columns = keys.iter().map(|key| {
            let column = match &key.value {
                Expr::Column(column) => added + column,
                value => {
                    computed.push(value.clone());
                    computed.len() - 1
                }
            };
            SortColumn { column, descending: key.descending, nulls_first: key.nulls_first }
        });
        let order = RowOrder(columns.collect());
        Self { computed, order }
    }

    /// How many values lie in front of a row.
    pub(super) fn added(&self) -> usize {
        self.computed.len()
    }

    /// The next row of a cursor, with its keys.
    pub(super) fn next_keyed(
        &self,
        input: &mut dyn Cursor,
        context: &mut Context,
    ) -> Result<Option<Row>> {
        let Some(row) = input.next(context)? else { return Ok(None) };
        context.charge(1)?;
        if self.computed.is_empty() {
            return Ok(Some(row));
        }
        let mut keyed = Row::with_capacity(self.added() + row.len());
        for value in &self.computed {
            keyed.push(evaluate(value, &row, context)?);
        }
        keyed.extend(row);
        Ok(Some(keyed))
    }

    pub(super) fn without_keys(&self, mut row: Row) -> Row {
        row.drain(..self.added());
        row
    }
}

/// What it costs to sort so many rows, which nobody can stop.
pub(super) fn charge_for(rows: usize, context: &mut Context) -> Result<()> {
    let comparisons = rows.saturating_mul(rows.max(2).ilog2() as usize);
    context.charge(comparisons / 8)
}

/// Compares the values of the keys of two rows.
pub(super) fn order(keys: &[SortKey], left: &[Datum], right: &[Datum]) -> Ordering {
    let mut orders = keys
        .iter()
        .zip(left.iter().zip(right))
        .map(|(key, (left, right))| order_of_values(left, right, key.descending, key.nulls_first));
    orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
}

pub(super) fn order_of_values(
    left: &Datum,
    right: &Datum,
    descending: bool,
    nulls_first: bool,
) -> Ordering {
    match (left.is_null(), right.is_null()) {
        (true, true) => Ordering::Equal,
        (true, false) if nulls_first => Ordering::Less,
        (true, false) => Ordering::Greater,
        (false, true) if nulls_first => Ordering::Greater,
        (false, true) => Ordering::Less,
        (false, false) if descending => right.cmp(left),
        (false, false) => left.cmp(right),
    }
}
