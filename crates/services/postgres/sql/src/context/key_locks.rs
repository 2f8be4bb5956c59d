//! Key locks: a row's second lock, which keeps it from losing its key.
//!
//! FOR UPDATE, DELETE and a change of a unique column take it exclusively. FOR KEY SHARE and the
//! check of a foreign key share it. So changes of other columns and new references pass each other.

use bytes::Bytes;
use sql_transactions::{LockMode, LockName};

use super::{Claim, Context, Isolation};
use crate::catalog::Relation;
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
        let key = LockName::KeysOf(row).key();
        let was_held = self.transaction.held.contains_key(&key);
        let is_assumed = match strength {
            Strength::Shared => was_held || (waits && self.assume(&key, LockMode::Shared)?),
            Strength::Exclusive => waits && self.assume(row, LockMode::WithKeys)?,
        };
        if is_assumed {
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
        if strength == Strength::Exclusive && self.claim_of(row) == Claim::Ours {
            self.hold(row);
        }
        let renews = !was_held && self.transaction.isolation == Isolation::ReadCommitted;
        if let Some(witness) = witness_key(table, row).filter(|_| renews)
            && self.is_overtaken(&witness)?
        {
            self.renew_view();
            return Err(Need::View.into());
        }
        Ok(true)
    }
}
