//! Prefetch: announces what a window of written rows will look up, where that is at other members.
//!
//! That is the rows themselves, their unique keys, and the keys that they refer to or are referred
//! by. An announcement changes no result, so a key that is hard to tell in advance is left out.

use bytes::Bytes;
use sql_rows::Span;
use sql_transactions::Direction;
use sql_types::value::data_type::have_same_keys;
use sql_types::value::datum::{Datum, Row};

use super::foreign_keys::{foreign_key, referred_entry};
use super::updates::Pass;
use super::{Change, DeferredCheck, Queue, Queued, TableWriter};
use crate::catalog::{Constraint, Relation, storage_prefix};
use crate::context::Context;
use crate::execute::row_key;
use crate::limits::{PREFETCHED_KEYS, PREFETCHING_BYTES};
use crate::outcome::Result;
use crate::plan::Expr;

/// Rows that refer to one key, which are asked for at first.
const REFERRING_ROWS: usize = 16;

/// Items that were read early, so that their lookups could be announced. The last is the next.
pub(crate) struct Window<T>(Option<Vec<T>>);

impl<T: Queued> Window<T> {
    /// It reads nothing early unless that is allowed, and some rows are at other members.
    pub(crate) fn new(is_allowed: bool, context: &Context) -> Self {
        Self((is_allowed && context.remote().is_some()).then(Vec::new))
    }

    /// The next item of `source`, which may be asked again after its end.
    pub(crate) fn next(
        &mut self,
        mut source: impl FnMut(&mut Context) -> Result<Option<T>>,
        announce: impl FnOnce(&[T], &Context),
        context: &mut Context,
    ) -> Result<Option<T>> {
        let Some(items) = &mut self.0 else { return source(context) };
        if items.is_empty() {
            let mut bytes = 0;
            while items.len() < PREFETCHED_KEYS
                && bytes < PREFETCHING_BYTES
                && let Some(item) = source(context)?
            {
                bytes += item.bytes();
                items.push(item);
            }
            announce(items, context);
            items.reverse();
        }
        Ok(items.pop())
    }
}

/// Announces gets of these rows.
pub(crate) fn prefetch_rows(keys: impl Iterator<Item = Bytes>, context: &Context) {
    context.remote().inspect(|transaction| transaction.prefetch_keys(keys));
}

/// Announces what `add` finds for the next items of a queue, if a window begins at this position.
pub(super) fn prefetch_from<T: Queued>(
    queue: &Queue<T>,
    position: usize,
    context: &Context,
    add: impl Fn(&T, &mut Vec<Span>),
) {
    if let Some(spans) = window_spans(queue, position, context, add) {
        prefetch_spans(spans, context);
    }
}

/// Announces the entries that the next checks search in a referring table, and then their rows.
pub(super) fn prefetch_referring(
    table: &Relation,
    checks: &Queue<DeferredCheck>,
    position: usize,
    context: &Context,
) {
    let add = |check: &DeferredCheck, spans: &mut Vec<Span>| check.add_reads(context, spans);
    let Some(mut spans) = window_spans(checks, position, context, add) else { return };
    prefetch_spans(spans.clone(), context);
    let Some(snapshot) = context.remote().map(|transaction| transaction.snapshot()) else { return };
    spans.retain(|span| !span.start.starts_with(&table.storage.to_be_bytes()));
    // The search meets the same failure.
    let entries =
        spans.iter().map(|span| snapshot.scan(span, Direction::Ascending, REFERRING_ROWS));
    let entries = entries.map_while(Result::ok).flatten();
    let keys: Vec<Bytes> = entries.map(|(_, place)| row_key(table, &place)).collect();
    prefetch_rows(keys.into_iter(), context);
}

/// `None` unless a window begins at this position, and some rows are at other members.
fn window_spans<T: Queued>(
    queue: &Queue<T>,
    position: usize,
    context: &Context,
    add: impl Fn(&T, &mut Vec<Span>),
) -> Option<Vec<Span>> {
    (position.is_multiple_of(PREFETCHED_KEYS) && context.remote().is_some()).then(|| {
        let mut spans = Vec::new();
        let items = queue.items(position).take(PREFETCHED_KEYS).map_while(Result::ok);
        items.for_each(|item| add(&item, &mut spans));
        spans
    })
}

pub(super) fn prefetch_spans(spans: Vec<Span>, context: &Context) {
    context.remote().inspect(|rows| rows.prefetch(spans, Direction::Ascending, REFERRING_ROWS));
}

