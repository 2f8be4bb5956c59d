//! Lookup: finds the rows that match some values, for joins and for correlated subqueries.
//!
//! It asks an index until that has cost as much as reading all rows. Then it reads them into a map.
//! So it costs at most about twice the better method, whatever the planner has estimated.
//! It stays with the index if the map fails on a row that no search may ask for. It also stays
//! with an index whose searches are cheap if the map does not fit into its memory.
//!
//! Invariant: the moment of the switch follows from the plan, the snapshot and the run's grants. A
//! query that begins again after a wait therefore gives its rows in the same order.

mod memo;

use std::sync::Arc;

use sql_transactions::Savepoint;
use sql_types::value::datum::{Datum, Row};

use self::memo::Memos;
pub(super) use self::memo::memoized;
use super::evaluate::{evaluate_into, with_outer};
use super::key_table::KeyTable;
use super::row_map::{Contents, Filled, RowMap};
use super::{Cursor, Demand, open_for};
use crate::context::Context;
use crate::lazy::LazyMap;
use crate::outcome::{Fail, Result};
use crate::plan::{Lookup, Matching, Node};

/// What a search by index may cost on average, in the planner's unit, to beat a map in a file.
const CHEAP_SEARCH_COST: u64 = 64;

/// The class of SQLSTATE for wrong values, such as a text that is no number.
const DATA_ERRORS: &str = "22";

/// The lookups of a run whose maps last as long as it does.
#[derive(Clone, Default)]
pub(crate) struct Lookups {
    shared: LazyMap<usize, Progress>,
    memos: Memos,
}

impl Lookups {
    pub(super) fn begin_again(&mut self) {
        self.shared.clear();
        self.memos.clear();
    }
}

#[derive(Clone, Default)]
struct Progress {
    /// What the index has cost so far.
    spent: u64,
    searches: u64,
    map: Option<Arc<RowMap>>,
    /// What the transaction had written when the map was built.
    written: Savepoint,
    is_refused: bool,
    /// The map would lie in a file.
    is_large: bool,
    /// A join has read the input for its own rows alone. The next one builds the map for all.
    was_read: bool,
}

impl Progress {
    /// Without keys, each search would read the whole file.
    fn has_cheap_index(&self, lookup: &Lookup) -> bool {
        lookup.by_index.is_some()
            && (lookup.keys.is_empty() || self.spent <= self.searches * CHEAP_SEARCH_COST)
    }

    /// Whether the map has to be built, once the index has been searched so many more times.
    fn is_map_due(&self, lookup: &Lookup, searches: usize) -> bool {
        let each = self.spent / self.searches.max(1);
        let spent = self.spent.saturating_add(each.saturating_mul(searches as u64));
        let is_ruled_out = self.is_refused || self.is_large && self.has_cheap_index(lookup);
        self.map.is_none() && (lookup.by_index.is_none() || spent >= lookup.budget && !is_ruled_out)
    }
}

/// Runs one [`Lookup`], for one set of values after the other.
#[derive(Default)]
pub(super) struct Finder {
    /// Counts unless the run shares the map.
    progress: Progress,
    shared_as: Option<usize>,
    matches: Matches,
    /// Room for the values of a search, and then for each match of a plan.
    spare: Row,
}

#[derive(Default)]
enum Matches {
    #[default]
    None,
    InMap {
        map: Arc<RowMap>,
        next: Option<usize>,
    },
    OfPlan {
        cursor: Box<dyn Cursor>,
        values: Row,
    },
}

impl Finder {
    /// Computes the values of `row` to look for. Returns whether any row can match them.
    pub(super) fn aim(
        &mut self,
        lookup: &Lookup,
        row: &[Datum],
        context: &mut Context,
    ) -> Result<bool> {
        (self.matches, self.shared_as) = (Matches::None, lookup.shared_as);
        evaluate_into(&lookup.values, row, &mut self.spare, context)?;
        Ok(!self.spare[..lookup.keys.len()].iter().any(Datum::is_null))
    }

    /// Begins to look for the rows of `input` that match the values of [`Self::aim`].
    pub(super) fn seek(
        &mut self,
        input: &Arc<Node>,
        lookup: &Lookup,
        demand: Demand,
        context: &mut Context,
    ) -> Result<()> {
        if let Some(map) = self.map(input, lookup, context)? {
            return self.seek_in(map, lookup);
        }
        let values = std::mem::take(&mut self.spare);
        self.search(lookup, values, demand, context)
    }

    /// The same in a map that has all their matches.
    pub(super) fn seek_in(&mut self, map: Arc<RowMap>, lookup: &Lookup) -> Result<()> {
        let next = map.first(&self.spare[..lookup.keys.len()])?;
        self.matches = Matches::InMap { map, next };
        Ok(())
    }

    /// Asks the index.
    pub(super) fn search(
        &mut self,
        lookup: &Lookup,
        values: Row,
        demand: Demand,
        context: &mut Context,
    ) -> Result<()> {
        let by_index = lookup.by_index.as_ref().expect("a lookup without an index has a map");
        let progress = self.progress(context);
        progress.spent = progress.spent.saturating_sub(lookup.map_search_cost);
        progress.searches += 1;
        let demand = if lookup.matching == Matching::Existence { Demand::About(1) } else { demand };
        self.run(by_index, values, demand, context)
    }

