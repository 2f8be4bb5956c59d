//! Temporary relations: tables, views and sequences that only one session has.
//!
//! Their numbers lie in a range of their own, and so do the keys of their rows and descriptors. An
//! open transaction treats these rows as all others. When it commits, they stay with the session.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use sql_rows::{Commit, PackedRows, RowCount, Span, Timestamp, Write};
use sql_transactions::{
    Direction, Row, RowSnapshot, SequenceRow, SequenceState, SnapshotScope, Unready,
};

use crate::catalog::{Catalog, OnCommit, Relation, Sequence, next_temporary_root, storage_prefix};

/// Numbers of temporary relations, and so of the storages of their rows. No other relation may
/// have one.
pub(crate) const NUMBERS: Range<u32> = 0x1800_0000..0x1c00_0000;
/// Storages of descriptors, of sequences, and of the numbers of storages that nothing uses.
const DESCRIPTORS: u32 = NUMBERS.start;
const SEQUENCES: u32 = NUMBERS.start + 1;
const ABANDONED: u32 = NUMBERS.start + 2;
/// The schema that they are in.
pub(crate) const SCHEMA: u32 = NUMBERS.start + 8;
pub(crate) const FIRST_NUMBER: u32 = NUMBERS.start + 16;

pub(crate) fn is_number(oid: u32) -> bool {
    NUMBERS.contains(&oid)
}

/// Whether this is the key of a row that only the session has.
pub(crate) fn is_key(key: &[u8]) -> bool {
    storage_of(key).is_some_and(is_number)
}

fn storage_of(key: &[u8]) -> Option<u32> {
    key.first_chunk().map(|first| u32::from_be_bytes(*first))
}

fn key(storage: u32, number: u32) -> Bytes {
    let mut key = storage_prefix(storage);
    key.extend_from_slice(&number.to_be_bytes());
    key.into()
}

/// The row that changes with every change of a temporary relation.
pub(crate) fn root_key() -> Bytes {
    key(DESCRIPTORS, 0)
}

pub(crate) fn descriptor_key(oid: u32) -> Bytes {
    key(DESCRIPTORS, oid)
}

/// All descriptors.
pub(crate) fn descriptors() -> Span {
    Span { start: key(DESCRIPTORS, 1), end: key(SEQUENCES, 0) }
}

pub(crate) fn sequence_key(oid: u32) -> Bytes {
    key(SEQUENCES, oid)
}

/// Has the rows of a storage deleted once the transaction has committed.
pub(crate) fn abandoned_key(storage: u32) -> Bytes {
    key(ABANDONED, storage)
}

type Rows = BTreeMap<Bytes, Bytes>;

/// What a session keeps between its transactions.
#[derive(Default)]
pub(crate) struct TemporaryRows {
    rows: Arc<Rows>,
    bytes: usize,
    /// What sequences have reached, whatever became of the transactions that asked.
    sequences: BTreeMap<u32, SequenceState>,
    /// Written by a transaction that is being committed.
    pending: Vec<Write>,
}

impl TemporaryRows {
    pub(crate) fn is_empty(&self) -> bool {
        self.rows.is_empty()
    }

    /// Memory that they take, about.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// The snapshot with the rows of this session.
    pub(crate) fn seen_with(&self, shared: Arc<dyn RowSnapshot>) -> Arc<dyn RowSnapshot> {
        // A snapshot of fewer groups would look for these keys in the first one.
        match self.rows.is_empty() && shared.scope() == SnapshotScope::Cluster {
            true => shared,
            false => Arc::new(SessionSnapshot { shared, rows: self.rows.clone() }),
        }
    }

    /// Takes what belongs to the session out of a commit.
    pub(crate) fn take_from(&mut self, mut commit: Commit) -> Commit {
        let is_own = |write: &Write| is_key(&write.key);
        if commit.writes.iter().any(is_own) {
            (self.pending, commit.writes) = commit.writes.into_iter().partition(is_own);
        }
        commit.reads.retain(|read| !is_key(&read.span.start));
        commit
    }

