//! Stored rows: how a row is put into its place and taken out of it, with its large values.
//!
//! A value of more than [`INLINE_BYTES`] lies apart, and the row refers to it. An update keeps the
//! references of the values that it does not change. If nothing in the statement reads a column,
//! it is *unread*: the statement's rows have NULL there, and the stored form is copied.
//!
//! Invariant: each reference of a row that is taken is either written again under the same key, or
//! its pieces are deleted. Not here: reading (`execute::scan`).

use std::slice;

use bytes::Bytes;
use mutants::{Bug, Threshold, planted};
use sql_transactions::{Check, Pieces, REFERENCE_BYTES, RowName};
use sql_types::error::{Error, state};
use sql_types::value::data_type::{category, oid};
use sql_types::value::datum::padded::without_blanks;
use sql_types::value::datum::{Datum, Row};
use sql_types::value::row_encoding::{
    Field, VERSION_BYTES, encode, encode_row, encode_version, encoded_bytes, fields, is_old,
    split_version,
};

use super::foreign_keys::foreign_key;
use super::row_versions::{VERSIONS_LEVEL, first_version, version_after};
use super::{Change, TableWriter};
use crate::catalog::Column;
use crate::context::Context;
use crate::execute::{large_value, stored_columns};
use crate::limits::{COLUMNS, INLINE_BYTES, PIECE_BYTES};
use crate::outcome::Result;
use crate::plan::{Expr, Node};

/// From this feature level on, rows keep the trailing blanks of a `bpchar` without a length.
const PADDED_LEVEL: u32 = 8;
/// Beyond this size, a row keeps only values that are no longer than a reference.
const CROWDED_BYTES: usize = PIECE_BYTES / 2;
/// A reference with its tag and length.
const FIELD_BYTES: usize = REFERENCE_BYTES + 2;
const _: () = assert!(CROWDED_BYTES + COLUMNS * FIELD_BYTES <= PIECE_BYTES);

impl TableWriter {
    /// Finds the unread columns of the one UPDATE or DELETE that this writer serves. `assigned` are
    /// the columns that it sets, and `exprs` all that it computes from the rows of `source`.
    pub(crate) fn leave_unread(&mut self, assigned: &[usize], exprs: &[&Expr], source: &Node) {
        if !self.table.live_columns().any(|(_, column)| may_be_large(column)) {
            return;
        }
        // A function may change the row, which only a comparison of all columns shows.
        let calls = |expr: &Expr| expr.contains(|part, _| matches!(part, Expr::Program(_)));
        if exprs.iter().copied().any(calls)
            || source.contains(&|node| node.expressions().into_iter().any(calls))
        {
            return;
        }
        let Some(mut read) = self.read_columns(assigned) else { return };
        read.extend(exprs.iter().flat_map(|expr| expr.columns()));
        let is_read = |(place, column): (usize, &Column)| {
            !column.dropped && (!may_be_large(column) || read.contains(&place))
        };
        let is_read: Vec<bool> = self.table.columns.iter().enumerate().map(is_read).collect();
        self.read = self.table.live_columns().any(|(place, _)| !is_read[place]).then_some(is_read);
    }

    /// The columns that writing a row reads or sets. `None` if it may need all of them.
    fn read_columns(&self, assigned: &[usize]) -> Option<Vec<usize>> {
        // Each field is named, so that a new one cannot be forgotten here.
        let Self {
            table,
            indexes,
            checked_keys,
            checks,
            generated,
            domains,
            references,
            referring,
            triggers: None,
            parts: None,
            children,
            parent_layout: None,
            views,
            belonging: None,
            published: None,
            read: _,
        } = self
        else {
            return None;
        };
        let mut read: Vec<usize> = generated.iter().map(|(column, _)| *column).collect();
        read.extend(assigned);
        let mut key = table.primary_key().into_iter().flat_map(|index| &index.keys);
        let may_move = key.any(|part| part.column.is_none_or(|column| read.contains(&column)));
        let shows_rows = !(children.is_empty() && views.is_empty() && table.changefeeds.is_empty());
        if may_move || shows_rows || self.is_view() || indexes.iter().any(|index| index.varies) {
            return None;
        }
        for index in indexes.iter().chain(checked_keys.iter().map(|checked| &checked.writer)) {
            let exprs = index.keys.iter().map(|(key, _, _)| key).chain(&index.predicate);
            read.extend(exprs.flat_map(Expr::columns));
        }
        read.extend(checks.iter().flat_map(|(_, condition)| condition.columns()));
        read.extend(generated.iter().flat_map(|(_, value)| value.columns()));
        read.extend(domains.iter().map(|(column, _)| *column));
        read.extend(references.iter().flat_map(|one| &foreign_key(one).columns));
        read.extend(referring.iter().flat_map(|one| &one.columns));
        Some(read)
    }

