//! Tables in use: a statement writes with the descriptors that it began with. So its triggers and
//! functions must not change how the rows of these tables are stored or checked.

use std::sync::Arc;

use sql_types::error::state;

use super::Context;
use crate::catalog::differences;
use crate::catalog::{Catalog, Relation};
use crate::outcome::{Result, refuse};
use crate::partitions::ancestors;

#[derive(Default)]
pub(super) struct TablesInUse {
    /// What the running statements write to, those of the innermost one last.
    written: Vec<u32>,
    /// How many of them belong to statements around the innermost one.
    outer: usize,
}

impl TablesInUse {
    /// A statement begins within the running one. Returns what `leave` needs.
    pub(super) fn enter(&mut self) -> usize {
        std::mem::replace(&mut self.outer, self.written.len())
    }

    pub(super) fn leave(&mut self, entered: usize) {
        self.written.truncate(self.outer);
        self.outer = entered;
    }

    pub(super) fn clear(&mut self) {
        self.written.clear();
        self.outer = 0;
    }
}

impl Context {
    /// The running statement writes to this table or its partitions, until it ends.
    pub(crate) fn note_written_table(&mut self, table: u32) {
        let TablesInUse { written, outer } = &mut self.statement.tables_in_use;
        if !written[*outer..].contains(&table) {
            written.push(table);
        }
    }

    pub(super) fn refuse_tables_in_use(&self, before: &Catalog, after: &Catalog) -> Result<()> {
        let in_use = &self.statement.tables_in_use.written[..self.statement.tables_in_use.outer];
        if in_use.is_empty() {
            return Ok(());
        }
        for (one, other) in [(before, after), (after, before)] {
            let changed = differences(&one.relations, &other.relations).into_iter();
            for table in changed.filter_map(|changed| changed.old) {
                let is_same = |same: &Arc<Relation>| written_form(table) == written_form(same);
                if other.relation(table.oid).is_some_and(is_same) {
                    continue;
                }
                let mut concerned = std::iter::once(table.clone()).chain(ancestors(one, table));
                if let Some(used) = concerned.find(|table| in_use.contains(&table.oid)) {
                    let message = format!(
                        "cannot change \"{}\" because it is being used by active queries in this \
                         session",
                        used.name
                    );
                    return refuse(state::OBJECT_IN_USE, message);
                }
            }
        }
        Ok(())
    }
}

/// A table without what may change while it is written: its name, comments and triggers.
fn written_form(table: &Relation) -> Option<Vec<u8>> {
    let mut table = table.clone();
    (table.name, table.comment, table.triggers) = Default::default();
    table.columns.iter_mut().for_each(|column| column.comment = None);
    serde_json::to_vec(&table).ok()
}
