//! Collection: the list of changes, and the removal of versions that no transaction can read.
//!
//! Each commit lists the rows that it changed, with the version that it replaced. Once the horizon
//! has passed a commit, those replaced versions are removed from the engine, a few at a time. So
//! are the records of deleted rows, which the list marks: no other row has to be read.
//!
//! The engine passes deleted records one by one until it merges them away. So each step goes on
//! where the last one has ended, and what is known to be removed is not looked for again.

use crate::Timestamp;
use crate::key_layout::{self, CHANGES, DECISIONS, PARTS, TRANSACTION_BYTES, changed_at};
use crate::limits::{ABANDONED_STORAGES, LONG_RECORD_BYTES, MARKED_DELETIONS_LEVEL, STORAGE_BYTES};
use crate::row_counts::storage_of;
use crate::shards::shard_table::{Place, ShardTable};
use crate::span::Span;
use crate::time_marks::TimeMark;
use crate::two_phase::participant::Decision;
use crate::version::Version;
use bytes::{BufMut, Bytes, BytesMut};
use mutants::{Bug, planted};
use std::collections::BTreeMap;
use std::ops::Bound;
use store::codec::{get_bytes, get_flags, get_u32, get_u64, put_bytes};
use store::{
    Bounds, DecodeError, EngineSnapshot, Layout, PREFIX_LENGTH, StoreFailure, WriteBatch,
    after_prefix, as_slices,
};

/// Set in the count of a list that marks its deletions.
const MARKS_DELETIONS: u32 = 1 << 31;
/// Takes the place of the count in a list that names published storages instead of rows.
const NAMES_STORAGES: u32 = 1 << 30;
const DELETED: u8 = 1;

/// A row that a commit has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Change {
    pub(crate) key: Bytes,
    /// The version before; zero if there was none.
    pub(crate) replaced: Timestamp,
    /// The commit has deleted the row, or its list does not tell.
    pub(crate) may_be_deleted: bool,
}

pub(crate) fn encode_changes(changes: &[Change], feature_level: u32) -> Bytes {
    let has_marks = feature_level >= MARKED_DELETIONS_LEVEL;
    let bytes = changes.iter().map(|change| change.key.len() + 13).sum::<usize>();
    let mut out = BytesMut::with_capacity(4 + bytes);
    let count = u32::try_from(changes.len()).expect("the changes are those of one command");
    out.put_u32(if has_marks { count | MARKS_DELETIONS } else { count });
    for change in changes {
        put_bytes(&mut out, &change.key);
        out.put_u64(change.replaced.0);
        if has_marks {
            out.put_u8(if change.may_be_deleted { DELETED } else { 0 });
        }
    }
    out.freeze()
}

/// The list of a commit that publishes ingested storages.
pub(crate) fn encode_publication<'a>(
    storages: impl Iterator<Item = &'a [u8; STORAGE_BYTES]>,
) -> Bytes {
    NAMES_STORAGES.to_be_bytes().into_iter().chain(storages.flatten().copied()).collect()
}

/// The storages that a list publishes, ascending. None if it is a list of rows.
pub(crate) fn read_publication(record: &[u8]) -> Vec<Span> {
    let storages = record.strip_prefix(&NAMES_STORAGES.to_be_bytes()).unwrap_or_default();
    let (storages, _) = storages.as_chunks::<STORAGE_BYTES>();
    // No storage has the greatest number.
    let storages = storages.iter().filter(|storage| **storage != [u8::MAX; STORAGE_BYTES]);
    storages.map(|storage| Span::prefix(storage)).collect()
}

/// The commit's timestamp, and the changes of one part. A publication has none, so a caller that
/// must learn of each new row also asks [`read_publication`].
pub(crate) fn read_changes(
    key: &[u8],
    mut record: Bytes,
) -> Result<(Timestamp, Vec<Change>), DecodeError> {
    let at = changed_at(key).ok_or(DecodeError("a list of changes has no timestamp"))?;
    let count = get_u32(&mut record)?;
    if count == NAMES_STORAGES && record.len().is_multiple_of(STORAGE_BYTES) {
        return Ok((at, Vec::new()));
    }
    let (has_marks, count) = (count & MARKS_DELETIONS != 0, count & !MARKS_DELETIONS);
    let read = |_| {
        let (key, replaced) = (get_bytes(&mut record)?, get_u64(&mut record)?);
        let may_be_deleted = !has_marks || get_flags(&mut record, DELETED)? == DELETED;
        Ok(Change { key, replaced: Timestamp(replaced), may_be_deleted })
    };
    let changes = (0..count).map(read).collect::<Result<_, DecodeError>>()?;
    if record.is_empty() { Ok((at, changes)) } else { Err(DecodeError("changes are too long")) }
}

