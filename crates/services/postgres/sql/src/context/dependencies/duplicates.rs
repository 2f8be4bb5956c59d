//! Duplicates: a bulk load does not lock all its new keys, so it and another transaction can insert
//! the same one. The second COMMIT reports the violation, as its statement would have after a wait.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use sql_rows::{Intent, StagedKey};
use sql_transactions::{KeyStream, RowSnapshot};

use crate::catalog::Relation;
use crate::context::Context;
use crate::context::transaction_state::TransactionState;
use crate::outcome::Result;
use crate::write::TableWriter;

/// Of one transaction.
#[derive(Default)]
pub(super) struct NewKeys {
    /// The snapshot in which the first one without a lock of its own was inserted.
    snapshot: Option<Arc<dyn RowSnapshot>>,
    has_unlocked: bool,
    /// A duplicate may be no error, so the client has to retry.
    has_upserts: bool,
}

impl TransactionState {
    /// A row gets a unique value that the transaction has not locked.
    pub(in crate::context) fn note_unlocked_key(&mut self) -> Result<()> {
        self.note_listed_key()?;
        (self.dependencies.new_keys.has_unlocked, self.dependencies.lacks_locks) = (true, true);
        Ok(())
    }

    /// A row gets a unique value that is locked in a list.
    pub(in crate::context) fn note_listed_key(&mut self) -> Result<()> {
        if self.dependencies.new_keys.snapshot.is_none() {
            self.dependencies.new_keys.snapshot = Some(self.current()?.snapshot());
        }
        Ok(())
    }
}

impl Context {
    /// The transaction runs an INSERT with ON CONFLICT.
    pub(crate) fn note_upsert(&mut self) {
        self.transaction.dependencies.new_keys.has_upserts = true;
    }

    /// For a commit that was refused for good. Fails if others have taken one of its new keys.
    /// Outside a block, only a bulk load does so: the others run again.
    pub(super) fn refuse_duplicates(&mut self, writes: KeyStream, is_explicit: bool) -> Result<()> {
        let NewKeys { has_unlocked, has_upserts, .. } = self.transaction.dependencies.new_keys;
        if has_upserts || !(has_unlocked || is_explicit) {
            return Ok(());
        }
        let tables = self.transaction.dependencies.tables.clone();
        let unique_storages = |table: &Relation| {
            let unique = table.stored_indexes().filter(|index| index.unique && !index.building);
            unique.map(|index| index.storage.to_be_bytes()).collect::<BTreeSet<_>>()
        };
        let tables: Vec<_> = tables.iter().map(|table| (unique_storages(table), table)).collect();
        self.transaction()?.roll_back_to(Default::default());
        for write in writes {
            let StagedKey { key, intent: Intent::Put(_), .. } = write? else { continue };
            self.charge(1)?;
            let storage = key.first_chunk().copied().unwrap_or_default();
            if let Some((_, table)) = tables.iter().find(|(unique, _)| unique.contains(&storage))
                && self.is_new_and_written(&key)?
            {
                TableWriter::new(self, table)?.refuse_taken(&key, self)?;
            }
        }
        Ok(())
    }

    /// Whether the transaction found this key free, and others have written it since.
    fn is_new_and_written(&mut self, key: &Bytes) -> Result<bool> {
        if let Some(free_at) = self.locks.free_at(key) {
            return free_at.map_or(Ok(false), |at| self.is_changed_after(key, at));
        }
        let Some(earlier) = self.transaction.dependencies.new_keys.snapshot.clone() else {
            return Ok(false);
        };
        Ok(self.is_changed_after(key, earlier.timestamp())? && earlier.get(key)?.is_none())
    }
}
