//! Commit Index: the keys that each commit has added to a storage whose rows are never changed.
//!
//! Unlike the feed (`commit_feed`), it lists only whole commits and returns no values. So its
//! reader knows the size of a commit before the first row, and passes a large one's lists once.

use crate::commit::Timestamp;
use crate::garbage::collection::read_changes;
use crate::key_layout::{self, NOW};
use crate::reader::{Direction, Reader};
use crate::span::Span;
use bytes::Bytes;
use mutants::Threshold;
use std::collections::{BTreeMap, BTreeSet};
use store::{StoreFailure, as_slices};

/// Changes of any rows after which a look ends with the current commit.
const CHANGES_MAX: usize = 100_000;
/// Keys that a look at all rows keeps, which then take about 50 MB.
const KEYS_MAX: usize = 300_000;

#[derive(Debug, Default)]
pub struct CommitIndex {
    /// It may name rows that were deleted since.
    pub commits: BTreeMap<Timestamp, BTreeSet<Bytes>>,
    /// It has all commits up to this one.
    pub until: Timestamp,
}

impl Reader {
    /// The first commits that have added rows to a storage after one timestamp and up to another.
    /// It may lack those after [`Reader::settled`].
    ///
    /// # Errors
    /// If the engine fails.
    pub fn commit_index(
        &self,
        storage: u32,
        after: Timestamp,
        until: Timestamp,
    ) -> Result<CommitIndex, StoreFailure> {
        let mut index = CommitIndex { commits: BTreeMap::new(), until: until.max(after) };
        let prefix = storage.to_be_bytes();
        if after >= until {
            return Ok(index);
        }
        if after < self.horizon() {
            return self.index_rows(&Span::prefix(&prefix), after, index);
        }
        let bounds = key_layout::changes_after(self.view.layout(), after);
        let ((from, to), mut last, mut seen) = (as_slices(&bounds), after, 0);
        for pair in self.view.snapshot().scan(from, to) {
            let (key, record) = pair?;
            let changes = read_changes(&key, record);
            let (at, changes) = changes.map_err(|_| self.view.corrupt("a list of changes"))?;
            if at > until {
                break;
            }
            if at > last && seen > 0 && Threshold::FeedBytes.is_reached(seen, CHANGES_MAX) {
                index.until = last;
                break;
            }
            (last, seen) = (at, seen + changes.len());
            for change in changes {
                if change.key.starts_with(&prefix) && !change.may_be_deleted {
                    index
                        .commits
                        .entry(at)
                        .or_default()
                        .insert(Bytes::copy_from_slice(&change.key));
                }
            }
        }
        Ok(index)
    }

    /// Where the lists of changes are gone, it looks at all rows and keeps the earliest commits.
    fn index_rows(
        &self,
        rows: &Span,
        after: Timestamp,
        mut index: CommitIndex,
    ) -> Result<CommitIndex, StoreFailure> {
        let mut keys = 0;
        for pair in self.newest_in(NOW, rows, Direction::Ascending) {
            let (key, version) = pair?;
            if version.value.is_none() || version.at <= after || version.at > index.until {
                continue;
            }
            index.commits.entry(version.at).or_default().insert(Bytes::copy_from_slice(&key));
            keys += 1;
            while index.commits.len() > 1 && Threshold::FeedBytes.is_exceeded(keys, KEYS_MAX) {
                let (at, dropped) = index.commits.pop_last().expect("there are several");
                (index.until, keys) = (Timestamp(at.0 - 1), keys - dropped.len());
            }
        }
        Ok(index)
    }

    /// The value that a row was last given, whatever is prepared or staged.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn last_value(&self, key: &[u8]) -> Result<Option<Bytes>, StoreFailure> {
        let newest = self.over_stages(key, self.newest(key)?, Timestamp(u64::MAX))?;
        Ok(newest.and_then(|version| version.value))
    }

    /// Whether a committed stage still has to fold some of these rows.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn has_unfolded(&self, rows: &Span) -> Result<bool, StoreFailure> {
        Ok(self.first_unfolded(rows)?.is_some())
    }
}
