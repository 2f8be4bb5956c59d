//! Duplicates: a bulk load does not lock all its new keys, so others can commit one of them first.
//! The load's COMMIT then reports the unique violation, as its statement would have after a wait.

use std::collections::BTreeSet;
use std::sync::Arc;

use sql_rows::{Intent, StagedKey};
use sql_transactions::{KeyStream, RowView};

use crate::catalog::Relation;
use crate::context::Context;
use crate::outcome::Result;
use crate::write::TableWriter;

/// Of one transaction.
#[derive(Default)]
pub(super) struct UnlockedKeys {
    /// The view in which the first one was inserted.
    view: Option<Arc<dyn RowView>>,
    /// A duplicate may be no error, so the client has to retry.
    has_upserts: bool,
}

impl Context {
    /// A row gets a unique value that the transaction has not locked.
    pub(in crate::context) fn note_unlocked_key(&mut self) -> Result<()> {
        if self.has_row_sets() && self.transaction.reliance.unlocked_keys.view.is_none() {
            self.transaction.reliance.unlocked_keys.view = Some(self.transaction()?.view());
            self.transaction.reliance.lacks_locks = true;
        }
        Ok(())
    }

    /// The transaction runs an INSERT with ON CONFLICT.
    pub(crate) fn note_upsert(&mut self) {
        self.transaction.reliance.unlocked_keys.has_upserts = true;
    }

    /// For a commit that was refused for good. Fails if others have taken one of its new keys.
    pub(super) fn refuse_duplicates(&mut self, writes: KeyStream) -> Result<()> {
        let UnlockedKeys { view: Some(earlier), has_upserts: false } =
            &self.transaction.reliance.unlocked_keys
        else {
            return Ok(());
        };
        let (earlier, tables) = (earlier.clone(), self.transaction.reliance.tables.clone());
        let unique_storages = |table: &Relation| {
            let unique = table.indexes.iter().filter(|index| index.unique && !index.building);
            unique.map(|index| index.storage.to_be_bytes()).collect::<BTreeSet<_>>()
        };
        let tables: Vec<_> = tables.iter().map(|table| (unique_storages(table), table)).collect();
        self.transaction()?.roll_back_to(Default::default());
        for write in writes {
            let StagedKey { key, intent: Intent::Put(_), .. } = write? else { continue };
            self.burn(1)?;
            let storage = key.first_chunk().copied().unwrap_or_default();
            if let Some((_, table)) = tables.iter().find(|(unique, _)| unique.contains(&storage))
                && self.locks.is_written_after(&key, earlier.timestamp())
                && earlier.get(&key)?.is_none()
            {
                TableWriter::new(self, table)?.refuse_taken(&key, self)?;
            }
        }
        Ok(())
    }
}
