//! A scan that looks up the listed keys of sparse spans, and reads what lies between those spans.
//! It also finds new ones.
//!
//! A later scan adds the keys that were written since to the list, as it cuts them out of a run.
//!
//! Invariant: at each timestamp from its `since` to its `until`, a sparse span lists the keys of
//! all its rows. It may list more.

use super::hints::Hint;
use super::hopping_scan::{Deleted, HoppingScan};
use super::written_rows::WrittenRows;
use super::{DeletedRuns, ENTRY_BYTES};
use crate::commit::Timestamp;
use crate::limits::{SPARSE_RATIO, SPARSE_ROWS_MAX, SPARSE_ROWS_MIN, SPARSE_WRITES_MAX};
use crate::packed_rows::PackedRows;
use crate::piece::is_piece;
use crate::reader::{Direction, Reader};
use crate::span::Span;
use bytes::Bytes;
use mutants::Threshold::DeletedRunRows;
use std::sync::Arc;
use store::StoreFailure;

#[derive(Clone)]
pub(super) struct SparseSpan {
    span: Span,
    since: Timestamp,
    until: Timestamp,
    /// Ascending and distinct.
    keys: Arc<[Bytes]>,
    key_bytes: usize,
    /// How many deleted rows a scan without the list would pass, about.
    deleted: usize,
    /// How many written rows were added to the list.
    written: usize,
}

pub(super) struct SparseScan<'a> {
    known: &'a DeletedRuns,
    reader: &'a Reader,
    direction: Direction,
    limit: usize,
    at: Timestamp,
    rows: PackedRows,
    written: WrittenRows,
}

