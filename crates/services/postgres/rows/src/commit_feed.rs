//! Commit Feed: the rows of one storage in the order of their commits.
//!
//! A follower of the feed misses none and meets none twice. It reads the lists of changes; where
//! the horizon has passed those, it looks at all rows of the storage. Rows that were deleted or
//! written again since have no place in the feed. One such look finds many parts (`Lookahead`).

use crate::commit::Timestamp;
use crate::garbage::collection::read_changes;
use crate::key_layout::{self, NOW};
use crate::limits::STORAGE_BYTES;
use crate::reader::{Direction, Reader};
use crate::span::Span;
use bytes::Bytes;
use mutants::{Bug, Threshold, planted};
use std::collections::{BTreeMap, BTreeSet};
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

/// Most runs in a [`Lookahead`], which then takes about 50 MB.
const RUNS_MAX: usize = 300_000;

/// Where the next parts of a feed are, as the last look at all rows has found them. With it, a
/// backlog behind the horizon takes one such look for every 300,000 commits, whatever their size.
#[derive(Debug, Default)]
pub struct Lookahead {
    /// Invariant: the runs cover all rows between this position and the end of the last run.
    from: FeedPosition,
    /// Neighbouring rows of one commit: the first one, and the key of the last one.
    runs: BTreeSet<(FeedPosition, Bytes)>,
}

impl Lookahead {
    /// Keeps the earliest runs.
    fn add(&mut self, run: (FeedPosition, Bytes)) {
        self.runs.insert(run);
        if self.runs.len() > RUNS_MAX {
            self.runs.pop_last();
        }
    }
}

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
        self.follow_feed(storage, after, limit_bytes, &mut Lookahead::default())
    }

    /// The same as [`Reader::feed`], for a follower that keeps a [`Lookahead`] between its calls.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn follow_feed(
        &self,
        storage: u32,
        after: &FeedPosition,
        limit_bytes: usize,
        ahead: &mut Lookahead,
    ) -> Result<Feed, StoreFailure> {
        let settled = self.settled(&Span::prefix(&storage.to_be_bytes()))?;
        let end = FeedPosition { at: settled, key: END }.max(after.clone());
        if end == *after || self.count(storage)?.rows == 0 {
            return Ok(Feed { rows: Vec::new(), next: end });
        }
        let limit_bytes = Threshold::FeedBytes.of(limit_bytes);
        let (rows, is_whole) = if after.at > self.horizon() {
            self.feed_of_changes(storage, after, (settled, limit_bytes))?
        } else if let Some(rows) = self.feed_of_runs(after, limit_bytes, ahead)? {
            (rows, false)
        } else {
            self.feed_of_rows(storage, after, (settled, limit_bytes), ahead)?
        };
        if is_whole {
            ahead.runs.clear();
        }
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

    /// The next part, if the known runs reach beyond it.
    fn feed_of_runs(
        &self,
        after: &FeedPosition,
        limit_bytes: usize,
        ahead: &mut Lookahead,
    ) -> Result<Option<BTreeMap<FeedPosition, Bytes>>, StoreFailure> {
        if *after < ahead.from {
            return Ok(None);
        }
        ahead.from = after.clone();
        let is_passed =
            |(first, last): &(FeedPosition, Bytes)| (first.at, last) <= (after.at, &after.key);
        while ahead.runs.first().is_some_and(is_passed) {
            ahead.runs.pop_first();
        }
        let mut part = FirstRows::new(limit_bytes);
        for (first, last) in &ahead.runs {
            let span = Span { start: first.max(after).key.clone(), end: Span::key(last).end };
            for pair in self.newest_in(NOW, &span, Direction::Ascending) {
                let (key, version) = pair?;
                let position = FeedPosition { at: version.at, key };
                let is_of_run = position.at == first.at && position > *after;
                let Some(value) = version.value.filter(|_| is_of_run) else { continue };
                part.add(position, value);
                if part.first_dropped.is_some() {
                    return Ok(Some(part.rows));
                }
            }
        }
        Ok(None)
    }

    /// Looks at all rows, keeps the first ones, and notes where the others are.
    fn feed_of_rows(
        &self,
        storage: u32,
        after: &FeedPosition,
        (settled, limit_bytes): (Timestamp, usize),
        ahead: &mut Lookahead,
    ) -> Result<Part, StoreFailure> {
        let mut first = FirstRows::new(limit_bytes);
        let mut found = Lookahead { from: after.clone(), runs: BTreeSet::new() };
        let mut run: Option<(FeedPosition, Bytes)> = None;
        let all = Span::prefix(&storage.to_be_bytes());
        for pair in self.newest_in(NOW, &all, Direction::Ascending) {
            let (key, version) = pair?;
            let position = FeedPosition { at: version.at, key };
            let Some(value) = version.value else { continue };
            if position <= *after || position.at > settled {
                continue;
            }
            match run.as_mut().filter(|(first, _)| first.at == position.at) {
                Some((_, last)) => last.clone_from(&position.key),
                None => {
                    let ended = run.replace((position.clone(), position.key.clone()));
                    ended.into_iter().for_each(|ended| found.add(ended));
                }
            }
            if !first.is_behind(&position) || planted(Bug::FeedSkipsRows) {
                first.add(position, value);
            }
        }
        run.into_iter().for_each(|last| found.add(last));
        *ahead = found;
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
