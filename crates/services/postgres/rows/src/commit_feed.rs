//! Commit Feed: the rows of one storage in the order of their commits.
//!
//! A follower of the feed misses none and meets none twice. It reads the lists of changes; where
//! the horizon has passed those, it looks at all rows of the storage. Rows that were deleted or
//! written again since have no place in the feed.

use crate::collection::read_changes;
use crate::commit::Timestamp;
use crate::key_layout;
use crate::limits::STORAGE_BYTES;
use crate::reader::{Direction, Reader};
use crate::span::Span;
use bytes::Bytes;
use mutants::{Bug, Threshold, planted};
use std::collections::BTreeMap;
use store::{StoreFailure, as_slices};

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

    /// Reads whole commits until there are enough rows, but only the beginning of a large one.
    fn feed_of_changes(
        &self,
        storage: u32,
        after: &FeedPosition,
        (settled, limit_bytes): (Timestamp, usize),
    ) -> Result<Part, StoreFailure> {
        let mut first = FirstRows::new(limit_bytes.saturating_mul(2));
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
            let is_full = first.bytes >= limit_bytes || first.first_dropped.is_some();
            if at > last && is_full && !first.rows.is_empty() {
                return Ok((first.rows, false));
            }
            last = at;
            let own = changes.into_iter().filter(|one| one.key.starts_with(&storage.to_be_bytes()));
            for key in own.map(|change| change.key) {
                let position = FeedPosition { at, key };
                if position <= *after || first.is_behind(&position) {
                    continue;
                }
                let newest = self.newest(&position.key)?.filter(|newest| newest.at == at);
                if let Some(value) = newest.and_then(|newest| newest.value) {
                    first.add(position, value);
                }
            }
        }
        Ok(first.into_part())
    }

    /// Looks at all rows, and keeps the first ones.
    fn feed_of_rows(
        &self,
        storage: u32,
        after: &FeedPosition,
        (settled, limit_bytes): (Timestamp, usize),
    ) -> Result<Part, StoreFailure> {
        let mut first = FirstRows::new(limit_bytes);
        let all = Span::prefix(&storage.to_be_bytes());
        for pair in self.newest_versions(&all, Direction::Ascending) {
            let (key, version) = pair?;
            let position = FeedPosition { at: version.at, key };
            let Some(value) = version.value else { continue };
            let is_behind = first.is_behind(&position) && !planted(Bug::FeedSkipsRows);
            if position > *after && position.at <= settled && !is_behind {
                first.add(position, value);
            }
        }
        Ok(first.into_part())
    }
}

/// The first of some rows that come in any order.
struct FirstRows {
    rows: BTreeMap<FeedPosition, Bytes>,
    bytes: usize,
    limit_bytes: usize,
    first_dropped: Option<FeedPosition>,
}

impl FirstRows {
    fn new(limit_bytes: usize) -> FirstRows {
        FirstRows { rows: BTreeMap::new(), bytes: 0, limit_bytes, first_dropped: None }
    }

    /// The next part begins behind this one's last row, so no row may follow a dropped one.
    fn is_behind(&self, position: &FeedPosition) -> bool {
        self.first_dropped.as_ref().is_some_and(|dropped| position > dropped)
    }

    fn add(&mut self, position: FeedPosition, value: Bytes) {
        self.bytes += weight(&value);
        self.rows.insert(position, value);
        while self.bytes > self.limit_bytes && self.rows.len() > 1 {
            let (position, value) = self.rows.pop_last().expect("there are several rows");
            self.bytes -= weight(&value);
            self.first_dropped = Some(position);
        }
    }

    fn into_part(self) -> Part {
        (self.rows, self.first_dropped.is_none())
    }
}

/// Memory that a row takes, about.
fn weight(value: &Bytes) -> usize {
    const FIXED: usize = 100;
    FIXED + value.len()
}
