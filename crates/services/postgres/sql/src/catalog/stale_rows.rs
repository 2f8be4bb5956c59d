//! Stale rows: a temporary table cannot be rewritten when another session alters a composite type
//! that it stores. Its values then have the wrong fields, and are not read.

use sql_types::error::state;
use sql_types::value::composite::relation_within;

use super::temporary;
use super::{Catalog, Relation};
use crate::outcome::{Result, refuse};

impl Catalog {
    /// `known` is the catalog that the session had before.
    pub(super) fn note_stale_rows(&mut self, known: &Self) {
        let is_stale = |table: &Relation| {
            let mut kinds = table.live_columns().map(|(_, column)| column.data_type.oid);
            known.stale_storages.contains(&table.storage)
                || (known.relation(table.oid).is_some_and(|old| old.storage == table.storage)
                    && kinds.any(|kind| self.has_other_fields(known, kind)))
        };
        let own = self.relations.range(temporary::NUMBERS).map(|(_, table)| table);
        let tables = own.filter(|one| is_stale(one));
        self.stale_storages = tables.map(|table| table.storage).collect();
    }

    /// Undoing the session's own change does not count: that only removes new fields and brings
    /// dropped ones back.
    fn has_other_fields(&self, known: &Self, kind: u32) -> bool {
        let (mut open, mut seen) = (vec![kind], std::collections::BTreeSet::new());
        while let Some(kind) = open.pop() {
            let oid = relation_within(kind).filter(|oid| seen.insert(*oid));
            let Some(old) = oid.and_then(|oid| known.relation(oid)) else { continue };
            let Some(new) = self.relation(old.oid) else { return true };
            let mut pairs = old.columns.iter().zip(&new.columns).filter(|(old, _)| !old.dropped);
            if new.columns.len() > old.columns.len()
                || pairs.any(|(old, new)| new.dropped || old.data_type.oid != new.data_type.oid)
            {
                return true;
            }
            open.extend(old.live_columns().map(|(_, column)| column.data_type.oid));
        }
        false
    }

    pub(crate) fn refuse_stale_rows(&self, table: &Relation) -> Result<()> {
        if !self.stale_storages.contains(&table.storage) {
            return Ok(());
        }
        let message = format!("another session has altered a type that \"{}\" stores", table.name);
        refuse(state::NOT_IN_PREREQUISITE_STATE, message)
    }
}
