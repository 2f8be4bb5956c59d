//! Batches: a join whose rows are all read finds the partners of many left rows at once.
//!
//! After some single searches it reads left rows early. Their different keys show how much the
//! index would cost, and the join takes one of four ways:
//!
//! - The index is cheaper than a map: it is searched for a batch of keys in ascending order.
//! - The left side is the smaller one: its keys are mapped, and only their partners are kept.
//! - Otherwise all right rows are mapped.
//! - The map exceeds its grant: both sides are partitioned (`partitioned`).
//!
//! Invariant: the left rows keep their order, and each error comes at the turn of its row. Under a
//! LIMIT, in a cursor and for rows with effects, nothing is read early.

use std::sync::Arc;

use mutants::Threshold;
use sql_transactions::Savepoint;
use sql_types::value::datum::{Datum, Row};

use super::EarlyRows;
use super::partitioned::{JoinedRows, RightSide};
use crate::context::{Context, Grant};
use crate::execute::evaluate::with_values;
use crate::execute::key_table::{KeyTable, Level};
use crate::execute::lookup::Finder;
use crate::execute::row_map::{Chains, Filled, RowMap};
use crate::execute::sort::charge_for;
use crate::execute::{Cursor, Demand, may_be_noticed};
use crate::outcome::Result;
use crate::plan::{Join, Lookup, Matching, Node};
use crate::planner::unless_refused;

/// Searches before the first batch, so that short joins pay nothing for batches.
const SINGLE_SEARCHES: usize = 32;
/// Left rows of a batch. It doubles while their partners fit, and shrinks if they do not.
const FIRST_BATCH: usize = 32;
const LARGEST_BATCH: usize = 4096;
const SHRINKAGE: usize = 8;
/// A loop or a client may stop after some rows, though no LIMIT says so. The join therefore reads
/// no further than its batch while that has at most so many rows.
const CAUTIOUS_BATCH: usize = 128;
/// Early rows and the partners of a batch each take this part of `work_mem`.
const MEMORY_PARTS: usize = 8;
/// With more rows for each key, a map in a file reads whole pages, and partitions would write a
/// result that is much larger than their inputs.
const PARTITIONED_ROWS_PER_KEY: usize = 16;

/// Belongs to one join. The default reads nothing early.
#[derive(Default)]
pub(super) struct Batches {
    early: EarlyRows,
    /// Left rows of the next batch; 0 if there are no further batches.
    size: usize,
    /// Left rows that search for themselves before the next batch.
    singles: usize,
    batch: Option<Batch>,
    /// The plan was found to allow early reads.
    is_checked: bool,
}

/// The partners of the next left rows.
struct Batch {
    map: Arc<RowMap>,
    /// For how many rows, the current one included.
    rows: usize,
    /// What the transaction had written when they were read.
    written: Savepoint,
}

pub(super) enum Partners {
    /// The row has to search for them.
    Unknown,
    InMap(Arc<RowMap>),
    /// The result for this row and all further ones.
    Joined(Box<JoinedRows>),
}

/// What has become of the right rows.
enum Right {
    Mapped(RowMap),
    Partitioned(RightSide),
}

impl Batches {
    pub(super) fn of(join: &Join, demand: Demand, context: &Context) -> Self {
        let is_read_whole = demand == Demand::All && !context.statement.run.is_cursor;
        if !is_read_whole || join.lookup.keys.is_empty() || join.kind.keeps_right() {
            return Self::default();
        }
        let [size, singles] = [FIRST_BATCH, SINGLE_SEARCHES].map(|it| Threshold::ScanChunk.of(it));
        Self { size: size.max(2), singles, ..Self::default() }
    }

    /// As [`Cursor::next_into`] of `left`.
    pub(super) fn next_into(
        &mut self,
        left: &mut dyn Cursor,
        row: &mut Row,
        context: &mut Context,
    ) -> Result<bool> {
        self.singles = self.singles.saturating_sub(1);
        self.batch.take_if(|batch| {
            batch.rows -= 1;
            batch.rows == 0
        });
        self.early.next_into(left, row, context)
    }

