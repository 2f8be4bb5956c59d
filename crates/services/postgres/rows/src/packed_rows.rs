//! Packed rows: the result of a scan in one buffer, from which readers borrow keys and values.
//!
//! A row costs one copy of its bytes, and neither an allocation nor a reference count.

use crate::reader::Row;
use bytes::Bytes;

/// Most bytes that are reserved for rows that a scan may never find.
const RESERVED_BYTES_MAX: usize = 128 << 10;

/// Keys and values, in the order in which they were added.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PackedRows {
    bytes: Vec<u8>,
    ends: Vec<Ends>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Ends {
    key: usize,
    value: usize,
}

impl PackedRows {
    /// Makes room for up to so many rows of about this size.
    pub(crate) fn reserve(&mut self, rows: usize, row_bytes: usize) {
        let row_bytes = row_bytes + row_bytes / 8;
        let rows = rows.min(RESERVED_BYTES_MAX / (row_bytes + size_of::<Ends>()));
        self.bytes.reserve(rows * row_bytes);
        self.ends.reserve(rows);
    }

    #[inline]
    pub fn push(&mut self, key: &[u8], value: &[u8]) {
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value);
        self.ends.push(Ends { key: self.bytes.len() - value.len(), value: self.bytes.len() });
    }

    pub fn append(&mut self, later: PackedRows) {
        match self.is_empty() {
            true => *self = later,
            false => later.iter().for_each(|(key, value)| self.push(key, value)),
        }
    }

    #[must_use]
    pub fn len(&self) -> usize {
        self.ends.len()
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.ends.is_empty()
    }

    /// Size of all keys and values.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// The key and the value of a row.
    #[inline]
    #[must_use]
    pub fn get(&self, position: usize) -> Option<(&[u8], &[u8])> {
        let Ends { key, value } = *self.ends.get(position)?;
        let start = position.checked_sub(1).map_or(0, |before| self.ends[before].value);
        Some((&self.bytes[start..key], &self.bytes[key..value]))
    }

    pub fn iter(&self) -> impl Iterator<Item = (&[u8], &[u8])> {
        (0..).map_while(|position| self.get(position))
    }

    /// A copy, which does not keep the rows in memory.
    #[must_use]
    pub fn last_key(&self) -> Option<Bytes> {
        self.get(self.len().checked_sub(1)?).map(|(key, _)| Bytes::copy_from_slice(key))
    }

    /// Rows that share the buffer.
    #[must_use]
    pub fn into_rows(self) -> Vec<Row> {
        let (bytes, mut start) = (Bytes::from(self.bytes.into_boxed_slice()), 0);
        let row = |Ends { key, value }| {
            (bytes.slice(std::mem::replace(&mut start, value)..key), bytes.slice(key..value))
        };
        self.ends.into_iter().map(row).collect()
    }
}

impl From<Vec<Row>> for PackedRows {
    fn from(rows: Vec<Row>) -> PackedRows {
        let bytes =
            Vec::with_capacity(rows.iter().map(|(key, value)| key.len() + value.len()).sum());
        let mut packed = PackedRows { bytes, ends: Vec::with_capacity(rows.len()) };
        rows.into_iter().for_each(|(key, value)| packed.push(&key, &value));
        packed
    }
}
