//! Deleted Runs: spans that hold only deleted rows, which scans hop over.
//!
//! A deleted row keeps its record until it is set aside, so a queue that is read from its head
//! would cost more with every job until then. A scan that passes many such records notes their span
//! as a *run*. A later scan reads the lists of changes since then, cuts the written rows out of the
//! run, and hops over the rest. It drops the run if those lists cost more than its rows.
//!
//! Runs are hints in one member's memory: a forgotten one costs time, and changes no result.
//! Invariant: a run holds no row at any timestamp from its `since` to its `until`. Not here: the
//! engine's own tombstones, which follow when the records are removed (`store::Gaps`).

mod hints;
mod hopping_scan;
mod written_rows;

use crate::commit::Timestamp;
use crate::limits::RUN_MARKS;
use crate::packed_rows::PackedRows;
use crate::reader::{Direction, ReadError, Reader};
use crate::span::Span;
use bytes::Bytes;
use hints::Hints;
use hopping_scan::HoppingScan;
use std::sync::Arc;

/// Memory of a run or mark besides its keys, about.
const ENTRY_BYTES: usize = 64;

/// What the scans of one member have learnt, for all groups.
#[derive(Default)]
pub struct DeletedRuns {
    runs: Hints,
}

#[derive(Clone)]
struct Run {
    span: Span,
    since: Timestamp,
    until: Timestamp,
    /// In the order of their keys. They tell which parts of a cut run are worth keeping.
    marks: Arc<[Mark]>,
}

/// A deleted row that stands for some of its neighbours.
#[derive(Clone)]
struct Mark {
    key: Bytes,
    rows: usize,
}

impl DeletedRuns {
    /// As [`Reader::scan`], with the same result.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub fn scan(
        &self,
        reader: &Reader,
        span: &Span,
        direction: Direction,
        limit: usize,
        at: Timestamp,
    ) -> Result<PackedRows, ReadError> {
        let scan =
            |span: &Span| HoppingScan::new(&self.runs, reader, span, direction, limit, at).rows();
        let key_at =
            |rows: &PackedRows, position| Some(Bytes::copy_from_slice(rows.get(position)?.0));
        reader.checked_scan(span, direction, limit, at, scan, key_at)
    }
}

impl Run {
    /// Keeps about [`RUN_MARKS`] of the marks, evenly spread.
    fn new(span: &Span, since: Timestamp, until: Timestamp, mut marks: Vec<Mark>) -> Run {
        assert!(since <= until, "a run holds when it is found");
        marks.sort_unstable_by(|one, other| one.key.cmp(&other.key));
        let rows_max = 2 * marks.iter().map(|mark| mark.rows).sum::<usize>() / RUN_MARKS;
        marks.dedup_by(|next, mark| {
            let joins = mark.rows + next.rows <= rows_max;
            mark.rows += if joins { next.rows } else { 0 };
            joins
        });
        // A key may be a part of a block of the engine, which a run must not keep in memory.
        let [start, end] = [&span.start, &span.end].map(|key| Bytes::copy_from_slice(key));
        Run { span: Span { start, end }, since, until, marks: marks.into() }
    }

    /// The parts between the rows that were written up to `until`, whose keys ascend.
    fn cut<'a>(&'a self, written: impl Iterator<Item = &'a Bytes>, until: Timestamp) -> Vec<Run> {
        let mut written = written.peekable();
        if written.peek().is_none() {
            return vec![Run { until, ..self.clone() }];
        }
        let (mut parts, mut start) = (Vec::new(), self.span.start.clone());
        for end in written.chain([&self.span.end]) {
            let span = Span { start, end: end.clone() };
            let place = |key: &Bytes| self.marks.partition_point(|mark| mark.key < *key);
            let marks = self.marks.get(place(&span.start)..place(&span.end)).unwrap_or_default();
            if !marks.is_empty() {
                parts.push(Run::new(&span, self.since, until, marks.to_vec()));
            }
            start = Span::key(end).end;
        }
        parts
    }

    /// How many deleted rows it holds, about.
    fn rows(&self) -> usize {
        self.marks.iter().map(|mark| mark.rows).sum()
    }

    /// Its memory, about.
    fn bytes(&self) -> usize {
        let keys =
            self.marks.iter().map(|mark| &mark.key).chain([&self.span.start, &self.span.end]);
        keys.map(|key| ENTRY_BYTES + key.len()).sum()
    }
}

impl Direction {
    /// The part of a span that a scan meets before `other`.
    fn before(self, span: &Span, other: &Span) -> Span {
        match self {
            Direction::Ascending => span.below(&other.start),
            Direction::Descending => span.at_least(&other.end),
        }
    }

    /// All of a span but that part.
    fn onward_from(self, span: &Span, other: &Span) -> Span {
        match self {
            Direction::Ascending => span.at_least(&other.start),
            Direction::Descending => span.below(&other.end),
        }
    }

    /// The part of a span that a scan meets after `other`.
    fn behind(self, span: &Span, other: &Span) -> Span {
        match self {
            Direction::Ascending => span.at_least(&other.end),
            Direction::Descending => span.below(&other.start),
        }
    }
}
