//! What a group of rows has to keep, and what was changed there last. Groups are compared by it.

use crate::garbage::collection::read_changes;
use crate::key_layout::{self, COUNTS, changed_at};
use crate::limits::{SAMPLED_CHANGES_MAX, STORAGE_BYTES};
use crate::piece::{is_piece, row_of_piece};
use crate::reader::Reader;
use crate::row_counts::RowCount;
use crate::span::Span;
use bytes::Bytes;
use clocks::LogPosition;
use std::collections::BTreeMap;
use store::{PREFIX_LENGTH, StoreFailure, as_slices};

impl Reader {
    /// The last entry applied.
    #[must_use]
    pub fn applied(&self) -> LogPosition {
        self.view.applied()
    }

    /// Bytes of the rows of each storage.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn sizes(&self) -> Result<BTreeMap<u32, u64>, StoreFailure> {
        let bounds = self.view.layout().space_bounds(COUNTS);
        let (from, to) = as_slices(&bounds);
        let size = |pair: Result<store::Pair, store::EngineError>| {
            let (key, record) = pair?;
            let count = RowCount::decode(record).map_err(|_| self.view.corrupt("a count of rows"));
            let storage = key[PREFIX_LENGTH..].first_chunk::<STORAGE_BYTES>();
            Ok((storage.map_or(0, |storage| u32::from_be_bytes(*storage)), count?.bytes))
        };
        self.view.snapshot().scan(from, to).map(size).collect()
    }

    /// The rows that the last transactions have changed: about `rows` of them, the earliest
    /// transaction first.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn last_changes(&self, rows: usize) -> Result<Vec<Vec<Bytes>>, StoreFailure> {
        // Earlier lists are removed, or will be soon.
        let bounds = key_layout::changes_after(self.view.layout(), self.horizon());
        let (from, to) = as_slices(&bounds);
        let (mut transactions, mut last, mut read): (Vec<Vec<Bytes>>, _, _) = (Vec::new(), None, 0);
        for pair in self.view.snapshot().scan_back(from, to) {
            let (key, record) = pair?;
            if read >= rows && (changed_at(&key) != last || read >= SAMPLED_CHANGES_MAX) {
                break;
            }
            let changes = read_changes(&key, record);
            let (at, changes) = changes.map_err(|_| self.view.corrupt("a list of changes"))?;
            read += changes.len();
            // A split at the key of a piece would part it from its row.
            let keys = changes.into_iter().map(|change| change.key).filter(|key| !is_piece(key));
            match transactions.last_mut().filter(|_| last == Some(at)) {
                Some(transaction) => transaction.extend(keys),
                None => transactions.push(keys.collect()),
            }
            last = Some(at);
        }
        transactions.reverse();
        Ok(transactions)
    }

    /// The keys of a span's first rows, with their bytes as [`Reader::sizes`] counts them: with
    /// their pieces, and none for a deleted row. It reads about `bytes`, and at least one row if
    /// there is any.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn row_sizes(&self, span: &Span, bytes: u64) -> Result<Vec<(Bytes, u64)>, StoreFailure> {
        let (mut sizes, mut read): (Vec<(Bytes, u64)>, _) = (Vec::new(), 0);
        for pair in self.newest_with_pieces(span) {
            let (key, version) = pair?;
            let size = version.value.map_or(0, |value| key.len() + value.len()) as u64;
            let length = key.len() as u64;
            match (row_of_piece(&key), sizes.last_mut()) {
                (Some(row), Some((last, total))) if last == row => *total += size,
                // Its row lies before the span.
                (Some(_), _) => continue,
                (None, Some(_)) if read >= bytes => break,
                (None, _) => sizes.push((key, size)),
            }
            read += size.max(length);
        }
        Ok(sizes)
    }
}
