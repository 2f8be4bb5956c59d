//! External merge sort: rows beyond a budget go to sorted runs in temporary files.
//!
//! Runs of one level are merged as soon as there are enough, so each row is written once for each
//! level, and few files are open. Invariant: equal rows leave in the order in which they came. The
//! result is therefore the same with any budget. Not here: the Sort node (`sort`).

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

use mutants::Threshold;
use sql_transactions::spill::{BLOCK_BYTES, Records, Spool};
use sql_transactions::{Phase, Progress};
use sql_types::value::datum::{Datum, Row};
use sql_types::value::row_encoding::{decode_exact, encode_exact};
use sql_types::work::footprint;

use super::Cursor;
use super::sort::{charge_for, order_of_values};
use crate::context::Context;
use crate::outcome::Result;

/// Rows that a sort collects at least before it drops some.
const ROWS_BEFORE_DROPPING: usize = 256;
/// Runs that are merged at once. Within these bounds, their blocks fit into the budget.
const MERGED_RUNS_MIN: usize = 3;
const MERGED_RUNS_MAX: usize = 64;
/// Blocks that a run takes in memory while it is read. A long row makes a block as long.
const BLOCKS_PER_RUN: usize = 3;

#[derive(Clone, Copy)]
pub(super) struct SortColumn {
    pub(super) column: usize,
    pub(super) descending: bool,
    pub(super) nulls_first: bool,
}

/// An order of rows by some of their columns.
#[derive(Clone)]
pub(super) struct RowOrder(pub(super) Arc<[SortColumn]>);

impl SortColumn {
    /// As values compare, with NULL last.
    pub(super) fn ascending(column: usize) -> Self {
        Self { column, descending: false, nulls_first: false }
    }
}

impl RowOrder {
    pub(super) fn ascending(columns: Range<usize>) -> Self {
        Self(columns.map(SortColumn::ascending).collect())
    }

    fn compare(&self, left: &[Datum], right: &[Datum]) -> Ordering {
        for &SortColumn { column, descending, nulls_first } in self.0.iter() {
            let order = order_of_values(&left[column], &right[column], descending, nulls_first);
            if order.is_ne() {
                return order;
            }
        }
        Ordering::Equal
    }

    /// In how many of the first keys two rows are equal.
    pub(super) fn shared_keys(&self, left: &[Datum], right: &[Datum]) -> usize {
        self.0.iter().take_while(|key| left[key.column] == right[key.column]).count()
    }
}

/// Which rows a sort returns.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Keep {
    All,
    /// Top-N. It stays in memory if so many rows fit.
    First(usize),
    /// The first one of equal rows.
    Unique,
}

pub(super) struct Sorter {
    order: RowOrder,
    keep: Keep,
    budget: usize,
    rows: Vec<Row>,
    /// What `rows` take.
    bytes: usize,
    /// Of its longest row.
    row_bytes_max: usize,
    /// At so many rows, it drops those that it need not keep.
    drops_at: usize,
    /// For top-N: the last row that is wanted, as far as is known.
    last: Option<Row>,
    /// The oldest first. Their levels never rise.
    runs: Vec<Run>,
    phase: Option<SortingPhase>,
}

struct Run {
    rows: Spool,
    /// How often its rows were merged.
    level: usize,
}

impl Sorter {
    /// `budget` is in bytes: [`Context::work_memory`], or a part of it.
    pub(super) fn new(order: RowOrder, keep: Keep, budget: usize) -> Self {
        let drops_at = match keep {
            Keep::All => usize::MAX,
            Keep::First(rows) => rows.saturating_mul(2).max(ROWS_BEFORE_DROPPING),
            Keep::Unique => ROWS_BEFORE_DROPPING,
        };
        Self {
            order,
            keep,
            budget,
            rows: Vec::new(),
            bytes: 0,
            row_bytes_max: 0,
            drops_at,
            last: None,
            runs: Vec::new(),
            phase: None,
        }
    }

    /// What its rows take in memory.
    pub(super) fn memory(&self) -> usize {
        self.bytes
    }

    pub(super) fn push(&mut self, row: Row, context: &mut Context) -> Result<()> {
        if self.last.as_ref().is_some_and(|last| self.order.compare(&row, last).is_ge()) {
            return Ok(());
        }
        let bytes = footprint(&row);
        (self.bytes, self.row_bytes_max) = (self.bytes + bytes, self.row_bytes_max.max(bytes));
        self.rows.push(row);
        let is_full = Threshold::WorkMemory.crossed_if(self.bytes > self.budget);
        if is_full || self.rows.len() >= self.drops_at {
            self.sort(context)?;
            self.drops_at = self.drops_at.max(2 * self.rows.len());
        }
        if is_full && self.bytes > self.budget / 2 {
            self.write_run(context)?;
        }
        Ok(())
    }

    pub(super) fn finish(mut self, context: &mut Context) -> Result<Sorted> {
        self.sort(context)?;
        if self.runs.is_empty() {
            return Ok(Sorted::InMemory(self.rows.into_iter()));
        }
        // The operators above get the memory.
        self.write_run(context)?;
        let most = self.merged_runs();
        while self.runs.len() > most {
            self.merge_last((self.runs.len() - most + 1).min(most), context)?;
        }
        Ok(Sorted::Merged(Merge::new(self.runs, self.order, self.keep)?))
    }

