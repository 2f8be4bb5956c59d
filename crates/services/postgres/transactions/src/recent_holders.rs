//! Recent Holders: when a holder of each lock, in each strength, last committed at this node.
//!
//! A holder need not change the row that it locks, so the row's version does not show its commit.
//! The next holder learns only here that its snapshot may lack what the last one wrote.
//!
//! The table is a direct-mapped cache: a lock's hash selects one slot, and evicts the lock that was
//! there. Invariant: an answer is never too early, since an evicted commit counts for all locks of
//! its slot.

use sql_rows::Timestamp;

use crate::{LockName, row_hash};

/// A snapshot is renewed needlessly only if two other locks of a slot were committed since.
const SLOTS: usize = 1 << 12;

#[derive(Debug, Default)]
pub struct RecentHolders {
    /// Empty until the first commit.
    slots: Vec<Slot>,
    /// A holder of any lock may have committed until then.
    unnamed: Timestamp,
    /// The greatest of all timestamps.
    latest: Timestamp,
}

#[derive(Clone, Copy, Debug, Default)]
struct Slot {
    /// The whole hash of the lock's name.
    fingerprint: u64,
    /// The last commit of a holder in any strength.
    any: Timestamp,
    exclusive: Timestamp,
    /// The last commit of the locks that the slot had before.
    evicted: Timestamp,
}

impl RecentHolders {
    /// A holder of this lock has committed. A set of rows counts for all locks.
    pub fn note(&mut self, lock: &[u8], is_exclusive: bool, at: Timestamp) {
        if is_set(lock) {
            return self.note_all(at);
        }
        self.latest = self.latest.max(at);
        let fingerprint = row_hash(lock);
        self.slots.resize(SLOTS, Slot::default());
        let slot = &mut self.slots[slot_of(fingerprint)];
        if slot.fingerprint != fingerprint {
            *slot = Slot { fingerprint, evicted: slot.evicted.max(slot.any), ..Slot::default() };
        }
        slot.any = slot.any.max(at);
        if is_exclusive {
            slot.exclusive = slot.exclusive.max(at);
        }
    }

    /// Holders of any lock may have committed until then.
    pub fn note_all(&mut self, at: Timestamp) {
        self.unnamed = self.unnamed.max(at);
        self.latest = self.latest.max(at);
    }

    /// No holder that conflicts with this lock has committed later. For a set: no holder at all.
    #[must_use]
    pub fn last_conflicting(&self, lock: &[u8], is_exclusive: bool) -> Timestamp {
        if is_set(lock) {
            return self.latest;
        }
        let fingerprint = row_hash(lock);
        let slot = self.slots.get(slot_of(fingerprint)).copied().unwrap_or_default();
        let own = match (slot.fingerprint == fingerprint, is_exclusive) {
            (false, _) => Timestamp(0),
            (true, true) => slot.any,
            (true, false) => slot.exclusive,
        };
        own.max(slot.evicted).max(self.unnamed)
    }
}

fn is_set(lock: &[u8]) -> bool {
    matches!(LockName::of(lock), LockName::Rows(_))
}

/// Fibonacci hashing: the high bits of the product depend on all bits of the fingerprint.
fn slot_of(fingerprint: u64) -> usize {
    let mixed = fingerprint.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    usize::try_from(mixed >> (u64::BITS - SLOTS.ilog2())).expect("it is below the count of slots")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{RowParts, RowSet};

    fn row(number: u64) -> Vec<u8> {
        [&20_u32.to_be_bytes()[..], &number.to_be_bytes()].concat()
    }

    /// For a shared request, and for an exclusive one.
    fn last(recent: &RecentHolders, lock: &[u8]) -> [u64; 2] {
        [false, true].map(|is_exclusive| recent.last_conflicting(lock, is_exclusive).0)
    }

    #[test]
    fn a_shared_holder_counts_only_for_exclusive_requests() {
        let mut recent = RecentHolders::default();
        recent.note(&row(1), true, Timestamp(3));
        recent.note(&row(1), false, Timestamp(5));
        recent.note(&row(1), false, Timestamp(4));
        assert_eq!((last(&recent, &row(1)), last(&recent, &row(2))), ([3, 5], [0, 0]));
    }

    #[test]
    fn an_evicted_commit_is_never_forgotten() {
        let mut recent = RecentHolders::default();
        let rows = 1..=4 * SLOTS as u64;
        rows.clone().for_each(|number| recent.note(&row(number), true, Timestamp(number)));
        for number in rows {
            assert!(last(&recent, &row(number)).iter().all(|at| *at >= number));
        }
    }

    #[test]
    fn a_set_counts_for_all_locks_and_all_locks_for_a_set() {
        let (first, last_row) = (row(1), row(2));
        let set = RowSet { parts: RowParts::Row, first: &first, last: &last_row, hashes: &[] };
        let (set, mut recent) = (LockName::Rows(set).key(), RecentHolders::default());
        recent.note(&set, false, Timestamp(4));
        recent.note(&row(8), false, Timestamp(6));
        assert_eq!((last(&recent, &row(9)), last(&recent, &set)), ([4, 4], [6, 6]));
    }
}
