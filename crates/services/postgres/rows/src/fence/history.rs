//! Reads the commits that a repair takes back, and the values from before them.

use crate::commit::{Timestamp, Write};
use crate::garbage::collection::{read_changes, read_publication};
use crate::key_layout;
use crate::limits::{STAGED_BYTES, STAGED_KEYS, STORAGE_BYTES};
use crate::reader::Reader;
use crate::span::Span;
use bytes::Bytes;
use mutants::Threshold;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use store::{StoreFailure, as_slices};

/// Rows that a commit has changed.
pub struct ChangeList {
    pub at: Timestamp,
    pub keys: Vec<Bytes>,
}

/// Passes the changes between two timestamps in a fenced group without stages.
pub struct Rollback {
    until: Timestamp,
    end: Timestamp,
    /// Timestamp and part of the next list, and how many of its rows were passed.
    next: Option<(Timestamp, u32, usize)>,
    /// The storages that the passed lists have published. They had no rows before that.
    published: BTreeSet<Bytes>,
    /// What is still to be passed of these, with the timestamp of each commit.
    unpassed: Vec<(Timestamp, Span)>,
}

impl Rollback {
    /// Commits after `until` and before `end` are taken back.
    #[must_use]
    pub fn new(until: Timestamp, end: Timestamp) -> Rollback {
        let next = Some((Timestamp(until.0 + 1), 0, 0));
        Rollback { until, end, next, published: BTreeSet::new(), unpassed: Vec::new() }
    }

    #[must_use]
    pub fn is_done(&self) -> bool {
        self.next.is_none() && self.unpassed.is_empty()
    }

    /// The next changes of the chosen rows, and one entry's worth of writes that undo them.
    ///
    /// # Errors
    /// If the engine fails.
    pub fn advance(
        &mut self,
        reader: &Reader,
        is_chosen: &dyn Fn(&Bytes) -> bool,
    ) -> Result<(Vec<ChangeList>, Vec<Write>), StoreFailure> {
        if let Some((at, rest)) = self.unpassed.pop() {
            return self.pass_published(reader, (at, rest), is_chosen);
        }
        let Some((at, part, mut passed)) = self.next.take() else { return Ok(Default::default()) };
        let key_of = |at, part| key_layout::changes(reader.view.layout(), at, part);
        let bounds = (Bound::Included(key_of(at, part)), Bound::Excluded(key_of(self.end, 0)));
        let (from, to) = as_slices(&bounds);
        let (mut lists, mut writes) = (Vec::new(), BTreeMap::new());
        let (mut rows, mut bytes) = (0, 0);
        for pair in reader.view.snapshot().scan(from, to) {
            let (key, record) = pair?;
            let published = read_publication(&record);
            let changes = read_changes(&key, record);
            let (at, changes) = changes.map_err(|_| reader.corrupt("a list of changes"))?;
            self.published.extend(published.iter().map(|storage| storage.start.clone()));
            self.unpassed.extend(published.into_iter().map(|storage| (at, storage)));
            let mut keys = Vec::new();
            for (place, change) in changes.into_iter().enumerate().skip(passed) {
                if Threshold::StagedKeys.is_reached(rows, STAGED_KEYS) || bytes >= STAGED_BYTES {
                    self.next = key_layout::part_of_changes(&key).map(|part| (at, part, place));
                    break;
                }
                rows += 1;
                if !is_chosen(&change.key) {
                    continue;
                }
                // One write undoes all changes of a row.
                if change.replaced <= self.until
                    && !change
                        .key
                        .get(..STORAGE_BYTES)
                        .is_some_and(|it| self.published.contains(it))
                    && let Some(write) = self.undo(reader, &change.key)?
                {
                    bytes += write.weight();
                    writes.insert(change.key.clone(), write);
                }
                keys.push(change.key);
            }
            lists.push(ChangeList { at, keys });
            passed = 0;
            if self.next.is_some() {
                break;
            }
        }
        Ok((lists, writes.into_values().collect()))
    }

    /// The next chosen rows of a published storage, and the writes that delete them.
    fn pass_published(
        &mut self,
        reader: &Reader,
        (at, rest): (Timestamp, Span),
        is_chosen: &dyn Fn(&Bytes) -> bool,
    ) -> Result<(Vec<ChangeList>, Vec<Write>), StoreFailure> {
        let (mut keys, mut writes, mut bytes) = (Vec::new(), Vec::new(), 0);
        for (rows, pair) in reader.newest_with_pieces(&rest).enumerate() {
            let (key, newest) = pair?;
            if Threshold::StagedKeys.is_reached(rows, STAGED_KEYS) || bytes >= STAGED_BYTES {
                self.unpassed.push((at, rest.at_least(&key)));
                break;
            }
            if newest.value.is_some() && is_chosen(&key) {
                bytes += key.len() + newest.size().unwrap_or(0);
                // The lists of later commits name the other rows.
                keys.extend(newest.is_ingested.then(|| key.clone()));
                writes.push(Write { key, value: None });
            }
        }
        Ok((vec![ChangeList { at, keys }], writes))
    }

    /// `None` if the row has its old value.
    fn undo(&self, reader: &Reader, key: &Bytes) -> Result<Option<Write>, StoreFailure> {
        let Some(newest) = reader.newest(key)? else { return Ok(None) };
        let value = reader.seen(key, newest.clone(), self.until)?;
        Ok((value != newest.value).then(|| Write { key: key.clone(), value }))
    }
}