    pub(crate) fn sequence(&self, oid: u32, sequence: &Sequence) -> SequenceState {
        let reached = self.sequences.get(&oid).copied();
        reached.unwrap_or_else(|| SequenceRow::initial(sequence.start).state)
    }

    pub(crate) fn set_sequence(&mut self, oid: u32, state: SequenceState) {
        self.sequences.insert(oid, state);
    }

    /// The writes of descriptors and their root that wait for the commit.
    pub(crate) fn pending_descriptors(&self) -> Vec<Write> {
        let is_descriptor = |write: &&Write| storage_of(&write.key) == Some(DESCRIPTORS);
        self.pending.iter().filter(is_descriptor).cloned().collect()
    }

    pub(crate) fn forget_pending(&mut self) {
        self.pending.clear();
    }

    /// The transaction has committed. Does what its tables say for this moment.
    pub(crate) fn keep_pending(&mut self, catalog: &Catalog) {
        if self.pending.is_empty() {
            return;
        }
        for Write { key, value } in std::mem::take(&mut self.pending) {
            let number = storage_of(&key[size_of::<u32>()..]).unwrap_or(0);
            match (storage_of(&key), value) {
                (Some(ABANDONED), _) => self.clear(number),
                (Some(SEQUENCES), Some(value)) => {
                    let state = SequenceRow::decode(value).ok().map(|row| row.state);
                    self.sequences.extend(state.map(|state| (number, state)));
                }
                (Some(SEQUENCES), None) => {}
                (_, Some(value)) => self.put(key, value),
                (_, None) => self.remove(&key),
            }
        }
        let own = catalog.relations.range(NUMBERS).map(|(_, relation)| relation);
        for relation in own.filter(|relation| relation.on_commit.is_some()) {
            self.end_of_transaction(catalog, relation, relation.on_commit == Some(OnCommit::Drop));
        }
    }

    fn end_of_transaction(&mut self, catalog: &Catalog, table: &Relation, drops: bool) {
        let indexes = table.stored_indexes().map(|index| index.storage);
        let storages = std::iter::once(table.storage).chain(table.witness).chain(indexes);
        storages.for_each(|storage| self.clear(storage));
        if !drops {
            return;
        }
        for partition in catalog.partitions_of(table.oid) {
            self.end_of_transaction(catalog, &partition, true);
        }
        self.remove(&descriptor_key(table.oid));
        let owned = catalog.sequences_of(table.oid);
        owned.for_each(|sequence| self.remove(&descriptor_key(sequence.oid)));
        // So that the session reads its descriptors again.
        self.put(root_key(), next_temporary_root(catalog));
    }

    fn put(&mut self, key: Bytes, value: Bytes) {
        self.bytes += key.len() + value.len() + ROW_BYTES;
        if let Some(before) = Arc::make_mut(&mut self.rows).insert(key.clone(), value) {
            self.bytes -= key.len() + before.len() + ROW_BYTES;
        }
    }

    fn remove(&mut self, key: &Bytes) {
        if let Some(before) = Arc::make_mut(&mut self.rows).remove(key) {
            self.bytes -= key.len() + before.len() + ROW_BYTES;
        }
    }

    fn clear(&mut self, storage: u32) {
        let Span { start, end } = Span::prefix(&storage_prefix(storage));
        let keys: Vec<Bytes> = self.rows.range(start..end).map(|(key, _)| key.clone()).collect();
        keys.iter().for_each(|key| self.remove(key));
    }
}

/// Memory of a row besides its key and value, about.
const ROW_BYTES: usize = 96;

/// What a session sees that has rows of its own.
struct SessionSnapshot {
    shared: Arc<dyn RowSnapshot>,
    rows: Arc<Rows>,
}

impl RowSnapshot for SessionSnapshot {
    fn timestamp(&self) -> Timestamp {
        self.shared.timestamp()
    }

    fn feature_level(&self) -> u32 {
        self.shared.feature_level()
    }

