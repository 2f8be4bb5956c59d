//! Deleted Runs: spans that hold only deleted rows, which scans hop over.
//!
//! A deleted row keeps its record until the horizon has passed it, so a queue that is read from its
//! head would cost more with every job. A scan that passes many such records notes their span as a
//! *run*. A later scan reads the lists of changes since then, cuts the written rows out of the run,
//! and hops over the rest. It drops the run if those lists cost more than its rows.
//!
//! Runs are hints in one member's memory: a forgotten one costs time, and changes no result.
//! Invariant: a run holds no row at any timestamp from its `since` to its `until`. Not here: the
//! engine's own tombstones, which follow when the records are removed (`store::Gaps`).

mod hopping_scan;

use crate::commit::Timestamp;
use crate::limits::{RUN_BYTES, RUN_MARKS};
use crate::packed_rows::PackedRows;
use crate::reader::{Direction, ReadError, Reader};
use crate::span::Span;
use bytes::Bytes;
use clocks::GroupId;
use hopping_scan::HoppingScan;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

/// Memory of a run or mark besides its keys, about.
const ENTRY_BYTES: usize = 64;

/// What the scans of one member have learnt, for all groups.
#[derive(Default)]
pub struct DeletedRuns(Mutex<BTreeMap<GroupId, GroupRuns>>);

#[derive(Default)]
struct GroupRuns {
    /// See [`Reader::places`]. Rows that arrive have old timestamps, so a move ends all runs.
    places: u32,
    /// By their first keys. They do not overlap.
    runs: BTreeMap<Bytes, Run>,
    bytes: usize,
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
        let scan = |span: &Span| HoppingScan::new(self, reader, span, direction, limit, at).rows();
        let key_at =
            |rows: &PackedRows, position| Some(Bytes::copy_from_slice(rows.get(position)?.0));
        reader.checked_scan(span, direction, limit, at, scan, key_at)
    }

    /// The first run in a span that had begun at `at`.
    fn first(
        &self,
        reader: &Reader,
        span: &Span,
        direction: Direction,
        at: Timestamp,
    ) -> Option<Run> {
        let groups = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let known = groups.get(&reader.view.layout().group);
        let known = known.filter(|known| known.places == reader.places())?;
        let mut runs = known.meeting(span).filter(|run| run.since <= at);
        match direction {
            Direction::Ascending => runs.next().cloned(),
            Direction::Descending => runs.next_back().cloned(),
        }
    }

    /// Replaces the runs within a span by those that hold at `at`, unless other scans know more.
    fn replace(&self, reader: &Reader, span: &Span, runs: &[Run], at: Timestamp) {
        let mut groups = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let (known, places) =
            (groups.entry(reader.view.layout().group).or_default(), reader.places());
        if known.places < places || known.bytes > RUN_BYTES {
            // Scans find those again that still matter.
            *known = GroupRuns { places: places.max(known.places), ..GroupRuns::default() };
        }
        let is_covered =
            |run: &Run| run.until <= at && span.start <= run.span.start && run.span.end <= span.end;
        if known.places > places || !known.meeting(span).all(is_covered) {
            return;
        }
        let old = known.runs.extract_if(span.start.clone()..span.end.clone(), |_, _| true);
        known.bytes -= old.map(|(_, run)| run.bytes()).sum::<usize>();
        known.bytes += runs.iter().map(Run::bytes).sum::<usize>();
        known.runs.extend(runs.iter().map(|run| (run.span.start.clone(), run.clone())));
    }
}

impl GroupRuns {
    fn meeting(&self, span: &Span) -> impl DoubleEndedIterator<Item = &Run> {
        let before = self.runs.range::<Bytes, _>(..&span.start).next_back();
        let before = before.filter(|(_, run)| run.span.meets(span));
        let within =
            (!span.is_empty()).then(|| self.runs.range::<Bytes, _>(&span.start..&span.end));
        before.into_iter().chain(within.into_iter().flatten()).map(|(_, run)| run)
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

    fn bytes(&self) -> usize {
        let keys =
            self.marks.iter().map(|mark| &mark.key).chain([&self.span.start, &self.span.end]);
        keys.map(|key| ENTRY_BYTES + key.len()).sum()
    }
}