    /// Whether the statement's rows have the value of each column. `None` if they have all.
    pub(crate) fn columns_read(&self) -> Option<&[bool]> {
        self.read.as_deref()
    }

    pub(super) fn is_unread(&self, column: usize) -> bool {
        self.read.as_ref().is_some_and(|read| !read[column])
    }

    /// A stored row as the statement's own rows are.
    pub(crate) fn decoded(&self, key: &[u8], stored: &[u8], context: &mut Context) -> Result<Row> {
        let mut row = Row::new();
        stored_columns(&self.table, key, stored, self.columns_read(), &mut row, context)?;
        Ok(row)
    }

    /// Fills in the unread columns of a row that is not written yet.
    pub(super) fn read_rest(
        &self,
        key: &Bytes,
        row: &mut Row,
        context: &mut Context,
    ) -> Result<()> {
        let (stored, mut whole) = (context.get(key, Check::Never)?.unwrap_or_default(), Row::new());
        stored_columns(&self.table, key, &stored, None, &mut whole, context)?;
        let unread = whole.into_iter().enumerate().filter(|(column, _)| self.is_unread(*column));
        unread.for_each(|(column, value)| row[column] = value);
        Ok(())
    }

    /// Depends on a row that is about to be deleted or written again, and returns its stored form.
    /// That has to go to [`Self::delete_row`] or [`Self::replace_row`].
    ///
    /// Index entries are removed by the values of `old`. So the row is refused if a function or
    /// trigger has changed it since the statement read it.
    pub(super) fn take_row(
        &self,
        done: &str,
        key: &Bytes,
        old: &[Datum],
        context: &mut Context,
    ) -> Result<Bytes> {
        if let Some(mut stored) = context.get(key, Check::AtCommit)? {
            if let Some(pieces) = Pieces::of(key, &stored) {
                context.work.reserve(2 * pieces.bytes())?;
                let transaction = context.transaction()?;
                let whole = transaction.whole(key, &stored)?;
                transaction.delete_pieces(key, &std::mem::replace(&mut stored, whole));
            }
            if self.is_stored_as(key, &stored, old, context)? {
                context.note_written(key)?;
                return Ok(stored);
            }
        }
        let message = format!(
            "tuple to be {done} was already modified by an operation triggered by the current \
             command"
        );
        let hint = "Consider using an AFTER trigger instead of a BEFORE trigger to propagate \
                    changes to other rows.";
        Err(Error::new(state::TRIGGERED_CHANGE, message).hint(hint).into())
    }

    /// Whether a stored row has these values in the columns that the statement reads.
    fn is_stored_as(
        &self,
        key: &[u8],
        stored: &[u8],
        row: &[Datum],
        context: &mut Context,
    ) -> Result<bool> {
        let (mut fields, mut encoded) = (fields(stored), Vec::with_capacity(64));
        for (place, column) in self.table.columns.iter().enumerate() {
            let field = fields.next().transpose()?.unwrap_or_else(|| missing(column));
            if column.dropped || self.is_unread(place) {
                continue;
            }
            encoded.clear();
            encode(&row[place], &mut encoded);
            let is_same = match field {
                Field::Inline(value) => value == encoded,
                Field::Apart(reference) => {
                    let value = large_value(reference)?;
                    context.work.reserve(value.bytes())?;
                    context.transaction()?.value(key, value)? == encoded
                }
            };
            if !is_same {
                // An older release may have encoded the same value otherwise.
                let now = self.decoded(key, stored, context)?;
                let mut live = self.table.live_columns().filter(|(at, _)| !self.is_unread(*at));
                return Ok(
                    live.all(|(at, _)| encode_row(&now[at..=at]) == encode_row(&row[at..=at]))
                );
            }
        }
        Ok(true)
    }