/// How far this member has come. A restart resets it.
#[derive(Debug)]
pub(crate) struct Collection {
    /// Whether there may be something that the last round did not see.
    is_due: bool,
    round: Option<Round>,
    /// All lists of changes before this one are removed.
    next_list: (Timestamp, u32),
    /// For each storage that is being removed: the first record that may be left.
    storages: BTreeMap<[u8; STORAGE_BYTES], Bytes>,
    /// The old copies of all rows that had left by then are removed.
    left_until: Timestamp,
    /// All marks of wall time before this key are removed.
    first_mark: Bytes,
}

/// Removes everything up to one horizon.
#[derive(Debug)]
struct Round {
    horizon: Timestamp,
    /// The round goes through the engine once. It has come to this key.
    next: Bytes,
    /// The same for the pieces and deletions of old copies, which lie behind all else.
    next_piece: Bytes,
}

impl Collection {
    pub(crate) fn new() -> Collection {
        Collection {
            is_due: true,
            round: None,
            next_list: (Timestamp(0), 0),
            storages: BTreeMap::new(),
            left_until: Timestamp(0),
            first_mark: Bytes::new(),
        }
    }

    /// There may be more to remove.
    pub(crate) fn begin(&mut self) {
        self.is_due = true;
    }

    /// A list of changes was written, perhaps of an old commit.
    pub(crate) fn on_list(&mut self, at: Timestamp, part: u32) {
        self.next_list = self.next_list.min((at, part));
    }

    /// A row has arrived from another group.
    pub(crate) fn on_arrival(&mut self, key: &[u8]) {
        self.storages.remove(&storage_of(key));
    }

    /// The old copy of the rows that left at `since` can be removed.
    pub(crate) fn on_old_copy(&mut self, since: Timestamp) {
        self.left_until = self.left_until.min(Timestamp(since.0 - 1));
        (self.is_due, self.round) = (true, None);
    }

    /// Whether all lists of changes up to this timestamp are removed, with their deletions.
    pub(crate) fn has_passed(&self, at: Timestamp) -> bool {
        self.next_list.0 > at
    }

    pub(crate) fn has_work(&self) -> bool {
        self.is_due || self.round.is_some()
    }

    /// Removes what only transactions before `horizon` could read, and looks at about `budget`
    /// records.
    pub(crate) fn step(
        &mut self,
        (state, layout): (&dyn EngineSnapshot, Layout),
        (horizon, aside_until): (Timestamp, Timestamp),
        shards: &ShardTable,
        budget: usize,
    ) -> Result<WriteBatch, StoreFailure> {
        if self.round.is_none() && std::mem::take(&mut self.is_due) {
            self.round = Some(Round { horizon, next: Bytes::new(), next_piece: Bytes::new() });
        }
        let Some(Round { horizon, mut next, mut next_piece }) = self.round.take() else {
            return Ok(WriteBatch::default());
        };
        let removed = WriteBatch::default();
        let mut step = Step { state, layout, horizon, aside_until, left: budget, removed };
        // In the order of their keys.
        let is_done = self.remove_old_copies(&mut step, shards, &mut next, &mut next_piece)?
            && self.remove_lists(&mut step)?
            && step.remove_parts(&mut next)?
            && step.remove_decisions(&mut next)?
            && self.remove_time_marks(&mut step)?;
        self.round = (!is_done).then_some(Round { horizon, next, next_piece });
        Ok(step.removed)
    }

