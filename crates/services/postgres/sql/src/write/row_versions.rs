//! Row versions: the 32-bit number that `xmin` shows, for optimistic locking.
//!
//! From feature level 8 on, a row is stored with its version. A new version is the start of the
//! writing transaction, in ticks. If the row has that one already, or one shortly after it, the
//! version grows by one instead: at tick 70, version 12 becomes 70, and version 75 becomes 76.
//! As in PostgreSQL, further updates by the same transaction keep it.
//!
//! Invariant: a transaction that updates a row leaves it with another version. That depends only on
//! the old version and the transaction's start, so a replay writes the same bytes.
//!
//! A row that was written below level 8 shows a checksum of its values instead.

use bytes::Bytes;
use sql_transactions::{Check, Pieces};
use sql_types::value::datum::{Datum, Row};
use sql_types::value::row_encoding::{decode_row, encode_row, split_version};

use super::{Change, TableWriter};
use crate::catalog::Relation;
use crate::context::Context;
use crate::execute::{whole_bytes, whole_row};
use crate::outcome::Result;
use crate::partitions::hash_of_bytes;

/// The feature level from which rows have versions. Older members could not read such rows.
pub(super) const VERSIONS_LEVEL: u32 = 8;
/// Lower transaction numbers have special meanings in PostgreSQL.
pub(crate) const FIRST_XID: u32 = 3;
/// Shorter than a commit with its round trip, so that a row which is deleted and inserted again
/// gets another version. Versions wrap around after about five days.
const TICK_MICROS: i64 = 100;
/// So many versions from a transaction's own on count as recent, which is 28 minutes. That covers
/// clocks that differ, later transactions that have committed first, and rows that change faster
/// than the clock ticks.
const RECENT_VERSIONS: u32 = 1 << 24;

/// The version of the rows that the transaction inserts.
pub(super) fn first_version(context: &Context) -> u32 {
    ((context.transaction.start / TICK_MICROS) as u32).max(FIRST_XID)
}

fn is_recent(version: u32, first: u32) -> bool {
    version.wrapping_sub(first) < RECENT_VERSIONS
}

fn successor(version: u32) -> u32 {
    version.wrapping_add(1).max(FIRST_XID)
}

/// The version that an update gives to the row at `key`, whose version is `old`.
pub(super) fn version_after(key: &Bytes, old: Option<u32>, context: &mut Context) -> Result<u32> {
    let first = first_version(context);
    Ok(match old.filter(|old| is_recent(*old, first)) {
        None => first,
        Some(old) if is_own_version(key, old, context)? => old,
        Some(old) => successor(old),
    })
}

/// Whether the transaction has given a row its version. Row locks and rewrites of tables also write
/// rows, with the versions that those had.
fn is_own_version(key: &Bytes, version: u32, context: &mut Context) -> Result<bool> {
    let transaction = context.transaction()?;
    if !transaction.writes(key) {
        return Ok(false);
    }
    Ok(match transaction.snapshot().get(key)? {
        Some(committed) => stored_version(key, &committed, context)? != Some(version),
        None => !context.transaction.catalog_is_changed,
    })
}

fn has_versions(context: &mut Context) -> Result<bool> {
    Ok(context.transaction()?.feature_level() >= VERSIONS_LEVEL)
}

/// As [`version_after`], ahead of the update. `None` if rows get no versions yet.
pub(crate) fn next_version(key: &Bytes, context: &mut Context) -> Result<Option<u32>> {
    if !has_versions(context)? {
        return Ok(None);
    }
    let stored = context.get(key, Check::Never)?.unwrap_or_default();
    let old = stored_version(key, &stored, context)?;
    version_after(key, old, context).map(Some)
}

/// The version with which a rewrite of the table stores a row, so that its `xmin` stays.
pub(crate) fn kept_version(
    table: &Relation,
    key: &[u8],
    stored: &[u8],
    context: &mut Context,
) -> Result<Option<u32>> {
    has_versions(context)?.then(|| stored_xmin(table, key, stored, context)).transpose()
}

fn stored_version(key: &[u8], stored: &[u8], context: &mut Context) -> Result<Option<u32>> {
    let Some(pieces) = Pieces::of(key, stored) else { return Ok(split_version(stored).0) };
    context.work.reserve(2 * pieces.bytes())?;
    Ok(split_version(&context.transaction()?.whole(key, stored)?).0)
}

