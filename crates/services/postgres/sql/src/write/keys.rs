//! Keys: what foreign keys refer to in a row, and the lock that a writer needs to take that away.
//!
//! A *witness* is a row's primary key alone, in a storage of its own. The check of a foreign key
//! depends on it and not on the row, so it does not conflict with changes of other columns.
//!
//! Invariant: a commit that adds or removes a row changes what lies under the key of its witness.
//! That holds without a copy of the keys which are there before the first reference:
//!
//! | Under the key | The row                                                         |
//! |---------------|-----------------------------------------------------------------|
//! | no bytes      | exists                                                          |
//! | [`GONE`]      | had no witness, and was removed                                 |
//! | nothing       | does not exist, or is older than the storage: `lacks_witnesses` |

use bytes::Bytes;
use sql_rows::limits::STORAGE_BYTES;
use sql_transactions::Check;
use sql_types::value::datum::Datum;

use super::TableWriter;
use super::entries::is_identical;
use crate::catalog::{Index, Relation, storage_prefix};
use crate::context::Context;
use crate::execute::row_key;
use crate::locks::Strength;
use crate::outcome::Result;

/// Stands for a removed row that had no witness. Deleting an absent key changes nothing, so it
/// would refuse no transaction that has just referred to the row.
const GONE: Bytes = Bytes::from_static(&[0]);

/// Where the primary key of a row lies alone, if a foreign key refers to it.
pub(crate) fn witness_key(table: &Relation, row: &[u8]) -> Option<Bytes> {
    let mut key = storage_prefix(table.witness?);
    key.extend_from_slice(&row[key.len()..]);
    Some(key.into())
}

/// Whether the row with this witness exists. The commit depends on that, and not on its columns.
pub(super) fn is_witnessed(
    table: &Relation,
    witness: &Bytes,
    context: &mut Context,
) -> Result<bool> {
    match context.get(witness, Check::AtCommit)? {
        Some(value) => Ok(value != GONE),
        None if table.lacks_witnesses => {
            let row = row_key(table, &witness[STORAGE_BYTES..]);
            Ok(context.get(&row, Check::Never)?.is_some())
        }
        None => Ok(false),
    }
}

impl TableWriter {
    /// Notes a new primary key for those who refer to it.
    pub(crate) fn write_witness(&self, key: &Bytes, context: &mut Context) -> Result<()> {
        if let Some(witness) = witness_key(&self.table, key) {
            context.transaction()?.put(witness, Bytes::new());
        }
        Ok(())
    }

    pub(super) fn remove_witness(&self, key: &Bytes, context: &mut Context) -> Result<()> {
        let Some(witness) = witness_key(&self.table, key) else { return Ok(()) };
        let transaction = context.transaction()?;
        // Own writes do not count: the last one replaces them. The commit depends on the row.
        let committed = transaction.snapshot();
        if self.table.lacks_witnesses
            && committed.get(&witness)?.is_none()
            && committed.get(key)?.is_some()
        {
            transaction.put(witness, GONE);
        } else {
            transaction.delete(witness);
        }
        Ok(())
    }

    /// Waits for transactions that refer to a row, if it is deleted or a unique column changes.
    pub(super) fn lock_changed_key(
        &self,
        key: &Bytes,
        old: &[Datum],
        new: Option<&[Datum]>,
        context: &mut Context,
    ) -> Result<()> {
        let changes = |index: &Index, new: &[Datum]| {
            let mut columns = index.keys.iter().filter_map(|key| key.column);
            let differs = |at: usize| !is_identical(&old[at], &new[at]);
            index.unique && index.predicate.is_none() && columns.any(differs)
        };
        if new.is_none_or(|new| self.table.indexes.iter().any(|index| changes(index, new))) {
            context.locker().lock_key(&self.table, key, Strength::Exclusive, true)?;
        }
        Ok(())
    }
}
