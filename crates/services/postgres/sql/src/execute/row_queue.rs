//! Row queue: rows that wait to be handed out, and the history of a cursor that has passed them.
//!
//! Both refer to spools that no longer grow, so rows go from one to the other without a copy.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use sql_types::value::datum::Row;
use sql_types::work::footprint;

use super::{Cursor, RowSpool, SpooledRows};
use crate::context::Context;
use crate::outcome::Result;

/// Rows that are read at once to go backward, since a spool reads only forward.
const REVERSED_ROWS: usize = 64;

/// Rows leave in the order of these fields.
#[derive(Default)]
pub(crate) struct RowQueue {
    first: VecDeque<Row>,
    slices: VecDeque<Slice>,
    last: Option<Box<RowSpool>>,
}

/// Some rows of a spool; never none.
struct Slice {
    spool: Arc<RowSpool>,
    range: Range<usize>,
    /// `None` if they leave from the last to the first.
    forward: Option<SpooledRows<Arc<RowSpool>>>,
}

impl Slice {
    fn forward(spool: Arc<RowSpool>, range: Range<usize>) -> Self {
        Self { forward: Some(SpooledRows::new(spool.clone(), range.start)), spool, range }
    }
}

impl RowQueue {
    /// See [`RowSpool::push`].
    pub(crate) fn push(&mut self, row: Row, context: &mut Context) -> Result<()> {
        if !self.is_empty() {
            return self.last.get_or_insert_default().push(row, context);
        }
        self.first.push_back(row);
        Ok(())
    }

    pub(crate) fn len(&self) -> usize {
        let sliced: usize = self.slices.iter().map(|slice| slice.range.len()).sum();
        self.first.len() + sliced + self.last.as_ref().map_or(0, |last| last.len())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// What its own rows take in memory.
    pub(crate) fn memory(&self) -> usize {
        let first: usize = self.first.iter().map(|row| footprint(row)).sum();
        first + self.last.as_ref().map_or(0, |last| last.memory())
    }

    pub(crate) fn next_row(&mut self) -> Result<Option<Row>> {
        if self.first.is_empty()
            && self.slices.is_empty()
            && let Some(last) = self.last.take()
        {
            *self = last.into_rows();
        }
        if let Some(row) = self.first.pop_front() {
            return Ok(Some(row));
        }
        let Some(Slice { spool, range, forward }) = self.slices.front_mut() else {
            return Ok(None);
        };
        let row = match forward {
            Some(rows) => range.next().and_then(|_| Iterator::next(rows)),
            None => {
                let count = range.len().min(REVERSED_ROWS);
                range.end -= count;
                for row in spool.rows_from(range.end).take(count) {
                    self.first.push_front(row?);
                }
                self.first.pop_front().map(Ok)
            }
        };
        if range.start == range.end {
            self.slices.pop_front();
        }
        row.transpose()
    }

    /// Takes up to so many rows into memory.
    pub(crate) fn up_to(&mut self, rows: usize) -> Result<Vec<Row>> {
        std::iter::from_fn(|| self.next_row().transpose()).take(rows).collect()
    }
}

impl From<Vec<Row>> for RowQueue {
    fn from(rows: Vec<Row>) -> Self {
        VecDeque::from(rows).into()
    }
}

impl From<VecDeque<Row>> for RowQueue {
    fn from(first: VecDeque<Row>) -> Self {
        Self { first, ..Self::default() }
    }
}

impl From<RowSpool> for RowQueue {
    fn from(mut spool: RowSpool) -> Self {
        let mut queue = Self::from(spool.take_first());
        if !spool.is_empty() {
            let range = 0..spool.len();
            queue.slices.push_back(Slice::forward(Arc::new(spool), range));
        }
        queue
    }
}

impl Cursor for RowQueue {
    fn next(&mut self, _: &mut Context) -> Result<Option<Row>> {
        self.next_row()
    }
}

/// The rows that a cursor can move over. Copies share them.
#[derive(Clone, Default)]
pub(crate) struct RowHistory {
    parts: Vec<(Arc<RowSpool>, Range<usize>)>,
}

impl RowHistory {
    /// Each call may add a spool's memory and a file, so callers double what they add.
    pub(crate) fn extend(&mut self, RowQueue { first, slices, last }: RowQueue) {
        let whole = |spool: RowSpool| {
            let range = 0..spool.len();
            (Arc::new(spool), range)
        };
        self.parts.push(whole(Vec::from(first).into()));
        for Slice { spool, range, forward } in slices {
            assert!(forward.is_some(), "only FETCH reads backward, and no cursor reads a FETCH");
            self.parts.push((spool, range));
        }
        self.parts.extend(last.map(|last| whole(*last)));
        self.parts.retain(|(_, range)| range.start < range.end);
    }

    pub(crate) fn len(&self) -> usize {
        self.parts.iter().map(|(_, range)| range.len()).sum()
    }

    pub(crate) fn memory(&self) -> usize {
        self.parts.iter().map(|(spool, _)| spool.memory()).sum()
    }

    /// Those of these rows that it has.
    pub(crate) fn forward(&self, mut wanted: Range<usize>) -> RowQueue {
        let mut queue = RowQueue::default();
        for (spool, range) in &self.parts {
            let [start, end] = [wanted.start, wanted.end].map(|place| place.min(range.len()));
            if start < end {
                let part = range.start + start..range.start + end;
                queue.slices.push_back(Slice::forward(spool.clone(), part));
            }
            wanted = wanted.start - start..wanted.end - end;
        }
        queue
    }

    /// The same rows from the last to the first.
    pub(crate) fn backward(&self, wanted: Range<usize>) -> RowQueue {
        let slices = self.forward(wanted).slices.into_iter().rev();
        let slices = slices.map(|slice| Slice { forward: None, ..slice }).collect();
        RowQueue { slices, ..RowQueue::default() }
    }
}
