//! Writing through a parent: UPDATE and DELETE pass each row to the table that has it.
//!
//! The statement has read only the parent's columns, so a child's row is read again.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use sql_transactions::Check;
use sql_types::value::datum::{Datum, Row};

use super::{Change, Queue, TableWriter};
use crate::catalog::{Catalog, Relation, TriggerEvent};
use crate::context::{Context, TableUse};
use crate::execute::stored_row;
use crate::outcome::Result;
use crate::partitions::Layout;
use crate::plan::RowCheck;

#[derive(Debug)]
pub(super) struct Child {
    table: Arc<Relation>,
    layout: Layout,
    /// Made when it is first needed.
    writer: OnceLock<Box<TableWriter>>,
}

impl Child {
    /// The descendants of a table, by their storages.
    pub(super) fn all(catalog: &Catalog, parent: &Relation) -> BTreeMap<u32, Self> {
        let child = |table: Arc<Relation>| {
            let layout = Layout::new(parent, &table);
            (table.storage, Self { table, layout, writer: OnceLock::new() })
        };
        catalog.descendants(parent).into_iter().map(child).collect()
    }

    fn writer(&self, context: &mut Context) -> Result<&TableWriter> {
        context.use_table(self.table.oid, TableUse::Write)?;
        context.note_written_table(self.table.oid);
        if let Some(writer) = self.writer.get() {
            return Ok(writer);
        }
        let mut writer = TableWriter::new(context, &self.table)?;
        writer.parent_layout = Some(self.layout.clone());
        Ok(self.writer.get_or_init(|| Box::new(writer)))
    }

    /// It keeps the values that the statement has read, by which the writer finds out whether a
    /// trigger has changed the row since.
    fn whole_row(&self, key: &Bytes, read: &[Datum], context: &mut Context) -> Result<Row> {
        let stored = context.get(key, Check::AtCommit)?.unwrap_or_default();
        Ok(self.layout.overlaid(stored_row(&self.table, key, &stored, context)?, read))
    }

    pub(super) fn delete(&self, key: &Bytes, row: &[Datum], context: &mut Context) -> Result<bool> {
        let row = self.whole_row(key, row, context)?;
        self.writer(context)?.delete(key, &row, context)
    }
}

impl TableWriter {
    /// `None` for a row of the table itself.
    pub(super) fn child_with(&self, key: &[u8]) -> Option<&Child> {
        self.children.get(&u32::from_be_bytes(*key.first_chunk()?))
    }

    /// Writes the changes table by table.
    pub(super) fn update_with_children(
        &self,
        changes: Queue<Change>,
        set: &[usize],
        checks: &[RowCheck],
        context: &mut Context,
    ) -> Result<Queue<Change>> {
        let (mut own, mut others) = (Queue::default(), BTreeMap::<u32, Queue<Change>>::new());
        for change in changes.into_items() {
            let change = change?;
            context.charge(1)?;
            let Some(child) = self.child_with(&change.key) else {
                own.add(change, context)?;
                continue;
            };
            let old = child.whole_row(&change.key, &change.old, context)?;
            let new = child.layout.overlaid(old.clone(), &change.new);
            let queue = others.entry(child.table.storage).or_default();
            queue.add(Change { old, new, ..change }, context)?;
        }
        let mut written = self.update_own(own, set, checks, context)?;
        for (storage, changes) in others {
            let child = &self.children[&storage];
            let set = child.layout.set_columns(set);
            let mut checks = checks.to_vec();
            for check in &mut checks {
                check.condition.map_columns(&mut |column| child.layout.place(column).unwrap_or(0));
            }
            let writer = child.writer(context)?;
            for change in writer.update_own(changes, &set, &checks, context)?.into_items() {
                let mut change = change?;
                if change.version.is_none() && change.is_xmin_returned {
                    // A checksum also covers the columns that the parent lacks.
                    change.version = Some(writer.xmin_after(&change, context)?);
                }
                let change = child.layout.change_for_table(change);
                self.capture(TriggerEvent::Update, Some(&change.old), Some(&change.new), context)?;
                self.check_views(&change.new, context)?;
                written.add(change, context)?;
            }
        }
        Ok(written)
    }
}
