//! New entries: those of indexes whose storages are new. They are sorted once, and then written.
//!
//! No other transaction knows such a storage, so nothing is read or locked: duplicates are
//! neighbours in the sorted entries.

use bytes::Bytes;
use sql_rows::limits::STORAGE_BYTES;
use sql_transactions::{Check, Phase, Row, RowSorter};
use sql_types::value::datum::Datum;

use super::TableWriter;
use crate::context::Context;
use crate::execute::{row_key, stored_row};
use crate::outcome::Result;

/// Sorted entries go to the transaction in batches of about so many bytes.
const BATCH_BYTES: usize = 1 << 20;

impl TableWriter {
    /// Adds a row's entries in some indexes, or in all.
    pub(crate) fn collect_entries(
        &self,
        indexes: Option<&[u32]>,
        key: &Bytes,
        row: &[Datum],
        entries: &mut RowSorter,
        context: &mut Context,
    ) -> Result<()> {
        let place = Bytes::copy_from_slice(&key[STORAGE_BYTES..]);
        for writer in self.secondary() {
            if indexes.is_none_or(|indexes| indexes.contains(&writer.index.oid)) {
                let own = writer.entries(row, &place, context)?;
                own.into_iter().for_each(|entry| entries.push(entry.key, place.clone()));
            }
        }
        if entries.is_full() {
            entries.spill(&context.temp_space()?)?;
        }
        Ok(())
    }

    /// Writes what was collected. The rows must have been written.
    pub(crate) fn write_collected(&self, entries: RowSorter, context: &mut Context) -> Result<()> {
        let is_large = entries.is_spilled();
        let (mut batch, mut bytes, mut last) = (Vec::new(), 0, None::<Row>);
        for (number, entry) in entries.into_sorted().enumerate() {
            let (key, place) = entry?;
            context.charge(1)?;
            context.report(Phase::Indexing, number);
            match last.replace((key.clone(), place.clone())).filter(|(last, _)| *last == key) {
                Some((_, other)) if other == place => continue,
                Some(_) => self.refuse_second(&key, &place, context)?,
                None => {}
            }
            if !is_large {
                context.transaction()?.put(key, place);
                continue;
            }
            bytes += key.len() + place.len();
            batch.push((key, place));
            if bytes >= BATCH_BYTES {
                put_sorted(std::mem::take(&mut batch), context)?;
                bytes = 0;
            }
        }
        put_sorted(batch, context)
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

fn put_sorted(entries: Vec<Row>, context: &mut Context) -> Result<()> {
    if entries.is_empty() {
        return Ok(());
    }
    let space = context.temp_space()?;
    Ok(context.transaction()?.put_sorted(entries, &space)?)
}