    fn scope(&self) -> SnapshotScope {
        self.shared.scope()
    }

    fn shared_since(&self) -> Option<Timestamp> {
        self.shared.shared_since()
    }

    fn with_newer_shared_rows(&self, read: &mut dyn FnMut(Arc<dyn RowSnapshot>)) {
        self.shared.with_newer_shared_rows(read);
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Unready> {
        match is_key(key) {
            true => Ok(self.rows.get(key).cloned()),
            false => self.shared.get(key),
        }
    }

    fn get_sorted(&self, keys: &[&[u8]], bytes_max: usize) -> Result<PackedRows, Unready> {
        if !keys.first().is_some_and(|key| is_key(key)) {
            return self.shared.get_sorted(keys, bytes_max);
        }
        // The session has these rows in memory anyway.
        let rows = keys.iter().filter_map(|key| self.rows.get_key_value(*key));
        Ok(Vec::from_iter(rows.map(|(key, value)| (key.clone(), value.clone()))).into())
    }

    fn scan(&self, span: &Span, direction: Direction, limit: usize) -> Result<Vec<Row>, Unready> {
        if !is_key(&span.start) {
            return self.shared.scan(span, direction, limit);
        }
        let rows = self.rows.range(span.start.clone()..span.end.clone());
        let row = |(key, value): (&Bytes, &Bytes)| (key.clone(), value.clone());
        Ok(match direction {
            Direction::Ascending => rows.take(limit).map(row).collect(),
            Direction::Descending => rows.rev().take(limit).map(row).collect(),
        })
    }

    fn scan_packed(
        &self,
        span: &Span,
        direction: Direction,
        limit: usize,
    ) -> Result<PackedRows, Unready> {
        match is_key(&span.start) {
            true => self.scan(span, direction, limit).map(PackedRows::from),
            false => self.shared.scan_packed(span, direction, limit),
        }
    }

    fn written_at(&self, key: &[u8]) -> Result<Option<Timestamp>, Unready> {
        self.shared.written_at(key)
    }

    fn places(&self, span: &Span) -> Result<Vec<(Span, u32)>, Unready> {
        match is_key(&span.start) {
            true => Ok(vec![(span.clone(), 0)]),
            false => self.shared.places(span),
        }
    }

    fn is_remote(&self, span: Option<&Span>) -> bool {
        !span.is_some_and(|span| is_key(&span.start)) && self.shared.is_remote(span)
    }

    fn check_thread(&self, key: Option<&[u8]>) -> Result<(), Unready> {
        if key.is_some_and(is_key) { Ok(()) } else { self.shared.check_thread(key) }
    }

    fn piece_keys(&self, span: &Span, limit: usize) -> Result<Vec<Bytes>, Unready> {
        if is_key(&span.start) { Ok(Vec::new()) } else { self.shared.piece_keys(span, limit) }
    }

    fn prefetch(&self, spans: &[Span], direction: Direction, limit: usize) {
        if !spans.iter().any(|span| is_key(&span.start)) {
            return self.shared.prefetch(spans, direction, limit);
        }
        let shared: Vec<Span> = spans.iter().filter(|span| !is_key(&span.start)).cloned().collect();
        self.shared.prefetch(&shared, direction, limit);
    }

    fn estimate(&self, storage: u32) -> Result<RowCount, Unready> {
        if is_number(storage) { self.count(storage) } else { self.shared.estimate(storage) }
    }

    fn count_in(&self, group: u32, storage: u32) -> Result<RowCount, Unready> {
        if is_number(storage) { self.count(storage) } else { self.shared.count_in(group, storage) }
    }

    fn count(&self, storage: u32) -> Result<RowCount, Unready> {
        if !is_number(storage) {
            return self.shared.count(storage);
        }
        let Span { start, end } = Span::prefix(&storage_prefix(storage));
        let mut count = RowCount::default();
        for (key, value) in self.rows.range(start..end) {
            count.rows += 1;
            count.bytes += (key.len() + value.len()) as u64;
        }
        Ok(count)
    }
}