    /// Removes the rows that have moved to other groups. Returns whether all are gone, as the other
    /// steps do.
    fn remove_old_copies(
        &mut self,
        step: &mut Step<'_>,
        shards: &ShardTable,
        next: &mut Bytes,
        next_piece: &mut Bytes,
    ) -> Result<bool, StoreFailure> {
        if self.left_until >= step.horizon {
            return Ok(true);
        }
        let is_old = |place| match place {
            Place::Away { since, has_arrived, .. } => {
                has_arrived && self.left_until < since && since <= step.horizon
            }
            _ => false,
        };
        let old = shards.iter().filter(|shard| is_old(shard.place));
        let old = old.map(|shard| key_layout::of_span(step.layout, &shard.span));
        let old: Vec<[Bounds; 4]> = old.collect();
        // All newest versions have smaller keys than replaced ones.
        for space in 0..4 {
            let next = if space >= 2 { &mut *next_piece } else { &mut *next };
            for rows in &old {
                if !step.remove(rows[space].clone(), next, |_| true)? {
                    return Ok(false);
                }
            }
        }
        self.left_until = step.horizon;
        Ok(true)
    }

    /// Removes the lists of changes, with the versions that were replaced.
    fn remove_lists(&mut self, step: &mut Step<'_>) -> Result<bool, StoreFailure> {
        let (state, layout) = (step.state, step.layout);
        let corrupt =
            |_| StoreFailure::CorruptState { group: layout.group, record: "a list of changes" };
        let first = key_layout::changes(layout, self.next_list.0, self.next_list.1);
        let bounds = (Bound::Included(first), Bound::Excluded(layout.after(CHANGES)));
        let (from, to) = as_slices(&bounds);
        for pair in state.scan(from, to) {
            let (key, record) = pair?;
            let (at, changes) = read_changes(&key, record).map_err(corrupt)?;
            let is_readable = at > step.horizon && !planted(Bug::HorizonIgnored);
            if is_readable {
                break;
            }
            if step.left == 0 || !self.remove_storages(step, at, &changes)? {
                return Ok(false);
            }
            step.left = step.left.saturating_sub(changes.len());
            changes.iter().try_for_each(|change| step.remove_change(change, at))?;
            let part = key_layout::part_of_changes(&key).unwrap_or_default();
            self.next_list = (at, part.saturating_add(1));
            step.removed.delete(key);
        }
        self.next_list = self.next_list.max((Timestamp(step.horizon.0 + 1), 0));
        Ok(true)
    }

