//! DISTINCT: the first row for each key, in the input's order.
//!
//! Rows pass as they come while their keys fit into a hash table. Later rows with new keys are
//! partitioned to drop the repeated ones, and then merged back into their order.

use sql_types::value::datum::{Datum, Row};

use super::Cursor;
use super::evaluate::with_values;
use super::key_table::{KeyTable, Level, Merged, PartitionRows, Partitions};
use super::sorted_rows::RowSet;
use super::sorter::{Keep, RowOrder, Sorted, Sorter};
use crate::context::{Context, Grant};
use crate::outcome::Result;
use crate::plan::Expr;

struct Distinct {
    input: Box<dyn Cursor>,
    /// The key, unless that is the whole row.
    on: Option<Vec<Expr>>,
    seen: Seen,
    /// The rows that were partitioned. With `on`, each has its key in front of it.
    rest: Option<Merged>,
}

/// The keys of the input, or of one partition.
struct Seen {
    keys: KeyTable,
    grant: Grant,
    /// For the rows that the full table does not know.
    level: Option<Level>,
    later: Option<LaterKeys>,
}

enum LaterKeys {
    /// With the number of rows so far.
    Partitioned(Box<Partitions>, u64),
    /// For keys that no hash divides.
    Sorted(RowSet),
}

pub(super) fn open(
    input: Box<dyn Cursor>,
    on: Option<Vec<Expr>>,
    context: &Context,
) -> Box<dyn Cursor> {
    Box::new(Distinct { input, on, seen: Seen::new(Level::first(context), context), rest: None })
}

impl Cursor for Distinct {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        let (mut row, width) = (Row::new(), self.on.as_ref().map(Vec::len));
        while self.rest.is_none() && self.input.next_into(&mut row, context)? {
            context.charge(1)?;
            let is_first = match &self.on {
                Some(on) => with_values(on, &row, context, |key, context| {
                    self.seen.is_first(key, &row, None, context)
                })?,
                None => self.seen.is_first(&row, &[], None, context)?,
            };
            if is_first {
                return Ok(Some(row));
            }
        }
        if self.rest.is_none() {
            self.rest = self.seen.later_rows(width, context)?;
        }
        let Some(rest) = &mut self.rest else { return Ok(None) };
        let Some((_, mut row)) = rest.next_numbered(context)? else { return Ok(None) };
        row.drain(..width.unwrap_or(0));
        Ok(Some(row))
    }
}

impl Seen {
    fn new(level: Option<Level>, context: &Context) -> Self {
        let (keys, grant) = (KeyTable::new(context), Grant::up_to(context.work_memory()));
        Self { keys, grant, level, later: None }
    }

    /// Whether a row is known to be the first with its key. If that is open, it is kept for later.
    /// Only rows of partitions have a `number` yet.
    fn is_first(
        &mut self,
        key: &[Datum],
        row: &[Datum],
        number: Option<u64>,
        context: &mut Context,
    ) -> Result<bool> {
        if self.later.is_none() && self.grant.is_exceeded(self.keys.bytes(), context)? {
            self.later = Some(match self.level.take() {
                Some(level) => LaterKeys::Partitioned(Box::new(Partitions::new(level)), 0),
                None => LaterKeys::Sorted(RowSet::default()),
            });
        }
        match &mut self.later {
            None => Ok(self.keys.add(key)),
            Some(_) if self.keys.find(key).is_some() => Ok(false),
            Some(LaterKeys::Sorted(keys)) => keys.insert(key.to_vec(), context),
            Some(LaterKeys::Partitioned(rows, count)) => {
                *count += 1;
                rows.push(key, number.unwrap_or(*count), &[key, row].concat(), context)?;
                Ok(false)
            }
        }
    }

    /// The first ones of the rows that were kept. Their keys have this width, or are whole rows.
    fn later_rows(
        &mut self,
        width: Option<usize>,
        context: &mut Context,
    ) -> Result<Option<Merged>> {
        let Some(LaterKeys::Partitioned(all, _)) = self.later.take() else { return Ok(None) };
        self.keys = KeyTable::new(context);
        let all = all.finish(context)?;
        let mut firsts = Partitions::new(all.level.clone());
        for partition in 0..all.level.partitions() {
            let mut seen = Self::new(all.level.next(), context);
            let mut rows = all.rows(partition);
            while let Some((number, row)) = seen.next_first(&mut rows, width, context)? {
                firsts.push_to(partition, number, &row, context)?;
            }
            if let Some(later) = seen.later_rows(width, context)? {
                later.move_to(&mut firsts, partition, context)?;
            }
        }
        Ok(Some(firsts.finish(context)?.merged()))
    }

    fn next_first(
        &mut self,
        rows: &mut PartitionRows,
        width: Option<usize>,
        context: &mut Context,
    ) -> Result<Option<(u64, Row)>> {
        while let Some((number, row)) = rows.next_numbered(context)? {
            let (key, rest) = row.split_at(width.unwrap_or(row.len()));
            if self.is_first(key, rest, Some(number), context)? {
                return Ok(Some((number, row)));
            }
        }
        Ok(None)
    }
}

/// Sorted rows with a number in front of them, without it.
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