impl<'a> SparseScan<'a> {
    pub(super) fn new(
        known: &'a DeletedRuns,
        reader: &'a Reader,
        direction: Direction,
        limit: usize,
        at: Timestamp,
    ) -> SparseScan<'a> {
        let (rows, written) = (PackedRows::default(), WrittenRows::default());
        SparseScan { known, reader, direction, limit, at, rows, written }
    }

    pub(super) fn rows(mut self, span: &Span) -> Result<PackedRows, StoreFailure> {
        let (direction, mut unread) = (self.direction, span.clone());
        while let Some(sparse) = self.next_sparse(&unread) {
            self.read(&direction.before(&unread, &sparse.span))?;
            if self.is_full() {
                break;
            }
            let within = unread.at_least(&sparse.span.start).below(&sparse.span.end);
            unread = direction.behind(&unread, &sparse.span);
            match self.renewed(sparse)? {
                Some(sparse) => self.look_up(&sparse, &within)?,
                None => self.read(&within)?,
            }
        }
        self.read(&unread)?;
        Ok(self.rows)
    }

    fn is_full(&self) -> bool {
        self.rows.len() == self.limit
    }

    /// At another member, each lookup would be a round trip.
    fn next_sparse(&self, unread: &Span) -> Option<SparseSpan> {
        let sparse = self.known.sparse.first(self.reader, unread, self.direction, self.at)?;
        (!self.is_full() && !self.reader.is_remote()).then_some(sparse)
    }

    /// Reads a leg without a list, and notes whether it is sparse.
    fn read(&mut self, leg: &Span) -> Result<(), StoreFailure> {
        if leg.is_empty() || self.is_full() {
            return Ok(());
        }
        let (runs, limit) = (&self.known.runs, self.limit - self.rows.len());
        let scan = HoppingScan::new(runs, self.reader, leg, self.direction, limit, self.at);
        let (rows, deleted) = scan.rows()?;
        let is_sparse = rows.len() >= DeletedRunRows.of(SPARSE_ROWS_MIN)
            && deleted.cost >= rows.len() * DeletedRunRows.of(SPARSE_RATIO);
        if is_sparse && !self.reader.is_remote() {
            // A scan that has stopped at its limit knows nothing beyond its last row.
            let last = rows.last_key().filter(|_| rows.len() == limit);
            self.learn(&self.direction.until(leg.clone(), last), &rows, deleted)?;
        }
        self.rows.append(rows);
        Ok(())
    }

    /// Notes that these are all rows of a span.
    fn learn(&self, span: &Span, rows: &PackedRows, deleted: Deleted) -> Result<(), StoreFailure> {
        let mut keys: Vec<Bytes> = rows.iter().map(|row| Bytes::copy_from_slice(row.0)).collect();
        if self.direction == Direction::Descending {
            keys.reverse();
        }
        let length = DeletedRunRows.of(SPARSE_ROWS_MAX);
        let sparse = |(number, listed): (usize, &[Bytes])| {
            let start = if number == 0 { &span.start } else { &listed[0] };
            let end = keys.get((number + 1) * length).unwrap_or(&span.end);
            // A bound may be a part of a larger buffer, which a hint must not keep in memory.
            let [start, end] = [start, end].map(|key| Bytes::copy_from_slice(key));
            SparseSpan {
                span: Span { start, end },
                since: deleted.since,
                until: self.at,
                keys: listed.into(),
                key_bytes: listed.iter().map(Bytes::len).sum(),
                deleted: deleted.cost / keys.len() * listed.len(),
                written: 0,
            }
        };
        let spans: Vec<_> = keys.chunks(length).enumerate().map(sparse).collect();
        self.known.sparse.keep(self.reader, span, &spans, self.at)
    }

    /// The sparse span as it holds at the scan's timestamp, unless it is worth no more.
    fn renewed(&mut self, sparse: SparseSpan) -> Result<Option<SparseSpan>, StoreFailure> {
        if self.at <= sparse.until {
            return Ok(Some(sparse));
        }
        let written = self.written.within(self.reader, &sparse, self.at, sparse.deleted)?;
        let renewed = written.and_then(|written| sparse.with(written, self.at));
        self.known.sparse.keep(self.reader, &sparse.span, renewed.as_slice(), self.at)?;
        Ok(renewed)
    }

    /// Takes the rows in a part of a sparse span.
    fn look_up(&mut self, sparse: &SparseSpan, part: &Span) -> Result<(), StoreFailure> {
        let place = |bound: &Bytes| sparse.keys.partition_point(|key| key < bound);
        let mut keys = sparse.keys[place(&part.start)..place(&part.end)].iter();
        while !self.is_full() {
            let next = match self.direction {
                Direction::Ascending => keys.next(),
                Direction::Descending => keys.next_back(),
            };
            let Some(key) = next else { break };
            if let Some(newest) = self.reader.newest(key)?
                && let Some(value) = self.reader.seen(key, newest, self.at)?
            {
                self.rows.push(key, &value);
            }
        }
        Ok(())
    }
}

impl SparseSpan {
    /// Adds the keys that were written up to `until`. `None` beyond [`SPARSE_WRITES_MAX`].
    fn with<'a>(
        &self,
        written: impl Iterator<Item = &'a Bytes>,
        until: Timestamp,
    ) -> Option<SparseSpan> {
        let room = SPARSE_WRITES_MAX - self.written;
        // Scans do not return pieces.
        let written: Vec<_> = written.filter(|key| !is_piece(key)).take(room + 1).collect();
        if written.len() > room {
            return None;
        }
        let mut renewed =
            SparseSpan { until, written: self.written + written.len(), ..self.clone() };
        let new = written.into_iter().filter(|key| self.keys.binary_search(key).is_err());
        let mut keys: Vec<Bytes> = new.map(|key| Bytes::copy_from_slice(key)).collect();
        if !keys.is_empty() {
            renewed.key_bytes += keys.iter().map(Bytes::len).sum::<usize>();
            keys.extend_from_slice(&self.keys);
            keys.sort();
            renewed.keys = keys.into();
        }
        Some(renewed)
    }
}

impl Hint for SparseSpan {
    fn span(&self) -> &Span {
        &self.span
    }

    fn since(&self) -> Timestamp {
        self.since
    }

    fn until(&self) -> Timestamp {
        self.until
    }

    fn bytes(&self) -> usize {
        let bounds = self.span.start.len() + self.span.end.len();
        (self.keys.len() + 2) * ENTRY_BYTES + self.key_bytes + bounds
    }
}