    /// For the current left row, whose key has no NULL.
    pub(super) fn partners(
        &mut self,
        join: &Join,
        row: &[Datum],
        left: &mut dyn Cursor,
        finder: &mut Finder,
        context: &mut Context,
    ) -> Result<Partners> {
        if self.batch.take_if(|batch| batch.is_outdated(&join.lookup, context)).is_some() {
            self.size = 0;
        }
        if self.batch.is_none() && self.size > 0 {
            let is_due = finder.is_map_due(&join.lookup, 0, context)
                || self.singles == 0 && self.looks_ahead(join, row, left, finder, context)?;
            if is_due {
                return self.read_right(join, row, left, finder, context);
            }
            if self.singles == 0 && self.size > 0 {
                self.search_batch(&join.lookup, row, finder, context)?;
            }
        }
        let map = self.batch.as_ref().map(|batch| batch.map.clone());
        Ok(map.map_or(Partners::Unknown, Partners::InMap))
    }

    /// Reads left rows if none are left. Returns whether their searches would exceed the budget.
    fn looks_ahead(
        &mut self,
        join: &Join,
        row: &[Datum],
        left: &mut dyn Cursor,
        finder: &mut Finder,
        context: &mut Context,
    ) -> Result<bool> {
        if finder.has_whole_map(context) || !self.may_read_early(join) {
            self.size = 0;
        }
        if self.size == 0 || self.early.len() > 0 {
            return Ok(false);
        }
        let is_cautious = !Threshold::ScanChunk.is_exceeded(self.size, CAUTIOUS_BATCH);
        let rows = (self.size - 1).max(if is_cautious { 0 } else { join.lookup.few_left_rows });
        self.read_early(left, rows, context.work_memory() / MEMORY_PARTS, context)?;
        // Most batches are far from the budget, even if all their keys differ.
        if is_cautious || !finder.is_map_due(&join.lookup, 1 + self.early.len(), context) {
            return Ok(false);
        }
        let keys = self.keys(&join.lookup, row, usize::MAX, context)?;
        Ok(keys.is_some_and(|keys| finder.is_map_due(&join.lookup, keys.len(), context)))
    }