/// Adds what the check of a reference to these values reads.
fn add_referred(
    table: &Relation,
    constraint: &Constraint,
    values: &[Datum],
    context: &Context,
    spans: &mut Vec<Span>,
) {
    let key = foreign_key(constraint);
    let Some(referred) = context.known_catalog.relation(key.table) else { return };
    let Some((index, entry)) = referred_entry(table, referred, key, values) else { return };
    spans.push(Span::key(&entry));
    if index.primary {
        // Its lock looks whether it was changed, and old rows have no witness.
        spans.push(Span::key(&row_key(referred, &entry[sql_rows::limits::STORAGE_BYTES..])));
    }
}

/// The entries of the rows that refer to these values, if an index begins with their columns.
fn referring_entries(check: &DeferredCheck, context: &Context) -> Option<Span> {
    let (key, table) = (foreign_key(&check.constraint), &check.table);
    let referred = context.known_catalog.relation(key.table)?;
    table.stored_indexes().filter(|index| index.is_plain()).find_map(|index| {
        let mut prefix = storage_prefix(index.storage);
        for part in index.keys.get(..key.columns.len())? {
            let place = key.columns.iter().position(|&column| Some(column) == part.column)?;
            let own = table.columns.get(key.columns[place])?.data_type.oid;
            let other = referred.columns.get(key.referred[place])?.data_type.oid;
            let value = check.values.get(place).filter(|_| have_same_keys(own, other))?;
            index.key_format.encode(value, part.descending, part.nulls_first, &mut prefix);
        }
        Some(Span::prefix(&prefix))
    })
}

impl DeferredCheck {
    /// Adds what it will read first.
    pub(super) fn add_reads(&self, context: &Context, spans: &mut Vec<Span>) {
        match self.looks_for_parent() {
            true => add_referred(&self.table, &self.constraint, &self.values, context, spans),
            false => spans.extend(referring_entries(self, context)),
        }
    }
}

impl TableWriter {
    /// Announces the checks of new rows. Columns that are not known yet are NULL.
    pub(crate) fn prefetch_new(&self, rows: &[Row], context: &Context) {
        let mut spans = Vec::new();
        for row in rows.iter().filter(|row| row.len() >= self.table.columns.len()) {
            self.add_unique_keys(row, None, &mut spans);
            for constraint in &self.references {
                let columns = foreign_key(constraint).columns.iter();
                let values: Row = columns.map(|&column| row[column].clone()).collect();
                if !values.iter().any(Datum::is_null) {
                    add_referred(&self.table, constraint, &values, context, &mut spans);
                }
            }
        }
        prefetch_spans(spans, context);
    }

    /// Whether [`Self::prefetch_new`] looks at a column.
    pub(crate) fn is_prefetched(&self, column: usize) -> bool {
        let mut keys = self.indexes.iter().filter(|one| one.index.unique).flat_map(|one| &one.keys);
        keys.any(|(key, ..)| *key == Expr::Column(column))
            || self.references.iter().any(|one| foreign_key(one).columns.contains(&column))
    }

    /// Announces what a pass reads for the changes from this position on.
    pub(super) fn prefetch_pass(
        &self,
        pass: Pass,
        changes: &Queue<Change>,
        position: usize,
        context: &Context,
    ) {
        prefetch_from(changes, position, context, |change, spans| match pass {
            Pass::ClearOld if changes.len() > 1 => spans.push(Span::key(&change.key)),
            Pass::WriteNew => self.add_unique_keys(&change.new, Some(&change.old), spans),
            Pass::ClearOld | Pass::Follow => {}
        });
    }

    /// Adds the unique keys of plain columns that a row has, and did not have before.
    fn add_unique_keys(&self, row: &[Datum], old: Option<&[Datum]>, spans: &mut Vec<Span>) {
        for writer in self.indexes.iter().filter(|one| one.index.unique && self.parts.is_none()) {
            let entry = |row: &[Datum]| {
                let mut entry = storage_prefix(writer.index.storage);
                for (key, descending, nulls_first) in &writer.keys {
                    let Expr::Column(column) = key else { return None };
                    let value = row.get(*column).filter(|value| !value.is_null())?;
                    writer.index.key_format.encode(value, *descending, *nulls_first, &mut entry);
                }
                Some(entry)
            };
            let new = entry(row).filter(|new| old.and_then(entry).as_ref() != Some(new));
            spans.extend(new.map(Span::of_key));
        }
    }
}
