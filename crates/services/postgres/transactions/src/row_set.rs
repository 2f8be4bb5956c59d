//! Row Set: one lock for many rows of a storage. Its name says which ones.
//!
//! A *listed* set has a 64-bit hash of each row's key, so the rows between them stay free. A
//! collision only makes a session wait. A *range* has no hashes, and takes all keys from its first
//! to its last, also those that no row has yet.

use bytes::{BufMut, Bytes};

use crate::lock_names::LockName;

/// The feature level from which all members know such locks.
pub const ROW_SETS_LEVEL: u32 = 7;

/// Which of each row's two locks a set takes. The values are bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowParts {
    Row = 1,
    Keys = 2,
    Both = 3,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowSet<'a> {
    pub parts: RowParts,
    pub first: &'a [u8],
    pub last: &'a [u8],
    /// Ascending: see [`row_hash`].
    pub hashes: &'a [[u8; 8]],
}

/// FNV-1a. Members compare these, so it never changes.
#[must_use]
pub fn row_hash(key: &[u8]) -> u64 {
    let mut hash: u64 = 0xcbf2_9ce4_8422_2325;
    for byte in key {
        hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    }
    hash
}

/// Whether two locks protect something in common.
#[must_use]
pub fn locks_overlap(one: &[u8], other: &[u8]) -> bool {
    match (LockName::of(one), LockName::of(other)) {
        (LockName::Rows(set), name) | (name, LockName::Rows(set)) => set.overlaps(name),
        _ => one == other,
    }
}

impl<'a> RowSet<'a> {
    /// The storage, the parts, both bounds behind their lengths, and the hashes.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut out = self.storage().to_vec();
        out.put_u8(self.parts as u8);
        for bound in [self.first, self.last] {
            out.put_u32(bound.len() as u32);
            out.put_slice(bound);
        }
        out.put_slice(self.hashes.as_flattened());
        out
    }

    pub(crate) fn decode(bytes: &'a [u8]) -> Option<RowSet<'a>> {
        let bound = |bytes: &'a [u8]| {
            let (length, rest) = bytes.split_first_chunk()?;
            rest.split_at_checked(u32::from_be_bytes(*length) as usize)
        };
        let (parts, rest) = match bytes.get(4..)? {
            [1, rest @ ..] => (RowParts::Row, rest),
            [2, rest @ ..] => (RowParts::Keys, rest),
            [3, rest @ ..] => (RowParts::Both, rest),
            _ => return None,
        };
        let (first, rest) = bound(rest)?;
        let (last, rest) = bound(rest)?;
        (first <= last).then_some(RowSet { parts, first, last, hashes: rest.as_chunks().0 })
    }

    fn storage(&self) -> [u8; 4] {
        crate::reserved_rows::storage_of(self.first).to_be_bytes()
    }

    /// What the names of all sets and key locks of its storage begin with.
    pub(crate) fn name_prefix(&self) -> Bytes {
        LockName::Table(u32::from_be_bytes(self.storage())).key()
    }

    /// Whether it takes this lock, or some of this set's.
    #[must_use]
    pub fn overlaps(&self, name: LockName) -> bool {
        let takes = |parts: RowParts| self.parts as u8 & parts as u8 != 0;
        match name {
            LockName::Row(row) => takes(RowParts::Row) && self.has(row),
            LockName::KeysOf(row) => takes(RowParts::Keys) && self.has(row),
            LockName::Rows(other) => takes(other.parts) && self.meets(&other),
            _ => false,
        }
    }

    fn has(&self, row: &[u8]) -> bool {
        self.first <= row
            && row <= self.last
            && (self.hashes.is_empty() || self.lists(row_hash(row)))
    }

    fn lists(&self, hash: u64) -> bool {
        self.hashes.binary_search_by_key(&hash, |own| u64::from_be_bytes(*own)).is_ok()
    }

    fn meets(&self, other: &RowSet<'a>) -> bool {
        let (few, many) =
            if self.hashes.len() < other.hashes.len() { (self, other) } else { (other, self) };
        let is_in_both = |hash: &[u8; 8]| many.lists(u64::from_be_bytes(*hash));
        self.first <= other.last
            && other.first <= self.last
            && (few.hashes.is_empty() || few.hashes.iter().any(is_in_both))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Attempt, LockTable, Scope};

    fn row(number: u8) -> Bytes {
        vec![0, 0, 0, 20, number].into()
    }

    fn listed(parts: RowParts, rows: &[u8]) -> Bytes {
        let mut hashes: Vec<_> =
            rows.iter().map(|one| row_hash(&row(*one)).to_be_bytes()).collect();
        hashes.sort_unstable();
        LockName::Rows(RowSet { parts, first: &row(1), last: &row(8), hashes: &hashes }).key()
    }

    #[test]
    fn a_set_excludes_only_locks_of_its_rows() {
        let (odd, range) = (listed(RowParts::Row, &[1, 3, 5]), listed(RowParts::Both, &[]));
        let keys = LockName::KeysOf(&row(3)).key();
        assert_eq!(Scope::of(&odd), Some(Scope::Rows(20)));
        for (set, other, conflicts) in [
            (&odd, &row(3), true),
            (&odd, &row(2), false),
            (&odd, &keys, false),
            (&odd, &listed(RowParts::Both, &[2, 4]), false),
            (&odd, &listed(RowParts::Both, &[2, 5]), true),
            (&odd, &range, true),
            (&range, &keys, true),
            (&range, &row(8), true),
            (&range, &row(9), false),
        ] {
            for (held, wanted) in [(set, other), (other, set)] {
                let mut table = LockTable::default();
                table.lock(1, held, true, true);
                assert_eq!(table.lock(2, wanted, false, true) == Attempt::Held, conflicts);
                assert_eq!(table.freed_from_sets(), [] as [Bytes; 0]);
                table.unlock(1, std::slice::from_ref(held));
                assert_eq!(table.freed_from_sets().contains(wanted), conflicts);
                assert_eq!(table.lock(2, wanted, false, true), Attempt::Taken);
            }
        }
    }

    #[test]
    fn a_waiting_set_is_passed_only_by_those_that_it_waits_for() {
        let (mut table, set) = (LockTable::default(), listed(RowParts::Row, &[1, 3, 5]));
        table.lock(1, &row(1), true, true);
        table.lock(3, &row(2), true, true);
        assert_eq!(table.lock(2, &set, true, true), Attempt::Held);
        assert_eq!(table.lock(3, &row(3), true, true), Attempt::Held);
        assert_eq!(table.lock(1, &row(3), true, true), Attempt::Taken);
        table.unlock(1, &[row(1), row(3)]);
        assert_eq!(table.lock(3, &row(3), true, true), Attempt::Held);
        assert_eq!(table.lock(2, &set, true, true), Attempt::Taken);
        assert_eq!(table.lock(3, &row(3), true, true), Attempt::Held);
        assert_eq!(table.lock(2, &row(2), true, true), Attempt::Deadlock);
    }

    #[test]
    fn a_name_that_is_cut_short_is_no_set() {
        let name = listed(RowParts::Row, &[]);
        for length in 0..name.len() - 1 {
            let cut = [&name[..length], b"s"].concat();
            assert!(!matches!(LockName::of(&cut), LockName::Rows(_)));
        }
    }
}