    /// Deletes a row that was taken.
    pub(super) fn delete_row(
        &self,
        key: &Bytes,
        stored: &[u8],
        context: &mut Context,
    ) -> Result<()> {
        let transaction = context.transaction()?;
        for field in fields(stored) {
            if let Field::Apart(reference) = field? {
                transaction.delete_value(key, large_value(reference)?);
            }
        }
        transaction.delete(key.clone());
        Ok(())
    }

    /// Writes a row under a key that has none. A new row has no `version` yet.
    pub(super) fn put_row(
        &self,
        key: Bytes,
        row: &[Datum],
        version: Option<u32>,
        context: &mut Context,
    ) -> Result<()> {
        assert!(self.read.is_none(), "a row that gets a new key has all its values");
        let version = version.unwrap_or_else(|| first_version(context));
        let mut builder = RowBuilder::new(key, version, row, context)?;
        row.iter().try_for_each(|value| builder.push_value(value, context))?;
        builder.finish(context)
    }

    /// Writes a row that was taken again, under the same key.
    pub(super) fn replace_row(
        &self,
        change: &Change,
        stored: &[u8],
        context: &mut Context,
    ) -> Result<()> {
        let Change { key, old, new, .. } = change;
        let version = match change.version {
            Some(version) => version,
            None => version_after(key, split_version(stored).0, context)?,
        };
        let (mut builder, mut fields) =
            (RowBuilder::new(key.clone(), version, new, context)?, fields(stored));
        for (place, column) in self.table.columns.iter().enumerate() {
            let field = fields.next().transpose()?.unwrap_or_else(|| missing(column));
            let is_kept = match field {
                _ if column.dropped => builder.push_value(&Datum::Null, context).map(|()| false)?,
                _ if self.is_unread(place) => builder.push_field(field, context).map(|()| true)?,
                Field::Apart(_) => {
                    builder.push_or_keep(&new[place], &old[place], field, context)?
                }
                Field::Inline(_) => builder.push_value(&new[place], context).map(|()| false)?,
            };
            if let Field::Apart(reference) = field
                && (!is_kept || planted(Bug::KeptPiecesDeleted))
            {
                context.transaction()?.delete_value(key, large_value(reference)?);
            }
        }
        builder.finish(context)
    }
}

/// Encodes a value so that all nodes of a cluster with this feature level can read it.
pub(crate) fn encode_at_level(value: &Datum, level: u32, out: &mut Vec<u8>) {
    let trimmed = (level < PADDED_LEVEL).then(|| without_blanks(value)).flatten();
    encode(trimmed.as_ref().unwrap_or(value), out);
}

/// Encodes a row, and writes its large values.
struct RowBuilder {
    key: Bytes,
    name: RowName,
    /// `None` if all values stay in the row.
    inline_bytes: Option<usize>,
    encoded: Vec<u8>,
    columns: u16,
    is_old: bool,
    level: u32,
}

impl RowBuilder {
    fn new(key: Bytes, version: u32, row: &[Datum], context: &mut Context) -> Result<Self> {
        context.work.reserve_for(row, 1)?;
        let transaction = context.transaction()?;
        let (keeps_apart, level) = (transaction.keeps_apart(&key), transaction.feature_level());
        let inline_bytes = keeps_apart.then(|| Threshold::InlineBytes.of(INLINE_BYTES));
        let bytes = row.iter().map(encoded_bytes);
        let bytes: usize = bytes.map(|bytes| bytes.min(inline_bytes.unwrap_or(usize::MAX))).sum();
        let (name, mut encoded) = (context.hidden_key(), Vec::with_capacity(VERSION_BYTES + bytes));
        if level >= VERSIONS_LEVEL {
            encode_version(version, &mut encoded);
        }
        Ok(Self { key, name, inline_bytes, encoded, columns: 0, is_old: true, level })
    }

