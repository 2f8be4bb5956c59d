//! Row Counts: number and size of the rows of each storage, exact after every commit.

use crate::key_layout::{self, COUNTS};
use crate::limits::{PIECES_LEVEL, STORAGE_BYTES};
use crate::piece::is_piece;
use crate::pledges::is_pledge;
use bytes::{BufMut, Bytes, BytesMut};
use std::collections::BTreeMap;
use store::codec::get_u64;
use store::{Batch, DecodeError, PREFIX_LENGTH, StateView, StoreFailure, as_slices};

/// The rows of a storage.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RowCount {
    pub rows: u64,
    /// Of keys and values, with those of pieces.
    pub bytes: u64,
}

impl RowCount {
    pub(crate) fn decode(mut record: Bytes) -> Result<RowCount, DecodeError> {
        let count = RowCount { rows: get_u64(&mut record)?, bytes: get_u64(&mut record)? };
        if record.is_empty() { Ok(count) } else { Err(DecodeError("a count is too long")) }
    }

    pub(crate) fn add(&mut self, more: RowCount) {
        self.rows += more.rows;
        self.bytes += more.bytes;
    }

    fn encode(self) -> Bytes {
        let mut out = BytesMut::with_capacity(16);
        out.put_u64(self.rows);
        out.put_u64(self.bytes);
        out.freeze()
    }
}

/// The storage of a row. A key that is too short belongs to a storage that SQL does not use.
pub(crate) fn storage_of(key: &[u8]) -> [u8; STORAGE_BYTES] {
    key.first_chunk().copied().unwrap_or_default()
}

#[derive(Debug, Default)]
pub(crate) struct RowCounts(BTreeMap<[u8; STORAGE_BYTES], RowCount>);

impl RowCounts {
    pub(crate) fn open(view: &StateView) -> Result<RowCounts, StoreFailure> {
        let mut counts = RowCounts::default();
        let bounds = view.layout().space_bounds(COUNTS);
        let (from, to) = as_slices(&bounds);
        for pair in view.snapshot().scan(from, to) {
            let (key, record) = pair?;
            let count = RowCount::decode(record).map_err(|_| view.corrupt("a count of rows"))?;
            counts.0.insert(storage_of(&key[PREFIX_LENGTH..]), count);
        }
        Ok(counts)
    }

    /// Notes that `before` was replaced by `after`: the sizes of the values, if there are any.
    pub(crate) fn change(&mut self, key: &[u8], before: Option<usize>, after: Option<usize>) {
        // A move copies pledges, and brings no count of them.
        if is_pledge(key) {
            return;
        }
        let count = self.0.entry(storage_of(key)).or_default();
        let size = |value: usize| (key.len() + value) as u64;
        let rows = u64::from(!is_piece(key));
        // A wrong count misleads a planner; it must not stop the members.
        if let Some(value) = before {
            count.rows = count.rows.saturating_sub(rows);
            count.bytes = count.bytes.saturating_sub(size(value));
        }
        if let Some(value) = after {
            count.rows += rows;
            count.bytes += size(value);
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = ([u8; STORAGE_BYTES], RowCount)> {
        self.0.iter().map(|(storage, count)| (*storage, *count))
    }

    /// Adds rows that were ingested, or have moved here from another group.
    pub(crate) fn add(&mut self, storage: [u8; STORAGE_BYTES], more: RowCount) {
        self.0.entry(storage).or_default().add(more);
    }

    /// Takes off rows that have moved to another group.
    pub(crate) fn take(&mut self, storage: [u8; STORAGE_BYTES], moved: RowCount) {
        let count = self.0.entry(storage).or_default();
        count.rows = count.rows.saturating_sub(moved.rows);
        count.bytes = count.bytes.saturating_sub(moved.bytes);
    }

    pub(crate) fn write(&self, batch: &mut Batch, storage: [u8; STORAGE_BYTES]) {
        let count = self.0.get(&storage).copied().unwrap_or_default();
        let key = key_layout::counts(batch.layout, storage);
        // A fold can delete the last row before its pieces.
        match count.rows == 0 && (count.bytes == 0 || batch.feature_level < PIECES_LEVEL) {
            true => batch.overlay.delete(key),
            false => batch.overlay.put(key, count.encode()),
        }
    }
}
