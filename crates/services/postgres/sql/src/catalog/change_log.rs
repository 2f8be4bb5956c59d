//! Change Log: the descriptors that the latest commits have changed, kept in the catalog's root.
//!
//! A node that has the catalog of one of these commits reads only what the later ones have changed.
//! Any other node reads all descriptors. So the log may begin again at any time, as it does when an
//! earlier release writes the root.

use std::collections::BTreeSet;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sql_rows::Timestamp;
use sql_transactions::{RowSnapshot, Transaction};

use super::storage::{Root, damaged, descriptors, encode, number_of, root_key};
use crate::outcome::Result;

/// Commits that the log keeps, and descriptors of all of them.
const COMMITS_MAX: usize = 32;
const DESCRIPTORS_MAX: usize = 256;

/// Identifies a committed catalog. A restore can repeat a version, so the timestamp of the
/// snapshot that the commit was based on is a part of it.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Mark(u64, u64);

#[derive(Default, Serialize, Deserialize)]
pub(super) struct ChangeLog {
    /// Ascending, each with the descriptors that it has changed since the one before. Nothing is
    /// before the first one, so its list is empty.
    #[serde(default)]
    commits: Vec<(Mark, Vec<u32>)>,
}

#[derive(Serialize)]
struct StoredRoot {
    #[serde(flatten)]
    root: Root,
    #[serde(flatten)]
    log: ChangeLog,
}

impl ChangeLog {
    pub(super) fn of(snapshot: &dyn RowSnapshot, database: u32) -> Result<Self> {
        let decode = |stored: Bytes| serde_json::from_slice(&stored).map_err(damaged);
        snapshot.get(&root_key(database))?.map_or_else(|| Ok(Self::default()), decode)
    }

    pub(super) fn last(&self) -> Option<Mark> {
        self.commits.last().map(|(mark, _)| *mark)
    }

    /// What has changed since a catalog, if the log reaches back to it.
    pub(super) fn changed_since(&self, mark: Option<Mark>) -> Option<BTreeSet<u32>> {
        let place = self.commits.iter().position(|(own, _)| Some(*own) == mark)?;
        Some(self.commits[place + 1..].iter().flat_map(|(_, changed)| changed).copied().collect())
    }

    fn add(&mut self, mark: Mark, changed: Vec<u32>) {
        self.commits.push((mark, changed));
        loop {
            self.commits[0].1.clear();
            let listed: usize = self.commits.iter().map(|(_, changed)| changed.len()).sum();
            if self.commits.len() <= COMMITS_MAX && listed <= DESCRIPTORS_MAX {
                return;
            }
            self.commits.remove(0);
        }
    }
}

/// Writes the root for a commit, which has to depend on the root in `base` from `since` on.
pub(crate) fn put_final_root(
    transaction: &mut Transaction,
    database: u32,
    root: Root,
    (base, since): (&dyn RowSnapshot, Timestamp),
) -> Result<()> {
    let written = transaction.written_keys(&descriptors(database), DESCRIPTORS_MAX + 1);
    let changed = written.iter().map(|key| number_of(key)).collect::<Result<_>>()?;
    let mut log = ChangeLog::of(base, database)?;
    log.add(Mark(root.version, since.0), changed);
    transaction.put(root_key(database), encode(&StoredRoot { root, log }));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_log_knows_nothing_of_the_catalogs_that_it_has_dropped() {
        let (mut log, mark) = (ChangeLog::default(), |version| Mark(version, 7));
        (0..40).for_each(|version| log.add(mark(version), vec![version as u32]));
        assert_eq!(log.changed_since(Some(mark(37))), Some([38, 39].into()));
        assert_eq!(log.changed_since(Some(mark(7))), None);
        assert_eq!(log.changed_since(Some(Mark(37, 8))), None);
        log.add(mark(40), Vec::from_iter(0..=DESCRIPTORS_MAX as u32));
        assert_eq!(log.changed_since(Some(mark(39))), None);
        assert_eq!(log.changed_since(Some(mark(40))), Some([].into()));
    }
}
