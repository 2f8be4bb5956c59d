//! Recent References: when a node's transactions have last committed a reference to each row.
//!
//! A new child does not change its parent. So a statement that locks the parent's keys learns only
//! here that its snapshot may lack a child. Invariant: a forgotten reference counts for all rows.

use std::collections::BTreeMap;

use bytes::Bytes;
use sql_rows::Timestamp;

use crate::LockName;

/// Bytes of the names in each of the two generations.
const GENERATION_BYTES: usize = 64 << 10;

#[derive(Debug, Default)]
pub struct RecentReferences {
    newer: BTreeMap<Bytes, Timestamp>,
    older: BTreeMap<Bytes, Timestamp>,
    newer_bytes: usize,
    /// Any row may have got a reference until then.
    forgotten: Timestamp,
}

impl RecentReferences {
    /// A transaction that shares this lock has committed.
    pub fn note(&mut self, lock: &Bytes, at: Timestamp) {
        if matches!(LockName::of(lock), LockName::Rows(_)) {
            return self.forgotten = self.forgotten.max(at);
        }
        if self.newer_bytes >= GENERATION_BYTES {
            let oldest = std::mem::replace(&mut self.older, std::mem::take(&mut self.newer));
            self.forgotten = oldest.into_values().fold(self.forgotten, Timestamp::max);
            self.newer_bytes = 0;
        }
        let last = self.newer.entry(lock.clone()).or_insert_with(|| {
            self.newer_bytes += lock.len();
            at
        });
        *last = at.max(*last);
    }

    /// Whether one may have done so after `seen`.
    #[must_use]
    pub fn has_after(&self, lock: &Bytes, seen: Timestamp) -> bool {
        let known = [self.newer.get(lock), self.older.get(lock), Some(&self.forgotten)];
        known.into_iter().flatten().any(|at| *at > seen)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forgotten_reference_counts_for_all_rows() {
        let lock = |row: u8| LockName::KeysOf(&[row; 1024]).key();
        let mut recent = RecentReferences::default();
        recent.note(&lock(0), Timestamp(9));
        assert!(!recent.has_after(&lock(1), Timestamp(8)));
        for row in 1..=200 {
            recent.note(&lock(row), Timestamp(5));
            assert_eq!(
                [8, 9].map(|seen| recent.has_after(&lock(0), Timestamp(seen))),
                [true, false]
            );
        }
        assert!(recent.has_after(&lock(255), Timestamp(8)));
    }
}
