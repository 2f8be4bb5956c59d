//! External merge sort: rows beyond a grant go to sorted runs in temporary files.
//!
//! Runs of one level share a file, and are merged as soon as there are enough. So each row is
//! written once for each level, and few files are open. Invariant: equal rows leave in the order in
//! which they came. The result is therefore the same with any grant. Not here: the Sort node
//! (`sort`).

use std::cmp::Ordering;
use std::iter::Take;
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
use crate::context::{Context, Grant};
use crate::outcome::Result;

/// Rows that a sort collects at least before it drops some.
const ROWS_BEFORE_DROPPING: usize = 256;
/// Runs that are merged at once. Within these bounds, their blocks fit into the grant.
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
    grant: Grant,
    rows: Vec<Row>,
    /// What `rows` take.
    bytes: usize,
    /// The grant that it had when it was full last.
    room: usize,
    /// Of its longest row.
    row_bytes_max: usize,
    /// At so many rows, it drops those that it need not keep.
    drops_at: usize,
    /// For top-N: the last row that is wanted, as far as is known.
    last: Option<Row>,
    /// By how often their rows were merged, so the last one has the oldest rows.
    levels: Vec<Level>,
    phase: Option<SortingPhase>,
}

struct Level {
    rows: Spool,
    /// The positions of each run's rows, the oldest run first.
    runs: Vec<Range<usize>>,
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
            grant: Grant::up_to(budget),
            rows: Vec::new(),
            bytes: 0,
            room: 0,
            row_bytes_max: 0,
            drops_at,
            last: None,
            levels: Vec::new(),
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
        let is_full = self.grant.is_exceeded(self.bytes, context)?;
        if is_full || self.rows.len() >= self.drops_at {
            self.sort(context)?;
            self.drops_at = self.drops_at.max(2 * self.rows.len());
        }
        if is_full && self.bytes > self.grant.bytes() / 2 {
            self.room = self.grant.bytes();
            self.write_run(context)?;
            self.grant.give_back();
        }
        Ok(())
    }

    pub(super) fn finish(mut self, context: &mut Context) -> Result<Sorted> {
        self.sort(context)?;
        if self.levels.is_empty() {
            return Ok(Sorted::InMemory(self.rows.into_iter()));
        }
        // The operators above get the memory.
        self.write_run(context)?;
        // The last merge writes no run, and so has room for more.
        let most = self.merged_runs() * 3 / 2;
        for level in 0.. {
            if self.levels.iter().map(|level| level.runs.len()).sum::<usize>() <= most {
                break;
            }
            self.merge_level(level, context)?;
        }
        Ok(Sorted::Merged(Merge::new(self.levels, self.order, self.keep)?))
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
        self.add_level(0, context)?;
        if self.phase.is_none() {
            self.phase = SortingPhase::begin(&context.temp_space.progress);
        }
        self.phase.iter().for_each(|phase| phase.0.add_rows(self.rows.len()));
        let (level, mut written) = (&mut self.levels[0], 0);
        let start = level.rows.len();
        for row in std::mem::take(&mut self.rows) {
            context.charge(1)?;
            context.work.reserve_for(&row, 2)?;
            level.rows.push(|out| {
                let before = out.len();
                encode_exact(&row, out);
                written += out.len() - before;
            })?;
        }
        level.runs.push(start..level.rows.len());
        context.statement.run.meter.note_spilled(written);
        self.bytes = 0;
        let (most, mut level) = (self.merged_runs(), 0);
        // One run more than a merge takes: the last merge may do without this one.
        while self.levels[level].runs.len() > most {
            self.merge_level(level, context)?;
            level += 1;
        }
        Ok(())
    }

    fn merged_runs(&self) -> usize {
        let run_bytes = BLOCKS_PER_RUN * BLOCK_BYTES.max(self.row_bytes_max);
        let fitting = (self.room / run_bytes).clamp(MERGED_RUNS_MIN, MERGED_RUNS_MAX);
        Threshold::MergedRuns.of(fitting).max(2)
    }

    fn add_level(&mut self, level: usize, context: &Context) -> Result<()> {
        if self.levels.len() == level {
            self.levels.push(Level::new(context)?);
        }
        Ok(())
    }

    /// Makes one run of the next level out of all runs of this one.
    fn merge_level(&mut self, level: usize, context: &mut Context) -> Result<()> {
        self.add_level(level + 1, context)?;
        if !Threshold::MergedRuns.crossed_if(!self.levels[level].runs.is_empty()) {
            return Ok(());
        }
        let runs = std::mem::replace(&mut self.levels[level], Level::new(context)?);
        let mut merge = Merge::new(vec![runs], self.order.clone(), self.keep)?;
        let next = &mut self.levels[level + 1];
        let start = next.rows.len();
        while let Some(row) = merge.next(context)? {
            next.rows.push(|out| encode_exact(&row, out))?;
        }
        next.runs.push(start..next.rows.len());
        Ok(())
    }
}

impl Level {
    fn new(context: &Context) -> Result<Self> {
        Ok(Self { rows: Spool::new(context.temp_space()?), runs: Vec::new() })
    }

    fn into_readers(self) -> impl Iterator<Item = RunReader> {
        let rows = Arc::new(self.rows);
        self.runs.into_iter().map(move |run| Records::new(rows.clone(), run.start).take(run.len()))
    }
}

type RunReader = Take<Records<Arc<Spool>>>;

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
    runs: Vec<RunReader>,
    /// The next row of each run, with the run's number. The first in the order lies last.
    heads: Vec<(Row, usize)>,
}

impl Merge {
    fn new(levels: Vec<Level>, order: RowOrder, keep: Keep) -> Result<Self> {
        let runs = levels.into_iter().rev().flat_map(Level::into_readers).collect();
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