/// The `xmin` of a row of which `stored` lies in its place.
pub(crate) fn stored_xmin(
    table: &Relation,
    key: &[u8],
    stored: &[u8],
    context: &mut Context,
) -> Result<u32> {
    if let Some(version) = stored_version(key, stored, context)? {
        return Ok(version);
    }
    context.work.reserve(whole_bytes(key, stored).saturating_mul(2))?;
    let mut row = decode_row(&whole_row(context.transaction()?, key, stored)?)?;
    for column in table.columns.iter().skip(row.len()) {
        let missing = column.missing.as_deref().map(decode_row).transpose()?;
        row.push(missing.and_then(|mut values| values.pop()).unwrap_or_default());
    }
    checksum_of_row(table, &row, context)
}

/// The `xmin` of a row that the statement has inserted, or has updated with this version.
pub(crate) fn written_xmin(
    table: &Relation,
    row: &[Datum],
    version: Option<u32>,
    context: &mut Context,
) -> Result<u32> {
    match has_versions(context)? {
        true => Ok(version.unwrap_or_else(|| first_version(context))),
        false => checksum_of_row(table, row, context),
    }
}

fn checksum_of_row(table: &Relation, row: &[Datum], context: &mut Context) -> Result<u32> {
    let columns = checksum_columns(table).into_iter();
    checksum(&columns.filter_map(|column| row.get(column).cloned()).collect::<Row>(), context)
}

/// It is the one that release 0.7.0 computes.
pub(crate) fn checksum(values: &[Datum], context: &mut Context) -> Result<u32> {
    context.work.reserve_for(values, 1)?;
    let encoded = encode_row(values);
    context.charge(1 + encoded.len() / 1024)?;
    Ok((hash_of_bytes(&encoded, 0) as u32).max(FIRST_XID))
}

fn checksum_columns(table: &Relation) -> Vec<usize> {
    table.checksum_columns.clone().unwrap_or_else(|| columns_by_name(table))
}

/// The positions of a table's columns, in the order of their names.
pub(crate) fn columns_by_name(table: &Relation) -> Vec<usize> {
    let mut columns: Vec<usize> = table.live_columns().map(|(position, _)| position).collect();
    columns.sort_by_key(|position| &table.columns[*position].name);
    columns
}

/// Has the rows of an altered table keep their checksums, also if columns come, go or are renamed.
pub(crate) fn keep_checksums(
    before: &Relation,
    after: &mut Relation,
    context: &mut Context,
) -> Result<()> {
    if after.has_rows() && after.partitioning.is_none() && has_versions(context)? {
        let columns = checksum_columns(before);
        after.checksum_columns = (columns != columns_by_name(after)).then_some(columns);
    }
    Ok(())
}

impl TableWriter {
    /// The `xmin` of the row at a key of the table or of one of its partitions.
    pub(crate) fn xmin_at(&self, key: &Bytes, context: &mut Context) -> Result<u32> {
        if let Some(parts) = &self.parts {
            return parts.writer_of_key(key, context)?.xmin_at(key, context);
        }
        let stored = context.get(key, Check::Never)?.unwrap_or_default();
        stored_xmin(&self.table, key, &stored, context)
    }

    /// The `xmin` after a change that was written with its [`next_version`].
    pub(crate) fn xmin_after(&self, change: &Change, context: &mut Context) -> Result<u32> {
        match change.version {
            Some(version) => Ok(version),
            // A row with unread columns has stayed at its key.
            None if self.read.is_some() => self.xmin_at(&change.key, context),
            None => checksum_of_row(&self.table, &change.new, context),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_wrap_around_behind_the_special_numbers() {
        assert_eq!(successor(u32::MAX), FIRST_XID);
        assert!(is_recent(FIRST_XID, u32::MAX) && !is_recent(u32::MAX, FIRST_XID));
        assert!(is_recent(7, 7) && is_recent(6 + RECENT_VERSIONS, 7));
        assert!(!is_recent(6, 7) && !is_recent(7 + RECENT_VERSIONS, 7));
    }
}
