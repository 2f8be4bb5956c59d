//! Decoding: stored rows become values. A scan decodes the columns of its condition first, and the
//! others only for rows that pass (late materialization). A value that lies apart is fetched only
//! if its column is wanted.

use bytes::Bytes;
use sql_transactions::{LargeValue, Pieces, Transaction};
use sql_types::error::{Error, state};
use sql_types::value::composite::name_fields;
use sql_types::value::datum::{Datum, Row};
use sql_types::value::row_encoding::{Field, decode_columns, decode_row, fields};

use crate::catalog::Relation;
use crate::context::Context;
use crate::execute::is_true;
use crate::outcome::Result;
use crate::plan::Scan;

/// Two passes over a row pay while at most so many rows pass for each rejected one.
const PASSED_PER_REJECTED: u64 = 4;

/// Decodes and tests the rows of one scan.
#[derive(Default)]
pub(super) struct Decoder {
    passed: u64,
    rejected: u64,
    /// Known from the first rejected row on, so that a lookup by key allocates nothing for it.
    split: Option<Split>,
}

/// The columns of a scan in two parts.
struct Split {
    tested: Vec<bool>,
    others: Vec<bool>,
    /// Has the tested columns.
    row: Row,
}

impl Split {
    /// `None` if the condition reads all columns in use, or the key behind them.
    fn of(scan: &Scan) -> Option<Self> {
        let mut tested = vec![false; scan.table.columns.len()];
        for column in scan.condition.as_ref()?.columns() {
            *tested.get_mut(column)? = true;
        }
        let is_other = |(column, is_tested): (usize, &bool)| {
            !is_tested && scan.columns.as_ref().is_none_or(|used| used.get(column) == Some(&true))
        };
        let others: Vec<bool> = tested.iter().enumerate().map(is_other).collect();
        others.contains(&true).then(|| Self { tested, others, row: Row::new() })
    }
}

impl Decoder {
    /// Returns whether the row meets the scan's condition. Only then `row` has its values.
    pub(super) fn read(
        &mut self,
        scan: &Scan,
        key: &[u8],
        stored: &[u8],
        row: &mut Row,
        context: &mut Context,
    ) -> Result<bool> {
        let rejects_many = self.passed <= PASSED_PER_REJECTED * self.rejected;
        let key_column = || scan.with_key.then(|| Datum::Bytes(key.into()));
        let passes = match self.split.as_mut().filter(|_| rejects_many) {
            Some(split) => {
                stored_columns(
                    &scan.table,
                    key,
                    stored,
                    Some(&split.tested),
                    &mut split.row,
                    context,
                )?;
                let passes = meets_condition(scan, &split.row, context)?;
                if passes {
                    stored_columns(&scan.table, key, stored, Some(&split.others), row, context)?;
                    let known = row.iter_mut().zip(&mut split.row).zip(&split.tested);
                    let known = known.filter(|(_, is_tested)| **is_tested);
                    known.for_each(|((value, tested), _)| std::mem::swap(value, tested));
                    row.extend(key_column());
                }
                passes
            }
            None => {
                stored_columns(&scan.table, key, stored, scan.columns.as_deref(), row, context)?;
                row.extend(key_column());
                meets_condition(scan, row, context)?
            }
        };
        if !passes && self.rejected == 0 {
            self.split = Split::of(scan);
        }
        *(if passes { &mut self.passed } else { &mut self.rejected }) += 1;
        Ok(passes)
    }
}

pub(super) fn meets_condition(scan: &Scan, row: &[Datum], context: &mut Context) -> Result<bool> {
    match &scan.condition {
        Some(condition) if !is_true(condition, row, context)? => {
            context.statement.run.meter.note_removed();
            Ok(false)
        }
        _ => Ok(true),
    }
}

/// Reads a row of which `stored` lies in its place, and fills in what columns hold that were added
/// after it.
pub(crate) fn stored_row(
    table: &Relation,
    key: &[u8],
    stored: &Bytes,
    context: &mut Context,
) -> Result<Row> {
    let mut row = Row::new();
    stored_columns(table, key, stored, None, &mut row, context)?;
    Ok(row)
}

/// As [`stored_row`], for some columns: see [`Scan::columns`].
pub(crate) fn stored_columns(
    table: &Relation,
    key: &[u8],
    stored: &[u8],
    columns: Option<&[bool]>,
    row: &mut Row,
    context: &mut Context,
) -> Result<()> {
    let is_used = |column: usize| columns.is_none_or(|used| used.get(column) == Some(&true));
    row.clear();
    // The key may follow the columns.
    row.reserve_exact(table.columns.len() + 1);
    let whole;
    let stored = match Pieces::of(key, stored) {
        Some(pieces) => {
            context.work.reserve(2 * pieces.bytes())?;
            whole = context.transaction()?.whole(key, stored)?;
            &whole[..]
        }
        None => stored,
    };
    context.burn(1 + stored.len() / 1024)?;
    for (column, reference) in decode_columns(stored, columns, row)? {
        if table.columns.get(column).is_some_and(|column| !column.dropped) {
            let value = large_value(reference)?;
            context.work.reserve(value.bytes().saturating_mul(2))?;
            context.burn(1 + value.bytes() / 1024)?;
            let encoded = context.transaction()?.value(key, value)?;
            row[column] = decode_row(&encoded)?.pop().ok_or_else(damaged)?;
        }
    }
    for column in &table.columns[row.len().min(table.columns.len())..] {
        match column.missing.as_deref().filter(|_| is_used(row.len())) {
            Some(missing) => row.push(decode_row(missing)?.pop().unwrap_or_default()),
            None => row.push(Datum::Null),
        }
    }
    for (value, column) in row.iter_mut().zip(&table.columns) {
        if matches!(value, Datum::Record(_) | Datum::Array(_)) {
            context.known_catalog.refuse_stale_rows(table)?;
            name_fields(value, column.data_type.oid, &*context.known_catalog);
        }
    }
    Ok(())
}

/// What the reference of a [`Field::Apart`] names.
pub(crate) fn large_value(reference: &[u8]) -> Result<LargeValue> {
    Ok(LargeValue::decode(reference).ok_or_else(damaged)?)
}

fn damaged() -> Error {
    Error::new(state::IO_ERROR, "the reference to a large value is damaged")
}

/// The size of a row with all that lies apart from it. None of that is read.
pub(crate) fn whole_bytes(key: &[u8], stored: &[u8]) -> usize {
    if let Some(pieces) = Pieces::of(key, stored) {
        return pieces.bytes();
    }
    let bytes = |field| match field {
        Field::Inline(value) => value.len(),
        Field::Apart(reference) => LargeValue::decode(reference).map_or(0, |value| value.bytes()),
    };
    fields(stored).flatten().map(bytes).fold(0, usize::saturating_add)
}

/// That row, for a reader whose transaction is not its session's.
pub(crate) fn whole_row(transaction: &Transaction, key: &[u8], stored: &[u8]) -> Result<Bytes> {
    let mut whole = Vec::new();
    for field in fields(&transaction.whole(key, stored)?) {
        match field? {
            Field::Inline(value) => whole.extend_from_slice(value),
            Field::Apart(reference) => {
                whole.extend_from_slice(&transaction.value(key, large_value(reference)?)?);
            }
        }
    }
    Ok(whole.into())
}
