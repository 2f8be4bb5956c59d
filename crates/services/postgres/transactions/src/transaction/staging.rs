//! Staging: a large transaction gives up its bulk, and keeps the rest for its last entry.

use std::iter::Peekable;
use std::sync::Arc;

use bytes::Bytes;
use mutants::{Bug, Threshold, planted};
use sql_rows::limits::{FIXED_STORAGES, INGESTION_LEVEL, STAGED_BYTES, STAGED_KEYS};
use sql_rows::{Intent, Read, Span, StagedKey, Timestamp};

use super::Transaction;
use super::block::Record;
use super::key_reads::since;
use super::runs::Frozen;
use crate::reserved_rows::storage_of;
use crate::spill::SpillError;
use crate::{Bulk, KeyStream, NewStorages, SortedKeys};

/// The outbox's effects and the notifications. A transaction can have any number of them.
pub const OUTBOX_STORAGES: [u32; 5] = [2, 6, 7, 11, 14];

struct BulkKeys {
    writes: Frozen,
    reads: Frozen,
    /// Sorted. A key that was only read need not travel if one of these covers it.
    ranges: Vec<Read>,
    /// For a planted bug.
    renewed: Option<Timestamp>,
}

/// Stands for the keys of a transaction whose temporary file has failed. It cannot be staged.
struct Unreadable(SpillError);

impl Transaction {
    /// What has to be staged before [`Transaction::commit`], which then gives the rest: the rows of
    /// fixed and local storages. `None` if that one command will do.
    ///
    /// Even then it may be [sealed](Transaction::is_sealed).
    pub fn take_bulk(&mut self) -> Option<Bulk> {
        self.is_ending = true;
        let is_spilled = self.is_spilled();
        let keys = self.writes.keys_in_memory() + self.key_reads.keys_in_memory();
        let may_be_large = is_spilled
            || self.failure.get().is_some()
            || keys > Threshold::StagedKeys.of(STAGED_KEYS)
            || self.held_bytes() > STAGED_BYTES;
        if !self.may_stage || self.is_sealed || !may_be_large {
            return None;
        }
        self.split(is_spilled).unwrap_or_else(|failure| {
            (self.writes, self.key_reads) = Default::default();
            self.is_sealed = true;
            let keys = Arc::new(Unreadable(failure));
            Some(Bulk { keys, ranges: Vec::new(), new_storages: NewStorages::default() })
        })
    }

    /// Whether [`Transaction::take_bulk`] has changed it. Then it can only commit or end: it goes
    /// back to no savepoint, and forgets no reads.
    pub fn is_sealed(&self) -> bool {
        self.is_sealed
    }

    fn split(&mut self, is_spilled: bool) -> Result<Option<Bulk>, SpillError> {
        if let Some(failure) = self.failure.get() {
            return Err(failure.clone());
        }
        let local = self.local.clone();
        let is_bulk = |storage: u32| {
            !local.contains(&storage)
                && (storage >= FIXED_STORAGES || OUTBOX_STORAGES.contains(&storage))
        };
        let ranges = self.reads.clone().into_reads([]).into_iter();
        let ranges = ranges.filter(|read| !local.contains(&storage_of(&read.span.start)));
        let (mut ranges, rest): (Vec<_>, _) =
            ranges.partition(|read| is_bulk(storage_of(&read.span.start)));
        let renewed = planted(Bug::ReadsRenewed).then(|| self.snapshot.timestamp());
        ranges.iter_mut().for_each(|read| read.since = renewed.unwrap_or(read.since));
        let (writes, reads) = (self.writes.freeze(is_bulk), self.key_reads.freeze(is_bulk));
        let keys = Arc::new(BulkKeys { writes, reads, ranges: ranges.clone(), renewed });
        let is_large = is_large(Arc::clone(&keys).within(&everything()))?;
        if !is_large && !is_spilled {
            return Ok(None);
        }
        // Few keys that were written very often return to memory.
        let stays = |storage| !is_large || !is_bulk(storage);
        let (writes, reads) = (self.writes.freeze(stays), self.key_reads.freeze(stays));
        (self.writes, self.key_reads, self.is_sealed) = (<_>::default(), <_>::default(), true);
        let mut is_shared = keys.writes.within(&everything()).next().transpose()?.is_some();
        for write in writes.within(&everything()).latest() {
            let Record { key, value, .. } = write?;
            is_shared |= !local.contains(&storage_of(&key));
            self.writes.write(key, value);
        }
        for read in reads.within(&everything()) {
            let read = read?;
            if !keys.is_covered(&read.key, since(&read)) {
                self.key_reads.note(&read.key, since(&read));
            }
        }
        if !is_large {
            return Ok(None);
        }
        self.reads = Default::default();
        rest.into_iter().for_each(|read| self.reads.note(read.span, read.since));
        let may_ingest = self.feature_level() >= INGESTION_LEVEL;
        let numbers = if may_ingest { self.new_storages.clone() } else { Vec::new() };
        let new_storages = NewStorages { numbers, since: self.timestamp() };
        Ok(is_shared.then_some(Bulk { keys, ranges, new_storages }))
    }
}

