//! New entries: those of indexes whose storages are new. They are written in sorted batches.
//!
//! No other transaction knows such a storage, so nothing is read or locked: duplicates are
//! neighbours in the sorted entries.

use std::collections::BTreeSet;

use bytes::Bytes;
use sql_rows::limits::STORAGE_BYTES;
use sql_transactions::{Check, Phase, Row, RowSorter, Savepoint};
use sql_types::value::datum::Datum;

use super::TableWriter;
use crate::context::Context;
use crate::execute::{row_key, stored_row};
use crate::outcome::Result;

#[derive(Default)]
pub(crate) struct NewEntries {
    batch: RowSorter,
    /// The transaction's writes before the first batch.
    began: Option<Savepoint>,
    /// Those with entries whose keys do not name their rows.
    unique_storages: BTreeSet<u32>,
}

impl NewEntries {
    fn write_batch(&mut self, context: &mut Context) -> Result<()> {
        let (is_large, batch) = (self.batch.is_large(), self.batch.take_sorted());
        context.charge(batch.rows().len())?;
        self.began.get_or_insert(context.transaction()?.savepoint());
        if is_large {
            let space = context.temp_space()?;
            return Ok(context.transaction()?.put_sorted(batch.rows(), &space)?);
        }
        for (key, place) in batch.rows() {
            context.transaction()?.put(key, place);
        }
        Ok(())
    }
}

impl TableWriter {
    /// Adds a row's entries in some indexes, or in all.
    pub(crate) fn collect_entries(
        &self,
        indexes: Option<&[u32]>,
        key: &Bytes,
        row: &[Datum],
        entries: &mut NewEntries,
        context: &mut Context,
    ) -> Result<()> {
        let place = &key[STORAGE_BYTES..];
        for writer in self.secondary() {
            if indexes.is_none_or(|indexes| indexes.contains(&writer.index.oid)) {
                for entry in writer.entries(row, place, context)? {
                    entries.batch.push(&entry.key, place);
                    if entry.unique {
                        entries.unique_storages.insert(writer.index.storage);
                    }
                }
            }
        }
        if entries.batch.is_full() {
            entries.write_batch(context)?;
        }
        Ok(())
    }

    /// Writes the rest of what was collected, and refuses duplicates. The rows must have been
    /// written.
    pub(crate) fn write_collected(
        &self,
        mut entries: NewEntries,
        context: &mut Context,
    ) -> Result<()> {
        entries.write_batch(context)?;
        let Some(began) = entries.began else { return Ok(()) };
        for storage in entries.unique_storages {
            let mut last = None::<Row>;
            for (number, entry) in context.transaction()?.puts_since(began, storage).enumerate() {
                let (key, place) = entry?;
                context.charge(1)?;
                context.report(Phase::Indexing, number);
                if let Some((_, other)) = last.filter(|last| last.0 == key && last.1 != place) {
                    self.refuse_second(&key, &other.max(place.clone()), context)?;
                }
                last = Some((key, place));
            }
        }
        Ok(())
    }

    /// Names the values of the second row that has a unique entry.
    fn refuse_second(&self, entry: &Bytes, place: &[u8], context: &mut Context) -> Result<()> {
        let key = row_key(&self.table, place);
        let stored = context.get(&key, Check::Never)?.unwrap_or_default();
        let row = stored_row(&self.table, &key, &stored, context)?;
        let mut own =
            self.secondary().filter(|one| entry.starts_with(&one.index.storage.to_be_bytes()));
        own.try_for_each(|writer| self.refuse_duplicate(writer, &row, context))
    }
}