    /// Sorts the rows in memory, and drops those that it need not keep.
    fn sort(&mut self, context: &mut Context) -> Result<()> {
        let (order, before) = (&self.order, self.rows.len());
        charge_for(before, context)?;
        self.rows.sort_by(|left, right| order.compare(left, right));
        match self.keep {
            Keep::First(rows) if rows < before => {
                self.rows.truncate(rows);
                self.last = self.rows.last().cloned();
            }
            Keep::Unique => self.rows.dedup_by(|next, row| order.compare(row, next).is_eq()),
            Keep::All | Keep::First(_) => {}
        }
        if self.rows.len() < before {
            self.bytes = self.rows.iter().map(|row| footprint(row)).sum();
        }
        Ok(())
    }

    /// Moves the sorted rows to a file.
    fn write_run(&mut self, context: &mut Context) -> Result<()> {
        let (mut run, mut written) = (Spool::new(context.temp_space()?), 0);
        if self.phase.is_none() {
            self.phase = SortingPhase::begin(&context.temp_space.progress);
        }
        self.phase.iter().for_each(|phase| phase.0.add_rows(self.rows.len()));
        for row in self.rows.drain(..) {
            context.charge(1)?;
            run.push(|out| {
                let before = out.len();
                encode_exact(&row, out);
                written += out.len() - before;
            })?;
        }
        context.statement.run.meter.note_spilled(written);
        self.bytes = 0;
        self.runs.push(Run { rows: run, level: 0 });
        let most = self.merged_runs();
        // One run more than a merge takes: the last merge may do without this one.
        while let Some(first) = self.runs.len().checked_sub(most + 1)
            && self.runs[first].level == self.runs[first + most].level
        {
            self.merge_last(most + 1, context)?;
        }
        Ok(())
    }

    fn merged_runs(&self) -> usize {
        let run_bytes = BLOCKS_PER_RUN * BLOCK_BYTES.max(self.row_bytes_max);
        let fitting = (self.budget / run_bytes).clamp(MERGED_RUNS_MIN, MERGED_RUNS_MAX);
        Threshold::MergedRuns.of(fitting).max(2)
    }

    fn merge_last(&mut self, count: usize, context: &mut Context) -> Result<()> {
        Threshold::MergedRuns.crossed_if(true);
        let runs = self.runs.split_off(self.runs.len() - count);
        let mut run = Run { rows: Spool::new(context.temp_space()?), level: runs[0].level + 1 };
        let mut merge = Merge::new(runs, self.order.clone(), self.keep)?;
        while let Some(row) = merge.next(context)? {
            run.rows.push(|out| encode_exact(&row, out))?;
        }
        self.runs.push(run);
        Ok(())
    }
}

/// Shows the session as sorting while it lives.
struct SortingPhase(Arc<Progress>);

impl SortingPhase {
    /// `None` if another phase is running.
    fn begin(progress: &Arc<Progress>) -> Option<Self> {
        progress.phase().is_none().then(|| {
            progress.begin(Some(Phase::Sorting));
            Self(progress.clone())
        })
    }
}

impl Drop for SortingPhase {
    fn drop(&mut self) {
        if self.0.phase() == Some(Phase::Sorting) {
            self.0.begin(None);
        }
    }
}

/// The rows of a [`Sorter`], in order.
pub(super) enum Sorted {
    InMemory(std::vec::IntoIter<Row>),
    Merged(Merge),
}

impl Default for Sorted {
    fn default() -> Self {
        Self::InMemory(Vec::new().into_iter())
    }
}

impl Cursor for Sorted {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        match self {
            Self::InMemory(rows) => Ok(rows.next()),
            Self::Merged(merge) => merge.next(context),
        }
    }
}

pub(super) struct Merge {
    order: RowOrder,
    /// Counts down for top-N.
    keep: Keep,
    runs: Vec<Records<Spool>>,
    /// The next row of each run, with the run's number. The first in the order lies last.
    heads: Vec<(Row, usize)>,
}

impl Merge {
    fn new(runs: Vec<Run>, order: RowOrder, keep: Keep) -> Result<Self> {
        let runs = runs.into_iter().map(|run| Records::new(run.rows, 0)).collect();
        let mut merge = Self { order, keep, runs, heads: Vec::new() };
        (0..merge.runs.len()).try_for_each(|run| merge.read_head(run))?;
        Ok(merge)
    }

    fn read_head(&mut self, run: usize) -> Result<()> {
        let Some(record) = self.runs[run].next() else { return Ok(()) };
        let row = decode_exact(&mut &record?[..])?;
        let is_later = |(head, other): &(Row, usize)| {
            self.order.compare(head, &row).then(other.cmp(&run)).is_gt()
        };
        self.heads.insert(self.heads.partition_point(is_later), (row, run));
        Ok(())
    }

    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        match &mut self.keep {
            Keep::First(0) => return Ok(None),
            Keep::First(left) => *left -= 1,
            Keep::All | Keep::Unique => {}
        }
        let Some((row, run)) = self.heads.pop() else { return Ok(None) };
        context.charge(1)?;
        self.read_head(run)?;
        while self.keep == Keep::Unique
            && let Some((_, run)) =
                self.heads.pop_if(|(head, _)| self.order.compare(head, &row).is_eq())
        {
            self.read_head(run)?;
        }
        Ok(Some(row))
    }
}