/// No storage has the greatest number.
fn everything() -> Span {
    Span { start: Bytes::new(), end: Bytes::from_static(&[0xff; 16]) }
}

/// Whether the keys need more than one entry.
fn is_large(keys: KeyStream) -> Result<bool, SpillError> {
    let mut bytes = 0;
    for (before, key) in keys.enumerate() {
        bytes += key?.weight();
        if Threshold::StagedKeys.is_exceeded(before + 1, STAGED_KEYS) || bytes > STAGED_BYTES {
            return Ok(true);
        }
    }
    Ok(false)
}

impl BulkKeys {
    fn next(
        &self,
        writes: &mut Peekable<impl Iterator<Item = Result<Record, SpillError>>>,
        reads: &mut Peekable<impl Iterator<Item = Result<Record, SpillError>>>,
    ) -> Result<Option<StagedKey>, SpillError> {
        loop {
            let is_written = match (writes.peek(), reads.peek()) {
                (None, None) => return Ok(None),
                (Some(Ok(write)), Some(Ok(read))) => write.key <= read.key,
                (write, read) => write.is_some() && !matches!(read, Some(Err(_))),
            };
            let next = if is_written { writes.next() } else { reads.next() };
            let Some(first) = next.transpose()? else { return Ok(None) };
            let mut least = (!is_written).then(|| since(&first));
            while let Some(read) =
                reads.next_if(|one| !matches!(one, Ok(one) if one.key != first.key))
            {
                let read = since(&read?);
                least = Some(least.map_or(read, |least| least.min(read)));
            }
            let intent = match (is_written, least) {
                (true, _) => first.value.map_or(Intent::Delete, Intent::Put),
                (false, Some(since)) if self.is_covered(&first.key, since) => continue,
                (false, _) => Intent::Read,
            };
            let since = least.map(|least| self.renewed.unwrap_or(least));
            return Ok(Some(StagedKey { key: first.key, since, intent }));
        }
    }

    /// Asks only the last range that begins before the key.
    fn is_covered(&self, key: &Bytes, since: Timestamp) -> bool {
        let before = &self.ranges[..self.ranges.partition_point(|read| read.span.start <= key)];
        before.last().is_some_and(|read| read.span.contains(key) && read.since <= since)
    }
}

impl SortedKeys for BulkKeys {
    fn within(self: Arc<Self>, span: &Span) -> KeyStream {
        let mut writes = self.writes.within(span).latest().peekable();
        let mut reads = self.reads.within(span).peekable();
        Box::new(std::iter::from_fn(move || self.next(&mut writes, &mut reads).transpose()))
    }
}

impl SortedKeys for Unreadable {
    fn within(self: Arc<Self>, _: &Span) -> KeyStream {
        Box::new(std::iter::once(Err(self.0.clone())))
    }
}
