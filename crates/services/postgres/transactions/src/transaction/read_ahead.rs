//! Read-ahead: committed rows that were fetched in key order, for gets that will follow. Rows at
//! another member are announced instead, and their snapshot keeps them.
//!
//! Invariant: it changes neither what a get returns nor what the commit checks. Own writes still
//! come first, and the rows count only in the snapshot that they were read from.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use sql_rows::Span;
use sql_rows::limits::STORAGE_BYTES;

use super::Transaction;
use crate::long_row::without_pieces;
use crate::reserved_rows::storage_of;
use crate::{Direction, Row, RowSnapshot, Unready};

pub struct ReadAhead {
    snapshot: Weak<dyn RowSnapshot>,
    rows: Rows,
}

enum Rows {
    /// Ascending.
    OfSpan(Vec<Row>),
    /// In the order of the gets that are expected.
    OfKeys(VecDeque<Expected>),
}

/// A key, and its row unless that is missing or was not read.
type Expected = (Bytes, Option<Bytes>);

impl ReadAhead {
    /// How many rows it has.
    pub fn rows(&self) -> usize {
        match &self.rows {
            Rows::OfSpan(rows) => rows.len(),
            Rows::OfKeys(rows) => rows.iter().filter(|(_, value)| value.is_some()).count(),
        }
    }
}

impl Rows {
    fn take(&mut self, key: &[u8]) -> Option<Row> {
        match self {
            Rows::OfSpan(rows) => {
                Some(rows[rows.binary_search_by(|(known, _)| known[..].cmp(key)).ok()?].clone())
            }
            Rows::OfKeys(rows) => {
                let (key, value) =
                    std::iter::from_fn(|| rows.pop_front()).find(|row| row.0 == key)?;
                Some((key, value?))
            }
        }
    }
}

/// The positions of keys of one storage, in the order of the keys.
fn ascending(keys: &[Bytes]) -> Vec<usize> {
    // Most keys differ in their first bytes, and numbers compare without a look at the keys.
    let beginning = |key: &Bytes| {
        let (mut bytes, own) = ([0; 8], key.get(STORAGE_BYTES..).unwrap_or_default());
        bytes.iter_mut().zip(own).for_each(|(byte, own)| *byte = *own);
        u64::from_be_bytes(bytes)
    };
    let mut order = Vec::from_iter(keys.iter().map(beginning).zip(0_usize..));
    order.sort_unstable_by(|one, other| {
        one.0.cmp(&other.0).then_with(|| keys[one.1].cmp(&keys[other.1]))
    });
    order.into_iter().map(|(_, position)| position).collect()
}

impl Transaction {
    /// The first `limit` committed rows of a span. `None` if some cannot be read now: these may be
    /// none that the transaction needs.
    pub fn read_ahead(&self, span: &Span, limit: usize) -> Option<ReadAhead> {
        let rows = self.snapshot.scan(span, Direction::Ascending, limit).ok()?;
        Some(ReadAhead { snapshot: Arc::downgrade(&self.snapshot), rows: Rows::OfSpan(rows) })
    }

    /// The committed rows of one storage, for gets in the order of these keys. It reads them in
    /// ascending order until they have `bytes_max`. It has none if some cannot be read now.
    pub fn read_keys_ahead(&self, keys: Vec<Bytes>, bytes_max: usize) -> ReadAhead {
        let is_new = |key: &Bytes| self.new_storages.binary_search(&storage_of(key)).is_ok();
        let order = if keys.first().is_some_and(is_new) { Vec::new() } else { ascending(&keys) };
        let sorted = Vec::from_iter(order.iter().map(|position| &keys[*position][..]));
        let found = self.snapshot.get_sorted(&sorted, bytes_max).unwrap_or_default();
        let mut found = found.into_rows().into_iter().peekable();
        let mut rows = VecDeque::from_iter(keys.into_iter().map(|key| (key, None)));
        for position in order {
            let (key, value) = &mut rows[position];
            *value = found.next_if(|(known, _)| known == key).map(|(_, value)| value);
        }
        ReadAhead { snapshot: Arc::downgrade(&self.snapshot), rows: Rows::OfKeys(rows) }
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
    pub fn prepare_get(&mut self, key: &[u8], ahead: &mut ReadAhead) {
        if std::ptr::addr_eq(ahead.snapshot.as_ptr(), Arc::as_ptr(&self.snapshot))
            && let Some(row) = ahead.rows.take(key)
        {
            self.last_found = Some(row);
        }
    }
}