    /// Takes the rows of a plan as the matches. It sees `values` as a row around it.
    pub(super) fn run(
        &mut self,
        plan: &Arc<Node>,
        mut values: Row,
        demand: Demand,
        context: &mut Context,
    ) -> Result<()> {
        let before = context.statement.run.meter.cost;
        let cursor = with_outer(&mut values, context, |context| open_for(plan, demand, context))?;
        self.matches = Matches::OfPlan { cursor, values };
        let cost = 1 + context.statement.run.meter.cost - before;
        self.progress(context).spent += cost;
        Ok(())
    }

    /// Appends the next match to `row`. Returns whether there is one.
    pub(super) fn append_next(&mut self, row: &mut Row, context: &mut Context) -> Result<bool> {
        match &mut self.matches {
            Matches::InMap { map, next } => {
                let Some(place) = *next else { return Ok(false) };
                context.charge(1)?;
                *next = map.append(place, row)?;
                Ok(true)
            }
            Matches::OfPlan { cursor, values } => {
                let before = context.statement.run.meter.cost;
                let next = |context: &mut Context| cursor.next_into(&mut self.spare, context);
                let is_found = with_outer(values, context, next)?;
                let cost = context.statement.run.meter.cost - before;
                self.progress(context).spent += cost;
                context.charge(1)?;
                if is_found {
                    row.append(&mut self.spare);
                }
                Ok(is_found)
            }
            Matches::None => Ok(false),
        }
    }

    /// Whether the last search has used the map.
    pub(super) fn has_map(&self) -> bool {
        matches!(self.matches, Matches::InMap { .. })
    }

    /// Where the map has the match that comes next.
    pub(super) fn next_place(&self) -> Option<usize> {
        if let Matches::InMap { next, .. } = self.matches { next } else { None }
    }

    /// The map, which is built when its time has come.
    pub(super) fn map(
        &mut self,
        input: &Arc<Node>,
        lookup: &Lookup,
        context: &mut Context,
    ) -> Result<Option<Arc<RowMap>>> {
        let written = context.written_so_far();
        // A statement that does not look behind its writes sees those of its triggers.
        let run = &context.statement.run;
        let may_change = lookup.shared_as.is_some() && !run.sees_earlier && !run.is_detached;
        let progress = self.progress(context);
        if may_change && progress.map.is_some() && progress.written != written {
            *progress = Progress::default();
        }
        if !progress.is_map_due(lookup, 0) {
            return Ok(progress.map.clone());
        }
        let map = self.read(input, lookup, None, context, Filled::into_map)?.map(Arc::new);
        map.iter().for_each(|map| self.keep(map.clone(), context));
        Ok(map)
    }

    /// Whether the map has to be built, once the index has been searched so many more times.
    pub(super) fn is_map_due(
        &mut self,
        lookup: &Lookup,
        searches: usize,
        context: &mut Context,
    ) -> bool {
        self.progress(context).is_map_due(lookup, searches)
    }

    /// Whether a map of all rows is built.
    pub(super) fn has_whole_map(&mut self, context: &mut Context) -> bool {
        self.progress(context).map.is_some()
    }

    /// Whether a join may read the input for its own rows alone. A join that runs again and again
    /// does so only once.
    pub(super) fn is_unread(&mut self, context: &mut Context) -> bool {
        let progress = self.progress(context);
        progress.map.is_none() && !progress.was_read
    }

    /// Reads the rows of the input, or only those with `wanted` keys. `None` if the index stays.
    pub(super) fn read<'a, T>(
        &mut self,
        input: &Arc<Node>,
        lookup: &'a Lookup,
        wanted: Option<&'a KeyTable>,
        context: &mut Context,
        finish: impl FnOnce(Filled<'a>, &mut Context) -> Result<T>,
    ) -> Result<Option<T>> {
        let has_cheap_index = self.progress(context).has_cheap_index(lookup);
        let contents = Contents {
            keys: &lookup.keys,
            matching: lookup.matching,
            wanted,
            bytes: context.work_memory(),
        };
        let read = open_for(input, Demand::All, context)
            .and_then(|input| Filled::of(input, contents, context))
            .and_then(|filled| match has_cheap_index && !filled.is_complete() {
                true => Ok(None),
                false => finish(filled, context).map(Some),
            });
        let progress = self.progress(context);
        match read {
            Ok(read) => {
                progress.is_large |= read.is_none();
                progress.was_read |= read.is_some();
                Ok(read)
            }
            Err(Fail::Error(error))
                if lookup.by_index.is_some() && error.code.0.starts_with(DATA_ERRORS) =>
            {
                progress.is_refused = true;
                Ok(None)
            }
            Err(fail) => Err(fail),
        }
    }

    /// Takes a map of all rows for further searches.
    pub(super) fn keep(&mut self, map: Arc<RowMap>, context: &mut Context) {
        let written = context.written_so_far();
        let progress = self.progress(context);
        (progress.map, progress.written) = (Some(map), written);
    }

    fn progress<'a>(&'a mut self, context: &'a mut Context) -> &'a mut Progress {
        match self.shared_as {
            Some(id) => context.statement.run.lookups.shared.entry(id).or_default(),
            None => &mut self.progress,
        }
    }
}

/// For a [`Node::Lookup`].
pub(super) fn open(
    input: &Arc<Node>,
    lookup: &Lookup,
    demand: Demand,
    context: &mut Context,
) -> Result<Box<dyn Cursor>> {
    let mut finder = Finder::default();
    if finder.aim(lookup, &[], context)? {
        finder.seek(input, lookup, demand, context)?;
    }
    Ok(Box::new(finder))
}

impl Cursor for Finder {
    fn next(&mut self, context: &mut Context) -> Result<Option<Row>> {
        let mut row = Row::new();
        Ok(self.append_next(&mut row, context)?.then_some(row))
    }
}