    /// Builds the map, or joins partitions.
    fn read_right(
        &mut self,
        join: &Join,
        row: &[Datum],
        left: &mut dyn Cursor,
        finder: &mut Finder,
        context: &mut Context,
    ) -> Result<Partners> {
        let (lookup, is_unread) = (&join.lookup, finder.is_unread(context));
        let mut wanted = None;
        if is_unread && lookup.few_left_rows > 0 && self.may_read_early(join) {
            self.read_early(left, lookup.few_left_rows, context.work_memory() / 4, context)?;
            if self.early.has_ended() && self.early.len() < lookup.few_left_rows {
                wanted = self.keys(lookup, row, usize::MAX, context)?;
            }
        }
        let finish = |filled: Filled<'_>, context: &mut Context| {
            let is_worthwhile = is_unread
                && !filled.is_complete()
                && filled.rows_per_key() <= PARTITIONED_ROWS_PER_KEY
                && !may_be_noticed(&join.condition)
                && self.may_read_early(join);
            match is_worthwhile.then(|| Level::first(context)).flatten() {
                Some(level) => RightSide::of(filled, level, context).map(Right::Partitioned),
                None => filled.into_map(context).map(Right::Mapped),
            }
        };
        let map = match finder.read(&join.right, lookup, wanted.as_ref(), context, finish)? {
            None => return Ok(Partners::Unknown),
            Some(Right::Mapped(map)) => Arc::new(map),
            Some(Right::Partitioned(right)) => {
                drop(wanted);
                let rows = right.join(join, row, &mut std::mem::take(self).early, left, context)?;
                return Ok(Partners::Joined(Box::new(rows)));
            }
        };
        self.size = 0;
        match wanted {
            Some(_) => self.batch = Some(Batch::new(map.clone(), 1 + self.early.len(), context)),
            None => finder.keep(map.clone(), context),
        }
        Ok(Partners::InMap(map))
    }

    /// Asks the index for the keys of the next rows in ascending order.
    fn search_batch(
        &mut self,
        lookup: &Lookup,
        row: &[Datum],
        finder: &mut Finder,
        context: &mut Context,
    ) -> Result<()> {
        let rows = self.size.min(1 + self.early.len());
        (self.singles, self.size) = (rows, (2 * rows).max(self.size).min(LARGEST_BATCH));
        // With further values, the matches do not follow from the key alone.
        if lookup.values.len() > lookup.keys.len() {
            return Ok(());
        }
        let Some(keys) = self.keys(lookup, row, rows, context)? else { return Ok(()) };
        charge_for(keys.len(), context)?;
        let order = keys.ascending();
        if keys.len() == rows && order.is_sorted() {
            return Ok(());
        }
        match unless_refused(search_all(lookup, &keys, &order, finder, context))?.flatten() {
            Some(chains) => {
                self.batch = Some(Batch::new(Arc::new(RowMap::InMemory(chains)), rows, context));
            }
            None if rows < SHRINKAGE * FIRST_BATCH => self.size = 0,
            None => self.size = rows / SHRINKAGE,
        }
        // The searches have replaced the values of the current row.
        finder.aim(lookup, row, context).map(drop)
    }

    fn may_read_early(&mut self, join: &Join) -> bool {
        let has_effects = |node: &Node| node.expressions().into_iter().any(may_be_noticed);
        // Keys are computed more than once.
        let mut values = join.lookup.values.iter().chain(&join.lookup.keys);
        self.is_checked = self.is_checked
            || !values.any(|value| may_be_noticed(value) || value.has_subquery())
                && [&join.left, &join.right]
                    .iter()
                    .all(|side| !side.locks_or_writes() && !side.contains(&has_effects));
        self.is_checked
    }

    /// Until there are so many rows, or they take so many bytes.
    fn read_early(
        &mut self,
        left: &mut dyn Cursor,
        rows: usize,
        bytes: usize,
        context: &mut Context,
    ) -> Result<()> {
        let mut grant = Grant::up_to(bytes);
        while self.early.len() < rows
            && grant.covers(self.early.bytes(), context)?
            && self.early.read_one(left, context)?
        {}
        Ok(())
    }

    /// The keys of so many rows, from the current one on. `None` if one cannot be computed.
    fn keys(
        &self,
        lookup: &Lookup,
        row: &[Datum],
        rows: usize,
        context: &mut Context,
    ) -> Result<Option<KeyTable>> {
        let (values, mut keys) = (&lookup.values[..lookup.keys.len()], KeyTable::new(context));
        let all = std::iter::once(row).chain(self.early.rows().map(Vec::as_slice));
        let added = all.take(rows).try_for_each(|row| {
            with_values(values, row, context, |key, context| {
                if !key.iter().any(Datum::is_null) {
                    keys.insert(key);
                }
                context.charge(1)
            })
        });
        Ok(unless_refused(added)?.map(|()| keys))
    }
}

impl Batch {
    fn new(map: Arc<RowMap>, rows: usize, context: &Context) -> Self {
        Self { map, rows, written: context.written_so_far() }
    }

    /// A statement that does not look behind its writes sees those of its triggers.
    fn is_outdated(&self, lookup: &Lookup, context: &Context) -> bool {
        let run = &context.statement.run;
        (lookup.shared_as.is_some() || lookup.by_index.is_some())
            && !run.sees_earlier
            && !run.is_detached
            && self.written != context.written_so_far()
    }
}

/// The matches of the keys with these numbers. `None` if they exceed their grant.
fn search_all(
    lookup: &Lookup,
    keys: &KeyTable,
    order: &[usize],
    finder: &mut Finder,
    context: &mut Context,
) -> Result<Option<Chains>> {
    let bytes = context.work_memory() / MEMORY_PARTS;
    let (mut chains, mut grant, mut row) = (Chains::new(context), Grant::up_to(bytes), Row::new());
    for key in order.iter().map(|number| keys.key(*number)) {
        finder.search(lookup, key.to_vec(), Demand::All, context)?;
        while finder.append_next(&mut row, context)? {
            chains.push(key, &row, lookup.matching);
            row.clear();
            if !grant.covers(chains.bytes(), context)? {
                return Ok(None);
            }
            if lookup.matching == Matching::Existence {
                break;
            }
        }
    }
    Ok(Some(chains))
}
