//! Deletions: which keys were deleted lately. WATCH of a key that does not exist has nothing else
//! to tell whether it existed in between.
//!
//! Every member keeps them as it applies decisions, so a new leader knows those of the last one.
//! The memory is bounded, and says when a question reaches further back than it does.

use crate::command::Change;
use crate::limits::DELETIONS_KNOWN;
use crate::space::Space;
use mutants::Threshold;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher};

/// All numbers here are those of decisions, but for those of databases.
#[derive(Clone, Debug)]
pub struct Deletions {
    /// Later ones are known.
    known_since: u64,
    /// The last deletion of each key, by a hash of its record's name. The older half is forgotten
    /// when the newer one is full.
    older: BTreeMap<u64, u64>,
    newer: BTreeMap<u64, u64>,
    /// When a key of each database was written last.
    written: BTreeMap<u32, u64>,
    /// The same for all databases that were deleted as a whole.
    flushed_write: u64,
}

fn hash(name: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(name);
    hasher.finish()
}

impl Deletions {
    /// Knows those after this decision.
    #[must_use]
    pub fn since(number: u64) -> Deletions {
        let (older, newer, written) = Default::default();
        Deletions { known_since: number, older, newer, written, flushed_write: 0 }
    }

    /// Notes a decision. If it gets lost, keys seem deleted that were not, and no deletion is
    /// missed.
    pub fn note(&mut self, number: u64, changes: &[Change]) {
        for (name, value) in changes {
            let Some((&space, rest)) = name.split_first() else { continue };
            let Some((database, rest)) = rest.split_first_chunk() else { continue };
            let database = u32::from_be_bytes(*database);
            if space == Space::Deleted as u8 && rest.is_empty() {
                // Changes are sorted, so the keys of this decision were noted before.
                let written = self.written.remove(&database).unwrap_or(0);
                self.flushed_write = self.flushed_write.max(written);
            } else if space == Space::Keys as u8 && value.is_some() {
                let written = self.written.entry(database).or_default();
                *written = number.max(*written);
            } else if space == Space::Keys as u8 {
                self.note_deletion(hash(name), number);
            }
        }
    }

    fn note_deletion(&mut self, key: u64, number: u64) {
        if Threshold::KnownDeletions.is_reached(self.newer.len(), DELETIONS_KNOWN) {
            let forgotten = std::mem::replace(&mut self.older, std::mem::take(&mut self.newer));
            self.known_since = forgotten.into_values().fold(self.known_since, u64::max);
        }
        let last = self.newer.entry(key).or_default();
        *last = number.max(*last);
    }

    /// Whether all deletions after this decision are known. If not, the other answers mean nothing.
    #[must_use]
    pub fn knows_since(&self, number: u64) -> bool {
        number >= self.known_since
    }

    /// Whether a key's record was deleted after this decision.
    #[must_use]
    pub fn has(&self, name: &[u8], since: u64) -> bool {
        let key = hash(name);
        [&self.newer, &self.older]
            .iter()
            .any(|half| half.get(&key).is_some_and(|last| *last > since))
    }

    /// Whether a database was deleted in which any key was written after this decision.
    #[must_use]
    pub fn has_flushed_write(&self, since: u64) -> bool {
        self.flushed_write > since
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;

    fn name(database: u32, key: usize) -> Bytes {
        [&[Space::Keys as u8][..], &database.to_be_bytes(), &key.to_be_bytes()].concat().into()
    }

    #[test]
    #[ignore = "processes"]
    fn what_is_forgotten_is_known_to_be_forgotten() {
        let mut deletions = Deletions::since(5);
        deletions.note(6, &[(name(0, 0), None), (name(0, 1), Some(Bytes::new()))]);
        assert!(deletions.has(&name(0, 0), 5) && !deletions.has(&name(0, 0), 6));
        assert!(!deletions.has(&name(0, 1), 5));
        assert!(deletions.knows_since(5) && !deletions.knows_since(4));
        let many = |database| (0..DELETIONS_KNOWN).map(move |key| (name(database, key), None));
        deletions.note(7, &many(1).collect::<Vec<_>>());
        assert!(deletions.knows_since(5) && deletions.has(&name(0, 0), 5));
        deletions.note(8, &many(2).collect::<Vec<_>>());
        assert!(deletions.knows_since(7) && !deletions.knows_since(6));
    }

    #[test]
    fn a_deleted_database_takes_only_what_was_written_to_it() {
        let mut deletions = Deletions::since(0);
        deletions.note(1, &[(name(1, 0), Some(Bytes::new()))]);
        deletions.note(2, &[(name(2, 0), Some(Bytes::new()))]);
        let first = Bytes::from_static(&[Space::Deleted as u8, 0, 0, 0, 1]);
        deletions.note(3, &[(first, Some(Bytes::new()))]);
        assert!(deletions.has_flushed_write(0) && !deletions.has_flushed_write(1));
    }
}
