//! Long Rows: a row that is too long for one write lies in pieces, behind all rows of its storage.
//!
//! What lies in the row's own place names the pieces. They are rows as well, written and removed by
//! the same transactions as the row, so that readers find all of them or none. Invariant: no piece
//! changes; a row that is written again gets new ones.
//!
//! From feature level 7 on, large values lie apart instead (`large_value`), except in temporary
//! tables and under the longest keys. Older long rows are converted when they are written.
//!
//! Not here: which rows may be long. Their own bytes must not begin with [`MARK`], and the keys of
//! a storage with long rows must not begin with [`BEHIND_ROWS`].

use bytes::{BufMut, Bytes, BytesMut};
use sql_rows::Span;
use sql_rows::limits::STORAGE_BYTES;
use store::after_prefix;
use store::codec::{get_u32, get_u64};

/// Begins what lies in the place of a long row.
const MARK: u8 = 0xff;
/// Follows the storage in the keys of pieces.
const BEHIND_ROWS: [u8; 8] = [0xff; 8];
/// The feature level from which rows may have pieces. Older members would take the names of the
/// pieces for the row.
pub const LONG_ROWS_LEVEL: u32 = 4;

/// No other long row of a storage ever has the same.
pub type RowName = [u8; 20];

/// The pieces of a long row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pieces {
    storage: [u8; STORAGE_BYTES],
    name: RowName,
    count: u32,
    /// Of the whole row.
    bytes: u64,
}

impl Pieces {
    /// The pieces of a row that lies at `key`, if `stored` is not the row itself.
    #[inline]
    #[must_use]
    pub fn of(key: &[u8], stored: &[u8]) -> Option<Pieces> {
        let (&MARK, rest) = stored.split_first()? else { return None };
        let (name, rest) = rest.split_first_chunk()?;
        let mut rest = Bytes::copy_from_slice(rest);
        let (count, bytes) = (get_u32(&mut rest).ok()?, get_u64(&mut rest).ok()?);
        let storage = *key.first_chunk()?;
        rest.is_empty().then_some(Pieces { storage, name: *name, count, bytes })
    }

    /// Whether a piece lies at this key.
    #[must_use]
    pub fn is_key(key: &[u8]) -> bool {
        key.get(STORAGE_BYTES..).is_some_and(|rest| rest.starts_with(&BEHIND_ROWS))
    }

    /// Cuts a row. Returns the pieces with their content, and what to store in the row's place.
    pub(crate) fn cut(
        storage: [u8; STORAGE_BYTES],
        row: &Bytes,
        piece_bytes: usize,
        name: RowName,
    ) -> (Vec<(Bytes, Bytes)>, Bytes) {
        let count = u32::try_from(row.len().div_ceil(piece_bytes)).expect("rows have a limit");
        let pieces = Pieces { storage, name, count, bytes: row.len() as u64 };
        let content = |number: usize| {
            let start = number * piece_bytes;
            row.slice(start..row.len().min(start + piece_bytes))
        };
        let all = pieces.keys().enumerate().map(|(number, key)| (key, content(number))).collect();
        let mut names = BytesMut::with_capacity(33);
        names.put_u8(MARK);
        names.put_slice(&name);
        names.put_u32(count);
        names.put_u64(pieces.bytes);
        (all, names.freeze())
    }

    /// Their keys, in order.
    pub fn keys(&self) -> impl Iterator<Item = Bytes> {
        let first = [&self.storage[..], &BEHIND_ROWS, &self.name].concat();
        (0..self.count).map(move |number| [&first[..], &number.to_be_bytes()].concat().into())
    }

    /// Size of the whole row.
    #[must_use]
    pub fn bytes(&self) -> usize {
        usize::try_from(self.bytes).unwrap_or(usize::MAX)
    }
}

/// The same rows without the pieces of long ones, which lie behind them.
pub(crate) fn without_pieces(span: &Span) -> Span {
    let Some(storage) = span.start.first_chunk::<STORAGE_BYTES>() else { return span.clone() };
    let pieces = Bytes::from([&storage[..], &BEHIND_ROWS].concat());
    // A span over several storages ends elsewhere, and holds none that has pieces.
    match span.end > pieces && span.end <= after_prefix(storage) {
        true => Span { start: span.start.clone(), end: pieces },
        false => span.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STORAGE: [u8; 4] = [0, 0, 64, 255];

    #[test]
    fn pieces_are_found_by_what_lies_in_the_row_s_place() {
        let row = Bytes::from((0..100).collect::<Vec<u8>>());
        let (pieces, stored) = Pieces::cut(STORAGE, &row, 30, [7; 20]);
        let lengths: Vec<usize> = pieces.iter().map(|(_, content)| content.len()).collect();
        assert_eq!(lengths, [30, 30, 30, 10]);

        let key = [&STORAGE[..], b"row"].concat();
        let found = Pieces::of(&key, &stored).expect("it names them");
        assert_eq!(found.bytes(), 100);
        assert!(found.keys().eq(pieces.iter().map(|(key, _)| key.clone())));
        for other in [&b""[..], b"row", &row, &stored[..stored.len() - 1]] {
            assert_eq!(Pieces::of(&key, other), None, "{other:?}");
        }
    }

    #[test]
    fn a_span_of_rows_ends_before_the_pieces() {
        let (pieces, _) = Pieces::cut(STORAGE, &Bytes::from_static(b"row"), 9, [0; 20]);
        let all = Span::prefix(&STORAGE);
        assert!(all.contains(&pieces[0].0));
        let rows = without_pieces(&all);
        assert!(!rows.contains(&pieces[0].0));
        assert!(rows.contains(&[&STORAGE[..], &[2, 255, 255]].concat()));
        assert_eq!(without_pieces(&rows), rows);

        let one = Span::key(&Bytes::from_static(b"tab:row"));
        assert_eq!(without_pieces(&one), one);
        let several =
            Span { start: Bytes::from_static(b"tab:"), end: Bytes::from_static(b"tac:a") };
        assert_eq!(without_pieces(&several), several);
    }
}