    /// Removes the marks before the horizon but the last, which shows that older times are gone.
    fn remove_time_marks(&mut self, step: &mut Step<'_>) -> Result<bool, StoreFailure> {
        let (first, end) = step.layout.space_bounds(key_layout::TIME_MARKS);
        let bounds = (first.map(|first| first.max(self.first_mark.clone())), end);
        let (from, to) = as_slices(&bounds);
        let mut last = None;
        for pair in step.state.scan(from, to) {
            let (key, record) = pair?;
            if !TimeMark::decode(record).is_ok_and(|mark| mark.clock < step.horizon) {
                break;
            }
            self.first_mark = Bytes::copy_from_slice(&key);
            let Some(earlier) = last.replace(key) else { continue };
            step.removed.delete(earlier);
            step.left = step.left.saturating_sub(1);
            if step.left == 0 {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Removes the rows of the storages that these changes give up.
    fn remove_storages(
        &mut self,
        step: &mut Step<'_>,
        at: Timestamp,
        changes: &[Change],
    ) -> Result<bool, StoreFailure> {
        let storages =
            changes.iter().filter_map(|change| step.dropped(&change.key, at).transpose());
        let storages = storages.collect::<Result<Vec<_>, _>>()?;
        for &storage in &storages {
            let next = self.storages.entry(*storage).or_default();
            for rows in key_layout::of_storage(step.layout, storage) {
                if !step.remove(rows, next, |_| true)? {
                    return Ok(false);
                }
            }
            step.removed.delete(key_layout::counts(step.layout, *storage));
        }
        storages.into_iter().for_each(|storage| drop(self.storages.remove(storage)));
        Ok(true)
    }
}

/// The storage that a row gives up, if this is the key of such a row.
fn abandoned(key: &[u8]) -> Option<&[u8; STORAGE_BYTES]> {
    let (of, storage) = key.split_first_chunk::<STORAGE_BYTES>()?;
    storage.try_into().ok().filter(|_| *of == ABANDONED_STORAGES.to_be_bytes())
}

struct Step<'a> {
    state: &'a dyn EngineSnapshot,
    layout: Layout,
    horizon: Timestamp,
    aside_until: Timestamp,
    /// How many records it may still look at.
    left: usize,
    removed: WriteBatch,
}

impl Step<'_> {
    /// Removes the version that a commit has replaced, and the record of its deletion.
    fn remove_change(&mut self, change: &Change, at: Timestamp) -> Result<(), StoreFailure> {
        let (layout, key) = (self.layout, &change.key);
        if change.replaced > Timestamp(0) {
            self.removed.delete(key_layout::past(layout, key, change.replaced));
        }
        let corrupt = |_| StoreFailure::CorruptState { group: layout.group, record: "a row" };
        // A deleted row may have been written again since.
        let is_gone = |place: &Bytes| -> Result<bool, StoreFailure> {
            let newest = Version::found(key, self.state.get(place)?).map_err(corrupt)?;
            Ok(newest.is_some_and(|newest| newest.at == at && newest.value.is_none()))
        };
        let now = || key_layout::now(layout, key);
        if at <= self.aside_until && change.may_go_aside() {
            let aside = key_layout::aside(layout, key);
            if is_gone(&aside)? {
                self.removed.delete(aside);
                return Ok(());
            }
        }
        if (change.may_be_deleted && is_gone(&now())?) || self.dropped(key, at)?.is_some() {
            self.removed.delete(now());
        }
        Ok(())
    }

    /// The storage that a commit has given up with this row, unless a repair has undone that.
    fn dropped<'k>(
        &self,
        key: &'k [u8],
        at: Timestamp,
    ) -> Result<Option<&'k [u8; STORAGE_BYTES]>, StoreFailure> {
        let Some(storage) = abandoned(key) else { return Ok(None) };
        let corrupt = |_| StoreFailure::CorruptState { group: self.layout.group, record: "a row" };
        let newest = self.state.get(&key_layout::now(self.layout, key))?;
        let newest = Version::found(key, newest).map_err(corrupt)?;
        let is_revoked = newest.is_some_and(|newest| newest.value.is_none() || newest.at > at);
        Ok((!is_revoked || planted(Bug::RevokedDropCollected)).then_some(storage))
    }

    /// Whether there was room to look at this record.
    fn takes(&mut self, record: &Bytes) -> bool {
        let has_room = self.left > 0;
        self.left = self.left.saturating_sub(1 + record.len() / LONG_RECORD_BYTES);
        has_room
    }

    /// Goes through some records, from `next` on, and removes old ones. Returns whether it has come
    /// to their end.
    fn remove(
        &mut self,
        (first, end): Bounds,
        next: &mut Bytes,
        is_old: impl Fn(Bytes) -> bool,
    ) -> Result<bool, StoreFailure> {
        let bounds = (first.map(|first| first.max(next.clone())), end);
        let (from, to) = as_slices(&bounds);
        for pair in self.state.scan(from, to) {
            let (key, record) = pair?;
            if !self.takes(&record) {
                *next = key;
                return Ok(false);
            }
            if is_old(record) {
                self.removed.delete(key);
            }
        }
        if let (_, Bound::Excluded(end)) = bounds {
            *next = end.max(std::mem::take(next));
        }
        Ok(true)
    }

    /// Removes parts whose transaction never committed.
    fn remove_parts(&mut self, next: &mut Bytes) -> Result<bool, StoreFailure> {
        let (first, end) = (self.layout.prefix(PARTS, 0).freeze(), self.layout.after(PARTS));
        *next = first.max(std::mem::take(next));
        while self.left > 0 {
            let mut parts = self.state.scan(Bound::Included(&next[..]), Bound::Excluded(&end));
            let Some((key, mut record)) = parts.next().transpose()? else {
                *next = end.max(std::mem::take(next));
                return Ok(true);
            };
            self.takes(&record);
            if get_u64(&mut record).is_ok_and(|at| at <= self.horizon.0) {
                *next = Span::key(&key).end;
                self.removed.delete(key);
            } else {
                // The transaction's other parts are about as young, and all of them are large.
                *next = after_prefix(&key[..PREFIX_LENGTH + TRANSACTION_BYTES]);
            }
        }
        Ok(false)
    }

    /// Removes aborted transactions that are too old to be prepared again.
    fn remove_decisions(&mut self, next: &mut Bytes) -> Result<bool, StoreFailure> {
        let horizon = self.horizon;
        let is_old = |record| Decision::decode(record).is_ok_and(|one| one.is_old(horizon));
        self.remove(self.layout.space_bounds(DECISIONS), next, is_old)
    }
}
