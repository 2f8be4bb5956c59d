//! Key locks: a row's second lock, which keeps it from losing its key.
//!
//! FOR UPDATE, DELETE and a change of a unique column take it exclusively. FOR KEY SHARE and the
//! check of a foreign key share it. So changes of other columns and new references pass each other.
//! Only the session's node knows these locks: for other nodes, see `execute::locked_rows`.

use bytes::Bytes;

use super::{Context, Isolation};
use crate::catalog::{Relation, SEQUENCE_STORAGE};
use crate::locks::Strength;
use crate::outcome::Result;
use crate::step::Need;
use crate::temporary;
use crate::write::witness_key;

impl Context {
    /// Locks the key of a row, or returns false if `waits` is false and others hold it.
    pub(crate) fn lock_key(
        &mut self,
        table: &Relation,
        row: &Bytes,
        strength: Strength,
        waits: bool,
    ) -> Result<bool> {
        if temporary::is_key(row) || !self.locks_single_rows() {
            return Ok(true);
        }
        // The name of the witness has the session learn when that was written.
        let key = witness_key(table, row).unwrap_or_else(|| second_lock(row));
        let was_held = self.transaction.held.contains_key(&key);
        if was_held && strength == Strength::Shared {
            return Ok(true);
        }
        if !self.lock_here(&key, strength, false)? {
            // Those who share the key may go on to change the row.
            self.free_new_locks(|held| held == row);
            if !waits {
                return Ok(false);
            }
            self.lock_here(&key, strength, true)?;
            return Err(self.wait_for(&key));
        }
        let renews = !was_held && self.transaction.isolation == Isolation::ReadCommitted;
        if renews && self.is_overtaken(&key)? {
            self.renew_view();
            return Err(Need::View.into());
        }
        Ok(true)
    }
}

/// A name for a lock that belongs to this row. No row has it.
pub(crate) fn second_lock(row: &[u8]) -> Bytes {
    [&SEQUENCE_STORAGE.to_be_bytes()[..], row, b"k"].concat().into()
}
