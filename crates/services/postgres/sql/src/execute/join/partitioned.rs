//! Partitioned hash join: if the right rows exceed their grant, both sides are partitioned by their
//! keys, and each pair of partitions is joined in memory. All files are read and written in order.
//!
//! Left rows are numbered, and the results of the partitions are merged by these numbers. Right
//! rows that no hash divides end up in a map in a file. Invariant: the result is that of a join in
//! memory, up to and including the error of the first row that fails.

use sql_types::error::Error;
use sql_types::value::datum::{Datum, Row};

use super::{EarlyRows, is_shown_alone, pad_with_nulls};
use crate::context::{Context, is_interruption};
use crate::execute::Cursor;
use crate::execute::evaluate::{evaluate_into, is_true, with_values};
use crate::execute::key_table::{Level, Merged, PartitionRows, Partitioned, Partitions};
use crate::execute::row_map::{Contents, Filled, RowMap};
use crate::outcome::{Fail, Result};
use crate::plan::{Expr, Join, Matching};

/// The right rows that can match. If only their existence counts, each row is just its key.
pub(super) struct RightSide(Partitioned);

/// The result of a join.
pub(super) struct JoinedRows {
    rows: Merged,
    failure: Option<Failure>,
}

/// The first left row that has failed.
struct Failure {
    number: u64,
    error: Box<Error>,
}

/// Joins the partitions of all levels.
struct Joiner<'a> {
    join: &'a Join,
    /// Over the rows of the right partitions.
    keys: Vec<Expr>,
    failure: Option<Failure>,
}

impl RightSide {
    pub(super) fn of(filled: Filled<'_>, level: Level, context: &mut Context) -> Result<Self> {
        let (mut rows, matching) = (Partitions::new(level), filled.matching());
        filled.drain(context, |key, _, row, context| match matching {
            _ if key.iter().any(Datum::is_null) => Ok(()),
            Matching::Rows => rows.push(key, 0, row, context),
            Matching::Existence => rows.push(key, 0, key, context),
        })?;
        rows.finish(context).map(Self)
    }

    /// The left rows are `first`, the early ones, and the rest of `left`.
    pub(super) fn join(
        self,
        join: &Join,
        first: &[Datum],
        early: &mut EarlyRows,
        left: &mut dyn Cursor,
        context: &mut Context,
    ) -> Result<JoinedRows> {
        let keys = match join.lookup.matching {
            Matching::Rows => join.lookup.keys.clone(),
            Matching::Existence => (0..join.lookup.keys.len()).map(Expr::Column).collect(),
        };
        let mut joiner = Joiner { join, keys, failure: None };
        let (mut rows, mut row) = (Partitions::new(self.0.level.clone()), first.to_vec());
        let mut values = Row::new();
        for number in 0.. {
            let read = (number > 0).then(|| early.next_into(left, &mut row, context));
            if joiner.unless_failed(number, read.unwrap_or(Ok(true)))? != Some(true) {
                break;
            }
            let computed = evaluate_into(&join.lookup.values, &row, &mut values, context);
            if joiner.unless_failed(number, computed)?.is_none() {
                break;
            }
            rows.push(&values[..joiner.keys.len()], number, &row, context)?;
        }
        let rows = joiner.join_level(&rows.finish(context)?, &self.0, context)?;
        Ok(JoinedRows { rows, failure: joiner.failure })
    }
}

impl Joiner<'_> {
    fn join_level(
        &mut self,
        left: &Partitioned,
        right: &Partitioned,
        context: &mut Context,
    ) -> Result<Merged> {
        let (mut joined, keys) = (Partitions::new(right.level.clone()), self.keys.clone());
        let contents = Contents {
            keys: &keys,
            matching: self.join.lookup.matching,
            wanted: None,
            bytes: context.work_memory(),
        };
        for partition in 0..right.level.partitions() {
            let mut rows = left.rows(partition);
            if rows.next_number().is_none() {
                continue;
            }
            let filled = Filled::of(Box::new(right.rows(partition)), contents, context)?;
            let next = right.level.next().filter(|_| !filled.is_complete() && right.is_divided());
            if let Some(level) = next {
                let RightSide(right) = RightSide::of(filled, level, context)?;
                let left = self.divided(rows, &right.level, context)?;
                self.join_level(&left, &right, context)?.move_to(
                    &mut joined,
                    partition,
                    context,
                )?;
                continue;
            }
            let map = filled.into_map(context)?;
            while let Some((number, row)) = rows.next_numbered(context)? {
                let output = |row: &[Datum], context: &mut Context| {
                    joined.push_to(partition, number, row, context)
                };
                let matched = self.join_row(row, &map, output, context)?;
                if self.unless_failed(number, matched)?.is_none() {
                    break;
                }
            }
        }
        Ok(joined.finish(context)?.merged())
    }

    /// The left rows of one partition at the next level.
    fn divided(
        &self,
        mut rows: PartitionRows,
        level: &Level,
        context: &mut Context,
    ) -> Result<Partitioned> {
        let mut all = Partitions::new(level.clone());
        while let Some((number, row)) = rows.next_numbered(context)? {
            with_values(self.values(), &row, context, |key, it| all.push(key, number, &row, it))?;
        }
        all.finish(context)
    }

    /// The inner result is that of the join's condition.
    fn join_row(
        &self,
        mut pair: Row,
        map: &RowMap,
        mut output: impl FnMut(&[Datum], &mut Context) -> Result<()>,
        context: &mut Context,
    ) -> Result<Result<()>> {
        let (join, mut has_partner) = (self.join, false);
        let mut next = with_values(self.values(), &pair, context, |key, _| {
            if key.iter().any(Datum::is_null) { Ok(None) } else { map.first(key) }
        })?;
        while let Some(place) = next.filter(|_| !has_partner || !join.kind.is_filter()) {
            context.charge(1)?;
            pair.truncate(join.left_width);
            next = map.append(place, &mut pair)?;
            match is_true(&join.condition, &pair, context) {
                Ok(true) if join.kind.is_filter() => has_partner = true,
                Ok(true) => {
                    has_partner = true;
                    output(&pair, context)?;
                }
                Ok(false) => context.statement.run.meter.note_removed(),
                Err(fail) => return Ok(Err(fail)),
            }
        }
        if is_shown_alone(join, has_partner) {
            pad_with_nulls(join, &mut pair);
            output(&pair, context)?;
        }
        Ok(Ok(()))
    }

    /// Over a left row.
    fn values(&self) -> &[Expr] {
        &self.join.lookup.values[..self.keys.len()]
    }

    /// Keeps the error of a left row for its turn.
    fn unless_failed<T>(&mut self, number: u64, result: Result<T>) -> Result<Option<T>> {
        match result {
            Err(Fail::Error(error)) if !is_interruption(&error) => {
                if self.failure.as_ref().is_none_or(|known| number < known.number) {
                    self.failure = Some(Failure { number, error });
                }
                Ok(None)
            }
            result => result.map(Some),
        }
    }
}

impl Cursor for JoinedRows {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        match (self.rows.next_numbered(context)?, &self.failure) {
            (Some((number, row)), Some(failure)) if number <= failure.number => Ok(Some(row)),
            (_, Some(failure)) => Err(Fail::Error(failure.error.clone())),
            (next, None) => Ok(next.map(|(_, row)| row)),
        }
    }
}
