//! Lending scan: merges the memtable with the tables, and lends each pair where it lies.
//!
//! Invariant: it meets the same pairs as the snapshot's iterators, which copy short values.

use super::{LsmSnapshot, key_near};
use std::cmp::Ordering;
use std::ops::Bound;
use store::{EngineError, Visitor, has_long_value};

impl LsmSnapshot {
    /// See [`store::EngineSnapshot::visit`].
    pub(super) fn lend(
        &self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        first: Ordering,
        visitor: Visitor<'_>,
    ) -> Result<(), EngineError> {
        let mut changes = self.memtable.lend_between(from, to, first).peekable();
        let mut tables = self.table_range(from, to);
        while let Some(found) = if first.is_gt() { tables.next_back() } else { tables.next() } {
            let found = found.map_err(|error| self.shared.read_failed(error, key_near(from)))?;
            let (key, mut is_replaced) = (&*found.key.user_key, false);
            while let Some((changed, value)) =
                changes.next_if(|(changed, _)| key.cmp(changed) != first)
            {
                is_replaced = changed == key;
                if value.is_some_and(|value| visitor(changed, value).is_break()) {
                    return Ok(());
                }
            }
            if is_replaced {
                continue;
            }
            let flow = match has_long_value(key) {
                true => visitor(key, &self.shared.values.resolve(key, found.value.into())?),
                false => visitor(key, &found.value),
            };
            if flow.is_break() {
                return Ok(());
            }
        }
        for (key, value) in changes {
            if value.is_some_and(|value| visitor(key, value).is_break()) {
                break;
            }
        }
        Ok(())
    }
}