    fn push_value(&mut self, value: &Datum, context: &mut Context) -> Result<()> {
        let start = self.encoded.len();
        self.is_old &= is_old(value);
        encode_at_level(value, self.level, &mut self.encoded);
        self.end_value(start, context)
    }

    /// Returns whether it keeps `field`, because the value is as `old` is: `1.0` is not `1.00`.
    fn push_or_keep(
        &mut self,
        value: &Datum,
        old: &Datum,
        field: Field<'_>,
        context: &mut Context,
    ) -> Result<bool> {
        context.work.reserve_for(slice::from_ref(old), 2)?;
        let start = self.encoded.len();
        encode_at_level(value, self.level, &mut self.encoded);
        if self.encoded[start..] == encode_row(slice::from_ref(old)) {
            self.encoded.truncate(start);
            self.encoded.shrink_to_fit();
            return self.push_field(field, context).map(|()| true);
        }
        self.is_old &= is_old(value);
        self.end_value(start, context).map(|()| false)
    }

    fn push_field(&mut self, field: Field<'_>, context: &mut Context) -> Result<()> {
        let start = self.encoded.len();
        field.encode(&mut self.encoded);
        match field {
            Field::Inline(_) => self.end_value(start, context),
            Field::Apart(_) => {
                self.columns += 1;
                Ok(())
            }
        }
    }

    /// Moves the value from `start` on out of the row, if it is large.
    fn end_value(&mut self, start: usize, context: &mut Context) -> Result<()> {
        let (column, bytes) = (self.columns, self.encoded.len() - start);
        self.columns += 1;
        let Some(inline_bytes) = self.inline_bytes else { return Ok(()) };
        let is_crowded = self.encoded.len() > CROWDED_BYTES && bytes > FIELD_BYTES;
        if Threshold::InlineBytes.crossed_if(bytes > inline_bytes) || is_crowded {
            // The shorter of the two is copied: the value, or the row before it.
            let content = if start > bytes {
                let content = Bytes::copy_from_slice(&self.encoded[start..]);
                self.encoded.truncate(start);
                content
            } else {
                let row = self.encoded[..start].to_vec();
                let buffer = std::mem::replace(&mut self.encoded, row).into_boxed_slice();
                Bytes::from(buffer).slice(start..)
            };
            // Under a tiny threshold, small values have several pieces too.
            let piece_bytes = PIECE_BYTES.min(32 * inline_bytes.max(1));
            let transaction = context.transaction()?;
            let value = transaction.put_value(&self.key, self.name, column, &content, piece_bytes);
            Field::Apart(&value.encode()).encode(&mut self.encoded);
        }
        Ok(())
    }

    fn finish(self, context: &mut Context) -> Result<()> {
        if !self.is_old {
            context.require_level_4()?;
        }
        context.transaction()?.put_row(self.key, self.encoded.into(), PIECE_BYTES, self.name);
        Ok(())
    }
}

/// What a column holds in rows that were written before it was added.
fn missing(column: &Column) -> Field<'_> {
    column.missing.as_deref().map_or(Field::NULL, Field::Inline)
}

/// Other columns cost too little to be left unread.
fn may_be_large(column: &Column) -> bool {
    let (kind, modifier) = (column.data_type.oid, usize::try_from(column.data_type.modifier));
    match kind {
        oid::VARCHAR | oid::BPCHAR => modifier.ok().is_none_or(|most| 4 * most > INLINE_BYTES),
        oid::UUID => false,
        _ => !matches!(category(kind), 'B' | 'D' | 'E' | 'I' | 'N' | 'T'),
    }
}
