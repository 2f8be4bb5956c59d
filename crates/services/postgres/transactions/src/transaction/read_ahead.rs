//! Read-ahead: committed rows that were fetched in key order, for gets that will follow. Rows at
//! another member are announced instead, and their snapshot keeps them.
//!
//! Invariant: it changes neither what a get returns nor what the commit checks. Own writes still
//! come first, and the rows count only in the snapshot that they were read from.

use std::sync::{Arc, Weak};

use bytes::Bytes;
use sql_rows::Span;

use super::Transaction;
use crate::long_row::without_pieces;
use crate::reserved_rows::storage_of;
use crate::{Direction, Row, RowSnapshot, Unready};

pub struct ReadAhead {
    snapshot: Weak<dyn RowSnapshot>,
    /// Ascending.
    rows: Vec<Row>,
}

impl ReadAhead {
    /// How many rows it has.
    pub fn rows(&self) -> usize {
        self.rows.len()
    }
}

impl Transaction {
    /// The first `limit` committed rows of a span. `None` if some cannot be read now: these may be
    /// none that the transaction needs.
    pub fn read_ahead(&self, span: &Span, limit: usize) -> Option<ReadAhead> {
        let rows = self.snapshot.scan(span, Direction::Ascending, limit).ok()?;
        Some(ReadAhead { snapshot: Arc::downgrade(&self.snapshot), rows })
    }

    /// The committed rows with these ascending keys. It ends once they have `bytes_max`, and before
    /// a row that cannot be read now.
    pub fn read_keys_ahead(
        &self,
        keys: impl Iterator<Item = Bytes>,
        bytes_max: usize,
    ) -> ReadAhead {
        let (mut rows, mut bytes) = (Vec::with_capacity(keys.size_hint().0), 0);
        for key in keys.filter(|key| self.new_storages.binary_search(&storage_of(key)).is_err()) {
            let Ok(value) = self.snapshot.get(&key) else { break };
            bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
            rows.extend(value.map(|value| (key, value)));
            if bytes >= bytes_max {
                break;
            }
        }
        ReadAhead { snapshot: Arc::downgrade(&self.snapshot), rows }
    }

    /// Whether a storage has rows at another member.
    pub fn is_remote(&self, storage: u32) -> bool {
        self.has_remote() && self.snapshot.is_remote(Some(&Span::prefix(&storage.to_be_bytes())))
    }

    /// Whether any rows are at another member. If not, nothing is worth announcing.
    pub fn has_remote(&self) -> bool {
        self.snapshot.is_remote(None)
    }

    /// See [`RowSnapshot::check_thread`].
    pub fn check_thread(&self, key: &[u8]) -> Result<(), Unready> {
        self.snapshot.check_thread(Some(key))
    }

    /// See [`RowSnapshot::prefetch`].
    pub fn prefetch(&self, mut spans: Vec<Span>, direction: Direction, limit: usize) {
        spans.retain(|span| self.new_storages.binary_search(&storage_of(&span.start)).is_err());
        spans.retain(|span| !span.is_key() || !self.gaps.contains(&span.start));
        for span in spans.iter_mut().filter(|span| !span.is_key()) {
            *span = without_pieces(span);
        }
        self.snapshot.prefetch(&spans, direction, limit);
    }

    /// Announces gets of these keys.
    pub fn prefetch_keys(&self, keys: impl Iterator<Item = Bytes>) {
        if self.has_remote() {
            self.prefetch(keys.map(|key| Span::key(&key)).collect(), Direction::Ascending, 1);
        }
    }

    /// Saves the next get its lookup in the snapshot, if the row was read ahead.
    pub fn prepare_get(&mut self, key: &[u8], ahead: &ReadAhead) {
        if std::ptr::addr_eq(ahead.snapshot.as_ptr(), Arc::as_ptr(&self.snapshot))
            && let Ok(position) = ahead.rows.binary_search_by(|(known, _)| known[..].cmp(key))
        {
            self.last_found = Some(ahead.rows[position].clone());
        }
    }
}
