//! Decoding: stored rows become values. A scan decodes the columns of its condition first, and the
//! others only for rows that pass (late materialization). A value that lies apart is fetched only
//! if its column is wanted.
//!
//! A scan writes over the row before, so a column that is not wanted costs almost nothing.

use bytes::Bytes;
use sql_transactions::{LargeValue, Pieces, Transaction};
use sql_types::error::{Error, state};
use sql_types::value::composite::name_fields;
use sql_types::value::datum::{Datum, Row};
use sql_types::value::row_encoding::{Decoded, Field, decode_columns, decode_row, fields};

use crate::catalog::Relation;
use crate::context::Context;
use crate::execute::is_true;
use crate::outcome::Result;
use crate::plan::{Scan, SystemColumns};
use crate::write::stored_xmin;

/// Two passes over a row pay while at most so many rows pass for each rejected one.
const PASSED_PER_REJECTED: u64 = 4;
/// A text up to this length stays in a reused row, since the next row may have the same.
const KEPT_TEXT_BYTES: usize = 128;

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
}

impl Split {
    /// `None` if the condition reads all columns in use, or a system column.
    fn of(scan: &Scan) -> Option<Self> {
        let mut tested = vec![false; scan.table.columns.len()];
        for column in scan.condition.as_ref()?.columns() {
            *tested.get_mut(column)? = true;
        }
        let is_other = |(column, is_tested): (usize, &bool)| {
            !is_tested && scan.columns.as_ref().is_none_or(|used| used.get(column) == Some(&true))
        };
        let others: Vec<bool> = tested.iter().enumerate().map(is_other).collect();
        others.contains(&true).then_some(Self { tested, others })
    }
}

/// Gives any row the width of the table, and NULL in the columns that the scan does not use.
pub(super) fn prepare(row: &mut Row, scan: &Scan) {
    let width = scan.table.columns.len();
    row.truncate(width);
    let is_used =
        |column: usize| scan.columns.as_ref().is_none_or(|used| used.get(column) == Some(&true));
    for (column, value) in row.iter_mut().enumerate().filter(|(_, value)| !value.is_null()) {
        let is_small = match &*value {
            Datum::Text(text) => text.len() <= KEPT_TEXT_BYTES,
            other => matches!(other, Datum::Int(_) | Datum::Numeric(_)),
        };
        if !is_small || !is_used(column) {
            *value = Datum::Null;
        }
    }
    widen(row, width);
}

fn widen(row: &mut Row, width: usize) {
    // The key may follow the columns.
    row.reserve_exact(width + 1 - row.len());
    row.resize_with(width, Datum::default);
}

impl Decoder {
    /// Returns whether the row meets the scan's condition. Only then `row` has its values. It was
    /// [prepared](prepare), and has no system columns.
    pub(super) fn read(
        &mut self,
        scan: &Scan,
        key: &[u8],
        stored: &[u8],
        row: &mut Row,
        context: &mut Context,
    ) -> Result<bool> {
        let rejects_many = self.passed <= PASSED_PER_REJECTED * self.rejected;
        let passes = match self.split.as_ref().filter(|_| rejects_many) {
            Some(split) => {
                decode(&scan.table, key, stored, Some(&split.tested), row, context)?;
                let passes = meets_condition(scan, row, context)?;
                if passes {
                    decode(&scan.table, key, stored, Some(&split.others), row, context)?;
                    add_system_columns(scan, key, stored, row, context)?;
                }
                passes
            }
            None => {
                decode(&scan.table, key, stored, scan.columns.as_deref(), row, context)?;
                add_system_columns(scan, key, stored, row, context)?;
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

#[inline]
fn add_system_columns(
    scan: &Scan,
    key: &[u8],
    stored: &[u8],
    row: &mut Row,
    context: &mut Context,
) -> Result<()> {
    match scan.system_columns {
        SystemColumns::Omitted => {}
        SystemColumns::Key => row.push(Datum::Bytes(key.into())),
        SystemColumns::KeyAndXmin => row.extend(key_and_xmin(scan, key, stored, context)?),
    }
    Ok(())
}

fn key_and_xmin(
    scan: &Scan,
    key: &[u8],
    stored: &[u8],
    context: &mut Context,
) -> Result<[Datum; 2]> {
    let width = scan.table.columns.len();
    let is_used = |column: usize| scan.columns.as_ref().is_none_or(|used| used[column]);
    let mut values = [Datum::Null, Datum::Null];
    if is_used(width) {
        values[0] = Datum::Bytes(key.into());
    }
    if is_used(width + 1) {
        values[1] = Datum::Int(stored_xmin(&scan.table, key, stored, context)?.into());
    }
    Ok(values)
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
    row.clear();
    widen(row, table.columns.len());
    decode(table, key, stored, columns, row, context)
}

/// Replaces some columns of a row that is as wide as the table.
fn decode(
    table: &Relation,
    key: &[u8],
    stored: &[u8],
    columns: Option<&[bool]>,
    row: &mut [Datum],
    context: &mut Context,
) -> Result<()> {
    let whole;
    let stored = match Pieces::of(key, stored) {
        Some(pieces) => {
            context.work.reserve(2 * pieces.bytes())?;
            whole = context.transaction()?.whole(key, stored)?;
            &whole[..]
        }
        None => stored,
    };
    context.charge(1 + stored.len() / 1024)?;
    let Decoded { missing, apart, has_nested } = decode_columns(stored, columns, row)?;
    if missing.is_empty() && apart.is_empty() && !has_nested {
        return Ok(());
    }
    let is_used = |column: &usize| columns.is_none_or(|used| used.get(*column) == Some(&true));
    for (column, reference) in apart {
        if !table.columns[column].dropped {
            let value = large_value(reference)?;
            context.work.reserve(value.bytes().saturating_mul(2))?;
            context.charge(1 + value.bytes() / 1024)?;
            let encoded = context.transaction()?.value(key, value)?;
            row[column] = decode_row(&encoded)?.pop().ok_or_else(damaged)?;
        }
    }
    for column in missing.filter(is_used) {
        let stored = table.columns[column].missing.as_deref().map(decode_row).transpose()?;
        row[column] = stored.and_then(|mut stored| stored.pop()).unwrap_or_default();
    }
    for (column, value) in row.iter_mut().enumerate() {
        if matches!(value, Datum::Record(_) | Datum::Array(_)) && is_used(&column) {
            context.known_catalog.refuse_stale_rows(table)?;
            name_fields(value, table.columns[column].data_type.oid, &*context.known_catalog);
        }
    }
    Ok(())
}

/// What the reference of a [`Field::Apart`] names.
pub(crate) fn large_value(reference: &[u8]) -> Result<LargeValue> {
    Ok(LargeValue::decode(reference).ok_or_else(damaged)?)
}

fn damaged() -> Error {
    Error::new(state::IO_ERROR, "the reference to a large value is corrupt")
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

/// That row without its version, for a reader whose transaction is not its session's.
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
