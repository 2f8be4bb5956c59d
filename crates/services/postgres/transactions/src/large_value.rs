//! Large Values: a column's value that lies apart from its row, in pieces (as PostgreSQL's TOAST).
//!
//! The row holds a reference. Invariant: no piece changes, and the pieces of a value exist exactly
//! while their row refers to them: they are written and deleted by the transactions that write the
//! row. So a reader that has read the row depends on nothing else, and an update can keep a
//! reference without reading its value.
//!
//! Not here: where pieces lie (`sql_rows`), and which values lie apart (`sql`).

use bytes::Bytes;
use sql_rows::{PieceName, piece_key};

use crate::RowName;

/// A name, a column, the number of pieces and the length.
pub const REFERENCE_BYTES: usize = NAME_BYTES + size_of::<u32>() + size_of::<u64>();
const NAME_BYTES: usize = size_of::<RowName>() + size_of::<u16>();

/// What a row holds for a value that lies apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LargeValue {
    /// No other value of the row ever has the same.
    name: [u8; NAME_BYTES],
    count: u32,
    bytes: u64,
}

impl LargeValue {
    /// For a value of so many bytes. `name` is new for each write of the row.
    pub(crate) fn new(name: RowName, column: u16, bytes: usize, piece_bytes: usize) -> LargeValue {
        let mut whole = [0; NAME_BYTES];
        whole[..name.len()].copy_from_slice(&name);
        whole[name.len()..].copy_from_slice(&column.to_be_bytes());
        let count = u32::try_from(bytes.div_ceil(piece_bytes)).expect("values have a limit");
        LargeValue { name: whole, count, bytes: bytes as u64 }
    }

    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        [&self.name[..], &self.count.to_be_bytes(), &self.bytes.to_be_bytes()].concat()
    }

    /// `None` if the reference is damaged.
    #[must_use]
    pub fn decode(reference: &[u8]) -> Option<LargeValue> {
        let (name, rest) = reference.split_first_chunk()?;
        let (count, bytes) = rest.split_first_chunk()?;
        let (count, bytes) =
            (u32::from_be_bytes(*count), u64::from_be_bytes(bytes.try_into().ok()?));
        (1..=bytes).contains(&count.into()).then_some(LargeValue { name: *name, count, bytes })
    }

    /// The size of the value.
    #[must_use]
    pub fn bytes(&self) -> usize {
        usize::try_from(self.bytes).unwrap_or(usize::MAX)
    }

    /// The keys of its pieces, in order.
    pub fn keys(self, row: &[u8]) -> impl Iterator<Item = Bytes> {
        (0..self.count).map(move |number| {
            let mut name = PieceName::default();
            name[..NAME_BYTES].copy_from_slice(&self.name);
            name[NAME_BYTES..].copy_from_slice(&number.to_be_bytes());
            piece_key(row, &name)
        })
    }
}

#[cfg(test)]
mod tests {
    use sql_rows::{Span, row_of_piece};

    use super::*;

    #[test]
    fn a_reference_has_its_stored_form_and_names_pieces_behind_its_row() {
        let value = LargeValue::new([7; 20], 3, 100, 30);
        let stored = [&[7; 20][..], &[0, 3], &[0, 0, 0, 4], &[0, 0, 0, 0, 0, 0, 0, 100]].concat();
        assert_eq!((value.encode(), stored.len()), (stored.clone(), REFERENCE_BYTES));
        assert_eq!(LargeValue::decode(&stored), Some(value));
        assert!((0..stored.len()).all(|end| LargeValue::decode(&stored[..end]).is_none()));

        let row = b"tab:row";
        let keys: Vec<Bytes> = value.keys(row).collect();
        let last = [&row[..], &[0, 0], &[7; 20], &[0, 3, 0, 0, 0, 3], b"piece of a value"].concat();
        assert_eq!((keys.len(), &keys[3][..]), (4, &last[..]));
        let split = crate::detach(&Span::prefix(b"tab:"), row).expect("rows follow");
        assert!(keys.iter().all(|key| split.contains(key) && row_of_piece(key) == Some(row)));
    }
}
