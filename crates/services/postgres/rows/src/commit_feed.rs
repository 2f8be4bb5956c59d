//! Commit Feed: the rows of one storage in the order of their commits.
//!
//! A follower of the feed misses none and meets none twice. It reads the lists of changes; where
//! the horizon has passed those, it looks at all rows of the storage. Rows that were deleted or
//! written again since have no place in the feed.

use crate::collection::read_changes;
use crate::commit::Timestamp;
use crate::key_layout::{self, NOW};
use crate::limits::STORAGE_BYTES;
use crate::reader::Reader;
use crate::span::Span;
use bytes::Bytes;
use mutants::{Bug, Threshold, planted};
use std::collections::BTreeMap;
use std::ops::Bound;
use store::{PREFIX_LENGTH, StoreFailure, as_slices};

/// A place in the order of commits. The rows of one commit are ordered by their keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct FeedPosition {
    pub at: Timestamp,
    pub key: Bytes,
}

/// A part of the feed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Feed {
    /// Each row with its value.
    pub rows: Vec<(FeedPosition, Bytes)>,
    /// Where the next part begins.
    pub next: FeedPosition,
}

/// Behind all keys of a storage.
const END: Bytes = Bytes::from_static(&[u8::MAX; STORAGE_BYTES + 1]);

/// Rows of a part of the feed, and whether there are no more.
type Part = (BTreeMap<FeedPosition, Bytes>, bool);

impl Reader {
    /// The rows of a storage that were committed after a position, as long as their values have
    /// about `limit_bytes`, but at least one. Nothing will be committed before the last one any
    /// more. The storage must be one of those that stay in the first group.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn feed(
        &self,
        storage: u32,
        after: &FeedPosition,
        limit_bytes: usize,
    ) -> Result<Feed, StoreFailure> {
        let settled = self.settled(&Span::prefix(&storage.to_be_bytes()))?;
        let end = FeedPosition { at: settled, key: END }.max(after.clone());
        if end == *after || self.count(storage)?.rows == 0 {
            return Ok(Feed { rows: Vec::new(), next: end });
        }
        let limit_bytes = Threshold::FeedBytes.of(limit_bytes);
        let (rows, is_whole) = if after.at > self.horizon() {
            self.feed_of_changes(storage, after, (settled, limit_bytes))?
        } else {
            self.feed_of_rows(storage, after, (settled, limit_bytes))?
        };
        Threshold::FeedBytes.crossed_if(!is_whole);
        let last = rows.last_key_value().filter(|_| !is_whole);
        let next = last.map_or(end, |(last, _)| last.clone());
        Ok(Feed { rows: rows.into_iter().collect(), next })
    }

    /// Reads whole commits until there are enough rows.
    fn feed_of_changes(
        &self,
        storage: u32,
        after: &FeedPosition,
        (settled, limit_bytes): (Timestamp, usize),
    ) -> Result<Part, StoreFailure> {
        let (mut rows, mut bytes) = (BTreeMap::new(), 0);
        let since = Timestamp(after.at.0.saturating_sub(1));
        let bounds = key_layout::changes_after(self.view.layout(), since);
        let (from, to) = as_slices(&bounds);
        let mut last = Timestamp::default();
        for pair in self.view.snapshot().scan(from, to) {
            let (key, record) = pair?;
            let changes = read_changes(&key, record);
            let (at, changes) = changes.map_err(|_| self.view.corrupt("a list of changes"))?;
            if at > settled {
                break;
            }
            if at > last && bytes >= limit_bytes {
                return Ok((rows, false));
            }
            last = at;
            let own = changes.into_iter().filter(|one| one.key.starts_with(&storage.to_be_bytes()));
            for key in own.map(|change| change.key) {
                let position = FeedPosition { at, key };
                if position <= *after {
                    continue;
                }
                let newest = self.newest(&position.key)?.filter(|newest| newest.at == at);
                if let Some(value) = newest.and_then(|newest| newest.value) {
                    bytes += weight(&value);
                    rows.insert(position, value);
                }
            }
        }
        Ok((rows, true))
    }

    /// Looks at all rows, and keeps the first ones.
    fn feed_of_rows(
        &self,
        storage: u32,
        after: &FeedPosition,
        (settled, limit_bytes): (Timestamp, usize),
    ) -> Result<Part, StoreFailure> {
        let (mut rows, mut bytes) = (BTreeMap::new(), 0);
        // The next part begins behind this one's last row, so no row may follow a dropped one.
        let mut first_dropped: Option<FeedPosition> = None;
        let (layout, all) = (self.view.layout(), Span::prefix(&storage.to_be_bytes()));
        let (first, last) = (layout.key(NOW, &all.start), layout.key(NOW, &all.end));
        let bounds = (Bound::Included(first), Bound::Excluded(last));
        let (from, to) = as_slices(&bounds);
        for pair in self.view.snapshot().scan(from, to) {
            let (key, record) = pair?;
            let version = self.version(record)?;
            let position = FeedPosition { at: version.at, key: key.slice(PREFIX_LENGTH..) };
            let Some(value) = version.value else { continue };
            let is_behind = first_dropped.as_ref().is_some_and(|dropped| position > *dropped)
                && !planted(Bug::FeedSkipsRows);
            if position <= *after || position.at > settled || is_behind {
                continue;
            }
            bytes += weight(&value);
            rows.insert(position, value);
            while bytes > limit_bytes && rows.len() > 1 {
                let (position, value) = rows.pop_last().expect("there are several rows");
                bytes -= weight(&value);
                first_dropped = Some(position);
            }
        }
        Ok((rows, first_dropped.is_none()))
    }
}

/// Memory that a row takes, about.
fn weight(value: &Bytes) -> usize {
    const FIXED: usize = 100;
    FIXED + value.len()
}
