//! Shard Copy: reads the rows of a shard with all their versions, for their move to another group.

use crate::commit::Timestamp;
use crate::garbage::collection::{read_changes, read_publication};
use crate::key_layout::{self, ASIDE, NOW, PIECES};
use crate::limits::{CLEARED_AT_ONCE, MOVED_CHANGES_MAX};
use crate::reader::{Direction, Reader};
use crate::row_counts::RowCounts;
use crate::shards::shard_command::{MovedRow, StorageCount};
use crate::span::Span;
use crate::wanted::ANNOUNCED_ROWS;
use bytes::Bytes;
use mutants::{Bug, Threshold, planted};
use std::collections::BTreeSet;
use store::{PREFIX_LENGTH, StoreFailure, as_slices};

impl Reader {
    /// Rows and pieces of a span, of about `bytes` together. Fewer mean that there are no more.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn copy(&self, span: &Span, bytes: usize) -> Result<(Vec<MovedRow>, bool), StoreFailure> {
        let (mut rows, mut weight) = (Vec::new(), 0);
        let mut newest = self.newest_with_pieces(span).peekable();
        while newest.peek().is_some() {
            let (mut keys, mut expected) = (Vec::new(), weight);
            while keys.len() < ANNOUNCED_ROWS
                && (keys.is_empty() || expected < bytes)
                && let Some((key, version)) = newest.next().transpose()?
            {
                expected += key.len() + version.size().unwrap_or(0);
                keys.push(key);
            }
            self.prefetch_versions(&keys);
            for key in keys {
                if weight >= bytes {
                    return Ok((rows, false));
                }
                if let Some(row) = self.copy_row(key)? {
                    weight += row.weight();
                    rows.push(row);
                }
            }
        }
        Ok((rows, true))
    }

    /// The last row or piece of a span that has a version here.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn last_row(&self, span: &Span) -> Result<Option<Bytes>, StoreFailure> {
        let last = |space| self.newest_in(space, span, Direction::Descending).next().transpose();
        Ok([last(NOW)?, last(PIECES)?, last(ASIDE)?]
            .into_iter()
            .flatten()
            .map(|(key, _)| key)
            .max())
    }

    /// The beginning of a span with about [`CLEARED_AT_ONCE`] versions of any rows.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn clearable(&self, span: &Span) -> Result<Span, StoreFailure> {
        let mut end = span.end.clone();
        let [now, past, pieces, aside] = key_layout::of_span(self.view.layout(), span);
        let versions = Threshold::ClearedVersions.of(CLEARED_AT_ONCE);
        let next = |bounds| {
            let (from, to) = as_slices(&bounds);
            self.view.snapshot().scan(from, to).nth(versions).transpose()
        };
        for (key, _) in [next(now)?, next(pieces)?, next(aside)?].into_iter().flatten() {
            end = end.min(key.slice(PREFIX_LENGTH..));
        }
        if let Some((key, _)) = next(past)? {
            end = end.min(key_layout::row_of_past(&key));
        }
        Threshold::ClearedVersions.crossed_if(end < span.end);
        // One row can have more.
        let first = Span::key(&span.start).end;
        Ok(Span { start: span.start.clone(), end: end.max(first).min(span.end.clone()) })
    }

    /// One row with all versions that can still be read. `None` if there is none.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn copy_row(&self, key: Bytes) -> Result<Option<MovedRow>, StoreFailure> {
        let Some(newest) = self.newest(&key)? else { return Ok(None) };
        if newest.value.is_none() && newest.at <= self.horizon() {
            return Ok(None);
        }
        let mut versions = vec![newest];
        let bounds = key_layout::past_until(self.view.layout(), &key, Timestamp(u64::MAX));
        let (from, to) = as_slices(&bounds);
        let mut past = self.view.snapshot().scan(from, to);
        while versions.last().is_some_and(|oldest| oldest.at > self.horizon())
            && let Some(pair) = past.next()
        {
            versions.push(self.version(pair?.1)?);
        }
        versions.reverse();
        // The engine's bytes may be a part of a large block.
        Ok(Some(MovedRow { key, versions }))
    }

    /// The rows of a span that were changed after a timestamp. More than [`MOVED_CHANGES_MAX`] are
    /// not all.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn changed(&self, span: &Span, after: Timestamp) -> Result<BTreeSet<Bytes>, StoreFailure> {
        let mut keys = BTreeSet::new();
        let bounds = key_layout::changes_after(self.view.layout(), after);
        let (from, to) = as_slices(&bounds);
        for pair in self.view.snapshot().scan(from, to) {
            let (key, record) = pair?;
            for storage in read_publication(&record) {
                let own = span.at_least(&storage.start).below(&storage.end);
                let rows =
                    self.newest_with_pieces(&own).filter(|_| !planted(Bug::PublicationMissed));
                for row in rows.take((MOVED_CHANGES_MAX + 1).saturating_sub(keys.len())) {
                    keys.insert(row?.0);
                }
            }
            let changes = read_changes(&key, record);
            let (_, changes) = changes.map_err(|_| self.view.corrupt("a list of changes"))?;
            keys.extend(
                changes.into_iter().map(|change| change.key).filter(|key| span.contains(key)),
            );
            if keys.len() > MOVED_CHANGES_MAX {
                break;
            }
        }
        Ok(keys)
    }

    /// Number and size of a span's rows by storage, as of the last commit.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn counts(&self, span: &Span) -> Result<Vec<StorageCount>, StoreFailure> {
        let mut counts = RowCounts::default();
        for pair in self.newest_with_pieces(span) {
            let (key, version) = pair?;
            if version.value.is_some() {
                counts.change(&key, None, version.size());
            }
        }
        Ok(counts.iter().collect())
    }
}
