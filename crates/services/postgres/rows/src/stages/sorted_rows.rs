//! Sorted Rows: the rows of one log entry, with shared prefixes (as in LevelDB's blocks).
//!
//! A row is three varints with the bytes that they count: how much of the last key begins this one,
//! the rest of the key, and twice the length of the value. That number is odd if the value is the
//! end of the key, as in most entries of an index. The value is then left out.
//!
//! Invariant: there is a row, the keys ascend, and each belongs to a table or an index.

use crate::limits::{FIXED_STORAGES, SHARED_PREFIX_BYTES_MAX, STORAGE_BYTES};
use crate::lock_mark::is_lock_mark;
use crate::piece::is_piece;
use crate::row_counts::{RowCount, storage_of};
use bytes::Bytes;
use store::DecodeError;

/// Rows in the order of their keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SortedRows {
    encoded: Bytes,
    pub(super) first_key: Bytes,
    pub(super) last_key: Bytes,
    pub(super) longest_key: usize,
    /// For each of their storages, ascending.
    pub(super) counts: Vec<([u8; STORAGE_BYTES], RowCount)>,
}

/// Gathers the rows of one entry.
#[derive(Default)]
pub struct SortedRowsBuilder {
    encoded: Vec<u8>,
    last_key: Vec<u8>,
}

impl SortedRowsBuilder {
    /// Adds a row behind the others.
    pub fn push(&mut self, key: &[u8], value: &[u8]) {
        let shared = self.last_key.iter().zip(key).take_while(|(last, next)| last == next).count();
        put_varint(&mut self.encoded, shared);
        put_varint(&mut self.encoded, key.len() - shared);
        self.encoded.extend_from_slice(&key[shared..]);
        let is_end_of_key = key.ends_with(value);
        put_varint(&mut self.encoded, 2 * value.len() + usize::from(is_end_of_key));
        if !is_end_of_key {
            self.encoded.extend_from_slice(value);
        }
        self.last_key.truncate(shared);
        self.last_key.extend_from_slice(&key[shared..]);
    }

    /// The rows that were added.
    ///
    /// # Errors
    /// If they break the invariant of this module, or share more than one entry may.
    pub fn finish(self) -> Result<SortedRows, DecodeError> {
        SortedRows::decode(self.encoded.into())
    }
}

impl SortedRows {
    /// Reads what [`SortedRows::encoded`] has returned.
    ///
    /// # Errors
    /// As [`SortedRowsBuilder::finish`], or if the bytes are cut off.
    pub fn decode(encoded: Bytes) -> Result<SortedRows, DecodeError> {
        let (mut first_key, mut longest_key) = (None, 0);
        let mut counts: Vec<([u8; STORAGE_BYTES], RowCount)> = Vec::new();
        let last_key = walk(&encoded, |key, value| {
            let storage = storage_of(key);
            let number = u32::from_be_bytes(storage);
            if number <= FIXED_STORAGES || number == u32::MAX || is_lock_mark(key) {
                return Err(DecodeError("an ingested row belongs to no table or index"));
            }
            first_key.get_or_insert_with(|| Bytes::copy_from_slice(key));
            longest_key = longest_key.max(key.len());
            let added = RowCount {
                rows: u64::from(!is_piece(key)),
                bytes: (key.len() + value.len()) as u64,
            };
            match counts.last_mut().filter(|(last, _)| *last == storage) {
                Some((_, count)) => count.add(added),
                None => counts.push((storage, added)),
            }
            Ok(())
        })?;
        let first_key = first_key.ok_or(DecodeError("no row is ingested"))?;
        Ok(SortedRows { encoded, first_key, last_key: last_key.into(), longest_key, counts })
    }

    /// Their bytes in the log.
    #[must_use]
    pub fn encoded(&self) -> &Bytes {
        &self.encoded
    }

    /// Of all keys and values, without shared prefixes.
    pub(super) fn bytes(&self) -> usize {
        self.counts.iter().map(|(_, count)| count.bytes as usize).sum()
    }

    /// Lends each key and value.
    pub fn for_each(&self, mut visit: impl FnMut(&[u8], &[u8])) {
        let visit = |key: &[u8], value: &[u8]| {
            visit(key, value);
            Ok(())
        };
        walk(&self.encoded, visit).expect("they were checked when they were decoded");
    }
}

