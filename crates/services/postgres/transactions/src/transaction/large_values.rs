//! A transaction reads, writes and deletes the pieces of large values (`large_value`).

use bytes::Bytes;
use sql_rows::PIECE_KEY_BYTES;
use sql_rows::limits::{KEY_BYTES_MAX, PIECES_LEVEL};

use super::Transaction;
use crate::reserved_rows::storage_of;
use crate::{LargeValue, RowName, Unready};

/// Most memory that is set aside for a value before its pieces have shown its size.
const RESERVED_BYTES_MAX: usize = 1 << 30;

impl Transaction {
    /// Whether values of the row with this key may lie apart.
    pub fn keeps_apart(&self, row: &[u8]) -> bool {
        self.snapshot.feature_level() >= PIECES_LEVEL
            && !self.local.contains(&storage_of(row))
            && row.len() + PIECE_KEY_BYTES <= KEY_BYTES_MAX
    }

    /// Writes the pieces of a column's value. The row has to be written with the result.
    pub fn put_value(
        &mut self,
        row: &[u8],
        name: RowName,
        column: u16,
        content: &Bytes,
        piece_bytes: usize,
    ) -> LargeValue {
        assert!(self.keeps_apart(row), "all nodes can read pieces");
        let value = LargeValue::new(name, column, content.len(), piece_bytes);
        for (key, piece) in value.keys(row).zip(content.chunks(piece_bytes)) {
            self.put(key, content.slice_ref(piece));
        }
        value
    }

    /// For a value whose row is deleted, or written without it.
    pub fn delete_value(&mut self, row: &[u8], value: LargeValue) {
        value.keys(row).for_each(|key| self.delete(key));
    }

    /// A value of a row that was read, even if the transaction has changed the row since.
    pub fn value(&self, row: &[u8], value: LargeValue) -> Result<Bytes, Unready> {
        let mut whole = Vec::new();
        self.prefetch_keys(value.keys(row));
        for key in value.keys(row) {
            let Some(piece) = self.piece(&key)? else { return Err(self.why_missing(row, value)?) };
            if piece.len() == value.bytes() {
                return Ok(piece);
            }
            whole.reserve_exact(value.bytes().min(RESERVED_BYTES_MAX).saturating_sub(whole.len()));
            whole.extend_from_slice(&piece);
        }
        if whole.len() == value.bytes() { Ok(whole.into()) } else { Err(damaged()) }
    }

    /// Unless the row still refers to the value, others have written it, and the snapshot is newer.
    fn why_missing(&self, row: &[u8], value: LargeValue) -> Result<Unready, Unready> {
        let (stored, reference) = (self.snapshot.get(row)?.unwrap_or_default(), value.encode());
        let refers = stored.windows(reference.len()).any(|part| part == reference);
        Ok(if refers { damaged() } else { Unready::Missed })
    }
}

fn damaged() -> Unready {
    Unready::Failed("a large value is corrupt: some of its pieces are missing".to_owned())
}
