//! Snapshot: the memtable and the tables at one moment, which all reads reach through cursors.
//!
//! A snapshot keeps the cursors of its last reads, and gives a read the one that stands closest
//! before its first key. So a caller that reads in the order of keys continues where it stopped,
//! also if it alternates between a few ranges, as a join does.
//!
//! Invariant: the choice of the cursor changes no result.

use super::cursor::{Cursor, Direction, Runs};
use super::edge::Edge;
use super::memtable::Memtable;
use super::table_set::TableSet;
use super::value_files::RECORDS;
use super::{Shared, lock};
use bytes::Bytes;
use std::cmp::Ordering;
use std::ops::Bound;
use std::sync::{Arc, Mutex};
use store::{EngineError, EngineSnapshot, Pair, Visitor, has_long_value};

/// Cursors that a snapshot keeps between reads.
pub(super) const IDLE_CURSORS_MAX: usize = 4;

/// After so many lookups with ascending keys, the next ones do not fill the record cache. They are
/// cheap without it, and a large batch would displace all other records.
pub(super) const CACHED_ASCENDING_LOOKUPS_MAX: usize = 64;

pub(super) struct LsmSnapshot {
    shared: Arc<Shared>,
    pub(super) memtable: Arc<Memtable>,
    tables: Arc<TableSet>,
    pub(super) mark: u64,
    idle: Mutex<[Option<Box<Cursor>>; IDLE_CURSORS_MAX]>,
}

/// A cursor in use, which returns to its snapshot unless it has failed.
struct Scan<'a> {
    snapshot: &'a LsmSnapshot,
    runs: Runs<'a>,
    /// An error is final: a scan that went on without a table would show what that has replaced.
    cursor: Result<Box<Cursor>, EngineError>,
}

impl LsmSnapshot {
    pub(super) fn open(shared: &Arc<Shared>) -> LsmSnapshot {
        let mut snapshots = lock(&shared.snapshots);
        let mark = shared.sequence.get();
        *snapshots.open.entry(mark).or_default() += 1;
        let (memtable, tables) = (Arc::clone(&snapshots.memtable), Arc::clone(&snapshots.tables));
        drop(snapshots);
        LsmSnapshot { shared: Arc::clone(shared), memtable, tables, mark, idle: Mutex::default() }
    }

    fn runs(&self) -> Runs<'_> {
        Runs { memtable: self.memtable.runs(), tables: &self.tables.runs }
    }

    /// The idle cursor that stands closest before the edge. If all stand after it, they may be
    /// needed there again, so a new one is made while there is room for it.
    fn take_cursor(&self, edge: Edge<'_>) -> Box<Cursor> {
        let mut idle = lock(&self.idle);
        let positions = idle.iter().enumerate();
        let positions =
            positions.filter_map(|(at, cursor)| Some((cursor.as_ref()?.position(), at)));
        let closest = positions.clone().filter(|(position, _)| *position <= edge).max();
        let is_full = idle.iter().all(Option::is_some);
        let chosen = closest.or_else(|| positions.min().filter(|_| is_full)).map(|(_, at)| at);
        let cursor = chosen.and_then(|at| idle[at].take());
        drop(idle);
        cursor.unwrap_or_default()
    }

    fn keep_cursor(&self, mut cursor: Box<Cursor>) {
        self.shared.reads.note(cursor.wasted_steps());
        cursor.rest(self.runs());
        if let Some(free) = lock(&self.idle).iter_mut().find(|place| place.is_none()) {
            *free = Some(cursor);
        }
    }

    /// A scan between the bounds, without the engine's own records.
    fn range(&self, from: Bound<&[u8]>, to: Bound<&[u8]>, direction: Direction) -> Scan<'_> {
        let (low, high) = (Edge::lower(from), Edge::upper(to, Edge::before(&RECORDS)));
        let mut cursor = self.take_cursor(match direction {
            Direction::Ascending => low,
            Direction::Descending => high,
        });
        cursor.open(low, high, direction);
        Scan { snapshot: self, runs: self.runs(), cursor: Ok(cursor) }
    }
}