/// Lends each row, and returns the last key.
fn walk(
    mut input: &[u8],
    mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), DecodeError>,
) -> Result<Vec<u8>, DecodeError> {
    const CUT_OFF: DecodeError = DecodeError("an ingested row is cut off");
    let (mut key, mut shared_bytes) = (Vec::new(), 0);
    while !input.is_empty() {
        let (shared, length) = (get_varint(&mut input)?, get_varint(&mut input)?);
        let rest = input.split_off(..length).ok_or(CUT_OFF)?;
        if key.get(shared..).is_none_or(|replaced| replaced >= rest) {
            return Err(DecodeError("ingested keys do not ascend"));
        }
        shared_bytes += shared;
        if shared_bytes > SHARED_PREFIX_BYTES_MAX {
            return Err(DecodeError("ingested keys are too long together"));
        }
        key.truncate(shared);
        key.extend_from_slice(rest);
        let tagged = get_varint(&mut input)?;
        let value = match tagged % 2 {
            0 => input.split_off(..tagged / 2),
            _ => key.len().checked_sub(tagged / 2).map(|start| &key[start..]),
        };
        visit(&key, value.ok_or(CUT_OFF)?)?;
    }
    Ok(key)
}

/// Seven bits in each byte, the lowest first.
fn put_varint(out: &mut Vec<u8>, mut number: usize) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

fn get_varint(input: &mut &[u8]) -> Result<usize, DecodeError> {
    let mut number = 0;
    for shift in [0, 7, 14, 21, 28] {
        let Some(byte) = input.split_off_first() else { break };
        number |= usize::from(byte & 0x7f) << shift;
        if *byte < 0x80 {
            return Ok(number);
        }
    }
    Err(DecodeError("a length of an ingested row is invalid"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    fn built<'a>(
        rows: impl IntoIterator<Item = (&'a [u8], &'a [u8])>,
    ) -> Result<SortedRows, DecodeError> {
        let mut builder = SortedRowsBuilder::default();
        rows.into_iter().for_each(|(key, value)| builder.push(key, value));
        builder.finish()
    }

    #[test]
    fn an_entry_of_an_index_takes_little_more_than_what_differs() {
        let keys: Vec<_> =
            (0..200).map(|row| [&b"tab:a long value"[..], &[0, row]].concat()).collect();
        let rows = built(keys.iter().map(|key| (&key[..], &key[16..]))).unwrap();
        assert_eq!(rows.encoded().len(), 17 + 4 * keys.len());
    }

    #[test]
    fn rows_that_no_transaction_sends_are_rejected() {
        let of_keys = |keys: &[&[u8]]| built(keys.iter().map(|key| (*key, &b""[..]))).is_ok();
        assert!(of_keys(&[b"tab:", b"tab:a", b"tab:b"]));
        let mark = crate::LockMark::RowShared.write(b"tab:row").key;
        let wrong: [&[&[u8]]; 7] = [
            &[],
            &[b"tab:b", b"tab:a"],
            &[b"tab:a", b"tab:a"],
            &[b"tab"],
            &[&[0, 0, 0, 1, 7]],
            &[&[0xff; 5]],
            &[&mark],
        ];
        wrong.iter().for_each(|keys| assert!(!of_keys(keys), "{keys:?}"));
        let long = |row: u8| [&[7; SHARED_PREFIX_BYTES_MAX / 100][..], &[row]].concat();
        let keys: Vec<_> = (0..=101).map(long).collect();
        let keys: Vec<&[u8]> = keys.iter().map(Vec::as_slice).collect();
        assert!(of_keys(&keys[1..]) && !of_keys(&keys));
    }

    proptest! {
        #[test]
        fn rows_survive_the_round_trip_and_damage_causes_no_panic(
            rows in btree_map(vec(1..4_u8, 4..9), vec(1..4_u8, 0..3), 1..20),
            long in 0..300_usize,
            (place, byte) in (any::<prop::sample::Index>(), any::<u8>()),
        ) {
            let mut rows: Vec<_> = rows.into_iter().collect();
            rows.push((vec![9; 4 + long], vec![8; long]));
            let sorted = built(rows.iter().map(|(key, value)| (&key[..], &value[..]))).unwrap();
            let mut read = Vec::new();
            sorted.for_each(|key, value| read.push((key.to_vec(), value.to_vec())));
            prop_assert_eq!(&read, &rows);
            let counted: u64 = sorted.counts.iter().map(|(_, count)| count.rows).sum();
            prop_assert_eq!(counted, rows.len() as u64);

            let mut damaged = sorted.encoded().to_vec();
            *place.get_mut(&mut damaged) = byte;
            if let Ok(sorted) = SortedRows::decode(damaged.into()) {
                let mut keys = Vec::new();
                sorted.for_each(|key, _| keys.push(key.to_vec()));
                prop_assert!(keys.is_sorted_by(|one, next| one < next));
            }
        }
    }
}
