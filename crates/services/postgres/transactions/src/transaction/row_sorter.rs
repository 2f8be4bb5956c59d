//! Row Sorter: sorts the entries of a new index in memory, one batch at a time.
//!
//! Each batch becomes a run of the transaction's writes (`runs`), and the commit merges those. So
//! the two together are an external merge sort that writes most entries once.

use bytes::Bytes;
use mutants::Threshold;

use super::runs::SPILLED_BYTES;
use crate::Row;

/// A batch is worth a run of its own from this part of a full one on.
const LARGE_PART: usize = 8;

#[derive(Default)]
pub struct RowSorter {
    /// Each key, followed by its value.
    bytes: Vec<u8>,
    entries: Vec<Entry>,
}

/// Rows in ascending order of their keys, and then of their values. No two are equal.
pub struct SortedBatch {
    bytes: Bytes,
    entries: Vec<Entry>,
}

#[derive(Clone, Copy)]
struct Entry {
    /// The first bytes of the key, padded with zeros. Most comparisons need no others.
    prefix: u128,
    start: usize,
    key_length: u32,
    value_length: u32,
}

impl Entry {
    fn row(self, bytes: &[u8]) -> (&[u8], &[u8]) {
        let (key, rest) = bytes[self.start..].split_at(self.key_length as usize);
        (key, &rest[..self.value_length as usize])
    }
}

impl RowSorter {
    pub fn push(&mut self, key: &[u8], value: &[u8]) {
        let length = |part: &[u8]| u32::try_from(part.len()).expect("keys and rows have a limit");
        let (mut prefix, known) = ([0; size_of::<u128>()], key.len().min(size_of::<u128>()));
        prefix[..known].copy_from_slice(&key[..known]);
        self.entries.push(Entry {
            prefix: u128::from_be_bytes(prefix),
            start: self.bytes.len(),
            key_length: length(key),
            value_length: length(value),
        });
        self.bytes.extend_from_slice(key);
        self.bytes.extend_from_slice(value);
    }

    /// Whether it is time to [take](RowSorter::take_sorted) the batch.
    #[must_use]
    pub fn is_full(&self) -> bool {
        Threshold::SpilledWriteBytes.is_exceeded(self.memory(), SPILLED_BYTES)
    }

    /// Whether the batch belongs in a temporary file, and not in the transaction's memory.
    #[must_use]
    pub fn is_large(&self) -> bool {
        self.memory() > Threshold::SpilledWriteBytes.of(SPILLED_BYTES / LARGE_PART)
    }

    fn memory(&self) -> usize {
        self.bytes.len() + size_of_val(&self.entries[..])
    }

    /// The rows since the last call.
    pub fn take_sorted(&mut self) -> SortedBatch {
        let RowSorter { bytes, mut entries } = std::mem::take(self);
        let order = |one: &Entry, other: &Entry| {
            one.prefix.cmp(&other.prefix).then_with(|| one.row(&bytes).cmp(&other.row(&bytes)))
        };
        // Entries often come in long ascending stretches, which the stable sort makes use of.
        entries.sort_by(order);
        entries.dedup_by(|next, last| order(next, last).is_eq());
        SortedBatch { bytes: bytes.into(), entries }
    }
}

impl SortedBatch {
    /// They share one buffer.
    pub fn rows(&self) -> impl DoubleEndedIterator<Item = Row> + ExactSizeIterator + Clone {
        self.entries.iter().map(|entry| {
            let (key, value) = entry.row(&self.bytes);
            (self.bytes.slice_ref(key), self.bytes.slice_ref(value))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    proptest! {
        /// Trap: a key that ends in zeros has the same prefix as a shorter one.
        #[test]
        fn a_batch_is_the_set_of_its_rows(
            rows in vec((any::<bool>(), vec(0..2_u8, 0..4), vec(0..2_u8, 0..2)), 0..40),
        ) {
            let (mut sorter, mut model) = (RowSorter::default(), BTreeSet::new());
            for (is_long, end, value) in rows {
                let key = [vec![0; if is_long { 14 } else { 0 }], end].concat();
                sorter.push(&key, &value);
                model.insert((Bytes::from(key), Bytes::from(value)));
            }
            prop_assert_eq!(Vec::from_iter(sorter.take_sorted().rows()), Vec::from_iter(model));
            prop_assert_eq!(sorter.take_sorted().rows().len(), 0);
        }
    }
}