impl EngineSnapshot for LsmSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let (hashed, flushes) = (self.memtable.hashed(key), self.memtable.flushes());
        let records = &self.shared.records;
        if let Some(value) = self.memtable.get(hashed).or_else(|| records.get(hashed, flushes)) {
            self.shared.reads.note(0);
            return Ok(value);
        }
        let mut cursor = self.take_cursor(Edge::before(key));
        let value = cursor.look_up(self.runs(), key);
        let value = value.map_err(|error| self.shared.read_failed(error, key))?;
        let is_cached = cursor.ascending_lookups() <= CACHED_ASCENDING_LOOKUPS_MAX;
        self.keep_cursor(cursor);
        let value = value.map(|value| self.shared.values.resolve(key, value)).transpose()?;
        if is_cached {
            records.add(hashed, value.as_deref(), flushes);
        }
        Ok(value)
    }

    fn scan<'a>(
        &'a self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a> {
        Box::new(self.range(from, to, Direction::Ascending))
    }

    fn scan_back<'a>(
        &'a self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
    ) -> Box<dyn Iterator<Item = Result<Pair, EngineError>> + 'a> {
        Box::new(self.range(from, to, Direction::Descending))
    }

    fn visit(
        &self,
        from: Bound<&[u8]>,
        to: Bound<&[u8]>,
        first: Ordering,
        visitor: Visitor<'_>,
    ) -> Result<(), EngineError> {
        let direction = if first.is_gt() { Direction::Descending } else { Direction::Ascending };
        let (mut scan, runs) = (self.range(from, to, direction), self.runs());
        while let Some(cursor) = scan.advance()? {
            let flow = match has_long_value(cursor.key()) && cursor.is_in_table() {
                true => visitor(cursor.key(), &self.value_at(cursor)?),
                false => visitor(cursor.key(), cursor.value(runs)),
            };
            if flow.is_break() {
                break;
            }
        }
        Ok(())
    }
}

impl LsmSnapshot {
    /// The value at a cursor, which may lie in a file of its own.
    fn value_at(&self, cursor: &Cursor) -> Result<Bytes, EngineError> {
        let value = cursor.owned_value(self.runs());
        match cursor.is_in_table() {
            true => self.shared.values.resolve(cursor.key(), value),
            false => Ok(value),
        }
    }
}

impl Drop for LsmSnapshot {
    fn drop(&mut self) {
        let mut snapshots = lock(&self.shared.snapshots);
        let open = snapshots.open.get_mut(&self.mark).expect("an open snapshot is counted");
        *open -= 1;
        if *open == 0 {
            snapshots.open.remove(&self.mark);
        }
    }
}

impl Scan<'_> {
    /// The cursor at the next pair, if there is one.
    #[inline]
    fn advance(&mut self) -> Result<Option<&Cursor>, EngineError> {
        if let Ok(cursor) = &mut self.cursor {
            match cursor.advance(self.runs) {
                Ok(true) => {}
                Ok(false) => return Ok(None),
                Err(error) => {
                    self.cursor = Err(self.snapshot.shared.read_failed(error, cursor.key()));
                }
            }
        }
        self.cursor.as_deref().map(Some).map_err(EngineError::clone)
    }
}

impl Iterator for Scan<'_> {
    type Item = Result<Pair, EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        let snapshot = self.snapshot;
        let pair = |at: &Cursor| Ok((Bytes::copy_from_slice(at.key()), snapshot.value_at(at)?));
        self.advance().transpose().map(|cursor| pair(cursor?))
    }
}

impl Drop for Scan<'_> {
    fn drop(&mut self) {
        // An empty error takes no allocation.
        let ended = Err(EngineError(String::new()));
        if let Ok(cursor) = std::mem::replace(&mut self.cursor, ended) {
            self.snapshot.keep_cursor(cursor);
        }
    }
}

#[cfg(test)]
impl LsmSnapshot {
    /// For each idle cursor, the bytes of its data blocks.
    pub(super) fn idle_block_bytes(&self) -> Vec<usize> {
        lock(&self.idle).iter().flatten().map(|cursor| cursor.block_bytes()).collect()
    }
}
